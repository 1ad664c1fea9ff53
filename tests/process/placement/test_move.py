# SPDX-License-Identifier: Apache-2.0
"""A group moves out of one data centre into another while a client writes: the new site follows, takes the old one's place in the
pair, and then the group is served there.
"""
import os

from cluster import BUILD, Cluster, wait_for
from scenes import Checks, Writer, Writes


def in_sync_with(c, site):
    g = c.group("east")
    return g and g["state"] == "in-sync" and sorted(g["in_sync"]) == sorted(["east", site])


def test_a_group_moves():
    with Cluster(BUILD, south="member") as c:
        c.create(size="64MiB")
        t, writes = Checks(c), Writes(c, os.path.join(BUILD, "tests/process/ack_writer"))
        epoch = c.group("east")["epoch"]
        w = Writer(writes, "east")
        t.ctl("east", "group", "set", "pg", "--async", "south")
        wait_for("south has a copy", 60, lambda: (c.group("south") or {}).get("commit_lsn"))
        e = t.refused("east", "group", "set", "pg", "--sync", "south")
        t.check("the way is named", "--remove west" in e["message"], e)
        e = t.refused("east", "group", "set", "pg", "--remove", "east")
        t.check("the primary stays", "switch over first" in e["message"], e)
        t.ctl("east", "group", "set", "pg", "--remove", "west", "--sync", "south")
        wait_for("south is in sync", 60, lambda: in_sync_with(c, "south"))
        w.some()
        report = w.join()
        t.check("east served all the time", c.group("east")["epoch"] == epoch)
        g = c.group("west")
        t.check("west says that it has a copy of old", "no longer part of the group" in g["reason"], g)
        t.ctl("west", "group", "delete", "pg", "--force")
        t.check("its copy is gone, the group is not", not c.group("west") and in_sync_with(c, "south"))
        t.ctl("east", "switchover", "pg", "--to", "south")
        writes.verify("south")
        t.ctl("south", "group", "set", "pg", "--async", "east", "--sync", "west")  # and back, by way of an empty store
        wait_for("west is in sync again", 60, lambda: sorted((c.group("south") or {}).get("in_sync", [])) == ["south", "west"])
        c.kill("south")
        c.wait_serving("west")
        writes.verify("west")
        print(f"moved under a writer: {report['acknowledged']} writes acknowledged, none lost, longest gap "
              f"{report['longest_gap_seconds']:.2f} s, {t.checks} checks")
