#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""After random disasters, an administrator who only does what `explain` and `status` say gets a healthy group back.

Each round changes a setting and loses machines, but never the last copy. The administrator must first get the group
served without the lost machines. They then return, as they were or reinstalled, and every site must become healthy.
Each command that the advice names must be accepted, with no other options than its own refusal asks for.
"""
import argparse
import concurrent.futures
import functools
import random
import re
import shutil
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
from advice import CONSENT  # noqa: E402
from cluster import BACK_SOON, Cluster, Failed, serves, wait_for  # noqa: E402

SHAPES = ({"south": "distant"}, {}, {"south": "member"}, {"sites": ("east", "west", "north")},
          {"sites": ("east", "west", "north", "far", "south"), "distant": ("south",)})
SETTINGS = ("group set pg --min-isr 2", "group set pg --on-peer-loss stop", "group set pg --solo lease",
            "group set pg --ack received", "demote pg", "pause pg south", "snapshot create pg")
IGNORED = ("access-open", "cpu-starved", "event-loop-blocked", "quorum-two-voters")
READS_OR_DELETES = r"explain|status|events|quorum status|clone|backup|group delete"
STEADY_S, PATIENCE_S, STEPS = 2.5, 45, 14


class Administrator:
    def __init__(self, c, seed):
        self.c, self.rng, self.lost, self.journal = c, random.Random(f"advice {seed}"), set(), []

    def note(self, text):
        self.journal.append(f"{time.strftime('%T', time.gmtime())} {text}")

    def running(self):
        return [site for site in self.c.sites if site in self.c.procs]

    def primary(self):
        return next((site for site in self.running() if serves(self.c.group(site))), None)

    def advice(self, site):
        """What the site says about the group, and then about itself."""
        texts = self.c.run(site, "explain", "pg")[1].get("advice", [])
        texts += [p["advice"] for p in (self.c.status(site) or {}).get("problems", []) if p["cause"] not in IGNORED]
        return [text for text in texts if text != "nothing"]

    def action_in(self, text):
        """The first thing in this advice that can be done."""
        members = "|".join(self.c.all)
        for names in re.findall(rf"(?:start|reconnect one of) ((?:(?:{members})(?:, )?)+)", text):
            if down := [name for name in re.findall(members, names) if name not in {*self.c.procs, *self.lost}]:
                return ("start", down[0])
        found = re.search(rf"(?:start|sure that) ({members}) .*empty quorum directory(?:, then run '(.*?)')?", text)
        if found and found[1] not in self.lost:
            return ("empty", found[1], found[2])
        for before, command in re.findall(r"(.*?)'twinshore ([^']*)'", text):
            if re.match(READS_OR_DELETES, command):
                continue
            if re.search("permanently lost|gone for good", before) and (not self.lost or self.primary()):
                return None
            stop = re.search(rf"stop ({members}) and run $", before)
            return ("run", command, stop and stop[1])
        return None

    def actions(self):
        found = {site: next(filter(None, map(self.action_in, self.advice(site))), None) for site in self.running()}
        return {(site, action) for site, action in found.items() if action}

    def run(self, site, command):
        at = (re.search(r" --on (\S+)$", command) or (None, site))[1]
        if at not in self.c.procs:
            raise Failed(f"{site} advises '{command}', but {at} is down")
        words = command.split()
        for _ in range(3):
            status, answer = wait_for("the site is not busy", 30,
                                      lambda: "'busy'" not in str(result := self.c.run(at, *words)) and result)
            more = [word for word in dict.fromkeys(re.findall(CONSENT, str(answer))) if word not in " ".join(words)]
            if status != 3 or not more:
                break
            for fenced in re.findall(r"--fenced (\w+)", " ".join(more)):
                if fenced in self.c.procs:
                    self.c.kill(fenced)
            words += " ".join(more).split()
        self.note(f"{' '.join(words)}: {status}")
        if status != 0 and (site, ("run", command)) in {(s, a[:2]) for s, a in self.actions()}:
            raise Failed(f"the advice of {site} is refused: {answer}")

    def forget_quorum(self, member):
        if member in self.c.procs:
            self.c.kill(member)
        shutil.rmtree(self.c.path(member, "quorum"), ignore_errors=True)

    def act(self, site, action):
        self.note(f"{site} advises {action}")
        if action[0] == "empty":
            self.forget_quorum(action[1])
        if action[0] != "run":
            self.c.start(action[1])
        elif action[2] in self.c.procs:
            self.c.kill(action[2])
        if action[0] == "run" or action[0] == "empty" and action[2]:
            self.run(site, action[1] if action[0] == "run" else action[2].removeprefix("twinshore "))

    def work_until(self, goal, reached):
        """Advice counts once it has stood for a moment, so that the cluster's own recovery comes first."""
        since, began, steps = {}, time.monotonic(), 0
        while not reached():
            for member in [m for m, process in self.c.procs.items() if process.poll() is not None]:
                self.c.wait_exit(member)  # it has found a stale store; systemd would restart it too
                self.c.procs.pop(member, None)
                self.c.start(member)
            since = {action: since.get(action, time.monotonic()) for action in self.actions()}
            if steady := sorted(action for action, first in since.items() if time.monotonic() - first > STEADY_S):
                self.act(*self.rng.choice(steady))
                since, began, steps = {}, time.monotonic(), steps + 1
            if steps > STEPS or time.monotonic() - began > PATIENCE_S:
                raise Failed(f"the advice does not lead to: {goal}. " +
                             " ".join(f"\n  {site}: {self.advice(site)}" for site in self.running()))
            time.sleep(0.2)
        self.note(goal)

    def is_served(self):
        return (site := self.primary()) and self.c.try_io(site, "read -P 1 0 64k", "write 1M 4k")

    def is_healthy(self):
        for member in set(self.c.all) - set(self.c.procs):
            self.c.start(member)
        return all(self.c.status(site) and not self.advice(site) for site in self.c.sites) and self.is_served()

    def reinstall(self, member):
        self.forget_quorum(member)
        if member in self.c.sites:
            self.c.sh(["find", self.c.path(member, ""), "-type", "f", "!", "-name", "log", "!", "-name", "config",
                       "-delete"])
            self.c.format_stores(member)

    def play_round(self):
        c, rng = self.c, self.rng
        holders = [site for site in c.sites if c.group(site)]
        if rng.random() < 0.5:
            setting = rng.choice(SETTINGS)
            self.note(f"{setting}: {c.run(self.primary(), *setting.split())[0]}")
        survivor = rng.choice(holders)
        others = [member for member in c.all if member != survivor]
        victims = rng.sample(others, rng.randint(1, len(others)))
        for member in victims:
            self.note(f"{member} fails")
            c.reboot(member) if member in c.sites else c.kill(member)
            if rng.random() < 0.3:
                time.sleep(2)  # long enough for a failover
        self.lost = {member for member in victims if rng.random() < 0.8}
        self.note(f"lost: {sorted(self.lost)}")
        self.work_until("the group is served", self.is_served)
        for member in sorted(self.lost):
            if rng.random() < 0.4:
                self.note(f"{member} is reinstalled")
                self.reinstall(member)
        self.lost = set()
        self.work_until("every site is healthy", self.is_healthy)


