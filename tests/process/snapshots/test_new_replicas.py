# SPDX-License-Identifier: Apache-2.0
"""What a moved or rebuilt replica knows of the past: its history, its snapshots and their deletions."""
import datetime

import itertools

import pytest

from cluster import wait_for
from marks import needs_root
from pool import Pool

ZONES = {"east": "a", "south": "a", "west": "b", "north": "b"}
FROZEN = {"count": 4, "stores": 1, "zones": ZONES, "link": {}, "netns": True}


def now():
    return datetime.datetime.now(datetime.timezone.utc).strftime("%Y-%m-%dT%H:%M:%S.%fZ")


def move(c, source, target):
    c.ctl(target, "group", "move", "pg", "--from", source, "--to", target, "--wait", timeout=120)


def wait_for_history(c, site):
    wait_for("the history has begun", 60, lambda: c.group(site)["history_earliest"])


@pytest.mark.parametrize("how", ["move", *(pytest.param(how, marks=pytest.mark.full) for how in ("rebuild", "store"))])
def test_a_time_before_the_copy_is_refused(how):
    with Pool(stores=2) as c:
        c.add("pg", "--copies", "2", "--sync", "west", "--history", "1h", "--rebuild-after", "1s")
        for _ in range(3):
            c.outrun_journal("east")
        c.do_io("east", "write -P 1 0 64k")
        before_the_mistake = now()
        c.do_io("east", "write -P 2 0 64k")
        site = "east" if how == "store" else "north"
        if how == "store":
            other, = set(c.store_paths("east")) - {c.store_of("east")}
            c.ctl("east", "group", "move", "pg", "--store", other, "--wait")
        elif how == "move":
            move(c, "west", "north")
        else:
            c.kill("west")
        c.settled()
        c.at_primary("pg", "switchover", "pg", "--to", site)
        c.do_io(site, "write -P 3 0 64k")
        wait_for_history(c, site)
        for at in (before_the_mistake, "-30d"):
            c.refuses(site, "does not go back that far", "snapshot", "create", "pg", "--at", at)
        covered = now()
        c.do_io(site, "write -P 4 0 64k")
        c.ctl(site, "snapshot", "create", "pg", "--name", "covered", "--at", covered)
        c.do_io(site, "read -P 3 0 64k", volume="pg/db@covered")


def test_every_kind_of_move_warns_that_it_shortens_the_history():
    with Pool(stores=2) as c:
        c.add("pg", "--copies", "2", "--sync", "west", "--history", "1h")
        store = c.store_of("east")
        other, = set(c.store_paths("east")) - {store}
        for command in ("group move pg", "site drain", f"group move pg --store {other}", f"store drain {store}"):
            out = c.sh(["sh", "-c", f"{c.bin('twinshore')} --admin {c.path('east', 'admin')} {command} --dry-run 2>&1"])
            assert "shortens the history" in out, command


@pytest.mark.parametrize("rejoins", [True, pytest.param(False, marks=pytest.mark.full)])
def test_a_deletion_outlives_the_replicas_that_saw_it(rejoins):
    with Pool(4, stores=2) as c:
        c.add("pg", "--copies", "2", "--sync", "west", "--rebuild-after", "1s")
        deleted = [f"s{i}" for i in range(45)]  # several pages
        for name in ["kept", *deleted]:
            c.snapshot("east", name)
        c.stop("west")
        c.ctl("east", "group", "set", "pg", "--rebuild-after", "off")
        for name in deleted:
            c.ctl("east", "snapshot", "delete", f"pg@{name}")
        c.outrun_journal("east")
        move(c, "west", "north")
        move(c, "east", "south")
        if rejoins:
            c.ctl("north", "group", "set", "pg", "--async", "west")
        c.resume("west")
        if rejoins:
            wait_for("both sites agree", 60, lambda: set(c.snapshots("west")) == set(c.snapshots("north")))
        else:
            c.wait_released("west", "pg")
        assert set(c.snapshots("north")) == {"kept"}


def rebuild_without_snapshots(c):
    """Returns when north can take over, and needs seconds for the snapshots."""
    c.add("pg", "--copies", "2", "--sync", "west", "--rebuild-after", "1s")
    for i in range(30):
        c.do_io("east", f"write -P {i + 1} 0 1M")
        c.snapshot("east", f"s{i}")
    c.link.say("--delay-us 25000")
    c.kill("west")
    wait_for("north has every write", 60, lambda: "north" in c.group("east")["in_sync"])


@pytest.mark.full
def test_a_rebuilt_copy_counts_only_with_its_snapshots():
    with Pool(4, stores={"east": ["store", "second"]}, zones=ZONES, link={}) as c:
        rebuild_without_snapshots(c)

        def claims_complete():
            return (c.group("east")["state"] == "in-sync" or c.placement()["pg"]["in_sync"] == 2
                    or c.run("east", "site", "safe-to-stop")[0] == 0)
        wait_for("the copy is reported as complete", 120, claims_complete)
        assert len(c.snapshots("north")) == 30
        c.settled()
        c.ctl("east", "site", "safe-to-stop")


def strand_snapshots_at_east(c):
    rebuild_without_snapshots(c)
    c.kill("east")
    c.link.say("--delay-us 0")
    wait_for("north ends its rebuild", 60, lambda: not c.placement()["pg"]["move"])
    move(c, "east", "south")
    assert len(c.snapshots("north")) < 30
    c.do_io("north", "write -P 99 0 1M")
    c.resume("east")


@pytest.mark.full
@pytest.mark.parametrize("stores", [1, {"east": ["store", "second"]}], ids=["one-store", "two-stores"])
def test_snapshots_that_stay_in_a_retired_replica_return_with_it(stores):
    with Pool(4, stores=stores, zones=ZONES, link={}) as c:
        strand_snapshots_at_east(c)
        c.wait_released("east", "pg")
        assert set(c.sites_of("pg")) == {"north", "south"}
        c.do_io("north", "read -P 99 0 1M")
        for site, i in itertools.product(("north", "south"), range(30)):
            c.do_io(site, f"read -P {i + 1} 0 1M", volume=f"pg/db@s{i}")


@pytest.mark.upgrade
@needs_root()
def test_snapshots_that_0_5_0_has_left_in_a_retired_replica_are_recovered():
    """A primary of 0.5.0 has moved the group away from east without fetching them, and west is lost."""
    with Pool(image="cases/stranded_snapshots", stopped=("west",), **FROZEN) as c:
        for site in "north", "south":
            wait_for("the snapshots are back", 60, lambda site=site: len(c.snapshots(site)) == 30)
            for i in range(30):
                c.do_io(site, f"read -P {i + 1} 0 1M", volume=f"pg/db@s{i}")
        c.wait_released("east", "pg")
        c.do_io(c.sites_of("pg")[0], "read -P 99 0 1M")
