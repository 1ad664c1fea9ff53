# SPDX-License-Identifier: Apache-2.0
"""Real ext4 with PostgreSQL goes through each kind of copy.

Each round runs transactions and extends a fragmented file, which rewrites pg_control, the superblock and an extent
block without changing their CRC32C. Every copy must have the original bytes, and pass e2fsck and pg_checksums.
"""
import filecmp
import os

import pytest

from cluster import wait_for
from marks import full
from postgres import NEEDS_POSTGRESQL, PROGRAMS, Database

pytestmark = NEEDS_POSTGRESQL


class Rounds:
    def __init__(self, c, directory):
        self.c, self.directory, self.count = c, directory, 0

    def change(self, name, snapshot=True):
        """Run a round, and keep the resulting image under this name."""
        with Database(self.c) as db:
            db.start("pg/db", new=self.count == 0, stop_mode="fast")
            db.sql("create table if not exists t as select n, 0 as v from generate_series(1, 5000) n")
            db.sql("update t set v = v + 1 where n % 7 = 0")
            with open(db.mount / "fragments", "ab", buffering=0) as file:
                for _ in range(12):
                    file.truncate(file.seek(0, os.SEEK_END) + 4096)
                    file.write(os.urandom(4096))
        self.count += 1
        self.c.sh(["nbdcopy", self.c.uri("east"), str(self.directory / name)])
        if snapshot:
            self.c.snapshot("east", name)

    def check(self, name, site, volume=None, c=None):
        c, volume = c or self.c, volume or f"pg/db@{name}"
        copy, mount = str(self.directory / "copy"), self.directory / "mount"
        wait_for(f"{site} has {volume}", 120, lambda: c.try_io(site, "read 0 4k", volume=volume))
        c.sh(["nbdcopy", c.uri(site, volume), copy])
        c.sh(["e2fsck", "-fn", copy])
        assert filecmp.cmp(self.directory / name, copy, shallow=False), f"{volume} differs at {site}"
        mount.mkdir(exist_ok=True)
        c.sh(["mount", "-o", "loop,ro", copy, str(mount)])
        try:
            c.sh([str(PROGRAMS / "pg_checksums"), "--check", str(mount / "data")])
        finally:
            c.sh(["umount", str(mount)])

    def check_everywhere(self, name):
        for site in self.c.sites:
            self.check(name, site)


def replicate(c, rounds):
    rounds.change("backfilled")
    c.ctl("east", "group", "set", "pg", "--sync", "west", "--async", "south")
    c.wait_state("east", "in-sync", 120)
    rounds.check_everywhere("backfilled")
    assert c.sent("east")["base"] > 0

    c.stop("south")
    rounds.change("journal")  # west streams onto its full copy, and south catches up
    c.start("south")
    rounds.check_everywhere("journal")


def compare_and_ship(c, rounds):
    c.ctl("east", "group", "set", "pg", "--async", "south", "--mode", "snapshot", "--every", "2s")
    c.stop("west")
    rounds.change("compared", snapshot=False)
    c.ctl("east", "volume", "create", "pg/filler", "--size", "4MiB")
    c.do_io("east", *["write -P 1 0 4M"] * 20, volume="pg/filler")  # more than the journal holds
    before = c.sent("east")["compare"]
    c.start("west")
    c.wait_state("east", "in-sync", 120)
    assert c.sent("east")["compare"] > before
    c.snapshot("east", "compared")
    wait_for("south has a later snapshot", 120,
             lambda: c.group("south")["commit_lsn"] >= c.snapshots("east")["compared"]["lsn"])
    assert c.sent("east")["ship"] > 0
    c.ctl("east", "group", "set", "pg", "--async", "south", "--mode", "stream")
    wait_for("south streams", 120, lambda: all(p["state"] == "streaming" for p in c.group("east")["peers"]))
    c.snapshot("east", "shipped")
    for site in c.sites:
        rounds.check("compared", site, "pg/db@shipped")


def copy_within_sites(c, rounds):
    other_store = next(path for path in c.store_paths("west") if path != c.store_of("west"))
    c.ctl("west", "group", "move", "pg", "--store", other_store, "--wait", timeout=120)
    c.wait_state("east", "in-sync", 120)
    rounds.check("compared", "west")
    c.ctl("east", "volume", "clone", "pg/db@backfilled", "pg/clone")
    c.snapshot("east", "cloned")
    for site in c.sites:
        rounds.check("backfilled", site, "pg/clone@cloned")
    c.ctl("east", "rollback", "pg@journal")
    c.snapshot("east", "reverted")
    for site in c.sites:
        rounds.check("journal", site, "pg/db@reverted")


def recover_a_point_in_time(c, rounds):
    c.ctl("east", "group", "set", "pg", "--history", "1h")
    wait_for("the history begins", 60, lambda: c.group("east").get("history_earliest"))
    rounds.change("recovered", snapshot=False)
    lsn = c.group("east")["commit_lsn"]
    rounds.change("mistake", snapshot=False)
    c.ctl("east", "snapshot", "create", "pg", "--name", "recovered", "--at", str(lsn), timeout=120)
    rounds.check_everywhere("recovered")


def export_and_restore(c, rounds, other):
    for site in c, other:
        site.ctl("east", "backup", "target", "add", "t", str(rounds.directory / "repository"), "--key-file",
                 str(rounds.directory / "key"), "--generate-key")
    for name, since in ("journal", ()), ("compared", ("--since", "journal")):
        archive = str(rounds.directory / f"{name}.archive")
        c.ctl("east", "snapshot", "export", f"pg@{name}", archive, *since, timeout=120)
        other.ctl("east", "snapshot", "import", archive, timeout=120)
        c.ctl("east", "backup", "create", f"pg@{name}", timeout=120)
    rounds.check("compared", "east", c=other)
    other.ctl("east", "backup", "restore", "pg@compared", "--as", "restored", timeout=120)
    rounds.check("compared", "east", "restored/db", c=other)


@pytest.mark.parametrize("first,second", [("crc32c", "xxh3"), full("xxh3", "xxh3"), full("crc32c", "crc32c")])
def test_postgresql_is_intact_after_each_kind_of_copy(cluster, tmp_path, first, second):
    c = cluster(south="distant", size="512MiB", config={"journal_max": "64MiB"}, crc32c=first == "crc32c")
    rounds = Rounds(c, tmp_path)
    wait_for("a group can be created", 60, lambda: c.run("east", "group", "create", "pg", "--copies", "off")[0] == 0)
    assert c.wait_serving("east")["checksum"] == first
    c.ctl("east", "volume", "create", "pg/db", "--size", "96MiB", "--block-size", "512")
    replicate(c, rounds)
    c.crc32c = second == "crc32c"
    for site in c.sites:
        c.restart(site)
        primary = c.in_sync()
    c.ctl(primary, "switchover", "pg", "--to", "east")
    wait_for(f"the group uses {second}", 60, lambda: c.group("east")["checksum"] == second)
    compare_and_ship(c, rounds)
    export_and_restore(c, rounds, cluster(sites=("east",)))
    copy_within_sites(c, rounds)
    recover_a_point_in_time(c, rounds)
    c.ctl("east", "verify", "pg@reverted")
    for site in c.sites:
        assert c.ctl(site, "scrub", "pg", timeout=120)["bad"] == 0
