# SPDX-License-Identifier: Apache-2.0
"""Programs that Debian lacks. Each is installed on first use, in a cache that all checkouts share."""
import fcntl
import os
import shutil
import subprocess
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
