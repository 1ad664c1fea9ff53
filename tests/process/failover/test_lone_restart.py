# SPDX-License-Identifier: Apache-2.0
"""A site that restarts without its peer may lack writes and not know it.

By default it serves alone only if its journal watermark shows that it has them all. If a limited wait makes it
serve without them, the peer never discards those writes.
"""
import base64
import itertools
import os
import re
import shutil
import signal
import socket
import struct
from concurrent.futures import ThreadPoolExecutor

import pytest

from advice import follow
from cases import Sites
from cluster import wait_for
from stores.test_damage import BLOCK, corrupt
from failover.test_duplicate import VIEW_FILES, Duplicates
from etcd import EtcdCluster
from positions import wait_destaged
from scenes import expect

PATTERN = 77
WRITTEN = f"read -P {PATTERN} 0 4k"
OTHER = {"east": "west", "west": "east"}
LIMITED = "default, peer_wait_reboot: 1s"


class EtcdSites(Sites, EtcdCluster):
    pass


def write_and_crash(c):
    """Kill the sites within microseconds of an acknowledgement, long before a checkpoint records it."""
    with socket.socket(socket.AF_UNIX) as s, s.makefile("rb") as replies:
        s.settimeout(60)
        s.connect(c.path("east", "nbd"))
        replies.read(18)
        s.sendall(struct.pack(">I8sII5s", 3, b"IHAVEOPT", 1, 5, b"pg/db"))
        replies.read(10)
        s.sendall(struct.pack(">IHHQQI", 0x25609513, 1, 1, 1, 0, BLOCK) + bytes([PATTERN]) * BLOCK)
        reply = replies.read(16)
        for site in c.procs.keys() & c.sites:
            c.procs[site].send_signal(signal.SIGKILL)
    expect("the write is acknowledged", reply[4:8] == bytes(4), reply)
    for site in c.sites:
        c.kill(site)


def corrupt_last_write(c, site):
    write_and_crash(c)
    corrupt(c, site, lambda pair: pair[:BLOCK] == bytes([PATTERN]) * BLOCK)


def restore_recent_copy(c, site):
    Duplicates(c).copy_live_store(site, c.path(site, "copy"))
    write_and_crash(c)
    os.replace(c.path(site, "copy"), c.path(site, "store"))


def start_alone(c, site):
    """The group's status, once the site has stopped or has found its peer unreachable."""
    def verdict():
        g = c.group(site)
        return g if g and (g["role"] == "primary" or g["state"] == "blocked" or "peer_wait" in g["reason"]) else None
    c.start(site)
    g = wait_for("a verdict", 60, verdict)
    expect("it does not serve", g["role"] != "primary", g)
    return g


def never_serves_without_the_write(cluster, site, lose, reboot):
    """With default settings. Restarting the daemon must not remove the evidence or the doubt."""
    with cluster() as c:
        c.create("8MiB")
        lose(c, site)
        if reboot:
            c.reboot(site)
        for _ in range(2):
            g = start_alone(c, site)
            if lose is corrupt_last_write and "discarding the last journal record" not in Duplicates(c).log(site):
                break  # a checkpoint had noted the write, so it is repaired from the peer
            expect("status names the cause", g["state"] == "blocked" or reboot and "peer_wait_reboot" in g["reason"], g)
            c.refuses(site, "--accept-loss", "failover", "pg", "--to", site)
            c.kill(site)
        for member in c.sites:
            c.kill(member)
            c.start(member)
        c.do_io(c.in_sync(), WRITTEN)
        expect("nothing was set aside", not c.branches(OTHER[site]))


def test_loss_while_the_daemon_is_down_is_detected():
    never_serves_without_the_write(Sites, "east", corrupt_last_write, reboot=False)
    never_serves_without_the_write(EtcdSites, "west", restore_recent_copy, reboot=False)


def test_rebooted_site_waits_for_its_peer():
    never_serves_without_the_write(Sites, "west", corrupt_last_write, reboot=True)
    never_serves_without_the_write(EtcdSites, "east", restore_recent_copy, reboot=True)


@pytest.mark.full
def test_every_kind_of_loss_at_either_site():
    for case in itertools.product((Sites, EtcdSites), OTHER, (corrupt_last_write, restore_recent_copy), (False, True)):
        never_serves_without_the_write(*case)


