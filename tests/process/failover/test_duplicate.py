# SPDX-License-Identifier: Apache-2.0
"""A cloned machine (store, quorum state and configuration) never costs an acknowledged write."""
import filecmp
import os
import shutil
import subprocess

import pytest

from cluster import BACK_SOON, BUILD, Cluster, Daemon, wait_for
from etcd import EtcdCluster
from scenes import Checks

VIEW_FILES = ("store.authority", "store.taken")


class Duplicates(Checks):
    def io(self, site, command):
        return subprocess.run(["qemu-io", "-f", "raw", "-c", f"{command} 0 1M", self.c.uri(site)],
                              capture_output=True, timeout=60, check=False).returncode == 0

    def write(self, site, pattern):
        wait_for(f"{site} accepts a write", 60, lambda: self.io(site, f"write -P {pattern}"))

    def log(self, member):
        with open(self.c.path(member, "log"), encoding="utf-8") as f:
            return f.read()

    def copy_live_store(self, site, target):
        """Like a disk snapshot: a copy that overlapped a write is taken again."""
        def stable():
            self.c.sh(["cp", "--sparse=always", self.c.path(site, "store"), target])
            return subprocess.run(["cmp", "-s", self.c.path(site, "store"), target], check=False).returncode == 0
        wait_for("a consistent copy", 60, stable)

    def clone(self, member):
        """Copy the files of a member into the directory "copy", without disturbing it."""
        c = self.c

        def all_of_one_moment():
            shutil.rmtree(c.path("copy", ""))
            c.sh(["cp", "-a", "--sparse=always", c.path(member, ""), self.path("copy")])
            if member in c.sites:
                self.copy_live_store(member, c.path("copy", "store"))
            filecmp.clear_cache()
            return not filecmp.cmpfiles(c.path(member, ""), c.path("copy", ""), VIEW_FILES, shallow=False)[1]
        wait_for("a copy whose views match its store", 60, all_of_one_moment)
        with open(c.path("copy", "config"), "r+", encoding="utf-8") as f:
            text = f.read().replace(c.path(member, ""), c.path("copy", ""))
            moved = (c.address(member, 0), c.address(member, 1), f"127.0.0.1:{c.metrics_port(member)}")
            for i, address in enumerate(moved):
                text = text.replace(address, f"127.0.0.1:{c.port + 26 + i}")
            f.seek(0)
            f.write(text)
            f.truncate()

    def start_copy(self, member):
        program = self.c.bin("twinshore-witness" if member == "witness" else "twinshored")
        os.truncate(self.c.path("copy", "log"), 0)
        self.c.procs["copy"] = Daemon([program, "--config", self.c.path("copy", "config")], self.c.path("copy", "log"))
        self.c.procs["copy"].may_exit()

    def recognizes_staleness(self, site):
        """It gives up its identity and exits, or refuses to take over."""
        def verdict():
            g = self.c.group(site) or {}
            if g.get("role") == "primary":
                return "serves"
            if self.c.sharded and "treating it as a new disk" in self.log(site):
                return "refuses"  # only that shard restarts
            return "refuses" if self.c.procs[site].may_exit() == 1 or g.get("state") == "blocked" else None
        self.check(f"the stale store at {site} is not served", wait_for("a verdict", 60, verdict) == "refuses")

    def beside_the_original(self):
        """The primary, the witness and the secondary are copied in turn."""
        c = self.c
        for member, observer in (("east", "west"), ("witness", "west"), ("west", "east")):
            self.clone(member)
            self.start_copy(member)
            wait_for(f"{observer} names the duplicate of {member}", 30, lambda: any(
                "duplicate" in text and member in text
                for text in [c.group(observer)["reason"],
                             *(m["note"] for m in c.status(observer)["quorum"]["members"])]))
            wait_for("the copy is told", 30, lambda: "duplicate" in self.log("copy"))
            self.check("status warns", "duplicate" in c.group(observer)["reason"])
            c.kill("copy")
        self.check("the data is unchanged", self.io(c.primary(), "read -P 1"))

    def original_is_paused(self):
        """East opens the replication link, so its copy can connect from any address."""
        c = self.c
        self.ctl("east", "switchover", "pg", "--to", "west")
        self.clone("east")
        self.start_copy("east")
        c.wait_admin("copy")
        c.freeze("east")
        self.write("west", 2)
        c.kill("west")
        c.thaw("east")
        self.recognizes_staleness("east")
        c.kill("copy")
        c.start("west")
        c.wait_state("west", "in-sync")
        self.check("no write is lost", self.io(c.primary(), "read -P 2"))

    def replace_by_copy(self, site):
        """The copy gets only the store: the quorum member stays valid and cannot give it away."""
        c = self.c
        c.kill(site)
        c.sh(["cp", "--sparse=always", c.path(site, "store"), self.path("original")])
        c.start(site)

    def original_returns(self, site):
        c = self.c
        for member in c.sites:
            c.kill(member)
        os.replace(self.path("original"), c.path(site, "store"))
        c.start(site)
        self.recognizes_staleness(site)

    def secondary_is_stopped(self):
        """With this policy the secondary never leaves the in-sync set."""
        self.ctl("east", "group", "set", "pg", "--on-peer-loss", "stop")
        self.replace_by_copy("west")
        self.write("east", 2)
        self.original_returns("west")

    def primary_is_stopped(self):
        self.c.kill("west")
        self.c.wait_state("east", "degraded")
        self.write("east", 2)
        self.replace_by_copy("east")
        self.write("east", 3)
        self.original_returns("east")

    def copy_is_all_that_is_left(self):
        c = self.c
        self.ctl("east", "group", "set", "pg", "--on-peer-loss", "stop")
        self.copy_live_store("west", self.path("original"))
        self.write("east", 2)
        c.kill("west")
        c.stop("east")  # tells the witness where the journal ends
        self.original_returns("west")
        self.ctl("west", "failover", "pg", "--to", "west", want=3)
        self.ctl("west", "failover", "pg", "--to", "west", "--accept-loss", "unknown")
        self.check("the copy is served once the loss is accepted", self.io("west", "read -P 1"))

    def etcd_admits_the_copy(self):
        for pattern, site in enumerate(self.c.sites, 2):
            self.clone(site)
            self.write("east", pattern)
            self.start_copy(site)
            self.recognizes_staleness("copy")
            self.c.kill("copy")
            self.check("the primary is undisturbed", self.io("east", f"read -P {pattern}"))


def run(case):
    with (EtcdCluster if case.startswith("etcd") else Cluster)(BUILD, size="128MiB", timers=BACK_SOON, stores=1) as c:
        c.create(size="4MiB")
        test = Duplicates(c)
        test.write("east", 1)
        getattr(test, case)()
        return test.checks


@pytest.mark.parametrize("case", ["beside_the_original", "original_is_paused", "secondary_is_stopped",
                                  "primary_is_stopped", "copy_is_all_that_is_left", "etcd_admits_the_copy"])
def test_a_copy_of_a_site_does_no_harm(case):
    run(case)
