#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""PostgreSQL on ext4 on an attached volume keeps every commit through alternating kills of the primary.

The volume is thin and 1 TiB large, and a snapshot is taken every 10 s. PostgreSQL runs in a guest, and pgbench runs on
the host without a pause or rate limit. After each kill the pair must return to sync under that load.
Finally the guest loses power, so that no cache can hide a lost write, and a new guest
recovers the database: it must hold exactly the transactions that pgbench saw committed.
"""
import argparse
import contextlib
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

from machine import Machine, Skipped, initramfs, kernel, outcome, put, sh  # also finds tests/process
from cluster import Cluster, Failed, die_with_parent, wait_for
from scenes import expect

UID = os.getuid() or 65534  # PostgreSQL refuses to run as root
SETTINGS = "listen_addresses='*'\nunix_socket_directories=''\ndynamic_shared_memory_type=sysv\njit=off\n" \
           "shared_buffers=16MB\nmin_wal_size=32MB\nmax_wal_size=64MB\n"
SNAPSHOT_EVERY_S, SNAPSHOTS_KEPT = 10, 12
BALANCES = {"history": "delta", "accounts": "abalance", "tellers": "tbalance", "branches": "bbalance"}


class Database:
    def __init__(self, cluster, programs, packages):
        self.c, self.programs, self.packages = cluster, programs, packages
        self.port = cluster.port + 30
        self.uri = f"postgresql://postgres@127.0.0.1:{self.port}/postgres?sslmode=disable"
        self.initrd = self._make_guest()

    def _make_guest(self):
        root = Path(self.c.dir, "root")
        for directory in ("bin", "etc", f".{self.programs}", f".{self.programs.parent}/lib", "usr/share/zoneinfo"):
            (root / directory).mkdir(parents=True)
        put(str(root), str(self.programs / "postgres"), f"..{self.programs}/postgres")
        zones = f"usr/share/postgresql/{self.programs.parent.name}/timezonesets"
        shutil.copytree(f"/{zones}", root / zones)
        (root / "etc/passwd").write_text(f"root:x:0:0::/:/bin/sh\npostgres:x:{UID}:{UID}::/:/bin/sh\n")
        return initramfs(self.packages, str(root), self.c.bin("twinshore"))

    def create(self):
        """initdb runs on the host, because it takes minutes under emulation."""
        image = os.path.join(self.c.dir, "image")
        with tempfile.TemporaryDirectory() as top:
            os.chown(top, UID, -1)
            data = Path(top, "data")
            sh([f"{self.programs}/initdb", "--no-sync", "--no-locale", "--data-checksums", "-U", "postgres", str(data)],
               user=UID, cwd=top)
            (data / "postgresql.conf").write_text(SETTINGS)
            (data / "pg_hba.conf").write_text("host all all 10.0.2.2/32 trust\n")
            sh(["mkfs.ext4", "-q", "-b", "4096", "-T", "largefile4", "-J", "size=64", "-d", top, image, "1T"])
        self.c.create("1TiB")
        sh(["nbdcopy", "--flush", "--destination-is-zero", image, self.c.uri("east")])

    @contextlib.contextmanager
    def running(self, verbose):
        """A guest that runs PostgreSQL and loses power at the end."""
        guest = Machine(self.packages, self.initrd, verbose, forward=f",hostfwd=tcp:127.0.0.1:{self.port}-:5432")
        try:
            guest.wait("up", 180)
            sites = [f"--site 10.0.2.2:{self.c.nbd_port(site)}" for site in self.c.sites]
            guest.do("attach", "pg/db --device /dev/nbd0", *sites)
            guest.do("run", "e2fsck -p -E journal_only /dev/nbd0; e2fsck -fn /dev/nbd0")
            guest.do("run", "mount -o noinit_itable /dev/nbd0 /mnt && rm -f /mnt/data/postmaster.pid")
            guest.do("run", f"su postgres -c '{self.programs}/postgres -D /mnt/data' &")
            guest.do("run", "until grep -qs ready /mnt/data/postmaster.pid; do sleep 1; done", seconds=300)
            yield
        finally:
            guest.end()

    def number(self, query):
        return int(sh([f"{self.programs}/psql", "-XAtc", query, self.uri], timeout=180))

    def commits(self):
        return self.number("select count(*) from pgbench_history")

    def wait_commits(self):
        target = self.commits() + 100
        wait_for("100 more commits", 180, lambda: self.commits() >= target)


class Snapshots(threading.Thread):
    """Takes a snapshot at a fixed interval at whichever site is primary, and deletes the oldest."""

    def __init__(self, cluster):
        super().__init__(daemon=True)
        self.c, self.stopped = cluster, threading.Event()
        self.kept, self.taken = [], 0

    def at_primary(self, *args):
        for site in self.c.sites:
            with contextlib.suppress(Failed, subprocess.TimeoutExpired):
                self.c.ctl(site, "snapshot", *args)
                return True
        return False  # a failover is in progress

    def run(self):
        while not self.stopped.wait(SNAPSHOT_EVERY_S):
            name = f"s{time.monotonic_ns()}"
            if self.at_primary("create", f"pg@{name}"):
                self.kept.append(name)
                self.taken += 1
            if len(self.kept) > SNAPSHOTS_KEPT:
                self.at_primary("delete", f"pg@{self.kept.pop(0)}")

    def finish(self):
        """Every snapshot that was acknowledged must have survived the kills, at both sites."""
        self.stopped.set()
        self.join()
        expect("snapshots were taken", self.kept)
        for site in self.c.sites:
            wait_for(f"{site} has the snapshots", 120, lambda site=site: set(self.kept) <= set(self.c.snapshots(site)))
        print(f"ok {self.taken} snapshots were taken, and both sites have the last {len(self.kept)}")


def kill_primaries(c, db, kills):
    for kill in range(kills):
        primary, other = c.sites[kill % 2], c.sites[1 - kill % 2]
        db.wait_commits()
        c.wait_state(primary, "in-sync", role="primary")
        c.kill(primary)
        c.wait_serving(other)
        db.wait_commits()
        began = time.monotonic()
        c.start(primary)
        c.wait_state(other, "in-sync", seconds=120, role="primary")
        print(f"ok kill {kill + 1}: {primary} is in sync {time.monotonic() - began:.1f} s after its start", flush=True)


def run_load(c, db, kills):
    """The number of transactions that pgbench saw committed."""
    sh([f"{db.programs}/pgbench", "--initialize", "--quiet", db.uri], timeout=600)
    with subprocess.Popen([f"{db.programs}/pgbench", "--no-vacuum", "--client=4", "--time=86400", db.uri], text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, preexec_fn=die_with_parent) as pgbench:
        try:
            snapshots = Snapshots(c)
            snapshots.start()
            kill_primaries(c, db, kills)
            snapshots.finish()
            pgbench.send_signal(signal.SIGALRM)  # ends the run as if its time were over
            report = pgbench.communicate(timeout=120)[0]
        finally:
            pgbench.kill()
    expect("no client saw an error", pgbench.returncode == 0, report)
    return int(re.search(r"actually processed: (\d+)", report)[1])


def run(args):
    server = max(Path("/usr/lib/postgresql").glob("*/bin/postgres"), default=None)
    if server is None:
        raise Skipped("PostgreSQL is not installed")
    with Cluster(args.build, size="2GiB", nbd_tcp=True, stores=1, tls=False) as c:
        db = Database(c, server.parent, kernel())
        db.create()
        with db.running(args.verbose):
            committed = run_load(c, db, args.kills)
        with db.running(args.verbose):
            found = db.commits()
            expect("every committed transaction is present", found == committed, f"{found} of {committed}")
            sums = {db.number(f"select sum({column}) from pgbench_{table}") for table, column in BALANCES.items()}
            expect("the balances agree", len(sums) == 1, sums)
        c.ctl(c.primary(), "verify", "pg", timeout=300)
        print(f"ok all {committed} committed transactions are present, and the replicas are identical")
        return args.kills + 2


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build")
    parser.add_argument("--kills", type=int, default=10)
    parser.add_argument("--verbose", action="store_true")
    sys.exit(outcome(run, parser.parse_args()))
