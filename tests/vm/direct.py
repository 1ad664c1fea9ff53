#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The same as vm_test.py with `twinshore attach --direct`: the kernel has a connection to the site, the helper only finds the next one.

usage: direct.py BUILD [--verbose]

Says what a write of one block takes, one after the other, with and without: in a processor that is emulated, so only the difference
means something.
"""
import argparse
import os
import sys

from machine import Machine, initramfs, kernel, outcome  # also finds tests/process
from vm_test import Scenes
from cluster import Cluster
from scenes import play

DEVICE = "pg/db --device /dev/nbd0"
DIRECT = DEVICE + " --direct"
WRITES = 200


class Brisk(Machine):
    """Some writes are fewer than in vm_test.py: the same faults in half the time."""

    def some(self, count=8):
        super().some(count)


class Direct(Scenes):
    def one_write(self):
        """Milliseconds."""
        self.m.send("run", f"time -f '@ took %e' dd if=/dev/zero of=/dev/nbd0 bs=4096 count={WRITES} oflag=direct")
        return float(self.m.wait("took")) * 1000 / WRITES

    def compared(self):
        self.m.wait("up", 300)
        took = []
        for attach in (DEVICE + " --no-direct", DIRECT):
            self.m.do("attach", attach, self.sites)
            took.append(self.one_write())
            self.m.do("detach")
        return f"{took[0]:.2f} ms, direct {took[1]:.2f} ms"

    def begin(self):
        self.m.do("attach", DIRECT, self.sites)
        self.m.do("mkfs")
        self.m.do("write")
        self.m.some()
        self.m.do("run", "twinshore attached | grep -q 'served */dev/nbd0 (direct)  by 10.0.2.2'")

    def helper_killed(self):
        """Nobody notices, until the primary is another; the next helper takes the device up, with the requests that are on their way."""
        self.m.do("crash-helper")
        self.m.some()
        primary, other = self.sides()
        self.c.ctl(primary, "switchover", "pg", "--to", other)
        self.m.do("serve", DIRECT, self.sites)
        self.settle()

    def taken_back(self):
        """What its user remembers is not what is there: the device ends."""
        primary, _ = self.sides()
        self.c.ctl(primary, "snapshot", "create", "pg", "--name", "s")
        self.m.do("attach", DIRECT, self.sites)
        self.m.do("run", "exec 3< /dev/nbd0")
        self.c.ctl(primary, "rollback", "pg@s", "--force")
        self.m.do("run", "until twinshore attached | grep 'failed.*discarded'; do sleep 0.1; done")
        self.m.do("run", "! dd if=/dev/nbd0 of=/dev/null bs=4096 count=1 iflag=direct; failed=$?; exec 3<&-; [ $failed = 0 ]")
        self.m.do("detach")

    def scenes(self):
        return (("a write at a time", self.compared), ("ext4 on a direct device", self.begin), ("the helper is killed", self.helper_killed),
                ("the primary is killed", self.killed), ("the primary is frozen, and goes on", self.frozen),
                ("the primary is restarted", self.restarted), ("a volume grows", self.grown), ("every block is there", self.verified),
                ("after a rollback the device has ended", self.taken_back))


def run(a):
    packages = kernel()
    with Cluster(a.build, nbd_tcp=True, stores=1, tls=False) as c:
        root = os.path.join(c.dir, "root")
        os.makedirs(root + "/bin")
        machine = Brisk(packages, initramfs(packages, root, c.bin("twinshore")), a.verbose)
        try:
            c.create("128MiB")
            scenes = Direct(c, machine).scenes()
            play(scenes)
            return len(scenes)
        finally:
            machine.end()


def main():
    ap = argparse.ArgumentParser()
    ap.add_argument("build")
    ap.add_argument("--verbose", action="store_true")
    return outcome(run, ap.parse_args())


if __name__ == "__main__":
    sys.exit(main())
