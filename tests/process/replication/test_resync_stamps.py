# SPDX-License-Identifier: Apache-2.0
"""A site that was itself resynced passes on every change, also one that keeps the block's CRC32C."""
import random

import pytest

from cluster import wait_for
from marks import needs_root
from positions import wait_caught_up, wait_destaged
from volume_data import read_blocks, self_checksummed, write_blocks

FIRST, SECOND = (self_checksummed(random.Random(seed)) for seed in (1, 2))
SHAPE = {"south": "distant", "size": "64MiB", "stores": 1}
CRC32C = {**SHAPE, "crc32c": True}
FROZEN = {**SHAPE, "netns": True}


def start(c):
    c.create_local()
    c.ctl("east", "group", "set", "pg", "--async", "south")
    c.do_io("east", "write -P 1 4M 1M")
    write_blocks(c, "east", 0, FIRST)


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


def share_a_leaf_and_resync(c):
    start(c)
    stop_when_current(c, "south")
    write_blocks(c, "east", 0, SECOND)
    c.snapshot("east", "image")
    c.ctl("east", "group", "create", "other", "--copies", "off")
    c.ctl("east", "volume", "clone", "pg/db@image", "other/db")
    c.ctl("east", "group", "set", "other", "--sync", "west")
    wait_caught_up(c, "west", "east", "other")
    c.outrun_journal("east")
    c.ctl("east", "group", "set", "pg", "--sync", "west")
    c.wait_state("east", "in-sync")


def test_a_leaf_that_is_shared_with_a_clone_hides_no_change(cluster):
    c = cluster(**CRC32C)
    share_a_leaf_and_resync(c)
    assert block_at_south(c) == SECOND


@needs_root()
@pytest.mark.upgrade
def test_a_leaf_that_0_4_0_has_resynced_hides_no_change(cluster):
    c = cluster(image="cases/shared_leaf", stopped=("south",), **FROZEN)
    assert block_at_south(c) == SECOND


@pytest.mark.full
def test_a_block_that_was_changed_back_reaches_a_site_that_saw_the_change(cluster):
    c = cluster(**CRC32C)
    start(c)
    c.ctl("east", "group", "set", "pg", "--sync", "west")
    c.wait_state("east", "in-sync")
    stop_when_current(c, "west")
    write_blocks(c, "east", 0, SECOND)
    stop_when_current(c, "south")
    write_blocks(c, "east", 0, FIRST)
    c.outrun_journal("east")
    c.start("west")
    assert block_at_south(c) == FIRST
