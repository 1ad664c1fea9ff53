#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Let one thing after another go wrong with two sites and a witness on this machine, while a client writes.

After each fault the table says for how long no write was acknowledged, how many were, and how many of them are lost: everything
that was acknowledged is read back.  Faults:

  kill   a process ends by SIGKILL, and is started again
  stop   a process stands still (SIGSTOP), and goes on later
  cut    a machine's network is unplugged, and plugged in again
  slow   every byte between the machines takes 25 ms longer for a while

cut and slow need root and network namespaces.  The exit status is 0 when nothing was lost.
"""
import argparse
import json
import os
import random
import subprocess
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from cluster import MEMBERS, Cluster, Failed  # noqa: E402
from scenes import Writer, Writes  # noqa: E402
from wan import Wan, missing  # noqa: E402

FAULTS = ("kill", "stop", "cut", "slow")
NEED_WIRES = ("cut", "slow")
LASTS = 3  # seconds: longer than a takeover takes
SLOWER_US = 25000
ROW = "{:>5}  {:<5} {:<8} {:<10} {:>8}  {:>12}  {:>6}  {}"


class Chaos(Writes):
    def begin(self, fault, who):
        if fault == "slow":
            self.c.metro.say(f"--delay-us {SLOWER_US}")
        else:
            {"kill": self.c.kill, "stop": self.c.freeze, "cut": self.c.cut}[fault](who)

    def end(self, fault, who):
        if fault == "slow":
            self.c.metro.say("--delay-us 0")
        else:
            {"kill": self.c.start, "stop": self.c.thaw, "cut": self.c.mend}[fault](who)

    def role(self, who, primary):
        return "all" if who == "all" else "witness" if who == "witness" else "primary" if who == primary else "secondary"

    def round(self, fault, who):
        before = self.wait_in_sync()
        writer = Writer(self, before, rate=0)
        writer.some(20)
        self.begin(fault, who)
        time.sleep(LASTS)  # that is how long the fault lasts, not a wait for an event
        self.end(fault, who)
        report = writer.join()
        after = self.wait_in_sync()
        return {"fault": fault, "member": who, "role": self.role(who, before), "gap_seconds": report["longest_gap_seconds"],
                "acknowledged": report["acknowledged"], "lost": self.lost(after), "primary_before": before, "primary": after}


def plan(rounds, faults, seed):
    """Each fault as often as the others; the primary is hit every other time."""
    dice = random.Random(seed)
    for i in range(rounds):
        fault = faults[i % len(faults)]
        yield fault, "all" if fault == "slow" else "primary" if dice.random() < 0.5 else dice.choice(MEMBERS)


def print_row(i, r):
    moved = "" if r["primary"] == r["primary_before"] else f"{r['primary']} is primary now"
    print(ROW.format(i, r["fault"], r["member"], r["role"], f"{r['gap_seconds']:.2f} s", r["acknowledged"], r["lost"], moved).rstrip(),
          flush=True)


def run(c, a, faults):
    c.create()
    chaos = Chaos(c, os.path.join(a.build, "tests/process/ack_writer"))
    rows = []
    if not a.json:
        print(ROW.format("round", "fault", "who", "role", "gap", "acknowledged", "lost", "").rstrip(), flush=True)
    for i, (fault, who) in enumerate(plan(a.rounds, faults, a.seed)):
        rows.append(chaos.round(fault, chaos.wait_in_sync() if who == "primary" else who))
        if not a.json:
            print_row(i + 1, rows[-1])
    return {"seed": a.seed, "rounds": rows, "acknowledged": sum(r["acknowledged"] for r in rows), "lost": sum(r["lost"] for r in rows),
            "longest_gap_seconds": max(r["gap_seconds"] for r in rows)}


def chosen(a):
    """Of the faults that were asked for, those that this machine can make."""
    faults = a.faults.split(",")
    why = missing() if set(faults) & set(NEED_WIRES) else ""
    if why:
        print(f"chaos: without {' and '.join(NEED_WIRES)}: no network namespaces here: {why}", file=sys.stderr)
        faults = [f for f in faults if f not in NEED_WIRES]
    if not faults:
        raise Failed("no fault is left that can be made here")
    return faults


def main():
    ap = argparse.ArgumentParser(prog="tools/chaos", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    ap.add_argument("--build", default="build/quickstart", help=argparse.SUPPRESS)
    ap.add_argument("--rounds", type=int, default=8, metavar="N", help="faults, one after the other (8: about a minute)")
    ap.add_argument("--faults", default=",".join(FAULTS), metavar="A,B", help=f"of which kinds ({','.join(FAULTS)})")
    ap.add_argument("--seed", type=int, default=1, metavar="N", help="another one hits others (1)")
    ap.add_argument("--json", action="store_true", help="one JSON document in the place of the table")
    a = ap.parse_args()
    if a.rounds < 1:
        ap.error("--rounds is 1 or more")
    unknown = [f for f in a.faults.split(",") if f not in FAULTS]
    if unknown:
        ap.error(f"no such fault: {', '.join(unknown)} (known: {', '.join(FAULTS)})")
    try:
        faults = chosen(a)
        wires = bool(set(faults) & set(NEED_WIRES))
        with Wan(a.build) if wires else Cluster(a.build) as c:
            result = run(c, a, faults)
    except (Failed, subprocess.SubprocessError) as e:
        print(f"chaos: {e}", file=sys.stderr)
        return 1
    if a.json:
        print(json.dumps(result, indent=1))
    else:
        print(f"\n{result['acknowledged']} writes acknowledged, {result['lost']} lost; the longest gap was "
              f"{result['longest_gap_seconds']:.2f} s")
    return 0 if result["lost"] == 0 else 1


if __name__ == "__main__":
    sys.exit(main())
