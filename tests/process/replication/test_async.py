# SPDX-License-Identifier: Apache-2.0
"""Three sites as real processes: east and west in sync, south async by the stream.

distant: south is no member of the quorum; member: it is one, in the witness's place; pair: east and south alone,
without a quorum.  Under a writer: the lag is told; south frozen, paused, removed, away for longer than the journal:
no write waits for it and it catches up; the primary is killed and south goes on from the other site.  At the end the
digests of all sites are equal and every acknowledged write is there.
"""
import statistics
import time

import pytest

from cluster import BUILD, Cluster, Failed, wait_for
from failover.test_restart import Scenes
from marks import full
from scenes import Writer, expect_timing, play

LAG = 0.5  # seconds under light load on one machine; usual are 0.02
GAP = 2.0  # seconds without an acknowledgement while only south is disturbed; usual are 0.05
AWAY = 2 * GAP  # so long south is away: who waited for it would have a gap of that

pytestmark = pytest.mark.timed


class Async(Scenes):
    def peer(self, site, name="south"):
        g = self.c.group(site)
        return next((p for p in (g or {}).get("peers", []) if p["site"] == name), None)

    def caught_up(self, site, seconds=60):
        """South has all that `site`, which writes nothing now, has; its state is streaming."""
        def check():
            g, p, s = self.c.group(site), self.peer(site), self.c.group("south")
            return (g and p and s and p["state"] == "streaming" and p["lag_bytes"] == 0 and
                    g["commit_lsn"] == g["head_lsn"] == s["commit_lsn"] == p["durable_lsn"])
        return wait_for(f"south has what {site} has", seconds, check)

    def quiet(self, report):
        expect_timing("no write waited for the async site", report["longest_gap_seconds"] <= GAP, report)
        return f"gap {report['longest_gap_seconds']:.3f} s"

    def primary_now(self):
        return wait_for("a primary", 60, self.c.primary)

    # --- scenes ---
    def stream(self):
        primary = self.primary_now()
        w = Writer(self, primary)
        lags, end = [], time.monotonic() + 3
        while time.monotonic() < end:
            p = self.peer(primary)
            self.expect("an async peer", p and p["mode"] == "async", p)
            lags.append(p["lag_seconds"])
        self.quiet(w.join())
        self.caught_up(primary)
        p = self.peer(primary)
        self.expect("the newest write there is known", p["newest_time"] is not None and p["lag_seconds"] == 0, p)
        expect_timing("the lag is small", statistics.quantiles(lags, n=100)[98] <= LAG, lags)
        return f"lag median {statistics.median(lags):.3f}, most {max(lags):.3f} s of {len(lags)} looks"

    def frozen(self):
        primary = self.primary_now()
        w = Writer(self, primary)
        self.c.freeze("south")
        wait_for("its lag is told while it is away", 60, lambda: (
            lambda p: p and p["lag_bytes"] > 0 and p["lag_seconds"] > AWAY)(self.peer(primary)))
        g = self.c.group(primary)
        self.expect("the group is as it was", g["state"] == ("async" if self.c.south == "pair" else "in-sync"), g)
        w.some()
        self.c.thaw("south")
        said = self.quiet(w.join())
        self.caught_up(primary)
        return said

    def paused(self):
        primary = self.primary_now()
        w = Writer(self, primary)
        self.c.ctl(primary, "pause", "pg", "south")
        wait_for("paused", 10, lambda: self.peer(primary)["state"] == "paused")

        def still():
            before = self.c.group("south")["commit_lsn"]
            w.some()
            return self.c.group("south")["commit_lsn"] == before
        wait_for("what was on its way has arrived", 20, still)
        self.expect("nothing goes out", still())
        self.c.ctl(primary, "resume", "pg", "south")
        said = self.quiet(w.join())
        self.caught_up(primary)
        return said

    def removed(self):
        primary = self.primary_now()
        w = Writer(self, primary)
        self.c.ctl(primary, "group", "set", "pg", "--remove", "south")
        self.expect("it is gone", self.peer(primary) is None, self.c.group(primary))
        wait_for("south knows", 10, lambda: self.c.group("south")["role"] == "none")
        self.c.ctl(primary, "group", "set", "pg", "--async", "south")
        said = self.quiet(w.join())
        self.caught_up(primary)
        return said

    def away_for_long(self):
        """Longer than any journal: its cursor does not hold the journal, and it is filled again."""
        primary = self.primary_now()
        self.c.kill("south")
        self.go_round(primary)
        before = self.c.sent(primary)
        w = Writer(self, primary)
        self.c.start("south")
        wait_for("south follows again", 120, lambda: (self.peer(primary) or {}).get("state") == "streaming")
        said = self.quiet(w.join())
        self.caught_up(primary, 120)
        after = self.c.sent(primary)
        return f"{said}; sent {after['record'] - before['record']} of records, {after['base'] - before['base']} of a base"

    def failover(self):
        if self.c.south == "pair":
            return "no other site"
        primary, other = self.sides()
        w = Writer(self, primary)
        base = self.c.sent(other)["base"]
        self.c.kill(primary)
        report = w.join()
        self.c.wait_serving(other)
        self.caught_up(other)
        self.expect("from the last common LSN", self.c.sent(other)["base"] == base, self.c.sent(other))
        expect_timing("the gap is bounded", report["longest_gap_seconds"] <= 5, report)
        self.c.start(primary)
        self.in_sync()
        self.caught_up(other)
        return f"gap {report['longest_gap_seconds']:.2f} s, south went on from {other} without a base"

    def snapshots(self):
        """A snapshot and a clone of it come along by their records."""
        primary = self.primary_now()
        w = Writer(self, primary)
        self.c.ctl(primary, "snapshot", "create", "pg", "--name", "moment")
        wait_for("the snapshot is at south", 30, lambda: "moment" in self.c.snapshots("south"))
        self.c.ctl(primary, "clone", "pg@moment", "copy")
        wait_for("the clone is at south", 30, lambda: (self.c.group("south", "copy") or {}).get("volumes"))
        said = self.quiet(w.join())
        self.caught_up(primary)
        return said

    def south_restarts_alone(self):
        """All others are away: it keeps its copy, and serves nothing."""
        for site in self.c.sites:
            if site != "south":
                self.c.stop(site)
        self.c.kill("south")
        self.c.start("south")
        self.c.wait_admin("south")
        g = self.c.group("south")
        self.expect("it does not serve", g and g["role"] != "primary" and g["volumes"], g)
        for site in self.c.sites:
            if site != "south":
                self.c.start(site)
        primary = self.primary_now()
        if self.c.south != "pair":
            self.in_sync()
        self.caught_up(primary)
        return "kept"

    def equal(self):
        primary = self.primary_now()
        self.verify(primary)
        self.caught_up(primary)
        for site in self.c.sites:
            self.c.stop(site)
        roots = [{(d.get("group"), d["name"]): d["digest"] for d in self.c.ctl_offline(s)} for s in self.c.sites]
        self.expect("equal digests", roots[0] and all(r == roots[0] for r in roots), roots)
        return f"{len(roots)} sites have equal digests"


def create(c):
    sync = [] if c.south == "pair" else ["--sync", "west"]

    def attempt():
        try:
            c.ctl("east", "group", "create", "pg", *sync, "--async", "south", "--mode", "stream")
            return True
        except Failed:
            return False
    wait_for("a group can be created", 60, attempt)
    c.ctl("east", "volume", "create", "pg/db", "--size", "64MiB")
    c.wait_state("east", "async" if c.south == "pair" else "in-sync", role="primary")


@pytest.mark.parametrize("south", ["distant", "pair", full("member")])
def test_asynchronous_replication(south):
    with Cluster(BUILD, south=south) as c:
        create(c)
        scenes = Async(c, c.bin("ack_writer"))
        play((scene, getattr(scenes, scene)) for scene in (
            "stream", "frozen", "paused", "removed", "failover", "snapshots", "away_for_long", "south_restarts_alone", "equal"))
