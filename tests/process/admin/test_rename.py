# SPDX-License-Identifier: Apache-2.0
"""New names of groups, volumes and snapshots hold at every site and in every copy."""
import pytest

from cases import Sites
from cluster import BUILD, wait_for
from etcd import EtcdCluster
from protection import Protected
from scenes import Checks, expect


def do(c, site, *lines):
    for line in lines:
        c.ctl(site, *line.split(), timeout=120)


def names(c, site):
    """Each group with its volumes and the snapshots that a user made."""
    return {g["name"]: " ".join(sorted(v["name"] for v in g["volumes"]) + sorted(
        "@" + s for s in c.snapshots(site, g["name"]) if not s.startswith(("ship-", "before-", "verify-", "p-"))))
        for g in (c.status(site) or {}).get("groups", [])}


def await_names(c, sites, /, **wanted):
    for site in sites:
        wait_for(f"{site} has {wanted}", 60, lambda site=site: names(c, site) == wanted)


def await_in_sync(c, site, group):
    wait_for(f"{group} is in sync", 60, lambda: (c.group(site, group) or {}).get("state") == "in-sync")


def rename_all(c):
    do(c, "east", "volume rename pg/db data", "snapshot rename pg@a pg@first", "group rename pg shop")


def test_names_survive_failover_restart_and_rollback():
    with Sites(south="distant") as c:
        c.create("8MiB")
        do(c, "east", "group set pg --async south --mode snapshot --every 1s")
        c.do_io("east", "write -P 1 0 64k")
        c.snapshot("east", "a")
        c.do_io("east", "write -P 2 0 64k")
        rename_all(c)
        await_names(c, ("east", "west"), shop="data @first")
        wait_for("the shipped copy follows", 60, lambda: names(c, "south").get("shop", "").startswith("data"))
        expect("the old names are gone", not c.try_io("east", "read 0 4k") and
               not c.try_io("east", "read 0 4k", volume="shop/db"))
        c.do_io("west", "read -P 1 0 64k", volume="shop/data@first")
        c.kill("east")
        c.wait_serving("west", "shop")
        c.do_io("west", "read -P 2 0 64k", volume="shop/data")
        do(c, "west", "rollback shop@first", "clone shop@first copy --local", "volume create shop/db --size 1MiB",
           "snapshot create shop@a", "group create pg --copies off")
        c.do_io("west", "read -P 1 0 64k", volume="shop/data")
        c.do_io("west", "read -P 1 0 64k", volume="copy/data")
        c.start("east")
        await_in_sync(c, "west", "shop")
        for site in c.sites:
            c.kill(site)
        for site in ("east", "west"):
            expect("the store has the name too",
                   any("shop" in str(c.run(site, "store", "inspect", p, "groups")) for p in c.store_paths(site)))
            c.start(site)
        await_names(c, ["east"], shop="data db @a @first")
        await_names(c, ["west"], shop="data db @a @first", copy="data", pg="")


@pytest.mark.full
def test_a_repeated_clone_waits_until_its_group_is_served():
    with Sites() as c:
        c.create("8MiB")
        clone = ("clone", "pg@a", "copy", "--local")
        do(c, "east", "snapshot create pg@a", "volume rename pg/db data", " ".join(clone))
        for member in c.members:
            c.kill(member)
        c.start("east")
        c.wait_admin("east")
        code = c.run("east", *clone, "--timeout", "5s")[1]["error"]["code"]
        expect("it waits for the quorum", code in ("timeout", "no_quorum"), code)
        c.start("witness")
        c.start("west")
        c.ctl("east", *clone)


@pytest.mark.full
def test_a_site_that_was_away_learns_exchanged_names():
    with Sites(south="distant") as c:
        c.create("8MiB")
        do(c, "east", "group set pg --async south", "group create other --sync west --async south",
           "volume create other/v --size 1MiB", "volume create pg/log --size 1MiB")
        c.do_io("east", "write -P 1 0 64k")
        do(c, "east", "snapshot create pg@a", "snapshot create pg@b")
        await_names(c, c.sites, pg="db log @a @b", other="v")
        c.stop("west")
        c.stop("south")
        do(c, "east", "snapshot delete pg@b", "snapshot rename pg@a b", "volume rename pg/log x")
        c.outrun_journal("east")
        do(c, "east", "volume rename pg/db log", "volume rename pg/x db",
           "group rename pg x", "group rename other pg", "group rename x other")
        c.start("west")
        c.start("south")
        await_names(c, c.sites, other="db log @b", pg="v")
        await_in_sync(c, "east", "other")
        for member in ("east", "witness"):
            c.kill(member)
        for site in ("west", "south"):  # now it has only its own files
            c.restart(site)
            await_names(c, [site], other="db log @b", pg="v")
        c.kill("west")
        forced = "failover other --to south --without-quorum --accept-loss unknown --fenced east --fenced west"
        wait_for("a forced failover", 60, lambda: c.run("south", *forced.split())[0] == 0)
        wait_for("the data is under the new name", 60, lambda: c.try_io("south", "read -P 1 0 64k", volume="other/log"))
        do(c, "south", "group rename other last")
        c.do_io("south", "read -P 1 0 64k", volume="last/log")


