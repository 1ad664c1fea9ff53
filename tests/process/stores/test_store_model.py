# SPDX-License-Identifier: Apache-2.0
"""The costs of the store on a modelled disk of 1 ms. Counts and virtual times are the same in every run."""
import json
import subprocess

import pytest

# The map is many times larger than its cache, as for a TiB with the default memory.
LARGE = "volume_mib=32768 memory_mib=64 make fill zero depth=128"


@pytest.fixture
def model(build):
    def run(script):
        output = subprocess.check_output([f"{build}/bench/store/store_model", *script.split()], text=True)
        return [json.loads(line) for line in output.splitlines()]
    return run


def test_reads_writes_and_deletions_use_the_depth_of_the_disk(model):
    reads, writes, listing, deletion = model(f"{LARGE} read:10000 show:r [ write:130000 zero write:60000 show:w ] "
                                             "snap write:10000 drain zero usage show:l unsnap drain show:d")
    assert reads["rate"] >= 50000 and reads["operations"] <= 2.1
    assert writes["rate"] >= 25000 and writes["operations"] <= 2.5
    assert listing["seconds"] <= 0.5
    assert deletion["seconds"] <= 1 and deletion["used_mib"] == 32768


def test_destaging_keeps_the_queue_of_a_capped_disk_short(model):
    database, = model(f"{LARGE} iops=3000 mibps=125 depth=1 rate=300 write:10000 zero write:20000 show:db")
    assert database["checkpoints"] > 0 and database["slowest_ms"] <= 15


@pytest.mark.parametrize("volume_mib, operations", [(2048, 1.2), (8192, 1.4), (32768, 1.65)])
def test_a_capped_disk_does_not_read_each_block_back(model, volume_mib, operations):
    """With the default memory, the volumes would be eight times as large."""
    writes, = model(f"volume_mib={volume_mib} store_mib={2 * volume_mib} memory_mib=64 iops=3000 mibps=125 make fill "
                    "zero write:60000 drain show:w")
    assert writes["operations"] <= operations


def test_a_large_volume_is_destaged_from_memory(model):
    """This stands for 32 GiB with the default memory."""
    writes, = model("volume_mib=4096 memory_mib=64 growth_mib=256 make fill rate=1500 "
                    "write:20000 zero write:40000 show:w")
    assert writes["read_kib"] <= 0.15 * 4 and writes["checkpoints"] > 0


def test_only_a_writer_that_stays_ahead_is_paced(model):
    burst, sustained, after_a_gap, after_a_rest = model(
        "volume_mib=2048 store_mib=4096 memory_mib=64 iops=3000 mibps=125 make fill zero run:8 show:b "
        "run:110 zero run:20 show:s idle:1 zero run:8 show:g idle:12 zero run:8 show:r")
    assert burst["rate"] >= 5000 and after_a_rest["rate"] >= 5000
    assert sustained["written_kib"] <= 9 and sustained["rate"] >= 2500 and sustained["slowest_ms"] <= 50
    assert after_a_gap["spilled_kib"] <= 1


@pytest.mark.parametrize("disk", ["latency_us=1000", "latency_us=100", "latency_us=100 mibps=125",
                                  "iops=3000 blocks=8"])
def test_nothing_is_spilled_unless_single_blocks_are_expensive(model, disk):
    writes, = model(f"volume_mib=2048 store_mib=4096 memory_mib=64 make fill {disk} zero write:10000 drain show:w")
    assert writes["spilled_kib"] == 0


def test_a_writer_beside_a_database_leaves_no_backlog_for_a_snapshot(model):
    _, both, after = model("store_mib=4096 iops=3000 read_iops=3000 latency_us=300 depth=16 make fill zero "
                           "run:15 show:a log=1 run:15 show:b log=0 snap run:15 show:c")
    assert both["log_rate"] >= 800 and both["rate"] >= 1500
    assert after["rate"] >= 7000 and after.get("read_data", 0) <= 0.01


def test_a_long_and_dense_backlog_is_packed_for_a_snapshot(model):
    after, = model("store_mib=3700 iops=3000 read_iops=3000 mibps=125 latency_us=300 make fill "
                   "run:30 log=1 run:15 log=0 zero snap run:15 show:c")
    assert after["rate"] >= 5500 and after["data"] <= 0.27


@pytest.mark.parametrize("setting, packed", [("store_mib=4096 iops=3000", True), ("store_mib=1105 iops=3000", False),
                                             ("store_mib=4096", False)], ids=["capped", "short-backlog", "fast"])
def test_only_a_capped_disk_packs_a_long_backlog_for_a_snapshot(model, setting, packed):
    snapshot, = model(f"{setting} latency_us=300 depth=16 make fill write:45000 zero snap drain show:s")
    assert (snapshot["written_kib"] / snapshot["operations"] > 16) == packed
    assert snapshot["used_mib"] == 1024


@pytest.mark.parametrize("store_mib, rate", [(4096, 50), (16384, 4), (16384, 1)], ids=["nearly-full", "slow", "slower"])
def test_a_write_does_not_cost_a_checkpoint(model, store_mib, rate):
    writes, = model(f"volume_mib=3500 store_mib={store_mib} make fill zero depth=1 rate={rate} write:500 idle:3 show:w")
    assert writes["written_kib"] <= 24
    assert writes["data"] >= 0.99  # destaged soon after the last one


def test_a_trim_frees_space_on_a_nearly_full_store_that_is_never_idle(model):
    after, = model("volume_mib=3500 store_mib=4096 make fill depth=1 rate=50 trim:100 write:100 show:t")
    assert after["used_mib"] <= 3401


def test_idle_groups_do_not_slow_a_later_one(model):
    first, late = (model(f"groups={n} make fill zero depth=16 blocks=256 write:1000 drain show:w")[0] for n in (1, 150))
    assert late["rate"] >= 0.8 * first["rate"]


def test_an_audit_reads_only_the_maps_and_shared_pages_once(model):
    plain, shared = model("volume_mib=8192 make fill zero audit show:a snap snap snap drain zero audit show:b")
    for audit in plain, shared:
        assert "read_data" not in audit and audit["read_kib"] <= 1.2 * 4 * 4096  # a leaf for each 2 MiB
        assert audit["seconds"] <= 1


def test_snapshots_add_little_to_a_scrub(model):
    snapshots = "snap write:6500 " * 3
    plain, shared = model(f"volume_mib=512 make fill zero scrub show:a {snapshots} drain zero scrub show:b")
    assert shared["operations"] <= 10 * plain["operations"]
    assert shared["read_kib"] <= 1.15 * 1024 * shared["used_mib"]
    assert shared["depth"] >= 2


def test_a_volume_that_is_filled_beside_many_groups_is_intact(model):
    scrub, = model("groups=250 make fill reopen scrub show:s")
    assert scrub["read_kib"] >= 1024 * scrub["used_mib"] == 1 << 20


def test_all_space_comes_back_after_every_operation(model):
    end, = model("make fill snap write:999 snap drain delta compare:64 usage [ clone ] rollback grow:4096 reopen "
                 "trim:64 unsnap delete show:end")
    assert end["used_mib"] == 0
