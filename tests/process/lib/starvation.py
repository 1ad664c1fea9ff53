# SPDX-License-Identifier: Apache-2.0
"""Allowances for a machine that is starved of CPU.

A daemon that does not run for a second loses its lease or its quorum, as it should, and a test that did not plan
that fails. So pytest decides before each test whether the machine is starved. If it is, the harness's deadlines are
longer, and the tests of the default run, of which none is about timers, get patient ones. The decision is in the
environment, so that the programs of a test share it.
"""
import contextlib
import os
from pathlib import Path

RUNNABLE_PER_CORE_MAX = 8  # tools/test itself causes about half of that
DEADLINE_FACTOR = 4
PATIENT_TIMERS = {"heartbeat": "250ms", "election": "3s", "ping": "200ms", "peer_slow": "5s", "peer_drop": "6s",
                  "lease": "8s", "async_timeout": "30s", "disk_stall": "60s", "suspend_max": "60s"}


def is_starved():
    if os.environ.get("TS_TIMING") == "1":
        return False
    if "TS_STARVED" in os.environ:
        return os.environ["TS_STARVED"] == "1"
    # The load does not show a CPU quota or a low priority, but our own time in the run queue does.
    with contextlib.suppress(OSError):
        running_ns, waiting_ns, _ = map(int, Path("/proc/thread-self/schedstat").read_text().split())
        if running_ns + waiting_ns > RUNNABLE_PER_CORE_MAX * running_ns:
            return True
    return os.getloadavg()[0] > RUNNABLE_PER_CORE_MAX * os.cpu_count()


def prepare_test(may_change_timers):
    os.environ.pop("STARVATION_ALLOWANCES", None)
    if is_starved():
        os.environ["STARVATION_ALLOWANCES"] = allowances = "deadlines" + " and timers" * may_change_timers
        print(f"the machine is starved, so {allowances} are longer; TS_STARVED=1 repeats that")


def _allows(what):
    return what in os.environ.get("STARVATION_ALLOWANCES", "")


def stretch(seconds):
    return seconds * DEADLINE_FACTOR if seconds and _allows("deadlines") else seconds


def timer_keys():
    return {f"timers.{name}": value for name, value in PATIENT_TIMERS.items()} if _allows("timers") else {}
