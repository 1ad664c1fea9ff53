#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A kernel device belongs to one attachment, and the packaged units work as the service user.

usage: identity_test.py BUILD [--verbose]
"""
import os
import shutil
import sys
from pathlib import Path

import services
from machine import Machine, initramfs, kernel, outcome, put  # also finds tests/process
from cluster import Cluster
from scenes import play

PACKAGE = Path(__file__).resolve().parents[2] / "tools/deploy/package"
LONG = f"{'g' * 60}/{'v' * 60}"
WRITABLE = "echo x >> /mnt/file && sync /mnt/file"

# Shell commands that must succeed in the guest.  $A is 'twinshore attach' with the site's address.
DEVICE_SCENES = {
    "a clone cannot take the device of its origin": [
        "$A pg/db --device /dev/nbd0 && mkfs.ext4 -q /dev/nbd0 && mount /dev/nbd0 /mnt",
        "! $A test/db --device /dev/nbd0",
        "! $A test/db --device /dev/nbd0 --direct",
        "! $A test/db --device /dev/nbd0 --foreground",
        "! twinshore detach test/db --force", WRITABLE],
    "a mounted device is not detached from another PID namespace": [
        "unshare -pf twinshore detach pg/db 2>&1 | grep 'unmount it first'", WRITABLE],
    "nor while its helper is stopped": [
        "killall -9 twinshore; until twinshore attached | grep -q stopped; do sleep 0.1; done",
        "twinshore detach pg/db 2>&1 | grep 'unmount it first'",
        "! $A test/db --device /dev/nbd0",
        "$A pg/db --device auto | grep /dev/nbd0", WRITABLE],
    "long names get their own sockets and free devices": [
        f"$A {LONG}1 --device auto | grep /dev/nbd1",
        f"$A {LONG}2 --device auto --read-only | grep /dev/nbd2",
        "$A test/db --device auto --read-only --direct | grep /dev/nbd3",
        'test "$(cat /sys/block/nbd[12]/size /sys/block/nbd[123]/ro | xargs)" = "2048 4096 0 1 1"',
        "twinshore detach /dev/nbd1 && twinshore detach /dev/nbd2 && twinshore detach /dev/nbd3"],
    "a stale attachment does not disconnect the next user of its device": [
        "umount /mnt && cp /run/twinshore/attached/pg+db /tmp && unshare -pf twinshore detach pg/db",
        "while [ -e /sys/block/nbd0/pid ]; do sleep 0.1; done",
        "$A test/db --device /dev/nbd0 && cp /tmp/pg+db /run/twinshore/attached",
        "twinshore detach pg/db --force && dd if=/dev/nbd0 of=/dev/null bs=4k count=1 iflag=direct",
        "twinshore detach test/db"],
}
UNIT_SCENES = {
    "the service user takes over a store that appears late": [
        "systemd-sysusers && systemd-tmpfiles --create twinshore.conf && chmod 600 /etc/twinshore/*.yaml",
        "systemctl start --no-block twinshored",
        "until [ $(systemctl show -p NRestarts --value twinshored) -ge 6 ]; do sleep 1; done",
        "twinshore store format /var/lib/twinshore/store --size 64MiB",
        "until systemctl -q is-active twinshored; do sleep 1; done",
        "test $(stat -c %U:%a /run/twinshore/admin.sock) = twinshore:660",
        "systemctl reload twinshored && systemctl start twinshore-witness"],
    "an attachment stops before the local site": [
        "twinshore group create pg && twinshore volume create pg/db --size 8MiB",
        "systemctl start twinshore-attach@db && mkfs.ext4 -q /dev/nbd0",
        "systemctl show -p After twinshore-attach@db | grep -q twinshored.service",
        "U='twinshored.service twinshore-attach@db.service'",  # stopped in one transaction, as at shutdown
        r'printf "[Unit]\nConflicts=$U\nAfter=$U\n" > /etc/systemd/system/down.target',
        "systemctl daemon-reload && systemctl start down.target",
        "! systemctl is-failed $U && test ! -e /sys/block/nbd0/pid"],
    "detach gives up when no site can take the flush": [
        "systemctl start twinshored && systemctl start twinshore-attach@db && systemctl stop twinshored",
        "until twinshore attached | grep -q seeking; do sleep 0.1; done",
        "twinshore detach pg/db --timeout 1s; test $? = 5", "twinshore detach pg/db --force"],
}


def install_service_user(root):
    """The files of the packages that set up the service user, and the programs that they run."""
    files = {"/usr/lib/sysusers.d/twinshore.conf": "twinshore.sysusers",
             "/usr/lib/tmpfiles.d/twinshore.conf": "twinshore.tmpfiles",
             "/usr/lib/twinshore/prepare-service": "prepare-service"}
    files.update({f"{services.UNITS}/{name}.service.d/user.conf": "service-user.conf" for name in services.PROGRAMS})
    for target, source in files.items():
        os.makedirs(root + os.path.dirname(target), exist_ok=True)
        shutil.copy(PACKAGE / source, root + target)
    for program in ("systemd-sysusers", "systemd-tmpfiles", "chown", "dash"):
        put(root, shutil.which(program))
    script = Path(root, "usr/lib/twinshore/prepare-service")  # the shell of busybox would use its own chown
    script.write_text(script.read_text().replace("#!/bin/sh", "#!/bin/dash"))
    os.symlink("/bin", root + "/usr/bin")
    os.symlink("/bin", root + "/usr/sbin")


def play_commands(machine, scenes):
    def run_all(commands):
        for command in commands:
            machine.do("run", command, seconds=180)
    play((name, lambda commands=commands: run_all(commands)) for name, commands in scenes.items())
    return len(scenes)


def run(build):
    packages = kernel()
    with Cluster(build, nbd_tcp=True, south="pair", stores=1, tls=False) as c:
        for group in ("pg", LONG.split("/")[0]):
            c.ctl("east", "group", "create", group, "--copies", "off")
        for volume, size in (("pg/db", "32MiB"), (LONG + "1", "1MiB"), (LONG + "2", "2MiB")):
            c.ctl("east", "volume", "create", volume, "--size", size)
        c.ctl("east", "snapshot", "create", "pg", "--name", "base")
        c.ctl("east", "clone", "pg@base", "test")
        root = os.path.join(c.dir, "root")
        os.makedirs(root + "/bin")
        services.install(root, build)
        install_service_user(root)
        machine = Machine(packages, initramfs(packages, root, c.bin("twinshore")), "--verbose" in sys.argv)
        try:
            machine.wait("up", 180)
            machine.do("run", f"A='twinshore attach --site 10.0.2.2:{c.nbd_port('east')}'")
            passed = play_commands(machine, DEVICE_SCENES)
            machine.send("manage")
            machine.wait("up")
            return passed + play_commands(machine, UNIT_SCENES)
        finally:
            machine.end()


if __name__ == "__main__":
    sys.exit(outcome(run, sys.argv[1]))
