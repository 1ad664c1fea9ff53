#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Hundreds of groups, a small thin volume each, on one pair of sites with a witness.

usage: many_test.py BUILD [--groups N] [--idle SECONDS] [--timers PRESET] [--restart] [--json FILE]

What may not grow with their number is counted: entries and flushes of the quorum's log while nothing happens (none),
and for a change of all primaries at once (a few).  Times, memory and processor time are printed, not judged:
bench/failover --groups compares them.  Clients of a few of the groups write all the time, and lose nothing.
"""
import argparse
import concurrent.futures
import json
import os
import random
import subprocess
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "lib"))
from cluster import Cluster, Failed, die_with_parent, wait_for  # noqa: E402
from scenes import expect, expect_timing  # noqa: E402

WORKERS = 4  # commands at a time
VOLUME = "16MiB"
SAMPLE = 5  # groups with a client: the first, the last, and some between
PER_ENTRY = 10  # groups at least, of the quorum's log when all change at once: hundreds, but a busy machine spreads them
SEGMENT = "2MiB"  # of a store: each group's journal has two of them at least, and three while it is written
JOURNAL = "70%"  # room for those: else writers wait for one another's folds
BYTES_PER_GROUP = 10 << 20  # of a store
TICK = 1.2  # seconds, after which what a site tells of its quorum is up to date


class Client:
    """An ack_writer of one group's volume, which follows its primary."""

    def __init__(self, many, group, primary, other):
        c = self.c = many.c
        self.record, self.group = os.path.join(c.dir, f"record-{group}"), group
        self.writer = os.path.join(c.build, "tests/process/ack_writer")
        self.many = many
        self.p = subprocess.Popen(
            [self.writer, "write", "--record", self.record, "--seconds", "900", "--rate", "50", "--window-mib", "16",
             "--first", str(many.issued.get(group, 0)), c.uri(primary, f"{group}/v"), c.uri(other, f"{group}/v")],
            stdout=subprocess.PIPE, text=True, preexec_fn=die_with_parent)

    def wait_writes(self):
        size = os.path.getsize(self.record) if os.path.exists(self.record) else 0
        wait_for(f"a client of {self.group} writes", 60,
                 lambda: os.path.exists(self.record) and os.path.getsize(self.record) > size)

    def end(self, site):
        """The longest gap; everything acknowledged is at `site`."""
        self.p.terminate()
        out, _ = self.p.communicate(timeout=120)
        expect(f"the client of {self.group} ends well", self.p.returncode == 0, out)
        self.many.issued[self.group] = json.loads(out)["issued"]
        r = subprocess.run([self.writer, "verify", "--record", self.record, self.c.uri(site, f"{self.group}/v")],
                           capture_output=True, text=True, timeout=120, check=False)
        expect(f"all that {self.group} acknowledged is at {site}", r.returncode == 0, r.stdout + r.stderr)
        return json.loads(out)["longest_gap_seconds"]


