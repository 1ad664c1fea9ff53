# SPDX-License-Identifier: Apache-2.0
"""A volume's life through every call of the controller, for tests that vary how each call is made."""
from csi_client import MIB, capability, volume_request
from cluster import wait_for
from scenes import expect


def life_cycle(pool, csi, make_call):
    used = set()

    def call(method, **fields):
        used.add(method)
        return make_call(method, **fields)

    expect("the name", call("GetPluginInfo").name == "csi.twinshore")
    expect("ready", call("Probe").ready.value)
    for method, count in (("GetPluginCapabilities", 3), ("ControllerGetCapabilities", 13),
                          ("GroupControllerGetCapabilities", 1)):
        expect(method, len(call(method).capabilities) == count)
    expect("capacity", call("GetCapacity").available_capacity > 16 * MIB)

    options = dict(parameters={"strict-reads": "on"}, secrets={"password": "hunter2"})
    volume = call("CreateVolume", **volume_request("life", **options)).volume.volume_id
    group = volume.split("/")[0]
    pool.wait_in_sync(volume)
    expect("written", pool.try_io(volume, "write -P 5 4k 8k"))
    answer = call("ValidateVolumeCapabilities", volume_id=volume, volume_capabilities=[capability()])
    expect("confirmed", answer.confirmed.volume_capabilities)
    call("ControllerPublishVolume", volume_id=volume, node_id="one@test", volume_capability=capability())
    call("ControllerExpandVolume", volume_id=volume, capacity_range={"required_bytes": 32 * MIB})
    call("ControllerModifyVolume", volume_id=volume, mutable_parameters={"iops": "5k"})
    for entry in (call("ControllerGetVolume", volume_id=volume), *call("ListVolumes").entries):
        expect("its status", entry.volume.capacity_bytes == 32 * MIB and not entry.status.volume_condition.abnormal
               and entry.status.published_node_ids == ["one@test"], entry)

    snapshot = call("CreateSnapshot", name="one", source_volume_id=volume).snapshot
    expect("the snapshot", snapshot.ready_to_use and snapshot.creation_time.seconds and snapshot.size_bytes == 32 * MIB)
    expect("found", call("GetSnapshot", snapshot_id=snapshot.snapshot_id).snapshot == snapshot)
    expect("listed", [e.snapshot for e in call("ListSnapshots").entries] == [snapshot])
    copies = [call("CreateVolume", **volume_request(name, source=source, **options)).volume
              for name, source in (("restored", snapshot.snapshot_id), ("cloned", volume))]
    expect("copied", all(c.HasField("content_source") and pool.try_io(c.volume_id, "read -P 5 4k 8k") for c in copies))
    both = call("CreateVolumeGroupSnapshot", name="two", source_volume_ids=[volume, copies[0].volume_id]).group_snapshot
    ids = dict(group_snapshot_id=both.group_snapshot_id, snapshot_ids=[s.snapshot_id for s in both.snapshots])
    expect("found", call("GetVolumeGroupSnapshot", **ids).group_snapshot == both)
    expect("allocated", len(call("GetMetadataAllocated", snapshot_id=snapshot.snapshot_id)[0].block_metadata) == 1)
    delta = call("GetMetadataDelta", base_snapshot_id=snapshot.snapshot_id, target_snapshot_id=f"{volume}@two")
    expect("unchanged", not delta[0].block_metadata)

    groups = pool.groups()
    expect("one group with its options", list(groups) == [group] and groups[group]["strict_reads"], groups)
    limits = {v["name"]: v.get("iops") or 0 for v in groups[group]["volumes"]}
    expect("each volume exists once", limits == {"life": 5000, "restored": 0, "cloned": 0}, groups)
    wait_for("each snapshot exists once", 30, lambda: set(pool.snapshots("east", group)) == {"one", "two"})

    call("DeleteVolumeGroupSnapshot", **ids)
    call("DeleteSnapshot", snapshot_id=snapshot.snapshot_id)
    call("ControllerUnpublishVolume", volume_id=volume, node_id="one@test")
    for doomed in (volume, *(c.volume_id for c in copies)):
        call("DeleteVolume", volume_id=doomed)
    pool.expect_empty()
    expect("every call was made", used == {m for m in csi.methods if not m.startswith("Node")})
