#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The volumes of a deleted namespace come back under their CSI handles."""
from concurrent.futures import ThreadPoolExecutor

import pytest

from csi_client import NAMESPACE
from csi_driver import Controller, Pool
from cases import MIB
from cluster import BUILD, wait_for
from test_csi_waiting import driver


def test_the_volumes_of_a_deleted_namespace_come_back():
    with Pool(BUILD, size="128MiB") as pool, Controller(BUILD, pool.entry()) as csi:
        volumes = [csi.create(name) for name in ("one", "two")]
        group = volumes[0].split("/")[0]
        site = pool.group("east", group)["primary"]
        pool.ctl(site, "group", "set", group, "--keep-deleted", "1h")
        assert pool.try_io(volumes[0], "write -P 7 0 4k", site=site)
        for volume in volumes * 2:
            csi.DeleteVolume(volume_id=volume)
        assert not csi.volumes() and not csi.ListSnapshots().entries
        assert [e["name"] for e in pool.ctl(site, "deleted", "list")["deleted"]] == ["one", "two", group]
        pool.ctl(site, "group", "undelete", group, "--volumes")
        assert sorted(csi.volumes()) == volumes
        assert csi.create("three") == f"{group}/three"
        token = csi.publish(volumes[0], "one@test")["token"]
        assert pool.try_io(f"{volumes[0]}+{token}", "read -P 7 0 4k", site=site)


def test_only_the_clones_of_a_backup_tool_are_not_kept():
    with Pool(BUILD, host="127.0.0.1", size="128MiB") as pool, Controller(BUILD, pool.entry()) as csi:
        pool.ctl("east", "settings", "set", "--keep-deleted", "1h")
        snapshot = csi.snapshot("nightly", csi.create("data", parameters={NAMESPACE: "shop"}))
        for name, namespace, source in (("moved", "velero", snapshot), ("restored", "velero", None),
                                        ("copy", "staging", snapshot)):
            csi.DeleteVolume(volume_id=csi.create(name, source=source, parameters={NAMESPACE: namespace}))
        kept = pool.ctl("east", "deleted", "list", "--cluster")["deleted"]
        assert sorted(e["name"] for e in kept if e["kind"] == "volume") == ["copy", "restored"]


def test_kept_data_counts_as_capacity_and_yields_to_a_thick_claim():
    with Pool(BUILD, size="128MiB", stores=1) as pool, Controller(BUILD, pool.entry()) as csi:
        capacity = csi.GetCapacity().available_capacity
        size = capacity * 3 // 4 // MIB
        volume = csi.create("old", size * MIB)
        group = volume.split("/")[0]
        site = pool.group("east", group)["primary"]
        pool.ctl(site, "group", "set", group, "--keep-deleted", "1h")
        assert pool.try_io(volume, *(f"write -P 7 {i}M 1M" for i in range(size)), site=site)
        wait_for("the data counts", 60, lambda: csi.GetCapacity().available_capacity < capacity // 2)
        csi.DeleteVolume(volume_id=volume)
        wait_for("the capacity is back", 60, lambda: csi.GetCapacity().available_capacity > size * MIB)
        assert pool.ctl(site, "deleted", "list")["deleted"]
        csi.create("new", size * MIB, parameters={"reserve": "true"})


def test_the_snapshots_of_an_only_claim_stay_for_the_period_of_their_policy():
    def snapshots():
        return pool.ctl(site, "label", "list", group, "--kind", "snapshot")["objects"]

    with Pool(BUILD, size="128MiB") as pool, Controller(BUILD, pool.entry()) as csi:
        volume = csi.create("only")
        group = volume.split("/")[0]
        site = pool.group("east", group)["primary"]
        assert pool.try_io(volume, "write -P 7 0 4k", site=site)
        pool.ctl(site, "policy", "set", group, "p", "--every", "1d", "--keep", "1")
        pool.ctl(site, "policy", "set", group, "longer", "--every", "1d", "--keep", "1", "--keep-deleted", "8d")
        pool.ctl(site, "policy", "run", group, "p")
        last = wait_for("a snapshot", 60, snapshots)[0]["name"]
        csi.DeleteVolume(volume_id=volume)
        csi.restart()
        assert pool.try_io(f"{volume}@{last}", "read -P 7 0 4k", site=site, options=["-r"])
        until, since = map(int, snapshots()[0]["labels"]["protect/last-copy"].split())
        assert until - since == 8 * 86400

        pool.ctl(site, "label", "set", group, f"protect/emptied={since - 8 * 86400}")
        again = csi.create("again")
        csi.restart()
        wait_for("the period ends", 60, lambda: "protect/emptied" not in str(pool.ctl(site, "label", "list", group)))
        csi.DeleteVolume(volume_id=again)
        assert group in pool.groups(site)
        pool.ctl(site, "label", "set", group, f"protect/emptied={since - 8 * 86400}")
        csi.restart()
        pool.expect_empty()


@pytest.mark.full
def test_at_the_snapshot_limit_a_claim_is_deleted_with_a_warning_and_an_entry_yields():
    with driver() as (pool, csi, api):
        kept, lost, other = (csi.create(name) for name in ("kept", "lost", "other"))
        group = kept.split("/")[0]
        site = pool.group("east", group)["primary"]
        csi.DeleteVolume(volume_id=kept)
        assert not api.created
        with ThreadPoolExecutor(4) as threads:  # the entry is the last of 4096 snapshots
            list(threads.map(lambda i: pool.snapshot(site, f"s{i}", group), range(4095)))
        status, answer = pool.run(site, "volume", "delete", other)
        assert status != 0 and "--purge" in answer["error"]["hint"], answer
        csi.DeleteVolume(volume_id=lost)
        assert list(csi.volumes()) == [other]
        assert [e["name"] for e in pool.ctl(site, "deleted", "list")["deleted"]] == ["kept"]
        assert [(e["type"], e["reason"], e["involvedObject"]["name"]) for e in api.created] == [
            ("Warning", "VolumeNotKept", "lost")]

        pool.snapshot(site, "in-place-of-the-entry", group)
        assert not pool.ctl(site, "deleted", "list")["deleted"]
        pool.refuses(site, "snapshot limit", "snapshot", "create", group)
