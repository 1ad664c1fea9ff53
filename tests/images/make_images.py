#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Write images with the builds of earlier releases. This needs root, the git history and a test build.

usage: make_images.py [NAME...]

A name is that of a set, such as releases/0.8.0, or of a case, such as cases/grown_store. Without names, it writes the
missing ones. The clock is set back to 2024, so that no test meets data from the future.
"""
import contextlib
import itertools
import os
import signal
import struct
import sys
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / folder) for folder in ("process", "process/lib")]

import nbd  # noqa: E402

from admin.test_labels import connect  # noqa: E402
from attach import test_replaced_writer as writers  # noqa: E402
from backup import test_standby_cost as standby  # noqa: E402
from cluster import Cluster, wait_for  # noqa: E402
from frozen import IMAGES, freeze, kill_all  # noqa: E402
from pool import Pool  # noqa: E402
from positions import wait_destaged  # noqa: E402
from protection import SteppedClock  # noqa: E402
from releases import release_build  # noqa: E402
from replication import test_resync_stamps as stamps, test_verify_deep as deep  # noqa: E402
from snapshots import test_new_replicas as replicas  # noqa: E402
from stores import test_journal_damage as journal, test_large_volume as large  # noqa: E402
from stores import test_shared_log as shared_log  # noqa: E402
from upgrade import test_damaged_stores as damaged, test_unfinished_returns as returns  # noqa: E402
from upgrade import test_upgrade_store as first  # noqa: E402
from upgrade.release_set import (DB_BLOCKS, FEATURES, LOAD_BEGIN, RELEASES, SETS, WRITTEN, block,  # noqa: E402
                                 digest, has, shape)
from volume_data import BLOCK, write_blocks  # noqa: E402

QUORUM_ENTRIES = 600  # Raft takes a snapshot after 512


def build(version: str) -> str:
    return str(release_build(RELEASES[version.partition("-")[0]]))


# --- the set of a release ---

def do(c: Any, line: str) -> None:
    """Some commands must wait for the quorum, or for the versions of the other members."""
    def succeeds() -> bool:
        status, document = c.run("east", *line.split())
        if status != 0:
            print(f"{line}: {document}", file=sys.stderr)
        return bool(status == 0)
    wait_for(line, 10, succeeds)


def overwrite(c: Any, generation: int, every: int) -> None:
    for number in range(0, LOAD_BEGIN // 2, every):
        write_blocks(c, "east", number, block(number, generation))


def fill_raft_log(c: Any) -> None:
    """The features that follow are then in entries after the snapshot."""
    for number in range(QUORUM_ENTRIES):
        do(c, f"group set pg --history {number % 2 + 1}m")
    for member in c.members:
        log = Path(c.path(member, "quorum/quorum.log")).read_bytes()
        assert max(struct.unpack_from("<Q", log, slot + 40)[0] for slot in (1 << 20, 2 << 20)) > 500, "no snapshot"


@contextlib.contextmanager
def writing(c: Any, acknowledged: dict[int, int]) -> Iterator[None]:
    """Notes the generation of each block. The one write in flight is noted as unknown, with 0."""
    def write() -> None:
        with contextlib.suppress(nbd.Error):
            for generation, number in ((g, n) for g in itertools.count(3) for n in range(LOAD_BEGIN, DB_BLOCKS)):
                acknowledged[number] = 0
                handle.pwrite(block(number, generation), number * BLOCK)
                acknowledged[number] = generation
    handle = nbd.NBD()
    handle.connect_uri(c.uri("east"))
    writer = threading.Thread(target=write)
    writer.start()
    wait_for("the writer writes", 60, lambda: len(acknowledged) > 100, eager=True)
    yield
    writer.join()


def make_set(name: str) -> None:
    with Cluster(build(name), base="/tmp", **shape(name)) as c:
        root = Path(c.dir)
        c.create(f"{DB_BLOCKS * BLOCK}")
        if c.members:
            fill_raft_log(c)
        overwrite(c, 1, 1)
        c.snapshot("east", "first")
        for feature in FEATURES:
            for line in feature.commands.splitlines() if has(name, feature.since) else ():
                do(c, line)
        overwrite(c, 2, 16)
        c.do_io("east", "discard 64k 128k", "write -z 256k 8k")
        c.snapshot("east", "second")
        do(c, f"snapshot export pg@first {root}/full.archive")
        do(c, f"snapshot export pg@second {root}/incremental.archive --since first")
        if has(name, "0.3.0"):
            for site in c.sites:
                c.ctl(site, "backup", "target", "add", "t", f"{root}/backups", "--key-file", f"{root}/backup.key",
                      "--generate-key")
            for snapshot in "first", "second":
                do(c, f"backup create pg@{snapshot}")
        wait_for("west has the snapshots", 60, lambda: "second" in c.snapshots("west"))
        c.in_sync()
        digests = {volume: digest(c, "east", volume) for volume in ("pg/db@first", "pg/db@second", "pg/db", "copy/db")}
        acknowledged: dict[int, int] = {}
        with writing(c, acknowledged):
            kill_all(c)
        freeze(f"releases/{name}", c, {"digests": digests, "acknowledged": acknowledged})


# --- cases: the writer is the release, and the test that reads the image describes the rest ---

def grown_store(c: Any) -> None:
    c.create_local("1TiB")
    c.ctl("east", "store", "grow", "--size", "640MiB")
    c.do_io("east", "write -P 1 0 280M", *[f"write -P 2 {i}G 4k" for i in range(1, 800)])
    c.snapshot("east", "one")
    c.do_io("east", "read -P 2 799G 4k", volume="pg/db@one")
    c.stop("east")
    c.start("east")
    c.procs["east"].expected.add(-signal.SIGABRT)
    assert c.wait_exit("east") != 0, "the release cannot open the store"


def largest_volume(c: Any) -> None:
    c.create_local(str(first.EIB))
    c.procs["east"].expected.add(-signal.SIGABRT)
    c.do_io("east", "write -P 1 0 4k", f"write -P 2 {first.EIB - 4096} 4k")
    assert c.wait_exit("east") != 0, "the release aborts while destaging"


def wasted_space(c: Any) -> None:
    c.create_local()
    c.do_io("east", "write -P 1 0 8M")
    c.snapshot("east", "one")
    c.do_io("east", *[f"write -P 2 {64 * i}k 4k" for i in range(128)])
    wait_destaged(c, "east")
    c.stop("east")


def unshipped_snapshots(c: Any) -> None:
    c.create_local()
    for i in range(15):  # more than one page of the list
        c.do_io("east", f"write -P {i} 0 4k")
        c.snapshot("east", f"s{i}")
    c.ctl("east", "snapshot", "delete", "pg@s3")
    for _ in range(3):
        c.outrun_journal("east")


def reference_limit(c: Any) -> None:
    large.clones_rewrite_a_block_between_snapshots(c, large.ROUNDS_OF_THE_IMAGE)
    wait_for("the release stops destaging", 60, lambda: "cannot destage" in c.log("east"))


def damaged_segment_header(c: Any) -> None:
    journal.damage(c, journal.crash_during_a_sweep(c) + 100, b"\x01")


def differing_replicas(c: Any) -> None:
    deep.damage_the_primary(c, b"".join(block(number, 1) for number in range(1024)))


def return_to(c: Any, site: str, version: str) -> None:
    c.builds[site] = build(version)
    c.restart(site)


def unmaintained_writer(c: Any) -> None:
    c.create("8MiB")
    c.ctl("east", "volume", "set", "pg/db", "--exclusive", "on")
    with contextlib.closing(connect(c, "east", f"{writers.RECORDED}&gen=1")) as client:
        writers.write(client, writers.OLD)
    return_to(c, "west", "0.5.0")
    writers.switch_over(c)
    with contextlib.closing(connect(c, "west", f"{writers.UNRECORDED}&gen=1")) as client:
        writers.write(client, writers.NEW)
        kill_all(c)


def stranded_snapshots(c: Any) -> None:
    return_to(c, "north", "0.5.0")
    wait_for("east sees north again", 60, lambda: c.sees_all("east"))
    replicas.strand_snapshots_at_east(c)
    c.wait_reason("east", "pg", "a snapshot that the primary lacks")


def make_standby_pair() -> None:
    """The repository and its key are in the image of a."""
    with standby.standalone_pair(8, build=build("0.5.0"), base="/tmp") as (a, b):
        a.put(b"".join(block(number, 1) for number in range(2048)))
        a.standby("release")
        b.standby("promote")
        freeze("cases/standby_b", b, {})
        freeze("cases/standby_a", a, {})


CASES: dict[str, tuple[str, Any, dict[str, Any], Callable[[Any], dict[str, Any] | None]]] = {
    "grown_store": ("0.1.0", Cluster, first.ALONE, grown_store),
    "largest_volume": ("0.1.0", Cluster, first.ALONE, largest_volume),
    "wasted_space": ("0.1.0", Cluster, first.ALONE, wasted_space),
    "unshipped_snapshots": ("0.1.0", Cluster, first.PAIR, unshipped_snapshots),
    "unfreed_volume": ("0.3.0", large.Large, large.HUGE, large.delete_huge_volume),
    "reference_limit": ("0.3.0", large.Large, large.CLONED, reference_limit),
    "damaged_segment_header": ("0.4.0", Cluster, journal.SHAPE, damaged_segment_header),
    "differing_replicas": ("0.4.0", Cluster, deep.FROZEN, differing_replicas),
    "shared_leaf": ("0.4.0", Cluster, stamps.FROZEN, stamps.share_a_leaf_and_resync),
    "low_counts": ("0.7.0", Cluster, damaged.FROZEN, damaged.low_counts),
    "deleted_clones": ("0.7.0", Cluster, {**damaged.FROZEN, "image": "cases/low_counts"}, damaged.deleted_clones),
    "lost_page": ("0.7.0", Cluster, {**damaged.FROZEN, "image": "cases/low_counts"}, damaged.lost_page),
    "unmaintained_writer": ("0.8.0", Cluster, {**writers.FROZEN, "config": {"xxh3": "false"}}, unmaintained_writer),
    "stranded_snapshots": ("0.8.0", Pool, replicas.FROZEN, stranded_snapshots),
    "unfinished_returns": ("0.9.0", Cluster, returns.FROZEN, returns.unfinished_returns),
    "shared_log": ("0.10.0", Cluster, shared_log.FROZEN, shared_log.fill_log_and_kill),
}


def make(name: str) -> None:
    kind, _, item = name.partition("/")
    if kind == "releases":
        make_set(item)
    elif item == "standby_a":
        make_standby_pair()
    else:
        version, fixture, options, scene = CASES[item]
        with fixture(build=build(version), base="/tmp", **options) as c:
            freeze(name, c, scene(c) or {})


def main() -> None:
    for version in RELEASES:  # under the true clock
        build(version)
    names = [*(f"releases/{name}" for name in SETS), *(f"cases/{name}" for name in (*CASES, "standby_a"))]
    for name in sys.argv[1:] or [name for name in names if not (IMAGES / f"{name}.tar.xz").exists()]:
        with SteppedClock() as clock:
            clock.move_to(WRITTEN)
            make(name)
        print(f"{name}: {os.path.getsize(IMAGES / f'{name}.tar.xz') >> 10} KiB", flush=True)


if __name__ == "__main__":
    main()
