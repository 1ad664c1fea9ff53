#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The packages build on Debian 13, and the manual's procedures work with them under its systemd, in a guest.

usage: systemd_test.py BUILD [--verbose]
"""
import re
import shutil
import sys
import tempfile
from pathlib import Path

import trixie
from machine import Machine, initramfs, kernel, outcome, sh
from scenes import play

HERE = Path(__file__).resolve().parent
CONSOLE = """[Service]
ExecStart=/usr/local/bin/boot console
StandardInput=tty-force
TTYPath=/dev/ttyS0
[Install]
WantedBy=multi-user.target
"""
CONFIG = "/etc/twinshore/twinshored.yaml"
PID = "$(systemctl show -P MainPID twinshored)"
SAME_PROCESS = f"test {PID} = $(cat /run/pid)"
RELOAD = "systemctl reload twinshored"
LOADS = "$(journalctl -u twinshore-witness | grep -c 'loaded the certificates')"
IO_FLUSHER = 0x180000  # PF_MEMALLOC_NOIO and PF_LOCAL_THROTTLE, in field 9 of /proc/PID/stat


def until(condition):
    return f"tries=0; until {condition}; do test $((tries += 1)) -lt 30; sleep 1; done"


def with_stores(*paths):
    return (f"sed -i 's|^stores*:.*|stores: [{', '.join(paths)}]|' {CONFIG}; {RELOAD}; {SAME_PROCESS}; "
            + until(f"test $(twinshore status | grep -c '^  store .*  ok, ') = {len(paths)}"))


SCENES = {
    "installing starts nothing": ["dpkg -i /root/*.deb", "if pgrep twinshore; then exit 1; fi"],
    "a standalone site starts on a device, with the drop-in of 0.3.1": [
        f"printf 'site: east\\nstore: /dev/vdb\\nmemory: 64MiB\\ntimers: {{disk_stall: 300s}}\\n' > {CONFIG}",
        "twinshore store format /dev/vdb; twinshored --check >/dev/null",
        "mkdir /etc/systemd/system/twinshored.service.d; printf '[Service]\\nDeviceAllow=/dev/vdb rw\\n' > "
        "/etc/systemd/system/twinshored.service.d/store.conf",
        f"systemctl daemon-reload; systemctl enable --now twinshored; echo {PID} > /run/pid; "
        f"test $(ps -o user:9= {PID}) = twinshore",
        "twinshore group create pg; twinshore volume create pg/db --size 512MiB",
        "nbdinfo --size 'nbd+unix:///pg/db?socket=/run/twinshore/nbd.sock'"],
    "the reload of a bad file fails, with priority err": [
        f"echo 'memroy: 1' >> {CONFIG}; if {RELOAD}; then exit 1; fi; {SAME_PROCESS}",
        until("journalctl -u twinshored -p err | grep 'cannot reload.*memroy'"),
        "if journalctl -u twinshored -p warning | grep 'is serving'; then exit 1; fi",
        f"sed -i /memroy/d {CONFIG}; {RELOAD}"],
    "the daemon is an I/O flusher, but the agent is not and has no capability": [
        f"echo 'hooks: {{directory: /usr/share/twinshore/hooks}}' >> {CONFIG}; {RELOAD}; " + until(f"pgrep -P {PID}"),
        f"test $(for f in $(cut -d' ' -f9 /proc/{PID}/task/*/stat); do echo $((f & {IO_FLUSHER})); done | "
        f"grep -vxc {IO_FLUSHER}) = 1",
        f"test $(($(cut -d' ' -f9 /proc/{PID}/stat) & {IO_FLUSHER})) = {IO_FLUSHER}; "
        f"grep -x 'CapEff:.0*' /proc/{PID}/status",
        f"agent=/proc/$(pgrep -P {PID}); test $(($(cut -d' ' -f9 $agent/stat) & {IO_FLUSHER})) = 0; "
        "grep -x 'CapPrm:.0*' $agent/status"],
    "a filesystem on the daemon's host survives memory pressure": [
        "twinshore attach pg/db --device /dev/nbd0; mkfs.ext4 -q -E nodiscard /dev/nbd0; mkdir /data; "
        "mount /dev/nbd0 /data",
        "mkdir /ballast; mount -t tmpfs -o size=100% ballast /ballast; sync; echo 3 > /proc/sys/vm/drop_caches",
        "fallocate -l $(($(awk '/^MemAvailable/ {print $2}' /proc/meminfo) - 90000))k /ballast/file",
        "sysctl -q vm.dirty_ratio=90 vm.dirty_background_ratio=80; grep '^pgscan_' /proc/vmstat > /run/scanned",
        "head -c 1M /dev/urandom > /run/block; for n in 1 2; do (for i in $(seq 100); do cat /run/block; "
        "done > /data/$n) & done; wait; sync",
        "if grep '^pgscan_' /proc/vmstat | cmp -s - /run/scanned; then exit 1; fi; umount /ballast /data; "
        "e2fsck -fn /dev/nbd0",
        "mount /dev/nbd0 /data; for i in $(seq 100); do cat /run/block; done | cmp - /data/1; cmp /data/1 /data/2",
        f"umount /data; twinshore detach /dev/nbd0; {SAME_PROCESS}; if dmesg | grep -E 'blocked for more|oom-kill'; "
        "then exit 1; fi"],
    "a reload adds a drive, and files that root has formatted": [
        "twinshore store format /dev/vdc", with_stores("/dev/vdc", "/dev/vdb"),
        "mkdir /srv/disk; for f in /srv/disk/store /var/lib/twinshore/store; "
        "do twinshore store format $f --size 64MiB; done",
        with_stores("/dev/vdc", "/dev/vdb", "/srv/disk/store", "/var/lib/twinshore/store")],
    "a path that is no store keeps its owner": [
        f"touch /srv/other; sed -i 's|^stores: .|&/srv/other, |' {CONFIG}; if {RELOAD}; then exit 1; fi",
        f"test $(stat -c %U /srv/other) = root; sed -i 's|/srv/other, ||' {CONFIG}; {RELOAD}"],
    "uninstalling keeps the data, and a new installation serves it": [
        "apt-get -qy purge twinshore twinshore-client; if pgrep twinshore; then exit 1; fi",
        f"test -s {CONFIG}; test -s /var/lib/twinshore/store; test -z \"$(find /etc/systemd -xtype l -name 'twin*')\"",
        "dpkg -i /root/*.deb; systemctl enable --now twinshored",
        until("twinshore attach pg/db --device /dev/nbd0"),
        "mount /dev/nbd0 /data; for i in $(seq 100); do cat /run/block; done | cmp - /data/1",
        "umount /data; twinshore detach /dev/nbd0"],
    "the scripts of init start a site and a witness": [
        "systemctl stop twinshored; systemctl revert twinshored; rm -r /etc/twinshore/* /var/lib/twinshore/*",
        "cd /root; "
        "twinshore init cluster --site east=127.0.0.1 --site west=127.0.0.2 --witness 127.0.0.3 --store /dev/vdd",
        "cd /root/cluster; echo 'memory: 64MiB' >> east/twinshored.yaml; sh witness/install.sh; sh east/install.sh",
        "test -z \"$(systemctl show -P DeviceAllow twinshored)\"; systemctl reload twinshored twinshore-witness"],
    "renewed certificates are loaded": [
        "cd /root/cluster; twinshore pki renew ca witness",
        f"before={LOADS}; cp /root/cluster/ca/witness.pem /root/cluster/ca/witness.key /etc/twinshore; "
        + until(f"test {LOADS} -gt $before")],
    "an upgrade keeps the services running, and a purge stops them": [
        f"echo {PID} > /run/pid; dpkg -i /root/twinshore_*.deb; {SAME_PROCESS}",
        "apt-get -qy purge twinshore twinshore-client; if pgrep twinshore; then exit 1; fi"],
}


def root_disk(folder, packages, work):
    """The base system with the packages in /root, and only their dependencies installed."""
    root = work / "root"
    sh(["cp", "-a", str(folder / "base"), str(root)])
    needed = []
    for package in packages:
        shutil.copy(package, root / "root")
        needed += [d for d in sh(["dpkg-deb", "--field", str(package), "Depends"]).strip().split(", ")
                   if "twinshore" not in d]
    trixie.inside(root, f"{trixie.INSTALL} satisfy '{', '.join(needed)}'; apt-get clean; rm -r /var/lib/apt/lists/*")
    shutil.copy(HERE / "boot", root / "usr/local/bin")
    (root / "etc/systemd/system/console.service").write_text(CONSOLE)
    trixie.inside(root, "systemctl enable console; systemctl mask serial-getty@ttyS0 getty@tty1 getty-static")
    sh(["mkfs.ext4", "-q", "-d", str(root), str(work / "vda"), "1G"])


def run(build, folder=None, packages=None):
    folder = folder or trixie.prepare(build)
    packages = [p for p in packages or trixie.build_packages(folder) if re.match(r"twinshore(-client)?_", p.name)]
    linux = kernel()
    with tempfile.TemporaryDirectory(prefix="ts-distro-") as directory:
        work = Path(directory)
        root_disk(folder, packages, work)
        sh(["truncate", "--size=1G", *(str(work / name) for name in ("vdb", "vdc", "vdd"))])
        drives = [word for name in ("vda", "vdb", "vdc", "vdd")
                  for word in ("-drive", f"file={work / name},if=virtio,format=raw,cache=unsafe")]
        initrd = initramfs(linux, str(work / "initrd"), shutil.which("busybox"), init=HERE / "boot")
        machine = Machine(linux, initrd, "--verbose" in sys.argv, ["-m", "512", *drives], forward=",restrict=on")
        try:
            machine.wait("up", 900)
            play((name, lambda commands=commands: [machine.do("run", c, seconds=900) for c in commands] and None)
                 for name, commands in SCENES.items())
        finally:
            machine.end()
    return len(SCENES)


if __name__ == "__main__":
    sys.exit(outcome(run, sys.argv[1]))
