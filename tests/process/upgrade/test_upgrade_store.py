# SPDX-License-Identifier: Apache-2.0
"""Stores of release 0.1.0 in states that it could not handle itself. tests/images/make_images.py has their history."""
import pytest

from cluster import wait_for
from marks import needs_root

EIB = 1 << 60
ALONE = {"sites": ("east",), "stores": 1}
PAIR = {"size": "64MiB", "stores": 1, "netns": True}


def read(c, volume, *reads):
    c.wait_serving("east")
    c.do_io("east", *reads, volume=volume)
    c.snapshot("east", "upgraded")
    c.do_io("east", *reads, volume="pg/db@upgraded")
    c.stop("east")
    assert c.checks_clean("east")


@pytest.mark.full
def test_a_grown_store_opens(cluster):
    read(cluster(image="cases/grown_store", **ALONE), "pg/db@one", "read -P 1 0 280M", "read -P 2 799G 4k")


def test_a_write_at_the_end_of_the_largest_volume_survives(cluster):
    read(cluster(image="cases/largest_volume", **ALONE), "pg/db", "read -P 1 0 4k", f"read -P 2 {EIB - 4096} 4k")


def test_wasted_space_returns(cluster):
    c = cluster(image="cases/wasted_space", **ALONE)
    c.wait_serving("east")
    c.ctl("east", "snapshot", "delete", "pg@one")
    wait_for("only live data remains", 60, lambda: c.ctl("east", "df")["snapshots"] == 0)
    read(c, "pg/db", "read -P 2 64k 4k", "read -P 1 68k 60k")


@needs_root()
def test_snapshots_are_backfilled(cluster):
    c = cluster(image="cases/unshipped_snapshots", **PAIR)
    c.wait_serving("east")
    c.ctl("east", "group", "set", "pg", "--sync", "west")
    c.in_sync()
    wait_for("all snapshots reach west", 60, lambda: len(c.snapshots("west")) == 14)
    c.do_io("west", "read -P 14 0 4k", volume="pg/db@s14")
    c.ctl("east", "verify", "pg")
