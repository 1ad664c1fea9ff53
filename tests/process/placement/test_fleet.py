# SPDX-License-Identifier: Apache-2.0
"""Six sites in two zones repair themselves, and are replaced one by one under load."""
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster import BUILD, wait_for
from fleet import PATIENCE_S, SIX, Client, Fleet
from scenes import expect


def pattern_io(fleet, groups, verb):
    """Each group has its own pattern, beyond the range of the writers."""
    placement = fleet.placement()

    def one(number, group):
        r = subprocess.run(["qemu-io", "-f", "raw", "-c", f"{verb} -P {number % 255 + 1} 6M 256K",
                            fleet.uri(placement[group]["primary"], group)],
                           capture_output=True, text=True, timeout=120, check=False)
        expect(f"{verb} of the pattern of {group}", r.returncode == 0 and "failed" not in r.stdout, r.stdout + r.stderr)
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(one, range(len(groups)), groups))


def lose_and_replace(etcd, count, writers, replaced):
    groups = [f"g{i}" for i in range(count)]
    with Fleet(BUILD, etcd=etcd, size="512MiB" if count > 20 else "128MiB") as fleet:
        fleet.create(groups, "--rebuild-after", "3s")
        spread = [len(fleet.groups_at(site)) for site in SIX]
        expect("the replicas are spread over all sites", min(spread) >= max(spread) // 2 > 0, spread)
        pattern_io(fleet, groups, "write")
        clients = [Client(fleet, group).write() for group in groups[:writers]]

        rc, doc = fleet.run(*fleet.admin("b1"), "site", "remove", "a1")
        expect("a site with replicas cannot be removed", rc != 0 and doc["error"]["code"] == "in_use", doc)
        fleet.destroy("a1")
        fleet.settled()
        fleet.remove("a1")
        fleet.add("a4")
        for i, site in enumerate(replaced):
            fleet.add(f"{site[0]}{5 + i}", start_first=i % 2 == 1)
            fleet.drain(site)
            fleet.remove(site)
            for client in clients:
                client.progress()
        fleet.settled()

        last = fleet.running()[-1]
        fleet.kill(last)
        fleet.start(last)
        fleet.wait_connected()
        fleet.settled()
        for client in clients:
            client.finish()
        pattern_io(fleet, groups, "read")


def test_a_distant_site_joins_and_is_not_chosen():
    with Fleet(BUILD, sites=SIX[:2], size="128MiB") as fleet:
        fleet.add("c1", "--async")
        fleet.create(["g"], "--rebuild-after", "off")
        fleet.at_primary("g", "group", "set", "g", "--async", "c1")
        wait_for("c1 has caught up", PATIENCE_S, lambda: [
            (g["state"], len(g["volumes"])) for g in fleet.ctl("c1", "status")["groups"]] == [("in-sync", 1)])
        modes = {p["site"]: p["mode"] for p in fleet.at_primary("g", "status")["groups"][0]["peers"]}
        expect("c1 is an asynchronous replica", modes["c1"] == "async", modes)
        fleet.create(["h"], "--rebuild-after", "off")
        expect("c1 got no synchronous replica", not fleet.groups_at("c1"))
        plan = subprocess.run([fleet.build / "tools/cmd/ctl/twinshore", *fleet.admin("a1"), "group", "move", "h",
                               "--to", "c1", "--dry-run"],
                              capture_output=True, text=True, timeout=PATIENCE_S, check=True)
        expect("a move to it warns", "is marked async" in plan.stderr, plan)
        _, doc = fleet.run(*fleet.admin("c1"), "group", "move", "h", "--to", "c2")
        expect("a mistyped site is not blamed on the group", "site add" in doc["error"]["hint"], doc)
        fleet.kill(fleet.placement()["h"]["peer"])
        wait_for("a site without a replica explains the missing copy", PATIENCE_S, lambda: any(
            g["name"] == "h" and "rebuilds are off" in (g["note"] or "") for g in fleet.report("c1")["groups"]))


def test_both_sites_that_the_clients_knew_are_replaced():
    lose_and_replace(False, 9, 2, ["b1"])


@pytest.mark.full
@pytest.mark.alone
def test_all_sites_are_replaced_with_a_witness():
    lose_and_replace(False, 100, 12, SIX[1:])


@pytest.mark.full
@pytest.mark.alone
def test_all_sites_are_replaced_with_etcd():
    lose_and_replace(True, 100, 12, SIX[1:])
