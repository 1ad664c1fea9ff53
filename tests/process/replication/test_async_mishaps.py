# SPDX-License-Identifier: Apache-2.0
"""An asynchronous pair without a quorum after restores, reinstalls, removals and conflicting commands."""
import glob
import os
import re
import shutil
import subprocess

import pytest

from cluster import BUILD, wait_for
from operations.client import PATIENCE_S
from scenes import expect
from topology import ASYNC_PAIR, TopologyCluster
from failover.test_topology import SHIP, Life

pytestmark = pytest.mark.full


def says(life, site, text, group="pg"):
    wait_for(f"{site} says '{text}'", PATIENCE_S, lambda: text in (life.c.group(site, group) or {}).get("reason", ""))


def promote_south_as_advised_by(life, site):
    says(life, "south", "not serving")
    advice = wait_for("advice", PATIENCE_S,
                      lambda: re.search("'twinshore (failover .*?)'", life.ctl(site, "explain", "pg")["advice"][0]))
    life.serves(None)
    life.ctl("south", *advice[1].split(), "--accept-loss", "unknown", "--fenced", "east")
    life.serves("south")
    life.replicates("south")
    life.fail_back()


def restore_east_from_backup(life):
    """Leave east stopped, without a write that south has. Returns the content of the backup."""
    c, old = life.c, list(life.image)
    c.stop("east")
    files = glob.glob(c.path("east", "store*"))
    for name in files:
        shutil.copy(name, name + ".backup")
    c.start_all()
    life.serves("east")
    life.drain("east")
    c.stop("east")
    for name in files:
        os.replace(name + ".backup", name)
    return old


def wipe(life, site):
    store = life.c.store_of(site)
    life.c.kill(site)
    for name in glob.glob(store + "*"):
        os.unlink(name)
    life.c.start_all()


def restored_primary(life):
    restore_east_from_backup(life)
    life.c.start_all()
    says(life, "east", "south has writes that this site lacks")
    promote_south_as_advised_by(life, "east")


def restored_primary_served_alone(life):
    life.image, theirs = restore_east_from_backup(life), life.image
    life.c.stop("south")
    life.c.start_all(["east"])
    life.serves("east")
    life.c.start_all()
    says(life, "east", "south has writes that this site lacks")
    life.runbook("The primary has lost data")
    life.serves("east")
    life.replicates("east")
    expect("snapshots do not pile up", len(life.c.snapshots("east")) < 6, life.c.snapshots("east"))
    branch = wait_for("a branch", PATIENCE_S, lambda: life.c.branches("south"))
    life.holds("south", f"pg/db@{list(branch)[0]}", theirs)
    life.runbook("Planned move")
    life.restart("south")


def reinstalled_primary(life):
    life.drain("east")
    wipe(life, "east")
    promote_south_as_advised_by(life, "south")


def reinstalled_distant_primary(life):
    life.runbook("Planned move")
    life.drain("south")
    wipe(life, "south")
    says(life, "south", "east has writes that this site lacks")
    says(life, "east", "not serving")
    life.runbook("Disaster without a quorum", east="south", south="east")
    life.serves("east")
    life.replicates("east")
    life.runbook("Planned move")
    life.restart("south")


def removed_site(life):
    life.runbook("Planned move")
    life.ctl("south", "group", "set", "pg", "--remove", "east")
    says(life, "east", "no longer part of the group")
    life.ctl("east", "group", "delete", "pg", "--purge", "--force")
    life.c.stop_all()
    life.c.start_all()
    life.serves("south")
    expect("the copy is gone", not life.c.group("east"))
    life.ctl("south", "group", "set", "pg", "--async", "east")
    life.replicates("south")
    life.fail_back()


def removed_and_deleted_while_down(life):
    life.runbook("Planned move")
    life.drain("south")
    life.c.stop("east")
    life.ctl("south", "group", "set", "pg", "--remove", "east")
    life.ctl("south", "group", "delete", "pg", "--force", "--purge")
    life.c.start_all()
    says(life, "east", "not serving")
    life.ctl("east", "group", "create", "later", "--async", "south")
    wait_for("a later group arrives", PATIENCE_S, lambda: life.c.group("south", "later"))
    expect("the deleted group stays deleted", not life.c.group("south"))
    life.runbook("Disaster without a quorum", east="south", south="east")
    life.serves("east")


def power_cut_after_demote(life):
    for old, new in (("east", "south"), ("south", "east")):
        life.ctl(old, "demote", "pg")
        life.c.kill(new)
        life.c.kill(old)
        life.c.start_all([new])
        life.ctl(new, "promote", "pg")
        life.serves(new)
        life.c.start_all()
        life.replicates(new)


def demote_while_paused(life):
    life.ctl("east", "pause", "pg", "south")
    expect("the hint", "resume" in life.ctl("east", "demote", "pg", want=1)["error"]["message"])
    life.serves("east")


def both_promoted(life):
    life.ctl("east", "demote", "pg")
    life.c.stop("south")
    life.ctl("east", "promote", "pg", "--fenced", "south")
    theirs = list(life.image)
    life.write("east", theirs)
    life.c.stop("east")
    life.c.start_all(["south"])
    life.ctl("south", "promote", "pg")
    life.serves("south")
    life.c.start_all()
    says(life, "east", "split brain")
    life.holds("east", f"pg/db@{life.new_branch([])}", theirs)


def promoted_at_both_sites_at_once(life):
    primary = "east"
    for _ in range(4):
        life.ctl(primary, "demote", "pg")
        racers = [subprocess.Popen([life.c.bin("twinshore"), "--admin", life.c.path(site, "admin"), "promote", "pg"],
                                   stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) for site in life.c.sites]
        codes = [racer.wait() for racer in racers]
        expect("exactly one promotion succeeds", codes.count(0) == 1, codes)
        primary = life.c.sites[codes.index(0)]
        life.serves(primary)
        life.replicates(primary)


def same_name_at_both_sites(life):
    for site, other in (("east", "south"), ("south", "east")):
        life.c.stop(other)
        life.c.start_all([site])
        life.ctl(site, "group", "create", "twin", "--async", other)
    life.c.start_all()
    for site in life.c.sites:
        says(life, site, "a different group with this name", "twin")
        names = [g["name"] for g in life.c.status(site)["groups"]]
        expect("names are unique", len(set(names)) == len(names), names)
    life.ctl("south", "group", "delete", "twin", "--force")
    life.ctl("east", "switchover", "twin", "--to", "south")
    wait_for("south serves it", PATIENCE_S, lambda: (life.c.group("south", "twin") or {}).get("role") == "primary")


def no_alarm_after_a_move(life):
    life.ctl("east", "group", "set", "pg", "--rpo", "2h")
    life.runbook("Planned move")
    wait_for("east has no warning", PATIENCE_S, lambda: not life.c.group("east")["reason"])


CASES = [(case, ()) for case in (restored_primary, restored_primary_served_alone, reinstalled_primary,
                                 reinstalled_distant_primary, removed_site, removed_and_deleted_while_down,
                                 power_cut_after_demote, demote_while_paused, both_promoted, same_name_at_both_sites,
                                 promoted_at_both_sites_at_once)]
CASES += [(case, SHIP) for case in (restored_primary, restored_primary_served_alone, no_alarm_after_a_move)]


@pytest.mark.parametrize("case, mode", CASES, ids={(): "stream", SHIP: "snapshot"}.get)
def test_an_asynchronous_pair_recovers(case, mode):
    with TopologyCluster(BUILD, ASYNC_PAIR, size="128MiB") as cluster:
        life = Life(cluster, mode)
        life.set_up()
        case(life)
