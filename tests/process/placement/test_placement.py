# SPDX-License-Identifier: Apache-2.0
"""Placement, automatic rebuilds, moves and the modes of a site, on real processes."""
import collections
import socket
import struct

import pytest

from admin.test_admin_values import encode
from cluster import serves, wait_for
from pool import AttachedWriter, Pool
from scenes import expect

TWO_ZONES = {"east": "one", "west": "one", "north": "two", "south": "two"}
QUICK = ("--copies", "2", "--rebuild-after", "2s")
PATIENT = "default, peer_drop: 5s, lease: 6s, peer_slow: 4s"  # no peer is dropped because the machine is busy


def verify_at_both_sites(c, writer):
    writer.verify()

    def switched():
        primary, peer = c.sites_of(writer.group)
        return c.run(primary, "switchover", writer.group, "--to", peer)[0] == 0
    wait_for(f"{writer.group} is switched over", 60, switched)
    writer.verify()


def ask_for_placement(c, **question):
    """The encoded response of the admin API."""
    with socket.socket(socket.AF_UNIX) as s, s.makefile("rb") as replies:
        s.settimeout(60)
        s.connect(c.path("east", "admin"))
        for frame in (encode("Hello", {"version_min": 1, "version_max": 1}), encode("Request", {"cluster": question})):
            s.sendall(struct.pack("<I", len(frame)) + frame)
            reply = replies.read(int.from_bytes(replies.read(4), "little"))
    return reply


def destroy_a_site(c, count):
    groups = [f"g{i}" for i in range(count)]
    for group in groups:
        c.add(group, *QUICK)
    c.add("strict", *QUICK, "--min-isr", "2", "--primary", "east")
    victim = next(site for site in c.sites_of("strict") if site != "east")
    c.add("served", *QUICK, "--primary", victim)
    c.add("named", "--sync", victim, "--rebuild-after", "1s")
    c.at_primary("served", "snapshot", "create", "served", "--name", "before")
    writers = [AttachedWriter(c, group) for group in ("served", "strict")]
    c.destroy(victim)
    now = c.settled(*groups, "served", "strict")
    for w in writers:
        w.finish()
    expect("a group with named sites stays", victim in c.sites_of("named") and not now["named"]["move"], now)
    expect("both replicas have the snapshot", all("before" in c.snapshots(s, "served") for s in c.sites_of("served")))
    if c.zones:
        expect("the zones differ", not any(now[g]["same_zone"] for g in now if g != "named"), now)

    def states():  # a small copy can be complete before it is reported as in progress
        return [e["to"] for e in c.events(now["served"]["primary"], "served") if e["from"] == "placement"]
    wait_for("an event tells the end of the rebuild", 60, lambda: "done" in states())
    expect("events tell the wait first", states()[0] == "waiting", states())
    for w in writers:
        verify_at_both_sites(c, w)


def test_destroyed_site_is_replaced_with_a_witness():
    with Pool(4, zones=TWO_ZONES) as c:
        destroy_a_site(c, 4)


@pytest.mark.full
def test_destroyed_site_is_replaced_with_etcd():
    with Pool(3, etcd=True) as c:
        destroy_a_site(c, 4)


@pytest.mark.full
def test_destroyed_site_is_replaced_among_sites_with_several_stores():
    with Pool(3, stores={site: ["a", "b"] for site in ("east", "west", "north")}) as c:
        destroy_a_site(c, 6)


@pytest.mark.full
def test_destroyed_site_with_100_groups_is_replaced():
    with Pool(4, zones=TWO_ZONES, size="768MiB", memory="128MiB", segment="2MiB") as c:
        destroy_a_site(c, 100)


