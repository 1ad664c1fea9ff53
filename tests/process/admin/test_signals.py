# SPDX-License-Identifier: Apache-2.0
"""SIGTERM and SIGHUP at any moment of a daemon's start or stop end in a clean exit."""
import signal
import time

import pytest

from cluster import BUILD, Cluster
from scenes import Checks

STEPS = 6


def start(c, member):
    """Return once main() runs; a signal before that ends any program."""
    c.start(member)
    process = c.procs[member]
    while process.poll() is None:
        with open(f"/proc/{process.pid}/status", encoding="ascii") as f:
            blocked = next(int(line.split()[1], 16) for line in f if line.startswith("SigBlk"))
        if blocked >> (signal.SIGTERM - 1) & 1:
            break
        time.sleep(0.0005)
    return process


def sweep(test, member):
    """The delay is the input: it steps through the measured duration of a start."""
    c = test.c
    c.stop(member)
    start(c, member)
    began = time.monotonic()
    c.wait_admin("east" if member == "witness" else member)
    duration = time.monotonic() - began
    c.stop(member)
    for step in range(STEPS):
        process = start(c, member)
        time.sleep(1.3 * duration * step / STEPS)
        for number in [signal.SIGHUP] * (step % 2 * 20) + [signal.SIGTERM, signal.SIGHUP]:
            process.send_signal(number)
        code = process.wait(60)
        test.check(f"{member} exits cleanly at step {step}", code == 0, code)
    c.start(member)


def run(south, members):
    with Cluster(BUILD, south=south, tls=south == "distant") as c:
        test = Checks(c)
        if south == "pair":
            c.ctl("east", "group", "create", "pg")
        else:
            c.create(size="4MiB")
        c.ctl("east", "group", "set", "pg", "--async", "south")
        for member in members:
            sweep(test, member)
        c.wait_state("east", "async" if south == "pair" else "in-sync")
        return test.checks


@pytest.mark.parametrize("south", ["distant", "pair"])
def test_signals_during_a_start_end_it_cleanly(south):
    run(south, ("west", "witness", "south") if south == "distant" else ("east",))
