# SPDX-License-Identifier: Apache-2.0
"""Sites with several stores."""
import fcntl
import os
import pathlib
import shutil
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

from cases import Sites
from cluster import BACK_SOON, wait_for
from scenes import expect

PATIENT = BACK_SOON + ", peer_drop: 4s, lease: 5s"  # a busy machine causes no failover

pytestmark = [pytest.mark.tsan, pytest.mark.asan_full]


class Stores(Sites):
    def __init__(self, east="ab", west="ab", timers=BACK_SOON, threads="auto", **options):
        stores = {site: list(names) for site, names in (("east", east), ("west", west)) if names}
        super().__init__(stores=stores, timers=timers, memory="64MiB", config={"threads": threads}, **options)
        self.patterns = {}

    def add_group(self, name, *options):
        wait_for(name, 60, lambda: self.run("east", "group", "create", name, "--sync", "west", *options)[0] == 0)
        self.ctl("east", "volume", "create", f"{name}/v", "--size", "4MiB")
        self.write(name)
        self.settled(name)

    def one_group_per_store(self):
        for name in "ab":
            self.add_group(name, "--store", self.path("east", name))

    def at_primary(self, name, command):
        wait_for(f"{command} on {name}", 60,
                 lambda: any(self.try_io(site, command, volume=f"{name}/v") for site in self.sites))

    def write(self, name):
        self.patterns[name] = max(self.patterns.values(), default=0) + 1
        self.at_primary(name, f"write -P {self.patterns[name]} 0 256k")

    def settled(self, name):
        wait_for(f"{name} is in sync", 60,
                 lambda: all((self.group(site, name) or {}).get("state") == "in-sync" for site in self.sites))

    def serve_at(self, site):
        """Move every group there and read its data."""
        other = "west" if site == "east" else "east"
        for name, pattern in self.patterns.items():
            self.settled(name)
            wait_for(f"{site} has the data of {name}", 60,
                     lambda: self.run(other, "switchover", "--all", "--to", site) and
                     self.try_io(site, f"read -P {pattern} 0 256k", volume=f"{name}/v"))

    def placement(self, site):
        return {g["name"]: os.path.basename(g.get("store", "")) for g in self.wait_admin(site)["groups"]}

    def wait_stores(self, site, **states):
        wait_for(f"the stores of {site} are {states}", 60,
                 lambda: {os.path.basename(s["path"]): s["state"] for s in self.wait_admin(site)["stores"]} == states)

    def explains_outage(self, name, cause):
        doc = str(self.ctl("east", "explain", name))
        expect("explain names the store, the cause and the remedy",
               all(text in doc for text in (self.path("east", name), cause, "reload")), doc)

    def configure(self, site, names):
        self.stores[site] = list(names)
        self.write_config(site)
        if site in self.procs:
            self.procs[site].send_signal(signal.SIGHUP)


