# SPDX-License-Identifier: Apache-2.0
"""`quorum recover` forms a quorum from the survivors."""
import shutil
import time

import pytest

from cluster import BUILD, wait_for
from fleet import SIX, Client, Fleet


def recover(fleet, site, *fenced, accept=False):
    options = [f"--fenced={name}" for name in fenced] + ["--accept-loss=unknown"] * accept
    return fleet.run(*fleet.admin(site), "quorum", "recover", *options)


def create(fleet, group, primary, peer):
    fleet.create([group], "--primary", primary, "--sync", peer, "--rebuild-after", "off")


@pytest.mark.full
def test_the_followers_recover_from_the_loss_of_all_founders():
    with Fleet(BUILD, sites=SIX[:2], size="128MiB") as fleet:
        fleet.add("a2")
        fleet.add("b2")
        create(fleet, "healthy", "a2", "b2")
        create(fleet, "halved", "a1", "b2")
        create(fleet, "gone", "a1", "b1")
        client = Client(fleet, "healthy").write()
        identity = fleet.ctl("a2", "quorum", "status")["quorum"]["cluster"]
        fleet.kill("witness")
        fleet.destroy("b1")
        fleet.destroy("a1")

        rc, doc = recover(fleet, "a2", "a1")
        assert rc == 3 and doc["error"]["message"].endswith("add: --fenced b1 --fenced witness")
        rc, doc = recover(fleet, "a2", "a1", "b1", "b2", "witness")
        assert rc == 1 and "b2 is running" in doc["error"]["message"]
        rc, doc = recover(fleet, "a2", "a1", "b1", "witness")
        assert rc == 3 and {g["name"] for g in doc["waiting"]} == {"halved", "gone"}
        assert fleet.ctl("b2", "quorum", "status")["quorum"]["cluster"] != identity
        assert "--accept-loss" in str(fleet.ctl("b2", "explain", "halved"))
        assert fleet.run(*fleet.admin("a2"), "group", "create", "gone")[1]["error"]["code"] == "exists"

        fleet.ctl("a2", "group", "delete", "gone", "--lost", "--force")
        assert recover(fleet, "b2", accept=True)[0] == 0
        fleet.ctl("a2", "group", "move", "--all", "--from", "a1")
        fleet.settled()
        fleet.remove("a1")
        fleet.remove("b1")
        fleet.add("c1")
        fleet.wait_voters("abc")
        fleet.destroy("a2")
        client.finish()


@pytest.mark.full
def test_all_state_is_lost_after_a_founder_has_left():
    with Fleet(BUILD, sites=SIX[:2], size="128MiB") as fleet:
        fleet.add("a2")
        fleet.add("b2")
        fleet.remove("a1")
        fleet.create(["g", "h"])
        clients = [Client(fleet, group).write() for group in "gh"]
        rc, doc = recover(fleet, "a2")
        assert rc == 1 and "it is working" in doc["error"]["message"]
        fleet.lose_quorum_state(list(fleet.procs))
        assert recover(fleet, "b1")[0] == 0
        for client in clients:
            client.finish()
        fleet.settled()
        fleet.wait_voters("abw")


@pytest.mark.full
def test_an_empty_quorum_of_the_founders_is_replaced():
    with Fleet(BUILD, sites=SIX[:2], size="128MiB") as fleet:
        fleet.add("a2")
        fleet.add("b2")
        create(fleet, "g", "a2", "b1")
        client = Client(fleet, "g").write()
        fleet.lose_quorum_state(["a1", "b1", "witness"])
        fleet.report("a1")
        rc, doc = recover(fleet, "a2")
        assert rc == 1 and "--force" in doc["error"]["message"]
        fleet.recover_quorum()
        fleet.settled()
        client.finish()


@pytest.mark.full
def test_a_deleted_copy_does_not_return_after_a_recovery():
    with Fleet(BUILD, sites=SIX[:2], size="128MiB") as fleet:
        def listed():
            return {g["name"]: g["state"] for g in fleet.ctl("b1", "status")["groups"]}

        for group in "ghij":
            create(fleet, group, "a1", "b1")
        for group in "ghij":
            fleet.ctl("a1", "group", "set", group, "--copies", "1", "--remove", "b1")
            wait_for(f"b1 has left {group}", 60, lambda group=group: listed()[group] == "removed")
            fleet.ctl("b1", "group", "delete-copy", group, "--on", "b1", "--force")
        fleet.kill("b1")
        fleet.start("b1")
        fleet.wait_connected()
        time.sleep(3)  # each site records its views in the background, which no command shows
        fleet.lose_quorum_state(list(fleet.procs))
        fleet.recover_quorum()
        fleet.settled()
        wait_for("b1 lists no group", 20, lambda: not listed())


@pytest.mark.parametrize("accept", (False, pytest.param(True, marks=pytest.mark.full)))
def test_the_writes_of_a_fenced_site_are_resumed_or_kept_as_a_branch(cluster, accept):
    c = cluster()
    c.create("8MiB")
    c.do_io("east", "write -P 1 0 64k")
    c.kill("west")
    c.do_io("east", "write -P 2 0 64k")
    c.kill("east")
    c.kill("witness")
    c.start("west")
    c.wait_admin("west")
    assert c.run("west", "quorum", "recover", "--fenced", "east", "--fenced", "witness")[0] == 3
    if accept:
        c.restart("west")
        c.ctl("west", "quorum", "recover", "--accept-loss", "unknown")
        c.wait_serving("west")
    shutil.rmtree(c.path("east", "quorum"))
    c.start("east")
    primary = c.in_sync()
    c.do_io(primary, f"read -P {1 if accept else 2} 0 64k")
    assert len(c.branches("east")) == accept
    c.start("witness")
    c.ctl("west", "quorum", "add", "witness", c.address("witness", 1))
    c.kill(primary)
    c.wait_serving("east" if primary == "west" else "west")


@pytest.mark.full
def test_many_groups_resume_beside_a_promoted_one_and_reach_their_distant_replica(cluster):
    c = cluster(south="distant", size="512MiB")
    c.create("8MiB")
    c.ctl("east", "group", "set", "pg", "--async", "south", "--ack", "received")
    for i in range(100):
        c.ctl("west", "group", "create", f"g{i}", "--sync", "east")
    c.do_io("east", "write -P 1 0 64k", "flush")
    c.kill("witness")
    c.kill("east")
    c.ctl("west", "failover", "g0", "--to", "west", "--without-quorum", "--accept-loss", "unknown", "--fenced", "east")
    shutil.rmtree(c.path("east", "quorum"))
    c.start("east")
    c.wait_admin("east")
    assert c.ctl("east", "quorum", "recover", "--fenced", "witness")["resumed"] == 101
    primary = c.in_sync()
    c.do_io(primary, "read -P 1 0 64k", "write -P 2 0 64k", "flush")
    c.snapshot(primary, "after")
    wait_for("south has the snapshot", 60, lambda: c.try_io("south", "read -P 2 0 64k", volume="pg/db@after"))
    for site in c.sites:
        c.restart(site)
    wait_for("all groups are in sync", 90, lambda: {g["state"] for g in c.status("west")["groups"]} == {"in-sync"})
