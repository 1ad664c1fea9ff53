# SPDX-License-Identifier: Apache-2.0
"""A copy to an asynchronous site makes progress over a link that pauses or breaks, and across restarts."""
import contextlib
import socket
import threading
import time

import pytest

from cases import MIB, Sites
from cluster import wait_for
from scenes import expect
from volume_data import volume_data

DATA_MIB = 32
RATE = 8 * MIB  # bytes per second


class Link:
    """Forwards connections to one port, and calls `interrupt` after every `period` bytes."""

    def __init__(self, port):
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port, self.target = self.listener.getsockname()[1], port
        self.lock, self.sockets = threading.Lock(), []
        self.sent, self.period, self.interrupt, self.interruptions = 0, 0, None, 0
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            near = self.listener.accept()[0]
            try:
                far = socket.create_connection(("127.0.0.1", self.target))
            except OSError:
                near.close()
                continue
            self.sockets += [near, far]
            for pair in ((near, far), (far, near)):
                threading.Thread(target=self.forward, args=pair, daemon=True).start()

    def forward(self, source, target):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                with self.lock:
                    self.sent += len(data)
                    time.sleep(len(data) / RATE)
                    if self.period and self.sent // self.period > self.interruptions:
                        self.interruptions += 1
                        self.interrupt()
                target.sendall(data)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)

    def cut(self):
        for connection in self.sockets:
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)
        self.sockets = []


class Distant(Sites):
    """East reaches south through a Link."""

    def __init__(self):
        super().__init__(size="256MiB", south="pair")
        self.link = Link(self.port_of("south", 0))

    def advertised_address(self, site):
        return f"127.0.0.1:{self.link.port}" if site == "south" else self.address(site, 0)

    def write_data(self):
        with open(self.path("east", "data"), "wb") as file:
            file.write(volume_data(DATA_MIB * MIB))
        self.do_io("east", f"write -s {self.path('east', 'data')} 0 {DATA_MIB}M")

    def prepare(self, snapshot=False):
        """More is written than the journal holds, so south needs a copy."""
        self.create_local(f"{DATA_MIB}MiB")
        self.write_data()
        if snapshot:
            self.snapshot("east", "old")
        self.do_io("east", *[f"write -P 1 0 {DATA_MIB}M"] * 3)
        if snapshot:
            self.do_io("east", f"discard 0 {DATA_MIB}M")
        else:
            self.write_data()

    def replicate(self, *options):
        self.ctl("east", "group", "set", "pg", "--async", "south", *options)

    def logged(self, site, text):
        with open(self.path(site, "log"), encoding="utf-8") as log:
            return log.read().count(text)

    def expect_done(self, text="is complete", most=1.4):
        wait_for("the copy ends, or too much is sent", 120,
                 lambda: self.logged("south", text) or self.link.sent > most * DATA_MIB * MIB)
        print(f"{self.link.sent / MIB:.1f} MiB were sent for {DATA_MIB}")
        expect("little is sent twice", self.link.sent <= most * DATA_MIB * MIB, self.link.sent)

    def ends_clean(self):
        self.link.period = 0
        wait_for("the replicas are equal", 60, lambda: self.run("east", "verify", "pg")[0] == 0)
        self.stop("south")
        expect("the store is clean", self.checks_clean("south"))

    def wait_sent(self, mib):
        wait_for(f"{mib} MiB are sent", 60, lambda: self.link.sent >= mib * MIB, eager=True)


def test_a_pause_does_not_end_the_session():
    with Distant() as c:
        c.prepare()
        c.link.period, c.link.interrupt = 12 * MIB, lambda: time.sleep(1.5)
        c.replicate()
        c.expect_done()
        expect("the session has lasted", c.link.interruptions >= 2 and not c.logged("east", "no response"))


def test_the_first_copy_resumes_after_a_cut():
    with Distant() as c:
        c.prepare()
        c.link.period, c.link.interrupt = 12 * MIB, c.link.cut
        c.replicate()
        c.expect_done()
        c.ends_clean()


def test_the_first_copy_resumes_after_restarts():
    with Distant() as c:
        c.prepare()
        c.replicate()
        c.wait_sent(12)
        c.restart("south")
        c.wait_sent(24)
        c.kill("east")
        c.start("east")
        c.expect_done()
        c.ends_clean()


@pytest.mark.full
def test_a_shipment_resumes_after_the_receiver_is_killed():
    with Distant() as c:
        c.prepare()
        c.replicate("--mode", "snapshot", "--every", "1h")
        c.wait_sent(28)
        c.kill("south")
        c.start("south")
        c.expect_done(most=1.7)  # what came since the last checkpoint is sent again
        wait_for("south lists the snapshot", 60, lambda: c.snapshots("south"))


@pytest.mark.full
def test_a_copied_snapshot_resumes_after_a_restart():
    with Distant() as c:
        c.prepare(snapshot=True)
        c.replicate()
        c.wait_sent(24)
        c.restart("south")
        c.expect_done("copied snapshot")
        c.ends_clean()


@pytest.mark.full
def test_an_unfinished_copy_goes_with_its_group():
    with Distant() as c:
        c.prepare()
        c.replicate()
        c.wait_sent(16)
        c.ctl("east", "pause", "pg", "south")
        c.restart("south")
        expect("south keeps what it has", c.ctl("south", "df")["snapshots"] >= 8 * MIB, c.ctl("south", "df"))
        c.ctl("east", "group", "delete", "pg", "--purge", "--force")
        wait_for("south frees it", 60, lambda: c.ctl("south", "df")["snapshots"] == 0)


def test_deleting_a_snapshot_frees_its_unfinished_copy():
    with Distant() as c:
        c.prepare(snapshot=True)
        c.replicate("--bandwidth", "16MiB/s")
        wait_for("a part is copied", 60, lambda: c.ctl("south", "df")["snapshots"] >= 8 * MIB, eager=True)
        c.ctl("east", "pause", "pg", "south")
        c.ctl("east", "snapshot", "delete", "pg@old")
        c.ctl("east", "resume", "pg", "south")
        wait_for("the part is freed", 60, lambda: c.ctl("south", "df")["snapshots"] == 0)
        assert not c.snapshots("south") and not c.logged("south", "copied snapshot")
        c.ends_clean()
