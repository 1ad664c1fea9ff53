# SPDX-License-Identifier: Apache-2.0
"""An earlier build at one site and this one at the other: they replicate, change roles, catch up, and then it is updated.

"""
import pytest

from cluster import BUILD, Cluster
from releases import release_build
from scenes import Checks, Writer, Writes

LANDED = "afffe076"  # before FSM version 2 and what came with it

pytestmark = pytest.mark.full


class Mixed(Cluster):
    """West, its store too, is of the earlier build until update()."""

    def __init__(self, build=BUILD, older=None, **kw):
        super().__init__(build, versions={"west": older}, **{"stores": 1, **kw})

    def update(self):
        self.upgrade("west")


def run(c, writer):
    scenes = Writes(c, writer)
    c.create(size="64MiB")
    Writer(scenes, "east").join()
    scenes.in_sync()
    refused = Checks(c).refused("east", "volume", "set", "pg/db", "--iops", "100000")
    scenes.expect("what west would forget is refused", "older version" in refused["message"], refused)
    for primary, other in (("east", "west"), ("west", "east")):
        w = Writer(scenes, primary)
        c.stop(other)
        w.some()
        c.start(other)
        scenes.in_sync_under(w)
        print(f"ok {other} came back to {primary}: {c.sent(primary)}", flush=True)
        c.ctl(primary, "switchover", "pg", "--to", other)
        c.wait_serving(other)
        scenes.in_sync()
    c.ctl("east", "group", "set", "pg", "--on-peer-loss", "stop")
    c.kill("west")
    c.start("west")
    Writer(scenes, "east").join()
    c.ctl("east", "group", "set", "pg", "--on-peer-loss", "continue")
    print("ok the earlier build restarted without leaving the in-sync set", flush=True)
    w = Writer(scenes, "east")
    c.kill("east")
    w.join()
    c.start("east")
    scenes.in_sync()
    print("ok failover to the earlier build", flush=True)
    c.update()
    scenes.in_sync()
    c.ctl(c.primary(), "volume", "set", "pg/db", "--iops", "100000")
    scenes.in_sync()
    c.stop("west")
    c.stop("east")
    roots = [{d["name"]: d["digest"] for d in c.ctl_offline(s) if d["kind"] == "volume"} for s in ("east", "west")]
    scenes.expect("equal digests", roots[0] and roots[0] == roots[1], roots)
    print("ok updated, equal digests", flush=True)


def test_the_oldest_version_is_a_peer():
    with Mixed(BUILD, release_build(LANDED), tls=False) as c:  # that version has no TLS
        run(c, c.bin("ack_writer"))
