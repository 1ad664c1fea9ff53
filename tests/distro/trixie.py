# SPDX-License-Identifier: Apache-2.0
"""Debian 13 in two directories below BUILD/distro: `base`, a small system that can boot, and `builder`, a copy with
the build dependencies for amd64 and arm64.  They are made once with debootstrap, from this machine's mirror.
"""
import fcntl
import os
import re
import shutil
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path[:0] = [str(ROOT / "tests" / name) for name in ("process", "process/lib", "vm", "install")]
from install_test import copy_sources  # noqa: E402
from kernels import debian_mirror  # noqa: E402
from machine import Skipped, sh  # noqa: E402

BASE = "systemd,systemd-sysv,dbus,udev,kmod,e2fsprogs,procps,libnbd-bin"
ENV = {"PATH": "/usr/sbin:/usr/bin", "DEBIAN_FRONTEND": "noninteractive", "LC_ALL": "C.UTF-8"}
INSTALL = "apt-get -qy --no-install-recommends -o Dpkg::Options::=--force-unsafe-io"


def inside(root, script):
    """Runs a shell script there, with mounts that end with it."""
    enter = 'mount -t proc proc "$0/proc" && mount --rbind /dev "$0/dev" && exec chroot "$0" sh -ec "$1"'
    return sh(["unshare", "--mount", "sh", "-c", enter, str(root), script], env=ENV)


def mirror():
    if uri := debian_mirror():
        return uri
    raise Skipped("this machine has no Debian mirror")


def bootstrap(folder):
    base, builder = folder / "base", folder / "builder"
    for path in (base, builder):
        shutil.rmtree(path, ignore_errors=True)
    sh(["unshare", "--mount", "debootstrap", "--variant=minbase", f"--include={BASE}", "trixie", str(base), mirror()])
    for proxy in re.findall(r"^Acquire::https?::Proxy .*", sh(["apt-config", "dump"]), re.M):
        with open(base / "etc/apt/apt.conf.d/proxy", "a", encoding="utf-8") as f:
            print(proxy, file=f)
    inside(base, "apt-get -q update; apt-get clean")
    sh(["cp", "-a", str(base), str(builder)])
    inside(builder, f"dpkg --add-architecture arm64; apt-get -q update; {INSTALL} install gcc-aarch64-linux-gnu "
                    "libc6-dev-arm64-cross qemu-user")


def prepare(build):
    """Returns the folder.  Its builder has the current sources in /src/twinshore, and their dependencies."""
    if os.geteuid() != 0 or shutil.which("debootstrap") is None:
        raise Skipped("needs root and debootstrap")
    folder = Path(build).resolve() / "distro"  # BUILD/trixie is a blank system of the package tests
    folder.mkdir(exist_ok=True)
    with open(folder / "lock", "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (folder / "ready").exists():
            bootstrap(folder)
            (folder / "ready").touch()
        shutil.rmtree(folder / "builder/src", ignore_errors=True)
        copy_sources(folder / "builder/src/twinshore")
        inside(folder / "builder", f"cd /src/twinshore; {INSTALL} build-dep .")
    return folder


def build_packages(folder):
    """The paths of the packages."""
    inside(folder / "builder",
           "cd /src/twinshore; DEB_BUILD_OPTIONS=noautodbgsym dpkg-buildpackage --no-sign --build=binary")
    return sorted((folder / "builder/src").glob("*.deb"))
