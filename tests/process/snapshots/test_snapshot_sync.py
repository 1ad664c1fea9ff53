# SPDX-License-Identifier: Apache-2.0
"""Sites converge on one set of snapshots, and verify names the point that it compared."""
import pathlib
import re

from cases import Sites
from cluster import wait_for
from scenes import expect


def converged(c, count):
    def listed(site):
        return {name: s["uuid"] for name, s in c.snapshots(site).items()}
    wait_for("both sites list the same", 30, lambda: len(listed("east")) == count and listed("east") == listed("west"))


def test_deletion_during_an_outage_reaches_the_peer():
    with Sites() as c:
        c.create("8MiB")
        c.do_io("east", "write -P 1 0 1M")
        doomed = ["daily"] + [f"s{i}" for i in range(14)]  # more than one page of the list
        for name in doomed + ["kept"]:
            c.snapshot("east", name)
        converged(c, len(doomed) + 1)
        c.stop("west")
        for name in doomed:
            c.ctl("east", "snapshot", "delete", f"pg@{name}")
        c.outrun_journal("east")
        c.restart("east")
        c.start("west")
        c.in_sync()
        expect("deleted before the site is in sync", list(c.snapshots("west")) == ["kept"], list(c.snapshots("west")))
        c.do_io("east", "write -P 2 0 1M")
        c.snapshot("east", "daily")
        c.kill("east")
        c.wait_serving("west")
        c.ctl("west", "rollback", "pg@daily")
        c.do_io("west", "read -P 2 0 1M")


def test_new_primary_fetches_what_only_its_peer_has():
    with Sites(sizes={"east": "160MiB"}, stores=1) as c:
        c.create_local("64MiB")
        c.do_io("east", "write -P 1 8M 56M")
        c.snapshot("east", "daily")  # does not fit at west, and holds up the later ones
        c.do_io("east", "discard 0 64M", "write -P 2 0 1M")
        c.snapshot("east", "weekly")
        c.outrun_journal("east")
        c.outrun_journal("east")
        c.ctl("east", "group", "set", "pg", "--sync", "west")
        c.ctl(c.in_sync(), "switchover", "pg", "--to", "west")
        old = c.snapshots("east")["daily"]["uuid"][:8]
        c.do_io("west", "write -P 3 0 1M")
        c.snapshot("west", "daily")
        wait_for("the copy runs out of space", 30,
                 lambda: re.search("almost full|no space", pathlib.Path(c.path("west", "log")).read_text()))
        c.ctl("west", "store", "grow", "--size", "160MiB")
        converged(c, 3)
        for site in ("east", "west"):
            c.do_io(site, "read -P 1 8M 56M", volume=f"pg/db@daily-{old}")
            c.do_io(site, "read -P 2 0 1M", volume="pg/db@weekly")
            c.do_io(site, "read -P 3 0 1M", volume="pg/db@daily")


def test_verify_compares_the_current_state():
    with Sites(south="pair") as c:
        c.create_local()
        c.ctl("east", "group", "set", "pg", "--async", "south")
        c.snapshot("east", "old")
        wait_for("the sites are the same", 30, lambda: c.run("east", "verify", "pg")[0] == 0)
        c.ctl("east", "pause", "pg", "south")
        c.do_io("east", "write -P 1 0 4k")
        rc, now = c.run("east", "verify", "pg")
        expect("the paused site lags", rc == 1 and now["current"] and now["sites"][1]["state"] == "lags", now)
        old = c.ctl("east", "verify", "pg@old")
        expect("a named snapshot", old["snapshot"] == "old" and not old["current"] and old["lsn"] < now["lsn"], old)


def test_verify_names_the_point_of_a_site_in_snapshot_mode():
    with Sites(south="pair") as c:
        c.create_local()
        c.ctl("east", "group", "set", "pg", "--async", "south", "--mode", "snapshot", "--every", "1h")
        wait_for("a snapshot is shipped", 30, lambda: c.snapshots("south"))
        c.snapshot("east", "adjacent")  # begins where south's history ends, but south does not have it
        c.restart("south")
        c.wait_state("south", "async")
        wait_for("the sites are the same", 30, lambda: c.run("east", "verify", "pg")[0] == 0)
        c.do_io("east", "write -P 1 0 4k")
        south = c.run("east", "verify", "pg")[1]["sites"][1]
        expect("it lags, at its own snapshot", south["state"] == "lags" and south["snapshot"] in c.snapshots("south"))


def test_a_new_primary_applies_a_deletion_that_it_missed():
    with Sites(south="pair") as c:
        c.create_local()
        c.ctl("east", "group", "set", "pg", "--async", "south")
        c.do_io("east", "write -P 1 0 1M")
        for name in ("doomed", "kept"):
            c.snapshot("east", name)
        wait_for("south has both", 30, lambda: {"doomed", "kept"} <= set(c.snapshots("south")))
        c.stop("south")
        c.ctl("east", "group", "set", "pg", "--async", "south", "--mode", "snapshot", "--every", "2s")
        c.ctl("east", "snapshot", "delete", "pg@doomed")
        c.do_io("east", "write -P 2 0 1M")
        c.start("south")
        c.wait_admin("south")
        wait_for("a snapshot is shipped", 30, lambda: set(c.snapshots("south")) - {"doomed", "kept"})
        c.ctl("east", "switchover", "pg", "--to", "south")
        c.ctl("south", "group", "set", "pg", "--async", "east", "--mode", "stream")
        wait_for("south deletes it", 30, lambda: "doomed" not in c.snapshots("south"))
        for site in ("east", "south"):
            assert "doomed" not in c.snapshots(site)
            c.do_io(site, "read -P 1 0 1M", volume="pg/db@kept")
