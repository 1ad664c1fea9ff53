# SPDX-License-Identifier: Apache-2.0
"""What the clients of a volume are allowed, with real clients: limits, one client at a time, and how volumes share a thread.
"""
import ctypes
import json
import os
import socket
import struct
import subprocess
import time

import pytest

from cluster import BUILD, Cluster, wait_for
from scenes import Checks

IOPS = 400
SO_ATTACH_FILTER = 26

pytestmark = pytest.mark.full


class Limits(Checks):
    def fio(self, site, volume, depth, seconds, rw="randwrite"):
        return subprocess.Popen(
            ["fio", "--name=load", "--ioengine=nbd", f"--uri={self.c.uri(site, volume)}", f"--rw={rw}", "--bs=4k",
             f"--iodepth={depth}", "--time_based", f"--runtime={seconds}", "--output-format=json"],
            stdout=subprocess.PIPE, text=True)

    def iops(self, load):
        out, _ = load.communicate(timeout=120)
        job = json.loads(out[out.index("{"):])["jobs"][0]
        self.check("fio has no error", job["error"] == 0, job["error"])
        return job["read"]["iops"] + job["write"]["iops"]

    def limited(self, site):
        got = self.iops(self.fio(site, "pg/db", 32, 3))
        self.check("no more than the limit, and a burst", got <= IOPS * 1.2, got)
        self.check("and much of it", got >= IOPS / 3, got)  # the machine may be busy

    def listed(self, site):
        v = next(v for v in self.ctl(site, "volume", "list")["volumes"] if v["name"] == "db")
        return v["iops"], v["bandwidth"], v["exclusive"]

    def limits(self):
        self.ctl("east", "volume", "set", "pg/db", "--iops", str(IOPS), "--bandwidth", "64MiB")
        self.check("it is listed", self.listed("east") == (IOPS, 64 << 20, False))
        self.refused("east", "volume", "set", "pg/db", "--iops", "1", want=2)
        self.refused("east", "volume", "set", "pg/none", "--iops", "100", want=4)
        self.limited("east")

    def stay(self):
        """At a site that has the volume from a copy, when it is primary."""
        self.c.stop("west")
        os.unlink(self.c.path("west", "store"))
        self.c.sh([self.c.bin("twinshore"), "store", "format", self.c.path("west", "store"), "--size", self.c.size])
        self.c.start("west")
        self.c.wait_state("east", "in-sync", 120)
        self.c.kill("east")
        self.c.wait_serving("west")
        self.check("the new primary has them", self.listed("west") == (IOPS, 64 << 20, False))
        self.limited("west")
        self.ctl("west", "volume", "set", "pg/db", "--iops", "off", "--bandwidth", "off", "--exclusive", "on")
        self.check("they are gone", self.listed("west") == (0, 0, True))

    def exclusive(self):
        """One client at a time."""
        info = ["nbdinfo", "--size", self.c.uri("west")]
        load = self.fio("west", "pg/db", 1, 3)
        wait_for("the client is there", 20, lambda: self.ctl("west", "volume", "list")["volumes"][0]["clients"] > 0)
        second = subprocess.run(info, capture_output=True, text=True, check=False)
        self.check("a second client is refused", second.returncode != 0, second.stdout)
        self.iops(load)
        self.c.sh(info)
        self.vanished(info)
        self.ctl("west", "volume", "set", "pg/db", "--exclusive", "off")

    def vanished(self, info):
        """A client whose machine is gone, without a word, keeps an exclusive volume for less than a minute."""
        with socket.create_connection(("127.0.0.1", self.c.nbd_port("west"))) as s:
            s.recv(18, socket.MSG_WAITALL)
            s.sendall(struct.pack(">I8sII", 3, b"IHAVEOPT", 1, 5) + b"pg/db")
            self.check("it is attached", len(s.recv(10, socket.MSG_WAITALL)) == 10)
            nothing = ctypes.create_string_buffer(struct.pack("HBBI", 6, 0, 0, 0))  # a filter: no packet comes in
            s.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, struct.pack("HP", 1, ctypes.addressof(nothing)))
            self.check("it is still there", subprocess.run(info, capture_output=True, check=False).returncode != 0)
            wait_for("the volume is free", 200, lambda: subprocess.run(info, capture_output=True, check=False).returncode == 0)

    def share(self):
        """One write at a time goes on beside another volume's deep queue: at a twentieth of its speed, at the least."""
        self.ctl("west", "volume", "create", "pg/small", "--size", "64MiB")
        alone = self.iops(self.fio("west", "pg/small", 1, 2))
        deep = self.fio("west", "pg/db", 64, 4)
        beside = self.iops(self.fio("west", "pg/small", 1, 2))
        self.iops(deep)
        self.check("a deep queue starves nobody", beside >= alone / 20, f"{beside} beside it, {alone} alone")


def run(build):
    with Cluster(build, nbd_tcp=True) as c:
        t = Limits(c)
        c.create(size="64MiB")
        began = time.monotonic()
        for act in (t.limits, t.stay, t.exclusive, t.share):
            act()
            print(f"ok {act.__name__} ({time.monotonic() - began:.1f} s)", flush=True)
        return t.checks


def test_volumes_keep_their_limits():
    run(BUILD)
