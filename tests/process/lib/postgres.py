# SPDX-License-Identifier: Apache-2.0
"""PostgreSQL on the kernel's ext4 on a volume. This needs root, FUSE and loop devices."""
import contextlib
import shutil
import subprocess
from pathlib import Path

import pytest

from cluster import die_with_parent, wait_for
from marks import needs_root

PROGRAMS = max(Path("/usr/lib/postgresql").glob("*/bin"), default=None)
NEEDS_POSTGRESQL = [needs_root("/dev/fuse", "/dev/loop-control"),
                    pytest.mark.skipif(not PROGRAMS, reason="needs PostgreSQL")]


class Database(contextlib.ExitStack):
    """PostgreSQL on ext4 on a volume of east.  It listens only on a socket in the test's directory."""

    def __init__(self, sites):
        super().__init__()
        self.sites = sites
        self.fuse, self.mount, self.sockets = (Path(sites.dir, name) for name in ("fuse", "mnt", "sockets"))
        for directory in self.fuse, self.mount, self.sockets:
            directory.mkdir(exist_ok=True)
        Path(sites.dir).chmod(0o711)
        shutil.chown(self.sockets, "postgres")
        self.options = {"user": "postgres", "cwd": "/",
                        "env": {"PGHOST": str(self.sockets), "PGDATA": f"{self.mount}/data"}}

    def run(self, program, *args):
        return self.sites.sh([str(PROGRAMS / program), *args], timeout=300, **self.options).strip()

    def sql(self, query):
        return self.run("psql", "-XAtc", query)

    def commits(self):
        return int(self.sql("select count(*) from pgbench_history"))

    def attach(self, volume, new):
        disk = self.fuse / "disk"
        fuse = self.enter_context(subprocess.Popen(["nbdfuse", disk, self.sites.uri("east", volume)],
                                                   preexec_fn=die_with_parent))
        self.callback(fuse.terminate)
        wait_for("the volume is attached", 60, disk.exists)
        if new:
            self.sites.sh(["mkfs.ext4", "-q", "-b", "4096", str(disk)])
        self.was_clean = "needs_recovery" not in self.sites.sh(["dumpe2fs", "-h", str(disk)])
        self.sites.sh(["mount", "-o", "loop", str(disk), str(self.mount)])
        self.callback(subprocess.run, ["umount", self.mount])
        # Another test's `ip netns exec` can inherit the mount, and umount alone then leaves the filesystem dirty.
        self.callback(subprocess.run, ["mount", "-o", "remount,ro", self.mount])

    def start(self, volume, new=False, stop_mode="immediate"):
        self.attach(volume, new)
        if new:
            shutil.chown(self.mount, "postgres")
            self.run("initdb", "--data-checksums")
        (self.mount / "data/postmaster.pid").unlink(missing_ok=True)
        self.run("pg_ctl", "start", "-l", f"{self.sockets}/log", "-o", f"-h '' -k {self.sockets}")
        self.callback(self.run, "pg_ctl", "stop", "-m", stop_mode)
        self.callback(subprocess.run, ["fsfreeze", "--unfreeze", self.mount], stderr=subprocess.DEVNULL)

    def start_load(self):
        self.run("pgbench", "-iqs", "2")
        load = self.enter_context(subprocess.Popen([PROGRAMS / "pgbench", "-nc", "4", "-T", "900"], **self.options))
        self.callback(load.kill)
        wait_for("transactions commit", 60, self.commits)
