# SPDX-License-Identifier: Apache-2.0
"""Replication heals by itself, or by a word: two sites and a witness whose wires are cut under a writer.

Each site has its own network namespace and wire (wan.py).  Every scene ends in sync, with every acknowledged write checked.
"""
import os
import subprocess
import time

import pytest

from cluster import BACK_BY_TAIL, BACK_SOON, BUILD, wait_for
from stores.test_repair import rot
from failover.test_restart import Scenes
from scenes import Writer, play
from wan import Wan, missing

BLOCK = 4096
# When they see the witness only, the primary goes on alone long before the other site would take over, on a busy machine, too.
TIMERS = f"{BACK_SOON}, lease: 4s"


class Heal(Scenes):
    def copies(self):
        """Bytes of base blocks that both sites have sent."""
        return sum(self.c.sent(s)["base"] for s in self.c.sites)

    def wire_flaps(self):
        """It goes and comes all the time while the same 16 MiB are written again and again."""
        primary, other = self.sides()
        w = Writer(self, primary)
        for _ in range(8):
            self.c.cut(other)
            time.sleep(0.8)  # longer than the peer's deadline
            self.c.mend(other)
            time.sleep(0.7)  # hardly long enough to be back
        _, report = self.in_sync_under(w)
        return f"gap {report['longest_gap_seconds']:.2f} s, {self.copies()} bytes of copies"

    def only_the_witness_is_there(self):
        """The secondary restarts cleanly while it sees nobody but the witness, and comes back later: the tail is enough."""
        primary, other = self.sides()
        copies = self.copies()
        w = Writer(self, primary)
        self.c.metro_cut(primary, other, True)
        self.c.wait_state(primary, "degraded")
        self.c.stop(other)
        self.c.start(other)
        self.c.wait_admin(other)
        time.sleep(2)  # with the witness alone
        g = self.c.group(other)
        self.expect("it does not serve", g and g["role"] != "primary", g)
        self.c.metro_cut(primary, other, False)
        self.expect("the same primary", self.in_sync_under(w)[0] == primary)
        self.expect("no copy was needed", self.copies() == copies, f"{copies} {self.copies()}")
        return "by the journal"

    def snapshot_in_a_partition(self):
        """Made while the other site is away: it comes to that site, too, by the journal or afterwards."""
        primary, other = self.sides()
        w = Writer(self, primary)
        self.c.cut(other)
        self.c.wait_state(primary, "degraded")
        self.c.ctl(primary, "snapshot", "create", "pg", "--name", "alone")
        self.c.mend(other)
        self.in_sync_under(w)
        for site in (primary, other):
            wait_for(f"the snapshot is at {site}", 120, lambda s=site: "alone" in self.c.snapshots(s))
        self.c.ctl(primary, "snapshot", "delete", "pg@alone")
        return "at both sites"

    def rebuilt_by_a_word(self):
        """Half of what the secondary holds rots; resync compares everything and fetches what is not right."""
        primary, other = self.sides()
        image, back = os.path.join(self.c.dir, "image"), os.path.join(self.c.dir, "back")
        self.c.sh(["nbdcopy", self.c.uri(primary), image], timeout=120)

        def folded():
            g = [self.c.group(s) for s in (primary, other)]
            return all(g) and g[1]["fold_lsn"] == g[0]["commit_lsn"]
        wait_for("all is folded", 60, folded)
        with open(image, "rb") as f:
            blocks = {b for b in iter(lambda: f.read(BLOCK), b"") if b.strip(b"\0")}
        n = rot(self.c.path(other, "store"), set(sorted(blocks)[::2]))
        r = subprocess.run([self.c.bin("twinshore"), "--admin", self.c.path(primary, "admin"), "resync", "pg"],
                           capture_output=True, text=True, check=False)
        self.expect("the primary is not rebuilt", r.returncode == 1 and "on the secondary" in r.stderr, r.stderr)
        self.c.ctl(other, "resync", "pg", "--from", primary)
        self.in_sync()
        self.c.ctl(primary, "switchover", "pg", "--to", other)
        self.c.sh(["nbdcopy", self.c.uri(other), back], timeout=120)
        with open(image, "rb") as a, open(back, "rb") as b:
            self.expect("the content is right at the rebuilt site", a.read() == b.read())
        errors = self.c.metric(other, r'twinshore_checksum_errors_total\{where="home"\}')
        return f"{n} places were bad, {errors:.0f} were noticed"


def test_partitions_heal():
    # Flapping comes last: whoever has come back after it waits longer each time.
    scenes = ["only_the_witness_is_there", "snapshot_in_a_partition", "rebuilt_by_a_word", "wire_flaps"]
    why = missing()
    if why:
        pytest.skip(f"no network namespaces here: {why}")
    with Wan(BUILD, timers=TIMERS, size=BACK_BY_TAIL) as c:
        c.create(size="64MiB")
        heal = Heal(c, os.path.join(BUILD, "tests/process/ack_writer"))
        Writer(heal, "east").join()
        play((scene, getattr(heal, scene)) for scene in scenes)