def test_copy_from_before_the_group_does_not_recreate_it():
    """To its creator, the group looks as if it had never been opened."""
    for degraded in (False, True):
        with EtcdSites(stores=1) as c:
            Duplicates(c).copy_live_store("east", c.path("east", "copy"))
            c.create("8MiB")
            if degraded:
                c.stop("west")
                c.wait_state("east", "degraded")
            write_and_crash(c)
            if not degraded:
                c.reboot("east")
            os.replace(c.path("east", "store"), c.path("east", "original"))
            os.replace(c.path("east", "copy"), c.path("east", "store"))
            start_alone(c, "east")
            c.refuses("east", "--accept-loss", "failover", "pg", "--to", "east")
            if degraded:
                c.kill("east")
                os.replace(c.path("east", "original"), c.path("east", "store"))
                c.start("east")
            c.start("west")
            c.do_io(c.in_sync(), WRITTEN)


def test_demoted_group_needs_the_same_consent():
    for site in OTHER:
        with Sites(stores=1) as c:
            c.create("8MiB")
            c.do_io("east", f"write -P {PATTERN} 0 4k")
            c.ctl("east", "demote", "pg")
            c.kill("witness")  # so that neither site takes over from the other
            for member in c.sites:
                c.reboot(member)
            c.start("witness")
            c.start(site)
            wait_for("the group is known", 60, lambda: (c.group(site) or {}).get("demoted"))
            c.refuses(site, f"failover pg --to {site}", "promote", "pg")
            c.refuses(site, "--accept-loss", "failover", "pg", "--to", site)
            c.ctl(site, "failover", "pg", "--to", site, "--accept-loss", "unknown")
            c.do_io(site, WRITTEN, "write -P 2 4k 4k")


def test_restarted_daemon_serves_alone():
    with Sites(stores={"west": ["spare", "store"]}) as c:
        c.create("8MiB")
        write_and_crash(c)
        c.start("west")
        c.wait_serving("west", seconds=60)
        c.do_io("west", WRITTEN)


def test_only_copy_stops_until_its_loss_is_accepted():
    """etcd notes no positions, so only the watermark shows this loss."""
    with EtcdSites(stores=1) as c:
        c.create("8MiB")
        c.stop("west")
        c.wait_state("east", "degraded")
        restore_recent_copy(c, "east")
        expect("status names the cause", "lacks at least" in start_alone(c, "east")["reason"])
        follow(c, "east", "store-stale", "failover")
        c.restart("east")
        c.wait_serving("east")
        c.do_io("east", "read -P 0 0 4k")


def wait_reason(c, site, text):
    return wait_for(f"status at {site} says: {text}", 60,
                    lambda: (g := c.group(site)) and text in g["reason"] and g)


def advised_commands(c, site):
    advice = " ".join(c.run(site, "explain", "pg")[1]["advice"])
    return [text.split() for text in re.findall(r"'twinshore (failover [^']*)'", advice)]


def test_empty_peer_confirms_nothing():
    with Sites(stores=1) as c:
        c.create("8MiB")
        generation = c.group("east")["content_generation"]
        write_and_crash(c)
        os.unlink(c.path("west", "store"))
        c.format_store(c.path("west", "store"), c.size)
        for member in c.sites:
            c.reboot(member)
            c.start(member)
        wait_reason(c, "east", "west has an empty or stale store")
        c.refuses("east", "--accept-loss", *advised_commands(c, "east")[0])
        expect("a refusal is not recorded as a takeover", "to take over" not in str(c.ctl("east", "events")))
        c.ctl("east", "failover", "pg", "--to", "east", "--accept-loss", "unknown")
        c.do_io(c.in_sync(), WRITTEN)
        expect("clients must attach again", c.group("east")["content_generation"] > generation)


def test_replaced_store_of_the_only_in_sync_site_blocks_the_group():
    for way_out in range(2):
        with Sites(stores=1) as c:
            c.create("8MiB")
            c.do_io("east", "write -P 1 0 4k")
            c.stop("west")
            c.wait_state("east", "degraded")
            c.do_io("east", "write -P 2 0 4k")
            c.stop("east")
            shutil.copy(c.path("east", "store"), c.path("east", "copy"))
            c.start("east")
            Duplicates(c).write("east", 3)
            c.kill("east")
            os.replace(c.path("east", "copy"), c.path("east", "store"))
            c.start("east")
            expect("it finds the store stale", c.procs["east"].wait_exit(60) == 1)
            for site in c.sites:
                c.start(site)
            for site in c.sites:
                g = wait_reason(c, site, "east, has an empty or stale store")
                expect("the group is blocked", g["state"] == "blocked", g)
            c.refuses("east", "stop west", "failover", "pg", "--to", "east")
            command = advised_commands(c, "east")[way_out]
            site = command[3]
            if site == "east":
                c.stop("west")
                wait_for("east has lost west", 60, lambda: c.group("east")["peers"][0]["state"] == "down")
            c.refuses(site, "--accept-loss", *command)
            c.ctl(site, *command, "--accept-loss", "unknown", "--fenced", OTHER[site])
            for member in c.sites:
                c.kill(member)
                c.start(member)
            c.do_io(c.in_sync(), f"read -P {1 + way_out} 0 4k")


