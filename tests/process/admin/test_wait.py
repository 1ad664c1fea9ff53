# SPDX-License-Identifier: Apache-2.0
"""`twinshore wait` returns when its conditions hold, and otherwise says what is in the way."""
from concurrent.futures import ThreadPoolExecutor

from cluster import BACK_SOON


def obstacle(c, site, *args):
    status, document = c.run(site, "wait", *args, "--timeout", "200ms")
    assert status == 5, document
    return document["error"]["message"]


def test_wait_follows_a_failover_and_a_failback(cluster):
    c = cluster(timers=BACK_SOON)
    c.ctl("east", "wait", "--for", "sites-up")
    assert "no group named pg" in obstacle(c, "west", "pg", "--for", "exists")
    c.create("8MiB")
    assert "role is secondary" in obstacle(c, "west", "pg", "--for", "exists", "--for", "primary")
    c.kill("east")
    c.ctl("west", "wait", "pg", "--for", "primary", "--for", "degraded")
    c.do_io("west", "write -P 7 0 64k")
    assert "east is not in the in-sync set" in obstacle(c, "west", "pg", "--for", "in-sync")
    assert "east is down" in obstacle(c, "west", "--for", "sites-up")
    assert "does not have the snapshot" in obstacle(c, "west", "pg", "--for", "snapshot=s")
    c.snapshot("west", "s")
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(c.ctl, "east", "wait", "pg", "--for", "snapshot=s")
        assert c.path("east", "admin") in obstacle(c, "east", "pg", "--for", "exists")
        c.start("east")
        waiting.result()
    c.do_io("east", "read -P 7 0 64k", volume="pg/db@s")
    c.ctl("east", "wait", "pg", "--for", "secondary", "--for", "in-sync")
    c.ctl("west", "switchover", "pg", "--to", "east")
    c.do_io("east", "read -P 7 0 64k")


def test_wait_refuses_what_can_never_hold(cluster):
    c = cluster(south="distant")
    for cause, *args in (("--for is required", "pg"), ("requires a group", "--for", "primary"),
                         *(("unknown condition", "pg", "--for", word) for word in ("prim", "primary=a", "snapshot")),
                         ("both primary and secondary", "pg", "--for", "primary", "--for", "secondary"),
                         ("both in-sync and degraded", "pg", "--for", "in-sync", "--for", "degraded"),
                         ("snapshot name", "pg", "--for", "snapshot=")):
        status, document = c.run("east", "wait", *args)
        assert status == 2 and cause in document["error"]["message"], document
    assert c.run("south", "wait", "--for", "sites-up")[0] == 1
