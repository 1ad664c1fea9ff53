# SPDX-License-Identifier: Apache-2.0
"""What the next failover or restart depends on is checked beforehand, and reported by `status` and `safe-to-stop`."""
import contextlib
import os
import re
from pathlib import Path

import pytest

from cluster import Cluster, wait_for
from marks import needs_root

NEEDS_LOOP = needs_root("/dev/loop-control")


def problem(c, site, cause):
    return next((p for p in c.status(site)["problems"] if p["cause"] == cause), None)


def text_of(c, site, *args):
    return c.sh([c.bin("twinshore"), "--admin", c.path(site, "admin"), *args])


def stop_verdict(c, at, site):
    return c.run(at, "site", "safe-to-stop", site)[1]


@contextlib.contextmanager
def witness_on_its_own_filesystem():
    with Cluster() as c:
        c.create("8MiB")
        c.stop("witness")
        directory, image = c.path("witness", "quorum"), c.path("witness", "image")
        c.sh(["mkfs.ext4", "-q", "-m", "0", "-d", directory, image, "32M"])
        c.sh(["mount", "-o", "loop", image, directory])
        c.cleanup.callback(c.sh, ["umount", "--lazy", directory])
        c.sh(["fallocate", "--length", "8MiB", f"{directory}/quorum.log"])  # the copy is sparse
        c.start("witness")
        wait_for("east can be stopped", 60, lambda: stop_verdict(c, "west", "east").get("safe"))
        yield c, directory


@NEEDS_LOOP
def test_a_witness_whose_disk_hangs_is_not_counted_on():
    with witness_on_its_own_filesystem() as (c, directory):
        c.sh(["fsfreeze", "--freeze", directory])
        try:
            for site in c.sites:
                found = wait_for(f"{site} knows", 60, lambda site=site: problem(c, site, "quorum-disk-fault"))
                assert found["site"] == "witness"
            verdict = wait_for("the quorum answers", 60,
                               lambda: (v := stop_verdict(c, "west", "east")).get("groups") and v)
            assert not verdict["safe"] and "witness cannot vote" in verdict["voter_fault"]
            assert "witness cannot record decisions" in text_of(c, "east", "status")
            assert "automatic failover is unavailable" in c.group("west")["reason"]
        finally:
            c.sh(["fsfreeze", "--unfreeze", directory])
        wait_for("east can be stopped", 60, lambda: stop_verdict(c, "west", "east").get("safe"))
        c.kill("east")
        c.wait_serving("west")


@NEEDS_LOOP
def test_a_witness_whose_filesystem_fills_up_or_turns_read_only_is_reported():
    with witness_on_its_own_filesystem() as (c, directory):
        with contextlib.suppress(OSError), open(f"{directory}/filler", "wb") as filler:
            for size in range(1 << 16, 32 << 20, 1 << 16):
                os.posix_fallocate(filler.fileno(), 0, size)
        assert "is full" in wait_for("east knows", 60, lambda: problem(c, "east", "quorum-restart-at-risk"))["text"]
        c.sh(["mount", "-o", "remount,abort", directory])
        wait_for("east is needed", 60, lambda: stop_verdict(c, "west", "east").get("safe") is False)
        assert problem(c, "west", "quorum-disk-fault") or problem(c, "west", "quorum-member-down")


@pytest.mark.parametrize("quorum", ["witness", pytest.param("etcd", marks=pytest.mark.full)])
def test_a_site_that_could_not_start_again_says_so_before_it_is_stopped(quorum):
    with Cluster(quorum=quorum, stores=1) as c:
        c.create("8MiB")
        for path, fault in ((c.path("east", "config"), "configuration"), (c.store_paths("east")[0], "stores")):
            os.rename(path, f"{path}.away")
            wait_for(f"west knows: {fault}", 60,
                     lambda fault=fault: fault in (stop_verdict(c, "west", "east")["restart_fault"] or ""))
            assert path in problem(c, "east", "config-restart-at-risk")["evidence"]
            assert "east may not be able to start again" in text_of(c, "west", "site", "safe-to-stop", "east")
            assert "east may not be able to start again" in text_of(c, "west", "status", "--cluster")
            os.rename(f"{path}.away", path)
        wait_for("the warning ends", 60, lambda: not problem(c, "east", "config-restart-at-risk"))


