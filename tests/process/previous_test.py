#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""An earlier build at one site and this one at the other: they replicate, change roles, catch up, and then it is updated.

usage: previous_test.py BUILD [--commit COMMIT]

The earlier build is made of this repository's history, in BUILD/previous-COMMIT; without history the test is skipped.
"""
import argparse
import os
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from cluster import Cluster, Failed  # noqa: E402
from scenes import Checks, Writer, Writes  # noqa: E402

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
LANDED = "afffe076"  # before FSM version 2 and what came with it
TARGETS = ["engine/node/twinshored", "engine/node/twinshore-witness", "tools/ctl/twinshore"]


def build_of(build, commit):
    """The folder of that commit's build; None: no history here."""
    if subprocess.run(["git", "-C", ROOT, "cat-file", "-e", f"{commit}^{{commit}}"], capture_output=True, check=False).returncode:
        return None
    source = os.path.join(os.path.abspath(build), f"previous-{commit}")
    target = os.path.join(source, "build")
    if not os.path.exists(os.path.join(target, "build.ninja")):
        os.makedirs(source, exist_ok=True)
        with subprocess.Popen(["git", "-C", ROOT, "archive", commit], stdout=subprocess.PIPE) as p:
            subprocess.run(["tar", "-x", "-C", source], stdin=p.stdout, check=True)
        Cluster.sh(["meson", "setup", target, source, "-Dbuildtype=plain", "-Dtests=false", "-Dwerror=false"])
    Cluster.sh(["ninja", "-C", target, *TARGETS])
    return target


class Mixed(Cluster):
    """West, its store too, is of the earlier build until update()."""

    def __init__(self, build, older, **kw):
        super().__init__(build, **kw)
        self.newer, self.older = build, older

    def start(self, m):
        self.build = self.older if m == "west" else self.newer
        try:
            super().start(m)
        finally:
            self.build = self.newer

    def sh(self, args, **kw):  # pylint: disable=arguments-differ
        if self.older and args[1:3] == ["store", "format"] and args[3] == self.path("west", "store"):
            args = [args[0].replace(self.newer, self.older)] + args[1:]
        return Cluster.sh(args, **kw)

    def update(self):
        self.stop("west")
        self.older = self.newer
        self.start("west")


def run(c, writer):
    scenes = Writes(c, writer)
    c.create(size="64MiB")
    Writer(scenes, "east").join()
    scenes.in_sync()
    refused = Checks(c).refused("east", "volume", "set", "pg/db", "--iops", "100000")
    scenes.expect("what west would forget is refused", "older version" in refused["message"], refused)
    for primary, other in (("east", "west"), ("west", "east")):
        w = Writer(scenes, primary)
        c.stop(other)
        w.some()
        c.start(other)
        scenes.in_sync_under(w)
        print(f"ok {other} came back to {primary}: {c.sent(primary)}", flush=True)
        c.ctl(primary, "switchover", "pg", "--to", other)
        c.wait_serving(other)
        scenes.in_sync()
    c.ctl("east", "group", "set", "pg", "--on-peer-loss", "stop")
    c.kill("west")
    c.start("west")
    Writer(scenes, "east").join()
    c.ctl("east", "group", "set", "pg", "--on-peer-loss", "continue")
    print("ok the earlier build restarted without leaving the in-sync set", flush=True)
    w = Writer(scenes, "east")
    c.kill("east")
    w.join()
    c.start("east")
    scenes.in_sync()
    print("ok failover to the earlier build", flush=True)
    c.update()
    scenes.in_sync()
    c.ctl(c.primary(), "volume", "set", "pg/db", "--iops", "100000")
    scenes.in_sync()
    c.stop("west")
    c.stop("east")
    roots = [{d["name"]: d["digest"] for d in c.ctl_offline(s) if d["kind"] == "volume"} for s in ("east", "west")]
    scenes.expect("equal digests", roots[0] and roots[0] == roots[1], roots)
    print("ok updated, equal digests", flush=True)


def main():
    p = argparse.ArgumentParser()
    p.add_argument("build")
    p.add_argument("--commit", default=LANDED)
    args = p.parse_args()
    older = build_of(args.build, args.commit)
    if older is None:
        print(f"skipped: commit {args.commit} is not in the history that is here")
        return 77
    with Mixed(args.build, older) as c:
        run(c, os.path.join(args.build, "tests/process/ack_writer"))
    return 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (Failed, subprocess.SubprocessError) as failure:
        sys.exit(f"previous_test: {failure}")