def test_groups_are_spread_and_refusals_name_each_site():
    with Pool(3, zones={"east": "one", "west": "one", "north": "two"}) as c:
        placed = [c.add(f"g{i}", "--copies", "2") for i in range(4)]
        expect("each group has a copy in each zone", all("north" in sites for sites in placed), placed)
        expect("the others are spread", {"east", "west"} <= {s for sites in placed for s in sites}, placed)
        reply = ask_for_placement(c, place_copies=2)
        pairs = [pair for site in ("east", "west") for pair in ((site, "north"), ("north", site))]
        expect("a program can ask for a placement",
               any(reply.endswith(encode("ClusterReply", {"primary": a, "peer": b})) for a, b in pairs), reply)
        reply = ask_for_placement(c, place_copies=1, place_bytes=1 << 40)
        expect("it can state the size", reply.count(b"free of the 1 TiB needed") == 3, reply)
        again = c.ctl("west", "group", "create", "g0", "--copies", "2")
        expect("a creation can be repeated", (again["primary"], again["peer"]) == c.sites_of("g0"), again)
        c.refuses("east", "group set g0 --copies 1", "group", "create", "g0", "--copies", "1")
        c.refuses(placed[0][0], "the cluster chooses them", "group", "set", "g0", "--remove", placed[0][1])
        alone = c.add("alone", "--copies", "1")
        expect("one copy has no peer", alone[1] is None, alone)
        rc, doc = c.run("east", "site", "safe-to-stop", alone[0])
        blocking = [g["name"] for g in doc["groups"] if g["blocked"]]
        expect("the only copy blocks a stop", rc == 1 and blocking == ["alone"], doc)
        c.at_primary("alone", "group", "delete", "alone", "--purge", "--force")
        c.settled()
        wait_for("north can be stopped", 60, lambda: c.run("north", "site", "safe-to-stop")[0] == 0)
        c.stop("north")
        wait_for("east sees that north is down", 60,
                 lambda: c.ctl("east", "status", "--cluster")["sites"][2]["state"] == "down")
        rc, doc = c.run("east", "group", "create", "late", "--copies", "2")
        reasons = ("holds another copy", "is in zone one", "north is unreachable")
        expect("a refusal names each site", rc == 1 and all(text in doc["error"]["message"] for text in reasons), doc)
        rc, doc = c.run("east", "site", "safe-to-stop")
        expect("a second site cannot be stopped", rc != 0 and doc["loses_quorum"], doc)
        primary = wait_for("g0 is served", 60, lambda: next(
            (s for s in ("east", "west") if serves(c.group(s, "g0"))), None))
        c.wait_reason(primary, "g0", "will be replaced in")
        c.ctl(primary, "group", "set", "g0", "--rebuild-after", "1s")
        c.wait_reason(primary, "g0", "is in zone one")
        expect("explain says why", "is in zone one" in " ".join(c.ctl(primary, "explain", "g0")["next"]))
        expect("a metric shows it", 'twinshore_group_relocation{group="g0",state="blocked"} 1' in c.metrics(primary))
        c.ctl(primary, "group", "move", "g0", "--to", "west" if primary == "east" else "east", "--wait")
        c.wait_reason(primary, "g0", "not zone-redundant")
        c.resume("north")
        c.wait_released("north", "g0")
        c.settled()


def test_a_stop_is_not_approved_while_all_copies_of_a_group_are_down():
    with Pool(4) as c:
        c.ctl("east", "group", "create", "g", "--sync", "west")
        c.ctl("east", "wait", "g", "--for", "in-sync")
        wait_for("east can be stopped", 60, lambda: c.run("north", "site", "safe-to-stop", "east")[0] == 0)
        c.kill("east")
        c.kill("west")

        def refusal():
            rc, doc = c.run("north", "site", "safe-to-stop", "east")
            expect("it fails with the status of a refusal", rc == 1, doc)
            return "north reaches no in-sync site of group g" in doc["error"]["message"]
        wait_for("the answer names the group", 60, refusal)


