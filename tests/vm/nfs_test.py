#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The tutorial of a highly available NFS server, as printed.

usage: nfs_test.py BUILD [--verbose]

Two servers and a client are guests with systemd on one bridge.  The sites run on this machine, as in stop_test.py.
"""
import os
import sys
import tempfile
from pathlib import Path

from boot_mount_test import GUEST_NETWORK, SECONDS, SERVERS, as_root, until
from machine import Machine, kernel, outcome, sh
from manual import follow
from scenes import play
from service_test import server_system
from stop_test import StopLab

PAGE = "docs/start/ha-nfs.md"
GUESTS = "one", "two", "client"
SYSTEM = "nfs", "nfs-kernel-server"
# It appends each word that it is given, through one locked descriptor.  A lost lock would make that fail.
WRITER = """cd /run; mkfifo words; : > /mnt/share/file
setsid sh -ec 'exec 3> /mnt/share/file 4<> words; flock 3
    while read word <&4; do if echo $word | dd conv=fsync >&3; then echo ok; else echo lost; fi > $word; done' &"""


class NfsLab(StopLab):
    PROGRAMS, MODULES = (), ("nfsd", "nfsv4")
    CUSTOMIZE = """sh /root/client/install.sh; systemctl disable systemd-networkd e2scrub_reap
        rm -rf /etc/systemd/system/*-online.target.wants /etc/systemd/system/timers.target.wants"""

    def set_up(self):
        self.prepare(server_system(*SYSTEM))
        self.guests = {}
        sh(["sh", "-ec", "ip link add lan up type bridge; echo 8 > /proc/sys/net/ipv4/conf/lan/arp_ignore"])
        for number, name in enumerate(GUESTS, 1):
            sh(["sh", "-ec", f"ip tuntap add dev {name} mode tap; ip link set dev {name} up master lan"])
            self.guests[name] = Machine(self.linux, self.initrd, "--verbose" in sys.argv, [
                "-m", "512", "-cpu", "qemu64", "-drive", f"file={self.work}/disk,if=virtio,format=raw,snapshot=on",
                "-netdev", f"tap,id=lan,ifname={name},script=no,downscript=no",
                "-device", f"virtio-net-pci,netdev=lan,romfile=,mac=02:00:00:00:00:0{number}"], forward=GUEST_NETWORK)
            self.callback(self.guests[name].end)
        for number, name in enumerate(GUESTS, 1):
            self.guests[name].wait("up", SECONDS)
            self.on(name, f"hostname {name}; echo 127.0.0.1 localhost {name} > /etc/hosts; : > /etc/resolv.conf",
                    until("udevadm settle"), "set -- $(ls /sys/class/net); ip link set $1 up; ip link set $2 up",
                    f"ip address add 192.168.76.15/24 dev $1; ip address add 10.0.9.{number}/16 dev $2",
                    *(f"ip route add {address} via 192.168.76.2" for address in SERVERS.values()))
        self.start_sites()
        self.ctl("allow", "add", "client")
        self.ctl("group", "create", "files", "--primary", "east", "--sync", "west")
        self.ctl("volume", "create", "files/nfs", "--size", "32MiB")

    def on(self, name, *lines):
        return self.guests[name].output("\n".join(lines), SECONDS)

    def follow(self, name, heading):
        follow(as_root(heading, PAGE), lambda script: self.on(name, script))

    def expect_locked_write(self, word, server):
        self.on("client", f"echo {word} > /run/words", until(f"test -s /run/{word}"), f"grep ok /run/{word}")
        self.on(server, f"tail -n 1 /srv/nfs/share/file | grep {word}",
                'grep "POSIX.*WRITE.*:$(stat -c %i /srv/nfs/share/file) " /proc/locks')


def the_tutorial_serves_a_client(lab):
    lab.follow("one", "Prepare the volume")
    for name in "one", "two":
        lab.follow(name, "Add the service")
    follow(as_root("Check it", PAGE), lambda command: lab.ctl(*command.split()[1:]))
    lab.follow("client", "Mount it")
    lab.on("client", WRITER)
    lab.expect_locked_write("first", "one")


def the_lock_survives_a_move(lab):
    lab.on("one", "twinshore service move files/nfs --to two", "if twinshore service list | grep fail; then exit 1; fi")
    lab.expect_locked_write("moved", "two")


def the_lock_survives_a_power_cut(lab):
    lab.guests["two"].end()
    lab.expect_locked_write("cut", "one")
    lab.on("client", "test \"$(xargs < /mnt/share/file)\" = 'first moved cut'")


SCENES = (NfsLab.set_up, the_tutorial_serves_a_client, the_lock_survives_a_move, the_lock_survives_a_power_cut)


def run(build):
    kernel()
    server_system(*SYSTEM)
    if "--inside" not in sys.argv:
        os.execvp("unshare", ["unshare", "--net", sys.executable, *sys.argv, "--inside"])
    with tempfile.TemporaryDirectory(prefix="ts-nfs-") as work, NfsLab(build, Path(work)) as lab:
        play([(scene.__name__, lambda scene=scene: scene(lab)) for scene in SCENES])
    return len(SCENES)


if __name__ == "__main__":
    sys.exit(outcome(run, Path(sys.argv[1]).resolve()))
