# SPDX-License-Identifier: Apache-2.0
"""The newest knowledge decides a recovery, a restart and a promotion (rules R19 to R22 and J16)."""
import re
import shutil
import time

import pytest

from advice import find, insist
from cluster import BUILD, serves, wait_for
from fleet import SIX, Fleet
from machine_image import restore_image, take_image
from marks import full
from pool import Pool


def recover(c, site, *fenced):
    return c.run(site, "quorum", "recover", "--accept-loss=unknown", *(f"--fenced={name}" for name in fenced))


def resume(c, *machines):
    for machine in machines:
        c.start(machine)
    for site in set(machines) & set(c.sites):
        c.wait_admin(site)


def let_positions_be_noted():
    """The members note the commit position and save their views once a second, and report nothing about it."""
    time.sleep(3)


@pytest.mark.full
@pytest.mark.parametrize("witness_survives", (True, False))
def test_a_recovery_at_a_lagging_site_finds_the_sites_that_were_added(witness_survives):
    with Fleet(BUILD, sites=SIX[:2], size="128MiB") as fleet:
        fleet.add("b2")
        fleet.create(["g"], "--primary", "a1", "--sync", "b2", "--rebuild-after", "off")
        fleet.kill("b2")
        fleet.add("a3")
        fleet.add("b3")
        for old, new in ("b2", "b3"), ("a1", "a3"):
            fleet.at_primary("g", "group", "move", "g", "--from", old, "--to", new)
            fleet.settled()
        fenced = ["a1", "b1"] + ["witness"] * (not witness_survives)
        for machine in "witness", "a1", "b1":
            fleet.kill(machine)
        if witness_survives:  # as a leader, it would still bring b2 up to date
            fleet.start("witness")
        fleet.start("b2")
        wait_for("b2 answers", 60, lambda: fleet.run(*fleet.admin("b2"), "ping")[0] == 0)
        command = "quorum", "recover", "--accept-loss=unknown", *(f"--fenced={name}" for name in fenced)

        rc, doc = fleet.run(*fleet.admin("b2"), *command)
        if not witness_survives:
            assert rc == 1 and "3 has a later state" in doc["error"]["message"], doc
            rc, doc = fleet.run(*fleet.admin("a3"), *command)
        assert rc == 0, doc
        assert not any(serves(g) for g in fleet.ctl("b2", "status")["groups"]), "b2 is a second primary"
        fleet.wait_connected()
        fleet.settled()
        assert fleet.groups_at("a3") == fleet.groups_at("b3") == ["g"]
        assert not any(serves(g) for g in fleet.ctl("b2", "status")["groups"])


@pytest.mark.parametrize("witness_restarts", (True, full(False)))
def test_a_recovery_at_a_lagging_site_serves_no_deleted_group(cluster, witness_restarts):
    c = cluster()
    c.create("8MiB")
    c.ctl("east", "group", "create", "gone", "--sync", "west")
    c.wait("east", "in-sync", "gone")
    let_positions_be_noted()
    c.kill("west")
    for name in "pg", "gone":
        wait_for(f"{name} is deleted", 60,
                 lambda name=name: c.run("east", "group", "delete", name, "--purge", "--force")[0] == 0)
    c.create_local()
    c.kill("east")
    if witness_restarts:  # it then cannot tell whether the deletions were committed
        c.restart("witness")
    shutil.rmtree(c.path("west", "quorum"))
    resume(c, "west")

    rc, doc = recover(c, "west", "east")
    assert rc == 3 and "pg" in [g["name"] for g in doc["waiting"]], doc
    if witness_restarts:
        find(c, "west", "maybe-deleted")
    assert not any(serves(g) for g in c.status("west")["groups"])
    shutil.rmtree(c.path("east", "quorum"))
    resume(c, "east")
    c.wait_serving("east")


