# SPDX-License-Identifier: Apache-2.0
"""A site that was itself resynced passes on every change, also one that keeps the block's CRC32C."""
import pytest

from cluster import wait_for
from positions import wait_caught_up, wait_destaged
from volume_data import read_blocks, self_checksummed, write_blocks

RELEASE = "8049b25"
FIRST, SECOND = self_checksummed(), self_checksummed()


def start(cluster, old=()):
    """South runs the release, which keeps the group on CRC32C."""
    c = cluster(south="distant", size="64MiB", stores=1, versions=dict.fromkeys(("south", *old), RELEASE))
    c.create_local()
    c.ctl("east", "group", "set", "pg", "--async", "south")
    c.do_io("east", "write -P 1 4M 1M")
    write_blocks(c, "east", 0, FIRST)
    return c


def stop_when_current(c, site):
    c.do_io("east", "write -P 2 4M 4k")
    wait_caught_up(c, site, "east")
    wait_destaged(c, site)
    c.stop(site)


def block_at_south(c):
    """After its resync from west."""
    c.wait_state("east", "in-sync")
    c.wait_state("west", "in-sync")
    c.ctl("east", "switchover", "pg", "--to", "west")
    c.start("south")
    wait_caught_up(c, "south", "west")
    c.snapshot("west", "result")
    wait_for("south has the snapshot", 60, lambda: c.snapshots("south")["result"])
    return read_blocks(c, "south", 0, volume="pg/db@result")


@pytest.mark.parametrize("upgraded", [None, pytest.param("west", marks=pytest.mark.full),
                                      pytest.param("south", marks=pytest.mark.full)])
def test_a_leaf_that_is_shared_with_a_clone_hides_no_change(cluster, upgraded):
    c = start(cluster, ["west"] if upgraded else [])
    stop_when_current(c, "south")
    write_blocks(c, "east", 0, SECOND)
    c.snapshot("east", "image")
    c.ctl("east", "group", "create", "other")
    c.ctl("east", "volume", "clone", "pg/db@image", "other/db")
    c.ctl("east", "group", "set", "other", "--sync", "west")
    wait_caught_up(c, "west", "east", "other")
    c.outrun_journal("east")
    c.ctl("east", "group", "set", "pg", "--sync", "west")
    c.wait_state("east", "in-sync")
    if upgraded == "west":
        c.upgrade("west")
    c.builds.pop(upgraded, None)
    assert block_at_south(c) == SECOND


@pytest.mark.full
def test_a_block_that_was_changed_back_reaches_a_site_that_saw_the_change(cluster):
    c = start(cluster)
    c.ctl("east", "group", "set", "pg", "--sync", "west")
    c.wait_state("east", "in-sync")
    stop_when_current(c, "west")
    write_blocks(c, "east", 0, SECOND)
    stop_when_current(c, "south")
    write_blocks(c, "east", 0, FIRST)
    c.outrun_journal("east")
    c.start("west")
    assert block_at_south(c) == FIRST
