# SPDX-License-Identifier: Apache-2.0
"""A replica that is built by a resync shares the blocks of clones as its source does."""
import random

import pytest

from advice import follow
from cases import MIB, Sites
from cluster import wait_for
from scenes import expect
from volume_data import volume_data

IMAGE_MIB = 32


class Pair(Sites):
    """A primary, east, with an image in pg/db, and an equal asynchronous site, south."""

    def __init__(self):
        super().__init__(size="256MiB", south="pair", stores=1, tls=False)
        self.random = random.Random(28)

    def write(self, volume, offset, size):
        source = self.path("east", "data")
        with open(source, "wb") as file:
            file.write(volume_data(size, self.random))
        self.do_io("east", f"write -s {source} {offset} {size}", volume=volume)

    def scatter(self, volume, blocks):
        self.do_io("east", *(f"write -P {self.random.randrange(1, 256)} {block * 4096} 4k" for block in blocks),
                   volume=volume)

    def create_image(self):
        self.create_local(f"{IMAGE_MIB}MiB")
        self.write("pg/db", 0, IMAGE_MIB * MIB)
        self.snapshot("east", "image")

    def clone_volumes(self, count, changed=256 << 10):
        for i in range(count):
            self.ctl("east", "volume", "clone", "pg/db@image", f"pg/c{i}")
            self.write(f"pg/c{i}", i % IMAGE_MIB * MIB, changed)

    def replicate(self, *options):
        for group in self.status("east")["groups"]:
            self.ctl("east", "group", "set", group["name"], "--async", "south", *options)

    def stored(self, site):
        """Data and metadata, once everything is destaged."""
        wait_for("the journals are destaged", 60,
                 lambda: all(g["fold_lsn"] == g["head_lsn"] for g in self.status(site)["groups"]))
        doc = self.ctl(site, "df")
        return doc["live"] + doc["snapshots"] + doc["metadata"]

    def heads(self, site):
        return {g["name"]: g["head_lsn"] for g in self.status(site)["groups"]}

    def expect_equal_space(self, streaming=True):
        wait_for("south has every group", 90, lambda: self.heads("south") == self.heads("east"))
        if streaming:
            wait_for("south has the snapshots", 90,
                     lambda: self.snapshots("south").keys() == self.snapshots("east").keys())
        source = self.stored("east")
        wait_for(f"south takes at most 1.1 times {source / MIB:.1f} MiB", 20,
                 lambda: self.stored("south") <= 1.1 * source)
        print(f"the source takes {source / MIB:.1f} MiB and the replica {self.stored('south') / MIB:.1f} MiB")
        if streaming:
            for group in self.heads("east"):
                self.ctl("east", "verify", group)
        for site in self.sites:
            self.stop(site)
            expect(f"the store of {site} is clean", self.checks_clean(site))

    def outrun(self):
        """Write more than the journal holds, so that south cannot follow from it."""
        self.ctl("east", "volume", "create", "pg/scratch", "--size", "4MiB")
        self.do_io("east", *["write -P 9 0 4M"] * 24, volume="pg/scratch")
        self.ctl("east", "volume", "delete", "pg/scratch", "--purge")


def test_full_copy_of_cloned_volumes():
    with Pair() as c:
        c.create_image()
        c.clone_volumes(10)
        c.write("pg/db", 0, 8 * MIB)
        c.outrun()
        c.replicate()
        c.expect_equal_space()


def test_clones_share_leaves_that_contain_written_zeroes():
    with Pair() as c:
        c.create_local(f"{IMAGE_MIB}MiB")
        for leaf in range(0, IMAGE_MIB * MIB, 2 * MIB):
            c.do_io("east", f"write -z {leaf} 4k", f"write -P 7 {leaf + 4096} 4k")
        c.snapshot("east", "image")
        c.clone_volumes(20, changed=4096)
        c.outrun()
        c.replicate()
        c.wait("south", "snapshot=image")
        c.stored("east")
        source, replica = (c.ctl(site, "df")["groups"][0]["reserved"] for site in ("east", "south"))
        assert replica == source != 0
        c.expect_equal_space()


