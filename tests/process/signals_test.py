#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""SIGTERM and SIGHUP at any moment of a daemon's start or stop end in a clean exit.

usage: signals_test.py BUILD [STEPS]
"""
import os
import signal
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from cluster import Cluster  # noqa: E402
from scenes import Checks, count  # noqa: E402

STEPS = int(sys.argv[2]) if len(sys.argv) > 2 else 6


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
    with Cluster(sys.argv[1], south=south, tls=south == "distant") as c:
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


if __name__ == "__main__":
    sys.exit(count(lambda: run("distant", ("west", "witness", "south")), lambda: run("pair", ("east",))))
