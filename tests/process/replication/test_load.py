# SPDX-License-Identifier: Apache-2.0
"""A saturated link slows the writers and costs no copy. bench/load measures the rates."""
import re
import time

import nbd
import pytest

import load
from cluster import serves, wait_for
from marks import full, needs_root
from volume_data import volume_data

MIB = 1 << 20


def wait_until_sent(c, size):
    begin = c.sent("east")["record"]
    wait_for("the link has carried the load", 120, lambda: load.drops(c) or c.sent("east")["record"] > begin + size)


def limit_in_top(c, group):
    return c.ctl("east", "top", group, "--count", "1")["volumes"][0]["limited_by"]


@needs_root()
@pytest.mark.parametrize("pattern, count", [(load.COPIER, 4), full(load.COPIER, 32), full(load.RANDOM_WRITER, 16)],
                         ids=["copiers", "many", "random"])
def test_a_saturated_link_costs_no_copy(cluster, pattern, count):
    c = cluster(size="1GiB", rate="100mbit")
    c.create("8MiB")
    with load.Fio(c, load.add_groups(c, count, "8MiB"), pattern):
        wait_until_sent(c, 72 * MIB)  # for longer than it takes to judge a peer slow
        assert load.drops(c) == 0
        wait_for("status names the link", 30, lambda: c.group("east", "g0")["limited_by"] == "link")
        wait_for("top names it", 30, lambda: limit_in_top(c, "g0") == "link")
        wait_for("a metric names it", 30, lambda: 'twinshore_group_limited{group="g0",by="link"}' in c.metrics("east"))
        link = r'\{shard="\d+",budget="link",peer="west",peer_shard="\d+"'
        wait_for("metrics show the link's window and its queue", 30, lambda: re.search(
            rf'budget_window_bytes{link}}} [1-9].*budget_waiting_flows{link},class="client"}} [1-9]',
            c.metrics("east"), re.S))
        assert not c.group("east")["limited_by"]
        c.do_io("east", "write -P 7 0 3M")
        c.kill("east")
    wait_for("all groups fail over", 60, lambda: all(map(serves, load.groups(c, "west"))))
    c.do_io("west", "read -P 7 0 3M")


@needs_root()
def test_stores_that_overflow_a_short_queue_keep_their_copies(cluster):
    c = cluster(size="512MiB", netns=True, stores=dict.fromkeys(("east", "west"), ["store", "store2"]))
    c.create("8MiB")
    exports = load.add_groups(c, 24, "4MiB")
    c.set_rate("east", "100mbit", latency="2ms")
    with load.Fio(c, exports, load.COPIER):
        wait_until_sent(c, 40 * MIB)
    assert load.drops(c) == 0


