# SPDX-License-Identifier: Apache-2.0
"""Every report of health names the same cause, and the advice for a cause removes it."""
import json
import os
import pathlib
import re
import socket
import subprocess
import time
import urllib.request

import pytest

from advice import find, follow, problems
from cluster import BACK_SOON, BUILD, find_bin, wait_for
from failover.test_sick_primary import attached_writer
from gray_faults import FreezableCluster
from monitoring.test_monitoring import Monitored
from pool import Pool
from reloading import reload
from volume_data import volume_data, write_blocks

TABLE = pathlib.Path(__file__).parents[3] / "docs/reference/problems.md"


def cure(c, site, cause, *options):
    """Do the first thing that the advice says, and wait until the problem has gone."""
    advice = find(c, site, cause, *options)["advice"]
    members = "|".join(c.all)
    action = re.search(rf"start (?:or reconnect one of )?({members})|'twinshore ([^']* --on ({members}))'", advice)
    if action[1]:
        c.start(action[1])
    else:
        c.ctl(action[3], *action[2].replace("SIZE", "1GiB").split())
    wait_for(f"'{action[0]}' ends {cause}", 40, lambda: c.status(site) and cause not in problems(c, site, *options))


def doctor_errors(c, site):
    checks = c.run(site, "doctor", "--config", c.path(site, "config"))[1]["checks"]
    return [check["message"] for check in checks if check["result"] == "error" and check["check"] == "group"]


def assert_unserved(c, site, cause, in_sync):
    """Checks a site that has no copy of pg."""
    text = find(c, site, cause, "--cluster")["text"]
    group = c.ctl(site, "status", "--cluster")["groups"][0]
    assert (group["blocked"], group["in_sync"]) == (True, in_sync)
    assert any(text in message for message in doctor_errors(c, site))
    assert "twinshore_cluster_unavailable_groups 1\n" in c.metrics(site)
    assert 'twinshore_cluster_problem{group="pg"' in c.metrics(site)
    with urllib.request.urlopen(f"http://127.0.0.1:{c.metrics_port(site)}/cluster.json", timeout=30) as response:
        assert cause in [p["cause"] for p in json.load(response)["cluster"]["problems"]]


def test_a_site_without_a_copy_reports_an_outage():
    with Pool(4) as c:
        c.add("pg", "--sync", "west")
        assert "twinshore_cluster_unavailable_groups 0\n" in c.metrics("north") and not doctor_errors(c, "north")
        c.ctl("east", "demote", "pg")
        assert_unserved(c, "north", "demoted", 2)
        cure(c, "east", "demoted")
        c.in_sync()
        c.ctl("east", "group", "set", "pg", "--min-isr", "2")
        c.kill("west")
        assert_unserved(c, "north", "policy-needs-peer", 1)
        assert 'twinshore_problem{group="pg",cause="policy-needs-peer",level="error"} 1' in c.metrics("east")
        assert "requires two sites" in str(c.run("east", "assess", "pg")[1])
        c.kill("east")
        assert_unserved(c, "north", "all-sites-down", 0)
        cure(c, "north", "all-sites-down", "--cluster")
        cure(c, "north", "site-down", "--cluster")
        wait_for("the group is served", 60, lambda: not c.placement()["pg"]["blocked"])


@pytest.mark.parametrize("primary", ["east", pytest.param("west", marks=pytest.mark.full)])
def test_a_stray_request_does_not_hide_a_dead_primary(cluster, primary):
    c = cluster()
    other = "west" if primary == "east" else "east"
    c.create("8MiB", primary)
    c.stop(other)
    c.wait_state(primary, "degraded")
    c.kill(primary)
    c.start(other)
    c.wait_state(other, "blocked")
    with socket.create_connection(("127.0.0.1", c.port_of(other, 0))) as stray:
        stray.sendall(b"GET / HTTP/1.0\r\n\r\n")
        wait_for("the request is logged", 30, lambda: "not using TLS" in c.log(other))
    explanation = c.ctl(other, "explain", "pg")
    assert "certificate" not in str(explanation) and f"restart {primary}" in explanation["advice"][0]
    cure(c, other, "primary-unreachable")


@pytest.mark.full
def test_a_site_that_rarely_runs_is_reported_until_it_recovers(cluster):
    def is_reported_after_a_pause():
        c.freeze("west")
        time.sleep(0.3)
        c.thaw("west")
        return "cpu-starved" in problems(c, "west")

    c = cluster()
    c.create("8MiB")
    wait_for("west is starved", 120, is_reported_after_a_pause)
    assert "CPU weight" in find(c, "west", "cpu-starved")["advice"]
    wait_for("west has recovered", 120, lambda: "cpu-starved" not in problems(c, "west"))


