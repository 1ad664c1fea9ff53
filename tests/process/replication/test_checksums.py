# SPDX-License-Identifier: Apache-2.0
"""Versions of a block that have the same CRC32C are never mistaken for each other."""
import pytest

from cluster import wait_for
from releases import PREVIOUS
from volume_data import BLOCK, crc32c, offsets_in_store, read_blocks, replace_in_store, self_checksummed, write_blocks

ROTTEN = b"\xa5" * BLOCK
EITHER_CHECKSUM = pytest.mark.parametrize("crc_only", [False, True], ids=["xxh3", "crc32c"])


def destage(c, site):
    commit = c.group("east")["commit_lsn"]
    c.wait(site, "exists")
    wait_for(f"{site} has destaged the writes", 60, lambda: c.group(site)["fold_lsn"] >= commit)


def with_snapshot_peer(cluster, crc_only, blocks):
    """south has the blocks, and gets no later write."""
    c = cluster(south="pair", size="64MiB", crc32c=crc_only)
    c.create_local()
    for number, data in blocks.items():
        write_blocks(c, "east", number, data)
    c.ctl("east", "group", "set", "pg", "--async", "south", "--mode", "snapshot", "--every", "1h")
    wait_for("south has a snapshot", 60, lambda: c.snapshots("south"))
    return c


def test_the_generated_blocks_end_in_their_crc():
    first, second = self_checksummed(), self_checksummed()
    assert first != second and crc32c(first) == crc32c(second)
    assert first[-4:] == crc32c(first[:-4]).to_bytes(4, "little")


@EITHER_CHECKSUM
def test_a_lagging_peer_repairs_only_blocks_that_are_unchanged(cluster, crc_only):
    old, new, unchanged = (self_checksummed() for _ in range(3))
    c = with_snapshot_peer(cluster, crc_only, {0: old, 100: unchanged})
    write_blocks(c, "east", 0, new)
    destage(c, "east")
    for block in new, unchanged:
        replace_in_store(c.store_of("east"), block, ROTTEN)
    assert read_blocks(c, "east", 0) is None
    assert read_blocks(c, "east", 100) == unchanged


@EITHER_CHECKSUM
def test_a_lagging_replica_is_not_repaired_with_newer_data(cluster, crc_only):
    old, new = self_checksummed(), self_checksummed()
    c = with_snapshot_peer(cluster, crc_only, {0: old})
    write_blocks(c, "east", 0, new)
    replace_in_store(c.store_of("south"), old, ROTTEN)
    c.run("south", "scrub", "pg")
    assert read_blocks(c, "south", 0, volume=f"pg/db@{min(c.snapshots('south'))}") == old
    assert not offsets_in_store(c.store_of("south"), new)


def test_a_block_is_not_repaired_with_data_that_was_rolled_back(cluster):
    kept, undone = self_checksummed(), self_checksummed()
    c = cluster(south="pair", size="64MiB", crc32c=True)
    c.create_local()
    write_blocks(c, "east", 0, kept)
    c.snapshot("east", "before")
    write_blocks(c, "east", 0, undone)
    c.ctl("east", "group", "set", "pg", "--async", "south")
    destage(c, "south")
    c.ctl("east", "pause", "pg", "south")
    c.ctl("east", "rollback", "pg@before")
    destage(c, "east")
    replace_in_store(c.store_of("east"), kept, ROTTEN)
    assert read_blocks(c, "east", 0) in (None, kept)


def test_lost_writes_are_repaired_by_reads_and_scrubs(cluster):
    old, new = self_checksummed(), self_checksummed()
    c = cluster(size="64MiB")
    c.create("8MiB")
    for data in old, new:
        write_blocks(c, "east", 0, data)
    for site in c.sites:
        destage(c, site)
    replace_in_store(c.store_of("east"), new, old)
    assert read_blocks(c, "east", 0) == new
    wait_for("east has the block again", 60, lambda: offsets_in_store(c.store_of("east"), new))
    replace_in_store(c.store_of("west"), new, old)
    scrub = c.ctl("west", "scrub", "pg")
    assert scrub["repaired"] == scrub["bad"] > 0
    wait_for("west has the block again", 60, lambda: offsets_in_store(c.store_of("west"), new))


def test_a_lost_write_without_a_peer_fails_the_read_and_the_offline_check(cluster):
    old, new = self_checksummed(), self_checksummed()
    c = cluster(sites=("east",), stores=1, size="64MiB")
    c.create_local()
    write_blocks(c, "east", 0, new)
    destage(c, "east")
    replace_in_store(c.store_of("east"), new, old)
    assert read_blocks(c, "east", 0) is None
    c.stop("east")
    assert not c.checks_clean("east")


@EITHER_CHECKSUM
def test_diff_lists_a_block_that_kept_its_crc(cluster, crc_only):
    c = cluster(sites=("east",), size="64MiB", crc32c=crc_only)
    c.create_local()
    write_blocks(c, "east", 0, self_checksummed())
    for name in "a", "b":
        write_blocks(c, "east", 7, self_checksummed())
        c.snapshot("east", name)
    assert [(r["offset"], r["bytes"]) for r in c.ctl("east", "diff", "pg@a", "pg@b")["ranges"]] == [(7 * BLOCK, BLOCK)]


@EITHER_CHECKSUM
def test_an_incremental_archive_is_refused_on_content_with_only_the_same_crcs(cluster, crc_only, tmp_path):
    source, target = (cluster(sites=("east",), size="64MiB", crc32c=crc_only) for _ in range(2))
    source.create_local()
    for name in "a", "b":
        write_blocks(source, "east", 0, self_checksummed())
        source.snapshot("east", name)
    source.ctl("east", "rollback", "pg@a")
    source.snapshot("east", "c")
    for name in "abc":
        source.ctl("east", "snapshot", "export", f"pg@{name}", str(tmp_path / name), *["--since", "a"] * (name != "a"))
    for name in "ab":
        target.ctl("east", "snapshot", "import", str(tmp_path / name))
    target.refuses("east", "not the group's newest content", "snapshot", "import", str(tmp_path / "c"))


@pytest.mark.parametrize("versions", [{}, pytest.param({"west": PREVIOUS}, marks=pytest.mark.upgrade)],
                         ids=["current", "previous"])
def test_no_setting_and_no_absent_site_keeps_a_group_on_crc32c(cluster, versions):
    c = cluster(south="distant", size="64MiB", config={"xxh3": False}, versions=versions, stopped=["south"])
    c.create("8MiB")
    block = self_checksummed()
    write_blocks(c, "east", 0, block)
    assert c.group("east")["checksum"] == "xxh3"
    c.ctl("east", "switchover", "pg", "--to", "west")
    assert c.wait_serving("west")["checksum"] == "xxh3" and read_blocks(c, "west", 0) == block
