# SPDX-License-Identifier: Apache-2.0
"""A site never serves an old copy just because the quorum does not know the group (rule R18)."""
import shutil
import time

import pytest

from advice import follow
from cluster import serves, wait_for
from machine_image import readmit, restore_image, take_image
from pool import Pool


def one_copy(c, group="pg"):
    c.add(group, "--copies", "1", "--primary", "east")
    c.do_io("east", "write -P 1 0 64k", volume=f"{group}/db")


def let_views_be_saved():
    """Sites copy the views to their own files in the background, and report nothing about it."""
    time.sleep(1)


def image_of_east(c):
    let_views_be_saved()
    c.stop("east")
    image = take_image(c, "east")
    c.resume("east")
    c.wait_serving("east")
    return image


def move_away(c):
    wait_for("north is up", 60, lambda: ("north", "up") in
             ((site["name"], site["state"]) for site in c.ctl("east", "status", "--cluster")["sites"]))
    c.ctl("east", "group", "move", "pg", "--to", "north", "--wait", timeout=120)
    c.wait_serving("north")
    c.do_io("north", "write -P 2 0 64k")


def lose_quorum_state(c):
    for site in c.sites:
        c.kill(site)
        shutil.rmtree(c.path(site, "quorum"), ignore_errors=True)


def held_back(c, site, cause):
    def check():
        g = c.group(site)
        assert not serves(g), f"{site} serves its old copy"
        return g and cause in g["reason"]
    wait_for(f"{site} says: {cause}", 90, check)


def test_a_restored_voter_does_not_serve_a_group_that_has_moved():
    with Pool(stores=2, tls=True) as c:
        one_copy(c)
        image = image_of_east(c)
        move_away(c)
        restore_image(c, "east", image)
        for _ in range(2):
            c.kill("east")
            c.resume("east")
            assert c.run("east", "--timeout", "4s", "snapshot", "create", "pg")[0] != 0
            assert c.group("east")["state"] == "starting"
        readmit(c, "east", at="west", moved="pg")
        c.do_io("north", "read -P 2 0 64k")


@pytest.mark.full
def test_an_image_from_a_time_without_the_quorum_is_not_served():
    with Pool(stores=2) as c:
        one_copy(c)
        let_views_be_saved()
        for site in ("west", "north"):
            c.kill(site)
        c.restart("east")
        wait_for("east has loaded the group", 60, lambda: (c.group("east") or {}).get("epoch"))
        c.ctl("east", "failover", "pg", "--to", "east", "--without-quorum", "--accept-loss", "unknown")
        image = image_of_east(c)
        for site in ("west", "north"):
            c.resume(site)
        wait_for("the quorum has the group", 60,
                 lambda: c.run("east", "group", "move", "pg", "--to", "north", "--dry-run")[0] == 0)
        move_away(c)
        restore_image(c, "east", image)
        c.resume("east")
        held_back(c, "east", "north")
        readmit(c, "east", at="west", moved="pg")
        c.do_io("north", "read -P 2 0 64k")


@pytest.mark.full
def test_a_recreated_quorum_waits_for_every_site_and_takes_the_newest_copy():
    with Pool(stores=2, tls=True, sites=("east", "west", "north"), quorum=("east", "west", "witness")) as c:
        one_copy(c)
        one_copy(c, "stays")
        image = image_of_east(c)
        move_away(c)
        let_views_be_saved()
        restore_image(c, "east", image)
        lose_quorum_state(c)
        c.kill("witness")
        shutil.rmtree(c.path("witness", "quorum"))
        for member in c.members:
            c.start(member)
        held_back(c, "east", "waiting for the state of north")
        c.resume("north")
        c.wait_serving("north", seconds=90)
        c.do_io("north", "read -P 2 0 64k")
        c.wait_serving("east", "stays", seconds=90)
        c.do_io("east", "read -P 1 0 64k", volume="stays/db")
        c.wait_released("east", "pg")


@pytest.mark.full
def test_a_restored_primary_does_not_outrank_its_peer_in_the_same_epoch():
    with Pool() as c:
        c.add("pg", "--sync", "west")
        c.do_io("east", "write -P 1 0 64k")
        let_views_be_saved()
        c.freeze("east")
        image = take_image(c, "east")
        c.thaw("east")
        c.settled()
        c.do_io(c.sites_of("pg")[0], "write -P 2 0 64k", "write -P 2 0 64k")
        c.stop("north")
        c.stop("west")
        restore_image(c, "east", image)
        lose_quorum_state(c)
        for site in c.sites:
            c.start(site)
        held_back(c, "east", "west has a later state")
        c.ctl("west", "failover", "pg", "--to", "west", "--without-quorum", "--accept-loss", "unknown",
              "--fenced", "east")
        c.do_io("west", "read -P 2 0 64k")


@pytest.mark.full
@pytest.mark.parametrize("etcd", [False, True])
def test_a_group_deleted_as_lost_is_not_served_after_the_quorum_has_forgotten_that(etcd):
    with Pool(etcd=etcd) as c:
        one_copy(c)
        image_of_east(c)
        c.kill("east")
        wait_for("pg is deleted", 60, lambda: c.run("west", "group", "delete", "pg", "--lost", "--force")[0] == 0)
        for _ in range(140 if etcd else 290):  # until the log is compacted, or etcd's record is removed
            c.ctl("west", "group", "create", "other", "--copies", "off")
            c.ctl("west", "group", "delete", "other")
        for site in ("west", "north"):
            c.restart(site)
        c.resume("east")
        held_back(c, "east", "may have been deleted")
        assert "pg" not in [g["name"] for g in c.ctl("west", "status", "--cluster")["groups"]]
        follow(c, "east", "maybe-deleted", "group adopt")
        c.do_io("east", "read -P 1 0 64k")
