# SPDX-License-Identifier: Apache-2.0
"""Blocks that the store moves back under a snapshot are no change to anything that copies changes."""
import os
import socket
import struct

import pytest

from admin.test_admin_values import encode
from cluster import wait_for
from releases import PREVIOUS, release_build
from volume_data import BLOCK, read_blocks, self_checksummed, write_blocks

SCATTERED = [f"write -P 2 {block * BLOCK} {BLOCK}" for block in range(1, 1024, 8)]


def aged(c):
    """The snapshot b has blocks that are out of order because of a."""
    c.create_local()
    c.do_io("east", "write -P 1 0 4M")
    c.snapshot("east", "a")
    c.do_io("east", *SCATTERED)
    write_blocks(c, "east", 2, self_checksummed())
    c.snapshot("east", "b")
    return c


def defragment(c):
    c.ctl("east", "snapshot", "delete", "pg@a")
    wait_for("the blocks have moved", 60, lambda: c.status("east")["store"]["duplicated"] > len(SCATTERED) * BLOCK)


@pytest.mark.parametrize("xxh3", [True, False])
def test_only_the_written_block_is_listed_exported_and_shipped(cluster, tmp_path, xxh3):
    c = aged(cluster(south="pair", crc32c=not xxh3))
    c.ctl("east", "group", "set", "pg", "--async", "south", "--mode", "snapshot", "--every", "1h")
    wait_for("south has a snapshot", 60, lambda: c.snapshots("south"))
    defragment(c)
    shipped, data = c.metric("east", "twinshore_ship_data_bytes_total"), self_checksummed()
    write_blocks(c, "east", 2, data)
    c.snapshot("east", "c")
    for name in "pg", "pg/db":
        assert c.ctl("east", "diff", f"{name}@b", f"{name}@c")["bytes"] == BLOCK
    c.ctl("east", "snapshot", "export", "pg@c", str(tmp_path / "c"), "--since", "b")
    assert os.path.getsize(tmp_path / "c") < 2 * BLOCK
    wait_for("the switchover", 60, lambda: c.run("east", "switchover", "pg", "--to", "south")[0] == 0)
    c.wait_serving("south")
    assert read_blocks(c, "south", 2) == data
    assert c.metric("east", "twinshore_ship_data_bytes_total") - shipped <= 2 * BLOCK


@pytest.mark.full
def test_the_previous_release_reads_and_frees_moved_blocks(cluster):
    c = aged(cluster(sites=("east",)))
    image = read_blocks(c, "east", 0, 1024)
    defragment(c)
    c.snapshot("east", "c")
    for build, snapshot in (release_build(PREVIOUS), "b"), (c.build, "c"):
        c.stop("east")
        c.builds["east"] = build
        c.start("east")
        c.wait_serving("east")
        assert read_blocks(c, "east", 0, 1024, volume=f"pg/db@{snapshot}") == image
        c.ctl("east", "snapshot", "delete", f"pg@{snapshot}")
        assert read_blocks(c, "east", 0, 1024) == image
    c.stop("east")
    assert c.checks_clean("east")


def test_an_imported_group_still_takes_the_next_archive(cluster, tmp_path):
    source, target = aged(cluster(sites=("east",))), cluster(sites=("east",))
    source.snapshot("east", "same")
    source.do_io("east", "write -P 3 0 4k")
    source.snapshot("east", "c")
    for name, base in ("a", ""), ("b", "a"), ("same", "b"), ("c", "b"):
        source.ctl("east", "snapshot", "export", f"pg@{name}", str(tmp_path / name), *["--since", base] * bool(base))
        if name == "c":
            defragment(target)
        target.ctl("east", "snapshot", "import", str(tmp_path / name))
    assert target.ctl("east", "diff", "pg/db@b", "pg/db@c")["bytes"] == BLOCK


def test_a_diff_answers_while_it_finds_only_equal_blocks(cluster):
    """A client gives up when no part arrives within its timeout."""
    c = cluster(sites=("east",))
    c.create_local("16MiB")
    for name in "a", "b":
        c.do_io("east", "write -P 1 0 16M")
        c.snapshot("east", name)
    assert c.ctl("east", "diff", "pg/db@a", "pg/db@b")["ranges"] == []
    request = {"id": 1, "volume_diff": {"group": "pg", "volume": "db", "from": "a", "to": "b"}}
    with socket.socket(socket.AF_UNIX) as s, s.makefile("rb") as replies:
        s.settimeout(60)
        s.connect(c.path("east", "admin"))
        for frame in encode("Hello", {"version_min": 1, "version_max": 1}), encode("Request", request):
            s.sendall(struct.pack("<I", len(frame)) + frame)
            reply = replies.read(int.from_bytes(replies.read(4), "little"))
    assert reply.startswith(encode("Response", {"id": 1, "more": 1}))


CLONE = "volume clone pg/db@b pg/copy"
RELATIVES = {
    "renamed-group": [CLONE, "group rename pg new"],
    "renamed-origin": ["volume rename pg/db x", "volume clone pg/x@b pg/copy", "volume rename pg/x y"],
    "clone-of-a-clone": [CLONE, "volume clone pg/copy pg/second", "volume delete pg/copy --purge"],
    "undeleted-origin": [CLONE, "group set pg --keep-deleted 1d", "volume delete pg/db",
                         "volume undelete pg/db --as back"],
}


@pytest.mark.parametrize("case", RELATIVES)
def test_a_clone_keeps_sharing_its_blocks(cluster, case):
    c = aged(cluster(sites=("east",)))
    for command in RELATIVES[case]:
        c.ctl("east", *command.split())
    group = c.status("east")["groups"][0]["name"]
    # Merging visits volumes in the order of their slots, so this one's blocks move last.
    for name in "filler", "last":
        c.ctl("east", "volume", "create", f"{group}/{name}", "--size", "4MiB")
    c.do_io("east", "write -P 1 0 4M", volume=f"{group}/last")
    c.snapshot("east", "c", group)
    c.do_io("east", *SCATTERED[:8], volume=f"{group}/last")
    c.snapshot("east", "d", group)
    for name in "a", "c":
        c.ctl("east", "snapshot", "delete", f"{group}@{name}")
    assert wait_for("blocks have moved", 60, lambda: c.status("east")["store"]["duplicated"]) < 32 * BLOCK


def test_a_clone_takes_the_longest_names_and_labels(cluster):
    c, name = cluster(sites=("east",)), "n" * 63
    c.create_local()
    c.ctl("east", "volume", "rename", "pg/db", name)
    c.ctl("east", "group", "rename", "pg", name)
    c.snapshot("east", name, name)
    c.ctl("east", "volume", "clone", f"{name}/{name}@{name}", f"{name}/copy",
          "--label", "a=" + "x" * 777, "--label", "b=" + "x" * 777)
    assert len(c.group("east", name)["volumes"]) == 2
