# SPDX-License-Identifier: Apache-2.0
"""Pairs in which release 0.7.0 damaged the store of west, while it copied sparse clones there.

The image `low_counts` has reference counts that are too low. The others continue from it, with west as the primary: the
clones were deleted, which freed map pages that pg/db still uses. In `deleted_clones`, west aborted
when new clones were written, leaving a count on a free page.
In `lost_page`, another volume has overwritten those pages.
"""
import contextlib
import hashlib
import os
import signal
import threading
from collections.abc import Iterator
from typing import Any

import nbd
import pytest

from cluster import Failed, find_bin, wait_for
from marks import full, needs_root
from positions import wait_destaged
from releases import PREVIOUS
from scenes import Writer, Writes
from volume_data import BLOCK

pytestmark = needs_root()

FROZEN = {"stores": 1, "netns": True}
CLONES = [f"c{number}" for number in range(16)]


def own_blocks(volume: str) -> dict[int, bytes]:
    """Scattered over a TiB, behind the part that the writer uses."""
    hashes = (hashlib.sha256(f"{volume} {i}".encode()).digest() for i in range(200 if volume == "image" else 128))
    return {int.from_bytes(h[:4], "little") >> 4 | 1 << 13: bytes([h[4] | 1]) * BLOCK for h in hashes}


@contextlib.contextmanager
def connected(c: Any, site: str, volume: str) -> Iterator[Any]:
    handle = nbd.NBD()
    handle.connect_uri(c.uri(site, f"pg/{volume}"))
    yield handle
    handle.shutdown()


def unreadable(c: Any, site: str, volumes: list[str]) -> set[tuple[str, int]]:
    """Every block that can be read must be right."""
    found = set()
    for volume in volumes:
        with connected(c, site, volume) as handle:
            for number, data in (own_blocks("image") | (own_blocks(volume) if volume in CLONES else {})).items():
                try:
                    assert handle.pread(BLOCK, number * BLOCK) == data, (volume, number)
                except nbd.Error as e:
                    assert e.errno == "EIO"
                    found.add((volume, number))
    return found


def problems(c: Any, *options: str) -> list[str]:
    return list(c.run("west", "store", "check", c.path("west", "store"), *options)[1]["problems"])


def volumes(c: Any, site: str) -> list[str]:
    """Without the clone that was being written when the release aborted."""
    names = [v["name"] for v in c.ctl(site, "volume", "list", "pg")["volumes"]]
    clones = [clone for clone in CLONES if clone in names]
    return ["db", "db@image", *(clones if clones == CLONES else clones[:-1])]


def is_settled(c: Any, site: str) -> bool:
    """The writer is a plain NBD client, so a damaged primary asks for the switchover."""
    store = c.status(site)["store"]
    if "twinshore switchover" in store["repair_obstacle"]:
        c.run(site, "switchover", "pg", "--to", "east")
    return bool(store["audit_percent"] == store["repairs"] == 0)


def test_an_offline_repair_raises_the_counts(cluster: Any) -> None:
    c = cluster(image="cases/low_counts", stopped=("east", "west", "witness"), **FROZEN)
    assert problems(c)
    assert not problems(c, "--repair")


@pytest.mark.parametrize("image, east", [("low_counts", None), ("deleted_clones", None), ("lost_page", PREVIOUS)])
def test_the_replica_comes_back_whole_under_a_writer(cluster: Any, image: str, east: str | None) -> None:
    c = cluster(image=f"cases/{image}", versions={"east": east} if east else {}, **FROZEN)
    writes = Writes(c, find_bin(c.build, "ack_writer"))
    writer = Writer(writes, writes.sides()[0], rate=20)
    wait_for("west is audited and repaired", 90, lambda: is_settled(c, "west"))
    primary, _ = writes.in_sync_under(writer)
    c.ctl(primary, "switchover", "pg", "--to", "west")
    writes.in_sync()
    c.stop("east")
    assert not unreadable(c, "west", volumes(c, "west"))
    for volume in set(volumes(c, "west")) & set(CLONES):
        c.ctl("west", "volume", "delete", f"pg/{volume}", "--purge")
    assert c.ctl("west", "scrub")["bad"] == 0
    c.restart("west")
    assert not unreadable(c, "west", ["db@image"])
    c.stop("west")
    assert not problems(c)