def test_explain_names_the_failed_store_among_several(cluster):
    c = cluster()
    c.create("8MiB")
    store = c.store_of("west")
    c.ctl("east", "verify", "pg")
    wait_for("no write will extend the file again", 30, lambda: (g := c.group("west"))["fold_lsn"] == g["head_lsn"])
    os.truncate(store, 0)
    c.wait_state("west", "failed", 20)
    assert store in c.ctl("west", "explain", "pg")["because"]
    assert store in find(c, "west", "store-out-of-service")["evidence"]


@pytest.mark.full
def test_the_advice_for_lost_sites_helps(cluster):
    c = cluster(south="distant", timers=BACK_SOON)
    c.create("8MiB")
    c.ctl("east", "group", "set", "pg", "--async", "south", "--rpo", "3s")
    for member, cause in (("witness", "no-automatic-failover"), ("witness", "quorum-member-down"),
                          ("west", "peer-down"), ("south", "replica-unreachable"), ("south", "rpo-missed")):
        wait_for("the group is healthy", 60, lambda: not c.group("east")["problems"])
        c.kill(member)
        c.do_io("east", "write 0 4k")
        cure(c, "east", cause)
    c.kill("witness")
    c.kill("west")
    find(c, "east", "quorum-lost")
    cure(c, "east", "no-quorum")
    c.in_sync()
    c.kill("west")
    c.kill("east")
    cure(c, "south", "source-unreachable")


@pytest.mark.full
def test_the_advice_for_settings_helps():
    with Monitored() as c:
        c.populate("32MiB")
        c.ctl("east", "policy", "pause", "pg", "daily")
        find(c, "east", "protection-paused")
        assert "is paused" in c.ctl("east", "explain", "pg")["because"]
        cure(c, "east", "protection-paused")
        c.ctl("east", "pause", "pg", "south")
        cure(c, "east", "paused")
        c.ctl("east", "group", "set", "pg", "--quota", "4MiB", "--on-full", "enospc")
        assert not c.try_io("east", "write -P 3 0 16M")
        cure(c, "east", "quota-reached")
        c.ctl("east", "group", "set", "pg", "--bandwidth", "16KiB/s", "--rpo", "3s")
        write_blocks(c, "east", 0, volume_data(16 << 20))
        cure(c, "east", "bandwidth-limited")
        c.ctl("east", "group", "set", "pg", "--remove", "south")
        cure(c, "south", "removed")
        pathlib.Path(c.path("east", "config")).write_text("nonsense: 1\n", encoding="utf-8")
        reload(c.bin("twinshored"), c.procs["east"].pid)
        assert "nonsense" in find(c, "east", "config-rejected")["evidence"]
        c.write_config("east", {"log.format": "json"})
        reload(c.bin("twinshored"), c.procs["east"].pid)
        assert {"config-rejected", "config-pending"} & set(problems(c, "east")) == {"config-pending"}
        c.restart("east")
        assert "config-pending" not in str(c.wait_admin("east")["problems"])


@pytest.mark.full
def test_the_advice_for_placement_helps():
    with Pool(3, zones={"east": "one", "west": "one", "north": "two"}) as c:
        c.add("pg", "--sync", "west")
        c.ctl("north", "site", "maintenance", "--for", "1h")
        cure(c, "east", "site-maintenance", "--cluster")
        c.ctl("east", "group", "set", "pg", "--copies", "2")
        cure(c, "east", "same-zone")
        assert not c.settled()["pg"]["same_zone"]


@pytest.mark.full
def test_two_of_three_copies_are_served():
    with Pool(4) as c:
        c.ctl("east", "group", "create", "pg", "--copies", "3", "--min-isr", "2")
        g = wait_for("three copies", 60, lambda: (g := c.placement()["pg"])["in_sync"] == 3 and g)
        observer, = set(c.sites) - {g["primary"], g["peer"], g["second_peer"]}
        assert "two sites" in str(c.run(g["primary"], "doctor", "--config", c.path(g["primary"], "config")))
        c.kill(g["second_peer"])
        assert g["second_peer"] in find(c, observer, "peer-down", "--cluster")["text"]
        assert "twinshore_cluster_unavailable_groups 0\n" in c.metrics(observer)
        table = c.sh([c.bin("twinshore"), "--admin", c.path(observer, "admin"), "status", "--cluster"])
        assert re.search(rf"{g['second_peer']} \(down\).* 2 of 3", table) and "not served" not in table, table
        assert "without redundancy" not in str(c.ctl(g["primary"], "explain", "pg"))
        c.kill(g["peer"])
        assert_unserved(c, observer, "policy-needs-peer", 1)
        cure(c, g["primary"], "policy-needs-peer")


def reloaded(c, site, cause, observer=None):
    """Reload a site whose files have been corrected as advised."""
    reload(c.bin("twinshored"), c.procs[site].pid)
    wait_for(f"the reload ends {cause}", 40, lambda: cause not in problems(c, observer or site))


