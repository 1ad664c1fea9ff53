# SPDX-License-Identifier: Apache-2.0
"""Damage is never forgotten, and a damaged copy never outranks a good one."""
import json
import mmap
import struct

import nbd
import pytest

from cases import Sites
from cluster import Failed, wait_for
from positions import wait_destaged
from scenes import expect

BLOCK = 4096
LEAF = b"TPG1" + struct.pack("<H", 7)


def blocks(verb, first, last):
    return [f"{verb} -P {i} {i * BLOCK} 4k" for i in range(first, last + 1)]


def corrupt(c, site, wanted):
    """Overwrite every block of the store for which wanted(that block and the next) holds."""
    with open(c.path(site, "store"), "r+b") as f, mmap.mmap(f.fileno(), 0) as store:
        places = [at for at in range(0, len(store), BLOCK) if wanted(store[at:at + 2 * BLOCK])]
        for at in places:
            store[at:at + BLOCK] = b"\xee" * BLOCK
        store.flush()
    expect("something was corrupted", places)


def crash_with_corrupt_journal(c, *sites):
    """Write blocks 1 to 100, kill the sites, and destroy the header of write 51 at east."""
    for _ in range(10):  # again if the journal was destaged before the kill
        before = c.group("east")["head_lsn"]
        c.do_io("east", *blocks("write -f", 1, 100))
        for site in sites:
            c.freeze(site)
        for site in sites:
            c.kill(site)
        if c.run("east", "store", "inspect", c.path("east", "store"), "journal")[1]["journal"][0]["fold"] <= before:
            corrupt(c, "east", lambda pair: pair[BLOCK:] == bytes([51]) * BLOCK and len(set(pair[:BLOCK])) > 1)
            return
        for site in sites:
            c.start(site)
        if len(sites) > 1:
            c.ctl(c.in_sync(), "switchover", "pg", "--to", "east")
        c.wait_serving("east")
        c.do_io("east", "write -z 0 1M")
    raise Failed("the journal was always destaged before the kill")


def stays_blocked(c):
    for _ in range(2):
        c.start("east")
        expect("status names the cause", "corrupt" in c.wait_state("east", "blocked", 20)["reason"])
        c.ctl("east", "scrub")  # writes a checkpoint
        c.refuses("east", "--accept-loss unknown", "failover", "pg", "--to", "east")
        c.stop("east")
        c.run("east", "store", "check", c.path("east", "store"), "--repair")
        expect("the check still finds it", not c.checks_clean("east"))
    c.start("east")
    c.wait_state("east", "blocked")


def test_good_peer_takes_over_from_a_corrupt_journal():
    with Sites(stores=1) as c:
        c.create("8MiB")
        crash_with_corrupt_journal(c, "east", "west")
        stays_blocked(c)
        c.start("west")
        expect("the good copy is primary", c.in_sync() == "west")
        c.ctl("west", "switchover", "pg", "--to", "east")
        c.do_io("east", *blocks("read", 1, 100))
        c.stop("east")
        expect("the store is repaired", c.checks_clean("east"))


def accept_loss(c):
    c.ctl("east", *c.ctl("east", "explain", "pg")["advice"][-1].split("'")[1].split()[1:])
    c.ctl("east", "volume", "readmit", "pg/db")  # the loss has displaced its writer
    c.do_io("east", *blocks("read", 1, 50), *blocks("write", 101, 110))
    c.kill("east")
    c.start("east")
    c.wait_serving("east")
    c.do_io("east", *blocks("read", 1, 50), *blocks("read", 101, 110), f"read -P 0 {51 * BLOCK} {50 * BLOCK}")


def test_only_copy_serves_after_the_loss_is_accepted():
    with Sites(south="pair", stores=1) as c:
        c.create_local()
        crash_with_corrupt_journal(c, "east")
        stays_blocked(c)
        accept_loss(c)
        c.stop("east")
        expect("the store is consistent", c.checks_clean("east"))


def test_late_peer_keeps_the_discarded_writes_as_a_branch():
    with Sites(stores=1) as c:
        c.create("8MiB")
        crash_with_corrupt_journal(c, "east", "west")
        c.start("east")
        c.wait_state("east", "blocked", 20)
        accept_loss(c)
        c.start("west")
        c.in_sync()
        c.do_io("west", *blocks("read", 1, 100), volume=f"pg/db@{c.branches('west')[0]}")
        c.ctl("east", "verify", "pg")


def lose_snapshot_page(c, site):
    """Snapshots one and two share the second leaf of the map; destroy both copies of it at the site."""
    c.create("8MiB")
    c.do_io("east", "write -P 1 0 4M")
    c.snapshot("east", "one")
    c.do_io("east", "write -P 2 0 4k")
    c.snapshot("east", "two")
    c.do_io("east", "discard 2M 2M")
    c.ctl("east", "verify", "pg")
    c.stop(site)
    corrupt(c, site, lambda page: page.startswith(LEAF) and struct.unpack_from("<Q", page, 48) == (1,))
    c.start(site)
    c.ctl(c.in_sync(), "switchover", "pg", "--to", "east")