class Many:
    def __init__(self, cluster, groups):
        self.c, self.figures, self.issued = cluster, {"groups": groups}, {}
        self.names = [f"g{i:04}" for i in range(groups)]
        chosen = {0, groups - 1} | set(random.Random(groups).sample(range(groups), min(SAMPLE - 2, groups)))
        self.sample = [self.names[i] for i in sorted(chosen)]

    def say(self, what, value, unit=""):
        self.figures[what] = value
        print(f"{what}: {value:.2f}{unit}" if isinstance(value, float) else f"{what}: {value}{unit}", flush=True)

    def timed(self, what, act):
        began = time.monotonic()
        value = act()
        self.say(what, time.monotonic() - began, " s")
        return value

    # --- facts ---
    def all_are(self, site, role, state):
        groups = (self.c.status(site) or {}).get("groups", [])
        return len(groups) == len(self.names) and all(g["role"] == role and g["state"] == state for g in groups)

    def wait_all(self, site, role, state, seconds=300):
        wait_for(f"all groups are {role} {state} at {site}", seconds, lambda: self.all_are(site, role, state))

    def quorum(self, site):
        """Entries of the log, and flushes of its file."""
        time.sleep(TICK)
        text = self.c.metrics(site)
        return [int(next(line.split()[1] for line in text.splitlines() if line.startswith(name + " ")))
                for name in ("twinshore_quorum_applied", "twinshore_quorum_flushes_total")]

    def processor(self, site):
        with open(f"/proc/{self.c.procs[site].pid}/stat", encoding="utf-8") as f:
            user, system = f.read().rsplit(") ", 1)[1].split()[11:13]
        return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")

    def memory(self, site):
        with open(f"/proc/{self.c.procs[site].pid}/status", encoding="utf-8") as f:
            return next(int(line.split()[1]) for line in f if line.startswith("VmRSS")) // 1024

    # --- scenes ---
    def create(self):
        def one(name):
            self.c.ctl("east", "group", "create", name, "--sync", "west")
            self.c.ctl("east", "volume", "create", f"{name}/v", "--size", VOLUME)
        wait_for("a group can be created", 60, lambda: (self.c.status("east") or {}).get("quorum"))
        with concurrent.futures.ThreadPoolExecutor(WORKERS) as pool:
            for _ in pool.map(one, self.names):
                pass
        self.home("east", "west")

    def home(self, site, other):
        """Also when the machine was so busy meanwhile that groups went over: all are primary here."""
        def check():
            if self.all_are(site, "primary", "in-sync"):
                return True
            if any(g["role"] == "primary" for g in (self.c.status(other) or {}).get("groups", [])):
                subprocess.run([self.c.bin("twinshore"), "--admin", self.c.path(other, "admin"), "switchover", "--all",
                                "--to", site], capture_output=True, timeout=60, check=False)
            return False
        wait_for(f"all groups are primary at {site}", 300, check)

    def settle(self, site):
        """What this site remembers of the quorum's word is written down, too."""
        def still():
            now = self.quorum(site)
            same, self.last = now == self.last, now
            return same
        self.last = None
        wait_for("the quorum is quiet", 120, still)

    def idle(self, seconds):
        for site in ("east", "west"):
            self.settle(site)
        before = {site: (self.quorum(site), self.processor(site)) for site in ("east", "west")}
        time.sleep(seconds)
        for site, (quorum, cpu) in before.items():
            entries, flushes = (b - a for a, b in zip(quorum, self.quorum(site)))
            self.say(f"idle {site}: processor", (self.processor(site) - cpu) / (seconds + 2 * TICK) * 100, " %")
            self.say(f"idle {site}: memory", self.memory(site), " MiB")
            # Once, within a minute, a member writes down how far the others are: two flushes, for any number of groups.
            expect(f"{seconds} s of nothing cost the quorum nothing at {site}", entries == 0 and flushes <= 2,
                   f"{entries} entries, {flushes} flushes")

    def change(self, what, old, new, act, want):
        """act() makes `new` the primary of all; clients write meanwhile."""
        clients = [Client(self, g, old, new) for g in self.sample]
        for client in clients:
            client.wait_writes()
        entries, flushes = self.quorum(new)
        self.timed(f"{what}: all served after", lambda: (act(), self.wait_all(new, "primary", want)))
        now = self.quorum(new)
        gaps = [client.end(new) for client in clients]
        self.figures[f"{what}: gaps"] = gaps
        self.say(f"{what}: longest gap of a client", max(gaps), " s")
        self.say(f"{what}: entries of the quorum's log", now[0] - entries)
        self.say(f"{what}: flushes", now[1] - flushes)
        expect(f"{what} batches groups", now[0] - entries <= max(PER_ENTRY, len(self.names) // 2), now[0] - entries)
        expect_timing(f"{what} is a few entries", now[0] - entries <= max(PER_ENTRY, len(self.names) // PER_ENTRY),
                      now[0] - entries)

    def back(self, site, other):
        def act():
            self.c.start(site)
            self.wait_all(other, "primary", "in-sync")
        self.timed(f"{site} killed and started: all in sync after", act)

    def restart(self, site, other):
        self.timed(f"{site} stopped after", lambda: self.c.stop(site))
        self.back(site, other)


    def delete(self, site, other):
        """Also what sites remember of them is gone: no quorum is told of a group that was deleted."""
        def act():
            with concurrent.futures.ThreadPoolExecutor(WORKERS) as pool:
                for _ in pool.map(lambda name: self.c.ctl(site, "group", "delete", name, "--purge", "--force"), self.names):
                    pass
        self.timed("deleted in", act)
        time.sleep(3)  # what must not happen: a site gives back what a quorum has forgotten, once a second
        for where in (site, other):
            wait_for(f"no group is left at {where}", 30, lambda at=where: (self.c.status(at) or {}).get("groups") == [])


def play(build, groups, idle, timers, restart):
    size = max(groups * BYTES_PER_GROUP, 1 << 30)
    with Cluster(build, size=str(size), timers=timers, memory="512MiB", segment=SEGMENT,
                 journal=JOURNAL, stores=1, tls=False) as c:
        m = Many(c, groups)
        m.timed("created in", m.create)
        m.idle(idle)
        def kill():
            m.home("east", "west")  # else west could not take over: the machine may be busy
            c.kill("east")
        m.change("failover", "east", "west", kill, "degraded")
        m.back("east", "west")
        m.change("switchover", "west", "east", lambda: c.ctl("west", "switchover", "--all", "--to", "east"), "in-sync")
        if restart:
            m.restart("west", "east")
        m.delete("east", "west")
        return m.figures


def main():
    ap = argparse.ArgumentParser()
    ap.add_argument("build")
    ap.add_argument("--groups", type=int, default=200)
    ap.add_argument("--idle", type=float, default=5)
    ap.add_argument("--timers", default="default")
    ap.add_argument("--restart", action="store_true", help="also stop a site in good order")
    ap.add_argument("--json")
    a = ap.parse_args()
    try:
        figures = play(os.path.abspath(a.build), a.groups, a.idle, a.timers, a.restart)
    except (Failed, subprocess.SubprocessError) as e:
        print(f"FAILED: {e}\n0 passed, 1 failed, 0 skipped")
        return 1
    if a.json:
        with open(a.json, "w", encoding="utf-8") as f:
            json.dump(figures, f, indent=1)
    print("1 passed, 0 failed, 0 skipped")
    return 0


if __name__ == "__main__":
    sys.exit(main())
