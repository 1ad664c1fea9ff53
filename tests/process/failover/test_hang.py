# SPDX-License-Identifier: Apache-2.0
"""The engine's thread of the primary hangs in a call of the kernel; all its other threads live.

At SIGHUP the daemon reads its configuration again: here that is a pipe by then, which nobody writes to.  The other site
takes over; the process ends by itself, says why, and its clients' connections break, so that they can follow.
"""
import os
import signal
import socket
import time

from cluster import BUILD, Cluster
from scenes import Writer, Writes, expect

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
        last = f.read().splitlines()[-20:]  # the threads of the stores still log
    expect("it failed, and says why", rc == 1 and "the engine has hung for" in str(last), (rc, last))
    os.unlink(c.path("east", "config"))
    with open(c.path("east", "config"), "w", encoding="utf-8") as f:
        f.write(text)
    c.start("east")
    writes.in_sync_under(w)


def test_a_hung_daemon_exits():
    with Cluster(BUILD, timers=TIMERS) as c:
        scene(c, os.path.join(BUILD, "tests/process/ack_writer"))
