# SPDX-License-Identifier: Apache-2.0
"""A root directory that stands in for RHEL 9, and a way to run the programs of any root under the cluster fixture.

glibc 2.34 is AlmaLinux's, from conda-forge's sysroot. The other libraries are conda-forge's builds of the oldest
releases that we support, so this libcurl uses OpenSSL 1.1. Only those in FROM_DEBIAN are Debian's.
"""
import fcntl
import re
import shlex
import shutil
import subprocess
from pathlib import Path

from machine import sh
from s3_server import CACHE

ENVIRONMENTS = {"old-system": "sysroot_linux-64=2.34 openssl=3.0 zstd=1.4.8 expat=2.4.7 gnutls=3.7 gmp libxml2",
                "old-libcurl": "libcurl=7.76.1"}
FROM_DEBIAN = ("libnbd.so.0", "libblkid.so.1", "libmount.so.1", "libselinux.so.1", "libpcre2-8.so.0")
LIBRARIES = ("libc.so.6", "libm.so.6", "libssl.so.3", "libcurl.so.4", "libzstd.so.1", "libexpat.so.1",
             "libgnutls.so.30", *FROM_DEBIAN)
PROGRAMS = ("usr/sbin/twinshored", "usr/sbin/twinshore-witness", "usr/bin/twinshore", "usr/bin/twinshore-protect",
            "usr/bin/twinshore-app")


def environment(name):
    CACHE.mkdir(parents=True, exist_ok=True)
    with open(CACHE / f"{name}.lock", "wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (CACHE / name / "complete").exists():
            shutil.rmtree(CACHE / name, ignore_errors=True)
            subprocess.run(["micromamba", "create", "-qy", "-p", CACHE / name, "--override-channels", "-c",
                            "conda-forge", *ENVIRONMENTS[name].split()], check=True, timeout=1200)
            (CACHE / name / "complete").touch()
    return CACHE / name


def old_system(root):
    system, curl = map(environment, ENVIRONMENTS)
    search = (system / "x86_64-conda-linux-gnu/sysroot/lib64", system / "lib", curl / "lib")
    for directory in "usr/lib64", "usr/bin", "etc", "run", "proc", "dev", "tmp", "var/tmp":
        (root / directory).mkdir(parents=True)
    for link in "lib64", "bin":
        (root / link).symlink_to(f"usr/{link}")
    shutil.copy(shutil.which("busybox"), root / "bin/sh")
    wanted = list(LIBRARIES)
    for name in wanted:
        places = [Path("/usr/lib/x86_64-linux-gnu")] if name in FROM_DEBIAN else search
        copy = shutil.copy(next(place / name for place in places if (place / name).exists()), root / "lib64")
        wanted += set(re.findall(r"\(NEEDED\).*\[(.*)\]", sh(["readelf", "--dynamic", copy]))) - set(wanted)
    return root


def launchers(root, to, shared, build):
    """A directory that Cluster accepts as a build. Its programs run in the root, and see the directory `shared`."""
    (root / shared.relative_to("/")).mkdir(parents=True, exist_ok=True)
    enter = "".join(f"mount --rbind {path} {root}{path} && " for path in ("/proc", "/dev", shared))
    for program in PROGRAMS:
        script = shlex.quote(f'{enter}exec chroot {root} /{program} "$@"')
        (to / program).parent.mkdir(parents=True, exist_ok=True)
        (to / program).write_text(f'#!/bin/sh\nexec unshare --mount sh -c {script} sh "$@"\n')
        (to / program).chmod(0o755)
    (to / "tests").symlink_to(build / "tests")
    return to
