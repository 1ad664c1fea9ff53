#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Rounds on real processes: the primary is killed, frozen or cut off under a writer.

usage: failover_test.py BUILD [--rounds N] [--json FILE] [--timers default|tuned]
                        [--kinds kill,freeze,cut,link,witness,switch,takeover] [--no-digest]

Kind link: the two sites lose each other and both still see the witness; witness: that one is killed.
Kind switch: an operator switches over, takeover: one lets the secondary take over, both under the same writer.
After each round every acknowledged write is checked byte for byte at the new primary; the old one
returns and must become in-sync; the next round goes the other way round. After every tenth round
both are stopped and their digests compared, and after a clean restart the bytes sent are bounded.
"""
import argparse
import json
import os
import statistics
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "lib"))
from cluster import Cluster, Failed, wait_for  # noqa: E402
from scenes import Writer, Writes  # noqa: E402

KINDS = ("kill", "freeze", "cut")
NEED_WIRES = {"cut", "link"}
WAITS = "twinshore_authority_waits_total"
STAYS = ("link", "witness")  # whoever is primary remains it


class Rounds(Writes):
    def __init__(self, cluster, writer):
        super().__init__(cluster, writer)
        self.gaps, self.acked = [], 0

    def write_through(self, fault):
        """Run the writer, do fault(primary) in the middle, and go on until a write is acknowledged after it; its report."""
        primary, other = self.sides()
        w = Writer(self, primary, rate=0)
        w.some(20)
        fault(primary)
        report = w.join()
        self.acked += report["acknowledged"]
        return primary, other, report

    def switch(self, primary):
        """On a busy machine the other site may be out of the in-sync set for a moment: it is told to try again."""
        other = "west" if primary == "east" else "east"

        def done():
            try:
                self.c.ctl(primary, "switchover", "pg", "--to", other)
                return True
            except Failed as e:
                if "not in the in-sync set" not in str(e):
                    raise
                return False
        wait_for(f"a switchover to {other}", 60, done)
        g = self.c.group(primary)
        if g["primary"] != other or len(g["in_sync"]) != 2:
            raise Failed(f"after a switchover to {other}: primary {g['primary']}, in sync {g['in_sync']}")

    def takeover(self, primary):
        other = "west" if primary == "east" else "east"
        self.c.ctl(other, "failover", "pg", "--to", other)
        if (self.c.group(other) or {}).get("role") != "primary":
            raise Failed(f"{other} has not taken over")

    def lose_witness(self, primary):
        """No write waits for the quorum before, while or after it has one member less."""
        waits = self.c.metric(primary, WAITS)
        self.c.kill("witness")
        wait_for("the witness is missed", 30, lambda: not self.witness_seen(primary))
        now = self.c.metric(primary, WAITS)
        if now != waits:
            raise Failed(f"{now - waits:.0f} writes waited for the quorum when the witness was lost")

    def witness_seen(self, site):
        return any(m["name"] == "witness" and m["reachable"] for m in self.c.status(site)["quorum"]["members"])

    def round(self, kind):
        c = self.c
        fault = {"kill": c.kill, "freeze": c.freeze, "cut": c.cut, "link": lambda _: c.cut_link(), "witness": self.lose_witness,
                 "switch": self.switch, "takeover": self.takeover}[kind]
        old, new, report = self.write_through(fault)
        if kind in STAYS:
            old, new = new, old
        c.wait_serving(new)
        self.gaps.append(report["longest_gap_seconds"])
        self.verify(new)
        {"kill": c.start, "freeze": c.thaw, "cut": c.mend, "link": lambda _: c.cut_link(False),
         "witness": lambda _: c.start("witness")}.get(kind, lambda _: None)(old)
        c.wait_state(new, "in-sync", 180, role="primary")
        self.verify(new)
        return report

    def digests(self):
        """Both stopped cleanly: store check --digest prints the same roots."""
        c = self.c
        primary, other = self.sides()
        c.stop(other)
        c.stop(primary)
        roots = [c.ctl_offline(site) for site in (primary, other)]
        if roots[0] != roots[1]:
            raise Failed(f"digests differ: {roots}")
        c.start(primary)
        c.start(other)
        c.wait_admin(primary)
        c.wait_admin(other)
        self.in_sync()


def main():
    ap = argparse.ArgumentParser()
    ap.add_argument("build")
    ap.add_argument("--rounds", type=int, default=9)
    ap.add_argument("--json")
    ap.add_argument("--timers", default="default")
    ap.add_argument("--kinds", default=",".join(KINDS))
    ap.add_argument("--no-digest", action="store_true")
    a = ap.parse_args()
    passed = failed = 0
    kinds = a.kinds.split(",")
    wires = NEED_WIRES & set(kinds)
    netns = (bool(wires) and os.geteuid() == 0
             and subprocess.run(["ip", "netns", "list"], capture_output=True, check=False).returncode == 0)
    skipped = 0
    if wires and not netns:
        skipped = a.rounds * len(wires) // len(kinds)
        kinds = [k for k in kinds if k not in wires]
    writer = os.path.join(a.build, "tests/process/ack_writer")
    try:
        with Cluster(a.build, netns=netns, timers=a.timers) as c:
            c.create()
            rounds = Rounds(c, writer)
            for i in range(a.rounds):
                kind = kinds[i % len(kinds)]
                report = rounds.round(kind)
                if any(c.branches(site) for site in c.sites):
                    raise Failed(f"an ordinary failover ({kind}) has left a branch")
                passed += 1
                print(f"round {i + 1} {kind}: {report['acknowledged']} acknowledged, none lost, "
                      f"gap {report['longest_gap_seconds']:.2f} s", flush=True)
                if not a.no_digest and (i + 1) % 10 == 0 or i + 1 == a.rounds and not a.no_digest:
                    rounds.digests()
                    passed += 1
                    print("digests equal at both sites", flush=True)
            gaps = sorted(rounds.gaps)
            print(f"{a.kinds}: acknowledged {rounds.acked}; gap median {statistics.median(gaps):.2f} s, worst {gaps[-1]:.2f} s")
            if a.json:
                with open(a.json, "w", encoding="utf-8") as f:
                    json.dump({"gaps": rounds.gaps, "acknowledged": rounds.acked, "rounds": a.rounds}, f)
    except (Failed, subprocess.TimeoutExpired) as e:
        failed += 1
        print(f"FAILED: {e}")
    print(f"{passed} passed, {failed} failed, {skipped} skipped")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
