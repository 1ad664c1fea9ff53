# SPDX-License-Identifier: Apache-2.0
"""The cgroups in which tests run systemd-nspawn."""
import contextlib
import os
import subprocess
from pathlib import Path

from cluster import wait_for


def own_cgroups():
    """This process's directories in the hierarchies that systemd uses, the unified one first."""
    own = Path("/proc/self/cgroup").read_text().split("0::/")[1].strip()
    return [Path(mount, own) for kind in (["-t", "cgroup2"], ["-t", "cgroup", "-O", "name=systemd"])
            for mount in subprocess.run(["findmnt", "-nfo", "TARGET", *kind], capture_output=True, text=True,
                                        check=False).stdout.split()]


def remove_cgroup(name):
    def is_gone():
        trees = [parent / name for parent in own_cgroups()]
        for directory, _, _ in (entry for tree in trees for entry in os.walk(tree, topdown=False)):
            with contextlib.suppress(OSError):
                os.rmdir(directory)
        return not any(tree.exists() for tree in trees)
    wait_for(f"the processes of {name} end", 60, is_gone)
