# SPDX-License-Identifier: Apache-2.0
"""One run: its cluster, its model, and commands that are repeated until their outcome is certain."""
import collections
import datetime
import json
import random
import subprocess
import time
import traceback

from cluster import Failed

from .client import PATIENCE_S, Disconnected, read_export
from .load import Load

# Error codes after which an administrator would repeat the command. It may have taken effect.
TRANSIENT = {"again", "busy", "canceled", "closed", "no_quorum", "not_primary", "suspended", "timeout", "unreachable"}


class Run:
    def __init__(self, cluster, seed):
        self.cluster, self.rng = cluster, random.Random(seed)
        self.groups, self.chains, self.backups = {}, [], {}
        self.counts = collections.Counter()
        self.uses_enospc = False
        self.failures, self.over = [], False
        self.faults, self.steps_done = None, 0
        self.empty_bytes = {site: cluster.wait_admin(site)["store"]["used"] for site in cluster.sites}
        self.last, self.repeated = "", False  # the newest error; whether the last command needed several attempts

    def note(self, text):
        now = datetime.datetime.now(datetime.timezone.utc)
        with open(self.cluster.path("test", "log"), "a", encoding="utf-8") as log:
            print(f"{now:%Y-%m-%dT%H:%M:%S.%f}"[:-3] + f"Z test {text}", file=log)

    def guarded(self, function):
        """The body of a thread: its failure ends the run."""
        try:
            function()
        except Failed as e:
            self.failures.append(str(e))
        except Exception:
            self.failures.append(traceback.format_exc())

    def check(self):
        for member, process in list(self.cluster.procs.items()):
            if process.poll() is not None and self.cluster.procs.get(member) is process:
                raise Failed(f"{member} exited unasked with {process.returncode}")
        if self.failures:
            raise Failed(self.failures[0])

    def attempts(self, what):
        """Iterate until the caller leaves the loop; self.last says what is in the way."""
        deadline = time.monotonic() + PATIENCE_S
        while time.monotonic() < deadline:
            self.check()
            yield
            time.sleep(0.1)
        raise Failed(f"waited {PATIENCE_S} s for {what}: {self.last}")

    def ask(self, site, *args):
        """One attempt: the error code or None, and the JSON document."""
        command = [self.cluster.bin("twinshore"), "--admin", self.cluster.path(site, "admin"), "--json", *args]
        done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_S, check=False)
        if done.returncode < 0 or not done.stdout:
            raise Failed(f"{' '.join(args)} at {site}: exit {done.returncode}: {done.stderr}")
        try:
            document = json.loads(done.stdout)
        except ValueError as e:
            raise Failed(f"{' '.join(args)} at {site}: {e}: {done.stdout[-300:]}") from e
        error = document.get("error")
        if error:
            self.last = f"{site}: {error['code']}: {error['message']}"
        if args[0] != "status" and "list" not in args:
            self.note(f"{' '.join(args)} at {self.last if error else site + ': done'}")
        return error["code"] if error else None, document

    def primary(self, group):
        for _ in self.attempts(f"a primary of {group.name}"):
            seen = {site: self.cluster.group(site, group.name) for site in self.cluster.sites}
            epochs = {site: g["epoch"] for site, g in seen.items() if g and g["role"] == "primary"}
            if epochs:
                return max(epochs, key=epochs.get)
            self.last = str({site: g and (g["state"], g["reason"]) for site, g in seen.items()})

    def command(self, where, *args, refusals=(), done_before=None):
        """Run a command at a site, or at the primary of a group, until the answer is final.

        Returns its document, or None for one of the `refusals`. The error `done_before` counts as success after an
        attempt with an unknown outcome. Any other error fails the test.
        """
        self.repeated = False
        name = " ".join(args[:2] if args[0] in ("group", "volume", "snapshot", "store", "quorum") else args[:1])
        for _ in self.attempts(" ".join(args)):
            code, document = self.ask(where if isinstance(where, str) else self.primary(where), *args)
            if code is None or (self.repeated and code == done_before):
                self.counts[name] += 1
                return document
            if code in refusals:
                return None
            if code not in TRANSIENT:
                raise Failed(f"{' '.join(args)}: {self.last}")
            self.repeated = True

    def snapshots(self, site, group, without=()):
        """Names and UUIDs, without those that the engine manages itself; None if the site does not tell."""
        code, document = self.ask(site, "snapshot", "list", group.name)
        if code:
            return None
        listed = [s for s in document["snapshots"]
                  if "branch" not in s["flags"] and not s["name"].startswith(("ship-", "verify-", "auto-", "drill-"))]
        if len({s["name"] for s in listed}) < len(listed):
            raise Failed(f"{site} has snapshots of {group.name} with the same name: {listed}")
        return {s["name"]: s["uuid"] for s in listed if not set(without) & set(s["flags"])}

    def read_snapshot(self, sites, group, name, uuid, volumes):
        """The image of a snapshot, from the first of `sites` that has it."""
        for _ in self.attempts(f"{group.name}@{name} at {sites}"):
            for site in sites:
                try:
                    if (self.snapshots(site, group) or {}).get(name) == uuid:
                        path = self.cluster.path(site, "nbd")
                        return {v: read_export(path, f"{group.name}/{v}@{name}") for v in volumes}
                except Disconnected as e:
                    self.last = str(e)

    def add_group(self, group):
        self.groups[group.name] = group
        group.load = Load(self, group, random.Random(self.rng.random()))
        group.load.start()
