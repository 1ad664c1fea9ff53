# SPDX-License-Identifier: Apache-2.0
"""A block that no site can read costs that block, and nothing else."""
import pytest

from cluster import wait_for
from positions import wait_caught_up, wait_destaged
from stores import test_damage
from volume_data import BLOCK, read_blocks, replace_in_store, volume_data, write_blocks

COUNT, BAD = 256, 100
DATA = volume_data(COUNT * BLOCK)
LOST = DATA[BAD * BLOCK:(BAD + 1) * BLOCK]
GARBAGE = b"\xee" * BLOCK


def corrupt(c, site="east"):
    wait_destaged(c, site)
    replace_in_store(c.store_of(site), LOST, GARBAGE)


def listed(c, site, group="pg"):
    return [(r["volume"], r["offset"], r["bytes"]) for r in c.group(site, group)["unreadable"] if not r["snapshot"]]


def assert_lacks_one_block(c, site, volume="pg/db"):
    assert read_blocks(c, site, BAD, volume=volume) is None
    assert read_blocks(c, site, 0, BAD, volume) == DATA[:BAD * BLOCK]
    assert read_blocks(c, site, BAD + 1, COUNT - BAD - 1, volume) == DATA[(BAD + 1) * BLOCK:]


def start_alone(cluster, **options):
    c = cluster(**options)
    c.create_local()
    write_blocks(c, "east", 0, DATA)
    return c


def test_a_copy_completes_and_status_lists_the_block_until_it_is_overwritten(cluster):
    c = start_alone(cluster)
    corrupt(c)
    c.ctl("east", "group", "set", "pg", "--sync", "west")
    c.wait_state("east", "in-sync", 30)
    c.restart("west")
    c.ctl(c.in_sync(), "switchover", "pg", "--to", "west")
    c.in_sync()
    for site in c.sites:
        assert listed(c, site) == [("db", BAD * BLOCK, BLOCK)]
    assert c.group("west")["reason_code"] == "unreadable-blocks"
    assert 'twinshore_group_damaged{group="pg"} 1' in c.metrics("west")
    assert [s["state"] for s in c.run("west", "verify", "pg", "--deep")[1]["sites"]] == ["damaged"] * 2
    assert_lacks_one_block(c, "west")
    write_blocks(c, "west", BAD, GARBAGE)
    wait_for("both sites are healthy", 30, lambda: not any(c.group(site)["reason"] for site in c.sites))


@pytest.mark.full
def test_a_snapshot_is_shipped(cluster):
    c = start_alone(cluster, south="pair")
    corrupt(c)
    c.ctl("east", "group", "set", "pg", "--async", "south", "--mode", "snapshot", "--every", "1s")
    name = wait_for("south has a snapshot", 30, lambda: min(c.snapshots("south"), default=None))
    assert_lacks_one_block(c, "south", f"pg/db@{name}")


@pytest.mark.full
def test_a_group_moves_to_another_store(cluster):
    c = start_alone(cluster)
    c.snapshot("east", "one")
    corrupt(c)
    c.ctl("east", "group", "move", "pg", "--store", c.path("east", "spare"))
    wait_for("the group has moved", 30, lambda: c.store_of("east") == c.path("east", "spare"))
    c.wait_serving("east")
    assert listed(c, "east")
    assert_lacks_one_block(c, "east")
    assert_lacks_one_block(c, "east", "pg/db@one")


@pytest.mark.parametrize("xxh3", [True, pytest.param(False, marks=pytest.mark.full)])
def test_a_corrupt_journal_block_stops_no_other_write_and_is_repaired_when_the_peer_returns(cluster, xxh3):
    c = cluster(size="64MiB", crc32c=not xxh3)
    c.create("8MiB")
    c.ctl("east", "volume", "create", "pg/other", "--size", "4MiB")
    store = c.store_of("east")
    write_blocks(c, "east", BAD, LOST)
    write_blocks(c, "east", 0, GARBAGE)
    for stop in (c.freeze, c.kill):
        for site in c.sites:
            stop(site)
    replace_in_store(store, LOST, GARBAGE)
    c.start("east")
    c.wait_serving("east", seconds=90)
    c.do_io("east", *["write -P 5 0 4M"] * 8, volume="pg/other")
    assert read_blocks(c, "east", BAD) is None and listed(c, "east")
    c.start("west")
    wait_caught_up(c, "west", c.in_sync())
    wait_for("the block is repaired without a reader", 30, lambda: not listed(c, "east") + listed(c, "west"))
    c.ctl("east", "verify", "pg", "--deep")
    c.stop("west")
    assert read_blocks(c, "east", BAD) == LOST


@pytest.mark.full
def test_a_replaced_site_that_returns_repairs_the_block_before_its_replica_is_deleted(cluster):
    c = cluster(sites=["east", "west", "north"])
    wait_for("a group can be created", 60, lambda: c.run(
        "east", "group", "create", "pg", "--copies", "2", "--primary", "east", "--rebuild-after", "3s")[0] == 0)
    c.ctl("east", "volume", "create", "pg/db", "--size", "8MiB")
    lost = c.wait_state("east", "in-sync")["peers"][0]["site"]
    new = "north" if lost == "west" else "west"
    write_blocks(c, "east", 0, DATA)
    wait_destaged(c, lost)
    c.kill(lost)
    corrupt(c)
    wait_for("the copy is rebuilt", 60, lambda: new in c.group("east")["in_sync"] and listed(c, new))
    c.start(lost)
    wait_for("both copies are repaired", 90, lambda: not listed(c, "east") + listed(c, new))
    wait_for("the old replica is deleted", 60, lambda: c.status(lost)["groups"] == [])
    assert read_blocks(c, "east", 0, COUNT) == DATA