@pytest.mark.parametrize("first,second", (("west", "east"), full("east", "west")))
def test_two_recoveries_in_turn_differ_and_the_first_follows_the_second(cluster, first, second):
    c = cluster()
    c.create("8MiB")
    let_positions_be_noted()
    for machine in "witness", *c.sites:
        c.freeze(machine)
    for machine in "witness", *c.sites:
        c.kill(machine)
    opened = {}
    for pattern, site, other in (1, first, second), (2, second, first):
        c.kill(other)
        resume(c, site)
        assert recover(c, site, other, "witness")[0] == 0
        opened[site] = c.wait_serving(site)
        c.do_io(site, f"write -P {pattern} 0 64k")
    for key in "epoch", "content_generation":
        assert opened[first][key] != opened[second][key]

    shutil.rmtree(c.path(first, "quorum"))
    resume(c, first)
    assert c.in_sync() == second
    assert c.group(second)["content_generation"] == opened[second]["content_generation"]
    c.do_io(second, "read -P 2 0 64k")
    [branch] = c.branches(first)
    c.do_io(first, "read -P 1 0 64k", volume=f"pg/db@{branch}")


def images_of(c, sites):
    """Snapshots of the disks of running machines, which predate the pattern 2."""
    c.do_io("east", "write -P 1 0 64k")
    let_positions_be_noted()
    for site in sites:
        c.freeze(site)
    images = {site: take_image(c, site) for site in sites}
    for site in sites:
        c.thaw(site)
    c.do_io("east", "write -P 2 0 64k", "write -P 2 0 64k")
    return images


def lose_power(c, sites, images):
    for site in sites:
        c.freeze(site)
    for site in sites:
        c.reboot(site)
    for site, image in images.items():
        restore_image(c, site, image)


def test_two_restored_copies_of_three_do_not_confirm_each_other():
    with Pool(4, etcd=True, stores=2, tls=True) as c:
        c.add("pg", "--sync", "west,north")
        c.ctl("east", "group", "set", "pg", "--min-isr", "2", "--async", "south")
        c.wait("east", "in-sync")
        images = images_of(c, ("east", "west"))
        c.snapshot("east", "last")
        wait_for("south has the last write", 60, lambda: "last" in c.snapshots("south"))
        lose_power(c, ("east", "west", "north"), images)
        resume(c, "east", "west")
        for site in images:
            find(c, site, "store-stale")
        resume(c, "north")
        primary = wait_for("pg is served", 60, lambda: next((s for s in c.sites if serves(c.group(s))), None))
        c.do_io(primary, "read -P 2 0 64k")


@pytest.mark.full
def test_the_quorum_exposes_two_restored_copies_of_three():
    with Pool(4, stores=2, tls=True) as c:
        c.add("pg", "--sync", "west,north", "--min-isr", "2")
        c.wait("east", "in-sync")
        images = images_of(c, ("east", "west"))
        let_positions_be_noted()
        lose_power(c, ("east", "west", "north"), {})
        for site, image in images.items():  # the quorum directories are on other disks, and stay
            shutil.move(c.path(site, "quorum"), image / "current")
            restore_image(c, site, image)
            shutil.move(c.path(site, "current"), c.path(site, "quorum"))
        resume(c, "east", "west")
        for site in images:
            find(c, site, "store-stale")
        resume(c, "north")
        primary = wait_for("pg is served", 60, lambda: next((s for s in c.sites if serves(c.group(s))), None))
        c.do_io(primary, "read -P 2 0 64k")


def test_a_recovery_needs_consent_if_only_the_witness_knows_of_later_writes(cluster):
    c = cluster(timers="default, peer_drop: 5s, lease: 6s")
    c.create("8MiB")
    images = images_of(c, c.sites)
    let_positions_be_noted()
    lose_power(c, c.sites, images)
    resume(c, *c.sites)
    assert c.run("west", "quorum", "recover")[0] == 3
    assert not any(serves(c.group(site)) for site in c.sites)
    assert recover(c, "west")[0] == 0
    c.do_io(c.in_sync(), "read -P 1 0 64k")


