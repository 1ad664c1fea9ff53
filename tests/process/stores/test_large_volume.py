# SPDX-License-Identifier: Apache-2.0
"""Sparse volumes of real size, many clones, and what happens when destaging cannot go on."""
import contextlib
import random
import re
import struct
import subprocess

import pytest

import nbd
from cases import MIB, Sites
from cluster import Failed, wait_for
from stores.test_damage import LEAF, corrupt
from scenes import expect

BLOCK, GIB, TIB = 4096, 1 << 30, 1 << 40
CLONES = 250
ROUNDS_OF_THE_IMAGE = 132
HUGE = {"size": "512MiB", "memory": "64MiB", "south": "pair", "stores": 1}
CLONED = {"size": "4GiB", "memory": "512MiB", "south": "pair", "stores": 1, "sizes": {"south": "64MiB"}}


def block_of(number):
    return struct.pack("<Q", number + 1) * (BLOCK // 8)


class Large(Sites):
    @contextlib.contextmanager
    def volume(self, site, name="pg/db"):
        handle = nbd.NBD()
        handle.connect_uri(self.uri(site, name))
        yield handle
        handle.shutdown()

    def write_blocks(self, site, blocks, name="pg/db"):
        """Give each block a content that names it, with 32 writes in flight."""
        with self.volume(site, name) as handle:
            cookies = []
            for block in blocks:
                cookies.append(handle.aio_pwrite(block_of(block), block * BLOCK))
                while len(cookies) >= 32:
                    if handle.aio_command_completed(cookies[0]):
                        cookies.pop(0)
                    else:
                        handle.poll(-1)
            for cookie in cookies:
                while not handle.aio_command_completed(cookie):
                    handle.poll(-1)

    def holds_blocks(self, site, blocks):
        with self.volume(site) as handle:
            return all(handle.pread(BLOCK, block * BLOCK) == block_of(block) for block in blocks)

    def is_destaged(self, site):
        return all(g["fold_lsn"] == g["head_lsn"] for g in self.status(site)["groups"])

    def wait_destaged(self, site):
        wait_for(f"{site} has destaged its journals", 120, lambda: self.is_destaged(site))

    def used_percent(self, site):
        self.wait_destaged(site)
        df = self.ctl(site, "df")
        return 100 * (df["live"] + df["snapshots"] + df["metadata"]) / df["size"]

    def ends_clean(self, site):
        self.stop(site)
        expect(f"the store of {site} is clean", self.checks_clean(site))


def scattered(size, count):
    return random.Random(size).sample(range(size // BLOCK), count)


def test_scattered_writes_survive_a_failover_with_little_memory():
    blocks = scattered(TIB, 12000)
    with Large(size="512MiB", memory="64MiB", stores=1) as c:
        c.create("1TiB")
        c.write_blocks("east", blocks)
        c.kill("east")
        c.wait_serving("west")
        expect("west has every acknowledged block", c.holds_blocks("west", blocks))
        c.start("east")
        c.in_sync()
        c.ctl("west", "verify", "pg", "--timeout", "120s", timeout=130)
        c.ends_clean("east")


def delete_huge_volume(c):
    c.create_local("64TiB")
    c.write_blocks("east", scattered(64 * TIB, 3000))
    c.wait_destaged("east")
    c.ctl("east", "volume", "delete", "pg/db", "--purge")


def expect_empty(c):
    wait_for("the volume's space is free", 120, lambda: c.ctl("east", "df")["snapshots"] == 0)
    c.ends_clean("east")


def test_deleting_a_huge_sparse_volume_frees_it():
    with Large(**HUGE) as c:
        delete_huge_volume(c)
        expect_empty(c)


@pytest.mark.upgrade
@pytest.mark.full
def test_store_that_0_3_0_cannot_free_recovers():
    with Large(image="cases/unfreed_volume", **HUGE) as c:
        c.wait_serving("east", seconds=120)
        expect_empty(c)


def clones_rewrite_a_block_between_snapshots(c, rounds):
    """Each round copies every clone's leaf, which adds a reference to the image's other blocks."""
    c.create_local("2MiB")
    c.write_blocks("east", range(64))
    c.snapshot("east", "image")
    with contextlib.ExitStack() as stack:
        handles = []
        for i in range(CLONES):
            c.ctl("east", "volume", "clone", "pg/db@image", f"pg/c{i}")
            handles.append(stack.enter_context(c.volume("east", f"pg/c{i}")))
        for n in range(rounds):
            for handle in handles:
                handle.pwrite(block_of(1000 + n), 0)
            c.snapshot("east", f"s{n}")


def expect_clones(c, rounds):
    c.wait_destaged("east")
    with c.volume("east", f"pg/c{CLONES - 1}@s{rounds - 1}") as handle:
        expect("the last snapshot has its own block and the image's",
               handle.pread(2 * BLOCK, 0) == block_of(1000 + rounds - 1) + block_of(1))
    c.ends_clean("east")


@pytest.mark.full
def test_a_block_takes_more_than_32768_references():
    with Large(size="1GiB", memory="512MiB", south="pair", stores=1) as c:
        clones_rewrite_a_block_between_snapshots(c, 135)
        expect_clones(c, 135)


@pytest.mark.upgrade
@pytest.mark.full
def test_store_that_reached_the_reference_limit_of_0_3_0_recovers():
    with Large(image="cases/reference_limit", **CLONED) as c:
        c.wait_serving("east", seconds=120)
        expect_clones(c, ROUNDS_OF_THE_IMAGE)


@pytest.mark.full
def test_snapshots_of_many_volumes_fill_the_store():
    """Every round leaves one lone block and one new leaf for each volume."""
    rng = random.Random(1)
    with Large(size="1GiB", memory="512MiB", south="pair", stores=1) as c, contextlib.ExitStack() as stack:
        c.create_local("2MiB")
        c.ctl("east", "group", "set", "pg", "--on-full", "enospc")
        handles, writable = [], []
        for i in range(CLONES):
            c.ctl("east", "volume", "create", f"pg/v{i}", "--size", "2MiB")
            handles.append(stack.enter_context(c.volume("east", f"pg/v{i}")))
        try:
            while True:
                for handle in handles:
                    handle.pwrite(block_of(len(writable)), rng.randrange(512) * BLOCK)
                c.snapshot("east", f"s{len(writable)}")
                writable.append(c.ctl("east", "df")["writable"])
        except (nbd.Error, Failed) as refusal:
            expect("the store ends up full", re.search("space|full", str(refusal)), refusal)
        expect("the store is at least 80 % used", c.used_percent("east") >= 80, c.ctl("east", "df"))
        steps = [before - after for before, after in zip(writable, writable[1:] + [0])]
        expect("writable falls steadily", max(steps) < GIB // 10, [w // MIB for w in writable])


def fill_both_stores(store, volume_gib):
    with Large(size=store, memory="512MiB", stores=1) as c:
        c.create(f"{volume_gib}GiB")
        c.ctl("east", "group", "set", "pg", "--on-full", "enospc")
        fio = subprocess.run(["fio", "--name=w", "--ioengine=nbd", f"--uri={c.uri('east')}", f"--size={volume_gib}G",
                              "--bs=4k", "--rw=randwrite", "--norandommap", "--iodepth=32"],
                             capture_output=True, text=True, timeout=600, check=False)
        expect("the writes end with ENOSPC", "No space left" in fio.stdout + fio.stderr, fio.stderr)
        expect("the store is at least 80 % used", c.used_percent("east") >= 80, c.ctl("east", "df"))
        with open(c.path("east", "log"), encoding="utf-8") as log:
            text = log.read()
        expect("a warning came first", "free space is low" in text)
        expect("the peer was never called full", "its store is full" not in text)
        expect("the peer is in sync", c.group("east")["state"] == "in-sync", c.group("east"))
        for site in c.sites:
            c.ends_clean(site)


@pytest.mark.full
def test_scattered_writes_fill_both_stores():
    fill_both_stores("512MiB", 64)


@pytest.mark.full
def test_sweeps_fill_both_stores():
    fill_both_stores("4GiB", 256)


def test_stalled_destaging_is_reported_and_spares_other_groups():
    def stalled():
        return c.metric("east", "twinshore_destage_stalled_groups")

    with Large(size="128MiB", south="pair", stores=1) as c:
        c.create_local()
        c.do_io("east", "write -P 1 0 64k")
        c.wait_destaged("east")
        c.stop("east")
        corrupt(c, "east", lambda page: page.startswith(LEAF))
        c.start("east")
        c.wait_serving("east")
        c.write_blocks("east", [0])
        wait_for("the metric reports the stall", 60, lambda: stalled() == 1)
        expect("status names the cause",
               "stalled: a journal record or map page is corrupt" in c.group("east")["reason"], c.group("east"))
        expect("the store is not ok", c.status("east")["store"]["state"] == "degraded")
        expect("explain names the way out", "delete the affected volume" in str(c.ctl("east", "explain", "pg")))
        wait_for("an event names the group", 30,
                 lambda: "cannot destage group pg" in c.sh([c.bin("twinshore"), "--admin", c.path("east", "admin"),
                                                            "events"]))
        c.ctl("east", "group", "set", "pg", "--on-full", "enospc")
        expect("the group is refused journal at some point", not c.try_io("east", *["write -P 2 0 8M"] * 8))
        c.ctl("east", "group", "create", "other")
        c.ctl("east", "volume", "create", "other/db", "--size", "8MiB")
        c.write_blocks("east", [n % 2048 for n in range(48 * MIB // BLOCK)], "other/db")
        c.ctl("east", "volume", "delete", "pg/db", "--purge")
        wait_for("destaging resumes", 120, lambda: stalled() == 0)
        expect("the store is ok", c.status("east")["store"]["state"] == "ok")
