# SPDX-License-Identifier: Apache-2.0
"""A damaged segment header loses no write, and a volume that is no prefix of its writes is reported."""
import mmap
import random
import struct

import nbd
import pytest

from advice import follow
from volume_data import BLOCK, read_blocks

PLACES = random.Random(1).sample(range(16 << 18), 20000)
SHAPE = {"sites": ["east"], "stores": 1, "size": "1GiB"}


def content(number):
    return struct.pack("<Q", number + 1) * (BLOCK // 8)


def crash_during_a_sweep(c):
    """Returns the offset of a segment header between the destaged and the checkpointed writes."""
    c.create_local("16GiB")
    handle = nbd.NBD()
    handle.connect_uri(c.uri("east"))
    for number, place in enumerate(PLACES):
        handle.pwrite(content(number), place * BLOCK)
    c.kill("east")
    journal = c.run("east", "store", "inspect", c.path("east", "store"), "journal")[1]["journal"][0]
    with open(c.path("east", "store"), "rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as store:
        headers = [(struct.unpack_from("<Q", store, at + 72)[0], at) for at in range(0, len(store), 2 << 20)
                   if store[at:at + 4] == b"TSG1"]
    return min(header for header in headers if header[0] > journal["fold"])[1]


def damage(c, offset, mask):
    with open(c.path("east", "store"), "r+b") as file:
        file.seek(offset)
        old = file.read(len(mask))
        file.seek(offset)
        file.write(bytes(a ^ b for a, b in zip(old, mask)))


def present(c):
    return [read_blocks(c, "east", PLACES[number]) == content(number) for number in range(49, len(PLACES), 50)]


@pytest.mark.full
def test_a_damaged_segment_header_of_0_4_0_loses_no_write(cluster):
    c = cluster(image="cases/damaged_segment_header", **SHAPE)
    c.wait_serving("east")
    assert all(present(c))


@pytest.mark.full
def test_a_damaged_segment_header_loses_no_write(cluster):
    c = cluster(**SHAPE)
    damage(c, crash_during_a_sweep(c) + 100, b"\xff" * 512)
    c.start("east")
    c.wait_serving("east")
    assert all(present(c))


@pytest.mark.full
def test_a_state_that_is_no_prefix_is_never_called_consistent(cluster):
    c = cluster(**SHAPE)
    damage(c, crash_during_a_sweep(c), b"\xff" * 2 * BLOCK)
    c.start("east")
    assert "inconsistent" in c.wait_state("east", "blocked")["reason"]
    c.refuses("east", "inconsistent", "failover", "pg", "--to", "east")
    follow(c, "east", "journal-corrupt", "failover")
    c.kill("east")
    c.start("east")
    assert c.wait_serving("east")["reason_code"] == "inconsistent"
    c.ctl("east", *c.ctl("east", "explain", "pg")["advice"][0].split("'")[1].split()[1:])
    assert c.group("east")["reason"] == ""
