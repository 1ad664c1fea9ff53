# SPDX-License-Identifier: Apache-2.0
"""Space follows the data: snapshots, resyncs, full stores, idle groups and reservations.

TS_SPACE_SCALE is the size of the stores in GiB.

Sizes are for stores of 1 GiB at scale 1.  The default scale is 0.5; `tools/test --full` also runs 1 and 10.
"""
import concurrent.futures
import os
import subprocess

import pytest

from cases import MIB, Sites
from cluster import serves, wait_for
from scenes import expect

SCALE = float(os.environ.get("TS_SPACE_SCALE", "0.5"))
PATIENCE = 60 * max(SCALE, 2)
USES = ("live", "snapshots", "journal", "metadata", "reserved", "writable")

pytestmark = pytest.mark.scalable


def mib(count):
    return int(count * SCALE) * MIB


class Store(Sites):
    """Sites with default settings, written to by fio."""

    def __init__(self, size=1024, **options):
        super().__init__(size=str(mib(size)), memory="512MiB", stores=1, **options)
        self.seed = 0

    def fio(self, site, size, *options, volume="pg/db", fails=False):
        """Write new random data, sequentially unless the options say otherwise."""
        self.seed += 1
        group = volume.partition("/")[0]
        if fails and self.group(site, group)["on_full"] != "enospc":
            self.ctl(site, "group", "set", group, "--on-full", "enospc")
        p = subprocess.run(["fio", "--name=w", "--ioengine=nbd", f"--uri={self.uri(site, volume)}", f"--size={size}",
                            "--rw=write", "--bs=1M", "--iodepth=8", "--randrepeat=0", f"--randseed={self.seed}",
                            *options], capture_output=True, text=True, timeout=PATIENCE * 3, check=False)
        out = p.stdout + p.stderr
        expect(f"fio on {volume} {'meets ENOSPC' if fails else 'succeeds'}",
               "No space left" in out if fails else p.returncode == 0, out[:400])
        self.await_release(site, volume)

    def scatter(self, site, size, percent, **more):
        self.fio(site, size, "--rw=randwrite", "--bs=4k", "--iodepth=32", f"--io_size={size * percent // 100}", **more)

    def fill(self, site, group="pg"):
        """Use up all writable space with a new thin volume."""
        self.ctl(site, "volume", "create", f"{group}/filler", "--size", "1TiB")
        self.fio(site, 1 << 39, volume=f"{group}/filler", fails=True)
        self.fio(site, 1 << 38, "--offset=512G", "--bs=4k", volume=f"{group}/filler", fails=True)

    def df(self, site):
        """The figures, once everything is destaged."""
        wait_for("the journals are destaged", PATIENCE,
                 lambda: all(g["fold_lsn"] == g["head_lsn"] for g in self.status(site)["groups"]))
        doc = self.ctl(site, "df")
        expect("the figures add up", sum(doc[use] for use in USES) == doc["size"], doc)
        return doc

    def stored(self, site):
        doc = self.df(site)
        return doc["live"] + doc["snapshots"] + doc["metadata"]

    def rejoins(self):
        self.wait_state("east", "in-sync", PATIENCE)
        self.ctl("east", "verify", "pg", "--timeout", f"{int(PATIENCE)}s", timeout=PATIENCE)

    def move(self, group, site):
        wait_for(f"{group} moves to {site}", 60,
                 lambda: any(self.run(at, "switchover", group, "--to", site)[0] == 0 for at in self.sites))
        self.wait_serving(site, group)

    def ends_clean(self, *sites):
        for site in sites:
            self.stop(site)
            self.ctl(site, "store", "check", self.path(site, "store"), timeout=PATIENCE)  # fails unless clean

    def diverge(self, used_percent, changed_percent):
        """A pair whose secondary has missed more than the journal holds; returns the volume's size."""
        size = mib(10.24 * used_percent)
        self.create(str(size))
        self.fio("east", size)
        self.rejoins()
        self.stop("west")
        if changed_percent == 100:
            self.fio("east", size)
        else:
            self.scatter("east", size, changed_percent)
            self.fio("east", MIB, f"--loops={mib(300) // MIB}")
        return size

    def logged(self, site, text):
        with open(self.path(site, "log"), encoding="utf-8") as log:
            return log.read().count(text)

    def shortfall(self):
        wait_for("the secondary has measured the resync", PATIENCE,
                 lambda: self.logged("west", "measuring the resync") and self.ctl("west", "df")["snapshots"] == 0)
        return lambda: self.group("east")["peers"][0].get("missing_bytes", 0)


