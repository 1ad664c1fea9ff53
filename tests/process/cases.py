# SPDX-License-Identifier: Apache-2.0
"""Helpers for tests that consist of independent cases, each on its own small cluster."""
import json
import subprocess
import sys

from cluster import Cluster, wait_for
from scenes import count, expect, play, unless_sampled

MIB = 1 << 20


class Sites(Cluster):
    """A cluster with commands for block I/O and for the outages that the cases share."""

    def __init__(self, size="64MiB", **options):
        super().__init__(sys.argv[1], size=size, **options)

    def run(self, site, *args):
        """The exit code and the JSON document of a command."""
        p = subprocess.run([self.bin("twinshore"), "--admin", self.path(site, "admin"), "--json", *args],
                           capture_output=True, text=True, timeout=90, check=False)
        return p.returncode, json.loads(p.stdout)

    def refuses(self, site, cause, *args):
        rc, doc = self.run(site, *args)
        expect(f"{' '.join(args)} is refused: {cause}", rc != 0 and cause in doc["error"]["message"], doc)

    def try_io(self, site, *commands, volume="pg/db"):
        """Whether all qemu-io commands succeed."""
        args = ["qemu-io", "-f", "raw"] + (["-r"] if "@" in volume else [])
        args += [word for command in commands for word in ("-c", command)]
        p = subprocess.run(args + [self.uri(site, volume)], capture_output=True, text=True, timeout=120, check=False)
        return p.returncode == 0 and "failed" not in p.stdout + p.stderr

    def do_io(self, site, *commands, volume="pg/db"):
        expect(f"I/O on {volume} at {site}", self.try_io(site, *commands, volume=volume), commands[:4])

    def snapshot(self, site, name, group="pg"):
        self.ctl(site, "snapshot", "create", group, "--name", name)

    def create_local(self, size="8MiB"):
        """Group pg with volume db at east only."""
        wait_for("a group can be created", 60, lambda: self.run("east", "group", "create", "pg")[0] == 0)
        self.ctl("east", "volume", "create", "pg/db", "--size", size)

    def in_sync(self):
        """The primary, once the pair is in sync."""
        def check():
            site = self.primary()
            g = self.group(site) if site else None
            return site if g and g["state"] == "in-sync" and g["peers"][0]["state"] == "streaming" else None
        return wait_for("the pair is in sync", 60, check)

    def outrun_journal(self, site):
        """Write more than the journal of a 64 MiB store holds, between 4 and 8 MiB of pg/db."""
        self.do_io(site, *["write -P 99 4M 4M"] * 7)

    def restart(self, site):
        self.stop(site)
        self.start(site)
        self.wait_admin(site)

    def checks_clean(self, site):
        return self.run(site, "store", "check", self.path(site, "store"))[0] == 0


def main(*cases, on_request=(), slow=()):
    """Run the cases named after BUILD on the command line, or `cases` and `slow`; returns the exit status."""
    def part(case):
        play([(case.__name__, case)])
        return 1
    known = {case.__name__: case for case in cases + on_request + slow}
    if not sys.argv[2:]:
        cases += unless_sampled(*slow)
    return count(*[lambda case=case: part(case) for case in [known[name] for name in sys.argv[2:]] or cases])
