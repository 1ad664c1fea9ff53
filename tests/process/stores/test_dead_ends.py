# SPDX-License-Identifier: Apache-2.0
"""Writers and pairs that are stuck recover when the administrator does what `status` and the refusals advise."""
import mmap
import os
import re
import struct
import subprocess

import nbd
import pytest

from admin.test_usable_at_once import slow_disk
from advice import find, wait_gone
from cases import MIB
from cluster import wait_for
from crcs import crc64
from marks import needs_root
from positions import wait_destaged
from stores.test_damage import BLOCK, lose_live_page
from stores.test_waiting_writes import connect, content, fill, is_answered, waiting


def commands(text):
    return [command.split() for command in re.findall(r"'twinshore ([^']*)'", text)]


def write(c, volume, mebibytes, first=0):
    handle = connect(c, volume=volume)
    for index in range(mebibytes):
        handle.pwrite(content(first + index), index * MIB)
    handle.shutdown()


def holds(handle, mebibytes, first=0):
    return all(handle.pread(MIB, index * MIB) == content(first + index) for index in range(mebibytes))


@pytest.mark.full
def test_an_interrupted_copy_that_has_filled_the_store_can_be_deleted(cluster):
    """The end of its connection lies behind writes that the site no longer reads."""
    c = cluster(size="64MiB", stores=1, nbd_tcp=True)
    c.create("64MiB")
    c.ctl("east", "group", "create", "import", "--sync", "west")
    create, delete = ("volume", "create", "import/disk", "--size", "1GiB"), ("volume", "delete", "import/disk")
    target = f"nbd://127.0.0.1:{c.nbd_port('east')}/import/disk"
    c.ctl("east", *create)
    with subprocess.Popen(["nbdcopy", *"-- [ nbdkit --exit-with-parent random 1G ]".split(), target]) as copy:
        try:
            wait_for("the copy waits, and is not read", 60, lambda: c.group("east", "import")["volumes"][0][
                "waiting_for_space"] and "persist" in c.sh(["ss", "-tno", f"dport = :{c.nbd_port('east')}"]))
            assert c.run("east", *delete)[0] != 0, "a client that waits is not taken for dead"
        finally:
            copy.terminate()
    database = connect(c)
    index, cookie = fill(c, database)
    assert "delete snapshots or volumes" in find(c, "east", "writes-waiting")["advice"]

    status, answer = c.run("east", *delete)
    if status != 0:
        assert answer["remedies"] == ["disconnect-clients"]
        for command in commands(answer["error"]["hint"]):
            c.ctl("east", *command)
        c.ctl("east", *delete)
    wait_for("the database writes", 60, lambda: is_answered(database, cookie))
    assert holds(database, index + 1)
    c.in_sync()
    c.ctl("east", *create)
    c.sh(["qemu-io", "-f", "raw", "-c", "write 0 1M", target])


def test_no_refusal_offers_to_disconnect_a_client_that_does_not_wait(cluster):
    c = cluster(sites=("east",), stores=1)
    c.create_local()
    client = connect(c)
    answer = c.run("east", "volume", "delete", "pg/db")[1]
    assert "clients attached" in answer["error"]["message"] and "--force" not in str(answer)
    assert "remedies" not in answer
    client.shutdown()


@pytest.mark.full
@pytest.mark.parametrize("way", ["grow", "in place"])
def test_a_secondary_that_is_full_of_a_deleted_volume_rejoins(cluster, way):
    c = cluster(size="160MiB", stores=1)
    c.create("86MiB")
    c.ctl("east", "volume", "create", "pg/old", "--size", "100MiB")
    c.ctl("east", "volume", "create", "pg/kept", "--size", "1MiB")
    c.ctl("east", "volume", "delete", "pg/kept")  # its snapshot must not stand in the way
    write(c, "pg/old", 100)
    write(c, "pg/db", 20)
    c.in_sync()
    c.reboot("west")
    c.wait_state("east", "degraded")
    c.ctl("east", "volume", "delete", "pg/old")
    write(c, "pg/db", 86, first=100)
    c.start("west")
    wait_for("west has measured the resync", 60, lambda: "measuring the resync" in c.log("west"))
    for site in "west", "east":
        problem = wait_for(f"{site} says that deleting does not help", 60, lambda: (
            "frees nothing there" in (p := find(c, site, "replica-needs-space"))["advice"] and p))
        assert "free some space" not in problem["advice"]
    assert c.ctl("west", "df")["live"] >= 120 * MIB, "the outdated replica is not erased unasked"

    if way == "grow":
        more = float(re.search(r"enlarge the disk by ([\d.]+) MiB", problem["advice"])[1])
        os.truncate(c.path("west", "store"), (160 + round(more)) * MIB)
        c.ctl("west", *commands(problem["advice"])[0])
    else:
        assert "cannot take over" in problem["advice"] and problem["remedies"] == ["grow-store", "resync-in-place"]
        c.ctl("west", *commands(problem["advice"])[-1])
    c.wait_state("east", "in-sync", 120)
    c.ctl("east", "switchover", "pg", "--to", "west")
    assert holds(connect(c, "west"), 86, first=100)