@pytest.mark.parametrize("south", ("distant", full("member")))
def test_a_replica_that_is_ahead_of_the_survivor_is_named_and_can_be_promoted(cluster, south):
    c = cluster(south=south)
    c.create("8MiB")
    c.ctl("east", "group", "set", "pg", "--async", "south")
    c.kill("west")
    c.do_io("east", "write -P 2 0 64k")
    c.snapshot("east", "last")
    wait_for("south has the last write", 60, lambda: "last" in c.snapshots("south"))
    c.kill("east")
    resume(c, "west")

    find(c, "west", "newer-copy")
    assert re.match("restart east .* --to south", find(c, "west", "primary-unreachable")["advice"])
    assert "--to west" not in str(c.run("west", "explain", "pg")[1])
    rc, doc = c.run("west", "failover", "pg", "--to", "west")
    assert rc == 3 and "south has a newer copy" in doc["error"]["message"], doc
    assert "'newer_at': 'south'" in str(doc)
    insist(lambda *command: c.run("south", *command), *doc["error"]["message"].split("'")[1].split()[1:])
    c.wait_serving("south")
    c.do_io("south", "read -P 2 0 64k", "write -P 3 0 64k")
    c.snapshot("south", "later")
    wait_for("west follows south", 60, lambda: c.try_io("west", "read -P 3 0 64k", volume="pg/db@later"))


def test_a_site_that_missed_its_own_drop_advises_the_newer_copy(cluster):
    c = cluster(south="distant")
    c.create("8MiB")
    c.ctl("east", "group", "set", "pg", "--async", "south")
    let_positions_be_noted()
    c.kill("west")
    c.do_io("east", "write -P 2 0 1M")
    c.snapshot("east", "last")
    wait_for("south has the last write", 60, lambda: "last" in c.snapshots("south"))
    for machine in "east", "witness":
        c.kill(machine)
    resume(c, "west")

    find(c, "west", "newer-copy")
    advice = " ".join(c.run("west", "explain", "pg")[1]["advice"])
    assert "--to west" not in advice and "restart" in advice, advice
    command = re.search("'twinshore (failover[^']*) --on south'", advice)[1]
    insist(lambda *words: c.run("south", *words), *command.split())
    c.wait_serving("south")
    c.do_io("south", "read -P 2 0 1M")


@pytest.mark.parametrize("keep", ("off", full("1d")))
def test_a_group_that_was_created_just_before_a_crash_resumes(cluster, keep):
    c = cluster()
    c.create("8MiB")
    c.ctl("east", "group", "set", "pg", "--keep-deleted", keep)
    let_positions_be_noted()
    c.ctl("east", "group", "delete", "pg", "--force")
    c.ctl("east", "group", "create", "pg", "--copies", "off")
    for machine in "east", "witness":
        c.kill(machine)
    shutil.rmtree(c.path("east", "quorum"))
    resume(c, "east")
    recover(c, "west", "witness")
    c.wait_serving("east")
    c.ctl("east", "volume", "create", "pg/db", "--size", "8MiB")
    assert [g["name"] for g in c.status("east")["groups"] if serves(g) and not g.get("deleted")] == ["pg"]


def test_a_lagging_copy_resumes_with_the_newest_name_and_allow_list(cluster):
    c = cluster()
    c.create("8MiB")
    c.do_io("east", "write -P 1 0 64k")
    c.ctl("east", "group", "set", "pg", "--keep-deleted", "1d")
    c.ctl("east", "group", "create", "logs", "--sync", "west")
    c.wait("east", "in-sync", "logs")
    let_positions_be_noted()
    c.kill("west")
    c.wait("east", "degraded", "logs")
    c.ctl("east", "group", "set", "logs", "--allow", "10.1.0.0/16")
    c.ctl("east", "group", "delete", "pg", "--force")
    c.kill("east")
    shutil.rmtree(c.path("west", "quorum"))
    resume(c, "west")

    recover(c, "west", "east")
    wait_for("logs resumes", 60, lambda: serves(c.group("west", "logs")))
    assert "10.1.0.0/16" in str(c.group("west", "logs"))
    wait_for("pg is listed as deleted", 60, lambda: not c.group("west"))
    wait_for("pg can be undeleted", 60, lambda: c.run("west", "group", "undelete", "pg")[0] == 0)
    c.do_io("west", "read -P 1 0 64k")
