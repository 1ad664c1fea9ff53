#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The controller when it is killed, when sites fail, and with several pools."""
import itertools

import pytest

from csi_client import NAMESPACE, capability, volume_request
from csi_driver import Controller, Pool, Tripwire
from csi_life import life_cycle
from cluster import BUILD, wait_for
from etcd import EtcdCluster
from scenes import expect


class EtcdPool(Pool, EtcdCluster):
    """A pool whose quorum is etcd."""


def test_every_call_survives_a_kill_after_each_step():
    """Run the life cycle with the first step of each call interrupted, then with the second, and so on."""
    with Pool(BUILD, size="128MiB") as pool:
        wire, entry = Tripwire(pool.path("east", "admin")), pool.entry()
        entry["sites"][0]["admin"] = f"unix:{wire.path}"
        with Controller(pool.build, entry) as csi:
            hits = []
            wire.action = csi.kill

            def interrupted(method, **fields):
                wire.left = step
                code = csi.code(method, **fields)
                tripped, wire.left = wire.left <= 0, 0
                expect(f"{method} gives no final error at step {step}", code in ("OK", "UNAVAILABLE"), code)
                if tripped:
                    hits.append(step)
                    csi.restart()
                return csi.retry(method, **fields)
            for step in itertools.count(1):
                life_cycle(pool, csi, interrupted)
                if step not in hits:
                    break
            expect("the calls were interrupted", len(hits) > 60, hits)
            return f"{len(hits)} interruptions"


def test_a_stalled_deletion_spares_a_new_volume():
    """A group with shipped snapshots is deleted by force, so only the driver's protocol protects the volume."""
    parameters = {"replication": "async", "mode": "snapshot", "every": "1s"}
    with Pool(BUILD, size="128MiB") as pool:
        wire, entry = Tripwire(pool.path("east", "admin")), pool.entry()
        entry["sites"][0]["admin"] = f"unix:{wire.path}"
        with Controller(pool.build, entry) as stalled, Controller(pool.build, pool.entry()) as other:
            volumes = []

            def create():
                request = volume_request(f"v{len(volumes)}", parameters=parameters)
                volumes.append(other.retry("CreateVolume", **request).volume.volume_id)
            create()
            wire.action = create
            for step in itertools.count(1):
                wait_for("a shipped snapshot", 60, lambda: pool.snapshots("east", volumes[-1].split("/")[0]))
                wire.left = step
                stalled.retry("DeleteVolume", volume_id=volumes[-1])
                if wire.left > 0:
                    break
                expect(f"a volume created at step {step} remains", other.volumes() == volumes[step:] != [], volumes)
            expect("the deletion was stalled at each step", step > 6, step)
            pool.expect_empty()


def test_calls_follow_a_failover():
    with Pool(BUILD, size="256MiB") as pool, Controller(pool.build, pool.entry()) as csi:
        volume = csi.create("before")
        only_at_east = csi.create("alone", parameters={"replication": "none"})
        context = csi.publish(volume, "one@test")
        pool.wait_in_sync(volume)
        pool.kill("east")
        after = csi.retry("CreateVolume", **volume_request("after")).volume.volume_id
        expect("a new volume joins the same group", after == volume.replace("before", "after"))
        expect("the holder is kept", csi.publish(volume, "one@test") == context)
        condition = csi.ControllerGetVolume(volume_id=volume).status.volume_condition
        expect("the volume is reported as degraded", condition.abnormal and "degraded" in condition.message, condition)
        csi.refuses("UNAVAILABLE", "DeleteVolume", volume_id=only_at_east)
        elsewhere = csi.retry("CreateVolume", **volume_request("new", parameters={NAMESPACE: "new"})).volume.volume_id
        expect("a new group starts at the survivor", pool.try_io(elsewhere, "write 0 4k", site="west"))
        pool.start("east")
        wait_for("all volumes are healthy", 60, lambda: [
            e.status.volume_condition.abnormal for e in csi.retry("ListVolumes").entries] == [False] * 4)


def test_a_listing_during_a_failover_has_the_latest_volume():
    """A secondary shows a change only once it has learned of the commit, or has become the primary."""
    with Pool(BUILD, link={"delay_us": 30000}) as pool, Controller(pool.build, pool.entry()) as csi:
        volumes = [csi.create("first")]
        pool.wait_in_sync(volumes[0])
        volumes.append(csi.create("latest"))
        pool.link.say("hold")
        pool.kill("east")
        assert csi.volumes() == volumes


def deleted_volume(csi, name, **parameters):
    """The calls that Kubernetes may repeat for a volume whose group has been deleted."""
    volume = csi.create(name, parameters={NAMESPACE: name, **parameters})
    snapshot = csi.snapshot(f"of-{name}", volume)
    calls = {"ControllerUnpublishVolume": dict(volume_id=volume, node_id="one@test"),
             "DeleteSnapshot": dict(snapshot_id=snapshot), "DeleteVolume": dict(volume_id=volume)}
    for method, fields in calls.items():
        csi.retry(method, **fields)
    return calls


def expect_gone(csi, calls):
    for method, fields in calls.items():
        csi.retry(method, **fields)
    never_seen = "x" + calls["DeleteVolume"]["volume_id"]  # as if it had left the list of recent deletions
    csi.retry("DeleteVolume", volume_id=never_seen)


