#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The daemon and twinshore cross-compile for arm64, and an emulated site replicates with an x86 one and takes over.

usage: arm64_test.py BUILD
"""
import shutil
import subprocess
import sys
from pathlib import Path

import trixie
from cases import Sites
from cluster import wait_for
from machine import outcome
from scenes import expect, play

CROSS = """[binaries]
c = ['clang-22', '--target=aarch64-linux-gnu']
ar = 'aarch64-linux-gnu-ar'
strip = 'aarch64-linux-gnu-strip'
pkg-config = 'aarch64-linux-gnu-pkg-config'
exe_wrapper = 'qemu-aarch64'
[host_machine]
system = 'linux'
cpu_family = 'aarch64'
cpu = 'aarch64'
endian = 'little'
"""
PROGRAMS = {"twinshored": "engine/daemon/node", "twinshore": "tools/cmd/ctl"}


def cross_compile(folder):
    """Returns a directory with scripts that run the arm64 programs under qemu-user."""
    builder, scripts = folder / "builder", folder / "arm64"
    (builder / "src/arm64.ini").write_text(CROSS)
    control = (builder / "src/twinshore/debian/control").read_text()
    fields = control.split("Build-Depends:")[1].split("Standards-Version")[0]
    libraries = [f"{word.rstrip(',')}:arm64" for word in fields.split() if word.rstrip(",").endswith("-dev")]
    # The two architectures of libpsl-dev disagree about a man page.
    trixie.inside(builder, f"{trixie.INSTALL} -o Dpkg::Options::=--force-overwrite install pkgconf:arm64 "
                           f"{' '.join(libraries)}; cd /src/twinshore; "
                           "meson setup /src/arm64 --cross-file /src/arm64.ini -Ddebug=false -Doptimization=1; "
                           "ninja -C /src/arm64 -j$(nproc) engine/daemon/node/twinshored tools/cmd/ctl/twinshore")
    shutil.rmtree(scripts, ignore_errors=True)
    scripts.mkdir()
    for name, directory in PROGRAMS.items():
        program = shutil.copy(builder / "src/arm64" / directory / name, scripts / f"{name}.elf")
        libdir = builder / "usr/lib/aarch64-linux-gnu"
        (scripts / name).write_text(f'#!/bin/sh\nexec {builder}/usr/bin/qemu-aarch64 {libdir}/ld-linux-aarch64.so.1 '
                                    f'--library-path {libdir} {program} "$@"\n')
        (scripts / name).chmod(0o755)
    return scripts


class Mixed(Sites):
    """West is the arm64 site.  Emulation is slow, so the timers are long."""

    def __init__(self, scripts):
        super().__init__(build=sys.argv[1], size="128MiB", tls=True,
                         timers="far, lease: 8s, peer_drop: 6s, disk_stall: 60s, suspend_max: 60s", stores=1)
        self.scripts, self.starting = scripts, None

    def start(self, m):
        self.starting = m
        super().start(m)
        self.starting = None

    def bin(self, name):
        return str(self.scripts / name) if self.starting == "west" else super().bin(name)


def replicate(c):
    expect("west runs under qemu-user", "qemu-aarch64" in Path(f"/proc/{c.procs['west'].pid}/cmdline").read_text())
    c.create("16MiB")
    c.do_io(c.in_sync(), "write -P 1 0 4M", "write -P 2 4608 512", "write -z 1M 1M")
    c.snapshot("east", "x86")


def fail_over(c):
    c.in_sync()
    c.kill("east")
    c.wait_serving("west", seconds=120)
    wait_for("west has the data", 120,
             lambda: c.try_io("west", "read -P 2 4608 512", "read -P 0 1M 1M", "read -P 1 2M 2M"))
    c.do_io("west", "read -P 1 2M 2M", volume="pg/db@x86")
    c.do_io("west", "write -P 3 8M 4M")


def fail_back(c):
    c.start("east")
    c.in_sync()
    c.ctl("west", "switchover", "pg", "--to", "east", timeout=120)
    c.do_io(c.in_sync(), "read -P 3 8M 4M")


def check_each_others_store(c):
    for site in ("west", "east"):
        c.stop(site)
    expect("x86 finds the arm64 store clean", c.checks_clean("west"))
    subprocess.run([c.scripts / "twinshore", "store", "check", c.path("east", "store")], check=True, timeout=600)


def run(build, scripts=None):
    stages = (replicate, fail_over, fail_back, check_each_others_store)
    with Mixed(scripts or cross_compile(trixie.prepare(build))) as c:
        play((stage.__name__, lambda stage=stage: stage(c)) for stage in stages)
    return len(stages)


if __name__ == "__main__":
    sys.exit(outcome(run, sys.argv[1]))
