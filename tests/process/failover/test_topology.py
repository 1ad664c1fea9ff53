# SPDX-License-Identifier: Apache-2.0
"""The life cycle of a group in every topology, driven by the commands in docs/recover/runbooks.md.
After each step the whole volume is compared with what was written, and no other site may serve it.
The output that a runbook shows is compared in the topology that it was taken from.
"""
import contextlib
import itertools
import json
import os
import pathlib
import re
import secrets
import shutil
import subprocess

import pytest

import topology as shapes
from advice import find, follow, problems
from cluster import BUILD, Failed, wait_for
from machine_image import restore_image, take_image
from manual import Block, blocks, read, run_block
from marks import full
from operations.client import PATIENCE_S, WRITE, Client, Disconnected, read_export
from scenes import expect, play
from volume_data import volume_data, write_blocks

RUNBOOKS = "docs/recover/runbooks.md"
VARYING = ((r"at least \d+ bytes", "at least N bytes"), (r"backup-nas-\w+", "backup-nas-ID"),
           (r"(was recovered; .* --on) (east|west)", r"\1 SITE"))
BLOCKS, RUN_BLOCKS = 1024, 32
SHIP = ("--mode", "snapshot", "--every", "1h")


class Life:
    def __init__(self, cluster, mode, uncompared=()):
        self.c, self.mode, self.uncompared = cluster, mode, set(uncompared)
        self.image, self.tags = [0] * BLOCKS, itertools.count(1)
        self.replica = cluster.sites[-1]
        self.home = self.home_modes()

    def home_modes(self):
        far = "snapshot" if self.mode else "async"
        return {site: far if site == "south" else "sync" for site in self.c.sites if site != "east"}

    def run(self, site, args, want, stderr):
        done = subprocess.run([self.c.bin("twinshore"), "--admin", self.c.path(site, "admin"), *args], cwd=self.c.dir,
                              stdout=subprocess.PIPE, stderr=stderr, text=True, timeout=120, check=False)
        expect(f"{' '.join(args)} at {site} exits with {want}", done.returncode == want, done)
        return done.stdout

    def ctl(self, site, *args, want=0):
        return json.loads(self.run(site, ("--json", *args), want, subprocess.PIPE))

    def steps(self, title, extra=(), **names):
        """Run the commands under a heading one by one, and yield the results of all but `status`."""
        def run(line):
            words, site, status = re.fullmatch(r"twinshore (.*? --on (\w+)) *(?:# exit status (\d))?", line).groups()
            args, want = [*words.split(), *(() if words.startswith("status") else extra)], int(status or 0)
            return self.run(site, args, want, subprocess.STDOUT) if compares else str(self.ctl(site, *args, want=want))

        section = re.sub(r"\w+", lambda m: {"south": self.replica, **names}.get(m[0], m[0]), read(RUNBOOKS, title))
        compares = title in self.uncompared
        expect(f"the runbook '{title}' has commands", blocks(section))
        for block in blocks(section):
            earlier, last = block.split()
            yield from map(run, earlier.splitlines())
            result = run_block(Block(last, block.output if compares else None), run, VARYING)
            if block == blocks(section)[-1]:
                self.uncompared.discard(title)
            if not last.startswith("twinshore status"):
                yield result

    def runbook(self, title, extra=(), **names):
        return list(self.steps(title, extra, **names))

    def read(self, site, export="pg/db"):
        with contextlib.suppress(Disconnected):
            return read_export(self.c.path(site, "nbd"), export)
        return None

    def holds(self, site, export, image):
        got = wait_for(f"{site} serves {export}", PATIENCE_S, lambda: self.read(site, export))
        expect(f"{export} at {site} has what was written", got == image, f"{got[::RUN_BLOCKS]}")

    def write(self, site, image, export="pg/db"):
        tag = next(self.tags)
        first = tag * RUN_BLOCKS % BLOCKS
        image[first:first + RUN_BLOCKS] = [tag] * RUN_BLOCKS
        with contextlib.closing(Client(self.c.path(site, "nbd"), export)) as client:
            client.send(WRITE, first, RUN_BLOCKS, [tag] * RUN_BLOCKS)
            client.reply()
        self.c.await_release(site, export)

    def serves(self, site):
        """This site alone serves the right data, and takes a write; None: no site serves."""
        if site:
            self.holds(site, "pg/db", self.image)
            self.write(site, self.image)
        for other in set(self.c.sites) - {site}:
            expect(f"{other} does not serve", self.read(other) is None)

    def replicates(self, site, modes=None):
        """The primary reaches all replicas, in the modes that its position implies."""
        if not modes and site == "east":
            modes = self.home
        elif not modes:
            modes = {s: self.home["south"] if "south" in (s, site) else "sync" for s in self.c.sites if s != site}
        seen = []

        def settled():
            seen[:] = (self.c.group(site) or {}).get("peers", [])
            return ({p["site"]: p["mode"] for p in seen} == modes
                    and all(p["state"] in ("streaming", "waiting") for p in seen))
        try:
            wait_for(f"{site} replicates as {modes}", PATIENCE_S, settled)
        except Failed as e:
            raise Failed(f"{e}: {seen}") from e

    def drain(self, site):
        """Every replica has every write afterwards."""
        self.ctl(site, "demote", "pg")
        self.ctl(site, "promote", "pg")
        for other in self.c.sites:
            wait_for(f"{other} knows", PATIENCE_S, lambda s=other: not self.c.group(s)["demoted"])

    def restart(self, primary):
        """Restart everything. If an in-sync peer wins the race for the role, move it back."""
        for m in sorted(self.c.procs, key=lambda m: m == primary):
            self.c.stop(m)
        self.c.start_all()
        site = wait_for("a primary", PATIENCE_S, lambda: next(filter(self.read, self.c.sites), None))
        if site != primary:
            expect("only a synchronous peer takes over", "south" not in (site, primary))
            self.c.wait_state(site, "in-sync")
            self.ctl(site, "switchover", "pg", "--to", primary)
        self.serves(primary)
        self.replicates(primary)

    def add_replicas(self):
        if "west" in self.home:
            self.runbook("Add a synchronous replica")
        if "south" in self.home:
            self.runbook("Add an asynchronous replica", self.mode, south="south")
        self.replicates("east")

    def set_up(self):
        self.ctl("east", "group", "create", "pg", "--copies", "off")
        self.ctl("east", "volume", "create", "pg/db", "--size", "4MiB")
        self.serves("east")
        self.add_replicas()

    def fail_back(self):
        self.runbook("Failback")
        self.serves("east")
        self.replicates("east")

    def planned_move(self):
        generation = self.c.group("east")["content_generation"]
        self.serves("east")
        self.runbook("Planned move")
        self.serves(self.replica)
        self.replicates(self.replica)
        self.restart(self.replica)
        self.fail_back()
        expect("attached clients may continue", self.c.group("east")["content_generation"] == generation)
        expect("nothing was set aside", not any(self.c.branches(site) for site in self.c.sites))

    def two_steps(self):
        self.ctl(self.replica, "promote", "pg", want=3)
        steps = self.steps("Planned move in two steps")
        next(steps)
        self.serves(None)
        self.ctl("east", "snapshot", "create", "pg", want=1)
        self.c.stop_all()
        self.c.start_all()
        for site in self.c.sites:
            wait_for(f"{site} remembers", PATIENCE_S, lambda s=site: self.c.group(s)["demoted"])
        wait_for("a primary", PATIENCE_S, self.c.primary)
        self.serves(None)
        self.c.stop("east")
        next(steps)
        self.serves(self.replica)
        self.c.start_all()
        self.replicates(self.replica)
        self.fail_back()

    def local_clone(self):
        self.ctl("east", "snapshot", "create", "pg", "--name", "base")
        self.drain("east")
        name, image = list(self.c.snapshots(self.replica))[-1], list(self.image)
        self.ctl(self.replica, "clone", f"pg@{name}", "drill", want=1)
        self.runbook("Test on a clone", SNAPSHOT=name)
        self.write(self.replica, image, "drill/db")
        self.serves("east")
        self.ctl("east", "snapshot", "delete", "pg@base")
        self.drain("east")
        self.restart("east")
        self.holds(self.replica, "drill/db", image)
        self.ctl(self.replica, "group", "delete", "drill", "--purge", "--force")

    def new_branch(self, old):
        return wait_for("a branch", PATIENCE_S, lambda: set(self.c.branches("east")) - set(old)).pop()

    def disaster(self):
        """The replica misses the last write, and then the other sites are lost."""
        self.drain("east")
        old, lost = self.c.branches("east"), list(self.image)
        self.c.stop(self.replica)
        self.write("east", lost)
        others = [site for site in self.c.sites if site != self.replica]
        for site in others:
            self.c.kill(site)
        self.c.start_all([self.replica])
        quorum = self.c.topology.is_member(self.replica) and len(others) == 1
        if quorum and self.replica == "west":
            self.c.wait_state("west", "blocked")
        self.runbook(f"Disaster {'with' if quorum else 'without'} a quorum",
                     ("--fenced", "west") if "west" in others else ())
        self.serves(self.replica)
        self.c.start_all()
        self.holds("east", f"pg/db@{self.new_branch(old)}", lost)
        self.serves(self.replica)
        self.replicates(self.replica)
        self.fail_back()

    def only_a_store(self):
        self.drain("east")
        self.c.reinstall({self.replica})
        self.c.start_all([self.replica])
        risk = self.runbook("Only a store is left", east=self.replica)[0]
        expect("the risk is stated", "newer data" in risk, risk)
        self.serves(self.replica)
        self.c.start_all()
        if self.replica != "east":
            how = ("--sync", "east") if self.replica == "west" else ("--async", "east", *self.mode)
            self.ctl(self.replica, "group", "set", "pg", *how)
            self.replicates(self.replica, {"east": self.home[self.replica]})
            self.runbook("Failback")
        self.serves("east")
        self.add_replicas()

    def backup_without_the_taken_file(self):
        files = [self.c.path("east", name) for name in ("store", "store.authority")]
        self.c.stop("east")
        saved, image = [pathlib.Path(name).read_bytes() for name in files], list(self.image)
        for _ in range(2):
            self.restart("east")
        self.c.stop("east")
        for name, content in zip(files, saved):
            pathlib.Path(name).write_bytes(content)
        self.image = image
        self.restart("east")

    def all_stores(self):
        self.drain("east")
        self.c.stop(self.replica)
        self.serves("east")
        self.c.reinstall(self.c.sites)
        self.c.start_all()
        wait_for("the newer copy is named", PATIENCE_S, lambda: "east has newer data" in self.ctl(
            self.replica, "group", "adopt", "pg", want=3)["error"]["message"])
        self.runbook("Only a store is left")
        self.serves("east")
        self.add_replicas()
        self.ctl(self.replica, "group", "adopt", "pg", "--force", want=1)

    def grow(self, topology, earlier_version=False):
        had_quorum, known, members = self.c.topology.is_member("east"), self.home, self.c.members
        self.c.become(topology)
        if earlier_version:  # a standalone site had no such file
            os.unlink(self.c.path("east", "store.taken"))
        if not had_quorum:
            self.c.start_all(["east"])
            self.serves("east")
            self.c.start_all()
            self.replicates("east", known)
            if topology.is_member("east"):  # registering restarts the in-sync set from the primary
                wait_for("the quorum controls the group", PATIENCE_S,
                         lambda: "quorum controls" in str(self.ctl("east", "events")))
        else:
            self.restart("east")
            for name in set(members) - set(topology.members):
                self.ctl("east", "quorum", "remove", name)
            for name in set(topology.members) - set(members):
                self.ctl("east", "quorum", "add", name, self.c.address(name, 1))
        self.home = self.home_modes()
        self.replica = list(self.home)[-1]
        self.add_replicas()
        self.runbook("Planned move")
        self.serves(self.replica)
        self.replicates(self.replica)
        self.fail_back()

    def clean_stop_states_the_loss(self):
        self.drain("east")
        self.c.stop("east")
        wait_for("south notices", PATIENCE_S, lambda: self.c.group("south")["peers"][0]["state"] == "down")
        force = ("failover", "pg", "--to", "south", "--without-quorum", "--fenced", "east")
        expect("no loss", "--accept-loss 0" in self.ctl("south", *force, want=3)["error"]["message"])
        self.ctl("south", *force, "--accept-loss", "0")
        self.serves("south")
        with open(self.c.path("east", "store.events"), encoding="utf-8") as saved:
            since = str(len(saved.readlines()))
        self.c.start_all()
        self.replicates("south")
        roles = [e["to"] for e in self.ctl("east", "events", "--since", since)["events"] if e["kind"] == "role"]
        expect("the returning site never served", roles and not any("primary" in role for role in roles), roles)
        self.fail_back()

    def split_brain(self):
        self.drain("east")
        for name in self.c.branches("east"):
            self.ctl("east", "snapshot", "delete", f"pg@{name}")
        self.c.stop_all()
        self.c.start_all(["south"])
        self.runbook("Disaster without a quorum")
        theirs = list(self.image)
        self.serves("south")
        self.c.freeze("south")
        self.c.start_all()
        self.holds("east", "pg/db", theirs)
        self.write("east", theirs)
        self.c.thaw("south")
        branch, status = self.new_branch([]), self.c.group("east")
        expect("status names the branch", status["split_brain"] and f"pg@{branch}" in status["reason"], status)
        expect("an event", any("split brain" in e["reason"] for e in self.ctl("east", "events")["events"]))
        self.serves("south")
        self.replicates("south")
        steps = self.steps("Split brain", BRANCH=branch)
        next(steps)
        self.holds("east", "rescued/db", theirs)
        list(steps)
        expect("it is resolved", not self.c.group("east")["split_brain"])
        self.fail_back()

    def unseen_promotion_is_fenced(self):
        self.ctl("east", "demote", "pg")
        self.c.stop("south")
        self.ctl("east", "promote", "pg", want=3)
        self.ctl("east", "promote", "pg", "--fenced", "south")
        self.serves("east")
        self.c.start_all()
        self.replicates("east")

    def failed_move_is_reverted(self):
        self.ctl("east", "group", "set", "pg", "--bandwidth", "64KiB")
        write_blocks(self.c, "east", 0, volume_data(1 << 20))  # tags would shrink to nothing
        for _ in range(BLOCKS // RUN_BLOCKS):
            self.write("east", self.image)
        self.ctl("east", "switchover", "pg", "--to", "south", "--timeout", "3s", want=1)
        self.serves("east")
        self.ctl("east", "group", "set", "pg", "--bandwidth", "off")

    def groups_at_the_distant_site(self):
        self.runbook("Planned move")
        self.ctl("south", "group", "create", "new", "--async", "east")
        self.ctl("south", "snapshot", "create", "pg", "--name", "last")
        self.ctl("south", "clone", "pg@last", "copy")
        self.ctl("south", "switchover", "copy", "--to", "east")
        self.holds("east", "copy/db", self.image)
        self.ctl("east", "group", "delete", "copy", "--purge", "--force")
        self.c.stop("east")
        for name in ("new", "pg"):
            self.ctl("south", "group", "delete", name, "--purge", "--force")
        self.c.stop_all()
        self.c.start_all()
        for site in self.c.sites:
            wait_for(f"no groups at {site}", PATIENCE_S, lambda s=site: not self.c.status(s)["groups"])
        self.image = [0] * BLOCKS
        self.set_up()

    def name_is_reused_after_a_missed_deletion(self):
        """A site that has just started does not answer from its record of a group that is gone."""
        self.ctl("east", "group", "create", "reused", "--async", "south")
        wait_for("south has the group", PATIENCE_S, lambda: self.c.group("south", "reused"))
        self.c.stop("south")
        self.ctl("east", "group", "delete", "reused", "--purge", "--force")
        self.c.start("south")
        self.c.wait_admin("south")
        self.ctl("south", "group", "create", "reused", "--async", "east")
        expect("the new group is served at south", self.c.group("south", "reused")["role"] == "primary")
        self.ctl("south", "group", "delete", "reused", "--purge", "--force")

    def archives(self):
        for name, since in (("monday", ()), ("tuesday", ("--since", "monday"))):
            self.serves("east")
            self.ctl("east", "snapshot", "create", "pg", "--name", name)
            self.ctl("east", "snapshot", "export", f"pg@{name}", f"{name}.tsa", *since)
        self.runbook("Restore from archives")
        restored = list(self.image)
        self.write("east", restored, "restored/db")
        self.ctl("east", "snapshot", "import", "monday.tsa", "--as", "restored", want=1)
        self.c.stop_all()
        self.c.start_all()
        self.holds("east", "restored/db", restored)
        self.c.reinstall(())
        self.c.start_all()
        for name in ("monday", "tuesday"):
            self.ctl("east", "snapshot", "import", f"{name}.tsa")
        self.runbook("Only a store is left")
        self.serves("east")

    def lose_power(self, *sites):
        for site in sites:
            self.c.freeze(site)
        for site in sites:
            self.c.reboot(site)

    def one_site_returns(self):
        self.ctl("east", "group", "create", "logs", "--sync", "west")
        self.ctl("east", "volume", "create", "logs/db", "--size", "4MiB")
        for group in "pg", "logs":
            self.c.wait("east", "in-sync", group)
        logs = [0] * BLOCKS
        self.write("east", logs, "logs/db")
        self.lose_power("east", "west")
        self.c.start_all(["west"])
        find(self.c, "west", "no-watermark")
        steps = self.steps("Only one site returns after a power failure")
        next(steps)
        self.serves("west")
        next(steps)
        self.holds("west", "logs/db", logs)

    def restore_images(self, *sites):
        """These sites go back to before a write that south has, and are left stopped. Returns their data."""
        self.drain("east")
        self.c.stop_all()
        images, old = {site: take_image(self.c, site) for site in sites}, list(self.image)
        self.restart("east")
        self.drain("east")
        self.lose_power(*sites)
        for site, image in images.items():
            restore_image(self.c, site, image)
        return old

    def south_takes_over_and_back(self):
        self.serves("south")
        self.replicates("south")
        self.fail_back()

    def restored_pair(self):
        self.restore_images("east", "west")
        self.c.start_all()
        find(self.c, "east", "newer-copy")
        steps = self.steps("Both synchronous sites were restored from images")
        next(steps)
        wait_for("south is connected to both", PATIENCE_S, lambda: "--fenced" not in str(
            self.c.run("south", "failover", "pg", "--to", "south", "--without-quorum")))
        next(steps)
        self.south_takes_over_and_back()

    def restored_pair_by_the_advice(self):
        self.restore_images("east", "west")
        self.c.start_all()
        find(self.c, "east", "newer-copy")
        wait_for("the advice is to recover the quorum", PATIENCE_S,
                 lambda: "too many members" in str(self.ctl("east", "explain", "pg")["advice"]))
        expect("no majority could readmit a member", "member-state-lost" not in problems(self.c, "east"))
        follow(self.c, "south", "source-idle", "failover")
        self.serves("south")
        self.ctl("east", "quorum", "recover")
        self.south_takes_over_and_back()

    def intact_site_is_not_bypassed(self):
        """It has all that south has, and could serve as soon as it reaches a quorum."""
        self.drain("east")
        self.lose_power("east", "west", "witness")
        self.c.start_all(["west"])
        wait_for("west is connected", PATIENCE_S, lambda: "west is still connected" in str(
            self.c.run("south", "failover", "pg", "--to", "south", "--without-quorum")))
        self.ctl("south", "failover", "pg", "--to", "south", "--without-quorum", "--accept-loss", "unknown",
                 "--fenced", "east", want=1)

    def old_primary_is_kept(self):
        old = self.restore_images("east")
        newer, self.image = self.image, old
        self.c.stop("south")
        self.c.start_all(["east"])
        self.serves("east")
        self.c.start_all()
        find(self.c, "east", "primary-outdated")
        self.runbook("The primary has lost data")
        self.serves("east")
        self.replicates("east")
        self.holds("south", f"pg/db@{wait_for('a branch', PATIENCE_S, lambda: self.c.branches('south'))[0]}", newer)

    def add_target(self):
        key = pathlib.Path(self.c.dir, "backup.key")
        if not key.exists():
            key.touch(0o600)
            key.write_text(secrets.token_hex(32))
        self.ctl("east", "backup", "target", "add", "nas", f"{self.c.dir}/nas", "--key-file", str(key))

    def reinstalled_primary(self):
        self.add_target()
        self.ctl("east", "backup", "create", "pg")
        self.serves("east")
        self.drain("east")
        self.c.reboot("east")
        shutil.rmtree(self.c.path("east", ""))
        self.c.start_all()
        self.add_target()
        self.runbook("The primary was reinstalled")
        self.serves("east")
        self.replicates("east")

    def every_copy_is_lost(self):
        self.add_target()
        self.ctl("east", "backup", "create", "pg")
        self.lose_power(*self.c.sites)
        for site in self.c.sites:
            for path in self.c.store_paths(site):
                os.unlink(path)
        self.c.start_all()
        find(self.c, "east", "all-stores-replaced")
        self.runbook("Every copy is lost")
        self.serves("east")
        self.add_replicas()


CYCLE = (Life.planned_move, Life.two_steps, Life.local_clone, Life.disaster, Life.only_a_store)
NO_QUORUM = (Life.clean_stop_states_the_loss, Life.split_brain, Life.unseen_promotion_is_fenced,
             Life.failed_move_is_reverted, Life.groups_at_the_distant_site,
             Life.name_is_reused_after_a_missed_deletion, Life.all_stores)
EAST_SECOND = shapes.Topology(("west", "east"), ("west", "east", "witness"))
WEST_FOR_WITNESS = shapes.Topology(("east", "south", "west"), ("east", "south", "west"))
CASES = {  # the topology, the mode of south, the steps, and the arguments of Life.grow
    "standalone": (shapes.STANDALONE, (), (Life.backup_without_the_taken_file, Life.only_a_store, Life.archives),
                   [shapes.ASYNC_PAIR]),
    "standalone-to-metro": (shapes.STANDALONE, (), (), [EAST_SECOND, True]),
    "async-pair": (shapes.ASYNC_PAIR, (), CYCLE + NO_QUORUM, [shapes.ASYNC_WITNESS]),
    "async-pair-snapshots": (shapes.ASYNC_PAIR, SHIP, CYCLE, [shapes.SYNC_DISTANT]),
    "async-witness": (shapes.ASYNC_WITNESS, (), CYCLE, [WEST_FOR_WITNESS]),
    "async-witness-snapshots": (shapes.ASYNC_WITNESS, SHIP, CYCLE, None),
    "sync-pair": (shapes.SYNC_PAIR, (), CYCLE + (Life.all_stores,), [shapes.SYNC_DISTANT]),
    "sync-distant": (shapes.SYNC_DISTANT, (), CYCLE + (Life.groups_at_the_distant_site,), None),
    "sync-distant-snapshots": (shapes.SYNC_DISTANT, SHIP, CYCLE, None),
    "three-members": (shapes.THREE_MEMBERS, (), CYCLE, None),
    "etcd": (shapes.ETCD, (), CYCLE, [shapes.ETCD_DISTANT]),
    "one-site-returns": (shapes.SYNC_PAIR, (), (Life.one_site_returns,), None),
    "restored-pair": (shapes.SYNC_DISTANT, (), (Life.restored_pair, Life.intact_site_is_not_bypassed), None),
    "restored-pair-snapshots": (shapes.SYNC_DISTANT, SHIP, (Life.restored_pair,), None),
    "restored-pair-advice": (shapes.SYNC_DISTANT, (), (Life.restored_pair_by_the_advice,), None),
    "old-primary": (shapes.ASYNC_PAIR, (), (Life.old_primary_is_kept,), None),
    "reinstalled-primary": (shapes.ASYNC_PAIR, (), (Life.reinstalled_primary,), None),
    "every-copy-lost": (shapes.SYNC_PAIR, (), (Life.every_copy_is_lost,), None),
}
SHOWN = {  # the runbooks whose output each case compares, at their first use
    "standalone": ("Only a store is left", "Restore from archives"),
    "async-pair": ("Add an asynchronous replica", "Planned move", "Failback", "Disaster without a quorum",
                   "Split brain"),
    "async-witness": ("Disaster with a quorum",),
    "one-site-returns": ("Add a synchronous replica", "Only one site returns after a power failure"),
    "restored-pair": ("Both synchronous sites were restored from images",),
    "reinstalled-primary": ("The primary was reinstalled",),
    "every-copy-lost": ("Every copy is lost",),
}
SAMPLE = ("async-pair", "async-pair-snapshots", "standalone-to-metro", "sync-distant", "restored-pair")


@pytest.mark.parametrize("name", [name if name in SAMPLE else full(name) for name in CASES])
def test_the_runbooks_work(name):
    shape, mode, steps, growth = CASES[name]
    with shapes.TopologyCluster(BUILD, shape, size="128MiB", config={"nbd.client_certs": "required"}) as cluster:
        life = Life(cluster, mode, SHOWN.get(name, ()))
        scenes = [(step.__name__, step.__get__(life)) for step in (Life.set_up, *steps)]
        play(scenes + ([("grow", lambda: life.grow(*growth))] if growth else []))
        assert not life.uncompared


def test_a_case_compares_each_output_of_the_runbooks():
    with_output = {part.split("\n")[0] for part in read(RUNBOOKS).split("\n## ") if "```text" in part}
    assert with_output == {title for name in CASES for title in SHOWN.get(name, ())}