@needs_root()
@pytest.mark.parametrize("readers, copiers", [(12, 0), full(32, 2)])
def test_remote_readers_cost_no_copy(cluster, tmp_path, readers, copiers):
    c = cluster(size="512MiB", **load.REMOTE_CLIENTS)
    c.create("8MiB")
    exports, image = load.add_groups(c, 4 + copiers, "3MiB"), tmp_path / "image"
    image.write_bytes(volume_data(3 * MIB))
    for export in exports:
        c.sh(["nbdcopy", image, c.uri("east", export)])
    c.set_rate("east", "100mbit", latency="2ms")
    with load.Fio(c, exports[:4] * (readers // 4), load.READER, remote=True):
        wait_for("top names the link", 30, lambda: limit_in_top(c, "g0") == "link")
        wait_for("explain names it", 30, lambda: "limited by: link" in str(c.ctl("east", "explain", "g0")))
        with load.Fio(c, exports[4:] or ["pg/db"], load.COPIER if copiers else load.DATABASE):
            c.sh([*load.on_another_machine(c), "nbdcopy", "-C1", load.remote_uri(c, exports[0]), tmp_path / "copy"])
            c.do_io("east", "write -P 7 0 8M")
        assert (tmp_path / "copy").read_bytes() == image.read_bytes()
        assert load.drops(c) == 0
        c.ctl("east", "switchover", "g0", "--to", "west")
    c.stop("east")


@needs_root()
def test_a_limit_beyond_the_card_is_not_blamed_on_the_disk(cluster):
    c = cluster(**load.REMOTE_CLIENTS)
    c.create("8MiB")
    c.do_io("east", "write -P 7 0 8M")
    c.set_rate("witness", "100mbit")
    with load.Fio(c, ["pg/db"] * 4, load.READER, remote=True):
        wait_for("top names the link", 30, lambda: limit_in_top(c, "pg") == "link")
        assert "disk" not in [limit_in_top(c, "pg") for _ in range(5)]


@needs_root()
def test_a_connection_that_stalls_beside_readers_costs_no_copy(cluster):
    c = cluster(**{**load.REMOTE_CLIENTS, "stores": 2, "timers": "default"})
    c.create("8MiB")
    c.do_io("east", *(f"write -P 7 {i * 4}k 4k" for i in range(512)))
    sockets = c.sh(["ss", "-N", c.ns("east"), "-HOnti"])
    _, source, target = max((int(sent), source, target) for source, target, sent in
                            re.findall(r":(\d+) +\S+:(\d+) .*bytes_sent:(\d+)", sockets))
    data_connection = ["sport", source, "dport", target, "blackhole"]
    exports = load.add_groups(c, 1, "4MiB")
    load.Fio(c, exports, (*load.COPIER, "--time_based=0"), seconds=30).results()
    c.set_rate("witness", "100mbit")
    with load.Fio(c, exports * 4, load.READER, remote=True), load.Fio(c, ["pg/db"], load.DATABASE):
        wait_for("top names the link", 30, lambda: limit_in_top(c, "g0") == "link")
        wait_until_sent(c, MIB)
        c.sh(["ip", "-n", c.ns("east"), "rule", "add", *data_connection])
        time.sleep(1)  # longer than peer_drop
        c.sh(["ip", "-n", c.ns("east"), "rule", "del", *data_connection])
        wait_until_sent(c, MIB)
        assert load.drops(c) == 0


@needs_root()
def test_a_frozen_peer_is_dropped_by_groups_that_wait_for_their_turn(cluster):
    c = cluster(size="1GiB", rate="100mbit")
    c.create("8MiB")
    with load.Fio(c, load.add_groups(c, 6, "2MiB"), load.COPIER):
        wait_until_sent(c, 8 * MIB)
        c.freeze("west")
        wait_for("all groups go on alone", 30, lambda: all(g["state"] == "degraded" for g in load.groups(c)))
        c.thaw("west")
        load.wait_in_sync(c)


def test_a_limited_volume_leaves_buffers_to_the_others(cluster):
    c = cluster(stores=1)
    c.create("64MiB")
    exports = load.add_groups(c, 1, "64MiB")
    c.ctl("east", "volume", "set", exports[0], "--bandwidth", "2MiB/s")
    with load.Fio(c, exports * 12, (*load.COPIER, "--iodepth=32")):
        wait_for("the limit applies", 30, lambda: limit_in_top(c, "g0") == "volume-limit")
        before = c.group("east", "g0")["commit_lsn"]
        c.do_io("east", *(f"write {i}M 1M" for i in range(32)))
        # Without a spare buffer, each of these writes would have waited for at least one of the limited volume.
        assert c.group("east", "g0")["commit_lsn"] - before < 16 * MIB


@needs_root()
def test_a_split_write_that_finds_no_space_changes_nothing(cluster):
    c = cluster(size="64MiB", stores=1, rate="100mbit")
    c.create("256MiB")
    c.ctl("east", "group", "set", "pg", "--on-full", "enospc")
    data, handle = volume_data(MIB), nbd.NBD()
    handle.connect_uri(c.uri("east"))
    with pytest.raises(nbd.Error) as refusal:
        for offset in range(0, 256 * MIB, MIB):
            handle.pwrite(data, offset)
    assert refusal.value.errno == "ENOSPC"
    assert handle.pread(2 * MIB, offset - MIB) == data + bytes(MIB)


@needs_root()
@pytest.mark.full
def test_a_resync_keeps_its_session_on_a_slow_link_with_a_long_queue(cluster):
    c = cluster(netns=True)
    c.create("8MiB")
    c.kill("west")
    c.wait_state("east", "degraded")
    c.sh(["fio", "--name=fill", "--ioengine=nbd", f"--uri={c.uri('east')}", *load.COPIER, "--refill_buffers"])
    c.set_rate("west", "6mbit", latency="2s")
    c.start("west")
    c.wait_state("east", "in-sync")
    assert "no response" not in c.log("east") + c.log("west")
