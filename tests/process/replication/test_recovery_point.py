# SPDX-License-Identifier: Apache-2.0
"""Both ends of an asynchronous link report lag, recovery point and RPO, and report unknown values as unknown."""
import pytest

from cluster import BUILD, Cluster, wait_for
from scenes import Checks


class Link(Checks):
    def peer(self, site):
        return self.c.group(site)["peers"][0]

    def text(self, site):
        return self.c.sh([self.c.bin("twinshore"), "--admin", self.c.path(site, "admin"), "status"])

    def warns(self, site, words):
        wait_for(f"{site} warns '{words}'", 30, lambda: words in (self.c.group(site) or {}).get("reason", ""))

    def rpo_metric(self, site):
        return self.c.metric(site, r'twinshore_rpo_ok\{group="pg",site="south"\}')

    def healthy(self):
        for site in self.c.sites:
            wait_for(f"{site} is healthy", 30, lambda: (g := self.c.group(site)) and not g["reason"] and
                     g["peers"][0]["lag_bytes"] == 0)

    def paused(self):
        c = self.c
        self.ctl("east", "pause", "pg", "south")
        self.warns("east", "paused")
        c.sh(["qemu-io", "-f", "raw", "-c", "write -P 1 0 4M", c.uri("east")])
        for site in c.sites:
            self.warns(site, "is older than its RPO")
            wait_for(f"{site} knows the lag", 30, lambda: (self.peer(site)["lag_bytes"] or 0) >= 4 << 20)
            point = self.peer(site)["recovery_point"]
            self.check("the point is dated", point["site"] == "south" and point["age_seconds"] >= 2, point)
            self.check("the metric shows the miss", self.rpo_metric(site) == 0)
            self.check("status has a line for south", "RPO missed" in self.text(site), self.text(site))
            wait_for("an event reports the miss", 30, lambda: "-> missed" in c.sh(
                [c.bin("twinshore"), "--admin", c.path(site, "admin"), "events"]))

    def one_end_is_down(self):
        c = self.c
        c.kill("east")
        self.warns("south", "unreachable; this site lacks at least 4")
        c.start("east")
        self.healthy()
        wait_for("the RPO is met again", 30, lambda: self.rpo_metric("east") == self.rpo_metric("south") == 1)
        c.kill("east")
        self.warns("south", "east, is unreachable")
        self.check("south does not report 0", self.peer("south")["lag_bytes"] != 0, self.peer("south"))
        c.kill("south")
        c.start("east")
        self.warns("east", "south is unreachable")
        self.check("a restarted primary does not know the lag", self.peer("east")["lag_bytes"] is None)
        self.check("nor the recovery point", "recovery point unknown, lag unknown" in self.text("east"))
        self.check("unknown does not meet the RPO", self.rpo_metric("east") == 0)


def run(*mode):
    with Cluster(BUILD, south="pair") as c:
        test = Link(c)
        test.ctl("east", "group", "create", "pg")
        test.ctl("east", "volume", "create", "pg/db", "--size", "4MiB")
        test.ctl("east", "group", "set", "pg", "--async", "south", "--rpo", "2s", *mode)
        test.healthy()
        test.paused()
        test.one_end_is_down()
        return test.checks


@pytest.mark.parametrize("mode", [(), ("--mode", "snapshot", "--every", "1s")], ids=["stream", "snapshot"])
def test_the_recovery_point_is_reported(mode):
    run(*mode)
