# SPDX-License-Identifier: Apache-2.0
"""The witness's machine dies for good while both sites serve: a new one takes its place, first of the same name, then of
another; the secondary loses its quorum's state; then the primary dies, and the quorum with the new witness lets the other site take over.  Links are sealed.
"""
import os
import shutil

from advice import find, wait_gone
from cluster import BUILD, Cluster, wait_for
from scenes import Checks, Writer, Writes


class Members(Checks):
    def die(self, m):
        self.c.kill(m)
        shutil.rmtree(self.c.path(m, "quorum"))

    def members(self, site):
        return {m["name"]: m for m in self.ctl(site, "quorum", "status")["quorum"]["members"]}

    def same_name(self):
        """East's configuration has it, so nobody needs to say where."""
        c = self.c
        self.die("witness")
        wait_for("the witness is missed", 30, lambda: not self.members("east")["witness"]["reachable"])
        e = self.refused("east", "quorum", "remove", "west")
        self.check("a site with data stays", "replica of group pg" in e["message"], e)
        e = self.refused("east", "quorum", "replace", "witness")
        self.check("nobody is there yet", e["code"] == "unreachable" and "start witness there first" in e["message"], e)
        c.start("witness")
        self.ctl("west", "quorum", "replace", "witness")
        w = self.members("west")["witness"]
        self.check("it is heard and has a vote", w["reachable"] and w["vote"] and w["heard_seconds"] is not None, w)

    def site(self):
        """West loses its quorum's folder, not its store."""
        c = self.c
        self.die("west")
        c.start("west")
        self.ctl("east", "quorum", "replace", "west")
        c.wait_state("west", "in-sync")
        w = self.members("east")["west"]
        self.check("west has its number and its vote again", w["id"] == 2 and w["vote"], w)

    def other_name(self):
        """A machine with a name and an address that no configuration of the others has."""
        c = self.c
        self.die("witness")
        address = c.address("witness", 1).rsplit(":", 1)[0] + f":{c.port + 31}"
        with open(c.path("witness", "config"), encoding="utf-8") as f:
            text = f.read().replace(c.address("witness", 1), address).replace("name: witness", "name: arbiter")
        text = text.replace("/witness.pem", "/arbiter.pem").replace("/witness.key", "/arbiter.key")
        with open(c.path("witness", "config"), "w", encoding="utf-8") as f:
            f.write(text)
        c.make_cert("arbiter")
        self.ctl("east", "quorum", "remove", "witness")
        assert "quorum add" in find(c, "east", "quorum-two-voters")["advice"]
        c.start("witness")
        self.ctl("east", "quorum", "add", "arbiter", address)
        wait_gone(c, "east", "quorum-two-voters")
        self.ctl("east", "quorum", "add", "arbiter", address)  # said again: done
        m = self.members("east")
        self.check("it is a member in the other's place", sorted(m) == ["arbiter", "east", "west"] and m["arbiter"]["vote"], m)


def test_members_are_replaced():
    writer = os.path.join(BUILD, "tests/process/ack_writer")
    with Cluster(BUILD, tls=True) as c:
        c.create(size="64MiB")
        t, writes = Members(c), Writes(c, writer)
        epoch = c.group("east")["epoch"]
        w = Writer(writes, "east")
        t.same_name()
        t.other_name()
        w.some()
        g = c.group("east")
        t.check("both served all the time", g["epoch"] == epoch and sorted(g["in_sync"]) == ["east", "west"], g)
        t.site()  # with the configuration of before
        writes.wait_in_sync()
        wait_for("the difference from the configuration file is named", 30,
                 lambda: "arbiter" in t.ctl("west", "quorum", "status")["quorum"]["notice"])
        c.kill("east")
        c.wait_serving("west")
        w.some()
        report = w.join()
        writes.verify("west")
        print(f"three members replaced, then a failover: {report['acknowledged']} writes acknowledged, none lost, {t.checks} checks")