def test_groups_spread_and_commands_reach_them():
    with Stores(west="abc", tls=True, timers=PATIENT) as c:
        names = [f"g{n}" for n in range(6)]
        log = pathlib.Path(c.path("east", "log"))  # only connected stores are chosen
        wait_for("all 2 x 3 links are up", 60, lambda: log.read_text().count("site west is connected") >= 6)
        for name in names:
            c.add_group(name)
        for site, wanted in (("east", "aaabbb"), ("west", "aabbcc")):
            expect("groups are spread", sorted(c.placement(site).values()) == list(wanted), c.placement(site))
        expect("status is in name order", list(c.placement("west")) == names)
        listed = c.ctl("west", "label", "list", "--kind", "volume")["objects"]
        expect("so are listings", [o["group"] for o in listed] == names, listed)
        df = c.ctl("east", "df")
        expect("df adds up", df["provisioned"] == 2 * df["stores"][1]["provisioned"] == 24 << 20, df)
        expect("metrics by store", f'twinshore_shard_groups{{store="{c.path("west", "c")}"}} 2' in c.metrics("west"))
        exports = c.sh(["nbdinfo", "--list", c.uri("east", "")])
        expect("NBD lists every store", all(f'"{name}/v"' in exports for name in names), exports)
        shutil.copy(c.path("pki", "ca.pem"), c.path("pki", "ca-cert.pem"))
        for name in names[:2]:
            c.sh(["nbdcopy", f"nbds://localhost:{c.nbd_port('east')}/{name}/v?tls-certificates={c.path('pki', '')}",
                  c.path("east", "copy")])
            with open(c.path("east", "copy"), "rb") as copy:
                expect("a TLS client reaches each store", copy.read(1)[0] == c.patterns[name])

        c.snapshot("east", "s", "g1")
        c.refuses("east", "different stores", "volume", "clone", "g1/v@s", "g0/clone")
        c.add_group("near", "--near", "g1")
        c.ctl("east", "volume", "clone", "g1/v@s", "near/clone")
        c.ctl("east", "clone", "g1@s", "twin")
        c.settled("twin")
        for at in map(c.placement, c.sites):
            expect("clones share the store of their origin", at["near"] == at["twin"] == at["g1"], at)
        c.refuses("east", "has several", "store", "grow", "--size", "96MiB")
        c.refuses("east", "no store /nowhere", "group", "create", "x", "--store", "/nowhere")
        c.ctl("east", "store", "grow", "--store", c.path("east", "b"), "--size", "+16MiB")
        expect("one store grew", [s["size"] >> 20 for s in c.status("east")["stores"]] == [64, 80])
        relative = os.path.relpath(c.path("east", "b"))
        c.ctl("east", "store", "grow", "--store", relative, "--size", "+16MiB")
        expect("a relative path is resolved", [s["size"] >> 20 for s in c.status("east")["stores"]] == [64, 96])
        c.refuses("east", "already fills", "store", "grow")
        os.truncate(c.path("east", "b"), 112 << 20)
        c.ctl("east", "store", "grow")
        expect("the advised command finds the enlarged disk",
               [s["size"] >> 20 for s in c.status("east")["stores"]] == [64, 112])
        c.refuses("east", "no store nowhere", "group", "create", "x", "--store", "nowhere")
        c.add_group("relative", "--store", os.path.relpath(c.path("east", "a")))
        expect("also for a new group", c.placement("east")["relative"] == "a")
        c.serve_at("west")
        wait_for("scrub covers every store", 60, lambda: c.ctl("west", "scrub")["bytes"] >= 7 * (256 << 10))


def test_a_burst_of_groups_is_spread():
    with Stores(west="abc", timers=PATIENT) as c:
        def create(n):
            wait_for(f"g{n}", 60, lambda: c.run("east", "group", "create", f"g{n}", "--sync", "west")[0] == 0)

        def counts(site, total):
            wait_for(f"{site} has all groups", 60, lambda: sum(map(bool, c.placement(site).values())) == total)
            return [s["groups"] for s in c.wait_admin(site)["stores"]]

        c.wait_stores("west", a="ok", b="ok", c="ok")
        for n in range(6):
            create(n)
        spread = [counts(site, 6) for site in c.sites]
        expect("one after the other, right after the start", spread == [[3, 3], [2, 2, 2]], spread)
        with ThreadPoolExecutor(6) as pool:
            list(pool.map(create, range(6, 12)))
        east, west = (counts(site, 12) for site in c.sites)
        # The two shards of east do not see each other's proposals.
        expect("all at once", east == [6, 6] and max(west) <= 5, (east, west))


def test_an_incremental_import_finds_its_base():
    with Stores() as c:
        c.create_local()
        for n, since in ((1, []), (2, ["--since", "s1"])):
            c.do_io("east", f"write -P {n} 0 2M")
            c.snapshot("east", f"s{n}")
            c.ctl("east", "snapshot", "export", f"pg@s{n}", c.path("east", f"archive{n}"), *since)
            c.ctl("west", "snapshot", "import", c.path("east", f"archive{n}"))
        c.do_io("west", "read -P 2 0 2M", volume="pg/db@s2")
        seeded = c.placement("west")
        c.ctl("east", "group", "set", "pg", "--sync", "west")
        c.settled("pg")
        expect("replication uses the seeded store", c.placement("west") == seeded)


def test_a_site_grows_from_one_store():
    with Stores(east="", west="") as c:
        c.add_group("old")
        c.stop("east")
        c.configure("east", ["store"])
        c.start("east")
        c.wait_admin("east")
        c.format_store(c.path("east", "b"), "64MiB")
        c.configure("east", ["b", "store"])
        c.wait_stores("east", store="ok", b="ok")
        c.add_group("new")
        for member in c.all:
            c.kill(member)
        for member in c.all:
            c.start(member)  # the shards of east have changed places
        c.serve_at("east")
        expect("groups stay on their stores", c.placement("east") == {"old": "store", "new": "b"})
        expect("the site's files stay", not os.path.exists(c.path("east", "b.taken")))
        c.stop("east")
        os.unlink(c.path("east", "store.taken"))
        check = subprocess.run([c.bin("twinshored"), "--check", "--config", c.path("east", "config")],
                               capture_output=True, text=True, check=False)
        expect("a lost registry is noticed", check.returncode == 2 and "store.taken" in check.stderr, check)