@pytest.mark.full
def test_deletions_are_repeated_while_a_site_is_down(kind=Pool, **options):
    with kind(BUILD, size="128MiB", **options) as pool, Controller(pool.build, pool.entry()) as csi:
        calls = deleted_volume(csi, "gone")
        pool.expect_empty()
        for site in pool.sites:
            alone = site != "south" and csi.create(site, parameters={"replication": "none", "primary": site})
            pool.kill(site)
            expect_gone(csi, calls)
            if alone:
                csi.refuses("UNAVAILABLE", "DeleteVolume", volume_id=alone)
            else:  # it could have been imported there
                csi.refuses("UNAVAILABLE", "ControllerUnpublishVolume", volume_id="by-hand/db")
            pool.start(site)
            wait_for("all sites answer", 60, lambda: csi.code("DeleteVolume", volume_id="by-hand/db") == "OK")


def test_the_same_with_a_distant_site_and_several_stores():
    test_deletions_are_repeated_while_a_site_is_down(south="distant", stores={"west": ["spare", "store"]})


@pytest.mark.full
def test_the_same_with_etcd():
    test_deletions_are_repeated_while_a_site_is_down(EtcdPool)


def test_a_stale_view_proves_nothing():
    with Pool(BUILD, size="128MiB") as pool, Controller(pool.build, pool.entry()) as csi:
        calls = deleted_volume(csi, "gone")
        pool.expect_empty()
        pool.kill("witness")
        pool.kill("east")  # west's view was confirmed a moment ago, but anything may have been created since
        for method, fields in calls.items():
            csi.refuses("UNAVAILABLE", method, **fields)
        pool.start("witness")
        expect_gone(csi, calls)


def test_a_standalone_site_speaks_only_for_its_own_replicas():
    with Pool(BUILD, size="128MiB", south="pair") as pool, Controller(pool.build, pool.entry()) as csi:
        calls = deleted_volume(csi, "gone")
        pool.expect_empty()
        pool.kill("south")
        expect_gone(csi, calls)
        entry = pool.entry()
        entry["sites"][1].update(name="stranger")
        with Controller(pool.build, entry) as mixed:
            mixed.refuses("UNAVAILABLE", "DeleteVolume", **calls["DeleteVolume"])
        pool.start("south")
        pool.wait_admin("south")
        pool.kill("east")
        csi.refuses("UNAVAILABLE", "DeleteVolume", **calls["DeleteVolume"])


def test_a_lossy_failover_does_not_restore_a_former_holder():
    with Pool(BUILD, size="128MiB", south="member") as pool, Controller(pool.build, pool.entry()) as csi:
        moved, deleted = volumes = [csi.create(name, parameters={"replication": "async"}) for name in "ab"]
        group = moved.split("/")[0]
        tokens = [csi.publish(volume, "one@test")["token"] for volume in volumes]
        pool.wait_copied(group, "east", "south")
        pool.ctl("east", "pause", group, "south")
        for volume in volumes:
            csi.ControllerUnpublishVolume(volume_id=volume, node_id="one@test")
        pool.kill("east")
        wait_for("south notices", 60, lambda: pool.groups("south")[group]["peers"][0]["state"] == "down")
        pool.ctl("south", "failover", group, "--to", "south", "--accept-loss", "unknown", "--fenced", "east")
        expect("the release was lost", csi.retry("ControllerGetVolume", volume_id=moved).status.published_node_ids)
        token = csi.publish(moved, "two@test")["token"]
        expect("only the new node can write",
               [pool.try_io(f"{moved}+{t}", "write 0 4k", site="south") for t in (tokens[0], token)] == [False, True])
        csi.refuses("FAILED_PRECONDITION", "ControllerPublishVolume", "two@test", volume_id=moved, node_id="one@test",
                    volume_capability=capability())
        csi.DeleteVolume(volume_id=deleted)
        expect("the other volume is deleted", csi.volumes() == [moved])

        entry = pool.entry()
        entry["sites"][1]["name"] = "wets"
        with Controller(pool.build, entry) as misnamed:
            misnamed.refuses("INVALID_ARGUMENT", "CreateVolume", "is named 'west'. Correct", **volume_request("c"))


def test_groups_are_placed_by_class_and_free_space():
    with EtcdPool(BUILD, "small", size="128MiB") as small, \
            Pool(BUILD, "large", size="256MiB", south="pair") as large, \
            Controller(small.build, small.entry(), large.entry()) as csi:
        def pool_of(volume):
            return [p.name for p in (small, large) if volume.split("/")[0] in p.groups()]

        def capacity(**parameters):
            return csi.GetCapacity(parameters=parameters).available_capacity
        expect("capacity depends on the class", 0 < capacity(pool="small") < capacity())
        free, pinned = csi.create("a"), csi.create("b", parameters={"pool": "small"})
        expect("by free space", pool_of(free) == ["large"])
        expect("by name", pool_of(pinned) == ["small"])
        expect("by the sites needed", pool_of(csi.create("c", parameters={"replication": "sync"})) == ["small"])
        csi.restart()
        expect("an id leads to its pool", csi.publish(pinned, "one@test")["pool"] == "small")
        expect("a clone stays with its source", pool_of(csi.create("d", source=pinned)) == ["small"])
        csi.refuses("INVALID_ARGUMENT", "CreateVolume", "from pool large",
                    **volume_request("e", source=free, parameters={"pool": "small"}))
        csi.refuses("ALREADY_EXISTS", "CreateVolume", **volume_request("a", parameters={"pool": "small"}))
        expect("all pools are listed", len(csi.volumes()) == 4)
        for site in large.sites:
            large.kill(site)
        expect("an outage does not fail the probe", csi.Probe().ready.value)
        csi.DeleteVolume(volume_id=csi.create("f", parameters={"pool": "small"}))
        csi.refuses("UNAVAILABLE", "ListVolumes", "pool large")
        csi.refuses("UNAVAILABLE", "CreateVolume", "pool large", **volume_request("g", parameters={NAMESPACE: "new"}))
