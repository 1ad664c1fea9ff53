#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Policies under failovers, clock steps, failing targets, expiring credentials and kills, against a model.

usage: protection_model_test.py BUILD [--seeds A..B] [--steps N]

A pair of sites runs two policies: "near" backs up to a directory and keeps a number of points, and "far" backs up to S3
with calendar counts.  The model knows each run's content and the order in which the runs took place.  After every step
it applies the retention rules in its own way, and the snapshots and backups must be exactly those.  The newest backup
is restored after each step, and all of them at the end.  The seed chooses the steps, but not their timing.
"""
import argparse
import contextlib
import dataclasses
import datetime
import os
import random
import signal
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "lib"))
from cases import MIB  # noqa: E402
from cluster import Failed, wait_for  # noqa: E402
from protection import Protected, SteppedClock  # noqa: E402
from s3_mock import MockS3  # noqa: E402
from scenes import count, expect, play  # noqa: E402
from volume_data import volume_data  # noqa: E402

HOUR, DAY = 3600, 86400
PERIODS = {"daily": "%F", "weekly": "%G-%V", "monthly": "%Y-%m"}


@dataclasses.dataclass
class Point:
    id: str  # names can repeat after a forced failover
    time: datetime.datetime
    content: dict


def retained(points, last, counts):
    kept = {p.id for p in points[-last:]}
    for period, wanted in counts.items():
        newest = {}
        for p in reversed(points):
            newest.setdefault(p.time.strftime(PERIODS[period]), p.id)
        kept.update(list(newest.values())[:wanted])
    return [p for p in points if p.id in kept]


@dataclasses.dataclass
class Policy:
    """Its target has the same name."""
    name: str
    keep: int
    keep_backups: int
    counts: dict
    snapshots: list = dataclasses.field(default_factory=list)
    backups: list = dataclasses.field(default_factory=list)
    waiting: list = dataclasses.field(default_factory=list)

    def catch_up(self, discarded):
        """Discarded backups do not count against current ones, and expire as their successors accumulate."""
        for point in self.waiting:
            points = [*self.backups, point]
            kept = retained([p for p in points if p.id not in discarded], self.keep_backups, self.counts)
            kept += [p for p in retained(points, self.keep_backups, self.counts) if p.id in discarded]
            self.backups = [p for p in points if p in kept]
            self.snapshots = self.snapshots[-self.keep:]
        self.waiting = []


class Run:
    def __init__(self, c, s3, clock, seed):
        self.c, self.s3, self.clock, self.rng = c, s3, clock, random.Random(seed)
        self.primary, self.standby, self.keys, self.restored = "east", "west", 0, 0
        self.near, self.far = Policy("near", 2, 3, {}), Policy("far", 1, 2, {"daily": 2, "weekly": 2, "monthly": 3})
        self.credentials, self.discarded = c.root / "s3", set()
        # Between the scheduled times of 2031 and 2032, so that every run is one that the test has asked for.
        clock.move_to("2031-06-15T12:00")
        self.origin = clock.offset
        c.create("8MiB")
        for site in c.sites:
            for name, location in ("near", [str(c.repo)]), ("far", s3.target(self.credentials)):
                c.ctl(site, "backup", "target", "add", name, *location, "--key-file", str(c.key), "--generate-key")
        for policy in self.near, self.far:
            self.define(policy)

    def ctl(self, *args):
        return self.c.ctl(self.primary, *args, timeout=120)

    def define(self, p):
        counts = [word for period, n in p.counts.items() for word in (f"--keep-backups-{period}", str(n))]
        self.ctl("policy", "set", "pg", p.name, "--every", "366d", "--keep", str(p.keep), "--backup", p.name,
                 "--keep-backups", str(p.keep_backups), *counts, "--yes")

    def run_policy(self, p):
        size = self.rng.choice((4096, 65536, MIB))
        self.c.write(self.primary, volume_data(size, self.rng), self.rng.randrange(7 * 256) * 4096)
        name = self.ctl("policy", "run", "pg", p.name)["snapshot"]
        taken = self.c.snapshots(self.primary)[name]
        point = Point(taken["uuid"], datetime.datetime.fromisoformat(taken["time"][:19]), self.c.content(self.primary))
        p.snapshots.append(point)
        p.waiting.append(point)

    def expect_restore(self, p, point, by_id=True):
        self.ctl("backup", "restore", f"pg@{point.id}" if by_id else "pg", "--target", p.name, "--as", "copy")
        expect(f"{point.id} restores to its content", self.c.content(self.primary, "copy") == point.content)
        self.ctl("group", "delete", "copy", "--purge", "--force")
        self.restored += 1

    def stored(self, p, prefix):
        """Much cheaper than a command, which has to derive the key."""
        if p is self.near:
            return list(self.c.repo.glob(f"{prefix}[!.]*"))
        return [key for key, versions in list(self.s3.objects.items()) if versions and key.startswith(prefix)]

    def settle(self):
        """Wait for the state that the model predicts."""
        for p in self.near, self.far:
            fresh = bool(p.waiting)
            p.catch_up(self.discarded)
            wanted, found = ({x.id for x in p.snapshots}, [x.id for x in p.backups]), []

            def agrees():
                own = {s["uuid"] for name, s in self.c.snapshots(self.primary).items() if name.startswith(p.name)}
                found[:] = [own - self.discarded]
                if found[0] == wanted[0] and len(self.stored(p, "points/pg/")) == len(wanted[1]):
                    listed = self.c.run(self.primary, "backup", "list", "pg", "--target", p.name)[1]
                    found.append([b["id"] for b in listed.get("backups", [])])
                return tuple(found) == wanted
            try:
                wait_for("the model's snapshots and backups", 90, agrees)
            except Failed as e:
                raise Failed(f"{e}: {wanted}, not {found}") from e
            if fresh:
                self.expect_restore(p, p.backups[-1], by_id=False)

    def pick(self):
        return self.rng.choice((self.near, self.far))

    def swap(self):
        self.primary, self.standby = self.standby, self.primary
        self.c.wait_serving(self.primary, seconds=60)

    def rejoin(self):
        self.c.start(self.standby)
        expect("the primary stays", self.c.in_sync() == self.primary)

    def await_idle(self):
        """A prune that a test kills would keep its points until the next backup, which the model does not follow."""
        wait_for("the jobs end", 90, lambda: not any(self.stored(p, "leases/pg/") for p in (self.near, self.far)))

    @contextlib.contextmanager
    def hanging_upload(self):
        """The S3 server stops answering at the first block of data."""
        self.s3.before_request = lambda verb, key: verb == "PUT" and key.startswith("data/") and self.s3.awake.clear()
        self.run_policy(self.far)
        wait_for("the upload hangs", 60, lambda: not self.s3.awake.is_set())
        yield
        self.s3.before_request = lambda method, key: None
        self.s3.awake.set()

    # --- steps ---

    def clock_step(self):
        self.await_idle()
        days = self.rng.choice((-40, -8, -1, 0, 1, 2, 9, 35, 100))
        self.clock.set(self.origin + days * DAY + self.rng.randrange(6) * HOUR)
        self.run_policy(self.far)
        self.run_policy(self.near)

    def switchover(self):
        self.await_idle()
        self.ctl("switchover", "pg", "--to", self.standby)
        self.swap()
        self.c.in_sync()
        self.run_policy(self.pick())

    def crash_during_upload(self):
        with self.hanging_upload():
            self.c.kill(self.primary)
            self.swap()
        self.rejoin()

    def agent_killed_during_upload(self):
        with self.hanging_upload():
            os.kill(self.c.agent(self.primary), signal.SIGKILL)

    def forced_failover(self):
        """The discarded branch has runs of its own, with high LSNs.  Its snapshots may linger."""
        p = self.pick()
        self.c.kill(self.standby)
        self.c.wait_state(self.primary, "degraded")
        self.c.write(self.primary, volume_data(4 * MIB, self.rng))
        common = list(p.snapshots)
        self.run_policy(p)
        self.settle()
        self.await_idle()
        self.c.force_failover(self.primary, self.standby)
        self.swap()
        self.discarded.add(p.snapshots[-1].id)
        p.snapshots = common
        for _ in range(p.keep):
            self.run_policy(p)
        self.settle()
        self.rejoin()
        self.run_policy(p)

    def hung_target(self):
        with self.hanging_upload():
            self.run_policy(self.far)
            self.run_policy(self.near)
            wait_for("the other target is served", 60, lambda: self.near.waiting[-1].id in str(
                self.ctl("backup", "list", "pg", "--target", "near")))

    def full_target(self):
        self.await_idle()
        self.s3.full = True
        for _ in range(2):
            self.run_policy(self.far)
        self.c.wait_task(self.primary, "backup", "failing", "QuotaExceeded")
        self.s3.full = False

    def unmounted_target(self):
        self.await_idle()
        self.c.repo.rename(self.c.root / "away")
        self.run_policy(self.near)
        self.c.wait_task(self.primary, "backup", "failing", "backup directory")
        (self.c.root / "away").rename(self.c.repo)

    def credentials_expire(self):
        """In the middle of an upload, and the file is empty before it has the new ones."""
        def expire(method, key):
            if key.startswith("data/"):
                self.s3.expired.update(old)
                self.credentials.write_text("")
                self.s3.before_request = lambda *_: renew()

        def renew():
            self.credentials.write_text(f"AWS_ACCESS_KEY_ID=key{self.keys}\nAWS_SECRET_ACCESS_KEY=s{self.keys}\n")
            self.s3.before_request = lambda method, key: None
        old = list(self.s3.secrets)
        self.keys += 1
        self.s3.secrets[f"key{self.keys}"] = f"s{self.keys}"
        self.s3.before_request = expire
        self.run_policy(self.far)

    def policy_change(self):
        self.await_idle()
        p = self.pick()
        p.keep, p.keep_backups = self.rng.randint(1, 3), self.rng.randint(2, 4)
        self.ctl("policy", "pause", "pg", p.name)
        self.define(p)
        self.ctl("policy", "resume", "pg", p.name)
        self.run_policy(p)

    STEPS = (clock_step, clock_step, switchover, crash_during_upload, agent_killed_during_upload, forced_failover,
             hung_target, full_target, unmounted_target, credentials_expire, policy_change)

    def play(self, steps):
        order = []
        for _ in range(steps):
            order = order or self.rng.sample(self.STEPS, len(self.STEPS))
            step = order.pop()
            print(step.__name__, flush=True)
            step(self)
            self.settle()
        for p in self.near, self.far:
            for point in p.backups:
                self.expect_restore(p, point)
        return f"{self.restored} restores"


def run_seed(build, seed, steps):
    def act():
        with SteppedClock(build) as clock, MockS3("gcs" if seed % 2 else "aws", page=7) as s3, \
                Protected(build=build, size="128MiB") as c:
            return Run(c, s3, clock, seed).play(steps)
    play([(f"{build} seed {seed}", act)])
    return 1


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build")
    parser.add_argument("--seeds", default="1")
    parser.add_argument("--steps", type=int, default=len(Run.STEPS))
    args = parser.parse_args()
    first, _, last = args.seeds.partition("..")
    os.environ["no_proxy"] = "127.0.0.1"
    return count(*[lambda seed=seed: run_seed(args.build, seed, args.steps)
                   for seed in range(int(first), int(last or first) + 1)])


if __name__ == "__main__":
    sys.exit(main())