@pytest.mark.parametrize("image", [full("low_counts"), full("deleted_clones"), "lost_page"])
def test_without_a_peer_only_the_listed_blocks_are_lost(cluster: Any, image: str) -> None:
    c = cluster(image=f"cases/{image}", stopped=("east", "west"), timers="default, peer_wait_reboot: 1s", **FROZEN)
    c.write_config("west")
    c.start("west")
    c.wait_serving("west")
    wait_for("west is audited", 60, lambda: c.status("west")["store"]["audit_percent"] == 0)
    listed = c.group("west")["unreadable"]
    lost = unreadable(c, "west", [volume for volume in volumes(c, "west") if "@" not in volume])
    for volume, number in lost:
        assert any(r["volume"] == volume and 0 <= number * BLOCK - r["offset"] < r["bytes"] for r in listed)
    assert bool(lost) == bool(listed) == bool(c.status("west")["store"]["repair_obstacle"])
    assert bool(lost) == (image != "low_counts")
    assert bool(lost) == ("no other site" in str(c.ctl("west", "explain", "pg")))


# --- the history of the images, for make_images.py; the damage depends on timing ---

def write_own_blocks(c: Any, site: str, owner: str, volume: str) -> None:
    with connected(c, site, volume) as handle:
        for number, data in own_blocks(owner).items():
            handle.pwrite(data, number * BLOCK)


def low_counts(c: Any) -> None:
    c.create_local("1TiB")
    for volume in "image", *CLONES:
        if volume != "image":
            c.ctl("east", "volume", "clone", "pg/db@image", f"pg/{volume}")
        write_own_blocks(c, "east", volume, "db" if volume == "image" else volume)
        if volume == "image":
            c.snapshot("east", "image")
    c.ctl("east", "volume", "create", "pg/scratch", "--size", "4MiB")
    c.do_io("east", *["write -P 9 0 4M"] * 24, volume="pg/scratch")  # more than the journal holds
    c.ctl("east", "volume", "delete", "pg/scratch")
    c.ctl("east", "group", "set", "pg", "--sync", "west")
    while True:
        c.in_sync()
        wait_for("west has the snapshot", 60, lambda: "image" in c.snapshots("west"))
        c.stop("west")
        if (found := problems(c)) and all("reference count" in problem for problem in found):
            break
        c.sh([c.bin("twinshore"), "store", "format", c.path("west", "store"), "--force"])
        c.start("west")
        wait_for("west has a copy", 60, lambda: "image" in (c.status("west") and c.snapshots("west") or ()))
    c.start("west")
    c.in_sync()


def delete_clones_at_west(c: Any) -> None:
    """Continues from low_counts."""
    c.ctl(c.in_sync(), "switchover", "pg", "--to", "west")
    c.in_sync()
    for volume in CLONES:
        c.ctl("west", "volume", "delete", f"pg/{volume}", "--purge")
    wait_for("the clones are freed", 60, lambda: c.ctl("west", "df")["live"] < 2 << 20)


def deleted_clones(c: Any) -> None:
    delete_clones_at_west(c)
    daemon = c.procs["west"]
    daemon.expected.add(-signal.SIGABRT)

    def prevent_failover() -> None:
        os.waitid(os.P_PID, daemon.pid, os.WEXITED | os.WNOWAIT)
        c.freeze("witness")
    threading.Thread(target=prevent_failover, daemon=True).start()
    with contextlib.suppress(Failed, nbd.Error, TypeError):  # when it aborts
        for volume in CLONES:
            c.ctl("west", "volume", "clone", "pg/db@image", f"pg/{volume}")
            write_own_blocks(c, "west", volume, volume)
            wait_destaged(c, "west")
    assert c.wait_exit("west") != 0, "the release aborts"


def lost_page(c: Any) -> None:
    delete_clones_at_west(c)
    c.ctl("west", "volume", "create", "pg/other", "--size", "1TiB")
    for volume in CLONES:  # its map takes the freed pages
        write_own_blocks(c, "west", volume, "other")
    wait_destaged(c, "west")
    c.restart("west")
    c.ctl(c.in_sync(), "switchover", "pg", "--to", "west")
    c.in_sync()
    assert unreadable(c, "west", ["db"])