def test_moves_keep_two_copies_under_load():
    with Pool(3, timers=PATIENT) as c:
        c.add("pg", "--sync", "west")
        c.add("single", "--copies", "off")
        c.snapshot("east", "early")
        writers = [AttachedWriter(c, group) for group in ("pg", "single")]
        plan = c.ctl("north", "group", "move", "pg", "--dry-run")["groups"][0]
        expect("a dry run names the sites", (plan["from"], plan["to"]) == ("west", "north"), plan)
        expect("a dry run changes nothing", c.placement()["pg"]["move"] is None)
        c.refuses("east", "holds another copy", "group", "move", "pg", "--to", "east")
        before = len(c.events("east", "pg"))
        c.ctl("north", "group", "move", "pg", "--wait", timeout=120)
        alone = [e for e in c.events("east", "pg")[before:] if e["kind"] == "isr" and e["to"] != "2"]
        expect("the in-sync set always has two sites", not alone and c.sites_of("pg") == ("east", "north"), alone)
        expect("the snapshot has moved too", "early" in c.snapshots("north"))
        c.wait_released("west", "pg")
        c.ctl("west", "group", "move", "pg", "--from", "east", "--to", "west", "--wait", timeout=120)
        c.ctl("west", "group", "move", "single", "--to", "north", "--wait", timeout=120)
        sites = c.sites_of("pg"), c.sites_of("single")
        expect("primaries move too", sites == (("north", "west"), ("north", None)), sites)
        c.wait_released("east", "pg", "single")
        for w in writers:
            w.finish()
        writers[1].verify()
        verify_at_both_sites(c, writers[0])


@pytest.mark.full
def test_move_survives_a_restart_and_can_be_cancelled():
    with Pool(3) as c:
        c.add("pg", "--sync", "west", "--bandwidth", "16KiB/s")
        c.do_io("east", "write -P 7 0 4M")
        c.ctl("west", "group", "move", "pg", "--to", "north")
        c.wait_reason("east", "pg", "the move from west to north is in progress")
        wait_for("an event tells the copying", 60, lambda: "copying" in [e["to"] for e in c.events("east", "pg")])
        c.refuses("east", "a move is in progress", "group", "set", "pg", "--remove", "west")
        c.ctl("west", "group", "move", "pg", "--cancel")
        expect("the group is where it was", c.settled()["pg"]["peer"] == "west")
        c.wait_released("north", "pg")
        c.ctl("west", "group", "move", "pg", "--to", "north")
        c.wait_reason("east", "pg", "is in progress")
        c.kill("east")
        c.resume("east")
        wait_for("the limit is lifted", 60,
                 lambda: any(c.run(s, "group", "set", "pg", "--bandwidth", "off")[0] == 0 for s in c.sites))
        c.settled(without=["west"])
        expect("the move completes", set(c.sites_of("pg")) == {"east", "north"})
        wait_for("the data is there", 60, lambda: c.try_io(c.sites_of("pg")[0], "read -P 7 0 4M"))


@pytest.mark.full
def test_replica_with_unique_writes_is_kept():
    with Pool(3) as c:
        c.add("pg", "--sync", "west", "--rebuild-after", "2s")
        c.stop("west")
        c.wait_state("east", "degraded")
        c.do_io("east", "write -P 1 0 64k")
        c.stop("east")
        c.resume("west")
        force = ("failover", "pg", "--to", "west", "--accept-loss", "unknown", "--fenced", "east")
        wait_for("west is forced", 60, lambda: c.run("west", *force)[0] == 0)
        c.ctl("west", "group", "set", "pg", "--copies", "2")
        expect("the copy is rebuilt", c.settled()["pg"]["peer"] == "north")
        c.resume("east")
        c.wait_reason("east", "pg", "may have acknowledged writes that the primary lacks")
        c.at_primary("pg", "group", "set", "pg", "--async", "east")
        branch = wait_for("east saves its writes as a branch", 60, lambda: c.branches("east"))[0]
        c.at_primary("pg", "group", "set", "pg", "--remove", "east")
        c.at_primary("pg", "group", "set", "pg", "--rebuild-after", "off")
        c.ctl("west", "group", "move", "pg", "--from", "north", "--to", "east", "--wait", timeout=120)
        c.wait_released("north", "pg")
        c.ctl("west", "group", "move", "pg", "--from", "east", "--to", "north", "--wait", timeout=120)
        c.wait_reason("east", "pg", "it has a branch")
        c.do_io("east", "read -P 1 0 64k", volume=f"pg/db@{branch}")
        c.ctl("east", "group", "delete", "pg", "--purge", "--force")
        c.wait_released("east", "pg")