def wait_repaired(c, site):
    for name in ("one", "two"):
        wait_for(f"{name} is readable", 30, lambda: c.try_io(site, "read -P 1 1M 3M", volume=f"pg/db@{name}"))
    c.ctl(c.in_sync(), "verify", "pg")
    wait_for("a scrub finds nothing", 30, lambda: c.run(site, "scrub")[0] == 0)


def test_scrub_gets_a_lost_snapshot_page_replaced():
    with Sites(stores=1) as c:
        lose_snapshot_page(c, "west")
        expect("the scrub finds it", c.run("west", "scrub")[1]["bad"] > 0)
        wait_for("both are copied without a reader asking", 30, lambda: c.run("east", "verify", "pg")[0] == 0)
        wait_repaired(c, "west")


def test_primary_remembers_a_lost_page_until_its_peer_returns():
    with Sites(stores=1) as c:
        lose_snapshot_page(c, "east")
        c.stop("west")
        expect("the scrub fails", c.run("east", "scrub")[0] == 1)
        c.restart("east")
        c.wait_serving("east")
        expect("verify reports it", c.run("east", "verify", "pg")[1]["sites"][0]["state"] == "damaged")
        c.refuses("east", "corrupt", "rollback", "pg@two")
        c.start("west")
        wait_repaired(c, "east")


def test_store_is_clean_after_a_lost_page_was_replaced():
    with Sites(stores=1) as c:
        c.create("8MiB")
        c.do_io("east", "write -P 1 0 4M")
        c.ctl("east", "verify", "pg")
        c.stop("west")
        corrupt(c, "west", lambda page: page.startswith(LEAF) and struct.unpack_from("<Q", page, 48) == (1,))
        c.start("west")
        c.in_sync()
        wait_for("west is rebuilt", 60, lambda: c.run("west", "scrub")[0] == 0)
        with open(c.path("west", "log"), encoding="utf-8") as log:
            wait_for("the old map is freed", 60, lambda: "a map page of deleted data" in log.read())
        c.stop("west")
        c.start("west")
        c.in_sync()
        c.stop("west")
        check = [c.bin("twinshore"), "--json", "store", "check", c.path("west", "store")]
        report = json.loads(c.sh(check))
        expect("the space below the page is not an error",
               report["bad"] == 0 and report["reclaimable_bytes"] == 2 << 20, report)
        c.sh(check + ["--repair"])
        expect("a repair frees it", json.loads(c.sh(check))["reclaimable_bytes"] == 0)


def lose_leaf(c, site, leaf):
    corrupt(c, site, lambda page: page.startswith(LEAF) and struct.unpack_from("<Q", page, 48) == (leaf,))


def destroy_leaf(c, site, leaf):
    c.stop(site)
    lose_leaf(c, site, leaf)
    c.start(site)


def lose_live_page(c, site, leaf):
    destroy_leaf(c, site, leaf)
    c.ctl(c.in_sync(), "switchover", "pg", "--to", "east")
    c.in_sync()


def test_primary_with_a_lost_page_hands_over_and_is_copied_again():
    with Sites(stores=1) as c:
        c.create("8MiB")
        c.do_io("east", "write -P 1 0 6M")
        c.ctl("east", "verify", "pg")
        lose_live_page(c, "east", 1)
        c.run("east", "scrub")
        c.wait_serving("west")
        wait_for("east is repaired", 60, lambda: c.status("east")["store"]["repairs"] == 0)
        c.ctl(c.in_sync(), "switchover", "pg", "--to", "east")
        c.stop("west")
        c.do_io("east", "read -P 1 0 6M")


def test_two_damaged_replicas_keep_what_each_can_read():
    with Sites(stores=1) as c:
        c.create("8MiB")
        c.do_io("east", "write -P 1 0 6M")
        c.ctl("east", "verify", "pg")
        lose_live_page(c, "east", 1)
        lose_live_page(c, "west", 2)
        for site in c.sites:
            c.run(site, "scrub")
        for site, offset in ("east", 2 << 20), ("west", 4 << 20):
            wait_for(f"{site} cannot be repaired", 60,
                     lambda: "no other site has a good copy" in c.status(site)["store"]["repair_obstacle"])
            assert [(r["offset"], r["bytes"]) for r in c.group(site)["unreadable"]] == [(offset, 2 << 20)]
            wait_for(f"{site} is needed", 30, lambda: "has lost data" in str(c.run(site, "site", "safe-to-stop", site)))
        for site, offset in ("east", "4M"), ("west", "2M"):
            wait_for(f"{site} is the primary", 60,
                     lambda: c.run(c.in_sync(), "switchover", "pg", "--to", site)[0] == 0)
            c.do_io(site, "read -P 1 0 2M", f"read -P 1 {offset} 2M")


def obstacle(c, site):
    return c.status(site)["store"]["repair_obstacle"]


