# SPDX-License-Identifier: Apache-2.0
"""No dead ends: in each degraded or blocked state, the command that `explain` recommends restores service."""
import json
import os
import re
import shutil
import subprocess

import pytest

from cluster import BACK_SOON, BUILD, Cluster, Failed, wait_for
from scenes import Checks

EXIT_REFUSED = 3
OPTIONS = r"--fenced \w+|--accept-loss \w+|--force"


class Operator(Checks):
    def advice(self, site):
        try:
            return " ".join(self.c.ctl(site, "explain", "pg")["advice"])
        except Failed as error:
            return str(error)

    def follow(self, site, expected):
        """Run the recommended command where the advice says, and add the options that a refusal asks for."""
        c = self.c
        try:
            found = wait_for(f"{site} recommends '{expected}'", 30, lambda: re.search(
                rf"'twinshore ([^']*{expected}[^']* --on (\w+))'", self.advice(site)))
        except Failed as error:
            raise Failed(f"{error}; it says: {self.advice(site)}") from error
        site, args = found[2], found[1].split()
        result = subprocess.run([c.bin("twinshore"), "--admin", c.path(site, "admin"), "--json", *args],
                                capture_output=True, text=True, timeout=90, check=False)
        self.check(f"'{found[1]}' is accepted", result.returncode in (0, EXIT_REFUSED), result.stdout)
        if result.returncode == EXIT_REFUSED:
            message = json.loads(result.stdout)["error"]["message"]
            self.ctl(site, *args, *" ".join(re.findall(OPTIONS, message)).split())

    def serves(self, site):
        wait_for(f"{site} serves the data", 30, lambda: subprocess.run(
            ["qemu-io", "-f", "raw", "-c", "read -P 1 0 64k", "-c", "write 1M 4k", self.c.uri(site)],
            capture_output=True, timeout=60, check=False).returncode == 0)

    def healthy(self, site):
        wait_for(f"{site} needs no action", 30, lambda: self.advice(site) == "nothing")

    def add_south(self):
        self.ctl("east", "group", "set", "pg", "--async", "south")
        wait_for("south has everything", 30, lambda: (self.c.group("south") or {}).get("commit_lsn") ==
                 self.c.group("east")["commit_lsn"])

    def policy_then_blocked(self):
        self.ctl("east", "group", "set", "pg", "--min-isr", "2", "--on-peer-loss", "stop")
        self.c.kill("west")
        self.follow("east", "group set")
        self.serves("east")
        self.c.kill("east")
        self.c.start("west")
        self.c.wait_state("west", "blocked")
        self.follow("west", "failover pg --to west(?= --on)")
        self.serves("west")

    def quorum_state_then_quorum_lost(self):
        self.c.kill("west")
        shutil.rmtree(self.c.path("west", "quorum"))
        self.c.start("west")
        self.follow("east", "quorum replace")
        self.c.wait_state("west", "in-sync")
        self.c.kill("witness")
        self.c.kill("west")
        self.follow("east", "--without-quorum")
        self.serves("east")

    def memory_lost(self):
        self.ctl("east", "group", "set", "pg", "--ack", "received", "--on-peer-loss", "stop")
        self.c.kill("west")
        self.c.kill("east")
        self.c.start("west")
        self.follow("west", "failover pg --to west(?= --on)")
        self.serves("west")

    def stale_store(self):
        c = self.c
        c.stop("west")
        c.wait_state("east", "degraded")
        c.sh(["cp", "--sparse=always", c.path("west", "store"), self.path("old")])
        c.start("west")
        c.wait_state("east", "in-sync")
        self.ctl("east", "group", "set", "pg", "--on-peer-loss", "stop")
        c.kill("west")
        c.kill("east")
        os.replace(self.path("old"), c.path("west", "store"))
        c.start("west")
        self.check("the stale store is detected", c.procs["west"].wait_exit(60) == 1)
        c.start("west")
        wait_for("west has a quorum", 30, lambda: c.wait_admin("west")["quorum"]["state"] == "ok")
        self.follow("west", "failover")
        self.serves("west")

    def distant_replica(self):
        c = self.c
        self.add_south()
        self.ctl("east", "pause", "pg", "south")
        self.follow("east", "resume")
        self.healthy("east")
        c.stop("south")
        self.follow("east", "--remove")
        self.healthy("east")
        c.start("south")
        self.follow("south", "--async")
        self.healthy("south")
        c.kill("west")
        wait_for("south names the site that is down", 30, lambda: "restart west" in self.advice("south"))
        c.kill("east")
        self.follow("south", "failover")
        self.serves("south")

    def best_copy_goes_down(self):
        c = self.c
        self.add_south()
        self.ctl("east", "pause", "pg", "south")
        c.do_io("east", "write 2M 4k")
        c.kill("witness")
        c.kill("east")
        wait_for("south recommends west", 30, lambda: "--to west" in self.advice("south"))
        c.kill("west")
        wait_for("south has lost its peers", 30, lambda: {p["state"] for p in c.group("south")["peers"]} == {"down"})
        advice = self.advice("south")
        self.check("it no longer recommends west", "--to west" not in advice, advice)
        self.follow("south", "failover")
        self.serves("south")

    def only_a_store_is_left(self, site="west"):
        for member in self.c.all:
            self.c.kill(member)
        self.c.sh(["rm", "-rf", *(self.c.path(site, name) for name in ("store.authority", "store.taken", "quorum"))])
        self.c.start(site)
        self.follow(site, "adopt")
        self.serves(site)

    def pair_demoted_then_registry_lost(self):
        self.add_south()
        self.ctl("east", "demote", "pg")
        self.follow("east", "promote")
        self.serves("east")
        self.only_a_store_is_left("south")
        self.only_a_store_is_left("east")

    def store_full(self):
        c = self.c
        self.ctl("east", "volume", "resize", "pg/db", "--size", "300MiB")
        fill = ["qemu-io", "-f", "raw", "-c", "write 4M 296M", c.uri("east")]
        writer = subprocess.Popen(fill, stdout=subprocess.DEVNULL)
        c.cleanup.callback(writer.kill)
        wait_for("the store fills", 90, lambda: "writes-waiting" in str(c.group("east")["problems"]))
        os.truncate(c.path("east", "store"), 640 << 20)
        self.follow("east", "store grow")
        self.check("the waiting write completes", writer.wait(90) == 0)
        self.healthy("east")
        self.serves("east")

    def pair_primary_lost(self):
        self.add_south()
        self.c.kill("east")
        self.follow("south", "failover")
        self.serves("south")


CASES = {"policy_then_blocked": None, "quorum_state_then_quorum_lost": None, "memory_lost": None, "stale_store": None,
         "distant_replica": "distant", "pair_primary_lost": "pair", "pair_demoted_then_registry_lost": "pair",
         "only_a_store_is_left": None, "store_full": "pair", "best_copy_goes_down": "distant"}


def run(case):
    with Cluster(BUILD, timers=BACK_SOON, south=CASES[case], stores=1 if "store" in case else 2) as c:
        if c.south == "pair":
            c.ctl("east", "group", "create", "pg")
            c.ctl("east", "volume", "create", "pg/db", "--size", "4MiB")
        else:
            c.create(size="4MiB")
        c.sh(["qemu-io", "-f", "raw", "-c", "write -P 1 0 64k", c.uri("east")])
        operator = Operator(c)
        getattr(operator, case)()
        return operator.checks


@pytest.mark.parametrize("case", CASES)
def test_the_advice_works(case):
    run(case)
