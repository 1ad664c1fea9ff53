# SPDX-License-Identifier: Apache-2.0
"""A forced failover of real processes: the only in-sync site is lost, the other one is promoted with the loss stated
and accepted, and what only the lost one had is found again as a branch when it returns.
"""
import os
import struct
import subprocess
import time

import pytest

from cluster import BUILD, Cluster, wait_for
from scenes import Checks
from volume_data import volume_data

SIZE = 16 << 20
NOTES, NOTES_BYTES = 256 << 10, 512 << 10


class Test(Checks):
    def image(self):
        name = self.new_file()
        with open(name, "wb") as f:
            f.write(volume_data(SIZE, dense=True))
        return name

    def stated(self):
        """What west says of the loss, once the members have told each other what they heard."""
        def ask():
            doc = self.ctl("west", "failover", "pg", "--to", "west", want=3)
            return doc["loss"] if doc["loss"]["heard"]["lsn"] > doc["loss"]["newest_here"]["lsn"] else None
        return wait_for("a loss that somebody heard of", 20, ask)

    def is_noted(self):
        """The head of east stands in the witness's notes (proto/quorum.md): it knows it after a restart."""
        head = struct.pack("<Q", self.c.group("east")["head_lsn"]) * 2  # and its commit, which can be told later
        with open(os.path.join(self.c.path("witness", "quorum"), "quorum.log"), "rb") as f:
            f.seek(NOTES)
            return head in f.read(NOTES_BYTES)

    def remembered(self, lost):
        """P6: west is lost, then east is killed: the witness heard of what east wrote, and knows it after a restart, too."""
        c = self.c
        c.kill("west")
        c.wait_state("east", "degraded", role="primary")
        self.fill("east", lost)
        wait_for("the witness has written down where east is", 20, self.is_noted)
        c.kill("east")
        c.kill("witness")
        c.start("witness")
        c.start("west")
        c.wait_state("west", "blocked")
        loss = self.stated()
        self.check("killed: at least what was told is missing", loss["bytes"] == "unknown" and not loss["heard"]["final"]
                   and SIZE <= loss["at_least"] <= 2 * SIZE, loss)
        self.check("who was asked is told", loss["asked"] == ["witness"], loss)
        c.start("east")
        c.wait_state("east", "in-sync", 120, role="primary")

    def refusals(self):
        """P6: the loss is stated, and nothing less than it is accepted."""
        force = ("failover", "pg", "--to", "west")
        loss = wait_for("the final position arrives", 20, lambda: (s := self.stated())["heard"]["final"] and s)
        lost = loss["bytes"]
        self.check("east stopped and said where: the loss is known", loss["heard"]["final"] and lost != "unknown"
                   and SIZE <= lost <= 2 * SIZE and loss["seconds"] != "unknown" and loss["seconds"] > 0, loss)
        doc = self.ctl("west", *force, want=3)
        self.check("who has more is named", loss["newer_at"] == "east" and loss["newest_here"]["lsn"] > 0, doc)
        self.check("who must be fenced is named", doc["fence"] == ["east"], doc)
        self.check("the message names the options", f"--fenced east --accept-loss {lost}" in doc["error"]["message"], doc)
        self.ctl("west", *force, "--fenced", "east", "--accept-loss", str(lost - 1), want=3)
        self.ctl("west", *force, "--accept-loss", "unknown", want=3)
        self.ctl("west", *force, "--fenced", "west", "--accept-loss", "unknown", want=3)
        self.ctl("west", *force, "--fenced", "nowhere", want=4)
        self.ctl("west", *force, "--without-quorum", want=1)
        self.check("nothing has changed", self.c.group("west")["state"] == "blocked")
        table = subprocess.run([self.c.bin("twinshore"), "--admin", self.c.path("west", "admin"), *force],
                               capture_output=True, text=True, timeout=60, check=False)
        self.check("a person is told the same", table.returncode == 3 and "sites to fence east" in table.stderr
                   and f"data loss      {lost} bytes" in table.stderr, table.stderr)
        return str(lost)

    def run(self):
        c = self.c
        common, lost, after = self.image(), self.image(), self.image()
        c.create(size=str(SIZE))
        self.fill("east", common)
        self.remembered(common)
        # west is lost, east goes on alone, then east is stopped, too
        c.kill("west")
        c.wait_state("east", "degraded", role="primary")
        self.fill("east", lost)
        c.stop("east")
        c.start("west")
        c.wait_state("west", "blocked")
        loss = self.refusals()
        generation = c.group("west")["content_generation"]
        self.ctl("west", "failover", "pg", "--to", "west", "--fenced", "east", "--accept-loss", loss,
                 "--reason", "the site burnt down")
        g = c.group("west")
        self.check("west serves", g["role"] == "primary" and g["in_sync"] == ["west"], g)
        self.check("clients must attach on purpose", g["content_generation"] > generation, g)
        told = [e for e in self.ctl("west", "events")["events"] if e["kind"] == "loss"]
        self.check("who forced it, and why, is an event", any("burnt down" in e["reason"] and "uid=" in e["reason"]
                                                              for e in told), told)
        self.ctl("west", "failover", "pg", "--to", "west")  # it is there already
        self.same("west has what it had", "west", "pg/db", common)
        self.fill("west", after)
        # east returns: what only it had is a branch there
        c.start("east")
        c.wait_admin("east")
        c.wait_state("west", "in-sync", 120, role="primary")
        self.same("the new history goes on", "west", "pg/db", after)
        names = self.c.branches("east")
        self.check("one branch is at east", len(names) == 1 and names[0].startswith("branch-"), names)
        self.check("none is at west", self.c.branches("west") == [])
        branch = names[0]
        self.same("the branch is what was acknowledged at east", "east", f"pg/db@{branch}", lost)
        told = [e for e in self.ctl("east", "events")["events"] if e["kind"] == "loss"]
        self.check("the branch is told, with its size", len(told) == 1 and told[0]["to"] == branch
                   and told[0]["bytes"] >= SIZE, told)
        self.ctl("west", "snapshot", "create", "pg", "--name", "now")
        wait_for("the snapshot at east", 20, lambda: "now" in c.snapshots("east"))
        diff = self.ctl("east", "diff", "pg@now", f"pg@{branch}")
        self.check("the branch can be compared", sum(r["bytes"] for r in diff["ranges"]) == SIZE, diff["ranges"][:4])
        self.ctl("west", "snapshot", "create", "pg", "--name", "branch-9", want=1)
        # it survives a restart, and a takeover; it goes when it is told to
        c.stop("east")
        c.start("east")
        c.wait_admin("east")
        c.wait_state("west", "in-sync", 120, role="primary")
        self.ctl("west", "switchover", "pg", "--to", "east")
        c.wait_state("east", "in-sync", role="primary")
        self.same("the branch is still there", "east", f"pg/db@{branch}", lost)
        self.same("and not in the way", "east", "pg/db", after)
        self.ctl("east", "snapshot", "delete", f"pg@{branch}")
        self.check("it is gone", self.c.branches("east") == [])
        c.stop("west")
        c.stop("east")
        for site in ("east", "west"):
            c.ctl_offline(site)


