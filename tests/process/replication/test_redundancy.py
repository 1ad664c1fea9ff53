# SPDX-License-Identifier: Apache-2.0
"""A primary whose policy requires two copies acknowledges nothing alone."""
import os

import pytest

from cases import Sites
from cluster import BACK_SOON, wait_for
from scenes import expect
from stores.test_stores import PATIENT, Stores

STOP, MIN_ISR = ("--on-peer-loss", "stop"), ("--min-isr", "2")
RELAXED = ("--on-peer-loss", "continue", "--min-isr", "1")


def isr_events(c, group):
    return [e for e in c.ctl("east", "events")["events"] if e["kind"] == "isr" and e.get("group") == group]


def test_a_clone_across_the_stores_of_the_peer_is_refused():
    with Stores(east="", timers=PATIENT) as c:
        for name in "ab":
            c.add_group(name)
        expect("west keeps the groups apart", len(set(c.placement("west").values())) == 2, c.placement("west"))
        c.snapshot("east", "s", "a")
        before = isr_events(c, "b")
        for policy in (STOP, MIN_ISR):
            c.ctl("east", "group", "set", "b", *policy)
            c.refuses("east", "different stores", "volume", "clone", "a/v@s", "b/copy")
            c.write("b")
            c.ctl("east", "group", "set", "b", *RELAXED)
        expect("west never left the in-sync set", isr_events(c, "b") == before, isr_events(c, "b"))
        c.ctl("east", "volume", "clone", "a/v@s", "b/copy")


@pytest.mark.full
def test_a_rollback_to_a_branch_is_refused():
    """Only the site that was deposed has the branch."""
    with Sites(timers=BACK_SOON) as c:
        c.create("8MiB")
        c.kill("west")
        wait_for("east continues alone", 60, lambda: c.try_io("east", "write -P 1 0 64k"))
        c.kill("east")
        c.start("west")
        wait_for("west is forced", 60, lambda: c.run("west", "failover", "pg", "--to", "west", "--fenced", "east",
                                                     "--accept-loss", "unknown")[0] == 0)
        c.start("east")
        c.in_sync()
        branch = wait_for("east keeps a branch", 60, lambda: c.branches("east"))[0]
        c.ctl("west", "switchover", "pg", "--to", "east")
        c.ctl(c.in_sync(), "group", "set", "pg", *STOP)
        c.refuses("east", "--on-peer-loss continue", "rollback", f"pg@{branch}")
        expect("the pair stays in sync", c.group("east")["state"] == "in-sync", c.group("east"))


@pytest.mark.disk
def test_commands_wait_for_a_required_peer():
    with Sites(timers=BACK_SOON) as c:
        c.create("8MiB")
        c.kill("west")
        c.wait_state("east", "degraded")
        for policy in (STOP, MIN_ISR):
            c.ctl("east", "group", "set", "pg", *policy)
            g = c.wait_state("east", "suspended", seconds=10)
            expect("status names the policy", " ".join(policy) in g["reason"], g)
            for command in (("volume", "create", "pg/new", "--size", "1MiB"), ("snapshot", "create", "pg"),
                            ("holder", "set", "pg/db", "node1")):
                c.refuses("east", "west is not in sync", "--timeout", "1s", *command)
            c.ctl("east", "group", "set", "pg", *RELAXED)
        expect("nothing was changed", not c.snapshots("east") and not c.try_io("east", "read 0 4k", volume="pg/new"))
        c.ctl("east", "group", "set", "pg", *STOP)
        os.unlink(c.path("west", "store"))
        c.format_store(c.path("west", "store"), "64MiB")
        c.start("west")
        c.in_sync()
        c.do_io("east", "write -P 2 0 64k")


def test_status_says_that_a_promoted_site_serves_alone():
    with Sites(timers=BACK_SOON) as c:
        c.create("8MiB")
        c.ctl("east", "group", "set", "pg", *STOP)
        c.wait_state("west", "in-sync")
        c.kill("east")
        g = c.wait_state("west", "degraded", role="primary")
        c.do_io("west", "write -P 1 0 64k")
        expect("status explains the exception", "serves alone despite --on-peer-loss stop" in g["reason"], g)