@pytest.mark.parametrize("peer", ["outdated", "empty"])
def test_primary_with_a_lost_page_resyncs_its_peer(peer):
    with Sites(stores=1) as c:
        if peer == "empty":
            c.create_local("16MiB")
        else:
            c.create("16MiB")
        c.do_io("east", "write -P 1 0 6M")
        if peer == "outdated":
            c.ctl("east", "verify", "pg")
        c.stop("west")
        c.do_io("east", "write -P 2 2044k 8k", *["write -P 9 8M 4M"] * 25)
        c.snapshot("east", "destaged")
        c.ctl("east", "scrub")
        c.ctl("east", "snapshot", "delete", "pg@destaged")
        destroy_leaf(c, "east", 1)
        c.wait_serving("east")
        c.do_io("east", *["write -P 9 8M 4M"] * 10)
        c.start("west")
        if peer == "empty":
            c.ctl("east", "group", "set", "pg", "--sync", "west")
        c.wait_serving("west", seconds=60)
        c.do_io("west", "read -P 1 0 2044k", "read -P 2 2044k 4k", "read -P 1 4M 2M", "read -P 9 8M 4M")
        for offset in "2M", "3M":
            assert not c.try_io("west", f"read {offset} 4k"), "neither zeroes nor older data are served"
        assert [(r["offset"], r["bytes"]) for r in c.group("west")["unreadable"]] == [(2 << 20, 2 << 20)]
        assert len(c.branches("west")) == (peer == "outdated")
        for branch in c.branches("west"):
            c.do_io("west", "read -P 1 0 6M", volume=f"pg/db@{branch}")
        c.do_io("west", "write -P 3 2M 2M")
        wait_for("east is repaired", 60, lambda: not [r for r in c.group("east")["unreadable"] if not r["snapshot"]])
        c.ctl(c.in_sync(), "switchover", "pg", "--to", "east")
        c.do_io("east", "read -P 3 2M 2M", "read -P 1 4M 2M")


def test_a_lost_page_is_not_copied_while_an_in_sync_peer_has_it():
    with Sites(south="distant", stores=1) as c:
        c.create("8MiB")
        c.do_io("east", "write -P 1 0 6M")
        c.ctl("east", "verify", "pg")
        lose_live_page(c, "east", 1)
        client = nbd.NBD()  # would not follow, so east stays the primary
        client.connect_uri(c.uri("east"))
        c.ctl("east", "group", "set", "pg", "--async", "south")
        wait_for("the copy keeps failing", 30, lambda: c.log("east").count("replication to south failed") >= 8)
        client.shutdown()
        c.wait_serving("west")
        wait_for("all sites agree", 90, lambda: c.run("west", "verify", "pg")[0] == 0)


def test_only_an_asynchronous_site_has_the_lost_page():
    with Sites(south="pair", stores=1) as c:
        c.create_local()
        c.ctl("east", "group", "set", "pg", "--async", "south")
        c.do_io("east", "write -P 1 0 6M")
        wait_for("south has the data", 30, lambda: c.run("east", "verify", "pg")[0] == 0)
        destroy_leaf(c, "east", 1)
        c.wait_serving("east")
        c.run("east", "scrub")
        assert "twinshore switchover" in obstacle(c, "east")
        wait_for("it switches over", 30, lambda: c.run("east", "switchover", "pg", "--to", "south")[0] == 0)
        c.do_io("south", "read -P 1 0 6M")
        wait_for("east is repaired", 60, lambda: c.status("east")["store"]["repairs"] == 0)


def test_deleting_a_volume_with_a_write_to_a_lost_page_resumes_destaging():
    with Sites(south="pair", stores=1) as c:
        c.create_local()
        c.ctl("east", "volume", "create", "pg/other", "--size", "2MiB")
        c.do_io("east", "write -P 1 0 6M")
        wait_destaged(c, "east")
        destroy_leaf(c, "east", 1)
        c.wait_serving("east")
        c.do_io("east", "write -P 2 2044k 8k", "write -P 2 2560k 128k", "write -P 2 4M 4k")
        c.snapshot("east", "stalled")
        c.ctl("east", "volume", "delete", "pg/db")
        c.do_io("east", *["write -P 3 0 2M"] * 20, volume="pg/other")
        c.do_io("east", "read -P 2 2044k 4k", "read -P 2 4M 4k", "read -P 1 5M 1M", volume="pg/db@stalled")
        assert not c.try_io("east", "read 2M 4k", volume="pg/db@stalled"), "the snapshot shows no older data"
        c.ctl("east", "snapshot", "delete", "pg@stalled")
        c.ctl("east", "deleted", "purge", "pg/db")
        wait_for("nothing is damaged", 30, lambda: c.status("east")["store"]["repairs"] == 0)
        c.stop("east")
        assert c.checks_clean("east")


def test_a_repair_that_cannot_fit_waits_in_sync_for_space():
    with Sites(stores=1) as c:
        c.create("64MiB")
        c.do_io("east", "write -P 1 0 16M", "write -P 1 16M 12M")
        c.ctl("east", "verify", "pg")
        lose_live_page(c, "west", 1)
        c.run("west", "scrub")
        wait_for("west names the obstacle", 5, lambda: "does not fit" in obstacle(c, "west"))
        assert c.group("east")["state"] == "in-sync"
        c.ctl("west", "store", "grow", "--size", "128MiB")
        wait_for("west is repaired", 60, lambda: c.status("west")["store"]["repairs"] == 0)