@pytest.mark.parametrize("stores", [1, 2])
def test_a_site_whose_store_file_was_deleted_is_not_safe_to_stop(cluster, stores):
    c = cluster(stores=stores)
    c.create("8MiB")
    c.do_io("east", "write -P 7 0 64k")
    path = c.store_of("west") if stores > 1 else c.store_paths("west")[0]
    os.unlink(path)
    c.format_store(path, "256MiB")  # a new file under the name does not save the open one
    found = wait_for("west knows", 60, lambda: problem(c, "west", "config-restart-at-risk"))
    assert "has been deleted" in found["advice"] and path in found["evidence"]
    for site in c.sites:
        status, verdict = c.run(site, "site", "safe-to-stop", "west")
        assert status == 1 and not verdict["safe"] and "has been deleted" in verdict["groups"][0]["note"]
        status, verdict = c.run(site, "site", "safe-to-stop", "east")
        assert status == 1 and "no lasting copy" in verdict["groups"][0]["note"]
    c.restart("west")  # as advised
    wait_for("both sites can be stopped", 60, lambda: all(stop_verdict(c, "west", s).get("safe") for s in c.sites))
    c.kill("east")
    c.wait_serving("west")
    c.do_io("west", "read -P 7 0 64k")


@needs_root()
@pytest.mark.parametrize("survivor", ["east", "west"])
def test_no_site_approves_the_stop_of_the_only_way_to_the_witness(cluster, survivor):
    c = cluster(netns=True)
    relay = "west" if survivor == "east" else "east"
    c.create("8MiB")
    c.cut_link(between=(survivor, "witness"))
    wait_for("the cut is noticed", 60, lambda: problem(c, survivor, "quorum-member-down"))
    for site in c.sites:
        verdict = wait_for("the quorum answers", 60, lambda at=site: "safe" in (v := stop_verdict(c, at, relay)) and v)
        assert not verdict["safe"] and verdict["loses_quorum"], site
        wait_for(f"{site} would let {survivor} stop", 60, lambda at=site: stop_verdict(c, at, survivor).get("safe"))
    c.stop(survivor)
    c.wait_state(relay, "degraded")
    c.do_io(relay, "write -P 8 0 64k")


@needs_root()
def test_a_site_that_cannot_hear_a_survivor_leaves_the_answer_to_the_site_that_stops(cluster):
    c = cluster(sites=("east", "west", "north", "south"), netns=True, size="128MiB", memory="64MiB")
    c.create("8MiB")
    c.cut_link(between=("north", "west"))
    wait_for("north cannot tell", 60, lambda: "north does not reach west" in str(stop_verdict(c, "north", "east")))
    for site in ("east", "west"):
        wait_for(f"{site} approves", 60, lambda at=site: stop_verdict(c, at, "east").get("safe"))


@needs_root()
def test_a_site_that_hears_no_copy_does_not_call_the_survivor_unreachable(cluster):
    c = cluster(sites=("east", "west", "north", "south"), netns=True, size="128MiB", memory="64MiB")
    c.create("8MiB")
    for site in ("east", "west", "south"):  # cut_link would also separate these from each other
        c.sh(["ip", "-n", c.ns("north"), "route", "add", "blackhole", c.address(site, 0).partition(":")[0]])
    wait_for("north cannot tell", 60,
             lambda: "north reaches no in-sync site of group pg" in str(stop_verdict(c, "north", "east")))
    wait_for("west approves", 60, lambda: stop_verdict(c, "west", "east").get("safe"))


def test_the_advice_lets_a_distant_primary_stop(cluster):
    c = cluster(size="64MiB", sites=("east", "west", "south"), distant=("south",))
    c.create("1MiB")
    c.ctl("east", "group", "set", "pg", "--async", "south")
    wait_for("south takes over", 60, lambda: c.run("east", "switchover", "pg", "--to", "south")[0] == 0)
    c.wait_serving("south")
    advice = re.search("'twinshore (.*)'", stop_verdict(c, "south", "south")["groups"][0]["note"])[1].split()
    wait_for(f"{advice} succeeds", 60, lambda: c.run("south", *advice)[0] == 0)
    wait_for("south can be stopped", 60, lambda: stop_verdict(c, "south", "south").get("safe"))


def test_a_witness_whose_state_was_deleted_is_reported_by_the_sites(cluster):
    c = cluster()
    c.create("8MiB")
    Path(c.path("witness", "quorum"), "quorum.log").unlink()
    found = wait_for("east knows", 60, lambda: problem(c, "east", "quorum-restart-at-risk"))
    assert found["site"] == "witness" and "quorum file is missing" in found["text"]


@needs_root()
def test_a_site_that_cannot_reach_the_leading_witness_takes_over():
    with Cluster(sites=("east", "west", "north", "south"), netns=True, size="128MiB", memory="64MiB") as c:
        c.ctl("east", "group", "create", "pg", "--primary", "east", "--sync", "west")
        c.ctl("east", "volume", "create", "pg/db", "--size", "8MiB")
        c.wait_state("east", "in-sync")
        c.do_io("east", "write -P 7 0 64k")
        wait_for("the witness leads", 60, lambda: c.status("west")["quorum"]["leader"] == "witness")
        c.cut_link(between=("west", "witness"))
        c.kill("east")
        c.wait_serving("west")
        c.do_io("west", "read -P 7 0 64k", "write -P 8 0 64k")
        assert problem(c, "west", "quorum-member-down")
