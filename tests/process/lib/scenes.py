# SPDX-License-Identifier: Apache-2.0
"""What tests of a cluster share: facts that are counted, commands that must end in some way, volumes as files, writers, scenes in a row."""
import filecmp
import json
import os
import subprocess
import time

from cluster import Failed, die_with_parent, expect, wait_for
from starvation import stretch

RATE = 100  # writes per second, 2.5 MB: light load
SOME = 4096  # bytes of a writer's record: 40 writes, more than are on their way at a time


def expect_timing(fact, ok, detail=""):
    """A limit in real time, which holds only on an idle machine: enforced by the timing step of tools/test --full."""
    if os.environ.get("TS_TIMING") == "1":
        expect(fact, ok, detail)


def unless_sampled(*cases):
    """Slow cases, which run everywhere except in tools/test without --full."""
    return () if os.environ.get("TS_FULL") == "0" else cases


class Checks:
    def __init__(self, cluster):
        self.c, self.checks, self.files = cluster, 0, 0

    def check(self, fact, ok, detail=""):
        self.checks += 1
        expect(fact, ok, detail)

    def ctl(self, site, *args, want=0):
        """The JSON document of a command whose exit code must be `want`."""
        p = subprocess.run([self.c.bin("twinshore"), "--admin", self.c.path(site, "admin"), "--json", *args],
                           capture_output=True, text=True, timeout=stretch(90), check=False)
        self.check(f"exit code of {' '.join(args)} at {site}", p.returncode == want,
                   f"{p.returncode}, not {want}: {p.stdout} {p.stderr}")
        return json.loads(p.stdout)

    def refused(self, site, *args, want=1):
        """The error of a command that must fail."""
        return self.ctl(site, *args, want=want)["error"]

    def path(self, name):
        return os.path.join(self.c.dir, name)

    def new_file(self):
        self.files += 1
        return self.path(f"file{self.files}")

    def fill(self, site, image, volume="pg/db"):
        self.c.sh(["nbdcopy", "--flush", image, self.c.uri(site, volume)], timeout=120)
        self.c.await_release(site, volume)

    def read(self, site, volume="pg/db"):
        """A new file with what is in the volume."""
        to = self.new_file()
        self.c.sh(["nbdcopy", self.c.uri(site, volume), to], timeout=120)
        return to

    def same(self, fact, site, volume, image):
        got = self.read(site, volume)
        self.check(fact, filecmp.cmp(got, image, shallow=False), f"{volume} at {site}")
        os.unlink(got)


class Writes:
    """What a cluster's volume pg/db was written and has acknowledged, and whether it is there."""

    expect = staticmethod(expect)

    def __init__(self, cluster, writer):
        self.c, self.writer = cluster, writer
        self.record = os.path.join(cluster.dir, "record")
        self.runs, self.issued = 0, 0

    def record_bytes(self):
        return os.path.getsize(self.record) if os.path.exists(self.record) else 0

    def _verify(self, site):
        return subprocess.run([self.writer, "verify", "--record", self.record, self.c.uri(site)],
                              capture_output=True, text=True, check=False)

    def verify(self, site):
        """While nobody writes."""
        r = self._verify(site)
        if r.returncode != 0:
            raise Failed(f"verify at {site}: {r.stdout} {r.stderr}")

    def lost(self, site):
        """How many sectors lack what was acknowledged; while nobody writes."""
        r = self._verify(site)
        if not r.stdout:
            raise Failed(f"verify at {site}: {r.stderr}")
        return json.loads(r.stdout)["sectors_wrong"]

    def sides(self):
        primary = wait_for("a primary", 60, self.c.primary)
        return primary, "west" if primary == "east" else "east"

    def is_in_sync(self, site):
        g = self.c.group(site) if site else None
        return g and g["role"] == "primary" and g["state"] == "in-sync"

    def wait_in_sync(self, seconds=180):
        """The primary, which says in-sync."""
        def check():
            site = self.c.primary()
            return site if self.is_in_sync(site) else None
        return wait_for("a primary, in-sync", seconds, check)

    def in_sync(self):
        """Also, everything acknowledged is there."""
        site = self.wait_in_sync()
        self.verify(site)
        return site

    def in_sync_under(self, w):
        """The same while w writes, which ends then: the primary, and the writer's report."""
        self.wait_in_sync()
        report = w.join()
        return self.in_sync(), report


class Writer:
    """ack_writer in the background, which follows the primary; join() ends it and gives its report."""

    def __init__(self, writes, primary, rate=RATE):
        self.writes = writes
        other = "west" if primary == "east" else "east"
        writes.runs += 1
        self.p = subprocess.Popen(
            [writes.writer, "write", "--record", writes.record, "--seconds", "900", "--seed", str(writes.runs),
             "--first", str(writes.issued), "--rate", str(rate), "--window-mib", "16",
             writes.c.uri(primary), writes.c.uri(other)], stdout=subprocess.PIPE, text=True, preexec_fn=die_with_parent)
        self.some()

    def some(self, times=1):
        """Some load from now: it has been acknowledged."""
        size = self.writes.record_bytes() + times * SOME
        wait_for("the writer writes", 90, lambda: self.writes.record_bytes() >= size or self.p.poll() is not None)

    def join(self):
        """Something that is written from now on is acknowledged."""
        self.p.terminate()
        out, _ = self.p.communicate(timeout=stretch(120))
        if self.p.returncode != 0:
            raise Failed(f"the writer ended with {self.p.returncode}")
        report = json.loads(out)
        self.writes.issued = report["issued"]
        return report


def play(scenes):
    """Pairs of a name and a function that may return what is to be said of it."""
    for name, act in scenes:
        began = time.monotonic()
        try:
            said = act()
        except (Failed, subprocess.SubprocessError) as e:
            raise Failed(f"{name}: {e}") from e
        print(f"ok {name}: {f'{said} ' if said else ''}({time.monotonic() - began:.1f} s)", flush=True)


def count(*parts):
    """Run every part of a program, also after a failure; returns the exit status."""
    failed = 0
    for part in parts:
        try:
            part()
        except (Failed, subprocess.TimeoutExpired) as e:
            failed += 1
            print(f"FAILED: {e}")
    print(f"{len(parts) - failed} passed, {failed} failed, 0 skipped")
    return 1 if failed else 0
