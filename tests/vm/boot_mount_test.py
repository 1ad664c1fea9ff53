#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The first tutorial's filesystem outlasts a failover, a shutdown and a boot before its sites.

usage: boot_mount_test.py BUILD [--verbose]

The guest is the workstation: a small system of this machine's Debian release, with systemd and udev. It runs the
tutorial's commands as printed, except that the servers run on the host, in a private network namespace.
"""
import contextlib
import os
import platform
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests/distro"))
import trixie  # noqa: E402
from machine import (Machine, Skipped, cached, initramfs, install_nbd_driver, kernel, outcome,  # noqa: E402
                     put_libraries, sh)
from cluster import die_with_parent, find_bin  # noqa: E402
from manual import commands, follow, read  # noqa: E402
from scenes import expect, play  # noqa: E402
from systemd_test import CONSOLE  # noqa: E402

TUTORIAL = ROOT / "docs/start/metro-pair.md"
SERVERS = {"witness": "10.0.2.1", "east": "10.0.0.1", "west": "10.0.1.1"}
GUEST_NETWORK = ",net=192.168.76.0/24"
NETWORK = "[Match]\nType=ether\n[Network]\nAddress=192.168.76.15/24\nGateway=192.168.76.2\nLinkLocalAddressing=no\n"
UNIT, LINK = "twinshore-attach@pg:db", "/dev/twinshore/pg/db"
# It ends with the filesystem's last write, which no sync follows.
WRITER = """[Unit]
RequiresMountsFor=/srv/db
[Service]
ExecStart=/bin/sh -c 'echo start >> /srv/db/starts; while date > /srv/db/now; do sleep 1; done'
ExecStop=/bin/sh -c 'echo stop >> /srv/db/starts'
[Install]
WantedBy=multi-user.target
"""
SECONDS = 900


def as_root(heading, page=TUTORIAL):
    """A section for the guests, which have only root."""
    return read(page, heading).replace("sudo ", "")


def printed(heading, page=TUTORIAL):
    """The commands of a section, as root types them."""
    return commands(as_root(heading, page)).splitlines()


def setup_from_directories():
    """The tutorial's cluster for servers without SSH: `init`, its script, and the commands that follow."""
    return (printed("Create a cluster from directories", ROOT / "docs/operate/machines.md")
            + printed("Set up the cluster")[2:])


def until(condition):
    return f"until {condition}; do sleep 1; done"


def refused(command, text):
    return f"if {command} > /run/said 2>&1; then exit 1; fi; cat /run/said; grep -q '{text}' /run/said"


def base_system():
    if os.geteuid() != 0 or shutil.which("debootstrap") is None:
        raise Skipped("needs root and debootstrap")
    suite = platform.freedesktop_os_release()["VERSION_CODENAME"]
    return cached(f"system-{suite}", lambda draft: sh(
        ["unshare", "--mount", "debootstrap", "--variant=minbase", f"--include={trixie.BASE}", suite, str(draft),
         trixie.mirror()]))


def install_program(program, root):
    shutil.copy(program, root / "usr/bin")
    put_libraries(root, program)


def install_client(build, root):
    """What the package twinshore-client has."""
    install_program(find_bin(build, "twinshore"), root)
    for name, folder in (("twinshore-attach@.service", "systemd/system"), ("60-twinshore.rules", "udev/rules.d"),
                         ("twinshore-attach-shutdown.service", "systemd/system"),
                         ("twinshore-service@.service", "systemd/system")):
        text = (build / "tools/deploy/systemd" / name).read_text()
        (root / "usr/lib" / folder / name).write_text(text.replace("/usr/local/bin/", "/usr/bin/"))


