# SPDX-License-Identifier: Apache-2.0
"""What bounds a group's suspension and what its reads need, on real processes."""
import socket
import struct
import subprocess
import time

from cluster import BUILD, Cluster, wait_for
from scenes import Checks

SUSPEND_MAX = 2
TIMERS = f"default, suspend_max: {SUSPEND_MAX}s, hold_down: 100ms"


class Client:
    """An NBD client that does nothing unless it is told."""

    def __init__(self, path, name):
        self.s = socket.socket(socket.AF_UNIX)
        self.s.settimeout(30)
        self.s.connect(path)
        self.get(18)
        self.s.sendall(struct.pack(">IQII", 3, 0x49484156454F5054, 1, len(name)) + name.encode())
        self.get(10)

    def get(self, n):
        data = b""
        while len(data) < n:
            part = self.s.recv(n - len(data))
            if not part:
                raise EOFError("the server closed")
            data += part
        return data

    def ask(self, kind, offset, data=b"", times=1):
        """One send for all: separate ones could fill the socket while the server waits for its replies to be read."""
        self.s.sendall((struct.pack(">IHHQQI", 0x25609513, 0, kind, 1, offset, 4096) + data) * times)

    def wait_closed(self):
        """Seconds until the server closes, which sends nothing before."""
        began = time.monotonic()
        try:
            return None if self.s.recv(1) else time.monotonic() - began
        except ConnectionResetError:
            return time.monotonic() - began


class Test(Checks):
    def refusal(self, site):
        r = subprocess.run(["qemu-img", "info", self.c.uri(site)], capture_output=True, text=True, timeout=60, check=False)
        return r.stderr if r.returncode != 0 else None

    def in_sync(self):
        """The primary and the other site.  Who returns first may have taken over meanwhile."""
        def check():
            site = self.c.primary()
            return site if site and self.c.group(site)["state"] == "in-sync" else None
        site = wait_for("a primary, in-sync", 60, check)
        return site, "west" if site == "east" else "east"

    def closed(self, why, reason):
        """Who writes, and who does nothing, is closed after suspend_max; then the handshake tells why."""
        site, other = self.in_sync()
        path = self.c.path(site, "nbd")
        idle, writer = Client(path, "pg/db"), Client(path, "pg/db")
        self.c.kill(other)
        if why == "no quorum":
            self.c.kill("witness")
        writer.ask(1, 0, b"\5" * 4096)
        took = writer.wait_closed()
        self.check(f"{why}: a write is not answered, its client is closed", took is not None)
        self.check(f"{why}: not before the time is over", took >= SUSPEND_MAX - 0.5, took)
        self.check(f"{why}: so is one that did nothing", idle.wait_closed() is not None)
        said = self.refusal(site)
        self.check(f"{why}: a handshake is refused with the reason", said and "suspended" in said and reason in said, said)
        if why == "no quorum":
            self.c.start("witness")
        self.c.start(other)
        site, _ = self.in_sync()
        self.check(f"{why}: clients are let in again",
                   wait_for("the undecided write is committed", 10, lambda: self.refusal(site) is None))

    def strict(self):
        """Reads are answered with and without the other site, and each waits for its word."""
        site, other = self.in_sync()
        self.c.ctl(site, "group", "set", "pg", "--min-isr", "1", "--strict-reads", "on")
        self.check("strict reads: told", self.c.group(site)["strict_reads"])
        self.c.ctl(site, "group", "set", "pg", "--solo", "lease")
        self.check("solo: told", self.c.group(site)["solo"] == "lease")
        self.c.ctl(site, "group", "set", "pg", "--solo", "quorum-free")
        client = Client(self.c.path(site, "nbd"), "pg/db")
        client.ask(1, 0, b"\7" * 4096)
        client.get(16)
        client.ask(0, 0, times=200)
        data = client.get(200 * (16 + 4096))
        self.check("strict reads: in sync", data[-4096:] == b"\7" * 4096)
        self.c.freeze(other)
        began = time.monotonic()
        client.ask(0, 0)
        client.get(16 + 4096)
        took = time.monotonic() - began
        self.check("strict reads: not answered before the other site is out of the in-sync set",
                   took > 0.3 and self.c.group(site)["in_sync"] == [site], took)
        self.c.thaw(other)
        self.in_sync()

    def run(self):
        self.c.create(size="16MiB")
        self.closed("no quorum", "quorum")
        self.c.ctl(self.in_sync()[0], "group", "set", "pg", "--min-isr", "2")
        self.closed("min-isr 2", "--min-isr")
        self.strict()
        return self.checks


def test_options_take_effect():
    with Cluster(BUILD, timers=TIMERS) as c:
        Test(c).run()
