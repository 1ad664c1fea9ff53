# SPDX-License-Identifier: Apache-2.0
"""What `status` and `explain` say while sites and the witness are lost, one after the other and together."""
from cluster import BUILD, Cluster, wait_for
from marks import needs_root
from scenes import Checks


class Test(Checks):
    def row(self, what, site, state, **words):
        """Soon explain has that state, and these words in `because`, `next` and `advice`."""
        last = {}

        def check():
            last["e"] = e = self.c.ctl(site, "explain", "pg")
            text = {"because": e["because"], "next": " ".join(e["next"]), "advice": " ".join(e["advice"])}
            return e["state"] == state and all(w in text[part] for part, w in words.items())
        try:
            wait_for(what, 30, check)
        finally:
            if "e" in last:
                e = last["e"]
                print(f"{what}, at {site}: {e['state']}\n  because: {e['because']}\n  next: {e['next']}\n  advice: {e['advice']}")
                print("  " + "\n  ".join(e["evidence"]))
        self.checks += 1

    def in_sync(self):
        for m in ("witness", "east", "west"):
            if m not in self.c.procs:
                self.c.start(m)
        self.c.wait_admin("east")
        self.c.wait_admin("west")

        def check():
            site = self.c.primary()
            both = [self.c.group(s) for s in ("east", "west")]
            return site if site and all(g and g["state"] == "in-sync" and len(g["in_sync"]) == 2 and not g["reason"]
                                        for g in both) else None
        site = wait_for("a primary, in-sync", 90, check)
        return site, "west" if site == "east" else "east"

    def run(self):
        c = self.c
        c.create(size="16MiB")
        a, b = self.in_sync()
        self.row("all is well", a, "in-sync", because="nothing is wrong", next=f"{b} will take over automatically", advice="nothing")
        c.kill("witness")
        self.row("the witness is lost", a, "in-sync", because="witness", next="the group will stop", advice="restart witness")
        c.start("witness")
        self.in_sync()
        c.kill(b)
        self.row("the secondary is lost", a, "degraded", because=b, next="continues without redundancy", advice=f"restart {b}")
        c.kill("witness")
        self.row("then the witness", a, "degraded", because=b, next="even without a quorum")
        c.kill(a)
        c.start("witness")
        c.start(b)
        c.wait_admin(b)
        self.row("the primary is lost while it was alone", b, "blocked", because=a, next="cannot take over automatically",
                 advice=f"restart {a}")
        a, b = self.in_sync()
        c.kill("witness")
        c.kill(b)
        self.row("secondary and witness are lost at once", a, "suspended", because="quorum", next="a majority of the quorum",
                 advice="--without-quorum")
        a, b = self.in_sync()
        c.kill("witness")
        c.kill(a)
        self.row("primary and witness are lost at once", b, "suspended", because=a, next="will take over when",
                 advice="--without-quorum")
        a, b = self.in_sync()
        c.ctl(a, "group", "set", "pg", "--min-isr", "2")
        c.kill(b)
        self.row("the secondary is lost, and writes need both", a, "suspended", because="--min-isr 2", next="only when",
                 advice="--min-isr 1")
        c.ctl(a, "group", "set", "pg", "--min-isr", "1")
        self.row("the advice was taken", a, "degraded", next="continues without redundancy")
        self.in_sync()
        return self.checks


    def witness_leads(self, site):
        """Until it does again, a second fault may cost a change of the primary."""
        wait_for("the witness leads", 60, lambda: self.c.status(site)["quorum"]["leader"] == "witness")
        return self.in_sync()

    def wires(self):
        """Nobody is lost, but some do not reach each other."""
        c = self.c
        c.create(size="16MiB")
        a, b = self.witness_leads("east")
        epoch = c.group(a)["epoch"]
        for site, because in ((a, "witness"), (b, "nothing is wrong")):
            c.cut_link(between=(site, "witness"))
            self.row(f"{site} does not reach the witness", a, "in-sync", because=because)
            c.cut_link(False, (site, "witness"))
            self.witness_leads(a)
        self.check("nothing has changed", c.group(a)["epoch"] == epoch)
        c.cut_link()
        self.row("the sites do not reach each other", a, "degraded", because=b, next="continues without redundancy", advice=b)
        self.row("the same, at the other", b, "blocked", because=a, next="cannot take over automatically")
        c.cut_link(False)
        self.witness_leads(a)
        self.check("the primary is the same", c.group(a)["epoch"] == epoch)
        c.cut(a)
        self.row("the primary reaches nobody", a, "suspended", because="quorum", next="a majority of the quorum")
        self.row("the other takes over", b, "degraded", because=a, next="continues without redundancy")
        c.mend(a)
        a, b = self.in_sync()
        for m in ("witness", a, b):
            c.kill(m)
        self.in_sync()
        return self.checks


@needs_root()
def test_a_cut_link_is_explained():
    with Cluster(BUILD, timers="default, hold_down: 100ms", netns=True) as c:
        Test(c).wires()


def test_states_are_explained():
    with Cluster(BUILD, timers="default, hold_down: 100ms") as c:
        Test(c).run()
