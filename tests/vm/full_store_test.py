#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Filesystems with a snapshot fill the stores of a pair, on one of the kernels in kernels.py.

usage: full_store_test.py BUILD KERNEL [--wait SECONDS] [--only SCENE,...] [--verbose]

All devices of a scene run at once.  Each has an application that syncs files, and a `cp` that syncs nothing.  The
sites run on the host.  nbd-client cannot follow a failover, so its group has the primary that is not killed.
"""
import argparse
import shutil
import sys
import time
from pathlib import Path
from typing import NamedTuple

from machine import Machine, Skipped, initramfs, kernel, outcome, put, sh  # also finds tests/process
from kernels import KERNELS
from cluster import Cluster, wait_for
from kernel_test import PATIENCE_S, until
from scenes import expect, play
from tls_scene import HOST

MIB = 1 << 20
SIZES = {"ext4": 128 * MIB, "xfs": 300 * MIB}
STORE_BYTES, ROOM_BYTES = 192 * MIB, 4 * MIB
WRITER = ("n=0; until [ -e /tmp/stop ]; do n=$((n + 1)); (echo $n; cat /tmp/piece) > /mnt/$i/$n && "
          "sync /mnt/$i/$n /mnt/$i || { : > /tmp/failed$i; break; }; echo $n > /tmp/synced$i; sleep 1; done")
CHECK = "(for n in $(seq $(cat /tmp/synced$i)); do (echo $n; cat /tmp/piece) | cmp - /mnt/$i/$n || exit; done)"


class Device(NamedTuple):
    filesystem: str
    client: str

    @property
    def group(self):
        return "plain" if self.client == "nbd-client" else "pg"


ATTACHED = [Device(kind, client) for client in ("attach", "attach --direct") for kind in SIZES]
PLAIN = [Device(kind, "nbd-client") for kind in SIZES]


class Bed:
    """Device N of a scene is /dev/nbdN, and is mounted at /mnt/N.  Each scene has new volumes."""

    def __init__(self, c, machine, wait_s):
        self.c, self.m, self.wait_s = c, machine, wait_s
        self.devices, self.scene = [], 0

    def sh(self, *commands):
        for command in commands:
            self.m.do("run", command, seconds=PATIENCE_S)

    def each(self, *commands, among=None):
        for command in commands:
            for i in among or range(len(self.devices)):
                self.sh(f"i={i}; v={self.volume(i)}; {command}")

    def volume(self, i):
        return f"{self.devices[i].group}/v{self.scene}-{i}"

    def primary(self, group):
        return self.c.in_sync() if group == "pg" else "west"

    def create(self, devices):
        self.devices, self.scene, image = devices, self.scene + 1, self.c.path("east", "image")
        for i, d in enumerate(devices):
            with open(image, "wb") as f:
                f.truncate(SIZES[d.filesystem])
            sh([f"mkfs.{d.filesystem}", "-q", "-b4096" if d.filesystem == "ext4" else "-ssize=4096", image])
            site = self.primary(d.group)
            self.c.ctl(site, "volume", "create", self.volume(i), "--size", str(SIZES[d.filesystem]))
            sh(["nbdcopy", "--flush", "--destination-is-zero", image, self.c.uri(site, self.volume(i))])
        self.sh("rm -f /tmp/stop /tmp/synced* /tmp/failed* /tmp/copied*; dmesg -c > /dev/null")
        self.mount()

    def mount(self):
        sites = " ".join(f"--site {HOST}:{self.c.nbd_port(site)}" for site in self.c.sites)
        for i, d in enumerate(self.devices):
            connect = (f"/bin/real-nbd-client -N {self.volume(i)} {HOST} {self.c.nbd_port('west')} /dev/nbd{i} -b 4096"
                       if d in PLAIN else
                       f"twinshore {d.client} {self.volume(i)} --device /dev/nbd{i} --no-busy-poll {sites}")
            self.sh(connect, f"mkdir -p /mnt/{i} && mount -t {d.filesystem} /dev/nbd{i} /mnt/{i}")

    def unmount(self):
        self.each("umount /mnt/$i")
        for i, d in enumerate(self.devices):
            self.sh(f"/bin/real-nbd-client -d /dev/nbd{i}" if d in PLAIN else f"twinshore detach /dev/nbd{i}",
                    until(f"[ ! -e /sys/block/nbd{i}/pid ]"))

    def take_space(self):
        """Shares every block with a snapshot, and leaves little room."""
        for group in sorted({d.group for d in self.devices}):
            self.c.snapshot(self.primary(group), f"s{self.scene}", group)
        site = self.primary("pg")
        wait_for("a thick volume takes the space", 120, lambda: self.c.run(
            site, "volume", "create", f"pg/ballast{self.scene}", "--reserve", "--size",
            str((self.c.ctl(site, "df")["writable"] - ROOM_BYTES) // MIB * MIB))[0] == 0)

    def fill(self):
        self.each(f"({WRITER}) 2> /dev/null & :", until("[ -e /tmp/synced$i ]"))
        self.take_space()
        self.each("(cp /tmp/large /mnt/$i/large && : > /tmp/copied$i) 2> /dev/null & :")
        self.await_waiting()

    def await_waiting(self):
        self.each(until("[ -e /tmp/failed$i ] || grep -q '^waiting_for_space .' /run/twinshore/attached/pg+${v#*/}"),
                  among=range(len(ATTACHED)))
        self.sh("! ls /tmp/failed* 2> /dev/null")
        wait_for("nbd-client waits too", 120, lambda: PLAIN[0] not in self.devices or all(
            v["waiting_for_space"] for v in self.c.group("west", "plain")["volumes"]))

    def grow(self):
        for site in self.c.sites:
            self.c.ctl(site, "store", "grow", "--size", "+192MiB", timeout=PATIENCE_S)

    def check_filesystems(self):
        for i, d in enumerate(self.devices):
            image = self.c.path("east", "image")
            sh(["nbdcopy", self.c.uri(self.primary(d.group), self.volume(i)), image])
            sh(["e2fsck" if d.filesystem == "ext4" else "xfs_repair", "-fn", image])


def wait(b):
    """The wait has to outlast every timeout, so here the passing of time is the point."""
    b.create(ATTACHED + PLAIN)
    b.fill()
    time.sleep(b.wait_s / 3)
    b.sh("[ $(cat /run/twinshore/attached/pg+v?-? | grep -cx 'pauses 0') = 4 ] || "
         "{ grep twinshore-attach /tmp/syslog; false; }", "! dmesg | grep 'nbd.*failed'")
    b.c.kill("east")
    b.each(until(f"grep -q '^served_by .*:{b.c.nbd_port('west')}' /run/twinshore/attached/pg+${{v#*/}}"),
           among=range(len(ATTACHED)))
    b.c.start("east")
    b.await_waiting()
    time.sleep(b.wait_s * 2 / 3)
    b.sh("touch /tmp/stop")
    b.grow()
    b.sh("wait", "! ls /tmp/failed* 2> /dev/null", "! dmesg | grep -i 'I/O error'")
    b.unmount()
    b.mount()
    b.each(CHECK, "[ -e /tmp/copied$i ] && cmp /tmp/large /mnt/$i/large")
    b.unmount()
    b.check_filesystems()


def check_power_cut(b):
    """QEMU's user network does not pass a reset on, so only a restart tells the site that the clients have gone."""
    b.sh("wait")
    b.each("[ -e /tmp/failed$i ]", "umount /mnt/$i")
    b.c.restart(b.c.in_sync())
    b.grow()
    b.each("twinshore detach $v 2> /dev/null; " + until("[ ! -e /sys/block/nbd$i/pid ]"))
    b.mount()
    b.each(CHECK)
    b.unmount()
    b.check_filesystems()