def run_seed(args, seed):
    with Cluster(args.build, size="64MiB", stores=1, timers=BACK_SOON, **SHAPES[seed % len(SHAPES)]) as c:
        admin = Administrator(c, seed)
        try:
            c.create("4MiB")
            c.do_io("east", "write -P 1 0 64k")
            if "south" in c.sites:
                c.ctl("east", "group", "set", "pg", "--async", "south")
                wait_for("south has the data", 60,
                         lambda: (c.group("south") or {}).get("commit_lsn") == c.group("east")["commit_lsn"])
            for _ in range(args.rounds):
                admin.work_until("every site is healthy", admin.is_healthy)
                admin.play_round()
        except Failed as error:
            raise Failed("\n".join([str(error), *admin.journal])) from None


def report_seed(args, seed):
    try:
        run_seed(args, seed)
    except Failed as error:
        print(f"FAILED seed {seed}: {error}", flush=True)
        return False
    print(f"ok seed {seed}", flush=True)
    return True


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build")
    parser.add_argument("--seeds", default="1..3", metavar="FIRST..LAST")
    parser.add_argument("--rounds", type=int, default=2, help="disasters per seed")
    parser.add_argument("--jobs", type=int, default=1, help="seeds that run at the same time")
    args = parser.parse_args()
    first, _, last = args.seeds.partition("..")
    with concurrent.futures.ProcessPoolExecutor(args.jobs) as pool:
        results = list(pool.map(functools.partial(report_seed, args), range(int(first), int(last or first) + 1)))
    print(f"{results.count(True)} passed, {results.count(False)} failed, 0 skipped")
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
