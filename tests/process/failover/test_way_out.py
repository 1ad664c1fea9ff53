# SPDX-License-Identifier: Apache-2.0
"""After a reinstallation a name means one group, a lost group can be deleted, and settings are not lost."""
import os

import pytest

from cases import Sites
from cluster import BUILD, wait_for
from scenes import expect
from topology import ASYNC_PAIR, STANDALONE, SYNC_PAIR, TopologyCluster

FORCE = ("--to", "south", "--without-quorum", "--accept-loss", "unknown", "--fenced", "east")


class Shaped(Sites, TopologyCluster):
    """The commands of Sites on a cluster that can change its topology."""

    def __init__(self, topology, **options):
        TopologyCluster.__init__(self, BUILD, topology, size="64MiB", **options)

    def names(self, site):
        return sorted(g["name"] for g in self.wait_admin(site)["groups"])

    def replicate(self, pattern):
        self.ctl("east", "group", "set", "pg", "--async", "south")
        self.do_io("east", f"write -P {pattern} 0 64k")
        head = self.group("east")["head_lsn"]
        wait_for("south has the write", 60, lambda: (self.group("east")["peers"][0].get("durable_lsn") or 0) >= head)

    def wipe(self, site):
        self.reboot(site)
        for name in set(os.listdir(self.path(site, ""))) - {"log", "quorum"}:
            os.unlink(self.path(site, name))


def restore_after_a_reinstallation(c):
    """South ends up with the old pg (pattern 1) and the restored one (pattern 2).  Returns the old one's other name."""
    c.create_local()
    c.replicate(1)
    old = "pg-" + c.group("south")["uuid"][:8]
    archive = os.path.join(c.dir, "archive")
    c.snapshot("east", "s")
    c.ctl("east", "snapshot", "export", "pg@s", archive)
    c.wipe("east")
    c.start_all()
    c.ctl("east", "snapshot", "import", archive, "--as", "pg")
    c.replicate(2)
    return old


def test_failover_serves_the_restored_group():
    for restart in (False, True):
        with Shaped(ASYNC_PAIR, stores={"south": ["store", "more"]} if restart else None) as c:
            old = restore_after_a_reinstallation(c)
            wait_for("the names differ", 10, lambda: c.names("south") == ["pg", old])
            c.kill("east")
            if restart:
                c.restart("south")
            wait_for("south is promoted", 30, lambda: c.run("south", "failover", "pg", *FORCE)[0] == 0)
            c.do_io("south", "read -P 2 0 64k")
            expect("explain describes the old copy", "no longer has" in c.ctl("south", "explain", old)["because"])
            if restart:
                c.ctl("south", "failover", old, *FORCE)
                c.do_io("south", "read -P 1 0 64k", volume=f"{old}/db")
            delete = ("group", "delete", old) if restart else ("group", "delete-copy", old, "--on", "south")
            c.refuses("south", "--force", "group", "delete", old)
            c.refuses("south", "--force", *delete)
            c.ctl("south", *delete, "--force")
            c.restart("south")
            wait_for("only the restored group is left", 10, lambda: c.names("south") == ["pg"])


def replace_stores(c, *sites):
    for site in sites:
        c.reboot(site)
    for site in sites:
        os.unlink(c.path(site, "store"))
        c.format_store(c.path(site, "store"), "64MiB")
        c.start(site)
        c.wait_admin(site)


def delete_and_create_again(c, site):
    c.refuses(site, "--force", "--timeout", "10s", "group", "delete", "pg")
    c.ctl(site, "--timeout", "10s", "group", "delete", "pg", "--purge", "--force")
    wait_for("the name is free", 30, lambda: c.run("east", "group", "create", "pg")[0] == 0)
    c.ctl("east", "volume", "create", "pg/db", "--size", "1MiB")


def test_a_group_without_copies_can_be_deleted():
    for topology, site in ((SYNC_PAIR, "west"), (STANDALONE, "east")):
        with Shaped(topology) as c:
            (c.create if topology == SYNC_PAIR else c.create_local)("8MiB")
            replace_stores(c, *c.sites)
            wait_for("explain names the way out", 20,
                     lambda: f"--force --on {site}" in str(c.run(site, "explain", "pg")[1].get("advice")))
            delete_and_create_again(c, site)


def test_an_empty_primary_does_not_delete_the_last_copy():
    with Shaped(ASYNC_PAIR) as c:
        c.create_local()
        c.replicate(1)
        replace_stores(c, "east")
        wait_for("east sees south", 30, lambda: c.group("east")["peers"][0]["state"] != "down")
        c.refuses("east", "south has a copy", "--timeout", "10s", "group", "delete", "pg", "--force")


def test_undoing_a_rollback_restores_holder_and_limits():
    with Sites() as c:
        c.create("8MiB")
        c.snapshot("east", "early")
        c.ctl("east", "volume", "create", "pg/late", "--size", "4MiB")
        c.snapshot("east", "unlimited")
        c.ctl("east", "volume", "set", "pg/late", "--iops", "500", "--reserve", "on")
        token = c.ctl("east", "holder", "set", "pg/late", "node1")["holder"]["token"]

        def settings(site):
            volume = next(v for v in c.ctl(site, "volume", "list", "pg")["volumes"] if v["name"] == "late")
            return {key: value for key, value in volume.items() if key not in ("clients", "used")}
        before = settings("east")
        for site, target in (("east", None), ("west", "unlimited")):
            undo = c.ctl("east", "rollback", "pg@early", "--force")["name"]
            c.restart("west")
            c.in_sync()
            c.ctl("east", "rollback", f"pg@{target or undo}")
            c.ctl("east", "switchover", "pg", "--to", site)
            expect("a client without the token is refused", not c.try_io(site, "write 0 4k", volume="pg/late"))
            c.do_io(site, "write 0 4k", volume=f"pg/late%2B{token}")
            now = settings(site)
            expect("the limits and the reservation are back",
                   all(now[key] == before[key] for key in ("iops", "reserve")) and now["iops"] == 500, (before, now))


def test_a_rollback_needs_space_for_the_reservations_that_it_restores():
    with Sites(south="pair", stores=1) as c:
        c.create_local("8MiB")
        size = str(c.ctl("east", "df")["writable"] * 2 // 3 >> 20 << 20)
        c.ctl("east", "volume", "create", "pg/thick", "--size", size, "--reserve")
        c.snapshot("east", "s")
        c.ctl("east", "volume", "delete", "pg/thick", "--purge")
        c.ctl("east", "group", "create", "other")
        c.ctl("east", "volume", "create", "other/thick", "--size", size, "--reserve")
        c.refuses("east", "writable space", "--timeout", "4s", "rollback", "pg@s")
        c.ctl("east", "volume", "set", "other/thick", "--reserve", "off")
        c.ctl("east", "rollback", "pg@s")
        expect("the reservation is back", c.ctl("east", "df")["reserved"] >= int(size))


@pytest.mark.disk
def test_a_new_group_survives_gaining_a_quorum():
    with Shaped(STANDALONE) as c:
        names = [f"g{n}" for n in range(4)]
        for name in names:
            c.start_all()
            wait_for(name, 30, lambda: c.run("east", "group", "create", name)[0] == 0, eager=True)
            c.stop("east")
        c.become(SYNC_PAIR)
        c.start_all()
        for name in names:
            wait_for(f"{name} is registered", 20, lambda: c.run("east", "group", "set", name, "--sync", "west")[0] == 0)
