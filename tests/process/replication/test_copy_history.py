# SPDX-License-Identifier: Apache-2.0
"""A new copy that is made from the deltas between snapshots has the bytes of each, and shares blocks as its source."""
import hashlib
import random

import nbd
import pytest

from cluster import Cluster, wait_for
from job_costs import MIB, measured, settle
from volume_data import BLOCK, self_checksummed, volume_data


class History:
    """Random events in the group pg at east, and a model of what each snapshot holds."""

    def __init__(self, c: Cluster, seed: int) -> None:
        self.c, self.random, self.count = c, random.Random(seed), 0
        self.live: dict[str, bytes] = {}
        self.snapshots: dict[str, dict[str, bytes]] = {}
        self.partial: set[str] = set()
        c.create_local("8MiB")
        self.live["db"] = bytes(8 * MIB)
        self.write("db", [(0, volume_data(6 * MIB, self.random))])
        self.snapshot()

    def ctl(self, line: str) -> None:
        print(line)
        self.c.ctl("east", *line.split())

    def name(self, prefix: str) -> str:
        self.count += 1
        return f"{prefix}{self.count}"

    def volume(self) -> str:
        return self.random.choice(list(self.live))

    def write(self, volume: str, changes: list[tuple[int, bytes]]) -> None:
        handle, model = nbd.NBD(), bytearray(self.live[volume])
        handle.connect_uri(self.c.uri("east", f"pg/{volume}"))
        for offset, data in changes:
            model[offset:offset + len(data)] = data
            if any(data):
                handle.pwrite(data, offset)
            else:
                self.random.choice((handle.trim, handle.zero))(len(data), offset)
        handle.shutdown()
        self.c.await_release("east", f"pg/{volume}")
        self.live[volume] = bytes(model)

    def scatter(self) -> None:
        """The new blocks all have the same CRC32C, which every fourth old one has too."""
        volume = self.volume()
        places = self.random.sample(range(0, len(self.live[volume]), BLOCK), 40)
        self.write(volume, [(offset, self_checksummed(self.random)) for offset in places])

    def trim(self) -> None:
        volume, length = self.volume(), self.random.choice((BLOCK, 17 * BLOCK, 3 * MIB))
        self.write(volume, [(self.random.randrange(0, len(self.live[volume]) - length, BLOCK), bytes(length))])

    def add(self) -> None:
        """Also under the name of a deleted volume."""
        gone = sorted({name for volumes in self.snapshots.values() for name in volumes} - set(self.live))
        volume = gone[0] if gone else self.name("v")
        self.ctl(f"volume create pg/{volume} --size 4MiB")
        self.live[volume] = bytes(4 * MIB)
        self.write(volume, [(MIB, volume_data(MIB, self.random))])

    def grow(self) -> None:
        volume = self.volume()
        self.ctl(f"volume resize pg/{volume} --size +2MiB")
        self.live[volume] += bytes(2 * MIB)
        self.write(volume, [(len(self.live[volume]) - 8 * BLOCK, volume_data(8 * BLOCK, self.random))])

    def clone(self) -> None:
        origin, volume = self.volume(), self.name("c")
        self.ctl(f"volume clone pg/{origin} pg/{volume}")
        self.live[volume] = self.live[origin]

    def delete(self) -> None:
        if len(self.live) > 1:
            volume = self.volume()
            self.ctl(f"volume delete pg/{volume} --purge")
            del self.live[volume]

    def snapshot(self) -> None:
        name = self.name("s")
        self.ctl(f"snapshot create pg@{name}")
        self.snapshots[name] = dict(self.live)

    def snapshot_one_volume(self, volume: str = "") -> None:
        name, volume = self.name("s"), volume or self.volume()
        self.ctl(f"snapshot create pg@{name} --volume {volume}")
        self.snapshots[name] = {volume: self.live[volume]}
        self.partial.add(name)

    def delete_snapshot(self) -> None:
        name = self.random.choice(list(self.snapshots))
        self.ctl(f"snapshot delete pg@{name}")
        del self.snapshots[name]

    def kept(self) -> str:
        (name,) = (name for name in self.c.snapshots("east")
                   if name.startswith("before-rollback") and name not in self.snapshots)
        return name

    def roll_back(self) -> None:
        name = self.random.choice([name for name in self.snapshots if name not in self.partial])
        self.ctl(f"rollback pg@{name}")
        self.snapshots[self.kept()], self.live = self.live, dict(self.snapshots[name])

    def roll_back_volume(self) -> None:
        self.snapshot()
        name = list(self.snapshots)[-1]
        self.scatter()
        volume = self.volume()
        self.ctl(f"rollback pg/{volume}@{name}")
        kept = self.kept()
        self.snapshots[kept] = {volume: self.live[volume]}
        self.partial.add(kept)
        self.live[volume] = self.snapshots[name][volume]

    def age(self) -> None:
        events = 2 * [self.trim, self.add, self.grow, self.clone, self.delete, self.snapshot_one_volume,
                      self.delete_snapshot, self.roll_back, self.roll_back_volume]
        self.random.shuffle(events)
        for event in events:
            self.snapshot()
            event()
            self.scatter()

    def check(self, site: str) -> None:
        for name, volumes in self.snapshots.items():
            for volume, data in volumes.items():
                handle = nbd.NBD()
                handle.connect_uri(self.c.uri(site, f"pg/{volume}@{name}"))
                found = handle.pread(handle.get_size(), 0)
                handle.shutdown()
                assert hashlib.md5(found).digest() == hashlib.md5(data).digest(), f"{volume}@{name} at {site}"


