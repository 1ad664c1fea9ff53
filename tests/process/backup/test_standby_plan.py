# SPDX-License-Identifier: Apache-2.0
"""A standby follows renames and rollbacks of single volumes, with space only for the blocks that differ."""
import os

import pytest

from backup.test_standby_cost import fill, standalone_pair
from cases import MIB
from volume_data import BLOCK


def add_volumes(c, *names):
    for name in names:
        c.do("volume", "create", f"pg/{name}", "--size", "1MiB")
        c.put(os.urandom(MIB), volume=name)


def rotate(c, *names):
    """Each volume gets the name before it, and the first one the last name."""
    for old, new in zip([*names, "aside"], ["aside", *names]):
        c.do("volume", "rename", f"pg/{old}", new)


def follow(a, b):
    """Returns how much the standby has written to its journal."""
    content, before = a.ship(), b.group("east")["head_lsn"]
    b.standby("sync")
    assert b.data() == content
    return b.group("east")["head_lsn"] - before


def expect_incremental_takeover(a, b):
    content = a.data()
    b.take_from(a)
    assert b.data() == content
    assert b.do("backup", "create", "pg")["backup"]["incremental"]


def test_volumes_exchange_their_names():
    with standalone_pair(1) as (a, b):
        fill(a, 1)
        add_volumes(a, "x", "y")
        a.do("label", "set", "pg", "csi/closed=true")  # the standby still has it when it renames
        follow(a, b)
        a.do("label", "delete", "pg", "csi/closed")
        written = []
        for names in ("db", "x"), ("db", "x"), ("db", "x", "y"):
            rotate(a, *names)
            a.put(os.urandom(BLOCK))
            written.append(follow(a, b))
        a.do("volume", "delete", "pg/db")
        a.do("volume", "rename", "pg/x", "db")
        add_volumes(a, "x")
        follow(a, b)
        assert max(written) < MIB // 2
        expect_incremental_takeover(a, b)


def test_an_apply_that_is_undone_gives_the_names_back():
    with standalone_pair(1) as (a, b):
        fill(a, 1)
        add_volumes(a, "x", "y")
        follow(a, b)
        content, packs = a.data(), set((a.repo / "data").rglob("*"))
        a.do("volume", "delete", "pg/y")
        a.do("volume", "rename", "pg/x", "y")
        rotate(a, "db", "y")
        a.put(os.urandom(BLOCK))
        a.ship()
        for pack in set((a.repo / "data").rglob("*")) - packs:
            if pack.is_file():
                pack.unlink()
        b.refuses("east", "cannot apply backup", "standby", "sync", "pg")
        b.take_from(a, "--no-sync")
        assert b.data() == content


@pytest.mark.parametrize("change", ["in place", "renamed", "beside the damaged volume"])
def test_a_half_full_standby_follows_the_rollback_of_a_volume(change):
    with standalone_pair(64, standby_size="64MiB") as (a, b):
        fill(a, b.do("df")["writable"] * 3 // 5 // MIB)
        a.snapshot("east", "good")
        a.put(os.urandom(BLOCK))
        follow(a, b)
        if change == "beside the damaged volume":
            a.do("volume", "rename", "pg/db", "damaged")
            a.do("volume", "clone", "pg/damaged@good", "pg/db")
        else:
            a.do("rollback", "pg/db@good")
        if change == "renamed":
            a.do("volume", "rename", "pg/db", "repaired")
            a.do("volume", "create", "pg/db", "--size", "1MiB")
        assert follow(a, b) < MIB
        expect_incremental_takeover(a, b)


def test_a_half_full_standby_skips_a_large_change_that_was_undone():
    with standalone_pair(64, standby_size="64MiB") as (a, b):
        megabytes = b.do("df")["writable"] * 3 // 5 // MIB
        fill(a, megabytes)
        a.snapshot("east", "good")
        follow(a, b)
        fill(a, megabytes)
        a.ship()
        b.refuses("east", "it needs", "standby", "sync", "pg")
        a.do("rollback", "pg@good")
        a.put(os.urandom(BLOCK))
        assert follow(a, b) < MIB
