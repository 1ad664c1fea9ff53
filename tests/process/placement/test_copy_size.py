# SPDX-License-Identifier: Apache-2.0
"""Moves between sites and between stores admit a copy if it can finish."""
import os

import pytest

from cluster import wait_for
from pool import Pool
from stores.test_store_move import move, other_store

MIB = 1 << 20


def fill(c, volume, mib):
    c.ctl("east", "volume", "create", volume, "--size", f"{mib}MiB")
    c.sh(["nbdcopy", "--flush", "-", c.uri("east", volume)], input=os.urandom(mib * MIB // 2).hex())


def create_clones(c):
    c.ctl("east", "group", "create", "pg", "--copies", "off")
    fill(c, "pg/db", 12)
    c.do_io("east", "write -P 7 0 64k")
    c.snapshot("east", "image")
    for i in range(10):
        c.ctl("east", "volume", "clone", "pg/db@image", f"pg/clone{i}")
        c.do_io("east", f"write -P {i + 1} 1M 64k", volume=f"pg/clone{i}")
    c.snapshot("east", "clones")


def test_clones_move_to_a_site_that_holds_their_data_once():
    with Pool(2, tls=True, sizes={"east": "512MiB"}) as c:
        c.ctl("east", "group", "create", "neighbor", "--copies", "off")
        fill(c, "neighbor/db", 100)
        create_clones(c)
        c.stop("east")  # moves the neighbor's data out of the journal
        c.resume("east")
        c.wait_serving("east")
        wait_for("east sees west", 60, lambda: c.sees_all("east"))
        c.ctl("east", "group", "move", "pg", "--from", "east", "--to", "west", "--wait", timeout=120)
        c.wait_serving("west")
        c.do_io("west", "read -P 7 0 64k", "read -P 10 1M 64k", volume="pg/clone9")


def test_clones_move_to_a_store_that_holds_their_data_once():
    with Pool(2, stores={"east": ["a", "b"]}) as c:
        create_clones(c)
        move(c, "east", "pg", "--wait")
        c.do_io("east", "read -P 7 0 64k", "read -P 10 1M 64k", volume="pg/clone9")


@pytest.mark.parametrize("site", ["west", "east"], ids=["site", "store"])
def test_a_target_must_keep_room_to_copy_snapshots(site):
    with Pool(2, size="512MiB", stores={"east": ["a", "b"]}) as c:
        c.ctl("east", "group", "create", "pg", "--copies", "off")
        fill(c, "pg/db", 8)
        c.snapshot("east", "old")
        store = ("--store", other_store(c, "east", "pg")) if site == "east" else ()
        command = ("group", "move", "pg", *(store or ("--from", "east", "--to", "west")))
        c.ctl(site, "group", "create", "filler", "--copies", "off", *store)
        writable = c.ctl(site, "df", "filler")["groups"][0]["writable"] // MIB
        c.ctl(site, "volume", "create", "filler/db", "--size", f"{writable - 60}MiB", "--reserve")
        wait_for("the move is refused", 20, lambda: c.run("east", *command, "--dry-run")[0] != 0)
        c.refuses("east", "need", *command)
        c.ctl(site, "group", "create", "empty", "--copies", "off", *store)

        c.ctl(site, "volume", "delete", "filler/db", "--purge")
        c.ctl(site, "volume", "create", "filler/less", "--size", f"{writable - 84}MiB", "--reserve")
        wait_for("the move is admitted", 30, lambda: c.run("east", *command, "--dry-run")[0] == 0)
        c.ctl("east", *command, "--wait", timeout=120)
        assert "old" in c.snapshots(site)
