# SPDX-License-Identifier: Apache-2.0
"""Votes pass from lost and drained sites to healthy ones without a command."""
from concurrent.futures import ThreadPoolExecutor, wait

import pytest

from cluster import BUILD, wait_for
from fleet import PATIENCE_S, SIX, Client, Fleet

ANY_ZONE = "a majority survives the loss of any one zone"


def wait_doctor(fleet, site, text):
    wait_for(f"doctor says: {text}", PATIENCE_S, lambda: text in fleet.doctor(site))


def test_votes_leave_sites_that_are_lost_or_in_maintenance():
    with Fleet(BUILD, sites=SIX[:2], size="128MiB") as fleet:
        rc, doc = fleet.run(*fleet.admin("a1"), "quorum", "voters", "5")
        assert rc != 0 and "too few" in doc["error"]["message"]
        fleet.add("a2")
        fleet.add("b2")
        wait_doctor(fleet, "b1", "quorum voters 5")
        fleet.ctl("b1", "site", "maintenance", "--for", "1h")
        fleet.wait_voters("abw", without=["b1"])
        fleet.ctl("b1", "site", "maintenance", "--cancel")

        fleet.destroy("a1")
        wait_doctor(fleet, "b2", "no majority survives the loss of zone b while the voter a1")
        assert ANY_ZONE not in fleet.doctor("b2")
        fleet.create(["g"], "--rebuild-after", "3s")
        fleet.wait_voters("abw")
        wait_doctor(fleet, "b2", ANY_ZONE)
        fleet.destroy("b2")
        fleet.settled()


def test_a_change_of_the_voter_count_waits_for_sites_that_are_connecting():
    with Fleet(BUILD, sites=SIX[:2], size="128MiB") as fleet, ThreadPoolExecutor(1) as pool:
        for site in ("a2", "b2"):
            fleet.add(site)
        for site in ("a2", "b2"):
            fleet.kill(site)
        wait_for("a1 misses them", PATIENCE_S, lambda: not any(
            site["reachable"] for site in fleet.ctl("a1", "quorum", "status")["quorum"]["followers"]))
        rc, doc = fleet.run(*fleet.admin("a1"), "--timeout", "4s", "quorum", "voters", "5")
        assert rc != 0 and fleet.voters() == {"a1", "b1", "witness"}, doc

        change = pool.submit(fleet.ctl, "a1", "--timeout", "5m", "quorum", "voters", "5")
        assert not wait([change], timeout=1).done, change.exception()
        for site in ("a2", "b2"):
            fleet.start(site)
        change.result()
        assert fleet.voters() == {*SIX[:4], "witness"}


def has_weak_zone(fleet):
    return "quorum-weak-zone" in str(fleet.ctl("a1", "status")["problems"])


def test_votes_that_were_added_for_a_lost_witness_end_with_its_absence():
    with Fleet(BUILD, sites=SIX[:2], size="128MiB") as fleet:
        for site in ("a2", "b2"):
            fleet.add(site)
        fleet.create(["g"], "--rebuild-after", "3s")
        fleet.kill("witness")
        wait_for("all sites vote", PATIENCE_S, lambda: fleet.voters() >= set(SIX[:4]))
        fleet.start("witness")
        fleet.wait_voters("abw")


def test_chosen_votes_that_depend_on_one_zone_are_reported_with_a_remedy():
    with Fleet(BUILD, sites=SIX[:2], size="128MiB") as fleet:
        for site in ("a2", "b2"):
            fleet.add(site)
        fleet.ctl("a1", "quorum", "voters", "5")
        assert not has_weak_zone(fleet)
        fleet.remove("a2")
        assert has_weak_zone(fleet) and "quorum voters 3" in str(fleet.ctl("a1", "status")["warnings"])
        fleet.ctl("a1", "quorum", "voters", "3")
        fleet.wait_voters("abw")
        assert not has_weak_zone(fleet)


@pytest.mark.full
def test_votes_follow_the_loss_and_return_of_a_zone_and_of_the_witness():
    with Fleet(BUILD, sites=SIX[:4], size="128MiB") as fleet:
        fleet.create(["g"], "--rebuild-after", "3s")
        for count, spread in (("5", "aabbw"), ("3", "abw")):
            fleet.ctl("b2", "quorum", "voters", count)
            fleet.wait_voters(spread)
            for site in ("a1", "a2"):
                fleet.kill(site)
            fleet.wait_voters("bbw")
            for site in ("a1", "a2"):
                fleet.start(site)
            fleet.wait_connected()
            fleet.wait_voters(spread)
        fleet.settled()
        fleet.kill("witness")
        wait_for("all sites vote", PATIENCE_S, lambda: fleet.voters() >= set(SIX[:4]))
        fleet.destroy(fleet.placement()["g"]["primary"])
        fleet.settled()
        fleet.wait_voters("".join(sorted(site[0] for site in fleet.running())))


@pytest.mark.full
def test_five_voters_in_three_zones_survive_two_losses_twice():
    with Fleet(BUILD, sites=SIX[:2], size="128MiB") as fleet:
        for site in ("a2", "b2", "c1", "c2"):
            fleet.add(site)
        fleet.ctl("a1", "quorum", "add", "c1", fleet.host("c1"))
        fleet.ctl("a1", "quorum", "remove", "witness")
        fleet.kill("witness")
        fleet.ctl("c2", "quorum", "voters", "5")
        fleet.wait_voters("abbcc")
        fleet.create(["g"], "--rebuild-after", "3s")
        fleet.destroy("a1")
        fleet.destroy("b1")
        fleet.add("b3")
        fleet.wait_voters("abbcc")
        fleet.destroy("c1")
        fleet.destroy("c2")
        fleet.wait_voters("abb")


@pytest.mark.full
def test_every_site_of_the_two_zone_tutorial_is_destroyed_in_turn():
    groups = ["pg", "web", "mail", "logs"]
    with Fleet(BUILD, sites=SIX[:2], size="128MiB", timers="default") as fleet:
        for site in SIX[2:]:
            fleet.add(site)
        fleet.create(groups, "--rebuild-after", "10s")
        clients = [Client(fleet, group).write() for group in groups]
        for number, site in enumerate(SIX, 4):
            fleet.destroy(site)
            fleet.add(f"{site[0]}{number}")
            fleet.settled()
            fleet.wait_voters("abw")
            for client in clients:
                client.progress()
        for client in clients:
            client.finish()
        wait_doctor(fleet, fleet.running()[0], ANY_ZONE)