def forced_detach(b):
    b.create(ATTACHED)
    b.fill()
    b.each("sync -f /mnt/$i 2> /dev/null & :", "twinshore detach $v --timeout 1s 2>&1 | grep 'store grow'",
           "twinshore detach $v --force --timeout 1s 2>&1 | grep 'wait for space; unsynced data is lost'",
           "! dd if=/tmp/piece of=/dev/nbd$i bs=4k count=1 oflag=direct 2> /dev/null")
    check_power_cut(b)


def detach_without_helpers(b):
    b.create(ATTACHED)
    b.fill()
    b.each("sync -f /mnt/$i 2> /dev/null & :")
    b.sh(until("grep -qs nbd_send_cmd /proc/[0-9]*/stack"), "killall -9 twinshore")
    b.each("twinshore detach $v --force --timeout 1s")
    check_power_cut(b)


def shutdown(b):
    b.create(ATTACHED)
    b.fill()
    b.each("sync -f /mnt/$i 2> /dev/null & :")
    began = time.monotonic()
    b.sh("killall -URG twinshore", until("ls /tmp/failed* > /dev/null 2>&1"))
    expect("a shutdown waits for two minutes", time.monotonic() - began >= 115)
    b.each(until("twinshore attached | grep -q \"$v.*unsynced data is lost\""))
    check_power_cut(b)


