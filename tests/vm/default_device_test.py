#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""A kernel device beside its primary: without options, with --direct, and as release 0.9.0 has attached it.

usage: default_device_test.py BUILD [--kernel KERNEL] [--only SCENE[:MODE],...] [--verbose]

One site runs in the guest, with its store on a virtio disk.  Each scene has a new volume.
"""
import argparse
import shutil
import sys
import tempfile
import time
from functools import partial
from pathlib import Path

from machine import Machine, Skipped, initramfs, kernel, outcome, put  # also finds tests/process
from cluster import find_bin
from kernel_test import PATIENCE_S, until
from kernels import KERNELS
from releases import release_build
from scenes import expect, play

MIB = 1 << 20
BYPASSING_RELEASE = "a3ced0a"  # 0.9.0, where a device bypassed the helper by default
MODES = DEFAULT, DIRECT, UPGRADED = "default", "direct", "upgraded"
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
TAKE_SPACE = until(f"{CTL} volume create g/ballast --reserve --size $({CTL} --json df | "
                   "awk -F '\"writable\": *' 'NF > 1 { print int($2 / 1048576) - 3; exit }')MiB")


class Bed:
    def __init__(self, machine, disk):
        self.m, self.disk, self.mode = machine, disk, DEFAULT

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

    @property
    def path(self):
        return "unix" if self.mode == DEFAULT else "direct"

    def attach(self, mode=None):
        self.mode = mode or self.mode
        if self.mode == UPGRADED:
            self.sh(f"old-{DEVICE}")
            self.kill_helper()
        self.sh(f"{DEVICE} {'--direct' if self.mode == DIRECT else ''}")
        self.await_path(self.path)

    def await_path(self, path):
        self.sh(until(f"grep -qx 'path {path}' {STATE}"))

    def detach(self, options=""):
        self.sh(f"twinshore detach g/$v {options}", until("[ ! -e /sys/block/nbd0/pid ]"))

    def kill_helper(self):
        self.sh(f"kill -9 {HELPER}", until("twinshore attached | grep -q stopped"))

    def expect_failed(self, reason):
        """A disconnected device reads as empty, and the next attachment could get its number."""
        self.sh(until(f"twinshore attached | grep -q 'failed.*{reason}'"))
        if self.mode == DIRECT:
            self.sh(until("[ ! -e /sys/block/nbd0/pid ]"))
        else:
            self.sh(f"! {WRITE}", f"! {READ}", "[ $(cat /sys/block/nbd0/size) != 0 ] && [ -e /sys/block/nbd0/pid ]")


def wake_ups(b):
    per_request, requests = [], 1000
    for mode in DIRECT, DEFAULT:
        b.attach(mode)
        switches = f"cat /proc/{HELPER}/task/*/status | awk '/ctxt_switches/ {{ n += $2 }} END {{ print n }}'"
        before = b.number(switches)
        b.sh(f"dd if=/dev/nbd0 of=/dev/null bs=4k count={requests} iflag=direct")
        per_request.append((b.number(switches) - before) / requests)
        b.detach()
    expect("the helper sleeps only with --direct", per_request[0] <= 0.25 < per_request[1], per_request)
    return f"{per_request[1]:.2f} per request, and {per_request[0]:.2f} with --direct"


def disk_requests(b):
    """A buffer of small pages has more segments than the disk takes in a request.

    The site also reads single blocks of its own every few seconds, so we subtract a request for each block beyond ours.
    """
    mib, surplus = 16, "awk '{ print int($3 / 8) - $1 }' /sys/block/vda/stat"  # blocks less requests
    read = f"dd if=/dev/nbd0 of=/dev/null bs=1M count={mib} iflag=direct"
    b.attach()
    b.sh(f"dd if=/tmp/large of=/dev/nbd0 bs=1M count={mib} oflag=direct", f"{CTL} snapshot create g@destaged", read)
    before = b.number(surplus)
    b.sh(read, read)
    per_read = 256 - (b.number(surplus) - before) / (2 * mib)
    b.detach()
    b.sh(f"{CTL} snapshot delete g@destaged")
    expect("a read of 1 MiB is one request at the disk", 0.9 <= per_read <= 1.5, per_read)
    return f"{per_read:.2f} per read of 1 MiB"


def saved_modes(b):
    """A new helper keeps the device's mode.  A new device does not, even if the record of the last one is left."""
    b.attach()
    b.kill_helper()
    b.sh(f"{DEVICE} {'--no-direct' if b.mode == DIRECT else '--direct'} 2>&1 | grep 'already attached'", DEVICE)
    b.await_path(b.path)
    b.sh(WRITE, f"[ $(twinshore attached | grep -c '(direct)') = {int(b.mode == DIRECT)} ]")
    b.kill_helper()
    b.sh("real-nbd-client -d /dev/nbd0", until("[ ! -e /sys/block/nbd0/pid ]"), DEVICE,
         f"grep -x 'direct 0' {STATE} && grep -x 30000 /sys/block/nbd0/queue/io_timeout", f"{READ} | cmp - /tmp/piece")
    b.detach()


