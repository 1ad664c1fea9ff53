#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The procedure of docs/recover/restore.md for files inside LVM, with the commands as printed.

The machine first makes a guest's disk in a volume: partitions in sectors of 512 bytes, LVM and ext4. That volume group
stays active, as on a host that has the same names, while a file is read from a snapshot whose journal needs replay.
"""
import argparse
import os
import re
import shutil
import sys

from machine import Machine, Skipped, initramfs, kernel, outcome, put  # also finds tests/process
from cluster import ROOT, Cluster

PROGRAMS = ("lvm", "losetup", "sfdisk")
CONFIGURATION = "activation { udev_sync = 0 udev_rules = 0 monitoring = 0 }\n"


def procedure():
    section = (ROOT / "docs/recover/restore.md").read_text().partition("### Files inside LVM")[2]
    return [block.splitlines() for block in re.findall(r"(?s)```sh\n(.*?)```", section)[:2]]


def install(root):
    if not all(map(shutil.which, PROGRAMS)):
        raise Skipped(f"missing: one of {' '.join(PROGRAMS)}")
    os.makedirs(root + "/bin")
    os.makedirs(root + "/etc/lvm")
    for program in PROGRAMS:
        put(root, shutil.which(program))
    for name in ("vgimportclone", "vgchange", "vgcreate", "lvcreate"):
        os.symlink("lvm", f"{root}/bin/{name}")
    with open(root + "/etc/lvm/lvm.conf", "w", encoding="ascii") as file:
        file.write(CONFIGURATION)


def make_guest_disk(m, site):
    for command in (f"twinshore attach vm/disk --device /dev/nbd1 {site}",
                    "/bin/losetup --sector-size 512 --partscan /dev/loop1 /dev/nbd1",
                    "printf 'label: gpt\\n,8MiB\\n,,V\\n' | sfdisk --quiet /dev/loop1",
                    "vgcreate --devices /dev/loop1p2 debian /dev/loop1p2",
                    "lvcreate --devices /dev/loop1p2 --zero n --size 24m --name root debian",
                    "mkfs.ext4 -q /dev/debian/root && mkdir /live && mount /dev/debian/root /live",
                    "echo monday | dd of=/live/letter conv=fsync"):
        m.do("run", command, seconds=180)


def follow(c, m, site, commands):
    """Requests to the cluster are made on the host. The shell would prefer its own losetup."""
    for command in commands:
        if re.match("twinshore (clone|group)", command):
            c.ctl("east", *command.split()[1:])
        else:
            m.do("run", re.sub("^losetup", "/bin/losetup", command), site * (" attach " in command), seconds=180)


def run(args):
    packages = kernel()
    with Cluster(args.build, sites=("east",), nbd_tcp=True, stores=1, tls=False) as c:
        root, site = os.path.join(c.dir, "root"), f"--site 10.0.2.2:{c.nbd_port('east')}"
        install(root)
        m = Machine(packages, initramfs(packages, root, c.bin("twinshore"), ("loop", "dm_mod")), args.verbose)
        try:
            c.ctl("east", "group", "create", "vm", "--copies", "off")
            c.ctl("east", "volume", "create", "vm/disk", "--size", "64MiB")
            m.wait("up", 300)
            make_guest_disk(m, site)
            c.snapshot("east", "monday", "vm")
            m.do("run", "echo tuesday | dd of=/live/letter conv=fsync")
            opening, closing = procedure()
            follow(c, m, site, opening)
            m.do("run", "grep -qx monday /mnt/letter")
            follow(c, m, site, closing)
            m.do("run", "echo 3 > /proc/sys/vm/drop_caches; grep -qx tuesday /live/letter")
            return 1
        finally:
            m.end()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build")
    parser.add_argument("--verbose", action="store_true")
    return outcome(run, parser.parse_args())


if __name__ == "__main__":
    sys.exit(main())