class Lab(contextlib.ExitStack):
    PROGRAMS, MODULES = (), ()  # further ones for the guest
    CUSTOMIZE = ""  # a script that runs in its system before the first boot

    def __init__(self, build, work):
        super().__init__()
        self.build, self.work, self.linux, self.servers, self.guest = build, work, kernel(), {}, None
        self.callback(self.end)

    def end(self):
        for name in list(self.servers):
            self.stop(name)
        if self.guest:
            self.guest.end()

    def prepare(self, system=None):
        twinshore = find_bin(self.build, "twinshore")
        init = setup_from_directories()[0].replace("--store-size 256MiB", "--in-place")
        sh([twinshore, *init.split()[1:]], cwd=self.work)
        root = self.work / "root"
        sh(["cp", "-a", str(system or base_system()), str(root)])
        install_client(self.build, root)
        for name in self.PROGRAMS:
            install_program(shutil.which(name), root)
        for name in "admin", "client":
            shutil.copytree(self.work / "cluster" / name, root / "root" / name)
        install_nbd_driver(self.linux, root)
        shutil.copy(ROOT / "tests/distro/boot", root / "usr/local/bin")
        (root / "etc/systemd/system/console.service").write_text(CONSOLE)
        (root / "etc/systemd/system/writer.service").write_text(WRITER)
        (root / "etc/systemd/network/lan.network").write_text(NETWORK)
        trixie.inside(root, "systemctl enable console systemd-networkd; "
                            f"systemctl mask serial-getty@ttyS0 getty@tty1 getty-static; {self.CUSTOMIZE}")
        sh(["mkfs.ext4", "-q", "-d", str(root), str(self.work / "disk"), "1G"])
        shutil.rmtree(root)
        self.initrd = initramfs(self.linux, str(self.work / "initrd"), shutil.which("busybox"), self.MODULES,
                                init=ROOT / "tests/distro/boot", without=("nbd",))
        sh(["ip", "link", "set", "lo", "up"])
        for name, address in SERVERS.items():
            sh(["ip", "address", "add", address, "dev", "lo"])
            if name != "witness":
                sh([twinshore, "store", "format", f"cluster/{name}/store", "--size", "256MiB"], cwd=self.work)

    def start(self, name):
        program, config = ("twinshore-witness", "witness") if name == "witness" else ("twinshored", "twinshored")
        with open(self.work / f"{name}.log", "a", encoding="utf-8") as log:
            self.servers[name] = subprocess.Popen(
                [find_bin(self.build, program), "--config", self.work / f"cluster/{name}/{config}.yaml"],
                stderr=log, preexec_fn=die_with_parent)

    def stop(self, name):
        server = self.servers.pop(name)
        expect(f"{name} has not ended by itself", server.poll() is None)
        server.kill()
        server.wait()

    def boot(self):
        drive = f"file={self.work / 'disk'},if=virtio,format=raw,cache=unsafe"
        self.guest = Machine(self.linux, self.initrd, "--verbose" in sys.argv,
                             ["-m", "512", "-cpu", "qemu64", "-drive", drive],
                             forward=GUEST_NETWORK)
        self.guest.wait("up", SECONDS)

    def reboot(self):
        """Leaves the guest off."""
        self.guest.send("run", "systemctl reboot")
        self.guest.p.communicate(timeout=SECONDS)

    def run(self, *lines):
        for command in lines:
            if remote := re.fullmatch(r"ssh 10\.0\.0\.1 systemctl (start|stop) twinshored", command):
                getattr(self, remote[1])("east")
            else:
                self.guest.do("run", f"export HOME=/root; {command}", seconds=SECONDS)

    def type(self, script):
        """Returns the output of the last line."""
        *earlier, last = script.splitlines()
        self.run(*earlier)
        return self.guest.output(last, SECONDS)

    def expect_clean_shutdown(self):
        self.run("journalctl -b -1 -o cat > /run/last",
                 "grep -E 'Unmounted srv-db|Stopping twinshore-attach' /run/last | tail -2 | head -1 | grep Unmounted",
                 "if grep -E 'I/O error|timed out\\. (Kill|Term)|cannot detach' /run/last; then exit 1; fi",
                 "if journalctl -b | grep -E 'recovering journal|recovery complete'; then exit 1; fi")


def the_tutorial_mounts_a_filesystem(lab):
    lab.boot()
    for name in SERVERS:
        lab.start(name)
    lab.run("sh /root/admin/install.sh; sh /root/client/install.sh",
            until("twinshore wait --for sites-up --timeout 5s"),
            *setup_from_directories()[2:])
    follow(as_root("Mount a filesystem"), lab.type)
    lab.run(f"systemctl is-active {UNIT}; findmnt /srv/db", printed("Check the setup")[0])


def it_stays_mounted_through_a_failover_and_back(lab):
    lab.run(*printed("Fail over"), *printed("Fail back"), "findmnt -O rw /srv/db")


def it_returns_after_a_reboot(lab):
    lab.run("systemctl enable --now writer")
    lab.reboot()
    lab.boot()
    lab.run(until("systemctl -q is-active writer"), until("test \"$(xargs < /srv/db/starts)\" = 'start stop start'"))
    follow(as_root("Reboot"), lab.type)
    lab.expect_clean_shutdown()


def it_is_mounted_when_the_sites_start_late(lab):
    """The wait is longer than systemd's default limit for a device, which is shortened for that."""
    lab.run("echo DefaultDeviceTimeoutSec=15 >> /etc/systemd/system.conf")
    lab.reboot()
    for name in SERVERS:
        lab.stop(name)
    lab.boot()
    lab.run(until(f"test $(systemctl show -P NRestarts {UNIT}) -ge 3"),
            f"test ! -e {LINK}; test ! -e /srv/db/starts; systemctl is-active systemd-user-sessions")
    for name in SERVERS:
        lab.start(name)
    lab.run(until("test \"$(xargs < /srv/db/starts)\" = 'start stop start stop start'"),
            "systemctl is-active twinshore-attach-shutdown")
    lab.expect_clean_shutdown()
    lab.reboot()
    lab.boot()
    lab.run(until("systemctl -q is-active writer"))
    lab.expect_clean_shutdown()


