# SPDX-License-Identifier: Apache-2.0
"""A distant site that gets snapshots, as real processes: east and west in sync, south each second a snapshot.

Under a writer: the same snapshots, with equal digests, come to be at south; little more than what was changed is on the
wire; south frozen costs no write anything, and its RPO is told to be missed; paused and resumed; the last common
snapshot cannot be deleted; the others go; the primary is killed and the other site goes on from it.
"""
import os

import pytest

from replication.test_async import Async
from cluster import BUILD, Cluster, Failed, wait_for
from scenes import Writer, play

KEEP = 2

pytestmark = pytest.mark.timed


class Ship(Async):
    def snapshots(self, site):
        return {name: s for name, s in self.c.snapshots(site).items() if name.startswith("ship-")}

    def shipped(self, site):
        return (self.peer(site) or {}).get("shipped", {})

    def next_one(self, site, seconds=60):
        """A snapshot that is taken from now on is complete at south."""
        before = self.shipped(site).get("name")
        known = set(self.snapshots(site))
        name = wait_for("the next snapshot at south", seconds, lambda: (
            lambda n: n if n and n != before and n not in known else None)(self.shipped(site).get("name")))
        self.expect("it is at both sites", name in self.snapshots("south") and name in self.snapshots(site), name)
        return name

    # --- scenes ---
    def shipping(self):
        primary = self.primary_now()
        p = self.peer(primary)
        self.expect("its mode is told", p["mode"] == "snapshot", p)
        w = Writer(self, primary)
        first = self.next_one(primary)
        second = self.next_one(primary)
        self.quiet(w.join())
        a, b = self.snapshots(primary)[second], self.snapshots("south")[second]
        self.expect("UUID and LSN are the same", a["uuid"] == b["uuid"] and a["lsn"] == b["lsn"], (a, b))
        return f"{first}, {second}"

    def frozen(self):
        primary = self.primary_now()
        self.c.ctl(primary, "group", "set", "pg", "--rpo", "3s")
        w = Writer(self, primary)
        self.next_one(primary)
        self.c.freeze("south")
        wait_for("the missed promise is told", 30, lambda: "RPO" in self.c.group(primary)["reason"])
        self.c.thaw("south")
        said = self.quiet(w.join())
        self.next_one(primary)
        wait_for("it is kept again", 30, lambda: self.c.group(primary)["reason"] == "")
        self.c.ctl(primary, "group", "set", "pg", "--rpo", "off")
        return said

    def paused(self):
        primary = self.primary_now()
        self.c.ctl(primary, "pause", "pg", "south")
        before = self.shipped(primary)
        wait_for("two intervals have passed", 30, lambda: self.shipped(primary)["age_seconds"] > 2.5)
        self.expect("nothing is sent", self.shipped(primary).get("name") == before.get("name"), before)
        self.c.ctl(primary, "resume", "pg", "south")
        return self.next_one(primary)

    def retention(self):
        primary = self.primary_now()
        name = self.next_one(primary)
        self.c.ctl(primary, "pause", "pg", "south")
        try:
            self.c.ctl(primary, "snapshot", "delete", f"pg@{name}")
            self.expect("the last common snapshot is not deleted", False)
        except Failed as e:
            self.expect("the refusal names the site", "south" in str(e), e)
        self.c.ctl(primary, "resume", "pg", "south")
        wait_for("older ones go at the primary", 60, lambda: len(self.snapshots(primary)) <= KEEP + 1)
        return f"{len(self.snapshots(primary))} at {primary}, {len(self.snapshots('south'))} at south"

    def failover(self):
        primary, other = self.sides()
        self.next_one(primary)
        self.c.kill(primary)
        self.c.wait_serving(other)
        before = self.c.sent(other)
        w = Writer(self, other)
        name = self.next_one(other)
        self.quiet(w.join())
        after = self.c.sent(other)
        self.expect("from the last common snapshot", after["base"] == before["base"], (before, after))
        self.c.start(primary)
        self.in_sync()
        return f"{name} from {other}"

    def equal(self):
        """Nothing is written: the next snapshot is what all have."""
        primary = self.primary_now()
        self.verify(primary)
        self.next_one(primary)
        self.next_one(primary)
        # The sites stop one after the other: no further one may come to be meanwhile.
        self.c.ctl(primary, "group", "set", "pg", "--every", "1h")
        wait_for("south has the last one", 60, lambda: max(self.snapshots(primary)) == self.shipped(primary).get("name"))
        for site in self.c.sites:
            self.c.stop(site)
        roots = [{(d.get("group"), d["name"]): d["digest"] for d in self.c.ctl_offline(s)} for s in self.c.sites]
        for name, digest in roots[-1].items():  # a copy leaves older snapshots where they are: others may have more
            self.expect(f"the same {name}", all(r.get(name) == digest for r in roots), roots)
        self.expect("a snapshot is among them", len(roots[-1]) > 2, roots)
        return f"{len(roots)} sites have equal digests"


def test_snapshots_are_shipped():
    with Cluster(BUILD, south="distant") as c:
        def attempt():
            try:
                c.ctl("east", "group", "create", "pg", "--sync", "west", "--async", "south", "--mode", "snapshot", "--every", "1s")
                return True
            except Failed:
                return False
        wait_for("a group can be created", 60, attempt)
        c.ctl("east", "group", "set", "pg", "--keep-shipped", str(KEEP))
        c.ctl("east", "volume", "create", "pg/db", "--size", "64MiB")
        c.wait_state("east", "in-sync", role="primary")
        scenes = Ship(c, os.path.join(BUILD, "tests/process/ack_writer"))
        play((scene, getattr(scenes, scene)) for scene in ("shipping", "frozen", "paused", "retention", "failover", "equal"))
