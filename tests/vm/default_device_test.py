#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""A kernel device without options, beside its primary: it bypasses the helper, and keeps the helper's guarantees.

usage: default_device_test.py BUILD [--only SCENE,...] [--verbose]

One site runs in the guest, with its store on a virtio disk.  Each scene has a new volume.
"""
import argparse
import shutil
import sys
import tempfile
import time
from pathlib import Path

from machine import Machine, initramfs, kernel, outcome, put  # also finds tests/process
from cluster import find_bin
from kernel_test import PATIENCE_S, until
from scenes import expect, play

MIB = 1 << 20
SITE = ('{site: guest, store: /dev/vda, admin: /run/admin, memory: 64MiB, busy_poll: false, '
        'nbd: {listen: ["unix:/run/nbd"]}}')
CTL = "twinshore --admin /run/admin --timeout 2m"
ATTACH = "twinshore attach g/$v --site unix:/run/nbd --timeout 2m --no-busy-poll"
DEVICE = f"{ATTACH} --device /dev/nbd0"
RIVAL = f"{ATTACH} --socket /run/rival.sock --state /run/rival"
STATE = "/run/twinshore/attached/g+$v"
HELPER = "$(twinshore --json attached | sed -n 's/.*\"pid\": *\\([0-9]*\\).*/\\1/p')"
WRITE = "dd if=/tmp/piece of=/dev/nbd0 bs=64k oflag=direct 2> /dev/null"
READ = "dd if=/dev/nbd0 bs=64k count=1 iflag=direct 2> /dev/null"


class Bed:
    def __init__(self, machine, disk):
        self.m, self.disk = machine, disk

    def sh(self, *commands):
        for command in commands:
            self.m.do("run", command, seconds=PATIENCE_S)

    def number(self, command):
        self.sh(f"echo number $({command})")
        return int(self.m.before_answer.rpartition("number")[2].split()[0])

    def start_site(self):
        self.sh("twinshored --config /tmp/site >> /tmp/log 2>&1 & site=$!", until(f"{CTL} df > /dev/null 2>&1"))

    def restart_site(self, between=lambda: None):
        self.sh("kill -9 $site; wait $site; :")
        between()
        self.start_site()

    def attach(self, options="", path="direct"):
        self.sh(f"{DEVICE} {options}")
        self.await_path(path)

    def await_path(self, path):
        self.sh(until(f"grep -qx 'path {path}' {STATE}"))

    def detach(self, options=""):
        self.sh(f"twinshore detach g/$v {options}", until("[ ! -e /sys/block/nbd0/pid ]"))

    def kill_helper(self):
        self.sh(f"kill -9 {HELPER}", until("twinshore attached | grep -q stopped"))

    def expect_failed(self, reason):
        """A disconnected device would read as empty, and the next attachment could get its number."""
        self.sh(until(f"twinshore attached | grep -q 'failed.*{reason}'"), f"! {WRITE}", f"! {READ}",
                "[ $(cat /sys/block/nbd0/size) != 0 ] && [ -e /sys/block/nbd0/pid ]")


def wake_ups(b):
    per_request, requests = [], 1000
    for options, path in ("", "direct"), ("--no-direct", "unix"):
        b.attach(options, path)
        switches = f"cat /proc/{HELPER}/task/*/status | awk '/ctxt_switches/ {{ n += $2 }} END {{ print n }}'"
        before = b.number(switches)
        b.sh(f"dd if=/dev/nbd0 of=/dev/null bs=4k count={requests} iflag=direct")
        per_request.append((b.number(switches) - before) / requests)
        b.detach()
    expect("the helper sleeps while the device works", per_request[0] <= 0.25 < per_request[1], per_request)
    return f"{per_request[0]:.2f} per request, and {per_request[1]:.2f} with --no-direct"


def disk_requests(b):
    """A buffer of small pages has more segments than the disk takes in a request."""
    mib, reads = 16, "awk '{ print $1 }' /sys/block/vda/stat"
    read = f"dd if=/dev/nbd0 of=/dev/null bs=1M count={mib} iflag=direct"
    b.attach()
    b.sh(f"dd if=/tmp/large of=/dev/nbd0 bs=1M count={mib} oflag=direct", f"{CTL} snapshot create g@destaged", read)
    before = b.number(reads)
    b.sh(read, read)
    per_read = (b.number(reads) - before) / (2 * mib)
    b.detach()
    b.sh(f"{CTL} snapshot delete g@destaged")
    expect("a read of 1 MiB is one request at the disk", 0.9 <= per_read <= 1.5, per_read)
    return f"{per_read:.2f} per read of 1 MiB"


def saved_modes(b):
    for options, path, other in ("", "direct", "--no-direct"), ("--no-direct", "unix", "--direct"):
        b.attach(options, path)
        b.kill_helper()
        b.sh(f"{DEVICE} {other} 2>&1 | grep 'already attached'")
        b.attach("", path)
        b.sh(WRITE)
        b.detach()


def read_only_sysfs(b):
    b.sh("mount -o remount,ro /sys")
    b.attach("", "unix")
    b.sh("mount -o remount,rw /sys", WRITE)
    b.detach()


def rival_writer(b):
    """The helper is stopped at the takeover, so only the site can keep the device from writing."""
    b.attach()
    b.sh(WRITE, f"! {RIVAL} 2> /tmp/said", "grep 'in use' /tmp/said", WRITE,
         f"helper={HELPER}; kill -STOP $helper; {WRITE}", f"{RIVAL} --force",
         "dd if=/dev/zero of=/dev/nbd0 bs=64k count=1 oflag=direct & writer=$!",
         "twinshore detach g/$v --state /run/rival", "kill -CONT $helper; ! wait $writer")
    b.expect_failed("fenced")
    b.detach()
    b.attach()
    b.sh(f"{READ} | cmp - /tmp/piece")
    b.detach()


def rewind(b):
    position, image = f"awk '/^position/ {{ print $4 }}' {STATE}", b.disk.with_suffix(".image")
    b.attach()
    b.sh(WRITE)
    b.restart_site(lambda: shutil.copyfile(b.disk, image))
    b.sh(f"{READ} | cmp - /tmp/piece", "dd if=/dev/zero of=/dev/nbd0 bs=64k count=8 oflag=direct conv=fsync")
    committed = b.number(f"{CTL} --json status | sed -n 's/.*\"commit_lsn\": *\\([0-9]*\\).*/\\1/p'")
    b.sh(until(f"[ $({position}) -ge {committed} ]"))
    b.restart_site(lambda: shutil.copyfile(image, b.disk))
    b.expect_failed("gone back in time")
    b.detach()
    b.attach()
    b.sh(f"{READ} | cmp - /tmp/piece")
    b.detach()


def fill(b):
    """Leaves ext4 with a synced file, and a copy that waits for space."""
    b.attach()
    b.sh("mkfs.ext4 -q /dev/nbd0 && mount /dev/nbd0 /mnt && cp /tmp/piece /mnt/kept && sync -f /mnt",
         f"{CTL} snapshot create g@$v; dmesg -c > /dev/null",
         until(f"{CTL} volume create g/ballast --reserve --size $({CTL} --json df | "
               "awk -F '\"writable\": *' 'NF > 1 { print int($2 / 1048576) - 3; exit }')MiB"),
         "(head -c 8388608 /tmp/large > /mnt/large && sync /mnt/large) & writer=$!",
         until(f"grep -q '^waiting_for_space .' {STATE} || ! kill -0 $writer"), "kill -0 $writer")


def free_space(b):
    b.sh(f"{CTL} volume delete g/ballast --purge && {CTL} snapshot delete g@$v")


def check_files(b, command="true"):
    b.attach()
    b.sh("mount /dev/nbd0 /mnt && cmp /tmp/piece /mnt/kept", command, "umount /mnt && e2fsck -fn /dev/nbd0")
    b.detach()


def full_store(b):
    fill(b)
    b.restart_site()
    b.sh(until("grep -qx 30000 /sys/block/nbd0/queue/io_timeout"), "kill -0 $writer")
    free_space(b)
    b.sh("wait $writer", "! dmesg | grep -i 'I/O error'", until("grep -qx 400 /sys/block/nbd0/queue/io_timeout"),
         f"grep -x 'path direct' {STATE} && umount /mnt")
    b.detach()
    check_files(b, "head -c 8388608 /tmp/large | cmp - /mnt/large")


def check_power_cut(b):
    b.sh("! wait $writer", "umount /mnt")
    free_space(b)
    b.sh("twinshore detach g/$v 2> /dev/null; " + until("[ ! -e /sys/block/nbd0/pid ]"))
    check_files(b)


def forced_detach(b):
    fill(b)
    b.sh("twinshore detach g/$v --timeout 1s 2>&1 | grep 'store grow'",
         "twinshore detach g/$v --force --timeout 1s 2>&1 | grep 'wait for space; unsynced data is lost'")
    check_power_cut(b)


def shutdown(b):
    fill(b)
    began = time.monotonic()
    b.sh(f"kill -URG {HELPER}")
    b.expect_failed("unsynced data is lost")
    expect("a shutdown waits for two minutes", time.monotonic() - began >= 115)
    check_power_cut(b)


SCENES = (wake_ups, disk_requests, saved_modes, read_only_sysfs, rival_writer, rewind, full_store, forced_detach,
          shutdown)


def with_volume(b, scene):
    b.sh(f"v={scene.__name__}; {CTL} volume create g/$v --size 32MiB")
    said = scene(b)
    b.sh(f"{CTL} volume delete g/$v --purge")
    return said


def run(a):
    packages = kernel()
    scenes = [globals()[name] for name in a.only.split(",")] if a.only else SCENES
    with tempfile.TemporaryDirectory() as folder:
        root, disk = Path(folder, "root"), Path(folder, "disk")
        (root / "bin").mkdir(parents=True)
        put(str(root), find_bin(a.build, "twinshored"))
        with disk.open("wb") as f:
            f.truncate(128 * MIB)
        initrd = initramfs(packages, str(root), find_bin(a.build, "twinshore"))
        options = "-m", "1024", "-drive", f"file={disk},if=virtio,format=raw,cache=unsafe,discard=unmap"
        b = Bed(Machine(packages, initrd, a.verbose, options), disk)
        try:
            b.m.wait("up", PATIENCE_S)
            b.sh(f"dmesg -n 1; mkdir -p /var/lib /dev/shm; echo '{SITE}' > /tmp/site",
                 "head -c 65536 /dev/urandom > /tmp/piece; cat $(yes /tmp/piece | head -n 256) > /tmp/large",
                 "twinshore store format /dev/vda --force")
            b.start_site()
            b.sh(f"{CTL} group create g")
            play((scene.__name__, lambda scene=scene: with_volume(b, scene)) for scene in scenes)
        finally:
            b.m.end()
    return len(scenes)


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("build")
    parser.add_argument("--only")
    parser.add_argument("--verbose", action="store_true")
    sys.exit(outcome(run, parser.parse_args()))
