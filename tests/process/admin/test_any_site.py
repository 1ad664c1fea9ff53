# SPDX-License-Identifier: Apache-2.0
"""What a site says and does about groups that it does not serve."""
import re
import signal

import pytest

from cluster import BUILD, Cluster, wait_for
from fleet import PATIENCE_S, SIX, Fleet
from scenes import expect


def refusal(fleet, site, *args):
    rc, doc = fleet.run(*fleet.admin(site), *args)
    expect(f"{' '.join(args)} fails on {site}", rc != 0, doc)
    return " ".join([doc["error"]["message"], *(g["note"] or "" for g in doc.get("groups", []))])


def create_thick(fleet, site, group, *options):
    fleet.ctl(site, "group", "create", group, *(options or ("--copies", "off")))
    fleet.ctl(site, "volume", "create", f"{group}/db", "--size", "140MiB", "--reserve")


def fill(fleet, full):
    """Leave no room at `full`, and wait for the other sites: a command accepts a report that is half a second old."""
    create_thick(fleet, full, "filler")
    wait_for(f"every site knows that {full} is full", PATIENCE_S, lambda: all(
        0 < (s["writable"] or 0) < 140 << 20
        for site in fleet.sites for s in fleet.report(site)["sites"] if s["name"] == full))


def wait_blocked(fleet, site, group, cause):
    wait_for(f"{site} says of {group}: {cause}", PATIENCE_S, lambda: any(
        g["name"] == group and g["blocked"] and cause in g["note"] for g in fleet.report(site)["groups"]))


def test_every_site_knows_that_a_group_does_not_fit():
    with Fleet(BUILD, sites=SIX[:4]) as fleet:
        fill(fleet, "b2")
        create_thick(fleet, "a1", "g", "--copies", "2", "--sync", "b1", "--rebuild-after", "1s")
        for site in fleet.sites:
            for command in ("group", "move", "g"), ("site", "drain", "b1", "--dry-run"):
                text = refusal(fleet, site, *command)
                expect(f"{site} names the space that is needed", "of the 140 MiB needed" in text, text)
        fleet.destroy("b1")
        wait_blocked(fleet, "a2", "g", "of the 140 MiB needed")


def test_a_drain_knows_the_groups_of_every_store():
    with Fleet(BUILD, sites=SIX[:2]) as fleet:
        config, second = fleet.root / "a1/twinshored.yaml", fleet.root / "a1/store2"
        fill(fleet, "b1")
        create_thick(fleet, "a1", "g", "--copies", "1", "--primary", "a1")
        fleet.kill("a1")
        fleet.twinshore("store", "format", second, "--size", fleet.size)
        config.write_text(re.sub(r"(?m)^store: (\S+)", rf"stores: [\1, {second}]", config.read_text()))
        fleet.start("a1")
        fleet.wait_connected()
        text = refusal(fleet, "a1", "--timeout", "60s", "site", "drain", "--wait")
        expect("the drain ends with the cause", "blocked" in text and "of the 140 MiB needed" in text, text)


def test_a_repeated_move_succeeds():
    with Fleet(BUILD, sites=SIX[:2], size="128MiB") as fleet:
        fleet.ctl("a1", "group", "create", "g", "--copies", "off")
        for _ in range(2):
            fleet.ctl("a1", "group", "move", "g", "--to", "b1", "--wait")
            expect("the group is at b1 alone", (fleet.groups_at("a1"), fleet.groups_at("b1")) == ([], ["g"]))


def test_a_move_that_gives_way_to_a_rebuild_leaves_an_event():
    with Fleet(BUILD, sites=SIX[:4], size="128MiB") as fleet:
        fleet.ctl("a1", "group", "create", "g", "--copies", "2", "--sync", "b1", "--rebuild-after", "off")
        fleet.settled()
        fleet.destroy("b1")
        fleet.ctl("a2", "group", "move", "g", "--from", "a1", "--to", "a2")
        fleet.ctl("a1", "group", "set", "g", "--rebuild-after", "1s")
        fleet.settled()
        log = (fleet.root / "a1/log").read_text()
        expect("the event gives the cause", "the move from a1 to a2 is abandoned, because b1 is unreachable" in log)


def test_a_site_that_had_the_only_copy_can_be_removed():
    for etcd in False, True:
        with Fleet(BUILD, sites=SIX[:3], size="128MiB", etcd=etcd) as fleet:
            fleet.ctl("a1", "group", "create", "g", "--copies", "1", "--primary", "a2")
            for site in "a1", "a2":
                expect("a group that is served is not lost",
                       "a2 is running" in refusal(fleet, site, "group", "delete", "g", "--lost", "--force"))
            fleet.destroy("a2")
            wait_blocked(fleet, "b1", "g", "explain g --on b1")
            expect("the move names the way out",
                   "explain g" in refusal(fleet, "b1", "group", "move", "--all", "--from", "a2", "--wait"))
            refusal(fleet, "b1", "group", "delete", "g", "--force")
            refusal(fleet, "b1", "group", "delete", "g", "--lost")
            fleet.ctl("b1", "group", "delete", "g", "--lost", "--force")
            fleet.remove("a2")
            fleet.create(["g"])


def keeps_only_held_snapshots(fleet, how):
    held, plain = f"held-{how.name}", f"plain-{how.name}"
    for group in held, plain:
        fleet.ctl("b1", "group", "create", group, "--copies", "off")
        fleet.ctl("b1", "volume", "create", f"{group}/db", "--size", "8MiB")
        Cluster.sh(["qemu-io", "-f", "raw", "-c", "write -P 7 0 64k", fleet.uri("b1", group)])
        fleet.ctl("b1", "snapshot", "create", group, "--name", "s")
    fleet.ctl("b1", "snapshot", "hold", f"{held}@s", "--until", "1d")
    wait_for("the hold is destaged", PATIENCE_S,
             lambda: all(g["fold_lsn"] == g["head_lsn"] for g in fleet.ctl("b1", "status")["groups"]))
    fleet.procs["b1"].send_signal(how)
    for group in held, plain:
        wait_blocked(fleet, "a1", group, f"explain {group} --on a1")
        expect("explain names the way out", "--lost" in str(fleet.ctl("a1", "explain", group)))
        fleet.ctl("a1", "group", "delete", group, "--lost", "--force")
    if how == signal.SIGKILL:
        fleet.kill("b1")
        fleet.start("b1")
    fleet.procs["b1"].send_signal(signal.SIGCONT)
    fleet.wait_connected()

    def roles():
        return {g["name"]: g["role"] for g in fleet.ctl("b1", "status")["groups"] if g["name"] in (held, plain)}
    wait_for("b1 keeps the held group and does not serve it", 60, lambda: roles() == {held: "none"})
    Cluster.sh(["qemu-io", "-r", "-f", "raw", "-c", "read -P 7 0 64k", fleet.uri("b1", held).replace("?", "@s?")])


@pytest.mark.full
def test_a_site_that_returns_keeps_the_held_snapshots_of_a_deleted_group():
    with Fleet(BUILD, sites=SIX[:2], size="128MiB") as fleet:
        keeps_only_held_snapshots(fleet, signal.SIGKILL)
        keeps_only_held_snapshots(fleet, signal.SIGSTOP)
