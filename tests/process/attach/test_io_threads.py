# SPDX-License-Identifier: Apache-2.0
"""Failover, fencing and revocation while I/O threads carry a client's stream."""
import contextlib
import itertools
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from attach.test_holders import PATIENT
from attach.test_local_path import clients, helper
from cluster import Failed, wait_for
from operations.client import REQUEST_BLOCKS_MAX, WRITE, Disconnected, read_export

pytestmark = [pytest.mark.tsan, pytest.mark.asan]


class Stream:
    """Overwrites the volume with large requests and reads it back, until it is stopped or disconnected."""

    def __init__(self, client):
        self.client, self.tag, self.stopping = client, 0, False

    def run(self):
        starts = range(0, self.client.blocks, REQUEST_BLOCKS_MAX)
        for tag in itertools.count(2, 2):
            if self.stopping:
                return
            for first in starts:
                self.client.send(WRITE, first, REQUEST_BLOCKS_MAX, [tag] * REQUEST_BLOCKS_MAX)
            for _ in starts:
                self.client.reply()
            assert set(self.client.read_all()) == {tag}
            self.tag = tag

    def await_progress(self, job):
        goal = self.tag + 4
        wait_for("the stream advances", 120, lambda: job.result() if job.done() else self.tag >= goal)


@contextlib.contextmanager
def streaming(c, *options):
    with ThreadPoolExecutor() as pool, helper(c, "tls", *options) as a:
        stream = Stream(a.start().client)
        job = pool.submit(stream.run)
        try:
            stream.await_progress(job)
            assert "io\n" in thread_names(c.procs["east"].pid)
            yield a, stream, job
        finally:
            a.client.sock.shutdown(2)
            with contextlib.suppress(Disconnected, Failed):
                job.result()


def thread_names(pid):
    for name in Path(f"/proc/{pid}/task").glob("*/comm"):
        with contextlib.suppress(OSError):
            yield name.read_text()


def content(c, site="east"):
    return read_export(c.path(site, "nbd"), "pg/db")


@pytest.mark.parametrize("stores, io", [(2, None), (1, "libaio")])
def test_a_stream_survives_a_switchover_a_failover_and_a_shutdown(cluster, stores, io):
    c = cluster(stores=stores, timers=PATIENT, config={"io_threads": 2, "io": io, "auto_switchover": False})
    c.create("4MiB")
    with streaming(c) as (_, stream, job):
        c.ctl("east", "switchover", "pg", "--to", "west")
        stream.await_progress(job)
        c.kill(c.in_sync())
        stream.await_progress(job)
        c.start("west")
        c.stop(c.in_sync())
        stream.await_progress(job)
        stream.stopping = True
        job.result()
        assert set(content(c, "west")) == {stream.tag}


@pytest.mark.parametrize("cause", ["deny list", "fenced", "revoked"])
def test_a_stream_writes_nothing_after_it_has_lost_its_access(cluster, cause):
    c = cluster(timers=PATIENT, config={"io_threads": 2, "auto_switchover": False})
    c.create("4MiB")
    held = ["--holder-token", c.ctl("east", "holder", "set", "pg/db", "a")["holder"]["token"]] if cause == "fenced" \
        else []
    with streaming(c, *held) as (a, stream, _):
        if cause == "deny list":
            c.ctl("east", "deny", "add", "pg", "127.0.0.1")
        elif cause == "fenced":
            c.ctl("east", "holder", "release", "pg/db")
        else:
            c.ctl("east", "pki", "revoke", c.path("pki", ""), "db1", "--offline")
            c.ctl("east", "pki", "publish", c.path("pki", ""))
            wait_for("the client is disconnected", 60, lambda: not clients(c))
        frozen = content(c)
        wait_for(f"the helper says '{cause}'", 60, lambda: cause in a.listed()["reason"])
        assert content(c) == frozen and min(frozen) >= stream.tag