def write_survives(c, first):
    """A checkpoint or the quorum may have noted the write after all. The group then stops instead of branching."""
    second = OTHER[first]

    def group(site):
        return c.group(site) or {"role": "", "state": ""}

    c.reboot(first)
    c.start(first)
    wait_for("a verdict", 60, lambda: group(first)["role"] == "primary" or group(first)["state"] == "blocked")
    c.start(second)
    wait_for("the peer's verdict", 60, lambda: group(second)["state"] in ("in-sync", "failed"))
    asked = group(second)["state"] == "failed"
    if asked:
        follow(c, second, "diverged", "resync")
    if c.try_io(c.in_sync(), WRITTEN):
        return
    expect("the peer has a branch", c.branches(second))
    expect("it does not expire unless an operator caused it", asked or c.branches(second)[0].endswith("-keep"))
    c.do_io(second, WRITTEN, volume=f"pg/db@{c.branches(second)[0]}")
    expect("status keeps naming it", asked or c.branches(second)[0] in c.group(second)["reason"], c.group(second))
    expect("it reports the loss", any(e["kind"] == "loss" for e in c.ctl(second, "events")["events"]))
    if not asked:
        follow(c, second, "branch-kept", "snapshot delete")


def last_write_is_corrupt(site):
    with Sites(timers=LIMITED, stores=1) as c:
        c.create("8MiB")
        corrupt_last_write(c, site)
        write_survives(c, site)


def store_is_a_copy(cluster, site):
    with cluster(timers=LIMITED) as c:
        c.create("8MiB")
        restore_recent_copy(c, site)
        write_survives(c, site)


def test_last_write_is_corrupt_at_the_primary():
    last_write_is_corrupt("east")


def test_last_write_is_corrupt_at_the_secondary():
    last_write_is_corrupt("west")


def test_copy_of_the_primary_starts_alone():
    store_is_a_copy(Sites, "east")


def test_copy_of_the_secondary_starts_alone_under_etcd():
    store_is_a_copy(EtcdSites, "west")


@pytest.mark.full
def test_a_peer_that_has_destaged_the_write_stops_until_it_is_resynced():
    with EtcdSites(timers=LIMITED, stores=1) as c:
        c.create("8MiB")
        Duplicates(c).clone("east")
        c.do_io("east", f"write -P {PATTERN} 0 4k")
        wait_destaged(c, "west")
        write_and_crash(c)
        for name in ("store", "store.taken"):  # the registry notes positions too
            os.replace(c.path("copy", name), c.path("east", name))
        c.reboot("east")
        c.start("east")
        c.wait_serving("east")
        c.start("west")
        follow(c, "west", "diverged", "resync")
        c.in_sync()
        c.do_io("west", WRITTEN, volume=f"pg/db@{c.branches('west')[0]}")


def starts_first_and_waits(c, site):
    """Reboot one site without its last write, and return once it has found the other unreachable."""
    c.create("8MiB")
    corrupt_last_write(c, site)
    c.reboot(site)
    start_alone(c, site)


def test_waiting_site_fetches_its_corrupt_last_write():
    for site in OTHER:
        with Sites(timers="default, peer_wait: 10m", stores=1) as c:
            starts_first_and_waits(c, site)
            c.start(OTHER[site])
            c.do_io(c.in_sync(), WRITTEN)
            expect("nothing was set aside", not c.branches(OTHER[site]))


def test_unlimited_wait_ends_only_with_consent():
    with Sites(stores=1) as c:
        starts_first_and_waits(c, "east")
        expect("explain names the way out", "failover pg --to east" in str(c.run("east", "explain", "pg")[1]))
        c.refuses("east", "--accept-loss", "failover", "pg", "--to", "east")
        c.ctl("east", "failover", "pg", "--to", "east", "--accept-loss", "unknown")
        c.start("west")
        c.in_sync()
        if "discarding the last journal record" in Duplicates(c).log("east"):
            c.do_io("west", WRITTEN, volume=f"pg/db@{c.branches('west')[0]}")
        else:  # a checkpoint had noted the write, so it is repaired from the peer
            c.do_io("east", WRITTEN)


