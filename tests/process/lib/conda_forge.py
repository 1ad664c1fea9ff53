# SPDX-License-Identifier: Apache-2.0
"""Programs that Debian lacks. Each is installed on first use, in a cache that all checkouts share."""
import contextlib
import fcntl
import os
import shutil
import subprocess
import sys
import unittest
from pathlib import Path

CACHE = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache")) / "twinshore"


def skip(needs):
    raise unittest.SkipTest(f"needs {needs}")


def find_program(program, package, directory):
    """The program, installed from conda-forge if necessary.  Without micromamba, the test is skipped."""
    prefix = CACHE / directory
    CACHE.mkdir(parents=True, exist_ok=True)
    with open(f"{prefix}.lock", "wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        found = shutil.which(program) or shutil.which(prefix / "bin" / program)
        if not found and not shutil.which("micromamba") and os.environ.get("CI") != "true":
            skip(f"{program} or micromamba")
        if not found:
            subprocess.run(["micromamba", "create", "-qy", "-p", prefix, "--override-channels", "-c", "conda-forge",
                            package], check=True, timeout=600)
    return found or prefix / "bin" / program


def openssl_libraries(release):
    """For LD_LIBRARY_PATH: a directory with only the libssl and libcrypto of that release, such as "3.5"."""
    prefix = CACHE / f"openssl-{release}"
    find_program(str(prefix / "bin/openssl"), f"openssl={release}", prefix.name)
    (prefix / "only").mkdir(exist_ok=True)
    for name in "libssl.so.3", "libcrypto.so.3":
        with contextlib.suppress(FileExistsError):
            (prefix / "only" / name).symlink_to(f"../lib/{name}")
    return str(prefix / "only")


def openssl_version(libraries=""):
    """What a program gets with that LD_LIBRARY_PATH, such as "3.5.4"."""
    script = ("import ctypes; get = ctypes.CDLL('libcrypto.so.3').OpenSSL_version; get.restype = ctypes.c_char_p; "
              "print(get(0).decode().split()[1])")
    env = {**os.environ, "LD_LIBRARY_PATH": libraries} if libraries else None
    return subprocess.check_output([sys.executable, "-c", script], env=env, text=True).strip()
