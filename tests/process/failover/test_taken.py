# SPDX-License-Identifier: Apache-2.0
"""Both metro sites and the witness are lost; a distant site, no member of the quorum, is promoted by hand. The others come
back, follow it, and keep what only they had as a branch; then the group is given back to the quorum.  Or the quorum has lost
all that it knew, and is told again.
"""
import shutil
import subprocess

from cluster import BUILD, MEMBERS, Cluster, wait_for
from failover.test_force import SIZE, Test

TAKE = ("failover", "pg", "--to", "south", "--without-quorum")


class Taken(Test):
    def ctl_rc(self, site, *args):
        return subprocess.run([self.c.bin("twinshore"), "--admin", self.c.path(site, "admin"), *args],
                              capture_output=True, timeout=90, check=False).returncode

    def caught_up(self):
        def check():
            e, s = self.c.group("east"), self.c.group("south")
            return e and s and e["commit_lsn"] == s["commit_lsn"] == e["head_lsn"]
        wait_for("south has what east has", 60, check)

    def follows(self, site):
        def check():
            g = self.c.group(site)
            return g and g["primary"] == "south" and g["role"] == "secondary"
        wait_for(f"{site} follows south", 60, check)

    def lose(self, common, lost):
        """South has `common`; east and west have `lost` when they go, and the witness with them."""
        c = self.c
        c.create(size=str(SIZE))
        self.ctl("east", "group", "set", "pg", "--async", "south")
        self.fill("east", common)
        self.caught_up()
        self.ctl("south", *TAKE, want=1)  # nobody is lost
        c.kill("south")
        self.fill("east", lost)
        for m in ("east", "west", "witness"):
            c.kill(m)
        c.start("south")
        c.wait_admin("south")
        wait_for("south remembers the group", 20, lambda: (self.c.group("south") or {}).get("primary") == "east")

    def take(self, common):
        c = self.c
        doc = self.ctl("south", "failover", "pg", "--to", "south", want=1)
        self.check("the way is named", "--without-quorum" in doc["error"]["message"], doc)
        doc = self.ctl("south", *TAKE, want=3)
        self.check("both metro sites must be fenced", sorted(doc["fence"]) == ["east", "west"], doc)
        self.check("the loss is not known", doc["loss"]["bytes"] == "unknown" and doc["loss"]["newest_here"]["lsn"] > 0, doc)
        self.ctl("south", *TAKE, "--accept-loss", "unknown", "--fenced", "east", want=3)
        self.ctl("south", *TAKE, "--accept-loss", "unknown", "--fenced", "east", "--fenced", "west", "--reason", "flood")
        g = c.group("south")
        self.check("south serves alone", g["role"] == "primary" and g["in_sync"] == ["south"] and g["taken_without_quorum"], g)
        told = [e for e in self.ctl("south", "events")["events"] if e["kind"] == "loss"]
        self.check("who took it, and why, is an event", any("flood" in e["reason"] for e in told), told)
        self.same("it has what it had", "south", "pg/db", common)

    def run(self):
        c = self.c
        common, lost, after, last = self.image(), self.image(), self.image(), self.image()
        self.lose(common, lost)
        self.take(common)
        self.fill("south", after)
        c.stop("south")  # it is durable
        c.start("south")
        c.wait_state("south", "async", role="primary")
        # the others come back, with a quorum of their own, and follow all the same
        for m in ("witness", "west", "east"):
            c.start(m)
        for site in ("east", "west"):
            self.follows(site)
            wait_for(f"the branch at {site}", 120, lambda s=site: self.c.branches(s))
            self.same("what only the lost had is kept", site, f"pg/db@{self.c.branches(site)[0]}", lost)
        c.stop("west")  # a restart changes nothing
        c.start("west")
        self.follows("west")
        # whoever has it may be lost as well: it can be taken again, with a quorum or without
        c.kill("south")
        wait_for("south is missed", 30,
                 lambda: self.ctl_rc("east", "failover", "pg", "--to", "east", "--without-quorum") == 3)
        self.ctl("east", "failover", "pg", "--to", "east", want=1)
        doc = self.ctl("east", "failover", "pg", "--to", "east", "--without-quorum", want=3)
        self.check("south must be fenced then", doc["fence"] == ["south"], doc)
        c.start("south")
        c.wait_state("south", "async", role="primary")
        # back to the quorum
        self.ctl("south", "group", "set", "pg", "--sync", "east")
        c.wait_state("south", "in-sync", 120, role="primary")
        self.ctl("south", "switchover", "pg", "--to", "east")
        wait_for("the quorum decides, and east and west are in sync", 120, lambda: (
            lambda g: g and not g["taken_without_quorum"] and sorted(g["in_sync"]) == ["east", "west"])(c.group("east")))
        self.check("south is distant again", [p["mode"] for p in c.group("east")["peers"] if p["site"] == "south"] == ["async"])
        self.same("the new history goes on", "east", "pg/db", after)
        self.fill("east", last)
        self.caught_up()
        c.kill("east")
        c.wait_state("west", "degraded", 30, role="primary")  # the quorum's work
        self.same("nothing is lost", "west", "pg/db", last)
        self.survivor(last)

    def survivor(self, last):
        """A metro site is left alone, in sync, without a quorum: it takes the group, and gives it back by itself."""
        c = self.c
        c.start("east")
        c.wait_state("west", "in-sync", 120, role="primary")
        c.kill("witness")
        c.kill("west")
        wait_for("east is left alone", 30, lambda: c.status("east")["quorum"]["state"] != "ok")
        take = ("failover", "pg", "--to", "east", "--without-quorum")
        doc = self.ctl("east", *take, want=3)
        self.check("the other metro site must be fenced", doc["fence"] == ["west"], doc)
        self.ctl("east", *take, "--fenced", "west", "--accept-loss", "unknown")
        self.same("it has everything", "east", "pg/db", last)
        c.start("witness")
        c.start("west")
        wait_for("the quorum decides again, by itself", 120, lambda: (
            lambda g: g and not g["taken_without_quorum"] and sorted(g["in_sync"]) == ["east", "west"])(c.group("east")))
        self.check("east goes on", c.group("east")["role"] == "primary")

    def forgotten(self):
        """Every member of the quorum loses its state folder: the group is known again by itself, with all that was written."""
        c = self.c
        image, later = self.image(), self.image()
        c.create(size=str(SIZE))
        self.fill("east", image)
        c.kill("east")
        c.wait_serving("west")
        self.fill("west", later)
        for m in MEMBERS:
            c.kill(m)
            shutil.rmtree(c.path(m, "quorum"))
        c.start("east")
        c.start("witness")
        c.wait_admin("east")
        c.start("west")
        c.wait_state("west", "in-sync", 60, role="primary")
        self.same("what the last primary wrote alone is there", "west", "pg/db", later)
        g = c.group("east")
        self.check("the quorum decides of it", not g["taken_without_quorum"] and g["primary"] == "west", g)

    def rivals(self):
        """A primary that waits for a quorum is taken; frozen, it is taken for lost, and the other site is taken, too."""
        c = self.c
        common, one, other = self.image(), self.image(), self.image()
        c.create(size=str(SIZE))
        self.fill("east", common)
        c.kill("witness")
        c.kill("west")
        wait_for("east is left alone", 30, lambda: c.status("east")["quorum"]["state"] != "ok")
        alone = ("--without-quorum", "--accept-loss", "unknown")
        self.ctl("east", "failover", "pg", "--to", "east", "--fenced", "west", *alone)
        self.fill("east", one)
        c.freeze("east")
        c.start("west")
        c.wait_admin("west")
        wait_for("west remembers the group", 20, lambda: c.group("west"))
        self.ctl("west", "failover", "pg", "--to", "west", "--fenced", "east", *alone)
        self.fill("west", other)
        c.thaw("east")

        def one_primary():
            g = [c.group(s) for s in ("east", "west")]
            return all(g) and g[0]["primary"] == g[1]["primary"] and g[0]["role"] != g[1]["role"] and g[0]["primary"]
        winner = wait_for("one of them follows the other", 30, one_primary)
        loser = "west" if winner == "east" else "east"
        c.start("witness")
        wait_for("the quorum decides again", 120, lambda: (
            lambda g: g and not g["taken_without_quorum"] and len(g["in_sync"]) == 2)(c.group(winner)))
        images = {"east": one, "west": other}
        self.same("one history goes on", winner, "pg/db", images[winner])
        self.same("the other is kept", loser, f"pg/db@{self.c.branches(loser)[0]}", images[loser])


def test_taken():
    with Cluster(BUILD, south="distant") as c:
        t = Taken(c)
        t.run()
        print(f"taken without the quorum and given back: {t.checks} checks", flush=True)


def test_rivals():
    with Cluster(BUILD) as c:
        t = Taken(c)
        t.rivals()
        print(f"both sites taken at once: {t.checks} checks")


def test_forgotten():
    with Cluster(BUILD) as c:
        t = Taken(c)
        t.forgotten()
        print(f"known again to a quorum that was formed anew: {t.checks} checks")