def test_unlimited_wait_also_holds_a_complete_store():
    with Sites(timers="default, peer_wait: forever", stores=1) as c:
        c.create("8MiB")
        write_and_crash(c)
        start_alone(c, "east")
        c.timers = LIMITED
        c.write_config("east")
        c.procs["east"].send_signal(signal.SIGHUP)
        wait_for("a reload is not enough", 60, lambda: "restart is needed to apply timers" in Duplicates(c).log("east"))
        c.refuses("east", "--accept-loss", "failover", "pg", "--to", "east")


def test_failover_command_ends_a_limited_wait():
    with Sites(timers="default, peer_wait: 10m", stores=1) as c:
        c.create("8MiB")
        write_and_crash(c)
        c.start("west")
        wait_for("west waits", 60, lambda: "peer_wait" in (c.group("west") or {"reason": ""})["reason"])
        explained = str(c.run("west", "explain", "pg")[1])
        expect("explain gives the time left and the way out",
               re.search(r"from its own disk in (5\d\d|600)\.", explained) and "failover pg --to west" in explained,
               explained)
        c.ctl("west", "failover", "pg", "--to", "west")
        expect("an event records the doubt", "journals were not compared" in str(c.ctl("west", "events")))
        c.do_io("west", WRITTEN)


def lose_etcd(c, primary):
    for i in range(3):
        c.etcd.kill(i)
    wait_for(f"{primary} has lost etcd", 60, lambda: c.status(primary)["quorum"]["state"] != "ok")


def expect_not_counted(c, primary):
    wait_for("status names the cause", 60, lambda: "record its restart" in c.group(primary)["reason"])
    expect("nothing is acknowledged", not Duplicates(c).io(primary, "write -P 3"))
    expect("the cause remains", "record its restart" in c.group(primary)["reason"], c.group(primary))


def test_without_etcd_a_secondary_may_restart_but_not_be_replaced():
    """East opens the replication link, so its copy can connect from any address."""
    with EtcdSites(timers="default, suspend_max: 3s", stores=1) as c:
        test = Duplicates(c)
        c.create("8MiB")
        c.ctl("east", "switchover", "pg", "--to", "west")
        c.in_sync()
        lose_etcd(c, "west")
        c.refuses("west", "no quorum", "--timeout", "1s", "switchover", "pg", "--to", "east")
        expect("a refused switchover does not stop I/O", test.io("west", "write -P 1"))
        for pattern, end in enumerate((c.stop, c.kill), 1):
            end("east")
            c.start("east")
            test.write("west", pattern)
        test.clone("east")
        c.freeze("east")
        for _ in range(2):  # that the copy exits says nothing of the original
            wait_for("west has lost east", 60, lambda: c.group("west")["peers"][0]["state"] == "down")
            test.start_copy("east")
            expect_not_counted(c, "west")
            c.kill("copy")


@pytest.mark.full
def test_without_etcd_a_failover_ends_the_wait_for_a_rebooted_secondary():
    with EtcdSites() as c:
        c.create("8MiB")
        c.do_io("east", "write -P 1 0 64k")
        lose_etcd(c, "east")
        c.reboot("west")
        c.start("west")
        follow(c, "east", "restart-unrecorded", "failover")
        c.do_io("east", "read -P 1 0 64k", "write 1M 4k")


def test_without_etcd_a_copy_does_not_replace_a_stopped_secondary():
    """The original could be started again, and its watermark would not show the copy's writes."""
    with EtcdSites(timers="default, suspend_max: 3s", stores=1) as c:
        test = Duplicates(c)
        c.create("8MiB")
        c.ctl("east", "switchover", "pg", "--to", "west")
        c.in_sync()
        lose_etcd(c, "west")
        test.clone("east")
        c.stop("east")
        wait_for("west has lost east", 60, lambda: c.group("west")["peers"][0]["state"] == "down")
        test.start_copy("east")
        expect_not_counted(c, "west")


@pytest.mark.full
def test_without_etcd_a_limited_wait_counts_a_reboot():
    with EtcdSites(timers=LIMITED, stores=1) as c:
        c.create("8MiB")
        lose_etcd(c, "east")
        c.stop("west")
        c.reboot("west")
        c.start("west")
        Duplicates(c).write("east", 1)


def test_unlimited_wait_does_not_count_a_restart_that_etcd_cannot_record():
    with EtcdSites(timers="default, peer_wait: forever", stores=1) as c:
        c.create("8MiB")
        lose_etcd(c, "east")
        c.kill("west")
        c.start("west")
        wait_for("west is connected", 60, lambda: c.status("west") and c.group("east")["peers"][0]["state"] != "down")
        expect("nothing is acknowledged", not c.try_io("east", f"write -P {PATTERN} 0 4k"))
        for i in range(3):
            c.etcd.start(i)
        c.do_io(c.in_sync(), f"write -P {PATTERN} 0 4k")


