# SPDX-License-Identifier: Apache-2.0
"""A crash of any of our programs fails its test, and so does a bad shutdown."""
import json
import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

import crash_log
import daemons
from cluster import ROOT, Cluster, DaemonFailed, wait_for
from daemons import Daemon, take_problems

CRASHER = """
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>
static void *recurse(void *p) { return (char *)recurse(p) + 1; }
static void *in_thread(void *(*run)(void *)) { pthread_t t; pthread_create(&t, 0, run, 0); pthread_join(t, 0); }
int main(void) { sigset_t all; sigfillset(&all); %s; }
"""


def crash(pid, number=signal.SIGSEGV):
    before = os.path.getsize(crash_log.path())
    os.kill(pid, number)
    wait_for("the crash is logged", 60, lambda: os.path.getsize(crash_log.path()) > before)


def handles_crashes(pid):
    caught = Path(f"/proc/{pid}/status").read_text().partition("SigCgt:")[2].split()[0]
    return int(caught, 16) >> signal.SIGSEGV - 1 & 1


def test_every_installed_program_logs_its_crashes(build):
    programs = [target["filename"][0] for target in json.loads(Path(build, "meson-info/intro-targets.json").read_text())
                if target["type"] == "executable" and target["installed"]]
    assert programs and not [path for path in programs if b"TS_CRASH_LOG" not in Path(path).read_bytes()]


def test_a_crash_of_the_protection_agent_fails():
    with pytest.raises(DaemonFailed, match="twinshore-protect .* SIGSEGV"), Cluster(sites=["east"]) as c:
        c.create_local()
        c.ctl("east", "policy", "set", "pg", "hourly", "--every", "1h", "--keep", "2")
        find = f"pgrep -x -P {c.procs['east'].pid} twinshore-prote"
        agent = int(wait_for("the agent runs", 60, lambda: subprocess.getoutput(find)))
        wait_for("it has started", 60, lambda: handles_crashes(agent))
        crash(agent)


def test_a_crash_of_the_attach_helper_fails(tmp_path):
    with pytest.raises(DaemonFailed, match="twinshore .* SIGABRT"), Cluster(sites=["east"]) as c:
        c.create_local()
        state = ("--state", str(tmp_path))
        c.ctl("east", "attach", "pg/db", "--socket", f"{c.dir}/socket", "--site", f"unix:{c.dir}/east/nbd", *state)
        try:
            crash(c.ctl("east", "attached", *state)["attached"][0]["pid"], signal.SIGABRT)
        finally:
            c.run("east", "detach", "pg/db", *state)


def test_a_crash_is_not_the_failure_that_a_test_expects():
    with pytest.raises(DaemonFailed, match="twinshore .* SIGSEGV"), Cluster(sites=["east"]) as c:
        c.freeze("east")
        with subprocess.Popen([c.bin("twinshore"), "--admin", c.path("east", "admin"), "status"]) as command:
            wait_for("it has started", 60, lambda: handles_crashes(command.pid))
            crash(command.pid)
        assert command.returncode != 0


def test_a_crash_that_the_test_asks_for_passes(cluster):
    assert cluster(sites=["east"]).kill("east", signal.SIGSEGV) == -signal.SIGSEGV
    assert not take_problems()


@pytest.mark.parametrize("code, name", [
    ("recurse(0)", "SIGSEGV"), ("sigprocmask(SIG_BLOCK, &all, 0); in_thread(recurse)", "SIGSEGV"),
    ("if (fork() == 0) abort()", "SIGABRT"),
    ("sigaction(SIGABRT, &(struct sigaction){.sa_handler = _exit}, 0); abort()", "SIGABRT"),
], ids=["overflow", "blocked-thread", "orphan", "own-handler"])
def test_a_hidden_crash_fails_a_script(build, code, name):
    program = Path(build, f"crasher-{os.getpid()}")
    subprocess.run(["gcc", "-w", "-D_GNU_SOURCE", "-o", program, ROOT / "tests/lib/crash_log.c", "-xc", "-",
                    "-Wl,--wrap=sigaction,--wrap=sigfillset,--wrap=pthread_create"],
                   input=CRASHER % code, text=True, check=True)
    script = f"import daemons, subprocess; subprocess.run('{program}', capture_output=True)"
    result = subprocess.run([sys.executable, "-c", script], cwd=ROOT / "tests/process/lib", env={}, capture_output=True)
    program.unlink()
    assert result.returncode == 1 and f"crashed with {name}".encode() in result.stderr


def test_a_sample_of_daemons_is_stopped_cleanly(monkeypatch, tmp_path):
    monkeypatch.delenv("TS_STOP_EVERY", raising=False)
    with Cluster(sites=["east"]) as c:
        sleepers = {f"s{i}": Daemon(["sleep", "600"], tmp_path / "log") for i in range(40)}
        c.procs.update(sleepers)
    assert {daemon.returncode for daemon in sleepers.values()} == {-signal.SIGTERM, -signal.SIGKILL}


@pytest.mark.parametrize("action, limit_s, problem", [("exit 1", 60, "status 1"), ("", 0.1, "did not exit")])
def test_a_bad_shutdown_fails(monkeypatch, tmp_path, action, limit_s, problem):
    monkeypatch.setenv("TS_STOP_EVERY", "1")
    monkeypatch.setattr(daemons, "STOP_S", limit_s)
    with Daemon(["sh", "-c", f"trap '{action}' TERM; echo; while sleep 0.1; do :; done"], tmp_path / "log") as daemon:
        wait_for("it has started", 60, (tmp_path / "log").read_text)
        daemon.stop_if_sampled("shell")
        daemon.kill()
    assert problem in take_problems()
