# SPDX-License-Identifier: Apache-2.0
"""The cost of a job follows the data that it needs, not the number of snapshots. The bounds have wide margins."""
import itertools
import time

import nbd
import pytest

from cluster import wait_for
from job_costs import MIB, Volume, measured, reads_per_append, settle, transfer_counts
from volume_data import BLOCK, read_blocks

DATA = 64 * MIB


def aged(c, snapshots, data_bytes=DATA):
    wait_for("a group can be created", 60, lambda: c.run("east", "group", "create", "pg", "--copies", "1")[0] == 0)
    volume = Volume(c, data_bytes)
    volume.age(snapshots)
    return volume


def add_target(c):
    c.ctl("east", "backup", "target", "add", "t", c.path("vault", ""), "--key-file", c.path("east", "key"),
          "--generate-key")


def test_only_the_list_reads_what_snapshots_own(cluster):
    c = cluster(sites=["east"], stores=1)
    volume = aged(c, 12)
    add_target(c)
    c.ctl("east", "backup", "create", f"pg@{volume.snapshot()}")
    volume.change(1)
    last = volume.snapshot()
    with measured(c) as listing:
        assert all(snapshot["owned"] is not None for snapshot in c.snapshots("east").values())
    with measured(c) as others:
        c.wait("east", f"snapshot={last}")
        c.ctl("east", "backup", "create", f"pg@{last}")
    assert others["east"]["reads"] < 100 < listing["east"]["reads"] / 3


def test_a_new_copy_reads_each_snapshot_as_a_delta(cluster):
    c = cluster(south="pair", stores=1, tls=False)
    volume = aged(c, 12)
    with measured(c) as cost:
        c.ctl("east", "group", "set", "pg", "--async", "south")
        c.wait("south", f"snapshot={volume.snapshots[-1]}")
    assert sum(site["read_bytes"] for site in cost.values()) < 6 * volume.used_bytes
    for name in volume.snapshots[::5]:
        for half in 0, DATA // BLOCK // 2:
            east, south = (read_blocks(c, site, half, DATA // BLOCK // 2, f"pg/db@{name}") for site in c.sites)
            assert east and east == south
    assert c.ctl("south", "df")["snapshots"] <= 1.1 * c.ctl("east", "df")["snapshots"]


@pytest.mark.parametrize("stores", [1, 2])
def test_transfers_reuse_their_buffers(cluster, stores):
    c = cluster(sites=["east"], stores=stores, size="1GiB")
    name, archive = aged(c, 0).snapshot(), c.path("east", "archive")
    add_target(c)
    for command in (("backup", "create", f"pg@{name}"), ("snapshot", "export", f"pg@{name}", archive),
                    ("backup", "restore", "pg", "--as", "restored"), ("snapshot", "import", archive, "--as", "copy")):
        with measured(c) as cost:
            c.ctl("east", *command)
        print(command[:2], cost["east"]["page_faults"] / (DATA // MIB))
        assert cost["east"]["page_faults"] < 128 * DATA // MIB, command


def test_restores_and_imports_write_large_pieces_and_keep_their_memory(cluster):
    c = cluster(sites=["east"], stores=1, size="1GiB")
    name = aged(c, 0, 128 * MIB).snapshot()
    add_target(c)
    found = transfer_counts(c, name, 128)
    print(found)
    assert all(cost["writes"] < 5 and cost["page_faults"] < 26 for cost in found.values()), found


def test_an_append_takes_the_rest_of_its_block_from_memory(cluster):
    c = cluster(sites=["east"], stores=1)
    aged(c, 0, MIB)
    found = reads_per_append(c, 1024)
    print(found)
    assert found < 0.5  # one in eight begins a block


def test_a_write_does_not_run_the_rules_of_its_group(cluster):
    c, writes = cluster(stores=1), 1000
    c.create()

    def passes():
        return sum(c.metric(site, "twinshore_rules_passes_total") for site in ("east", "west"))

    v = nbd.NBD()
    v.connect_uri(c.uri("east"))
    v.pwrite(bytes(BLOCK), 0)
    began, before = time.monotonic(), passes()
    for i in range(writes):
        v.pwrite(b"x" * BLOCK, i * BLOCK)
    found = passes() - before
    v.shutdown()
    print(found / writes)
    assert found < 0.3 * writes + 80 * (time.monotonic() - began)  # each site also polls every 50 ms


def takes_less(seconds, job):
    """A fixed wait or cap makes every attempt slow, and a busy machine only some."""
    def attempt():
        begun = time.monotonic()
        job()
        return time.monotonic() - begun < seconds
    wait_for(f"an attempt takes less than {seconds} s", 30, attempt)


def test_an_import_does_not_wait_for_sites_that_do_not_know_its_group(cluster):
    c = cluster(stores=1)
    c.create("1MiB")
    c.snapshot("east", "a")
    c.ctl("east", "snapshot", "export", "pg@a", c.path("east", "archive"))
    names = (f"copy{number}" for number in itertools.count())
    takes_less(2.5, lambda: c.ctl("east", "snapshot", "import", c.path("east", "archive"), "--as", next(names)))


@pytest.mark.full
def test_requested_checks_of_idle_sites_exceed_the_cap_of_automatic_ones(cluster):
    c = cluster(stores=1, size="512MiB", tls=False)
    c.create()
    c.do_io("east", *(f"write -P 7 {offset}M 32M" for offset in range(0, 256, 32)))
    settle(c)
    for command in "scrub", "verify":
        takes_less(3.5, lambda command=command: c.ctl("east", command, "pg"))  # 4 s at 64 MiB/s
