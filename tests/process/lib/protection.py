# SPDX-License-Identifier: Apache-2.0
"""Sites with a hook directory and a backup target, for the tests of policies, backups and drills."""
import calendar
import contextlib
import hashlib
import os
import struct
import subprocess
import tempfile
import time
from pathlib import Path
from unittest import mock

import nbd

from cases import MIB, Sites
from cluster import BUILD, wait_for
from scenes import expect


class SteppedClock(contextlib.ExitStack):
    """The wall clock of all processes that are started within it."""

    def __init__(self, build=BUILD):
        super().__init__()
        self.build = build

    def __enter__(self):
        self.file = self.enter_context(tempfile.NamedTemporaryFile())
        self.set(0)
        library = os.environ.get("TS_CLOCK_LIBRARY") or Path(self.build, "tests/process/libclock_step.so").resolve()
        self.enter_context(mock.patch.dict(os.environ, LD_PRELOAD=str(library), TS_CLOCK_STEP=self.file.name))
        return self

    def set(self, offset):
        self.offset = int(offset)
        os.pwrite(self.file.fileno(), struct.pack("q", self.offset), 0)

    def move_to(self, utc):
        self.set(calendar.timegm(time.strptime(utc, "%Y-%m-%dT%H:%M")) - time.time())


class Protected(Sites):
    """With alone=True, east and west are unrelated standalone sites."""

    def __init__(self, alone=False, hook_timeout=None, **options):
        super().__init__(**options)
        self.alone = alone
        if alone:
            self.set_shape(self.sites, None)
            self.config.update({"sites": None, "replication.listen": None})
        self.root = Path(self.dir)
        self.key, self.repo, self.hooks, self.calls = (self.root / name for name in ("key", "repo", "hooks", "calls"))
        self.hooks.mkdir(0o755)
        self.calls.touch()
        if hook_timeout:
            self.config.update({"hooks.directory": str(self.hooks), "hooks.timeout": hook_timeout})

    def notes(self, site, *args):
        """What a command that succeeds prints to standard error."""
        return subprocess.run([self.bin("twinshore"), "--admin", self.path(site, "admin"), *args], capture_output=True,
                              text=True, timeout=120, check=True).stderr

    def hook(self, name, script=""):
        """Install a hook that logs each call before it runs the script."""
        draft = self.root / "draft"
        draft.write_text(f'#!/bin/sh\necho $TWINSHORE_SITE $1 $2 $TWINSHORE_RESULT >> {self.calls}\n{script}\n')
        draft.chmod(0o755)
        draft.rename(self.hooks / name)

    def called(self):
        return self.calls.read_text().splitlines()

    def wait_call(self, line, times=1):
        wait_for(f"the hook call '{line}'", 60, lambda: self.called().count(line) >= times)

    def add_target(self, site, *location):
        self.ctl(site, "backup", "target", "add", "t", *(location or [str(self.repo)]), "--key-file", str(self.key),
                 "--generate-key", "--replace")

    def backups(self, site, group="pg"):
        return [b["name"] for b in self.ctl(site, "backup", "list", group, "--target", "t")["backups"]]

    def back_up(self, name, site="east"):
        self.snapshot(site, name)
        return self.ctl(site, "backup", "create", f"pg@{name}", timeout=120)

    def force_failover(self, old, new):
        """From a degraded primary to its peer, which is down and lacks the newest writes."""
        self.kill(old)
        self.start(new)
        self.wait_state(new, "blocked")
        wait_for("the forced failover", 60, lambda: self.run(new, "failover", "pg", "--to", new, "--fenced", old,
                                                             "--accept-loss", "unknown")[0] == 0)
        self.wait_state(new, "degraded", role="primary")

    def groups(self, site):
        return [g["name"] for g in self.ctl(site, "status")["groups"]]

    def wait_task(self, site, kind, state, error=""):
        def find():
            tasks = (self.group(site) or {}).get("protection", [])
            return next((t for t in tasks if (t["kind"], t["state"]) == (kind, state) and error in t["error"]), None)
        return wait_for(f"{site} shows the {kind} as {state} {error}", 60, find)

    def spawn(self, site, *args):
        return subprocess.Popen([self.bin("twinshore"), "--admin", self.path(site, "admin"), *args],
                                stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def agent(self, site):
        """The process ID of the daemon's child, or None."""
        found = subprocess.run(["pgrep", "-P", str(self.procs[site].pid)], capture_output=True, check=False).stdout
        return int(found) if found else None

    @contextlib.contextmanager
    def volume(self, site, name="pg/db"):
        handle = nbd.NBD()
        handle.add_meta_context("base:allocation")
        handle.connect_uri(self.uri(site, name))
        yield handle
        handle.shutdown()

    def write(self, site, data, offset=0, volume="pg/db"):
        with self.volume(site, volume) as v:
            v.pwrite(data, offset)
        self.await_release(site, volume)

    def content(self, site, group="pg"):
        """The size and a hash of each volume.  Of a large one, only the ends and 256 GiB boundary are read."""
        found = {}
        for volume in self.group(site, group)["volumes"]:
            size, digest = volume["size"], hashlib.sha256()
            offsets = range(0, size, MIB) if size < 1 << 30 else (0, (1 << 38) - MIB // 2, size - MIB)
            with self.volume(site, f"{group}/{volume['name']}") as v:
                for offset in offsets:
                    digest.update(v.pread(min(MIB, size - offset), offset))
            found[volume["name"]] = size, digest.hexdigest()
        return found

    def expect_restore(self, point, content, site="west"):
        result = self.ctl(site, "backup", "restore", point, "--as", "copy", timeout=120)
        expect(f"{point} has its content", self.content(site, "copy") == content)
        self.write(site, bytes(4096), volume="copy/db")
        self.ctl(site, "group", "delete", "copy", "--purge", "--force")
        return result


def is_running(pid):
    try:
        return Path(f"/proc/{pid}/stat").read_text().rsplit(") ", 1)[1][0] != "Z"
    except OSError:
        return False
