# SPDX-License-Identifier: Apache-2.0
"""The shared log on real processes. tests/fault has its power failures and its count of requests."""
import re
import struct

import nbd
import pytest

from cluster import wait_for
from job_costs import BLOCK
from many_volumes import create_volumes

GROUPS, BLOCKS = 16, 256
SHARED = "twinshore_shared_log_journal_writes_total"
FROZEN = {"sites": ("east",), "stores": 1, "size": "1GiB", "memory": "64MiB"}
FROZEN_VOLUMES, FROZEN_BLOCKS, SPACING = [f"g{i}/v" for i in range(8)], 256, 128
LIMITS_AND_LOG = 3 << 27


def connect(c, site, volumes):
    handles = [nbd.NBD() for _ in volumes]
    for handle, volume in zip(handles, volumes):
        handle.connect_uri(c.uri(site, volume))
    return handles


def write_to_each(handles, block, contents):
    for handle, data in zip(handles, contents):
        handle.aio_pwrite(nbd.Buffer.from_bytearray(bytearray(data)), block * BLOCK)
    for handle in handles:
        while handle.aio_in_flight():
            handle.poll(-1)
        assert handle.aio_command_completed(handle.aio_peek_command_completed())


def stamp(volume, turn):
    return f"{volume} {turn} ".encode().ljust(BLOCK, b"x")


def has_limits_and_log(c):
    with open(c.store_paths("east")[0], "rb") as store:
        return struct.unpack_from("<Q", store.read(BLOCK), 40)[0] & LIMITS_AND_LOG == LIMITS_AND_LOG


def place(turn):
    """Map pages wait for a later checkpoint only if each has few changes."""
    return turn * 613 % FROZEN_BLOCKS * SPACING


def fill_log_and_kill(c):
    """The history of cases/shared_log: a kill while the superblock has destage limits, and the log has blocks."""
    c.create_local("1MiB")
    for volume in FROZEN_VOLUMES:
        c.ctl("east", "group", "create", volume.split("/")[0], "--copies", "off")
        c.ctl("east", "volume", "create", volume, "--size", str(FROZEN_BLOCKS * SPACING * BLOCK))
    handles = connect(c, "east", FROZEN_VOLUMES)
    for turn in range(10 * FROZEN_BLOCKS):
        write_to_each(handles, place(turn), [stamp(i, turn) for i in range(len(handles))])
        if turn >= FROZEN_BLOCKS and has_limits_and_log(c):
            break
    c.kill("east")
    assert has_limits_and_log(c)
    return {"turns": turn + 1}


def test_a_frozen_store_with_limits_and_a_log_has_every_write(cluster):
    c = cluster(image="cases/shared_log", stopped=("east",), **FROZEN)
    assert has_limits_and_log(c) and c.checks_clean("east")
    c.start("east")
    for i, volume in enumerate(FROZEN_VOLUMES):
        wait_for(f"{volume} is served", 60, lambda volume=volume: c.try_io("east", "read 0 4k", volume=volume))
        handle, = connect(c, "east", [volume])
        for turn in range(c.facts["turns"] - FROZEN_BLOCKS, c.facts["turns"]):
            assert handle.pread(BLOCK, place(turn) * BLOCK) == stamp(i, turn)
        handle.shutdown()
    c.stop("east")
    assert "discarding" not in c.log("east")
    assert c.checks_clean("east")


def corrupt_frame(c, age):
    """The newest frame has the age 0."""
    with open(c.store_paths("east")[0], "r+b") as store:
        log = store.read(16 << 20)
        frames = sorted((struct.unpack_from("<QQ", log, at + 24), at) for at in range(0, len(log), BLOCK)
                        if log.startswith(b"TWSSLOG1", at))
        store.seek(frames[-1 - age][1] + BLOCK + 100)
        store.write(b"\xff\xff")


def test_a_discarded_last_write_is_logged(cluster):
    c = cluster(image="cases/shared_log", stopped=("east",), **FROZEN)
    corrupt_frame(c, 0)
    c.start("east")
    c.wait_serving("east")
    wait_for("the log says so", 30, lambda: "discarding a last write to the shared log" in c.log("east"))


def test_a_change_of_a_blocked_group_is_refused_with_advice_that_works(cluster):
    c = cluster(image="cases/shared_log", stopped=("east",), **FROZEN)
    corrupt_frame(c, 5)
    c.start("east")
    c.wait_state("east", "blocked")
    c.refuses("east", "twinshore explain pg", "volume", "create", "pg/more", "--size", "1MiB")
    c.ctl("east", *re.search(r"'twinshore (failover .*?)'", str(c.ctl("east", "explain", "pg")))[1].split())
    c.ctl("east", "volume", "create", "pg/more", "--size", "1MiB")


@pytest.mark.disk
def test_writes_of_many_groups_share_the_log_and_survive_a_kill_of_both_sites(cluster):
    c = cluster(stores=1, size="512MiB")
    c.create("1MiB")
    volumes = create_volumes(c, GROUPS, BLOCKS * BLOCK)
    handles, written, rounds = connect(c, "east", volumes), {}, iter(range(1 << 30))

    def write_to_all():
        n = next(rounds)
        written.update({(i, n % BLOCKS): stamp(i, n) for i in range(GROUPS)})
        write_to_each(handles, n % BLOCKS, [stamp(i, n) for i in range(GROUPS)])

    def both_share():
        for _ in range(20):
            write_to_all()
        return all(c.metric(site, SHARED) > 10 * GROUPS for site in c.sites)

    wait_for("both sites use the log", 120, both_share)
    write_to_all()
    for site in c.sites:
        c.kill(site)
    assert all(c.checks_clean(site) for site in c.sites)
    for site in c.sites:
        c.start(site)
    for i, volume in enumerate(volumes):
        group = volume.split("/")[0]
        primary = wait_for(f"{group} is in sync", 120, lambda group=group: next((
            site for site in c.sites if (g := c.group(site, group)) and g["role"] == "primary" and
            g["state"] == "in-sync"), None))
        handle, = connect(c, primary, [volume])
        assert all(handle.pread(BLOCK, block * BLOCK) == data for (j, block), data in written.items() if j == i)
        assert {site["state"] for site in c.ctl(primary, "verify", group)["sites"]} == {"same"}