@pytest.mark.full
def test_a_replica_without_a_quorum_learns_reused_names():
    with Sites(south="pair") as c:
        c.create_local()
        do(c, "east", "group set pg --async south")
        for name in "abcde":
            do(c, "east", f"group create {name} --async south", f"volume create {name}/of-{name} --size 1MiB")
        await_names(c, c.sites, pg="db", **{name: f"of-{name}" for name in "abcde"})
        c.stop("south")
        do(c, "east", "group rename pg old", "group create pg --async south", "group rename a x", "group rename b a",
           "group rename c b", "group rename d c", "group rename e d", "group rename x e")
        c.start("south")
        wanted = dict(old="db", pg="", a="of-b", b="of-c", c="of-d", d="of-e", e="of-a")
        await_names(c, c.sites, **wanted)
        wait_for("every group is healthy", 60, lambda: all(
            g["state"] == "async" and not g["reason"] and
            not g["split_brain"] for s in c.sites for g in c.status(s)["groups"]))
        do(c, "east", "switchover old --to south")
        do(c, "south", "group rename old older")
        wanted["older"] = wanted.pop("old")
        await_names(c, c.sites, **wanted)
        c.kill("east")
        c.restart("south")
        await_names(c, ["south"], **wanted)


@pytest.mark.full
def test_etcd_frees_the_old_name():
    with EtcdCluster(BUILD, size="64MiB") as c:
        c.create("8MiB")
        do(c, "east", "group rename pg shop", "group create pg --sync west")
        expect("a taken name is refused",
               Checks(c).refused("east", "group", "rename", "shop", "pg")["code"] == "exists")
        c.kill("east")
        c.wait_serving("west", "shop")
        do(c, "west", "group rename shop last")
        c.start("east")
        await_names(c, c.sites, last="db", pg="")


def test_a_name_in_use_is_kept():
    with Protected(south="pair") as c:
        c.create_local()
        do(c, "east", "group set pg --async south", "group create taken", "volume create pg/log --size 1MiB",
           "snapshot create pg@a", "snapshot create pg@b", "policy set pg p --every 1h --keep 1")
        renames = [line.split() for line in ("group rename pg x", "volume rename pg/db x", "snapshot rename pg@a x")]
        with c.volume("east", "pg/db@a"):
            for rename in renames:
                c.refuses("east", "db@a is open at", *rename)
        wait_for("the reader is gone", 60, lambda: not c.ctl("east", "clients", "--interval", "10ms")["clients"])
        for cause, add, remove in (("holder", "holder set pg/db n", "holder release pg/db"),
                                   ("CSI", "label set pg csi/owner=k", "label delete pg csi/owner")):
            do(c, "east", add)
            for rename in renames[:2]:
                c.refuses("east", cause, *rename)
            do(c, "east", remove)
        do(c, "east", "label set pg@b csi/request=1")
        scheduled = c.ctl("east", "policy", "run", "pg", "p")["snapshot"]
        for cause, line in (("CSI", "snapshot rename pg@b x"), ("exists", "snapshot rename pg@a b"),
                            ("exists", "volume rename pg/db log"), ("exists", "group rename pg taken"),
                            ("reserved", "snapshot rename pg@a branch-1"),
                            ("by a policy", f"snapshot rename pg@{scheduled} x"),
                            ("stays in its group", "volume rename pg/db taken/db"), ("invalid", "group rename pg a/b"),
                            ("no volume", "volume rename pg/absent x")):
            c.refuses("east", cause, *line.split())
        wait_for("south has the group", 60, lambda: c.group("south"))
        c.refuses("south", "its primary is east", *renames[0])
        do(c, "east", "snapshot delete pg@b", "volume delete pg/log", "volume rename pg/db log")
        c.refuses("east", "would both be named log", "rollback", "pg@a")
        do(c, "east", "group rename pg x")
        found = names(c, "east")["x"]
        expect("the renamed volume keeps the name",
               [v["size"] for v in c.group("east", "x")["volumes"] if v["name"] == "log"] == [8 << 20], found)
        await_names(c, ["south"], x=found)


def test_policies_backups_and_archives_follow():
    with Protected(alone=True, size="128MiB") as c:
        c.create_local()
        c.add_target("east")
        c.add_target("west")
        c.write("east", b"1" * 4096)
        c.back_up("a")
        old = c.content("east")
        do(c, "east", f"snapshot export pg@a {c.dir}/full", "volume rename pg/db data", "snapshot rename pg@a first")
        c.write("east", b"2" * 4096, volume="pg/data")
        c.back_up("b")
        do(c, "east", f"snapshot export pg@b {c.dir}/more --since first")
        do(c, "west", "backup restore pg@b --as chain", f"snapshot import {c.dir}/full {c.dir}/more --as archive",
           "backup restore pg/data@b --as chain/single")
        new = c.content("east")
        expect("an increment brings the new name", c.content("west", "archive") == new, c.content("west", "archive"))
        expect("in a backup too", c.content("west", "chain") == {**new, "single": new["data"]},
               c.content("west", "chain"))
        do(c, "east", "policy set pg p --every 1h --keep 1 --backup t", "policy run pg p")
        wait_for("the policy's backup", 60, lambda: len(c.backups("east")) == 3)
        do(c, "east", "group rename pg shop")
        made = c.ctl("east", "policy", "run", "shop", "p")["snapshot"]
        wait_for("the policy continues", 60, lambda: c.backups("east", "shop") == [made])
        wait_for("with its retention", 60,
                 lambda: [s for s in c.snapshots("east", "shop") if s.startswith("p-")] == [made])
        do(c, "west", "backup restore shop", "backup restore pg@a --as before")
        expect("backups of both names restore", (c.content("west", "shop"), c.content("west", "before")) == (new, old))
        c.restart("east")
        wait_for("a standalone site keeps the name", 60, lambda: c.groups("east") == ["shop"])
