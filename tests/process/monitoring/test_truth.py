# SPDX-License-Identifier: Apache-2.0
"""Status and explain report what is so, and commands on all groups name those that they leave out."""
import base64
import os
import pathlib
import subprocess

import pytest

from cases import Sites
from cluster import BACK_SOON, wait_for
from etcd import EtcdCluster
from scenes import expect
from stores.test_stores import PATIENT, Stores
from topology import ASYNC_PAIR
from failover.test_way_out import FORCE, Shaped


class EtcdSites(Sites, EtcdCluster):
    """The commands of Sites on a cluster whose quorum is etcd."""


def explanation(c, site, name="pg"):
    return c.run(site, "explain", name)[1]


def test_an_idle_secondary_notices_that_its_disk_has_gone():
    with Sites(stores=1) as c:
        c.create("8MiB")
        c.ctl("east", "verify", "pg")
        wait_for("west is idle", 30, lambda: (g := c.group("west"))["fold_lsn"] == g["head_lsn"])
        os.truncate(c.path("west", "store"), 0)
        c.wait_state("east", "degraded", seconds=30)
        doc = explanation(c, "west")
        expect("explain quotes the log", doc["state"] == "failed" and c.path("west", "store") in doc["because"], doc)


def test_a_rejected_certificate_calls_for_a_reload():
    with Sites(south="pair", tls=True) as c:
        c.create_local()
        c.ctl("east", "group", "set", "pg", "--async", "south")
        wait_for("south has the group", 30, lambda: (c.group("south") or {}).get("head_lsn"))
        renewed = c.path("renewed", "")
        c.sh([c.bin("twinshore"), "pki", "init", renewed])
        c.sh([c.bin("twinshore"), "pki", "site", renewed, "east", "127.0.0.1", "localhost"])
        config = pathlib.Path(c.path("east", "config"))
        config.write_text(config.read_text().replace(c.path("pki", ""), renewed))
        c.restart("east")
        for site in c.sites:
            named = wait_for(f"{site} names the cause", 30,
                             lambda: "certificate" in (doc := explanation(c, site)).get("because", "") and doc)
            advice = str(named["advice"])
            expect("the advice is a reload", "reload" in advice and "failover" not in advice, advice)


def test_a_missing_store_at_the_primary_calls_for_a_reload():
    with Stores(west="", timers=PATIENT) as c:
        wait_for("a", 60, lambda: c.run("east", "group", "create", "a", "--async", "west", "--store",
                                        c.path("east", "b"))[0] == 0)
        wait_for("west has the group", 30, lambda: (c.group("west", "a") or {}).get("head_lsn"))
        c.stop("east")
        os.rename(c.path("east", "b"), c.path("east", "unmounted"))
        c.start("east")
        wait_for("the advice is a reload", 30,
                 lambda: "reload" in (text := str(explanation(c, "west", "a")["advice"])) and "failover" not in text)


def test_replicas_that_are_behind_say_so():
    with Sites(south="distant", timers=BACK_SOON) as c:
        c.create("8MiB")
        c.ctl("east", "group", "set", "pg", "--async", "south", "--mode", "snapshot", "--every", "1h")

        def south_at(site):
            return next(p for p in c.group(site)["peers"] if p["site"] == "south")
        wait_for("a snapshot has arrived", 30, lambda: south_at("east")["shipped"]["name"])
        c.do_io("east", "write -P 1 0 64k")
        wait_for("south knows that it is behind", 30, lambda: any(p["lag_bytes"] for p in c.group("south")["peers"]))
        expect("south is not in sync", c.group("south")["state"] == "async", c.group("south"))
        wait_for("the recovery point ages", 30, lambda: south_at("east")["recovery_point"]["age_seconds"] > 3)
        c.ctl("east", "switchover", "pg", "--to", "west")
        p = wait_for("west knows the recovery point", 30, lambda: (p := south_at("west"))["shipped"]["name"] and p)
        expect("the lag includes the writes of the old primary", p["lag_seconds"] >= 3, p)


def test_a_split_brain_is_reported_until_its_branch_is_deleted():
    with Shaped(ASYNC_PAIR) as c:
        c.create_local()
        c.replicate(1)
        c.stop("south")
        c.do_io("east", "write -P 2 0 64k")
        c.freeze("east")
        c.start("south")
        wait_for("south is promoted", 30, lambda: c.run("south", "failover", "pg", *FORCE)[0] == 0)
        c.thaw("east")
        branch = wait_for("east keeps a branch", 60, lambda: c.branches("east"))[0]
        c.restart("east")
        wait_for("east still warns", 10, lambda: "split brain" in (c.group("east") or {}).get("reason", ""))
        wait_for("south names east", 10, lambda: "east keeps a branch" in c.group("south")["reason"])
        c.ctl("east", "snapshot", "delete", f"pg@{branch}")
        wait_for("both are clear", 30, lambda: not c.group("east")["reason"] and not c.group("south")["reason"])