def test_the_later_of_two_copies_wins():
    """The stale copy has stood in for the missing current one, and so knows the newest view."""
    with Stores(threads=1) as c:
        def restart_east(names):
            c.stop("east")
            c.configure("east", names)
            c.start("east")
            c.wait_admin("east")

        c.add_group("g", "--store", c.path("east", "a"))
        c.serve_at("west")
        restart_east("b")
        c.serve_at("east")
        c.stop("west")
        c.at_primary("g", "write 1M 3M")  # its store then takes longer to open
        c.write("g")
        path = c.path("east", "b")
        os.rename(path, path + "-away")
        restart_east("ab")
        c.start("west")
        wait_for("the stale copy has a view", 60, lambda: c.group("east", "g")["role"] == "secondary")
        wait_for("the quorum is complete", 60,
                 lambda: c.run("east", "group", "create", "other", "--copies", "off")[0] == 0)
        os.rename(path + "-away", path)
        restart_east("ab")
        expect("the current copy is used", c.placement("east")["g"] == "b", c.placement("east"))
        wait_for("the warning names the group", 60, lambda: "another store serves (g)" in str(c.status("east")))
        c.serve_at("east")


def test_a_store_is_missing_then_stale():
    with Stores(io={"west": "libaio"}, threads=1) as c:
        c.one_group_per_store()
        path = c.path("east", "a")
        c.stop("east")
        shutil.copy(path, path + "-old")
        os.rename(path, path + "-away")
        c.stop("west")
        for site in c.sites:
            c.start(site)
        c.wait_stores("east", a="unavailable", b="ok")
        c.settled("b")
        c.write("a")
        expect("its group is failed, not moved", c.group("east", "a")["state"] == "failed")
        c.refuses("east", "store is unavailable", "snapshot", "list", "a")
        c.explains_outage("a", "unavailable")
        c.refuses("east", "cannot include store", "scrub")
        c.add_group("new")
        os.rename(path + "-away", path)
        c.configure("east", "ab")
        c.serve_at("east")

        c.write("a")
        c.configure("east", ["a", "b", "a-old"])
        c.wait_stores("east", a="ok", b="ok", **{"a-old": "unavailable"})
        c.settled("a")
        c.kill("witness")
        for site in c.sites:
            c.kill(site)
        os.rename(path + "-old", path)
        c.configure("east", "ba")
        c.start("witness")
        c.start("east")
        c.wait_admin("east")
        wait_for("the stale store is noticed", 60, lambda: "restored from an earlier copy" in c.sh(
            [c.bin("twinshore"), "--admin", c.path("east", "admin"), "events"]))
        expect("stale data is not served", not c.try_io("east", "read 0 4k", volume="a/v"))
        c.start("west")
        c.serve_at("east")


def test_a_failed_store_takes_only_its_groups():
    with Stores(east="b", west="", timers=PATIENT) as c:
        path, disk = c.path("east", "a"), os.memfd_create("store", os.MFD_ALLOW_SEALING | os.MFD_CLOEXEC)
        c.format_store(path, "64MiB")
        shutil.copyfile(path, f"/proc/self/fd/{disk}")
        os.unlink(path)
        os.symlink(f"/proc/{os.getpid()}/fd/{disk}", path)
        c.configure("east", "ba")
        c.wait_stores("east", a="ok", b="ok")
        c.one_group_per_store()
        before = c.group("east", "b")
        fcntl.fcntl(disk, fcntl.F_ADD_SEALS, fcntl.F_SEAL_WRITE)
        c.write("a")
        c.wait_stores("east", a="failed", b="ok")
        c.write("b")
        expect("its group failed over", c.group("west", "a")["role"] == "primary")
        expect("the other did not", c.group("east", "b")["epoch"] == before["epoch"])
        expect("the failure is reported", c.metric("east", "twinshore_store_failed") == 1)
        c.explains_outage("a", "input/output error")
        c.refuses("east", "out of service", "group", "create", "x", "--store", path)
        c.configure("east", "b")
        c.serve_at("east")
        expect("giving the store up rebuilds its group", c.placement("east") == {"a": "b", "b": "b"})
        c.stop("east")
        os.close(disk)
