# SPDX-License-Identifier: Apache-2.0
"""Backups across a planned move to a site in snapshot mode and back."""
import pytest

from cluster import wait_for
from protection import Protected
from snapshots.test_policy import ON_REQUEST, own, run


def back_up(c, site, pattern):
    c.do_io(site, f"write -P {pattern} {pattern}M 64k")
    name = run(c, site)
    wait_for("the backup is complete", 60, lambda: name in c.backups(site))
    wait_for("the backup is recorded", 60, lambda: any(
        "key=protect/upload/p" in line and name in line for line in c.log(site).splitlines()))
    return name


@pytest.mark.parametrize("stay", [1, pytest.param(4, marks=pytest.mark.full)])
def test_the_first_backup_after_the_return_is_incremental(stay):
    with Protected(south="distant") as c:
        c.create("8MiB")
        c.ctl("east", "group", "set", "pg", "--async", "south", "--mode", "snapshot", "--every", "1h")
        wait_for("the first shipment", 60, lambda: (c.group("south") or {}).get("snapshots"))
        for site in c.sites:
            c.add_target(site)
        c.ctl("east", "policy", "set", "pg", "p", *ON_REQUEST, "--keep", "1", "--backup", "t", "--keep-backups", "3")
        for pattern, (old, new) in enumerate([("east", "south"), ("south", "east")], 1):
            for _ in range(stay if old == "south" else 1):
                last = back_up(c, old, pattern)
            if stay > 1:  # the target no longer has the backup from before the move
                wait_for("east has the base", 60, lambda last=last: last in own(c, "east"))
            wait_for("the move", 60, lambda old=old, new=new: c.run(old, "switchover", "pg", "--to", new)[0] == 0)
            c.wait_serving(new)
        name = back_up(c, "east", 3)
        backups = {b["name"]: b for b in c.ctl("east", "backup", "list", "pg", "--target", "t")["backups"]}
        assert backups[name]["incremental"]
        c.expect_restore(f"pg@{name}", c.content("east"))
        wait_for("the former base expires", 60, lambda: own(c, "east") == [name])


def test_snapshots_that_were_taken_at_the_distant_site_expire():
    with Protected(south="distant") as c:
        def ship():
            c.do_io("east", "write -P 1 0 4k")
            lsn = c.group("east")["commit_lsn"]
            wait_for("a shipment", 60, lambda: (c.group("south") or {}).get("commit_lsn", 0) >= lsn)

        def move(old, new):
            wait_for("the move", 60, lambda: c.run(old, "switchover", "pg", "--to", new)[0] == 0)
            c.wait_serving(new)
        c.create("8MiB")
        c.ctl("east", "group", "set", "pg", "--async", "south", "--mode", "snapshot", "--every", "1s")
        c.ctl("east", "policy", "set", "pg", "p", *ON_REQUEST, "--keep", "2")
        ship()
        move("east", "south")
        held, last = run(c, "south"), run(c, "south")
        c.ctl("south", "snapshot", "hold", f"pg@{held}", "--until", "+1h")
        move("south", "east")
        run(c, "east")
        ship()
        ship()
        assert own(c, "south") == [held, last]
        run(c, "east")
        ship()
        wait_for("the snapshot expires", 60, lambda: own(c, "south") == [held])
