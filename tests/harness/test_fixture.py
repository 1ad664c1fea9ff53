# SPDX-License-Identifier: Apache-2.0
"""The cluster fixture builds what its arguments describe, and notices a daemon that dies."""
import os
import signal
import subprocess
import sys
import time

import pytest

import starvation
from cluster import ROOT, Cluster, DaemonFailed, Failed, wait_for
from marks import needs_root
from releases import PREVIOUS


@pytest.mark.quick
def test_a_write_survives_a_failover(cluster):
    c = cluster()
    c.create("8MiB")
    assert c.tls and len(c.status("west")["stores"]) == 2 and c.store_of("east") == c.path("east", "store")
    c.do_io("east", "write -P 7 0 64k")
    c.kill("east")
    c.wait_serving("west")
    c.do_io("west", "read -P 7 0 64k")


@pytest.mark.parametrize("how", ["SIGABRT", "SIGKILL", "SIGTERM"])
def test_an_unasked_exit_fails_even_after_a_restart(how):
    with pytest.raises(DaemonFailed, match="exited unexpectedly"), Cluster(sites=["east"]) as c:
        os.kill(c.procs["east"].pid, signal.Signals[how])
        c.procs["east"].wait(60)
        c.kill("east")
        c.start("east")


@pytest.mark.parametrize("delay_s", [0, 0.05])
def test_an_abort_just_before_the_end_fails(delay_s):
    """The daemon outlives an abort for a moment, in order to write its log."""
    with pytest.raises(DaemonFailed, match="SIGABRT"), Cluster(sites=["east"]) as c:
        os.kill(c.procs["east"].pid, signal.SIGABRT)
        time.sleep(delay_s)


@pytest.mark.parametrize("options", [{"stores": 3}, {"quorum": "ectd"}, {"zones": {"esat": "one"}},
                                     {"member_config": {"wset": {}}}], ids=lambda options: next(iter(options)))
def test_a_wrong_argument_is_named(cluster, options):
    with pytest.raises(ValueError, match=next(iter(options))):
        cluster(**options)


def test_failed_io_shows_its_cause(cluster):
    c = cluster(sites=["east"])
    c.create_local()
    with pytest.raises(Failed, match="Pattern verification failed"):
        c.do_io("east", "read -P 8 0 64k")


def test_an_unknown_c_case_fails(build):
    result = subprocess.run([f"{build}/tests/sim/oracle_test"], env={"TS_CASE": "absent"}, capture_output=True)
    assert result.returncode == 2 and b"absent" in result.stderr


def test_a_sanitizer_report_fails():
    with pytest.raises(DaemonFailed, match="data race"), Cluster(sites=["east"]) as c:
        with open(c.path("east", "log"), "a", encoding="utf-8") as log:
            log.write("WARNING: ThreadSanitizer: data race\n")


def test_a_script_fails_if_its_daemon_has_exited(tmp_path):
    script = f"import daemons; daemons.Daemon(['false'], '{tmp_path}/log').wait()"
    result = subprocess.run([sys.executable, "-c", script], cwd=ROOT / "tests/process/lib", capture_output=True,
                            text=True)
    assert result.returncode == 1 and "exited unexpectedly with status 1" in result.stderr


@needs_root()
def test_replication_passes_through_the_shaped_link(cluster):
    c = cluster(rate="200mbit", link={"delay_us": 500})
    c.create("8MiB")
    assert "rate 200Mbit" in c.sh(["tc", "-n", c.ns("west"), "qdisc"])
    c.link.say("hold")
    wait_for("the pair is split", 60, lambda: c.group("east")["state"] != "in-sync")
    c.link.say("go")
    c.in_sync()


@pytest.mark.full
def test_sites_zones_and_etcd_are_configured(cluster):
    zones = {"a": "one", "b": "two", "c": "two"}
    c = cluster(sites=zones, zones=zones, quorum="etcd")
    wait_for("all zones are known", 60,
             lambda: {s["name"]: s["zone"] for s in c.run("a", "status", "--cluster")[1].get("sites", ())} == zones)


@pytest.mark.full
def test_a_member_runs_its_version_until_it_is_upgraded(cluster):
    c = cluster(versions={"west": PREVIOUS})
    c.create("8MiB")
    assert PREVIOUS in os.readlink(f"/proc/{c.procs['west'].pid}/exe")
    c.upgrade("west")
    assert os.path.samefile(f"/proc/{c.procs['west'].pid}/exe", c.bin("twinshored"))
    c.in_sync()


def test_a_stalled_primary_keeps_its_role_on_a_starved_machine(cluster, monkeypatch):
    monkeypatch.setenv("TS_STARVED", "1")
    starvation.prepare_test(may_change_timers=True)
    c = cluster()
    epoch = c.create("8MiB")["epoch"]
    c.freeze("east")
    time.sleep(2)  # the stall, which is longer than the default lease
    c.thaw("east")
    c.do_io("east", "write 0 4k")
    assert c.group("west")["epoch"] == epoch