def slow_writes(b):
    """64 writes take three seconds, which is no reason for the kernel to log anything."""
    b.sh(f"{CTL} volume set g/$v --iops 20", DEVICE, "exec 3< /dev/nbd0; dmesg -c > /dev/null",
         "for n in $(seq 64); do dd if=/tmp/piece of=/dev/nbd0 bs=4k count=1 seek=$((2 * n)) 2> /dev/null; done",
         "sync /dev/nbd0 && exec 3<&-", "! dmesg | grep nbd0")
    b.detach()


def rival_writer(b):
    """The helper is stopped at the takeover, so only the site can keep a device that bypasses it from writing."""
    b.attach()
    b.sh(WRITE, f"! {RIVAL} 2> /tmp/said", "grep 'in use' /tmp/said", WRITE,
         f"helper={HELPER}; kill -STOP $helper; {'' if b.mode == DEFAULT else WRITE}", f"{RIVAL} --force",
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
         f"{CTL} snapshot create g@$v; dmesg -c > /dev/null", TAKE_SPACE,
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
    b.sh("wait $writer", "! dmesg | grep -i 'I/O error'",
         until(f"grep -qx {30000 if b.mode == DEFAULT else 400} /sys/block/nbd0/queue/io_timeout"),
         f"grep -x 'path {b.path}' {STATE} && umount /mnt")
    b.detach()
    check_files(b, "head -c 8388608 /tmp/large | cmp - /mnt/large")


def growth_during_wait(b):
    """A new size would wait for the writes, and all calls to the driver for the new size."""
    other = DEVICE.replace("$v", "other").replace("nbd0", "nbd1")
    b.sh(f"{CTL} volume create g/other --size 1MiB")
    fill(b)
    b.sh(f"{CTL} volume resize g/$v --size 48MiB")
    b.restart_site()  # it may have stopped reading, and then only a new handshake tells the size
    b.sh(until(f"grep -qx 'bytes {48 * MIB}' {STATE}"),
         until(f"grep -q '^waiting_for_space .' {STATE}"), f"{other} && twinshore detach g/other",
         f"kill -0 $writer && grep -x {32 << 11} /sys/block/nbd0/size")
    free_space(b)
    b.sh("wait $writer", until(f"grep -qx {48 << 11} /sys/block/nbd0/size"), "! dmesg | grep -i 'I/O error'")
    b.await_path(b.path)
    b.sh(f"{WRITE} seek=700", "head -c 8388608 /tmp/large | cmp - /mnt/large", "umount /mnt",
         f"{CTL} volume delete g/other --purge")
    b.detach()


def detach_during_growth(b):
    """Slow reads outlast the helper's wait, and hold up the kernel until the site stops.  Linux 6.1 goes on."""
    child = "cat /proc/[0-9]*/stat 2> /dev/null | grep -q \") D $helper \""
    b.attach()
    b.sh(f"helper={HELPER} readers=", f"{CTL} volume set g/$v --bandwidth 2MiB/s",
         "for n in $(seq 8); do dd if=/dev/nbd0 of=/dev/null bs=1M iflag=direct 2> /dev/null & "
         'readers="$readers $!"; done', until("grep -q '^ *8 ' /sys/block/nbd0/inflight"),
         f"{CTL} volume resize g/$v --size 48MiB",
         until(f"{child} || grep -qx {48 << 11} /sys/block/nbd0/size"))
    has_waited = b.number("cat /sys/block/nbd0/size") == 32 << 11
    b.sh("kill -STOP $site; twinshore detach g/$v --force --no-flush", "wait $readers; kill -CONT $site",
         until("[ ! -e /sys/block/nbd0/pid ]"))
    return "the kernel was setting the size" if has_waited else "this kernel sets a size at once"


def kill_before_growth(b):
    """A helper that was killed while the kernel waited for these reads would block the driver until a reboot."""
    b.attach()
    b.sh("readers=", f"{CTL} volume set g/$v --bandwidth 2MiB/s",
         "for n in $(seq 8); do dd if=/dev/nbd0 of=/dev/null bs=1M count=8 iflag=direct 2> /dev/null & "
         'readers="$readers $!"; done', until("grep -q '^ *8 ' /sys/block/nbd0/inflight"),
         f"{CTL} volume resize g/$v --size 48MiB", until(f"grep -qx 'bytes {48 * MIB}' {STATE}"),
         "sleep 2; ! grep -ls nbd_genl_reconfigure /proc/[0-9]*/stack | grep .")
    b.kill_helper()
    b.sh(f"{CTL} volume set g/$v --bandwidth off")
    b.attach()
    b.sh("wait $readers", until(f"grep -qx {48 << 11} /sys/block/nbd0/size"))
    b.detach()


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


def detach_without_helper(b):
    """The writes are more than the site reads, so that one of them sleeps in the driver."""
    b.attach()
    b.sh(f"{WRITE} conv=fsync", f"{CTL} snapshot create g@$v", TAKE_SPACE,
         "dd if=/tmp/large of=/dev/nbd0 bs=16M seek=1 oflag=direct 2> /dev/null & writer=$!",
         until(f"grep -q '^waiting_for_space .' {STATE}"))
    if b.mode != DEFAULT:
        b.sh("grep -ls nbd_send_cmd /proc/[0-9]*/stack")
    b.kill_helper()
    b.sh("twinshore detach g/$v --force --timeout 1s", "! wait $writer", '[ -z "$(twinshore attached)" ]',
         until("[ ! -e /sys/block/nbd0/pid ]"))
    free_space(b)
    b.attach()
    b.sh(f"{READ} | cmp - /tmp/piece")
    b.detach()


def shutdown(b):
    fill(b)
    began = time.monotonic()
    b.sh(f"kill -URG {HELPER}")
    b.expect_failed("unsynced data is lost")
    expect("a shutdown waits for two minutes", time.monotonic() - began >= 115)
    check_power_cut(b)


SCENES = {wake_ups: [DEFAULT], disk_requests: [DEFAULT], slow_writes: [DEFAULT], kill_before_growth: [DEFAULT],
          **dict.fromkeys((saved_modes, rival_writer, rewind, full_store, growth_during_wait, detach_during_growth,
                           forced_detach, detach_without_helper), MODES), shutdown: [DEFAULT, UPGRADED]}


def with_volume(b, scene, mode):
    b.mode = mode
    b.sh(f"v={scene.__name__}-{mode}; {CTL} volume create g/$v --size 32MiB")
    said = scene(b)
    b.sh(f"{CTL} volume delete g/$v --purge")
    return said


def run(a):
    if not shutil.which("nbd-client"):
        raise Skipped("missing: nbd-client")
    packages = kernel(a.kernel)
    print(Path(packages).name)
    scenes = [(scene, mode) for scene, modes in SCENES.items() for mode in modes]
    if a.only:
        scenes = [(globals()[name], mode) for name, _, modes in (word.partition(":") for word in a.only.split(","))
                  for mode in ([modes] if modes else SCENES[globals()[name]])]
    with tempfile.TemporaryDirectory() as folder:
        root, disk = Path(folder, "root"), Path(folder, "disk")
        (root / "bin").mkdir(parents=True)
        put(str(root), find_bin(a.build, "twinshored"))
        put(str(root), shutil.which("nbd-client"), "real-nbd-client")  # busybox has its own
        if any(mode == UPGRADED for _, mode in scenes):
            put(str(root), find_bin(release_build(BYPASSING_RELEASE), "twinshore"), "old-twinshore")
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
            play((f"{scene.__name__}:{mode}", partial(with_volume, b, scene, mode)) for scene, mode in scenes)
        finally:
            b.m.end()
    return len(scenes)


if __name__ == "__main__":
    parser = argparse.ArgumentParser()
    parser.add_argument("build")
    parser.add_argument("--kernel", choices=KERNELS)
    parser.add_argument("--only")
    parser.add_argument("--verbose", action="store_true")
    sys.exit(outcome(run, parser.parse_args()))
