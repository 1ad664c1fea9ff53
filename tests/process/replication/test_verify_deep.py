# SPDX-License-Identifier: Apache-2.0
"""A deep comparison finds replicas whose bytes differ although all their checksums are right."""
import random

import pytest

import load
from cluster import wait_for
from marks import needs_root
from positions import wait_destaged
from volume_data import BLOCK, read_blocks, replace_in_store, self_checksummed, volume_data, write_blocks

RIGHT, WRONG = (self_checksummed(random.Random(seed)) for seed in (1, 2))
PLACE = 700
KEPT = "replicas-differ"
FROZEN = {"netns": True, "config": {"scrub.bandwidth": "1MiB/s"}}


def damage_the_primary(c, data):
    c.create("1TiB")
    write_blocks(c, "east", 0, data)
    write_blocks(c, "east", PLACE, RIGHT)
    wait_destaged(c, "east")
    replace_in_store(c.store_of("east"), RIGHT, WRONG)
    c.ctl("east", "verify", "pg", "--quick")


def take_the_version_of_west(c):
    wait_for("both sites report the difference", 60,
             lambda: all(c.group(site)["reason_code"] == "replicas-differ" for site in c.sites))
    assert "twinshore resync pg" in c.ctl("east", "explain", "pg")["advice"][0]
    c.ctl(c.in_sync(), "switchover", "pg", "--to", "west")
    c.ctl("east", "resync", "pg", "--from", "west", "--wait")
    c.in_sync()
    assert [read_blocks(c, site, PLACE, volume=f"pg/db@{KEPT}") for site in c.sites] == [WRONG, RIGHT]
    c.ctl("west", "snapshot", "delete", f"pg@{KEPT}")


def test_it_names_the_block_and_keeps_both_versions(cluster):
    c = cluster(crc32c=True)
    damage_the_primary(c, volume_data(4 << 20))
    status, result = c.run("east", "verify", "pg")
    assert status == 1 and result["kept_snapshot"] == KEPT
    assert result["ranges"] == [{"site": "west", "volume": "db", "offset": PLACE * BLOCK, "bytes": BLOCK}]
    take_the_version_of_west(c)
    assert c.ctl("west", "verify", "pg", "--deep")["deep"]
    assert read_blocks(c, "west", PLACE) == RIGHT and not c.snapshots("west")


def test_overwrites_during_a_comparison_do_not_fill_the_store(cluster):
    c = cluster(stores=1, crc32c=True)
    c.create("150MiB")
    c.do_io("east", "write -P 1 0 150M")
    last = (150 << 20) // BLOCK - 1
    write_blocks(c, "east", last, RIGHT)
    wait_destaged(c, "east")
    replace_in_store(c.store_of("east"), RIGHT, WRONG)
    with load.Fio(c, ["pg/db"], ("--rw=write", "--bs=64k", "--size=149m", "--rate=16m")) as client:
        result = c.run("east", "verify", "pg", "--deep")[1]
        client.finish()
    assert result["ranges"] == [{"site": "west", "volume": "db", "offset": last * BLOCK, "bytes": BLOCK}]
    assert list(c.snapshots("east")) == [KEPT]


@needs_root()
@pytest.mark.upgrade
def test_it_runs_once_after_an_upgrade_from_0_4_0(cluster):
    c = cluster(image="cases/differing_replicas", **FROZEN)
    c.ctl(c.in_sync(), "switchover", "pg", "--to", "east")
    assert c.group("east")["deep_verify"]
    wait_for("it shows its progress", 60, lambda: c.group("east")["deep_verify_done"] > 0)
    c.ctl("east", "verify", "pg", "--quick")
    take_the_version_of_west(c)
    assert c.group("west")["deep_verify"]
    wait_for("the replicas match", 60, lambda: c.group("west")["deep_verify"] is None)
    c.restart("east")
    c.ctl(c.in_sync(), "switchover", "pg", "--to", "east")
    assert c.wait_serving("east")["deep_verify"] is None and not c.snapshots("east")


@pytest.mark.full
def test_it_outlasts_the_snapshots_of_a_site_in_snapshot_mode(cluster):
    c = cluster(south="pair", crc32c=True, config={"scrub.bandwidth": "4MiB/s"})
    c.create_local("16MiB")
    write_blocks(c, "east", 0, volume_data(3000 * BLOCK) + RIGHT)
    c.ctl("east", "group", "set", "pg", "--async", "south", "--mode", "snapshot", "--every", "1s")
    wait_for("south matches", 60, lambda: c.run("east", "verify", "pg", "--quick")[0] == 0)
    replace_in_store(c.store_of("south"), RIGHT, WRONG)
    c.run("east", "--timeout", "1s", "verify", "pg", "--deep")
    wait_for("the comparison ends", 90,
             lambda: write_blocks(c, "east", 0, self_checksummed()) or KEPT in c.snapshots("east"))
