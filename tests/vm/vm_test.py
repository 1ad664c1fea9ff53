#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A kernel device over a failover: a Debian kernel in qemu, without hardware support, uses a volume of two sites on this machine.

usage: vm_test.py BUILD [--verbose] [--rounds N]

ext4 on /dev/nbd0 of `twinshore attach`; four writers, each block durable before it counts.  The primary is killed, frozen, switched
over and restarted, both sites are down, the volume grows, the helper is killed.  No error, every block as it was last acknowledged,
fsck finds nothing.  Then systemd does it, and then it is done over TLS; at last the clock of the machine is set back under our services.  The
kernel comes from the distribution's package, once, into a cache.  Skipped, with the reason, where something for it is missing.
"""
import argparse
import os
import random
import sys
import time

import services
from machine import Machine, initramfs, kernel, outcome  # also finds tests/process
from cluster import Cluster, Failed, wait_for
from scenes import play
from tls_scene import certify, sealed


class Scenes:
    """What happens to the sites while four writers go on.  Each scene ends in sync, with writes after it."""

    def __init__(self, cluster, machine):
        self.c, self.m = cluster, machine
        self.sites = " ".join(f"--site 10.0.2.2:{cluster.nbd_port(s)}" for s in ("east", "west"))

    def begin(self):
        self.m.wait("up", 180)
        self.m.do("attach", "pg/db --device /dev/nbd0 --no-direct", self.sites)
        self.m.do("mkfs")
        self.m.do("write")
        self.m.some()

    def sides(self):
        primary = wait_for("a primary", 60, self.c.primary)
        return primary, "west" if primary == "east" else "east"

    def settle(self):
        """In sync again, under load."""
        self.m.some()
        wait_for("a primary, in-sync", 90, lambda: (self.c.group(self.c.primary() or "east") or {}).get("state") == "in-sync")

    def killed(self):
        primary, _ = self.sides()
        self.c.kill(primary)
        self.m.some()
        self.c.start(primary)
        self.settle()

    def frozen(self):
        """What is on its way to the frozen site must not appear, when it goes on, over what the other one has acknowledged."""
        primary, _ = self.sides()
        self.c.freeze(primary)
        self.m.do("twice")
        self.c.thaw(primary)
        self.settle()
        self.twice()
        self.switched()
        self.twice()

    def twice(self):
        last = self.m.tell("look")
        if last != "2":
            raise Failed(f"a block has {last} again after 2 was acknowledged")

    def switched(self):
        primary, other = self.sides()
        self.c.ctl(primary, "switchover", "pg", "--to", other)
        self.settle()

    def restarted(self):
        """In place, as for an upgrade."""
        primary, _ = self.sides()
        self.c.stop(primary)
        self.c.start(primary)
        self.settle()

    def both_down(self):
        for site in self.sides():
            self.c.kill(site)
        time.sleep(3)  # more than a moment: everything in the machine waits
        for site in ("east", "west"):
            self.c.start(site)
        self.settle()

    def grown(self):
        primary, _ = self.sides()
        self.c.ctl(primary, "volume", "resize", "pg/db", "--size", "160MiB")
        self.m.do("grown", str(160 << 11))
        self.m.some()

    def helper_killed(self):
        """The device waits for the next helper; what was on its way goes after the driver's timeout, which is 30 s without this."""
        self.m.do("run", "echo 5000 > /sys/block/nbd0/queue/io_timeout")
        self.m.some()  # what has the old one is answered
        self.m.do("crash-helper")
        self.m.do("serve", "pg/db --device /dev/nbd0 --no-direct", self.sites)
        self.m.some()

    def verified(self):
        self.m.send("stop")
        said = self.m.wait("verified", 120)
        if not said.endswith(" bad 0"):
            raise Failed(f"files: {said}")
        self.m.do("umount")
        self.m.do("fsck")
        self.m.do("detach")
        return said

    def faults(self, rounds):
        """Every fault once; by wish more, in any order."""
        once = (("the primary is killed", self.killed), ("the primary is frozen, and goes on", self.frozen),
                ("a planned switchover", self.switched), ("the primary is restarted", self.restarted), ("both sites are down", self.both_down))
        return once + tuple(random.Random(i).choice(once) for i in range(len(once) * (rounds - 1)))


def run(a):
    packages = kernel()
    with Cluster(a.build, nbd_tcp=True, stores=1, tls=False) as c:
        root = os.path.join(c.dir, "root")
        os.makedirs(root + "/bin")
        managed = services.install(root, a.build)
        certify(c, root)
        initrd = initramfs(packages, root, c.bin("twinshore"))
        machine = Machine(packages, initrd, a.verbose)
        try:
            c.create("128MiB")
            s = Scenes(c, machine)
            scenes = (("ext4 on an attached device", s.begin), *s.faults(a.rounds), ("a volume grows", s.grown),
                      ("the helper is killed", s.helper_killed), ("every block is there", s.verified))
            if managed:
                scenes += (("attached by systemd", lambda: services.attached(s)),)
            else:
                print("no systemd here: its units are not started")
            scenes += (("attached over TLS", lambda: sealed(s)),)
            if managed:
                scenes += (("the clock is set back an hour", lambda: services.clock_set_back(machine)),)
            play(scenes)
            return len(scenes)
        finally:
            machine.end()


def main():
    ap = argparse.ArgumentParser()
    ap.add_argument("build")
    ap.add_argument("--verbose", action="store_true")
    ap.add_argument("--rounds", type=int, default=int(os.environ.get("TS_VM_ROUNDS", "1")))
    return outcome(run, ap.parse_args())


if __name__ == "__main__":
    sys.exit(main())
