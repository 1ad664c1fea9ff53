# SPDX-License-Identifier: Apache-2.0
"""Random administration of six sites with placed groups, under writers that must never see an error.

Each operation starts and ends with two or three copies of every group, so no single failure in it may lose a write.
"""
import collections
import itertools
import random
import signal
import time

from fleet import PATIENCE_S, Client, Fleet
from cluster import wait_for
from scenes import expect

from .pool_data import PoolData

GROUPS, WRITERS = 12, 4


class PoolRun(PoolData):
    def __init__(self, fleet, seed):
        groups = [f"g{i}" for i in range(GROUPS)]
        super().__init__(fleet, random.Random(f"pool {seed}"), itertools.count(4), groups, quiet=groups[WRITERS:])
        self.defaults = {}  # how many snapshots each default policy keeps

    def site(self):
        return self.rng.choice(self.fleet.running())

    def crash(self, site):
        self.fleet.kill(site)
        time.sleep(self.rng.choice((0, 1, 8)))  # shorter and longer than --rebuild-after
        self.fleet.start(site)

    def kill(self):
        self.crash(self.site())

    def freeze(self):
        process = self.fleet.procs[self.site()]
        process.send_signal(signal.SIGSTOP)
        time.sleep(self.rng.uniform(0, 12))
        process.send_signal(signal.SIGCONT)

    def missed_deletions(self):
        """The site returns after both replicas that saw the deletions were replaced."""
        group = self.rng.choice(self.quiet)
        for _ in range(4):
            self.take_snapshot(group)
        site = self.rng.choice(self.sites_of(group))
        self.fleet.kill(site)
        self.fleet.settled()
        self.delete_snapshots()
        for _ in range(2):
            self.move_primary(group)
        self.fleet.start(site)

    def start_move(self):
        group = self.rng.choice(self.groups[:WRITERS])
        source = self.rng.choice(self.sites_of(group))
        self.fleet.ctl(self.site(), "group", "move", group, "--from", source)
        return group

    def move(self):
        self.start_move()

    def crash_during_move(self):
        g = self.fleet.placement()[self.start_move()]
        self.crash(self.rng.choice([g["primary"], g["peer"], (g["move"] or {}).get("to") or g["peer"]]))

    def cancel_move(self):
        self.fleet.run(*self.fleet.admin(self.site()), "group", "move", self.start_move(), "--cancel")  # may be late

    def maintenance(self):
        site = self.site()
        self.fleet.ctl(site, "--timeout", f"{PATIENCE_S}s", "site", "maintenance", "--for", "1h", "--wait")
        before = self.fleet.groups_at(site)
        self.fleet.ctl(site, "site", "safe-to-stop")
        self.crash(site)
        self.fleet.wait_connected()
        expect("a site in maintenance keeps its replicas", self.fleet.groups_at(site) == before)
        self.fleet.ctl(site, "site", "maintenance", "--cancel")

    def stop_if_safe(self):
        """Any site is asked during a move. After a yes, no writer may wait for the stopped site to return."""
        self.start_move()
        time.sleep(self.rng.uniform(0, 2))
        site = self.site()
        if self.fleet.run(*self.fleet.admin(self.site()), "site", "safe-to-stop", site)[0] != 0:
            return
        self.fleet.kill(site)
        for client in self.fleet.clients:
            client.progress()
        self.fleet.start(site)
        self.counts["approved stops"] += 1

    def rebalance(self):
        self.fleet.ctl(self.site(), "--timeout", f"{PATIENCE_S}s", "rebalance", "--wait")

    def add_beside(self, site):
        self.fleet.add(f"{site[0]}{next(self.numbers)}", start_first=self.rng.random() < 0.5)

    def replace(self):
        site = self.site()
        self.add_beside(site)
        self.fleet.drain(site)
        self.fleet.remove(site)

    def destroy(self):
        site = self.site()
        self.fleet.ctl(site, "group", "create", f"only-{site}", "--copies", "off")
        self.fleet.destroy(site)
        wait_for("the group that had its only copy there is deleted", PATIENCE_S, lambda: self.fleet.run(
            *self.fleet.admin(self.fleet.running()[0]), "group", "delete", f"only-{site}", "--lost", "--force")[0] == 0)
        self.fleet.settled()
        self.fleet.remove(site)
        self.add_beside(site)

    def set_copies(self, group, copies):
        self.fleet.at_primary(group, "group", "set", group, "--copies", str(copies))
        self.fleet.settled()

    def change_copies(self):
        """A group moves while it has one copy, and then grows again."""
        group = self.rng.choice(self.groups)
        self.set_copies(group, 2)
        peer = self.sites_of(group)[1]
        self.fleet.at_primary(group, "group", "set", group, "--copies", "1", "--remove", peer)
        wait_for(f"{peer} has left {group}", PATIENCE_S, lambda: any(
            g["name"] == group and g["state"] == "removed" for g in self.fleet.ctl(peer, "status")["groups"]))
        self.fleet.ctl(peer, "group", "delete-copy", group, "--on", peer, "--force")
        self.fleet.settled()
        self.move_primary(group)
        self.set_copies(group, self.rng.choice((2, 3)))
        self.check(group)

    def change_voters(self):
        if not self.fleet.etcd:
            count = 3 if len(self.fleet.voters()) > 3 else 5
            wait_for(f"{count} members vote", PATIENCE_S, lambda: self.fleet.run(
                *self.fleet.admin(self.site()), "quorum", "voters", str(count))[0] == 0)

    def recover_quorum(self):
        if not self.fleet.etcd:
            voters = sorted(self.fleet.voters())
            self.fleet.lose_quorum_state(self.rng.sample(voters, len(voters) // 2 + 1))
            self.fleet.recover_quorum()

    def overlapping_moves(self):
        """The second request is refused, or both are carried out."""
        group = self.rng.choice(self.groups[:WRITERS])
        first, second = self.rng.sample(self.sites_of(group), 2)
        self.fleet.ctl(self.site(), "group", "move", group, "--from", first)
        rc, doc = self.fleet.run(*self.fleet.admin(self.site()), "group", "move", group, "--from", second)
        expect("a second move is accepted, or refused for the first", rc == 0 or doc["error"]["code"] == "busy", doc)
        self.fleet.settled()
        expect("the last accepted move is carried out", (second if rc == 0 else first) not in self.sites_of(group))

    def recover_at_lagging_site(self):
        """The site has missed a move of its replica, and the voters' state is lost while it is down."""
        if self.fleet.etcd:
            return
        group = self.rng.choice(self.quiet)
        site = self.rng.choice(self.sites_of(group))
        self.fleet.kill(site)
        self.fleet.settled()
        self.write(group)
        voters = sorted(self.fleet.voters() - {site})
        self.fleet.lose_quorum_state(self.rng.sample(voters, len(self.fleet.voters()) // 2 + 1))
        self.fleet.start(site)
        wait_for(f"{site} answers", PATIENCE_S, lambda: self.fleet.run(*self.fleet.admin(site), "ping")[0] == 0)
        self.fleet.recover_quorum(at=site)
        self.fleet.settled()
        self.take_snapshot(group)
        self.check(group)

    def change_setting(self):
        """At one site while another is down. The policy selects no group, so the model's snapshots stay right."""
        here, absent = self.rng.sample(self.fleet.running(), 2)
        name, keep = self.rng.choice("pq"), next(self.numbers)
        if name in self.defaults and self.rng.random() < 0.4:
            del self.defaults[name]
            change = ["delete", name]
        else:
            self.defaults[name] = keep
            change = ["set", name, "--every", "1h", "--keep", keep, "--selector", "unused"]
        self.fleet.kill(absent)
        self.fleet.workstation.refuses(f"{absent} (down)", *self.fleet.admin(here), "policy", "default", *change)
        self.fleet.start(absent)

    def check_as_one_system(self):
        """Any site lists all volumes, routes a change, and has the model's settings."""
        w, entry = self.fleet.workstation, self.fleet.admin(self.site())

        def lists_all():
            """A listing leaves out a site that is silent for 2 s, and must then name the groups that it lacks."""
            doc = w.ok(*entry, "volume", "list")
            omitted = set(doc.get("omitted_groups", ()))
            listed = [v["group"] for v in doc["volumes"] if v["group"] in self.groups]
            expect("each volume is listed once", listed == sorted(set(self.groups) - omitted), (listed, omitted))
            return not omitted
        wait_for("a listing omits no group", PATIENCE_S, lists_all)
        w.ok(*entry, "label", "set", self.rng.choice(self.groups), f"visit={next(self.numbers)}")
        for site in self.fleet.running():
            wait_for(f"{site} has the settings", PATIENCE_S, lambda site=site: self.defaults == {
                p["name"]: p["keep"] for p in self.fleet.ctl(site, "policy", "default", "list")["policies"]})

    def audit(self):
        """All copies have the model's bytes, and no other site keeps a replica."""
        for group in self.groups:
            self.take_snapshot(group)  # each site makes it from its own replica
            self.check(group)
        for site in self.fleet.running():
            wait_for(f"{site} has deleted its replaced replicas", PATIENCE_S, lambda site=site: {
                g["name"] for g in self.fleet.ctl(site, "status")["groups"]} == set(self.fleet.groups_at(site)))


OPERATIONS = (PoolRun.kill, PoolRun.freeze, PoolRun.snapshot, PoolRun.snapshot, PoolRun.move, PoolRun.crash_during_move,
              PoolRun.cancel_move, PoolRun.maintenance, PoolRun.rebalance, PoolRun.replace, PoolRun.destroy,
              PoolRun.delete_snapshots, PoolRun.missed_deletions, PoolRun.recover_a_time, PoolRun.bad_block,
              PoolRun.change_setting, PoolRun.change_copies,
              PoolRun.lost_write, PoolRun.restore_machine, PoolRun.change_voters, PoolRun.recover_quorum,
              PoolRun.overlapping_moves, PoolRun.recover_at_lagging_site, PoolRun.stop_if_safe)


def run_pool_seed(build, seed, steps):
    counts = collections.Counter(["pools with etcd" if seed % 2 else "pools with a witness"])
    with Fleet(build, etcd=seed % 2 == 1, size="192MiB", remote_admin=True) as fleet, \
            open(fleet.dir / "log", "w", buffering=1) as log:
        run = PoolRun(fleet, seed)
        fleet.create(run.groups, "--rebuild-after", "3s")
        for group in run.groups[::3]:
            run.set_copies(group, 3)
        run.fill()
        clients = [Client(fleet, group).write(rate=50) for group in run.groups[:WRITERS]]
        once_each = run.rng.sample(OPERATIONS, len(OPERATIONS))
        for _ in range(steps):
            operation = once_each.pop() if once_each else run.rng.choice(OPERATIONS)
            print(time.strftime("%FT%T", time.gmtime()), operation.__name__, file=log)
            operation(run)
            counts[operation.__name__] += 1
            fleet.wait_connected()
            for client in clients:
                client.progress()
            fleet.settled()
            run.check_as_one_system()
        for client in clients:
            client.finish()
        run.audit()
    return counts + run.counts
