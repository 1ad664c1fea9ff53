#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""history_model_test.py BUILD [--seeds A..B] [--steps N]: three clusters with equal names on one target.

Each has the site east and at times a group pg. They restore it with and without the decision to continue, lose and
create it, fail over, back up and prune. The model knows which group made each backup, and what each group was
restored from. It checks that:

- a restore gives the newest backup of the one history that can be meant, and refuses if there are several;
- a restore by ID gives that backup;
- a prune removes only backups of the cluster's own group.
"""
import argparse
import contextlib
import dataclasses
import os
import random
import sys

sys.path[:0] = [os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "lib")]
from cluster import wait_for  # noqa: E402
from paired import Side  # noqa: E402
from scenes import count, expect, play  # noqa: E402


@dataclasses.dataclass(eq=False)
class Line:
    """A group, and the standby that has taken over from it."""
    origin: "Line" = None
    decision: tuple = None  # a line, and its newest backup at the time
    backups: list = dataclasses.field(default_factory=list)

    def predecessor(self):
        return self.decision[0] if self.decision and self.decision[0].backups[-1] == self.decision[1] else None

    def history(self):
        return [self, *(self.predecessor().history() if self.predecessor() else [])]


class Run:
    def __init__(self, sides, seed):
        self.sides, self.rng, self.own = sides, random.Random(seed), dict.fromkeys(sides)
        self.lines, self.data, self.uploader, self.has_failed_over = [], {}, {}, False

    def competes(self, line, own):
        while line.origin and line.origin not in own.history():
            line = line.origin
        return line.origin is None or (line.origin is not own and line.decision is not None)

    def meant(self, side):
        """The line whose newest backup a restore takes, or None."""
        own = self.own[side]
        if own in self.lines:
            return None if any(self.competes(x, own) for x in self.lines if x not in own.history()) else own
        heads = [x for x in self.lines if all(y.predecessor() is not x for y in self.lines)]
        return heads[0] if len(heads) == 1 else None

    def decide(self, line):
        """A decision covers the groups that have continued the origin meanwhile."""
        last = line.origin
        while len(successors := [x for x in self.lines if x.predecessor() is last]) == 1 and successors != [line]:
            last, = successors
        line.decision = last, last.backups[-1]

    def expect_image(self, side, source, backup):
        image = side.root / "image"
        image.unlink(missing_ok=True)
        side.ctl("east", "backup", "restore", source, "--image", str(image))
        expect(f"{source} in {side.name} is {backup}", image.read_bytes()[:4096] == self.data[backup])

    def check(self, side):
        if line := self.meant(side):
            self.expect_image(side, "pg/db", line.backups[-1])
        else:
            side.refuses("east", "different groups named pg", "backup", "restore", "pg", "--as", "copy")

    def back_up(self, side, *options):
        line, data = self.own[side], self.rng.randbytes(4096)
        side.put(data)
        made = side.do("backup", "create", "pg", *options)["backup"]
        self.data[made["id"]], self.uploader[made["id"]] = data, made["group_id"]
        line.backups.append(made["id"])
        if line not in self.lines:
            self.lines.append(line)

    def lose(self, side):
        if self.own[side]:
            side.do("group", "delete", "pg", "--force")
            wait_for("the group is gone", 60, lambda: not side.group("east"))
        self.own[side] = None

    def create(self, side):
        self.lose(side)
        side.create_local("1MiB")
        self.own[side] = Line()
        self.back_up(side)

    def restore(self, side, *options):
        self.lose(side)
        origin, source = self.meant(side), "pg"
        if not origin or self.rng.random() < 0.3:
            origin = self.rng.choice(self.lines)
            source = f"pg@{self.rng.choice(origin.backups)}"
        restored = side.ctl("east", "backup", "restore", source, *options)["backup"]["id"]
        expect(f"{source} is the right backup", restored == (source[3:] or origin.backups[-1]))
        self.own[side] = Line(origin)
        if options:
            self.decide(self.own[side])
        self.back_up(side)

    def rebuild(self, side):
        self.restore(side, "--continue")

    def continue_afterwards(self, side):
        if self.own[side].origin and self.own[side] is not self.has_failed_over:
            self.decide(self.own[side])
            self.back_up(side, "--continue")

    def prune(self, side):
        line = self.own[side]
        for removed in side.do("backup", "prune", "pg", "--keep", "1")["removed"]:
            expect("only own backups are pruned", removed["group_id"] == self.uploader[line.backups[-1]], removed)
            line.backups.remove(removed["id"])

    def fail_over(self, owner):
        standby = self.rng.choice([side for side in self.sides if side is not owner])
        if self.has_failed_over:
            return
        self.lose(standby)
        owner.standby("enable", "--target", "t", "--as", owner.name)
        self.back_up(owner)
        standby.ctl("east", "group", "create", "pg")
        standby.standby("follow", "--target", "t", "--as", standby.name)
        standby.standby("sync")
        standby.take_from(owner)
        self.has_failed_over = self.own[standby] = self.own[owner]
        self.lose(owner)
        self.back_up(standby)

    ANYWHERE = "restore rebuild rebuild rebuild lose".split()
    WITH_GROUP = "back_up back_up prune prune continue_afterwards fail_over".split()

    def play(self, steps):
        self.create(self.sides[0])
        for _ in range(steps):
            side = self.rng.choice(self.sides)
            event = self.rng.choice(self.ANYWHERE + (self.WITH_GROUP * 2 if self.own[side] else []))
            event = "create" if self.rng.random() < 0.04 else event
            print(event, "in", side.name, flush=True)
            getattr(self, event)(side)
            self.check(self.rng.choice(self.sides))
        wanted = sorted(backup for line in self.lines for backup in line.backups)
        expect("no other backup is gone",
               sorted(b["id"] for b in self.sides[0].ctl("east", "backup", "list")["backups"]) == wanted)
        backup = self.rng.choice(wanted)
        self.expect_image(self.rng.choice(self.sides), f"pg/db@{backup}", backup)
        return f"{len(self.lines)} lines"


def run_seed(args, seed):
    def act():
        with contextlib.ExitStack() as stack:
            sides = [stack.enter_context(Side(name, build=args.build, alone=True, sites=("east",), stores=1))
                     for name in "abc"]
            for side in sides:
                side.key = sides[0].key
                side.add_target("east", str(sides[0].repo))
            return Run(sides, seed).play(args.steps)
    play([(f"{args.build} seed {seed}", act)])
    return 1


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build")
    parser.add_argument("--seeds", default="1")
    parser.add_argument("--steps", type=int, default=10)
    args = parser.parse_args()
    first, _, last = args.seeds.partition("..")
    return count(*[lambda seed=seed: run_seed(args, seed) for seed in range(int(first), int(last or first) + 1)])


if __name__ == "__main__":
    sys.exit(main())