def copied(c: Cluster) -> int:
    return c.log("south").count("copied snapshot")


@pytest.mark.parametrize("seed, victim", [(1, None), pytest.param(2, "south", marks=pytest.mark.full),
                                          pytest.param(3, "east", marks=pytest.mark.full)])
def test_a_new_copy_has_every_snapshot_of_a_random_history(cluster, seed, victim):
    c = cluster(south="pair", stores=1, tls=False, size="1GiB")
    history = History(c, seed)
    history.age()
    c.ctl("east", "group", "set", "pg", "--async", "south")
    if victim:
        wait_for("some snapshots have arrived", 60, lambda: copied(c) >= 3, eager=True)
        c.kill(victim)
        base = list(history.snapshots)[2]
        c.start(victim)
        c.wait_admin(victim)
        c.wait_serving("east")
        history.ctl(f"snapshot delete pg@{base} --defer")
        del history.snapshots[base]
    wait_for("south has every snapshot", 90, lambda: set(c.snapshots("south")) == set(history.snapshots))
    history.check("south")
    settle(c)
    east, south = (c.ctl(site, "df") for site in c.sites)
    assert south["live"] + south["snapshots"] < 1.2 * (east["live"] + east["snapshots"])
    c.stop("south")
    assert c.checks_clean("south")


@pytest.mark.parametrize("whole", [False, True])
def test_snapshots_of_single_volumes_do_not_make_a_new_copy_send_the_others_again(cluster, whole):
    c = cluster(south="pair", stores=1, tls=False)
    history = History(c, 4)
    history.clone()
    volumes = list(history.live)
    history.write(volumes[1], [(0, volume_data(6 * MIB, history.random))])
    history.delete_snapshot()
    for turn in range(16):
        history.scatter()
        if whole and turn % 2:
            history.snapshot()
        else:
            history.snapshot_one_volume(volumes[turn % 2])
    with measured(c) as cost:
        c.ctl("east", "group", "set", "pg", "--async", "south")
        wait_for("south has every snapshot", 90, lambda: copied(c) >= len(history.snapshots))
    history.check("south")
    print(cost)
    assert cost["east"]["sent_bytes"] < 2.5 * 12 * MIB
    assert sum(site["read_bytes"] for site in cost.values()) < 7 * 12 * MIB
