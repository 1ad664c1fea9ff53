# SPDX-License-Identifier: Apache-2.0
"""Sites and the witness are restarted, killed and replaced under a writer: each scene on real processes.

Every scene begins and ends with a group in-sync; after each one every acknowledged write is checked.
"""
import os
import signal
import struct
import time

import pytest

from cluster import BACK_BY_TAIL, BUILD, SITES, Cluster, wait_for
from scenes import Writer, Writes, expect_timing

ENTRY = struct.Struct("<QQQQQQ")
ISSUED, ACKED = 1, 2
RECORD_HEAD = 4096  # at most so much goes with the bytes of a write: its header, and its end to whole blocks
MIB = 1 << 20

pytestmark = pytest.mark.timed


class Scenes(Writes):
    def issued_bytes_since(self, when_ns):
        """Bytes, and number, of writes issued after that time."""
        if not self.record_bytes():
            return 0, 0
        with open(self.record, "rb") as f:
            data = f.read()
        found = [e[3] for e in ENTRY.iter_unpack(data[:len(data) // ENTRY.size * ENTRY.size])
                 if e[0] == ISSUED and e[4] >= when_ns]
        return sum(found), len(found)

    def bounded(self, sender, before, since_ns):
        """What replication sent: at most what was written since the restart began, and 1 MiB; nothing of a base."""
        after = self.c.sent(sender)
        written, count = self.issued_bytes_since(since_ns)
        sent = after["record"] - before["record"]
        most = written + count * RECORD_HEAD + MIB
        self.expect("no full copy, no comparison", all(after[k] == before[k] for k in ("base", "compare")), f"{before} {after}")
        self.expect("at most the tail and 1 MiB are sent", sent <= most, f"{sent} bytes, {written} written, {count} writes")
        return f"{sent} bytes were sent, {written} written"

    def go_round(self, primary):
        """Write more than any journal here holds, so that its beginning is gone."""
        journal = self.c.metric(primary, "twinshore_journal_size_bytes")
        since = time.monotonic_ns()
        w = Writer(self, primary, rate=0)
        wait_for("more than the journal is written", 300, lambda: self.issued_bytes_since(since)[0] > 1.5 * journal)
        w.join()

    # --- scenes ---
    def secondary_restarts(self):
        primary, other = self.sides()
        w = Writer(self, primary)
        before, since = self.c.sent(primary), time.monotonic_ns() - 100_000_000
        self.c.stop(other)
        w.some()
        self.c.start(other)
        _, report = self.in_sync_under(w)
        said = self.bounded(primary, before, since)
        expect_timing("the gap is bounded", report["longest_gap_seconds"] <= 3, report)
        return f"{said}, gap {report['longest_gap_seconds']:.2f} s"

    def primary_restarts(self):
        primary, other = self.sides()
        w = Writer(self, primary)
        before, since = self.c.sent(other), time.monotonic_ns() - 100_000_000
        self.c.stop(primary)
        w.some()
        self.c.start(primary)
        now, report = self.in_sync_under(w)
        self.expect("the other site serves", now == other, now)
        said = self.bounded(other, before, since)
        expect_timing("the gap is bounded", report["longest_gap_seconds"] <= 3, report)
        return f"{said}, gap {report['longest_gap_seconds']:.2f} s"

    def _all_at_once(self, names, sig):
        primary, _ = self.sides()
        w = Writer(self, primary)
        for m in names:
            self.c.procs[m].send_signal(sig)
        for m in names:
            rc = self.c.procs.pop(m).wait(30)
            self.expect("a clean stop", sig == signal.SIGKILL or rc == 0, f"{m}: {rc}")
        for m in names:
            self.c.start(m)
        _, report = self.in_sync_under(w)
        return f"gap {report['longest_gap_seconds']:.2f} s, {report['acknowledged']} acknowledged"

    def both_stop_at_once(self):
        return self._all_at_once(SITES, signal.SIGTERM)

    def all_killed_at_once(self):
        return self._all_at_once(("east", "west", "witness"), signal.SIGKILL)

    def witness_restarts(self):
        def witness_is(there):
            members = (self.c.status(primary) or {"quorum": {"members": []}})["quorum"]["members"]
            return any(m["name"] == "witness" and m["reachable"] == there for m in members)
        primary, _ = self.sides()
        w = Writer(self, primary)
        self.c.kill("witness")
        wait_for("the witness is missed", 60, lambda: witness_is(False))
        w.some()
        self.c.start("witness")
        wait_for("the witness is back", 60, lambda: witness_is(True))
        now, report = self.in_sync_under(w)
        self.expect("the same primary", now == primary, now)
        expect_timing("no gap over 1 s", report["longest_gap_seconds"] <= 1, report)
        self.expect("one connection all the time", report["connects"] == 1, report)
        return f"gap {report['longest_gap_seconds']:.2f} s"

    def secondary_killed(self):
        primary, other = self.sides()
        w = Writer(self, primary)
        self.c.kill(other)
        g = self.c.wait_state(primary, "degraded", role="primary")
        self.expect("only the primary is in sync", g["in_sync"] == [primary], g)
        self.expect("a guarantee that says so", other not in g["guarantee"] or "not" in g["guarantee"], g["guarantee"])
        self.c.start(other)
        now, report = self.in_sync_under(w)
        self.expect("the same primary", now == primary, now)
        expect_timing("the gap is bounded", report["longest_gap_seconds"] <= 5, report)
        return f"gap {report['longest_gap_seconds']:.2f} s"

    def stop_on_peer_loss(self):
        """With --on-peer-loss stop nothing is acknowledged by one site alone."""
        primary, other = self.sides()
        self.c.ctl(primary, "group", "set", "pg", "--on-peer-loss", "stop")
        w = Writer(self, primary)
        self.c.kill(other)
        gone = time.monotonic_ns()
        g = self.c.wait_state(primary, "suspended")
        self.expect("suspended with a reason", bool(g["reason"]), g)
        time.sleep(1)  # it must stay so
        back = time.monotonic_ns()
        self.c.start(other)
        self.in_sync_under(w)
        with open(self.record, "rb") as f:
            data = f.read()
        alone = sum(1 for e in ENTRY.iter_unpack(data[:len(data) // ENTRY.size * ENTRY.size])
                    if e[0] == ACKED and gone + 100_000_000 < e[4] < back)
        self.expect("nothing is acknowledged by one site", alone == 0, alone)
        self.c.ctl(self.in_sync(), "group", "set", "pg", "--on-peer-loss", "continue")
        return "nothing was acknowledged alone"

    def replaced_disk(self, at_once=False):
        """A secondary with an empty store of the same name gets a full copy and is never believed before."""
        primary, other = self.sides()
        self.go_round(primary)
        w = Writer(self, primary)
        self.c.kill(other)
        if not at_once:
            self.c.wait_state(primary, "degraded", role="primary")
        self._empty(other)
        self.c.start(other)
        wait_for("a full copy", 60, lambda: self.c.sent(primary)["base"] > 0)
        self.expect("the same primary", self.in_sync_under(w)[0] == primary)
        self.c.kill(primary)
        self.c.wait_serving(other)
        self.verify(other)
        self.c.start(primary)
        self.in_sync()
        return "copied, then it served"

    def replaced_disk_at_once(self):
        """Back so soon that it still counts as in sync."""
        return self.replaced_disk(at_once=True)

    def replaced_primary_disk(self):
        """The same for the site that was the primary: it comes back empty at once, and must not serve."""
        primary, other = self.sides()
        w = Writer(self, primary)
        self.c.kill(primary)
        self._empty(primary)
        self.c.start(primary)
        self.expect("the other site serves", self.in_sync_under(w)[0] == other)
        return "the other site served, and copied"

    def _copy(self, site):
        """A copy of a secondary's store as it is now, taken while the site is stopped, and dropped: the group has changed since."""
        self.c.stop(site)
        self.c.wait_state("west" if site == "east" else "east", "degraded", role="primary")
        self.c.sh(["cp", "--sparse=always", self.c.path(site, "store"), self.c.path(site, "store.old")])
        self.c.start(site)
        self.in_sync()

    def _put_back(self, site):
        os.replace(self.c.path(site, "store.old"), self.c.path(site, "store"))

    def _start_older(self, site, or_else=lambda: False):
        """Start it again whenever it ends, as a service manager does, until it has noticed what store it has, and runs."""
        def look():
            if self.c.procs[site].may_exit() is None:
                return or_else()
            with open(self.c.path(site, "log"), encoding="utf-8") as f:
                said = "as a new disk" in f.read()
            self.c.procs.pop(site)
            self.c.start(site)
            return said
        self.c.start(site)
        wait_for(f"{site} does not believe its store", 90, look)

    def older_secondary(self):
        """An earlier copy of a secondary's store is put back while its primary is away: it must not serve."""
        primary, other = self.sides()
        Writer(self, primary).join()
        self._copy(other)
        self.expect("the same primary", self.in_sync() == primary)
        Writer(self, primary).join()
        self.c.kill(other)
        self.c.kill(primary)
        self._put_back(other)
        self._start_older(other)
        time.sleep(5)  # far longer than a takeover takes
        g = self.c.group(other)
        self.expect("it serves nothing", g and g["role"] != "primary" and "replaced" in g["reason"], g)
        self.c.start(primary)
        self.expect("the one that has all serves", self.in_sync() == primary)
        return self._equal(primary, other)

    def older_primary(self):
        """The same for the primary, back at once, while the other site is there."""
        primary, first = self.sides()
        Writer(self, primary).join()
        self._copy(first)
        back, now = self.sides()
        self.c.stop(back)
        self.c.wait_serving(first)
        self.c.start(back)
        self.expect("it serves", self.in_sync() == now == first, (now, first))
        w = Writer(self, first)
        self.c.kill(first)
        self._put_back(first)
        self._start_older(first, lambda: self.is_in_sync(back))  # dropped before it noticed
        self.expect("the other serves", self.in_sync_under(w)[0] == back)
        return self._equal(back, first)

    def _equal(self, primary, other):
        """In sync and stopped, both stores have the same content; and the copy serves it."""
        self.c.kill(primary, signal.SIGTERM)
        self.c.wait_serving(other)
        self.verify(other)
        self.c.start(primary)
        self.in_sync()
        self.c.stop(primary)
        self.c.stop(other)
        roots = [{d["name"]: d["digest"] for d in self.c.ctl_offline(s) if d["kind"] == "volume"} for s in SITES]
        self.expect("equal digests", roots[0] == roots[1] and roots[0], roots)
        return "not believed, filled again, equal digests"

    def _empty(self, site):
        self.c.sh([self.c.bin("twinshore"), "store", "format", self.c.path(site, "store"), "--force"], timeout=120)

    def deletes_after_failover(self):
        """A volume and a group that were deleted are gone at both sites, after a failover too."""
        primary, other = self.sides()
        c = self.c
        Writer(self, primary).join()
        c.ctl(primary, "group", "create", "tmp", "--sync", other)
        for v in ("tmp/a", "tmp/b"):
            c.ctl(primary, "volume", "create", v, "--size", "16MiB")
        wait_for("tmp is in-sync", 60, lambda: (c.group(primary, "tmp") or {}).get("state") == "in-sync")
        c.ctl(primary, "volume", "delete", "tmp/a", "--purge")
        c.kill(primary)
        g = c.wait_serving(other, "tmp")
        self.expect("only b is left", [v["name"] for v in g["volumes"]] == ["b"], g)
        c.start(primary)
        wait_for("tmp is in-sync again", 60, lambda: (c.group(other, "tmp") or {}).get("state") == "in-sync")
        self.in_sync()
        c.ctl(other, "group", "delete", "tmp", "--purge", "--force")
        self.expect("gone here", c.group(other, "tmp") is None)
        wait_for("gone there", 30, lambda: c.status(primary) and c.group(primary, "tmp") is None)
        c.kill(other)
        c.wait_serving(primary)
        self.expect("still gone", c.group(primary, "tmp") is None)
        c.start(other)
        self.in_sync()
        self.expect("gone at both", all(c.group(s, "tmp") is None for s in SITES))
        return "gone at both sites"


SCENES = ("secondary_restarts", "primary_restarts", "witness_restarts", "secondary_killed", "stop_on_peer_loss",
          "both_stop_at_once", "all_killed_at_once", "deletes_after_failover", "replaced_disk",
          "replaced_disk_at_once", "replaced_primary_disk", "older_secondary", "older_primary")

TAILS = ("secondary_restarts", "primary_restarts")


@pytest.mark.parametrize("name", SCENES)
def test_restart(name):
    with Cluster(BUILD, size=BACK_BY_TAIL if name in TAILS else "128MiB", stores=1 if "older" in name else 2) as c:
        c.create()
        print(getattr(Scenes(c, c.bin("ack_writer")), name)())