@pytest.mark.full
@pytest.mark.parametrize("xxh3", [True, False])
def test_a_resync_keeps_the_good_copy_of_its_target(cluster, xxh3):
    c = cluster(size="64MiB", crc32c=not xxh3)
    c.create("8MiB")
    write_blocks(c, "east", 0, DATA)
    wait_destaged(c, "west")
    c.stop("west")
    write_blocks(c, "east", BAD + 1, GARBAGE)  # a CRC32C no longer proves the version of its neighbor
    c.outrun_journal("east")
    corrupt(c)
    c.start("west")
    c.ctl(c.in_sync(), "switchover", "pg", "--to", "west")
    assert read_blocks(c, "west", BAD) == (LOST if xxh3 else None)
    kept = [read_blocks(c, "west", BAD, volume=f"pg/db@{name}") for name in c.branches("west")]
    assert kept == ([] if xxh3 else [LOST])


@pytest.mark.full
def test_groups_with_lost_map_pages_do_not_hold_up_other_rebuilds(cluster):
    c = cluster(stores=1, size="128MiB")
    for group, block in (("a", 512), ("b", 512), ("c", 0)):
        wait_for("a group can be created", 60,
                 lambda: c.run("east", "group", "create", group, "--copies", "1", "--primary", "east")[0] == 0)
        c.ctl("east", "volume", "create", f"{group}/db", "--size", "8MiB")
        c.do_io("east", *[f"write -P 1 {block * BLOCK} 2M"] * 4, volume=f"{group}/db")
        wait_destaged(c, "east", group)
    c.stop("east")
    test_damage.corrupt(c, "east", lambda page: page.startswith(test_damage.LEAF) and page[48] == 1)
    c.start("east")
    for group in "abc":
        c.wait_serving("east", group)
        c.ctl("east", "group", "set", group, "--copies", "2")
    wait_for("the intact group has two copies", 30, lambda: c.group("east", "c")["state"] == "in-sync")
    wait_for("status names the cause", 30, lambda: "keeps failing on corrupt data" in c.group("east", "a")["reason"])
    assert "in progress" not in c.group("east", "a")["reason"]
    c.ctl("east", "volume", "delete", "a/db", "--purge")
    wait_for("the copy completes", 60, lambda: c.group("east", "a")["state"] == "in-sync")


def test_an_archive_carries_the_block_as_unreadable(cluster):
    c = start_alone(cluster, sites=["east"])
    c.snapshot("east", "one")
    corrupt(c)
    archive = c.path("east", "archive")
    assert c.ctl("east", "snapshot", "export", "pg@one", archive)["unreadable_bytes"] == BLOCK
    c.ctl("east", "snapshot", "import", archive, "--as", "copy")
    c.wait_serving("east", "copy")
    assert listed(c, "east", "copy")
    assert_lacks_one_block(c, "east", "copy/db")


@pytest.mark.parametrize("remedy", ["overwrite", pytest.param("repair", marks=pytest.mark.full)])
def test_backups_continue_and_the_last_whole_one_stays(cluster, remedy):
    def back_up(name):
        if name not in c.snapshots("east"):
            c.snapshot("east", name)
        status, result = c.run("east", "backup", "create", f"pg@{name}")
        is_whole = not result["backup"]["unreadable_bytes"]
        assert (status, result["result"]) == ((0, "done") if is_whole else (1, "incomplete"))
        return result["backup"]

    def prune():
        c.ctl("east", "backup", "prune", "pg", "--keep", "1")
        return [point["name"] for point in c.ctl("east", "backup", "list", "pg")["backups"]]

    c = cluster(sites=["east"])
    c.create_local()
    c.ctl("east", "backup", "target", "add", "vault", c.path("vault", ""), "--key-file", c.path("east", "key"),
          "--generate-key")
    back_up("whole")
    write_blocks(c, "east", 0, DATA)
    corrupt(c)
    assert back_up("first")["unreadable_bytes"] == BLOCK
    second = back_up("second")
    assert second["unreadable_bytes"] == BLOCK and second["layers"] == 3
    assert prune() == ["whole", "second"]
    c.refuses("east", "unreadable", "backup", "verify", "pg@second")
    c.refuses("east", "unreadable", "backup", "restore", "pg/db@second", "--as", "pg/single")
    c.ctl("east", "holder", "release", "pg/single")
    c.ctl("east", "volume", "delete", "pg/single", "--purge")
    c.ctl("east", "backup", "restore", "pg@second", "--as", "copy")
    assert_lacks_one_block(c, "east", "copy/db")
    if remedy == "overwrite":
        write_blocks(c, "east", BAD, LOST)
    else:
        replace_in_store(c.store_of("east"), GARBAGE, LOST)
        wait_for("the block is readable", 90, lambda: not c.group("east")["unreadable"])
    assert back_up("third")["unreadable_bytes"] == 0
    assert prune() == ["third"]
    c.ctl("east", "backup", "restore", "pg@third", "--as", "again")
    assert read_blocks(c, "east", 0, COUNT, "again/db") == DATA
