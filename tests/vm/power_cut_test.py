#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Power cuts of a whole machine: a site in it, its kernel and its disks end at any moment, and it boots again.

usage: power_cut_test.py BUILD [--rounds N] [--seed N] [--verbose]

The virtual machine of vm_test.py runs twinshored alone: its store is a disk, and what else it keeps is in ext4 on another.  Both lose what
was not flushed (disk.py).  Somebody outside writes, and remembers what was acknowledged.  qemu is killed; `store check` must find nothing on
the disk as it is then; the machine boots, the writer goes on, and everything acknowledged is there.

In the end the disk of the store lies: it answers a flush and does nothing.  That must be found out, or all of this is worth nothing.
"""
import argparse
import json
import os
import random
import subprocess
import sys
import tempfile

from disk import Disk
from machine import Machine, initramfs, kernel, outcome, put, sh  # also finds tests/process
from alone import find_bin
from cluster import Failed, die_with_parent, unwind_on_sigterm, wait_for
from scenes import play

STORE_BYTES, STATE_BYTES = 128 << 20, 32 << 20
WRITES_MAX = 400  # of the store until the power fails
CONFIG = """site: east
store: /dev/vda
admin: /run/admin
nbd: {listen: ["tcp:0.0.0.0:10809"], allow: [10.0.2.0/24]}
memory: 64MiB
"""


class Cuts:
    def __init__(self, folder, a):
        self.dir, self.build, self.verbose = folder, a.build, a.verbose
        self.rng = random.Random(a.seed)
        self.record, self.port = self.path("record"), 20000 + os.getpid() % 390 * 32
        self.uri = f"nbd://127.0.0.1:{self.port}/pg/db"
        self.machine = self.writer = None
        self.runs = self.issued = 0

    def path(self, name):
        return os.path.join(self.dir, name)

    def prepare(self):
        """Two disks and a system; the machine, with an empty volume."""
        for name, size in (("store", STORE_BYTES), ("state", STATE_BYTES)):
            with open(self.path(name), "wb") as f:
                f.truncate(size)
        sh([find_bin(self.build, "twinshore"), "store", "format", self.path("store")])
        sh(["mkfs.ext4", "-q", "-F", self.path("state")])
        self.disks = [Disk(self.path(name), self.rng) for name in ("store", "state")]
        root = self.path("root")
        for name in ("bin", "etc", "var/lib"):
            os.makedirs(os.path.join(root, name))
        with open(os.path.join(root, "etc/site"), "w", encoding="utf-8") as f:
            f.write(CONFIG)
        put(root, find_bin(self.build, "twinshored"))
        self.packages = kernel()
        self.initrd = initramfs(self.packages, root, find_bin(self.build, "twinshore"))
        self.boot()
        for command in ("group create pg", "volume create pg/db --size 48MiB"):
            self.machine.do("run", f"until twinshore --admin /run/admin {command} 2> /dev/null; do sleep 0.1; done")

    def boot(self):
        options = self.disks[0].plug("store") + self.disks[1].plug("state")
        self.machine = Machine(self.packages, self.initrd, self.verbose, options, f",hostfwd=tcp:127.0.0.1:{self.port}-:10809")
        self.machine.wait("up", 180)
        self.machine.do("run", "mount /dev/vdb /var/lib")
        self.machine.do("run", "twinshored --config /etc/site > /dev/console 2>&1 &")

    def write(self):
        """Somebody outside begins to."""
        self.runs += 1
        self.writer = subprocess.Popen(
            [find_bin(self.build, "ack_writer"), "write", "--record", self.record, "--seconds", "900", "--seed", str(self.runs),
             "--first", str(self.issued), "--window-mib", "16", self.uri], stdout=subprocess.PIPE, text=True, preexec_fn=die_with_parent)
        size = os.path.getsize(self.record) if os.path.exists(self.record) else 0
        wait_for("some writes", 60, lambda: os.path.exists(self.record) and os.path.getsize(self.record) > size + 4096)

    def cut(self):
        """At any moment.  What is told of it; the machine is up again, and the writer has ended with a write to it."""
        if not self.disks[0].fail(self.rng.randint(1, WRITES_MAX)):
            raise Failed("the site does not write to its disk")
        self.machine.end()
        self.writer.terminate()
        lost = [disk.cut() for disk in self.disks]
        sh([find_bin(self.build, "twinshore"), "store", "check", self.path("store")], timeout=120)
        self.boot()
        out, _ = self.writer.communicate(timeout=90)
        if self.writer.returncode != 0:
            raise Failed(f"the writer ended with {self.writer.returncode}")
        report = json.loads(out)
        self.issued = report["issued"]
        return f"{report['acknowledged']} acknowledged, the disks have lost {lost[0]} and {lost[1]} writes"

    def verify(self):
        """'' or what is wrong."""
        r = subprocess.run([find_bin(self.build, "ack_writer"), "verify", "--record", self.record, self.uri], capture_output=True, text=True,
                           check=False, timeout=120)
        return "" if r.returncode == 0 else f"{r.stdout} {r.stderr}"

    def round(self):
        self.write()
        said = self.cut()
        wrong = self.verify()
        if wrong:
            raise Failed(wrong)
        return said

    def lie(self):
        self.write()
        self.disks[0].lies = True
        said = self.cut()
        if not self.verify():
            raise Failed("a disk that lost what was flushed was not found out")
        return said

    def end(self):
        for process in (self.machine and self.machine.p, self.writer):
            if process:
                process.kill()
                process.wait(30)


def run(a):
    with tempfile.TemporaryDirectory(prefix="ts-") as folder:
        cuts = Cuts(folder, a)
        try:
            scenes = [("a site in a machine", cuts.prepare)] + [(f"power cut {i + 1}", cuts.round) for i in range(a.rounds)]
            scenes.append(("a disk that lies is found out", cuts.lie))
            play(scenes)
            return len(scenes)
        finally:
            cuts.end()


def main():
    ap = argparse.ArgumentParser()
    ap.add_argument("build")
    ap.add_argument("--rounds", type=int, default=1)
    ap.add_argument("--seed", type=int, default=random.randrange(1 << 30))
    ap.add_argument("--verbose", action="store_true")
    a = ap.parse_args()
    unwind_on_sigterm()
    print(f"seed {a.seed}")
    return outcome(run, a)


if __name__ == "__main__":
    sys.exit(main())
