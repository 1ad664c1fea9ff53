# SPDX-License-Identifier: Apache-2.0
"""A comparison, drill or diff that passes has read the data that it vouches for."""
import ctypes
import itertools
import random
import subprocess

from cluster import wait_for
from positions import wait_destaged
from volume_data import BLOCK, offsets_in_store, read_blocks, replace_in_store, write_blocks

COUNT, BAD = 2048, 1500
DATA = random.Random(1).randbytes(COUNT * BLOCK)
LOST = DATA[BAD * BLOCK:(BAD + 1) * BLOCK]
GARBAGE = b"\xee" * BLOCK


def corrupt(c, *sites):
    for site in sites:
        wait_destaged(c, site)
        replace_in_store(c.store_of(site), LOST, GARBAGE)


def filled(c):
    c.create("16MiB")
    write_blocks(c, "east", 0, DATA)
    return c


def test_verify_repairs_a_corrupt_block_of_the_secondary(cluster):
    c = filled(cluster())
    corrupt(c, "west")
    assert not c.ctl("east", "verify", "pg", "--quick")["deep"]
    assert not offsets_in_store(c.store_of("west"), LOST)
    assert c.ctl("east", "verify", "pg")["result"] == "same"
    wait_for("the block is rewritten", 30, lambda: offsets_in_store(c.store_of("west"), LOST))
    c.kill("east")
    c.wait_serving("west")
    assert read_blocks(c, "west", 0, COUNT) == DATA


def test_verify_fails_if_no_site_can_read_a_block(cluster):
    c = filled(cluster())
    corrupt(c, "east", "west")
    status, result = c.run("east", "verify", "pg")
    assert status == 1 and [site["state"] for site in result["sites"]] == ["damaged"] * 2
    assert c.run("east", "verify", "pg", "--quick", "--deep")[0] == 2


def test_verify_reports_its_progress_in_a_script(cluster):
    c = filled(cluster(config={"scrub.bandwidth": "2MiB/s"}))
    done = subprocess.run([c.bin("twinshore"), "--admin", c.path("east", "admin"), "--progress", "verify", "pg"],
                          capture_output=True, text=True, timeout=120, check=True)
    assert "verify: " in done.stderr and "Compared the bytes" in done.stdout


def test_a_drill_fails_on_a_block_that_its_probe_does_not_touch(cluster):
    c = filled(cluster())
    c.ctl("west", "drill", "pg", "--at", "west")
    corrupt(c, "east", "west")
    c.refuses("west", "1 unreadable block", "drill", "pg", "--at", "west")
    assert [group["name"] for group in c.ctl("west", "status")["groups"]] == ["pg"]
    write_blocks(c, "east", BAD, LOST)
    c.ctl("west", "drill", "pg", "--at", "west")


def test_a_drill_does_not_fail_for_another_group(cluster):
    c = filled(cluster())
    c.ctl("east", "group", "create", "other", "--sync", "west")
    c.ctl("east", "volume", "create", "other/db", "--size", "8MiB")
    c.ctl("east", "wait", "other", "--for", "in-sync")
    corrupt(c, "east", "west")
    c.ctl("west", "drill", "other", "--at", "west")


def colliding_blocks():
    """Two blocks with the same low half of XXH3."""
    xxh3 = ctypes.CDLL("libxxhash.so.0").XXH3_64bits
    xxh3.restype, xxh3.argtypes = ctypes.c_uint64, (ctypes.c_char_p, ctypes.c_size_t)
    seen = {}
    for number in itertools.count():
        block = number.to_bytes(8, "little") + LOST[8:]
        first = seen.setdefault(xxh3(block, BLOCK) & 0xffffffff, number)
        if first != number:
            return first.to_bytes(8, "little") + LOST[8:], block


def changed(c, subject, since="one", until="two"):
    return [(r["offset"], r["bytes"])
            for r in c.ctl("east", "diff", f"{subject}@{since}", f"{subject}@{until}")["ranges"]]


def test_the_diff_of_a_group_has_blocks_whose_checksums_collide(cluster):
    c = cluster(sites=["east"])
    c.create_local()
    for name, block in zip(("one", "two"), colliding_blocks()):
        write_blocks(c, "east", BAD, block)
        c.snapshot("east", name)
    assert changed(c, "pg") == changed(c, "pg/db") == [(BAD * BLOCK, BLOCK)]
    write_blocks(c, "east", BAD, block)
    c.snapshot("east", "three")
    assert changed(c, "pg", "two", "three") == []
