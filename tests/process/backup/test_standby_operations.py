# SPDX-License-Identifier: Apache-2.0
"""Random operations and faults in two paired clusters, checked against a model of the group's volumes."""
import itertools
import random

import pytest

from cases import MIB
from cluster import wait_for
from paired import paired
from volume_data import BLOCK

STEPS = 40


def read_volume(side, export):
    with side.volume(side.head(), export) as v:
        return v.pread(v.get_size(), 0)


def read_group(side):
    return {v["name"]: read_volume(side, f"pg/{v['name']}") for v in side.group(side.head())["volumes"]}


class Operations:
    def __init__(self, owner, standby, seed):
        self.owner, self.standby, self.rng, self.numbers = owner, standby, random.Random(seed), itertools.count(2)
        self.volumes = read_group(owner)
        self.shipped = []  # the states that the standby may have, oldest first
        self.incremental = False  # the target has the standby's state, so no full copy is needed

    def side(self):
        return self.rng.choice((self.owner, self.standby))

    def write(self):
        name = self.rng.choice(sorted(self.volumes))
        old, size = self.volumes[name], self.rng.randint(1, 200) * BLOCK
        data = self.rng.choice((bytes, self.rng.randbytes, self.rng.randbytes))(size)
        offset = self.rng.randrange(0, len(old) - size, BLOCK)
        self.owner.put(data, offset, name)
        self.volumes[name] = old[:offset] + data + old[offset + size:]

    def toggle_volume(self):
        name = self.rng.choice(("log", "wal"))
        if self.volumes.pop(name, None):
            self.owner.do("volume", "delete", f"pg/{name}")
        else:
            self.owner.do("volume", "create", f"pg/{name}", "--size", "1MiB")
            self.volumes[name] = bytes(MIB)

    def resize(self):
        name = self.rng.choice(sorted(self.volumes))
        self.volumes[name] += bytes(MIB)
        self.owner.do("volume", "resize", f"pg/{name}", "--size", str(len(self.volumes[name])))

    def back_up(self):
        self.owner.do("backup", "create", "pg")
        self.shipped.append(dict(self.volumes))

    def prune(self):
        self.owner.do("backup", "prune", "pg", "--keep", "1")
        self.incremental &= len(self.shipped) == 1

    def sync(self):
        self.standby.standby("sync")
        del self.shipped[:-1]
        self.incremental = True
        assert read_group(self.standby) == self.shipped[0]

    def restart(self, side, sites):
        side.in_sync()
        for site in sites:
            side.reboot(site)
        for site in sites:
            side.start(site)
        side.in_sync()
        side.wait_serving(side.head())

    def crash_primary(self):
        side = self.side()
        self.restart(side, [side.head()])

    def crash_during_sync(self):
        self.back_up()
        self.standby.run(self.standby.head(), "standby", "sync", "pg", "--timeout", f"{self.rng.randint(20, 300)}ms")
        self.restart(self.standby, self.rng.choice(([self.standby.head()], self.standby.all)))

    def change_addresses(self):
        side = self.side()
        side.config["moved_sites"] = [
            {"name": site, "address": f"{host}:{side.port_of(site, 0)}",
             "quorum_address": f"{host}:{side.port_of(site, 1)}"}
            for site in side.sites for host in [f"127.0.0.{next(self.numbers)}"]]
        side.config.update({"replication.listen": None, "quorum.listen": None})
        for site in side.sites:
            side.write_config(site)
        self.restart(side, side.sites)

    def switch_over(self):
        side = self.side()
        side.in_sync()
        side.do("switchover", "pg", "--to", self.rng.choice([s for s in side.sites if side.group(s)]))

    def exchange_roles(self):
        """The former owner has its own last state until it applies a backup."""
        last, self.volumes = self.volumes, read_group(self.standby)
        assert self.volumes in self.shipped
        self.owner, self.standby, self.shipped, self.incremental = self.standby, self.owner, [last], False
        kept = self.standby.standby("sync")["kept_snapshot"]
        self.back_up()
        if last != self.volumes:
            self.sync()
            assert {name: read_volume(self.standby, f"pg/{name}@{kept}") for name in last} == last

    def move(self):
        self.owner.standby("release")
        self.standby.standby("promote")
        self.shipped = [self.volumes]
        self.exchange_roles()

    def fail_over(self):
        self.standby.take_from(self.owner)
        if self.incremental:
            del self.shipped[:-1]
        self.exchange_roles()

    def fail_over_at_once(self):
        self.standby.take_from(self.owner, "--no-sync")
        self.exchange_roles()

    def run(self):
        self.back_up()
        self.sync()
        operations = (self.toggle_volume, self.toggle_volume, self.resize, self.back_up, self.back_up, self.prune,
                      self.sync, self.crash_primary, self.crash_during_sync, self.change_addresses, self.switch_over,
                      self.move, self.fail_over, self.fail_over_at_once)
        for operation in (*self.rng.choices(operations, k=STEPS), self.move):
            print(operation.__name__, "with the owner", self.owner.name)
            self.write()
            operation()
            assert read_group(self.owner) == self.volumes
            assert self.owner.is_writable() and not self.standby.is_writable()


@pytest.mark.operations
@pytest.mark.parametrize("seed", [1, 2, 3])
def test_paired_clusters_keep_their_data(seed):
    sites = ("east", "west", "north")
    with paired(volume="4MiB", sites=sites, standby_sites=sites, size="512MiB") as (a, b):
        wait_for("a second copy", 60, lambda: a.run("east", "group", "set", "pg", "--sync", "west")[0] == 0)
        Operations(a, b, seed).run()
