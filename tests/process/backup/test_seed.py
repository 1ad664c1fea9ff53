#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""A reinstalled primary is seeded from a backup or an archive, and fetches only the differences from its replica.
"""
import contextlib
import os
import random
import shutil

import nbd
from cases import MIB
from cluster import wait_for
from protection import Protected
from scenes import expect
from volume_data import volume_data

SIZE = 16 * MIB
FORCE = ("--to", "south", "--without-quorum", "--accept-loss", "unknown", "--fenced", "east")
rng = random.Random(1)


def wait_drained(c, primary):
    def has_every_write():
        peer = c.group(primary)["peers"][0]
        if peer["mode"] != "snapshot":
            return (peer.get("durable_lsn") or 0) >= head
        with contextlib.suppress(nbd.Error, ValueError):  # records that only delete snapshots are never shipped
            newest = max(name for name in c.snapshots("south") if name.startswith("ship-"))
            with c.volume("south", f"pg/db@{newest}") as v:
                return v.pread(SIZE, 0) == read(c, primary)
        return False

    head = c.group(primary)["head_lsn"]
    wait_for("the replica has every write", 60, has_every_write)


def set_up(c, *mode):
    c.create_local(str(SIZE))
    c.ctl("east", "group", "set", "pg", "--async", "south", *mode)
    c.write("east", volume_data(SIZE, rng))
    c.ctl("east", "volume", "create", "pg/held", "--size", "1MiB")
    c.ctl("east", "volume", "set", "pg/held", "--iops", "500")
    c.ctl("east", "holder", "set", "pg/held", "node1")
    c.add_target("east")


def reinstall_east(c):
    c.reboot("east")
    for name in set(os.listdir(c.path("east", ""))) - {"log", "config"}:
        path = c.path("east", name)
        (shutil.rmtree if os.path.isdir(path) else os.unlink)(path)
    c.format_stores("east")
    c.start("east")
    c.wait_admin("east")
    c.add_target("east")


def read(c, site):
    with c.volume(site) as v:
        return v.pread(SIZE, 0)


def fail_over_and_back(c):
    wait_for("south is promoted", 30, lambda: c.run("south", "failover", "pg", *FORCE)[0] == 0)
    content = read(c, "south")
    wait_for("the role returns", 60, lambda: c.run("south", "switchover", "pg", "--to", "east")[0] == 0)
    expect("east has the data of south", read(c, "east") == content)
    sent = sum(c.sent("south").values())
    expect("only the differences were sent", sent < SIZE // 4, sent)
    held = next(v for v in c.ctl("east", "volume", "list", "pg")["volumes"] if v["name"] == "held")
    expect("the limit is back", held["iops"] == 500, held)
    expect("the holder is back", not c.try_io("east", "write 0 4k", volume="pg/held"))


def test_backup_seeds_a_reinstalled_primary():
    for mode in ((), ("--mode", "snapshot", "--every", "1s")):
        with Protected(south="pair") as c:
            set_up(c, *mode)
            c.back_up("monday")
            c.write("east", volume_data(MIB, rng), 3 * MIB)
            wait_drained(c, "east")
            reinstall_east(c)
            wait_for("explain offers the seed", 30,
                     lambda: "backup restore pg --seed" in str(c.ctl("south", "explain", "pg")["advice"]))
            c.ctl("east", "backup", "restore", "pg", "--seed")
            c.restart("east")
            fail_over_and_back(c)


def test_backup_is_newer_than_the_replica():
    with Protected(south="pair") as c:
        set_up(c)
        wait_drained(c, "east")
        c.ctl("east", "pause", "pg", "south")
        c.write("east", b"newer..." * 512)
        c.back_up("monday")
        reinstall_east(c)
        c.ctl("east", "backup", "restore", "pg", "--seed")
        fail_over_and_back(c)
        with c.volume("east", f"pg/db@{c.branches('east')[0]}") as v:
            expect("the newer write is kept as a branch", v.pread(4096, 0) == b"newer..." * 512)


def test_archive_seeds_a_reinstalled_primary():
    with Protected(south="pair") as c:
        set_up(c)
        c.snapshot("east", "monday")
        c.ctl("east", "snapshot", "export", "pg@monday", str(c.root / "archive"))
        wait_drained(c, "east")
        reinstall_east(c)
        c.ctl("east", "snapshot", "import", str(c.root / "archive"))
        fail_over_and_back(c)
