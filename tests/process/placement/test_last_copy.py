# SPDX-License-Identifier: Apache-2.0
"""Any complete copy can be promoted, and no advice erases unique data without naming it."""
import os

import pytest

from cluster import wait_for
from pool import Pool

CONSENT = ("--accept-loss", "unknown", "--fenced", "east", "--fenced", "west", "--fenced", "north")


def placed(c):
    c.add("pg", "--copies", "2", "--sync", "west", "--rebuild-after", "1s")
    c.do_io("east", "write -P 1 0 64k")


def check_advice_and_promote(c, holder, other):
    command = f"twinshore failover pg --to {holder}"
    wait_for("the holder advises its promotion", 60, lambda: command in str(c.run(holder, "explain", "pg")[1]))
    for site in (holder, other):
        wait_for(f"{site} names the copy", 60, lambda site=site: command in str(c.ctl(site, "status", "--cluster")))
    c.refuses(other, f"{holder} has a copy", "group", "delete", "pg", "--lost", "--force")
    c.refuses(holder, "may be the last copy", "group", "delete", "pg")
    c.refuses(holder, command, "group", "adopt", "pg")
    c.refuses(holder, "--fenced east", "failover", "pg", "--to", holder)
    c.ctl(holder, "failover", "pg", "--to", holder, *CONSENT)
    c.do_io(holder, "read -P 1 0 64k", "write -P 3 0 64k")


def test_a_replaced_site_is_promoted_after_both_current_sites_were_lost():
    with Pool(4, stores=2, tls=True, zones={"east": "a", "south": "a", "west": "b", "north": "b"}) as c:
        placed(c)
        c.kill("west")
        c.settled()
        c.do_io("east", "write -P 2 0 64k")
        c.destroy("north")
        c.kill("east")
        c.resume("west")
        check_advice_and_promote(c, "west", "south")
        c.resume("east")
        c.settled()
        c.do_io("west", "read -P 3 0 64k")
        wait_for("east keeps the lost write", 60, lambda: c.branches("east")
                 or "writes that the primary lacks" in c.group("east")["reason"])


@pytest.mark.full
def test_the_disk_of_a_dead_machine_is_promoted_in_another_site():
    with Pool(stores=2) as c:
        c.add("pg", "--copies", "1", "--primary", "east")
        c.do_io("east", "write -P 1 0 64k")
        disk = c.store_of("east")
        c.reboot("east")
        os.rename(disk, c.path("north", "salvaged"))
        c.stores["north"].append("salvaged")
        c.reload("north")
        check_advice_and_promote(c, "north", "west")
        c.ctl("west", "site", "remove", "east")
        c.restart("north")
        c.wait_serving("north")
        c.do_io("north", "read -P 3 0 64k")


@pytest.mark.full
def test_sites_with_new_stores_point_to_the_surviving_copy():
    with Pool(stores=1) as c:
        placed(c)
        c.kill("west")
        c.settled()
        for site in ("east", "north"):
            c.reboot(site)
            os.unlink(c.path(site, "store"))
            c.format_stores(site)
        for site in c.sites:
            c.resume(site)
        wait_for("east names the copy", 60, lambda: "failover pg --to west" in str(c.run("east", "explain", "pg")[1]))
        c.refuses("east", "west has a copy", "group", "delete", "pg", "--force")
        c.ctl("west", "failover", "pg", "--to", "west", *CONSENT)
        c.settled()
        c.ctl("west", "switchover", "pg", "--to", c.sites_of("pg")[1])
        c.do_io(c.sites_of("pg")[0], "read -P 1 0 64k")


@pytest.mark.full
@pytest.mark.parametrize("shape", ["distant", "member", "pair"])
def test_a_removed_replica_is_promoted_without_the_quorum(cluster, shape):
    c = cluster(south=shape)
    c.create_local()
    c.ctl("east", "group", "set", "pg", "--async", "south")
    c.do_io("east", "write -P 1 0 64k")
    c.snapshot("east", "s")
    c.ctl("south", "wait", "pg", "--for", "snapshot=s")
    c.ctl("east", "group", "set", "pg", "--remove", "south")
    c.wait_state("south", "removed")
    promote = ("failover", "pg", "--to", "south", "--without-quorum", *CONSENT[:4])
    assert c.run("south", *promote)[0] != 0, "east still serves"
    c.do_io("east", "write -P 2 0 64k")
    others = [m for m in c.all if m != "south"]
    for member in others:
        c.kill(member)
    wait_for("south is promoted", 30, lambda: c.run("south", *promote)[0] == 0)
    c.do_io("south", "read -P 1 0 64k")
    for member in others:
        c.start(member)
    branch, = wait_for("east follows, and keeps its write", 60, lambda: c.status("east") and c.branches("east"))
    c.do_io("east", "read -P 2 0 64k", volume=f"pg/db@{branch}")


@pytest.mark.full
def test_a_drain_and_a_removal_name_the_only_copy_of_a_branch():
    with Pool(stores=2) as c:
        c.add("pg", "--copies", "2", "--sync", "west")
        c.stop("west")
        c.do_io("east", "write -P 2 0 64k")
        c.kill("east")
        c.resume("west")
        wait_for("west is promoted", 60, lambda: c.run("west", "failover", "pg", "--to", "west", *CONSENT)[0] == 0)
        c.resume("east")
        branch, = wait_for("east has a branch", 60, lambda: c.branches("east"))
        for option in ("--dry-run", "--wait"):
            rc, doc = c.run("east", "site", "drain", option)
            assert rc != 0 and f"pg@{branch}" in str(doc)
        assert c.sites_of("pg") == ("west", "north")
        c.refuses("west", f"pg@{branch}", "site", "remove", "east")
        assert f"pg@{branch}" in c.group("east")["reason"]
        c.ctl("east", "snapshot", "delete", f"pg@{branch}")
        c.ctl("east", "site", "drain", "--wait")
        c.ctl("west", "site", "remove", "east")
        c.wait_exit("east")