def a_shutdown_without_sites_has_a_deadline(lab):
    """systemd would wait for the writer longer than the test does."""
    lab.run("systemctl restart twinshore-attach-shutdown",
            f"if journalctl -b -u {UNIT} | grep 'shutting down'; then exit 1; fi",
            "echo synced > /srv/db/last; sync /srv/db/last",
            "echo DefaultTimeoutStopSec=1h >> /etc/systemd/system.conf; systemctl daemon-reload",
            "echo unsynced > /srv/db/lost")  # without sites, it could wait for the journal
    for name in SERVERS:
        lab.stop(name)
    lab.reboot()
    for name in SERVERS:
        lab.start(name)
    lab.boot()
    lab.run(until("systemctl -q is-active writer"), "grep synced /srv/db/last",
            f"journalctl -b -1 -u {UNIT} | grep 'deadline of the shutdown'")


def a_link_follows_its_volume(lab):
    """udev is held up during the detach, which must wait for it."""
    logs, data = "/dev/twinshore/pg/logs", "/dev/twinshore/pg/my-data"
    lab.run("for v in logs my-data; do twinshore volume create pg/$v --size 16MiB; done",
            f"twinshore attach pg/logs; mkfs.ext4 -q {logs}; device=$(realpath {logs}); "
            "udevadm settle; udevadm control --stop-exec-queue; "
            "systemd-run --on-active=8 --timer-property=AccuracySec=1 udevadm control --start-exec-queue; "
            f"twinshore detach {logs}; "
            f"test ! -e {logs}; twinshore attach pg/my-data --device $device; test $(realpath {data}) = $device",
            f"twinshore --json attach pg/logs | grep {logs}; test $(realpath {logs}) != $(realpath {data})",
            f"mount -o _netdev {logs} /mnt; echo kept > /mnt/file")


def a_mounted_volume_is_handed_to_its_unit(lab):
    unit, drop_in = "twinshore-attach@pg:logs", "/etc/systemd/system/twinshore-attach@pg:logs.service.d"
    lab.run(f"mkdir {drop_in}; printf '[Service]\\nExecStartPre=/bin/false\\n' > {drop_in}/fail.conf",
            refused("twinshore attach pg/logs --at-boot", "cannot start"),
            f"sync /mnt/file; if systemctl is-enabled {unit}; then exit 1; fi",
            f"rm -r {drop_in}; systemctl daemon-reload",
            f"for n in 1 2; do twinshore attach pg/logs --at-boot; done; systemctl is-active {unit}",
            f"echo more >> /mnt/file; umount /mnt; e2fsck -fn /dev/twinshore/pg/logs; systemctl disable --now {unit}",
            "test ! -e /dev/twinshore/pg/logs")


def a_mistake_leaves_no_unit(lab):
    lab.run(refused("twinshore attach pg/typo --at-boot", "cannot attach pg/typo"),
            "test ! -e /etc/twinshore/attach/pg:typo.conf",
            "echo VOLUME=pg/my-data > /etc/twinshore/attach/own.conf",
            refused("twinshore attach pg/my-data --at-boot", "own.conf is already"))


def a_restart_recovers_from_a_rollback(lab):
    lab.run("systemctl stop writer; sync; twinshore snapshot create pg --name old; echo new > /srv/db/new; sync",
            "twinshore rollback pg@old --force", until("twinshore attached | grep 'pg/db *failed'"),
            f"umount /srv/db; systemctl restart {UNIT}; mount /srv/db; test -e /srv/db/last; test ! -e /srv/db/new")


def options_that_were_not_tried_do_not_reach_a_unit(lab):
    lab.run(refused("twinshore attach pg/db --at-boot --socket /run/db.sock", "other options"),
            refused("twinshore attach pg/db --at-boot --tls-certs /typo", "other options"),
            "grep -x 'OPTIONS=--device auto' /etc/twinshore/attach/pg:db.conf; twinshore attach pg/logs",
            refused("twinshore attach pg/logs --at-boot --site 10.0.0.1", "tls-certs /etc/twinshore/client"),
            "twinshore attached | grep 'pg/logs *served'")


def another_configuration_is_recorded(lab):
    lab.run("rm /etc/twinshore/client.yaml; twinshore snapshot create pg --name monday",
            "cd /root; twinshore --client-config client/client.yaml attach pg/db@monday --at-boot --timeout 1m",
            "systemctl restart twinshore-attach@pg:db@monday; test $(blockdev --getro /dev/twinshore/pg/db@monday) = 1")


SCENES = (the_tutorial_mounts_a_filesystem, it_stays_mounted_through_a_failover_and_back, it_returns_after_a_reboot,
          it_is_mounted_when_the_sites_start_late, a_shutdown_without_sites_has_a_deadline, a_link_follows_its_volume,
          a_mounted_volume_is_handed_to_its_unit, a_mistake_leaves_no_unit, a_restart_recovers_from_a_rollback,
          options_that_were_not_tried_do_not_reach_a_unit, another_configuration_is_recorded)


def run(build):
    kernel()
    base_system()
    if "--inside" not in sys.argv:
        os.execvp("unshare", ["unshare", "--net", sys.executable, *sys.argv, "--inside"])
    with tempfile.TemporaryDirectory(prefix="ts-boot-") as work, Lab(build, Path(work)) as lab:
        lab.prepare()
        play([(scene.__name__, lambda scene=scene: scene(lab)) for scene in SCENES])
    return len(SCENES)


if __name__ == "__main__":
    sys.exit(outcome(run, Path(sys.argv[1]).resolve()))
