# SPDX-License-Identifier: Apache-2.0
"""The operations on a pool that concern its data, and the model of that data.

Groups without a writer are changed only here, so their bytes are known. For the others, the first reading of a snapshot
is what every replica must return from then on.
"""
import collections
import datetime
import shutil

import nbd

from cluster import wait_for
from fleet import PATIENCE_S, sync_sites
from machine_image import readmit
from scenes import expect
from volume_data import BLOCK, read_blocks, replace_in_store, self_checksummed, volume_data, write_blocks

VOLUME_BLOCKS = 2048


def until_served(what, function):
    """A site refuses clients while a role changes, or until it has the snapshot."""
    def attempt():
        try:
            return [function()]
        except nbd.Error:
            return None
    return wait_for(what, PATIENCE_S, attempt)[0]


class PoolData:
    def __init__(self, fleet, rng, numbers, groups, quiet):
        self.fleet, self.rng, self.numbers, self.groups, self.quiet = fleet, rng, numbers, groups, quiet
        self.content = collections.defaultdict(lambda: bytearray(VOLUME_BLOCKS * BLOCK))
        self.snapshots = collections.defaultdict(dict)
        self.counts = collections.Counter()

    def uri(self, site, export):
        return f"nbd+unix:///{export}?socket={self.fleet.root / site / 'nbd.sock'}"

    def await_release(self, site, export):
        """As Cluster.await_release.  The site may have lost the group meanwhile."""
        def is_claimed():
            groups = self.fleet.run(*self.fleet.admin(site), "status")[1].get("groups", [])
            return any(v["writer"] for g in groups for v in g["volumes"] if f"{g['name']}/{v['name']}" == export)
        wait_for(f"the claim on {export} has ended", PATIENCE_S, lambda: not is_claimed())

    def sites_of(self, group):
        return sync_sites(self.fleet.placement()[group])

    def read(self, site, export):
        data = until_served(f"{export} at {site}", lambda: read_blocks(self, site, 0, VOLUME_BLOCKS, export))
        expect(f"{export} is readable at {site}", data is not None)
        return data

    def write(self, group, data=None):
        data = data or volume_data(self.rng.randint(1, 64) * BLOCK, self.rng)
        block = self.rng.randrange(128)
        until_served(group, lambda: write_blocks(self, self.sites_of(group)[0], block, data, f"{group}/db"))
        self.content[group][block * BLOCK:block * BLOCK + len(data)] = data

    def fill(self):
        """A new replica is made by a copy only if the journal has lost its start."""
        for group in self.quiet:
            self.write(group, volume_data(5 << 20, self.rng))
            self.take_snapshot(group)
            self.check(group)
        for group in self.quiet:
            self.fleet.at_primary(group, "group", "set", group, "--history", "1h")

    def take_snapshot(self, group):
        name = f"s{next(self.numbers)}"
        self.fleet.at_primary(group, "snapshot", "create", group, "--name", name)
        self.snapshots[group][name] = (bytes(self.content[group]) if group in self.quiet
                                       else self.read(self.sites_of(group)[0], f"{group}/db@{name}"))

    def check(self, group):
        """All copies have exactly the model's snapshots, byte for byte."""
        for site in self.sites_of(group):
            wait_for(f"{site} has exactly the snapshots of {group}", PATIENCE_S, lambda site=site: {
                s["name"] for s in self.fleet.ctl(site, "snapshot", "list", group)["snapshots"]
                if "branch" not in s["flags"] and not s["name"].startswith("verify-")} == set(self.snapshots[group]))
            for name, data in self.snapshots[group].items():
                expect(f"{group}@{name} has the right bytes at {site}", self.read(site, f"{group}/db@{name}") == data)

    def move_primary(self, group):
        site = self.sites_of(group)[0]
        self.fleet.ctl(site, "--timeout", f"{PATIENCE_S}s", "group", "move", group, "--from", site, "--wait")

    # --- operations ---
    def snapshot(self):
        for group in self.rng.sample(self.groups, 3):
            if group in self.quiet:
                self.write(group)
            self.take_snapshot(group)

    def delete_snapshots(self):
        for group, snapshots in self.snapshots.items():
            for name in [name for name in snapshots if self.rng.random() < 0.4]:
                self.fleet.at_primary(group, "snapshot", "delete", f"{group}@{name}")
                del snapshots[name]

    def recover_a_time(self):
        """A refusal is correct if the primary's replica is younger than that time."""
        group, name = self.rng.choice(self.quiet), f"t{next(self.numbers)}"
        self.write(group)
        then, data = f"{datetime.datetime.now(datetime.timezone.utc):%Y-%m-%dT%H:%M:%S.%fZ}", bytes(self.content[group])
        self.write(group)
        for _ in range(self.rng.randrange(3)):
            self.move_primary(group)
        self.write(group)
        rc, doc = self.fleet.run(*self.fleet.admin(self.sites_of(group)[0]), "snapshot", "create", group,
                                 "--name", name, "--at", then)
        expect("a time is recovered, or is beyond the history", rc == 0 or doc["error"]["code"] == "trimmed", doc)
        self.counts["times refused" if rc else "times recovered"] += 1
        if rc == 0:
            self.snapshots[group][name] = data
        self.check(group)

    def damage(self, replacement):
        group, block = self.rng.choice(self.quiet), self_checksummed(self.rng)
        self.write(group, block)
        self.take_snapshot(group)
        self.check(group)
        site = self.rng.choice(self.sites_of(group))
        self.fleet.kill(site)
        replace_in_store(self.fleet.root / site / "store", block, replacement)
        self.fleet.start(site)
        self.fleet.wait_connected()
        self.fleet.settled()
        if site in self.sites_of(group):
            wait_for("a scrub repairs it", PATIENCE_S,
                     lambda: self.fleet.run(*self.fleet.admin(site), "scrub", group)[0] == 0)
        self.check(group)

    def bad_block(self):
        self.damage(self.rng.randbytes(BLOCK))

    def lost_write(self):
        """The disk has another version of the block, with the same CRC32C."""
        self.damage(self_checksummed(self.rng))

    def restore_machine(self):
        fleet, site, single = self.fleet, self.rng.choice(self.fleet.running()), f"single{next(self.numbers)}"
        home, image = fleet.root / site, fleet.dir / "image"
        fleet.ctl(site, "group", "create", single, "--copies", "1", "--primary", site)
        fleet.ctl(site, "volume", "create", f"{single}/db", "--size", "8MiB")
        self.write(single)
        self.snapshot()
        fleet.kill(site)
        shutil.copytree(home, image, ignore=shutil.ignore_patterns("*.sock", "log", "quorum"))
        fleet.start(site)
        fleet.wait_connected()
        self.move_primary(single)
        self.write(single)
        wait_for("the groups are in sync", PATIENCE_S, lambda: all(
            g["in_sync"] == g["copies"] and not g["move"] for g in fleet.placement().values()))
        self.delete_snapshots()
        fleet.destroy(site)
        wait_for(f"{site} is replaced", PATIENCE_S, lambda: not fleet.groups_at(site))
        voters = [m["name"] for m in fleet.ctl(fleet.running()[0], "status")["quorum"]["members"]]
        shutil.copytree(image, home, dirs_exist_ok=True)
        shutil.rmtree(image)
        fleet.start(site)
        other = next(s for s in fleet.running() if s in voters and s != site) if site in voters else None
        if other:
            wait_for(f"{site} answers", PATIENCE_S, lambda: fleet.run(*fleet.admin(site), "ping")[0] == 0)
            expect("the old copy is not served",
                   fleet.run(*fleet.admin(site), "--timeout", "4s", "snapshot", "create", single)[0] != 0)
        readmit(fleet, site, other, single, lambda where, *args: fleet.run(*fleet.admin(where), *args))
        expect("the moved group has its last write",
               self.read(self.sites_of(single)[0], f"{single}/db") == self.content.pop(single))
        fleet.at_primary(single, "group", "delete", single, "--force", "--purge")
