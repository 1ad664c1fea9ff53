#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Two paired clusters and their target under ordinary events, against a model of what can be recovered.

usage: recovery_model_test.py BUILD [--seeds A..B] [--steps N] [--events NAME,...]

The model knows the bytes that it wrote, and which of its backups are on the group's current history. It checks that:

- a restore in either cluster, the standby, a drill and a failover have the bytes of the reported recovery point;
- `app` chooses the same backup, and a snapshot of the current history;
- a problem is reported when backups no longer reach the standby;
- each cluster retains what its own policy says, and the last backup of a deleted volume for a week.

With an odd seed, cluster a is a standalone site, which can return to an old image. With an even one it is a pair of
sites, which can have a forced failover, also away from a primary that keeps running. The clock is stepped between
backups, so a time identifies one.
"""
import argparse
import contextlib
import dataclasses
import os
import random
import sys
import time

sys.path[:0] = [os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), name) for name in ("", "lib")]
from admin.test_app_commands import TOKEN, Api  # noqa: E402
from cases import MIB  # noqa: E402
from cluster import wait_for  # noqa: E402
from machine_image import restore_image, take_image  # noqa: E402
from paired import Side  # noqa: E402
from protection import SteppedClock  # noqa: E402
from scenes import count, expect, play  # noqa: E402
from volume_data import BLOCK  # noqa: E402

DAY = 86400
KEEP = {"a": 5, "b": 2}


@dataclasses.dataclass
class Point:
    name: str
    time: str
    volumes: dict


def read_group(side, group="pg", snapshot=""):
    site, found = side.head(), {}
    for name in (v["name"] for v in side.group(site, group)["volumes"]):
        with side.volume(site, f"{group}/{name}{snapshot}") as v:
            found[name] = v.pread(v.get_size(), 0)
    return found


class Run:
    def __init__(self, a, b, clock, seed):
        self.a, self.owner, self.standby, self.clock, self.rng = a, a, b, clock, random.Random(seed)
        self.volumes, self.points, self.serial = {}, [], 0
        self.runs = {"a": [], "b": []}  # the names of the backups that each cluster's policy has made
        self.last_copies = []  # a point, and the clock's offset until which it must stay
        self.apis = {side: Api(side, side.name, "east") for side in (a, b)}
        for api in self.apis.values():
            api.log_in({"token": TOKEN})
            api.answer("POST", "/api/v1/namespaces", {"kind": "Namespace", "metadata": {"name": "shop"}})

    def name(self, prefix):
        self.serial += 1
        return f"{prefix}{self.serial}"

    def tick(self, seconds=5):
        self.clock.set(self.clock.offset + seconds)

    def listed(self):
        return {b["name"]: b for b in self.owner.do("backup", "list", "pg")["backups"]}

    def note_backup(self, name):
        taken = self.owner.snapshots(self.owner.head())[name]["time"]
        self.points.append(Point(name, taken[:19] + "Z", dict(self.volumes)))
        self.tick()

    def set_default(self, side, selector="tier=gold"):
        return side.notes(side.head(), "policy", "default", "set", "nightly", "--every", "300d", "--keep", "1",
                          "--backup", "t", "--keep-backups", str(KEEP[side.name]), "--selector", selector, "--yes")

    def pair(self, side, verb):
        return side.run(side.head(), "standby", verb, "pg", "--target", "t", "--as", side.name, "--interval", "1h")[0]

    def create_group(self):
        self.owner.create_local("1MiB")
        self.volumes = {"db": self.rng.randbytes(MIB)}
        self.owner.put(self.volumes["db"])
        self.configure_group()

    def configure_group(self):
        self.owner.do("label", "set", "pg", "tier=gold")
        self.owner.do("volume", "set", "pg/db", "--iops", "90000", "--reserve", "on")
        if not self.owner.alone:
            other = "west" if self.owner.head() == "east" else "east"
            add = "group", "set", "pg", "--sync", other
            wait_for("a replica", 60, lambda: self.owner.run(self.owner.head(), *add)[0] == 0)
            self.owner.in_sync()

    def expect_restore(self, side, source, point):
        copy = self.name("copy")
        side.do("backup", "restore", source, "--as", copy)
        expect(f"restoring {source} in {side.name} gives {point.name}", read_group(side, copy) == point.volumes)
        side.do("group", "delete", copy, "--purge", "--force")

    def expect_app_restore(self, side, point):
        """The model's backups have no objects, so the dry run names its choice in an error."""
        self.apis[side].app("restore", "shop", "--backup=t", "--group=pg", "--as=copy", "--dry-run",
                            error=f"backup pg@{point.name} has no captured objects")

    def expect_standby(self, point):
        expect(f"the standby reports {point.name}", self.standby.pairing()["recovery_point"] == point.time)
        expect(f"the standby has {point.name}", read_group(self.standby) == point.volumes)

    def expect_problem(self, side):
        def reported():
            return any(p["cause"].startswith(("protection-f", "standby-f", "ownership-"))
                       for p in side.group(side.head())["problems"])
        wait_for(f"{side.name} reports a problem", 30, reported)
        expect(f"assess fails in {side.name}", side.run(side.head(), "assess", "pg")[0] != 0)

    def check(self):
        expect("the owner has its data", read_group(self.owner) == self.volumes)
        expect("only the owner is writable", self.owner.is_writable() and not self.standby.is_writable())
        db = next(v for v in self.owner.group(self.owner.head())["volumes"] if v["name"] == "db")
        expect("the volume has its options", db["iops"] == 90000 and db["reserve"], db)
        self.expect_restore(self.rng.choice((self.owner, self.standby)), "pg", self.points[-1])
        self.expect_app_restore(self.rng.choice((self.owner, self.standby)), self.points[-1])
        self.last_copies = [(p, until) for p, until in self.last_copies if until > self.clock.offset]
        wanted = {name for side, names in self.runs.items() for name in names[-KEEP[side]:]}
        lost = (wanted | {p.name for p, _ in self.last_copies}) - set(self.listed())
        expect("no backup expires early", not lost, lost)

    # The events.

    def write(self):
        name = self.rng.choice(sorted(self.volumes))
        old, size = self.volumes[name], self.rng.randint(1, 30) * BLOCK
        offset, data = self.rng.randrange(0, len(old) - size, BLOCK), self.rng.randbytes(size)
        with self.owner.volume(self.owner.head(), f"pg/{name}") as v:
            if self.rng.random() < 0.2:
                data = bytes(size)
                v.trim(size, offset)
            else:
                v.pwrite(data, offset)
        self.volumes[name] = old[:offset] + data + old[offset + size:]

    def start_policy(self):
        wait_for("the policy", 60, lambda: self.owner.do("policy", "list", "pg")["policies"])
        return self.owner.do("policy", "run", "pg", "nightly")["snapshot"]

    def wait_upload(self, name):
        def done():
            group, = self.owner.do("label", "list", "pg", "--kind", "group")["objects"]
            return name in group["labels"].get("protect/upload/nightly", "")
        wait_for(f"the backup {name}", 90, done)

    def finish_policy(self, name):
        self.wait_upload(name)
        self.runs[self.owner.name].append(name)
        self.note_backup(name)

    def run_policy(self):
        self.finish_policy(self.start_policy())

    def back_up(self, *options):
        self.note_backup(self.owner.do("backup", "create", "pg", *options)["backup"]["name"])

    def sync(self):
        self.standby.standby("sync")
        self.expect_standby(self.points[-1])

    def full_backup(self):
        self.back_up("--full")
        self.sync()

    def add_volume(self):
        name = self.name("v")
        self.owner.do("volume", "create", f"pg/{name}", "--size", "256KiB")
        self.volumes[name] = self.rng.randbytes(256 << 10)
        self.owner.put(self.volumes[name], volume=name)
        return name

    def extra_volume(self):
        return self.rng.choice(sorted(set(self.volumes) - {"db"}) or [self.add_volume()])

    def delete_volume(self):
        name = self.extra_volume()
        self.run_policy()
        self.last_copies.append((self.points[-1], self.clock.offset + 6.9 * DAY))
        self.owner.do("volume", "delete", f"pg/{name}")
        del self.volumes[name]
        for _ in range(KEEP[self.owner.name] + 1):
            self.run_policy()

    def rename_volume(self):
        old, new = self.extra_volume(), self.name("v")
        self.owner.do("volume", "rename", f"pg/{old}", new)
        self.volumes[new] = self.volumes.pop(old)

    def rotate_names(self, names):
        for old, new in zip([*names, "aside"], ["aside", *names]):
            self.owner.do("volume", "rename", f"pg/{old}", new)
            self.volumes[new] = self.volumes.pop(old)

    def swap_names(self):
        """The names go round until db, which has the options, has its own again."""
        self.extra_volume()
        names = self.rng.sample(sorted(self.volumes), self.rng.randint(2, min(3, len(self.volumes))))
        for _ in names if "db" in names else names[1:]:
            self.rotate_names(names)
            self.write()
            self.back_up()
            self.sync()

    def roll_back_volume(self):
        snapshot, name = self.name("s"), self.rng.choice(sorted(self.volumes))
        before = self.volumes[name]
        self.owner.snapshot(self.owner.head(), snapshot)
        self.rng.choice((self.grow, self.write))()
        self.volumes[name] = self.rng.randbytes(BLOCK) + self.volumes[name][BLOCK:]
        self.owner.put(self.volumes[name][:BLOCK], volume=name)
        self.back_up()
        self.sync()
        self.owner.do("rollback", f"pg/{name}@{snapshot}", "--force")
        self.volumes[name] = before
        if self.rng.random() < 0.5:
            self.rename_volume()
        self.back_up()
        self.sync()

    def grow(self):
        name = self.rng.choice(sorted(self.volumes))
        self.volumes[name] += bytes(64 * BLOCK)
        self.owner.do("volume", "resize", f"pg/{name}", "--size", str(len(self.volumes[name])))

    def roll_back(self):
        name, before = self.name("s"), dict(self.volumes)
        self.owner.snapshot(self.owner.head(), name)
        self.rng.choice((self.grow, self.add_volume, self.write))()
        self.write()
        self.back_up()
        self.sync()
        self.owner.do("rollback", f"pg@{name}", "--force")
        self.volumes = before

    def days_pass(self):
        self.back_up()
        self.sync()
        self.tick(3 * DAY)
        self.run_policy()

    def exchange_roles(self):
        self.owner, self.standby = self.standby, self.owner
        self.standby.standby("sync")

    def move(self):
        final = self.owner.standby("release")["kept_snapshot"]
        self.runs[self.owner.name].append(final)
        self.note_backup(final)
        self.standby.standby("promote")
        self.exchange_roles()
        self.write()
        self.run_policy()
        self.expect_restore(self.standby, "pg", self.points[-1])

    def take_over(self):
        self.standby.take_from(self.owner)
        self.volumes = dict(self.points[-1].volumes)
        expect("the failover gives the newest backup", read_group(self.standby) == self.volumes)

    def fail_over(self):
        """The deposed owner makes one more backup."""
        self.sync()
        self.take_over()
        self.owner.run(self.owner.head(), "backup", "create", "pg")
        self.tick()
        self.exchange_roles()
        self.expect_restore(self.standby, "pg", self.points[-1])
        self.back_up()

    def fail_over_after_a_backup_by_hand(self):
        """The standby's recovery point is not the base of the next backup, and has a block that is changed back."""
        self.back_up()
        name, before = self.name("s"), self.volumes["db"]
        self.volumes["db"] = self.rng.randbytes(BLOCK) + before[BLOCK:]
        self.owner.put(self.volumes["db"][:BLOCK])
        self.owner.back_up(name, self.owner.head())
        self.note_backup(name)
        self.sync()
        self.owner.do("snapshot", "delete", f"pg@{name}")
        self.volumes["db"] = before
        self.owner.put(before[:BLOCK])
        self.write()
        self.back_up()
        self.take_over()
        self.exchange_roles()
        self.back_up()

    def drill(self):
        self.sync()
        image = self.a.root / "drilled"
        check = f'nbdcopy "nbd+unix:///$TWINSHORE_CLONE/db?socket=$TWINSHORE_NBD_SOCKET" {image}'
        result = self.standby.do("drill", "pg", "--at", self.standby.head(), "--check", check)
        expect("the drill has the recovery point", image.read_bytes() == self.points[-1].volumes["db"])
        expect("the drill reports its age", result["rpo_seconds"] >= 4, result)

    def replace_group(self, create):
        self.sync()
        old = self.points[-1]
        self.owner.do("group", "delete", "pg", "--force")
        wait_for("the group is gone", 60, lambda: not any(self.owner.group(s) for s in self.owner.sites))
        create()
        self.write()
        self.runs[self.owner.name] = []
        self.last_copies.append((old, self.clock.offset + 6.9 * DAY))
        self.run_policy()
        self.standby.run(self.standby.head(), "standby", "sync", "pg")
        for side in self.standby, self.owner:
            self.expect_problem(side)
        self.standby.refuses(self.standby.head(), "--no-sync", "standby", "failover", "pg", "--fenced", self.owner.name,
                             "--accept-loss", "unknown")
        self.expect_standby(old)
        self.pair(self.owner, "enable")
        self.owner.take_from(self.owner)
        self.expect_replacement(old)

    def expect_replacement(self, old):
        self.run_policy()
        self.sync()
        with self.standby.volume(self.standby.head(), f"pg/db@{self.standby.pairing()['kept_snapshot']}") as v:
            expect("the standby keeps the replaced data", v.pread(v.get_size(), 0) == old.volumes["db"])

    def create_again(self):
        self.run_policy()
        self.replace_group(self.create_group)

    def replace_by_restore(self):
        def restore():
            self.owner.ctl("east", "backup", "restore", "pg")
            self.configure_group()
        self.run_policy()
        self.replace_group(restore)

    def go_home(self):
        if self.owner is not self.a:
            self.move()

    def old_image(self):
        self.go_home()
        self.a.stop("east")
        image, before = take_image(self.a, "east"), dict(self.volumes)
        self.a.start("east")
        self.a.wait_serving("east")
        self.write()
        for event in self.rng.choice(([self.back_up], [self.move, self.move])):
            event()
        self.sync()
        restore_image(self.a, "east", image)
        self.a.start("east")
        self.a.wait_serving("east")
        self.volumes = before
        for _ in range(10):
            self.write()
        self.a.run("east", "backup", "create", "pg")
        self.sync()
        self.a.run("east", "standby", "sync", "pg")
        self.expect_problem(self.a)
        if self.rng.random() < 0.5:
            self.fail_over()
        else:
            self.a.take_from(self.a)
            self.expect_replacement(self.points[-1])

    def branch(self):
        old, new = self.degrade()
        known = set(self.a.branches(old))
        self.a.force_failover(old, new)
        self.back_up()
        self.a.start(old)
        branch, = wait_for("the branch", 60, lambda: self.a.group(old) and set(self.a.branches(old)) - known)
        self.a.in_sync()
        self.a.ctl(old, "backup", "create", f"pg@{branch}")
        self.sync()

    @contextlib.contextmanager
    def suspended(self, site):
        """The site keeps its state, but neither hears nor answers."""
        self.a.freeze(site)
        process = self.a.procs.pop(site)
        try:
            yield
        finally:
            self.a.procs[site] = process
            self.a.thaw(site)

    def degrade(self):
        self.go_home()
        old = self.a.in_sync()
        new = "west" if old == "east" else "east"
        self.a.kill(new)
        self.a.wait_state(old, "degraded")
        self.a.put(self.rng.randbytes(MIB))
        return old, new

    def deposed_primary(self):
        """The old primary misses the failover, and runs its policy while the others are down."""
        self.go_home()
        self.extra_volume()
        old, new = self.degrade()
        with self.suspended(old):
            self.a.kill("witness")
            for member in "witness", new:
                self.a.start(member)
            self.a.wait_state(new, "blocked")
            failover = "failover", "pg", "--to", new, "--fenced", old, "--accept-loss", "unknown"
            wait_for("the forced failover", 60, lambda: self.a.run(new, *failover)[0] == 0)
            self.a.wait_state(new, "degraded", role="primary")
            for _ in range(self.rng.randint(1, 2)):
                self.write()
                self.run_policy()
            for member in new, "witness":
                self.a.stop(member)
        for _ in range(self.rng.choice((1, KEEP["a"] + 1))):
            self.a.put(self.rng.randbytes(BLOCK))
            self.wait_upload(self.start_policy())
            self.tick()
        self.sync()
        self.expect_app_restore(self.standby, self.points[-1])
        for member in "witness", new:
            self.a.start(member)
        wait_for("the old primary steps down", 60, lambda: self.a.group(old)["role"] != "primary")
        self.a.in_sync()

    def app_drill(self):
        """Without a primary, `app` has only the snapshots of a site, of which a discarded one has the highest LSN."""
        self.go_home()
        api, lost, present = self.apis[self.a], self.name("lost"), self.name("present")
        api.app("protect", "shop", "--group=pg")
        old, new = self.degrade()
        self.a.snapshot(old, lost)
        self.a.force_failover(old, new)
        self.a.snapshot(new, present)
        self.a.start(old)
        self.a.in_sync()
        wait_for("the snapshot", 60, lambda: present in self.a.snapshots(old))
        for member in "witness", new:
            self.a.kill(member)
        plan = api.app("drill", "shop", f"--site={old}", "--dry-run")
        expect("app drill chooses the current history", plan["source"] == f"snapshot pg@{present}", plan)
        for member in "witness", new:
            self.a.start(member)
        self.a.in_sync()
        api.app("unprotect", "shop")  # it leaves labels that would prevent renames
        group, = self.a.do("label", "list", "pg", "--kind", "group")["objects"]
        self.a.do("label", "delete", "pg", *(key for key in group["labels"] if key.startswith(("app/", "csi/"))))

    def unmount_target(self):
        self.run_policy()
        away = self.a.repo.rename(self.a.root / "away")
        self.a.repo.mkdir()
        name = self.start_policy()
        self.standby.run(self.standby.head(), "standby", "sync", "pg")
        for side in self.owner, self.standby:
            self.expect_problem(side)
        expect("nothing is written to the mount point", not any(p.is_file() for p in self.a.repo.rglob("*")))
        self.a.repo.rename(self.a.root / self.name("bare"))
        away.rename(self.a.repo)
        self.finish_policy(name)
        self.owner.standby("sync")
        self.sync()

    def mistype_selector(self):
        self.run_policy()
        expect("the command names the group", "pg" in self.set_default(self.owner, "tier=glod"))
        self.expect_problem(self.owner)
        self.set_default(self.owner)
        self.run_policy()

    EVENTS = ("run_policy back_up sync full_backup add_volume delete_volume rename_volume grow roll_back days_pass "
              "move move fail_over fail_over_after_a_backup_by_hand drill create_again replace_by_restore "
              "unmount_target mistype_selector swap_names roll_back_volume").split()
    PAIR_EVENTS = "branch branch deposed_primary deposed_primary app_drill".split()

    def play(self, steps, events):
        self.standby.key = self.a.key
        self.create_group()
        self.standby.ctl("east", "group", "create", "pg")
        for side, verb in (self.owner, "enable"), (self.standby, "follow"):
            side.add_target("east", str(self.a.repo), "--cluster")
            self.set_default(side)
            wait_for("the pairing", 60, lambda: self.pair(side, verb) == 0)
        self.run_policy()
        self.sync()
        choices = [*self.EVENTS, *(["old_image"] * 2 if self.a.alone else self.PAIR_EVENTS)]
        for event in events or self.rng.sample(choices * (1 + (steps - 1) // len(choices)), steps):
            print(event, "with the owner", self.owner.name, flush=True)
            self.write()
            getattr(self, event)()
            self.check()
        for point, _ in self.last_copies:
            self.expect_restore(self.standby, f"pg@{point.name}", point)
        self.back_up()
        self.sync()
        self.take_over()
        return f"{len(self.points)} backups"


def run_seed(args, seed):
    def act():
        with contextlib.ExitStack() as stack:
            clock = stack.enter_context(SteppedClock(args.build))
            clock.set(-time.time() % (300 * DAY) + DAY)  # no run of the policy is due by itself
            a, b = (stack.enter_context(Side(name, build=args.build, size="128MiB", alone=alone,
                                             sites=("east",) if alone else ("east", "west")))
                    for name, alone in (("a", seed % 2 == 1), ("b", True)))
            return Run(a, b, clock, seed).play(args.steps, args.events and args.events.split(","))
    play([(f"{args.build} seed {seed}", act)])
    return 1


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build")
    parser.add_argument("--seeds", default="1")
    parser.add_argument("--steps", type=int, default=8)
    parser.add_argument("--events")
    args = parser.parse_args()
    first, _, last = args.seeds.partition("..")
    return count(*[lambda seed=seed: run_seed(args, seed) for seed in range(int(first), int(last or first) + 1)])


if __name__ == "__main__":
    sys.exit(main())