def failed_write_back(b):
    """The kernel reports the failure only once, here to the plain `detach` if there is one."""
    b.create([ATTACHED[0], ATTACHED[1], ATTACHED[2]])
    b.c.ctl(b.primary("pg"), "group", "set", "pg", "--on-full", "enospc")
    b.each("cp /tmp/piece /mnt/$i/kept && sync -f /mnt/$i")
    b.take_space()
    b.each("cp /tmp/large /mnt/$i/large || :")
    b.sh("sync; ! twinshore detach /dev/nbd2")
    b.each("twinshore detach $v --force 2>&1 | grep 'cannot flush.*unsynced data is lost'", "umount /mnt/$i",
           until("[ ! -e /sys/block/nbd$i/pid ]"))
    b.grow()
    b.c.ctl(b.primary("pg"), "group", "set", "pg", "--on-full", "stop")
    b.create([ATTACHED[0], ATTACHED[3]])
    b.each("cp /tmp/piece /mnt/$i/cached; exec 4< /mnt/$i; umount -l /mnt/$i; "
           "twinshore detach $v --force 2>&1 | grep 'flushed /dev' && exec 4<&-")


SCENES = (wait, forced_detach, detach_without_helpers, failed_write_back, shutdown)


def boot(c, packages, verbose):
    root = Path(c.dir, "root")
    (root / "bin").mkdir(parents=True)
    put(str(root), shutil.which("nbd-client"), "real-nbd-client")  # busybox has its own
    return Machine(packages, initramfs(packages, str(root), c.bin("twinshore"), ("xfs",)), verbose, ("-m", "1024"))


def run(a):
    if missing := [name for name in ("nbd-client", "mkfs.xfs") if not shutil.which(name)]:
        raise Skipped(f"missing: {' '.join(missing)}")
    packages = kernel(a.kernel)
    print(Path(packages).name)
    scenes = [globals()[name] for name in a.only.split(",")] if a.only else SCENES
    with Cluster(a.build, str(STORE_BYTES), nbd_tcp=True, stores=1, tls=False, config={"auto_switchover": False}) as c:
        c.create("1MiB")
        c.ctl("west", "group", "create", "plain", "--sync", "east")
        bed = Bed(c, boot(c, packages, a.verbose), a.wait)
        try:
            bed.m.wait("up", PATIENCE_S)
            bed.sh("dmesg -n 1; syslogd -O /tmp/syslog; head -c 65536 /dev/urandom > /tmp/piece",
                   "for n in $(seq 16); do cat /tmp/piece; done > /tmp/mib",
                   "for n in $(seq 16); do cat /tmp/mib; done > /tmp/large")
            play((scene.__name__, lambda scene=scene: scene(bed)) for scene in scenes)
        finally:
            bed.m.end()
    return len(scenes)


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("build")
    parser.add_argument("kernel", choices=KERNELS)
    parser.add_argument("--wait", type=float, default=180)
    parser.add_argument("--only")
    parser.add_argument("--verbose", action="store_true")
    sys.exit(outcome(run, parser.parse_args()))