def test_forced_failover():
    with Cluster(BUILD) as c:
        t = Test(c)
        t.run()
        print(f"forced failover and return: {t.checks} checks")


def test_the_loss_has_a_duration_if_the_replica_was_in_sync_only_briefly_after_a_copy():
    """A copy has no record from which to tell the time of its newest write."""
    with Cluster(BUILD, size="64MiB", stores=1) as c:
        t = Test(c)
        c.create_local()
        c.outrun_journal("east")
        c.ctl("east", "group", "set", "pg", "--sync", "west")
        c.wait_state("east", "in-sync")
        c.kill("west")
        c.wait_state("east", "degraded")
        c.do_io("east", "write -P 1 0 1M")
        c.stop("east")
        c.start("west")
        c.wait_state("west", "blocked")
        loss = wait_for("the final position arrives", 20, lambda: (s := t.stated())["heard"]["final"] and s)
        assert loss["seconds"] != "unknown" and loss["seconds"] > 0, loss


@pytest.mark.full
def test_stop_while_the_witness_stalls():
    """The witness reads the final position although its own sends to the stopped site fail first."""
    with Cluster(BUILD, timers="default, election: 3s") as c:
        t = Test(c)
        c.create(size=str(SIZE))
        c.kill("west")
        c.wait_state("east", "degraded", role="primary")
        t.fill("east", t.image())
        c.freeze("witness")
        time.sleep(0.5)  # several frames queue up, and its timers fall due
        c.stop("east")
        c.thaw("witness")
        c.start("west")
        c.wait_state("west", "blocked")
        wait_for("the loss is known exactly", 20, lambda: t.stated()["heard"]["final"])