def test_full_copy_of_cloned_groups():
    with Pair() as c:
        c.create_image()
        for i in range(10):
            c.ctl("east", "clone", "pg@image", f"g{i}")
            c.write(f"g{i}/db", i * MIB, 256 << 10)
        c.outrun()
        c.replicate()
        c.expect_equal_space()


def test_comparison_brings_clones_of_a_deleted_snapshot():
    with Pair() as c:
        c.create_image()
        c.replicate()
        c.wait("south", "snapshot=image")
        c.stop("south")
        c.ctl("east", "group", "create", "other", "--async", "south")
        c.ctl("east", "volume", "clone", "pg/db", "other/c")
        c.clone_volumes(10)
        c.ctl("east", "snapshot", "delete", "pg@image")
        c.outrun()
        c.start("south")
        c.wait_admin("south")
        c.expect_equal_space()


def test_snapshot_mode_ships_clones():
    with Pair() as c:
        c.create_image()
        c.clone_volumes(10)
        c.replicate("--mode", "snapshot", "--every", "1h")
        c.expect_equal_space(streaming=False)


@pytest.mark.full
def test_hundreds_of_clones_share_their_maps():
    with Pair() as c:
        c.create_image()
        c.clone_volumes(200, changed=4096)
        c.outrun()
        c.replicate()
        c.expect_equal_space()


def test_clones_of_a_sparse_terabyte_share_their_inner_pages():
    with Pair() as c:
        c.create_local("1TiB")
        image = c.random.sample(range(1 << 28), 200)
        c.scatter("pg/db", image)
        c.write("pg/db", 0, 2 * MIB)
        c.snapshot("east", "image")
        for i in range(20):
            c.ctl("east", "volume", "clone", "pg/db@image", f"pg/c{i}")
            c.scatter(f"pg/c{i}", c.random.sample(range(1 << 28), 5) + c.random.sample(image, 3))
        for i in range(4):
            c.snapshot("east", f"s{i}")
            c.scatter(f"pg/c{i}", c.random.sample(range(1 << 28), 5) + c.random.sample(image, 3))
        c.outrun()
        c.replicate()
        c.expect_equal_space()


def test_sparse_clones_with_many_blocks_of_their_own_keep_their_maps():
    """Their new pages exceed the cache's dirty limit again and again, while the others are being shared."""
    with Pair() as c:
        c.create_local("1TiB")
        c.scatter("pg/db", c.random.sample(range(1 << 28), 200))
        c.snapshot("east", "image")
        for i in range(16):
            c.ctl("east", "volume", "clone", "pg/db@image", f"pg/c{i}")
            c.scatter(f"pg/c{i}", c.random.sample(range(1 << 28), 128))
        c.outrun()
        c.replicate()
        c.expect_equal_space()


@pytest.mark.full
@pytest.mark.parametrize("remedy", ["delete", "grow"])
def test_snapshots_that_a_replica_has_no_space_for_are_reported(remedy):
    with Pair() as c:
        c.create_image()
        c.outrun()
        c.ctl("south", "group", "create", "filler")
        spare = c.ctl("south", "df")["writable"] - (IMAGE_MIB + 24) * MIB
        c.ctl("south", "volume", "create", "filler/v", "--size", str(spare), "--reserve")
        c.ctl("east", "group", "set", "pg", "--async", "south")
        for site in c.sites:
            wait_for(f"{site} says so", 90,
                     lambda site=site: "south lacks snapshots" in (c.group(site) or {}).get("reason", ""))
        if remedy == "delete":
            c.ctl("south", "volume", "delete", "filler/v", "--purge")
        else:
            follow(c, "east", "snapshots-missing", "store grow")
        wait_for("the snapshot arrives, and the warnings end", 90, lambda: "image" in c.snapshots("south") and not any(
            c.group(site)["reason"] for site in c.sites))