@pytest.mark.full
def test_switchover_of_all_groups_waits_for_etcd():
    with EtcdSites(stores=1) as c, ThreadPoolExecutor(1) as pool:
        c.create("8MiB")
        lose_etcd(c, "east")
        switchover = pool.submit(c.ctl, "east", "switchover", "--all", "--to", "west")
        c.do_io("east", f"write -P {PATTERN} 0 4k")
        for i in range(3):
            c.etcd.start(i)
        switchover.result()
        c.do_io("west", WRITTEN)


@pytest.mark.full
def test_forced_failover_recovers_a_group_that_etcd_has_lost():
    for survivor, lost in OTHER.items():
        with EtcdSites(stores=1) as c:
            c.create("8MiB")
            c.do_io("east", f"write -P {PATTERN} 0 4k")
            keys = [base64.b64encode(f"/twinshore/east,west{end}".encode()).decode() for end in "/0"]
            c.etcd.ask(0, "/v3/kv/deleterange", key=keys[0], range_end=keys[1])
            c.kill(lost)
            wait_for("explain names the way out", 60,
                     lambda: "--without-quorum" in str(c.run(survivor, "explain", "pg")[1]))
            c.ctl(survivor, "failover", "pg", "--to", survivor, "--without-quorum", "--accept-loss", "unknown",
                  "--fenced", lost)
            c.do_io(survivor, WRITTEN, "write -P 2 4k 4k")
            c.start(lost)
            c.in_sync()
            for site in c.sites:
                c.restart(site)
            c.do_io(c.in_sync(), WRITTEN, "read -P 2 4k 4k")


def test_clone_of_a_primary_without_a_quorum_does_not_serve():
    """East opens the replication link and south accepts it, so their copies find out in different ways."""
    with Sites(south="pair", stores=1) as c:
        test = Duplicates(c)
        c.create_local()
        c.ctl("east", "group", "set", "pg", "--async", "south")
        wait_for("south follows", 60, lambda: c.group("east")["peers"][0]["state"] == "streaming")
        for pattern, site in enumerate(c.sites, 1):
            c.ctl("east", "switchover", "pg", "--to", site)
            test.write(site, pattern)
            test.clone(site)
            test.start_copy(site)
            expect("status names the cause", "duplicate" in c.wait_state("copy", "blocked", 20)["reason"])
            expect("the copy refuses clients", not test.io("copy", "write -P 9"))
            c.kill("copy")
            c.restart(site)
            test.write(site, pattern)


def test_clone_with_stale_views_is_named_and_can_be_adopted():
    """The files of a machine were not copied at one moment."""
    with Sites(south="pair", stores=1) as c:
        test = Duplicates(c)
        c.create_local()
        c.ctl("east", "group", "set", "pg", "--async", "south")
        c.stop("east")
        for name in VIEW_FILES:
            shutil.copy(c.path("east", name), c.path("earlier", name))
        c.start("east")
        test.write("east", 1)
        wait_for("south follows", 60, lambda: c.group("east")["peers"][0]["state"] == "streaming")
        test.clone("east")
        for name in VIEW_FILES:
            shutil.copy(c.path("earlier", name), c.path("copy", name))
        test.start_copy("east")
        expect("status names the cause", "duplicate" in c.wait_state("copy", "blocked", 20)["reason"])
        c.kill("copy")
        c.kill("east")
        test.start_copy("east")
        wait_for("the copy adopts the group", 20, lambda: c.run("copy", "group", "adopt", "pg", "--force")[0] == 0)
        c.do_io("copy", "read -P 1 0 1M")


def test_clone_that_already_serves_stops_at_first_contact():
    with Sites(south="pair", timers="default, suspend_max: 3s", stores=1) as c:
        test = Duplicates(c)
        c.create_local()
        c.ctl("east", "group", "set", "pg", "--async", "south")
        test.clone("east")
        c.stop("south")
        test.start_copy("east")
        test.write("copy", 1)
        c.freeze("copy")
        c.start("south")
        wait_for("south follows", 60, lambda: c.group("east")["peers"][0]["state"] == "streaming")
        c.thaw("copy")
        c.wait_state("copy", "blocked", 20)
        expect("the copy acknowledges nothing more", not test.io("copy", "write -P 2"))
        test.write("east", 3)