def test_snapshots_cost_what_changed():
    size = mib(128)
    with Store(south="pair") as c:
        c.create_local(str(size))
        c.fio("east", size)
        before = c.stored("east")
        for i in range(10):
            c.snapshot("east", f"s{i}")
            c.scatter("east", size, 5)
        ratio = (c.stored("east") - before) / (10 * 0.05 * size)
        print(f"snapshots take {ratio:.2f} times the change")
        expect("snapshots take at most 1.5 times the change", 1 <= ratio <= 1.5, ratio)
        metrics = c.metrics("east")
        expect("the metrics agree", f'twinshore_store_space_bytes{{use="live"}} {size}' in metrics)
        c.ends_clean("east")


def test_deleting_a_snapshot_frees_its_blocks():
    size = mib(100)
    with Store(south="pair") as c:
        c.create_local(str(size))
        c.fio("east", size)
        c.snapshot("east", "one")
        c.fio("east", size, "--rw=write:60k", "--bs=4k", f"--io_size={size // 16}")
        expect("the snapshot holds the overwritten blocks", c.df("east")["snapshots"] == size // 16)
        c.ctl("east", "snapshot", "delete", "pg@one")
        wait_for("only the volume remains", PATIENCE, lambda: c.df("east")["snapshots"] == 0)
        print(f"{c.status('east')['store']['used'] / MIB:.1f} MiB used for a volume of {size // MIB} MiB")
        expect("little more than the volume is used", c.stored("east") <= 1.05 * size)
        c.ends_clean("east")


def test_peer_rejoins_a_store_that_is_80_percent_used():
    with Store() as c:
        c.diverge(80, 10)
        c.start("west")
        c.rejoins()
        c.ends_clean("west", "east")


@pytest.mark.full
def test_reservation_survives_a_resync_and_a_switchover():
    with Store(256) as c:
        c.create("1GiB")
        c.stop("west")
        c.do_io("east", f"write -z 16M {mib(48)}")
        c.fio("east", MIB, f"--loops={mib(128) // MIB}")
        c.start("west")
        c.rejoins()
        expect("it was a resync", c.logged("west", "comparison with"))
        c.move("pg", "west")
        c.stop("east")
        c.fill("west")
        c.fio("west", mib(48), "--offset=16M")
        c.ends_clean("west")


@pytest.mark.full
def test_stated_shortfall_is_what_the_resync_needs():
    with Store() as c:
        size = c.diverge(70, 100)
        wait_for("the primary warns", 30, lambda: "may not fit" in str(c.ctl("east", "events")))
        true = size - c.df("east")["writable"]
        c.start("west")
        missing = c.shortfall()
        wait_for("the primary states the shortfall", 30, lambda: 0.95 * true <= missing() <= 1.15 * true)
        expect("the way out is named", "resync --in-place" in c.ctl("east", "explain", "pg")["advice"][-1])
        c.ctl("west", "store", "grow", "--size", f"+{missing()}", "--timeout", "1h", timeout=PATIENCE)
        c.rejoins()


@pytest.mark.full
def test_clone_is_not_refused_after_it_was_proposed():
    with Store(128) as c, concurrent.futures.ThreadPoolExecutor() as pool:
        c.create_local()
        c.snapshot("east", "base")
        c.ctl("east", "group", "set", "pg", "--on-full", "enospc")  # while there is a quorum
        c.df("east")
        for member in ("west", "witness"):
            c.freeze(member)
        clone = pool.submit(c.run, "east", "clone", "pg@base", "copy", "--local", "--timeout", "60s")
        c.fill("east")
        concurrent.futures.wait([clone], 0.5)  # it sees the full store
        wait_for("the filler is deleted", 30, lambda: c.run("east", "volume", "delete", "pg/filler", "--purge")[0] == 0)
        for member in ("west", "witness"):
            c.thaw(member)
        rc, answer = clone.result()
        wait_for("the quorum works", 60, lambda: c.run("east", "group", "create", "later", "--copies", "off")[0] == 0)
        expect("a refused clone leaves no group", rc == 0 or not c.group("east", "copy"), answer)


def test_resync_in_place_needs_no_extra_space():
    with Store(512) as c:
        c.diverge(35, 100)
        c.start("west")
        c.shortfall()
        c.ctl("west", "resync", "pg", "--in-place")
        c.rejoins()
        expect("the risk was stated", "unusable until" in str(c.ctl("west", "events")))
        c.snapshot("east", "one")
        wait_for("the snapshot reaches west", 30, lambda: "one" in c.snapshots("west"))
        c.refuses("west", "--discard-snapshots", "resync", "pg", "--in-place")
        c.refuses("east", "primary", "resync", "pg", "--in-place")
        c.ends_clean("west", "east")


@pytest.mark.full
def test_resync_after_a_shortage_keeps_sharing_blocks_with_snapshots():
    size = mib(64)
    with Store(256) as c:
        c.create(str(size))
        c.fio("east", size)
        c.snapshot("east", "kept")
        c.rejoins()
        c.ctl("west", "group", "create", "local", "--copies", "off")
        c.fill("west", "local")
        expect("a full secondary does not claim that writes fail", "fall behind" in c.group("west")["reason"])
        c.stop("west")
        c.fio("east", size // 4, "--loops=8")
        c.start("west")
        wait_for("west has measured the resync", PATIENCE, lambda: c.logged("west", "measuring the resync"))
        attempts = c.logged("west", "storing a resync block")
        c.fio("west", size // 8, "--rw=trim", volume="local/filler")
        wait_for("west is full again", PATIENCE, lambda: c.logged("west", "storing a resync block") > attempts)
        c.ctl("west", "group", "delete", "local", "--purge", "--force")
        c.rejoins()
        wait_for("the snapshot holds only what changed", 30, lambda: c.df("west")["snapshots"] <= size // 2)


def test_full_store_takes_overwrites_trims_and_restarts():
    size = mib(32)
    with Store(256) as c:
        c.create(str(size))
        c.fio("east", size)
        for name in ("thin", "idle"):
            c.ctl("east", "group", "create", name, "--sync", "west")
        c.fill("east", "thin")
        expect("status shows it", c.status("east")["store"]["room"] == "full" and "full" in c.group("east")["reason"])
        c.refuses("east", "no space", "group", "create", "more")
        for _ in range(3):
            site = c.in_sync()
            c.scatter(site, size, 50)
            c.fio(site, size)
            c.kill(site)
            c.start(site)
            c.wait_admin(site)
        site = c.in_sync()
        c.snapshot(site, "one")
        c.fio(site, size, fails=True)
        trims = [f"discard {at} 4k" for at in range(0, size, MIB)]
        assured = max(32, len(trims) // 2)  # a large store reserves the map pages for about a tenth of its size
        c.do_io(site, *trims[:assured])
        refusals = [line for line in (c.io_error(site, trims, "pg/db") or "").splitlines() if "failed" in line]
        print(f"{len(refusals)} of {len(trims)} trims were refused")
        expect("only space is lacking", all("No space left" in line for line in refusals), refusals)
        c.ctl(site, "snapshot", "delete", "pg@one")
        wait_for("every trim succeeds", PATIENCE, lambda: c.try_io(site, *trims))
        c.move("thin", site)
        c.do_io(site, f"discard 0 {size}", f"write -P 7 256G {size // 2}", volume="thin/filler")
        c.ctl(site, "volume", "delete", "thin/filler", "--purge")
        c.fio(site, size)
        c.in_sync()
        c.ends_clean("west", "east")


@pytest.mark.full
def test_scattered_free_blocks_are_reused():
    with Store(256, south="pair") as c:
        c.create_local(str(mib(256)))
        c.fio("east", mib(256), fails=True)
        size = mib(128)
        c.fio("east", size, "--rw=trim:4k", "--bs=4k", "--iodepth=32", f"--io_size={size // 2}")
        writable, live = (c.df("east")[use] for use in ("writable", "live"))
        expect("every second block is writable again", writable > 0.47 * size, writable)
        c.fill("east")
        expect("and can be written", c.df("east")["live"] - live > 0.97 * writable, c.df("east"))
        c.fio("east", size // 4, volume="pg/filler")
        c.ends_clean("east")


@pytest.mark.full
def test_full_secondary_limits_a_group_that_requires_it():
    size = mib(32)
    with Store(256) as c:
        c.create(str(size))
        c.ctl("east", "store", "grow", "--size", str(mib(512)), "--timeout", "1h", timeout=PATIENCE)
        c.ctl("east", "group", "set", "pg", "--on-peer-loss", "stop")
        c.fio("east", size)
        c.fill("east")
        expect("the secondary is named", "store of west is full" in c.group("east")["reason"], c.group("east"))
        c.scatter("east", size, 100)
        c.do_io("east", f"discard 0 {size}", volume="pg/filler")
        wait_for("the space returns", 30, lambda: c.df("east")["groups"][0]["writable"] > size * 3 // 4)
        c.do_io("east", f"write -P 7 256G {size // 2}", volume="pg/filler")
        c.rejoins()


@pytest.mark.full
def test_full_secondary_rejoins_after_a_trim_and_can_take_over():
    size = mib(320)
    with Store(256) as c:
        c.create(str(size))
        for name in ("b", "c"):
            c.ctl("east", "group", "create", name, "--sync", "west")
        c.ctl("east", "store", "grow", "--size", str(mib(512)), "--timeout", "1h", timeout=PATIENCE)
        c.fio("east", size)
        c.shortfall()
        for _ in range(4):
            c.restart("west")
            for name in ("b", "c"):
                c.move(name, "west")
        c.fio("east", size // 2, "--rw=trim", f"--offset={size // 2}")
        c.rejoins()


def test_idle_groups_take_little_space():
    names = [f"g{i}" for i in range(min(int(200 * SCALE), 1000))]
    with Store() as c, concurrent.futures.ThreadPoolExecutor(8) as pool:
        def create(name):
            c.ctl("east", "group", "create", name, "--sync", "west")
            c.ctl("east", "volume", "create", f"{name}/v", "--size", "1GiB")
            c.do_io("east", "write -P 1 0 4k", volume=f"{name}/v")

        def use(name):
            c.do_io("west", "read -P 1 0 4k", "write -P 2 1M 1M", volume=f"{name}/v")

        c.create()
        before = c.df("east")["writable"]
        list(pool.map(create, names))
        each = (before - c.df("east")["writable"]) / len(names)
        print(f"{len(names)} idle groups take {each / 1024:.0f} KiB each")
        expect("a group takes less than half a MiB", each < MIB / 2, each)
        wait_for("all are in sync", PATIENCE, lambda: all(g["state"] == "in-sync" for g in c.status("east")["groups"]))
        c.kill("east")
        wait_for("west serves all groups", PATIENCE, lambda: all(map(serves, c.status("west")["groups"])))
        c.start("east")
        list(pool.map(use, names))
        wait_for("all are in sync", PATIENCE, lambda: all(g["state"] == "in-sync" for g in c.status("west")["groups"]))
        wait_for("the journals shrink", 60, lambda: c.df("west")["journal"] < len(names) * MIB / 4)
        c.ends_clean("east", "west")


def test_zeroes_without_holes_are_reserved_or_refused():
    size = mib(64)
    with Store(256, south="pair") as c:
        c.create_local(str(mib(1024)))
        c.ctl("east", "group", "set", "pg", "--on-full", "enospc")
        zeroes = [f"write -z {at} {min(mib(1024), 1 << 30)}" for at in range(0, mib(1024), 1 << 30)]
        expect("more than the store holds is refused", not c.try_io("east", *zeroes))
        c.fio("east", mib(1024), "--rw=trim", "--bs=64M")
        c.do_io("east", f"write -z 0 {size}")
        c.snapshot("east", "one")
        c.restart("east")
        c.wait_serving("east")
        expect("the space is reserved", c.df("east")["groups"][0]["reserved"] == size)
        c.fill("east")
        c.scatter("east", size, 100)
        expect("the reservation is used up", c.df("east")["groups"][0]["reserved"] == 0)
        c.ends_clean("east")


def test_thick_volume_is_always_writable():
    size = mib(64)
    with Store(256) as c:
        c.create(str(size))
        c.refuses("east", "writable space", "volume", "create", "pg/big", "--size", str(mib(256)), "--reserve")
        c.ctl("east", "volume", "set", "pg/db", "--reserve", "on")
        c.refuses("east", "writable space", "volume", "resize", "pg/db", "--size", str(mib(256)))
        c.fio("east", size // 2)
        c.snapshot("east", "one")
        c.ctl("east", "clone", "pg@one", "copy")
        c.ctl("east", "switchover", "pg", "--to", "west")
        expect("shared blocks are reserved, and a clone is thin",
               [g["reserved"] for g in c.df("west")["groups"]] == [0, size], c.df("west"))
        c.fill("west")
        c.scatter("west", size, 100)
        c.refuses("west", "thick", "snapshot", "create", "pg")
        c.ctl("west", "volume", "delete", "pg/filler", "--purge")
        c.snapshot("west", "two")
        c.ctl("west", "snapshot", "delete", "pg@two")
        wait_for("the reservation ends with the snapshot", 60, lambda: c.df("west")["groups"][1]["reserved"] == 0)


def test_scattered_thin_writes_leave_a_reservation_alone():
    with Store(south="pair") as c:
        c.create_local("64TiB")
        c.ctl("east", "volume", "create", "pg/thick", "--size", str(mib(700)), "--reserve")
        c.fio("east", 64 << 40, "--rw=randwrite", "--bs=4k", "--iodepth=32", "--norandommap", fails=True)
        expect("the reservation is whole", c.df("east")["reserved"] >= mib(700), c.df("east"))
        c.fio("east", mib(700), volume="pg/thick")
        c.ends_clean("east")


def test_every_command_that_takes_a_snapshot_respects_reservations():
    size = mib(64)
    with Store(256, south="pair") as c:
        c.create_local(str(size))
        c.ctl("east", "volume", "create", "pg/thin", "--size", "1MiB")
        c.ctl("east", "volume", "set", "pg/db", "--reserve", "on")
        c.ctl("east", "volume", "create", "pg/spare", "--reserve", "--size",
              str((c.df("east")["writable"] - size // 2) // MIB * MIB))
        c.snapshot("east", "empty")  # with pg/spare, or a rollback would free its reservation
        c.fio("east", size)
        c.refuses("east", "thick", "volume", "clone", "pg/db", "pg/copy")
        c.refuses("east", "thick", "snapshot", "create", "pg@one", "--volume", "db")
        c.refuses("east", "thick", "rollback", "pg@empty")
        c.ctl("east", "volume", "clone", "pg/thin", "pg/thin-copy")
        c.ctl("east", "snapshot", "create", "pg@thin", "--volume", "thin")
        c.fill("east")
        c.scatter("east", size, 100)


def test_quota_and_overcommit_limit_apply():
    with Store(256) as c:
        with open(c.path("west", "config"), "a", encoding="utf-8") as config:
            config.write("overcommit: 200%\n")
        c.restart("west")
        c.create(str(mib(500)))
        c.ctl("east", "group", "set", "pg", "--quota", str(mib(32)))
        c.ctl("east", "switchover", "pg", "--to", "west")
        c.fio("west", mib(64), fails=True)
        expect("the quota is exact", c.df("west")["live"] == mib(32), c.df("west"))
        expect("status names it", "quota" in c.group("west")["reason"])
        c.scatter("west", mib(8), 100)
        c.refuses("west", "quota", "volume", "create", "pg/thick", "--size", "1MiB", "--reserve")
        c.refuses("west", "quota", "volume", "clone", "pg/db", "pg/twin")
        expect("explain says what to do", "--quota SIZE" in str(c.ctl("west", "explain", "pg")))
        c.refuses("west", "overcommit", "volume", "create", "pg/more", "--size", str(mib(14)))
        c.ctl("west", "volume", "create", "pg/more", "--size", str(mib(12)))
        for quota, warns in ((16, True), (32, False), (48, False)):
            said = subprocess.run([c.bin("twinshore"), "--admin", c.path("west", "admin"), "group", "set", "pg",
                                   "--quota", str(mib(quota))], capture_output=True, text=True, check=True).stderr
            expect("only a quota below the current use gives a warning", ("exceeds" in said) == warns, said)
        c.ctl("west", "group", "set", "pg", "--quota", "off")
        c.fio("west", mib(64))
