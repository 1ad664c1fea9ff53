# SPDX-License-Identifier: Apache-2.0
"""Advice can be pasted on any machine, also twice or late, and only `explain` offers to give up data."""
import re

from advice import GIVES_UP_DATA, find
from cluster import wait_for
from workstation import Workstation

FREE = ("group", "delete-copy", "pg", "--on")


def commands(text):
    return [command.split() for command in re.findall(r"'twinshore ([^']*)'", text)]


def without_west(c):
    c.create("8MiB")
    c.do_io("east", "write -P 1 0 64k")
    c.ctl("east", "group", "set", "pg", "--remove", "west")
    c.wait_state("west", "removed")
    return Workstation.of(c)


def test_freeing_a_leftover_copy_never_deletes_the_group(cluster):
    c = cluster(admin_tcp=True)
    w = without_west(c)
    free = commands(w.ok("explain", "pg", "--on", "west")["advice"][-1])[-1]
    report = str(w.run("doctor").doc)
    for login in (), w.at("east"), w.at("west"):
        w.ok(*login, *free)
        c.do_io("east", "read -P 1 0 64k")
        assert c.group("west") is None
        w.refuses("no such copy", *login, *free)
        w.ok("group", "set", "pg", "--sync", "west")
        c.in_sync()
        for site in c.sites:
            w.refuses("current replica", *login, *FREE, site, "--force")
        w.ok("group", "set", "pg", "--remove", "west")
        c.wait_state("west", "removed")
    w.refuses("--on", *FREE[:-1], "--force")
    assert "explain pg --on west" in report and not re.search(GIVES_UP_DATA, report)


def test_only_explain_offers_to_give_up_a_lost_group(cluster):
    c = cluster(admin_tcp=True)
    w = without_west(c)
    c.kill("east")
    find(c, "west", "last-copy")
    w.refuses("may be the last copy", *FREE, "west")
    w.ok(*commands(w.ok("explain", "pg")["advice"][-1])[0])
    wait_for("no copy is found", 30, lambda: "give up" in find(c, "west", "all-sites-down", "--cluster")["advice"])
    for report in "status", "doctor":
        assert "--lost" not in str(w.run(report).doc)
    remedy, last = w.ok("explain", "pg")["advice"]
    assert remedy.startswith("start east") and "snapshots are lost" in last
    w.ok(*commands(last)[0])
    w.refuses("no group named pg", "explain", "pg")