@pytest.mark.full
def test_a_primary_with_a_lost_page_and_a_plain_client_advises_the_switchover_first(cluster):
    c = cluster(size="64MiB", stores=1)
    c.create("8MiB")
    c.ctl("east", "volume", "create", "pg/other", "--size", "1MiB")
    write(c, "pg/db", 6)
    c.ctl("east", "verify", "pg")
    lose_live_page(c, "east", 1)
    client, other = connect(c), connect(c, volume="pg/other")
    client.pwrite(content(2)[:BLOCK], 2 * MIB)

    def hangs():
        cookie = other.aio_pwrite(nbd.Buffer.from_bytearray(bytearray(content(9))), 0)
        return wait_for("the write completes or waits", 60,
                        lambda: is_answered(other, cookie) or waiting(c, volume="other")) is not True
    wait_for("the other volume hangs too", 120, hangs)
    first = c.group("east")["problems"][0]
    assert commands(first["advice"]) == ["switchover pg --to west --on east".split()], first
    assert "db is open at unix:pid=" in first["evidence"] and "other is open at" in first["evidence"]
    advice = c.ctl("east", "explain", "pg")["advice"]
    assert advice[0] == first["advice"] and "delete" not in str((advice, c.group("east")["problems"]))

    c.ctl("east", *commands(first["advice"])[0])
    write_at_west = connect(c, "west", "pg/other")
    write_at_west.pwrite(content(9), 0)
    assert holds(connect(c, "west"), 6)
    wait_for("east is repaired", 90, lambda: c.status("east")["store"]["repairs"] == 0)
    c.in_sync()


def distrust_counts(path):
    """Make a store look as if release 0.8.0 had written it, so that it begins with an audit. See proto/store.md."""
    def seal(at):
        store[at + 8:at + 16] = bytes(8)
        store[at + 8:at + 16] = struct.pack("<Q", crc64(0, store[at:at + BLOCK]))
        return store[at + 8:at + 16]
    with open(path, "r+b") as file, mmap.mmap(file.fileno(), 0) as store:
        root, = struct.unpack_from("<Q", store, 104)
        assert store[root + 336] == 1
        store[root + 336] = 0
        checksum, region = seal(root), 256 << 10
        for at in 0, len(store) // 3, 2 * len(store) // 3, len(store) - region:
            at -= at % region
            store[at + 112:at + 120] = checksum
            seal(at)


def scatter(c, leaves):
    """Each block gets a map page of its own."""
    handle = connect(c, volume="pg/sparse")
    for leaf in range(leaves):
        handle.pwrite(b"x" * BLOCK, leaf * 2 * MIB)
    handle.shutdown()
    wait_destaged(c, "east")


@pytest.mark.full
@pytest.mark.may_skip
@needs_root("/dev/fuse")
def test_a_deletion_during_the_first_audit_names_the_audit(cluster):
    c = cluster(size="160MiB", sites=("east",), stores=1)
    c.create_local("256MiB")
    c.ctl("east", "volume", "create", "pg/sparse", "--size", "1TiB")
    c.ctl("east", "volume", "create", "pg/old", "--size", "32MiB")
    scatter(c, 1000)
    write(c, "pg/old", 32)
    filler = connect(c)
    index, _ = fill(c, filler)
    c.stop("east")
    distrust_counts(c.path("east", "store"))
    with slow_disk(c, "east", "delay-read=25ms"):
        c.wait_serving("east", seconds=120)
        writer = connect(c)
        cookie = writer.aio_pwrite(nbd.Buffer.from_bytearray(bytearray(content(7) * 16)), (index + 1) * MIB)
        wait_for("the write waits", 60, lambda: not is_answered(writer, cookie) and waiting(c))
        assert "delete snapshots or volumes" in find(c, "east", "writes-waiting")["advice"]
        c.ctl("east", "volume", "delete", "pg/old")
        advice = wait_for("status names the audit", 60, lambda: (
            re.search(r"audit.* \d+% done", text := find(c, "east", "writes-waiting")["advice"]) and text))
        assert advice.startswith("wait") and "delete " not in advice
        assert re.search(r"audit.* \d+% done", find(c, "east", "store-low")["advice"])
        assert re.search(r"audit.* \d+% done", waiting(c)) and "delete " not in waiting(c)
        wait_for("the write completes", 300, lambda: is_answered(writer, cookie))
        wait_gone(c, "east", "writes-waiting")


def scattered_store(cluster, size, leaves):
    c = cluster(size=size, sites=("east",), stores=1, memory="64MiB", sparse=True)
    c.create_local()
    c.ctl("east", "volume", "create", "pg/sparse", "--size", "1TiB")
    scatter(c, leaves)
    c.stop("east")
    distrust_counts(c.path("east", "store"))
    return c


def read_until_audited(c):
    wait_for("the audit ends", 120, lambda: re.search("the audit of .* has ended", c.log("east")))
    return int(re.search(r'twinshore_disk_bytes_total{op="read"} (\d+)', c.metrics("east"))[1])


@pytest.mark.full
def test_an_audit_reads_the_maps_once_however_large_the_store_is(cluster):
    """With that memory, one pass covers 256 GiB of the disk."""
    read = []
    for size in "256GiB", "2TiB":
        c = scattered_store(cluster, size, 2000)
        c.start("east")
        read.append(read_until_audited(c))
    assert read[1] < 2 * read[0]


@pytest.mark.full
@pytest.mark.may_skip
@needs_root("/dev/fuse")
def test_an_audit_on_a_slow_disk_uses_what_it_has_read(cluster):
    fast, slow = (scattered_store(cluster, "128MiB", 200) for _ in range(2))
    fast.start("east")
    with slow_disk(slow, "east", "delay-read=20ms"):
        assert read_until_audited(slow) < read_until_audited(fast) + 2 * 200 * BLOCK