@pytest.mark.full
@pytest.mark.parametrize("cause, settings, lost, restarted, observer", [
    ("no-lease", "--solo lease", "witness west", "", "east"),
    ("policy-and-no-quorum", "--min-isr 2", "witness west", "", "east"),
    ("no-primary", "--min-isr 1", "witness east", "", "west"),
    ("no-watermark", "--min-isr 1", "witness east west", "witness west", "west"),
    ("memory-lost", "--ack received", "witness east west", "witness west", "west"),
    ("serving-alone", "--on-peer-loss stop", "east", "", "west")])
def test_the_advice_after_a_power_failure_helps(cluster, cause, settings, lost, restarted, observer):
    c = cluster()
    c.create("8MiB")
    c.ctl("east", "group", "set", "pg", *settings.split())
    c.do_io("east", "write 0 4k")
    for member in lost.split():
        c.freeze(member)
    for member in lost.split():
        c.reboot(member)
    for member in restarted.split():
        c.start(member)
    cure(c, observer, cause, *["--cluster"] * (cause == "no-primary"))


@pytest.mark.full
def test_the_advice_for_missing_stores_helps(cluster):
    c = cluster()
    c.create("8MiB")
    for site, cause in (("west", "store-unavailable"), ("east", "only-store-unavailable")):
        store = c.store_of(site)
        c.stop("west")
        c.wait_state("east", "degraded")
        os.rename(store, store + ".unmounted")
        if site == "east":
            c.restart("east")
        c.start("west")
        assert store in find(c, site, cause)["evidence"]
        if site == "east":
            find(c, "west", "primary-store-down")
            assert "failover" not in str(c.ctl("west", "explain", "pg")["advice"])
        os.rename(store + ".unmounted", store)
        reloaded(c, site, "store-out-of-service")
        c.wait_state("east", "in-sync", role="primary")


@pytest.mark.full
def test_the_advice_for_a_distant_pair_helps(cluster):
    c = cluster(south="pair")
    c.create_local()
    c.ctl("east", "group", "set", "pg", "--async", "south")
    wait_for("south has the volume", 30, lambda: (c.group("south") or {}).get("volumes"))
    foreign = c.path("foreign", "")
    c.sh([c.bin("twinshore"), "pki", "init", foreign])
    c.sh([c.bin("twinshore"), "pki", "site", foreign, "south", "127.0.0.1"])
    config = pathlib.Path(c.path("south", "config"))
    config.write_text(config.read_text(encoding="utf-8").replace(c.path("pki", ""), foreign), encoding="utf-8")
    c.restart("south")
    for site in c.sites:
        assert "certificate" in find(c, site, "link-rejected")["evidence"]
    c.do_io("east", "write -P 1 0 4k")
    c.ctl("south", "failover", "pg", "--to", "south", "--without-quorum", "--accept-loss", "unknown",
          "--fenced", "east")
    find(c, "south", "access-open")
    c.write_config("south", {"nbd.client_certs": "required"})
    reloaded(c, "south", "link-rejected", "east")
    assert "access-open" not in problems(c, "south")
    find(c, "south", "branch-at-peer")
    follow(c, "east", "split-brain-lost", "snapshot delete")
    wait_for("south is healthy", 40, lambda: not problems(c, "south"))


@pytest.mark.full
def test_the_advice_for_a_stalling_disk_helps():
    with FreezableCluster(config={"auto_switchover": False}) as c:
        c.create("16MiB")
        with attached_writer(c), c.stalling_disk("east"):
            follow(c, "east", "primary-stays", "switchover")
            c.wait_serving("west")


@pytest.mark.full
def test_the_advice_for_a_slow_peer_helps(cluster):
    c = cluster(timers="default, peer_drop: 4s, lease: 5s, peer_slow: 200ms", link={"delay_us": 100})
    c.create("16MiB")
    c.ctl("east", "group", "set", "pg", "--on-peer-loss", "stop")
    with attached_writer(c):
        c.link.say("--delay-us 200000")
        follow(c, "east", "peer-slow", "group set")
        assert "timers.peer_slow" in c.log("east") and c.group("east")["in_sync"] == ["east"]
        c.link.say("--delay-us 100")
    c.in_sync()


def test_every_advised_command_and_option_exists():
    commands = set(re.findall(r"`twinshore ([a-z][a-z ]*[a-z])([^`]*)`", TABLE.read_text(encoding="utf-8")))
    assert len(commands) > 20
    for verb, arguments in commands:
        usage = subprocess.run([find_bin(BUILD, "twinshore"), *verb.split(), "--help"], capture_output=True, text=True,
                               check=True).stdout
        assert all(word in usage for word in (verb, *re.findall(r"--(?!on )[a-z-]+", arguments))), verb + arguments
