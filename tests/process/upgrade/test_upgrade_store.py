# SPDX-License-Identifier: Apache-2.0
"""Stores that release 0.1.0 wrote but cannot reopen, and snapshot backfill between the versions."""
import signal

import pytest

from cluster import wait_for
from releases import release_build
from scenes import expect
from upgrade.test_upgrade import RELEASE, Upgrading

EIB = 1 << 60

pytestmark = pytest.mark.full


def upgrade_and_read(c, volume, *reads):
    c.kill("east")
    c.upgraded.add("east")
    c.start("east")
    c.wait_serving("east")
    c.do_io("east", *reads, volume=volume)
    c.snapshot("east", "upgraded")
    c.do_io("east", *reads, volume="pg/db@upgraded")
    c.stop("east")
    c.build = c.current
    expect("the store is consistent", c.checks_clean("east"))


def grown_store_opens(c):
    c.create_local("1TiB")
    c.ctl("east", "store", "grow", "--size", "640MiB")
    c.do_io("east", "write -P 1 0 280M", *[f"write -P 2 {i}G 4k" for i in range(1, 800)])
    c.snapshot("east", "one")
    c.do_io("east", "read -P 2 799G 4k", volume="pg/db@one")
    c.stop("east")
    c.start("east")
    c.procs["east"].expected.add(-signal.SIGABRT)
    expect("the release cannot open the store", c.procs["east"].wait_exit(30) != 0)
    upgrade_and_read(c, "pg/db@one", "read -P 1 0 280M", "read -P 2 799G 4k")


def write_at_the_end_of_the_largest_volume_survives(c):
    c.create_local(str(EIB))
    c.procs["east"].expected.add(-signal.SIGABRT)
    c.do_io("east", "write -P 1 0 4k", f"write -P 2 {EIB - 4096} 4k")
    wait_for("the release aborts while destaging", 60, lambda: c.run("east", "status")[0] != 0)
    upgrade_and_read(c, "pg/db", "read -P 1 0 4k", f"read -P 2 {EIB - 4096} 4k")


def wasted_space_returns_and_the_release_refuses_the_store(c):
    c.create_local()
    c.do_io("east", "write -P 1 0 8M")
    c.snapshot("east", "one")
    c.do_io("east", *[f"write -P 2 {64 * i}k 4k" for i in range(128)])
    wait_for("the writes are destaged", 60, lambda: (g := c.group("east"))["fold_lsn"] == g["head_lsn"])
    c.stop("east")
    release, c.build = c.build, c.current
    c.upgraded.add("east")
    c.start("east")
    c.wait_serving("east")
    c.ctl("east", "snapshot", "delete", "pg@one")
    wait_for("only live data remains", 60, lambda: c.ctl("east", "df")["snapshots"] == 0)
    c.do_io("east", "read -P 2 64k 4k", "read -P 1 68k 60k")
    c.stop("east")
    c.build = release
    c.refuses("east", "version", "store", "check", c.path("east", "store"))


def snapshots_are_backfilled(c, upgraded):
    c.wait_admin(upgraded)
    c.upgraded.add(upgraded)
    c.restart(upgraded)
    c.create_local()
    for i in range(15):  # more than one page of the list
        c.do_io("east", f"write -P {i} 0 4k")
        c.snapshot("east", f"s{i}")
    c.ctl("east", "snapshot", "delete", "pg@s3")
    for _ in range(3):
        c.outrun_journal("east")
    c.ctl("east", "group", "set", "pg", "--sync", "west")
    c.in_sync()
    wait_for("all snapshots reach west", 60, lambda: len(c.snapshots("west")) == 14)
    c.do_io("west", "read -P 14 0 4k", volume="pg/db@s14")
    c.ctl("east", "verify", "pg")


@pytest.mark.parametrize("case", [grown_store_opens, write_at_the_end_of_the_largest_volume_survives,
                                  wasted_space_returns_and_the_release_refuses_the_store])
def test_a_store_of_the_release(case):
    with Upgrading(release_build(RELEASE)) as c:
        case(c)


@pytest.mark.parametrize("site", ["east", "west"])
def test_snapshots_are_backfilled(site):
    with Upgrading(release_build(RELEASE)) as c:
        snapshots_are_backfilled(c, site)
