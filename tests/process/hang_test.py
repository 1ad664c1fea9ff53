#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The engine's thread of the primary hangs in a call of the kernel; all its other threads live.

usage: hang_test.py BUILD

At SIGHUP the daemon reads its configuration again: here that is a pipe by then, which nobody writes to.  The other site
takes over; the process ends by itself, says why, and its clients' connections break, so that they can follow.
"""
import os
import signal
import socket
import subprocess
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from cluster import Cluster, Failed  # noqa: E402
from scenes import Writer, Writes, expect  # noqa: E402

TIMERS = "default, disk_stall: 2s, hang: 4s"


def hang(c, site):
    """What its configuration was."""
    path = c.path(site, "config")
    with open(path, encoding="utf-8") as f:
        text = f.read()
    os.unlink(path)
    os.mkfifo(path)
    c.procs[site].send_signal(signal.SIGHUP)
    return text


def scene(c, writer):
    c.create()
    writes = Writes(c, writer)
    w = Writer(writes, "east")
    w.some(3)
    silent = socket.socket(socket.AF_UNIX)  # a client that says nothing and waits
    silent.connect(c.path("east", "nbd"))
    silent.settimeout(30)
    silent.recv(1024)
    text = hang(c, "east")
    began = time.monotonic()
    c.wait_serving("west")
    print(f"west serves after {time.monotonic() - began:.1f} s", flush=True)
    try:
        expect("the connection ends", silent.recv(1) == b"")
    except ConnectionError:
        pass
    rc = c.procs.pop("east").wait_exit(30)
    print(f"east ended after {time.monotonic() - began:.1f} s", flush=True)
    with open(c.path("east", "log"), encoding="utf-8") as f:
        last = f.read().splitlines()[-1]
    expect("it failed, and its last line says why", rc == 1 and "the engine has hung for" in last, (rc, last))
    os.unlink(c.path("east", "config"))
    with open(c.path("east", "config"), "w", encoding="utf-8") as f:
        f.write(text)
    c.start("east")
    writes.in_sync_under(w)


def main():
    build = os.path.abspath(sys.argv[1])
    try:
        with Cluster(build, timers=TIMERS) as c:
            scene(c, os.path.join(build, "tests/process/ack_writer"))
    except (Failed, subprocess.SubprocessError, OSError) as e:
        print(f"FAILED: {e}\n0 passed, 1 failed, 0 skipped")
        return 1
    print("1 passed, 0 failed, 0 skipped")
    return 0


if __name__ == "__main__":
    sys.exit(main())