def test_commands_on_all_groups_name_those_left_out():
    with Sites(timers=BACK_SOON, size="128MiB") as c:
        c.create("8MiB")
        for name, *options in (("second", "--sync", "west"), ("distant", "--async", "west"), ("local",), ("scratch",)):
            c.ctl("east", "group", "create", name, *(options or ("--copies", "1", "--primary", "east")))
        wait_for("second is in sync", 30, lambda: c.group("east", "second")["state"] == "in-sync")
        wait_for("distant has arrived", 30, lambda: (c.group("west", "distant") or {}).get("head_lsn"))
        doc = c.ctl("east", "switchover", "--all", "--to", "west")
        expect("those that stay are named", [g["group"] for g in doc.get("left_out", [])] == ["local", "scratch"], doc)
        p = subprocess.run([c.bin("twinshore"), "--admin", c.path("east", "admin"), "switchover", "--all", "--to",
                            "west"], capture_output=True, text=True, check=True)
        expect("also as text", "left out local: west has no replica" in p.stderr, p)
        wait_for("east follows", 30,
                 lambda: c.group("east", "distant")["head_lsn"] == c.group("west", "distant")["head_lsn"])
        c.kill("west")
        wait_for("east misses west", 30, lambda: c.run("east", "failover", "distant", "--to", "east")[0] == 3)
        rc, doc = c.run("east", "failover", "--all", "--to", "east")
        expect("only the lossy one is left out", rc == 3 and [g["group"] for g in doc["left_out"]] == ["distant"] and
               doc["promoted"] == ["local", "pg", "scratch", "second"], doc)
        c.ctl("east", "failover", "--all", "--to", "east", "--accept-loss", "unknown", "--fenced", "west")
        expect("east serves all", all(g["role"] == "primary" for g in c.status("east")["groups"]))


def test_failover_of_all_names_suspended_groups():
    with Sites(timers=BACK_SOON, size="128MiB") as c:
        c.create("8MiB")
        c.ctl("east", "group", "set", "pg", "--min-isr", "2")
        c.kill("east")
        c.wait_state("west", "suspended", role="primary")
        p = subprocess.run([c.bin("twinshore"), "--admin", c.path("west", "admin"), "failover", "--all", "--to",
                            "west"], capture_output=True, text=True, check=True)
        expect("the command says that pg does not serve", "pg is suspended" in p.stderr, p)


def test_explain_mentions_low_space():
    with Sites(size="128MiB", south="pair", stores=1) as c:
        c.create_local("256MiB")
        c.do_io("east", f"write -P 1 0 {(c.ctl('east', 'df')['writable'] >> 20) - 8}M")
        wait_for("explain mentions it", 30, lambda: "low on free space" in str(c.ctl("east", "explain", "pg")))


@pytest.mark.full
def test_switchover_of_all_pauses_a_group_once():
    """One group never becomes ready, and the other cannot drain."""
    with Stores(west="", timers=BACK_SOON + ", peer_drop: 12s, lease: 13s, disk_stall: 20s") as c:
        c.add_group("a", "--store", c.path("east", "a"))
        c.ctl("east", "group", "create", "lost", "--async", "west", "--store", c.path("east", "b"))
        c.stop("east")
        os.unlink(c.path("east", "b"))
        c.format_store(c.path("east", "b"), "64MiB")
        c.configure("east", "a")
        c.start("east")
        c.settled("a")
        c.run("west", "switchover", "a", "--to", "east")
        c.settled("a")
        c.freeze("west")
        wait_for("west is silent", 30, lambda: not c.run("east", "--timeout", "1s", "verify", "a")[0] == 0)
        c.run("east", "--timeout", "9s", "switchover", "--all", "--to", "west")
        pauses = [e for e in c.ctl("east", "events")["events"] if e["to"] == "draining" and e["group"] == "a"]
        expect("its writes were paused once", len(pauses) <= 1, pauses)


def test_etcd_loses_one_group():
    with EtcdSites() as c:
        c.create("4MiB")
        c.ctl("east", "group", "create", "other", "--sync", "west")
        wait_for("other is in sync", 30, lambda: c.group("east", "other")["state"] == "in-sync")
        key = f"/twinshore/east,west/groups/{c.group('east')['uuid']}"
        c.etcd.ask(0, "/v3/kv/deleterange", key=base64.b64encode(key.encode()).decode())
        wait_for("status names the loss", 30, lambda: "etcd has lost" in c.group("east")["reason"])
        expect("the other group is healthy", not c.group("east", "other")["reason"], c.group("east", "other"))
        c.refuses("east", "etcd has lost", "switchover", "pg", "--to", "west")
        c.do_io("east", "write 0 4k")
        force = ("--to", "east", "--without-quorum", "--accept-loss", "unknown", "--fenced", "west")
        c.ctl("east", "switchover", "other", "--to", "west")
        c.refuses("east", "quorum is available", "failover", "other", *force)
        c.stop("west")
        wait_for("east takes the group", 30, lambda: c.run("east", "failover", "pg", *force)[0] == 0)
        wait_for("etcd is trusted again", 30, lambda: not c.status("east")["quorum"].get("notice"))