@pytest.mark.full
def test_zone_is_applied_by_a_reload():
    with Pool(3) as c:
        c.add("pg", "--copies", "2", "--sync", "west")
        for site in ("east", "west"):
            c.zones[site] = "one"
            c.reload(site)
        c.wait_reason("east", "pg", "not zone-redundant")
        c.ctl("east", "group", "move", "pg", "--wait", timeout=120)
        expect("the move ends that", not c.settled()["pg"]["same_zone"])


@pytest.mark.full
def test_copy_on_a_full_store_is_rebuilt():
    with Pool(3, size="256MiB", sizes={"west": "64MiB"}) as c:
        c.add("pg", "--sync", "west", "--copies", "2", "--rebuild-after", "20s")  # longer than west's retries
        c.ctl("east", "volume", "resize", "pg/db", "--size", "96MiB")
        c.do_io("east", *[f"write -P {i + 1} {8 * i}M 8M" for i in range(10)])
        c.settled(without=["west"])
        c.wait_released("west", "pg")
        wait_for("west has freed the space, which is still too little", 60,
                 lambda: "free of the" in c.run("east", "group", "move", "pg", "--dry-run")[1]["error"]["message"])
        c.ctl("east", "switchover", "pg", "--to", "north")
        c.do_io("north", *[f"read -P {i + 1} {8 * i}M 8M" for i in range(10)])


@pytest.mark.full
def test_sites_with_several_stores_are_drained_in_turn():
    with Pool(3, stores={site: ["a", "b"] for site in ("east", "west", "north")}) as c:
        for i in range(4):
            c.add(f"g{i}", "--copies", "2" if i else "1")
        writers = [AttachedWriter(c, group) for group in ("g0", "g1")]
        for site in c.sites:
            c.ctl(site, "site", "drain", "--wait", timeout=180)
            c.wait_released(site, *c.settled(without=[site]))
            c.ctl(site, "site", "drain", "--cancel")
        for w in writers:
            w.finish()
            w.verify()


@pytest.mark.full
def test_maintenance_drain_and_rebalance():
    with Pool(3) as c:
        for i in range(4):
            c.add(f"g{i}", "--copies", "2")
        c.add("quick", *QUICK, "--primary", "west")
        c.add("named", "--sync", "east", at="west")
        writer = AttachedWriter(c, "quick")
        c.refuses("east", "this site is east", "site", "maintenance", "west", "--for", "1h")
        c.ctl("west", "site", "maintenance", "--for", "1h", "--wait", timeout=120)
        primary = c.sites_of("quick")[0]
        expect("west has no primaries", all(g["primary"] != "west" for g in c.placement().values()))
        c.stop("west")
        c.wait_reason(primary, "quick", "waiting for the maintenance of west")
        c.resume("west")
        c.settled()
        mode = c.ctl("west", "status", "--cluster")["sites"][1]["mode"]
        expect("the mode survives a restart", mode == "maintenance" and c.sites_of("quick")[1] == "west", mode)
        rc, doc = c.run("west", "site", "drain", "--wait")
        expect("a named group blocks the drain", rc == 1 and [g["name"] for g in doc["groups"]] == ["named"]
               and "group move named --from west" in doc["groups"][0]["note"], doc)
        c.ctl("west", "group", "move", "--all", "--from", "west", "--wait", timeout=120)
        c.ctl("west", "site", "drain", "--wait")
        c.wait_released("west", *c.settled(without=["west"]))
        c.refuses("east", "west is being drained", "group", "move", "g0", "--to", "west")
        for options in (("--for", "1s"), ("--cancel",)):
            c.refuses("west", "is being drained", "site", "maintenance", *options)
        c.ctl("west", "site", "drain", "--cancel")
        wait_for("there is something to balance", 60, lambda: c.ctl("east", "rebalance", "--dry-run")["groups"])
        wait_for("the sites are balanced", 120, lambda: not c.ctl("east", "rebalance", "--wait", timeout=99)["groups"])
        counts = collections.Counter(site for g in c.settled().values() for site in (g["primary"], g["peer"]))
        expect("each site has four replicas", set(counts.values()) == {4}, counts)
        writer.finish()
        writer.verify()
