#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Backups to a directory.  East makes them, and west has only the directory and the key."""
import contextlib
import os
import random
import time

import pytest

from cases import MIB
from cluster import wait_for
from protection import Protected
from scenes import expect
from volume_data import volume_data

rng = random.Random(1)


@contextlib.contextmanager
def sites(mib=8):
    with Protected(alone=True, size="256MiB") as c:
        c.create_local(f"{mib}MiB")
        c.write("east", volume_data(mib * MIB, rng))
        c.add_target("east")
        c.add_target("west")
        yield c


def objects(c, kind):
    return sorted(p for p in (c.repo / kind).rglob("[0-9a-f]*") if p.is_file())


def stored(c):
    return sum(p.stat().st_size for p in objects(c, "data"))


def scatter(c, count):
    with c.volume("east") as v:
        for block in rng.sample(range(v.get_size() // 4096), count):
            v.pwrite(volume_data(4096, rng), block * 4096)


def test_every_point_restores_before_and_after_pruning():
    with sites() as c:
        points = {}

        def point(name):
            expect("only the first is full", c.back_up(name)["backup"]["incremental"] == bool(points))
            points[name] = c.content("east")

        c.ctl("east", "volume", "create", "pg/odd", "--size", str(MIB + 512), "--block-size", "512")
        c.write("east", b"secret!!" * 128, MIB - 512, "pg/odd")
        point("first")
        c.ctl("east", "volume", "resize", "pg/db", "--size", "12MiB")
        c.ctl("east", "volume", "create", "pg/huge", "--size", "100TiB")
        for offset in ((1 << 38) - 8192, (100 << 40) - 16384):
            c.write("east", volume_data(16384, rng), offset, "pg/huge")
        scatter(c, 500)
        point("grown")
        c.ctl("east", "rollback", "pg@first")
        point("shrunk")
        c.ctl("east", "volume", "resize", "pg/db", "--size", "12MiB")
        c.do_io("east", "discard 1M 2M", "write -z 4100k 12k")
        c.ctl("east", "volume", "delete", "pg/odd")
        c.ctl("east", "volume", "create", "pg/odd", "--size", "2MiB")
        point("regrown")
        scatter(c, 300)
        point("last")
        expect("nothing is stored in clear", not any(b"secret" in p.read_bytes() for p in objects(c, ".")))
        for name, content in points.items():
            c.expect_restore(f"pg@{name}", content)

        c.ctl("east", "backup", "prune", "pg", "--keep", "1", "--dry-run")
        c.ctl("east", "backup", "prune", "pg", "--keep-within", "1d")
        expect("all are listed in order", c.backups("west") == list(points))
        c.ctl("east", "backup", "prune", "pg@shrunk", "--compact")
        c.expect_restore("pg@regrown", points["regrown"])
        c.ctl("east", "backup", "prune", "pg", "--keep", "1", "--compact")
        expect("one full layer remains", len(objects(c, "layers")) == 1 and stored(c) < 7 * MIB, stored(c))
        c.expect_restore("pg", points["last"])

        c.refuses("east", "already exists", "backup", "restore", "pg")
        c.ctl("west", "backup", "restore", "pg")
        c.restart("west")
        c.wait_serving("west")
        expect("the restored group continues the chain", c.back_up("onward", "west")["uploaded_bytes"] < 8192)


@pytest.mark.full
def test_increments_are_as_small_as_the_changes_and_space_is_reclaimed():
    with sites() as c:
        c.ctl("east", "backup", "create", "pg")
        for _ in range(5):
            scatter(c, 300)
            sent = c.ctl("east", "backup", "create", "pg")["uploaded_bytes"]
            expect("moved blocks are not uploaded", 300 * 4096 < sent < 1.02 * 300 * 4096, sent)
        expect("only the base snapshot stays", list(c.snapshots("east")) == c.backups("east")[-1:])
        c.ctl("east", "backup", "prune", "pg", "--keep", "1")
        expect("obsolete data is deleted", stored(c) < 8.1 * MIB, stored(c))
        c.expect_restore("pg", c.content("east"))
        c.wait_task("east", "backup", "ok")


@pytest.mark.full
def test_damage_and_a_wrong_key_leave_no_group():
    with sites() as c:
        c.back_up("a")
        first, second = objects(c, "data")
        base = objects(c, "layers")[0]
        scatter(c, 10)
        c.back_up("b")

        def flipped(path):
            return path.read_bytes()[:-1] + bytes([path.read_bytes()[-1] ^ 1])

        (c.repo / "recovery/config").unlink()
        harm = [(p, flipped(p), "altered") for p in (second, base, objects(c, "points")[0], c.repo / "config")]
        harm += [(p, None, "missing") for p in (second, base, c.repo / "config")]
        harm += [(second, data, "altered") for data in (first.read_bytes(), b"", bytes(5 * MIB))]
        for path, data, cause in harm + [(c.key, b"another key of sufficient length", "wrong key")]:
            intact = path.read_bytes()
            path.unlink()
            if data is not None:
                path.write_bytes(data)
            c.refuses("west", cause, "backup", "restore", "pg")
            c.refuses("west", cause, "backup", "verify")
            expect("no group appears", c.groups("west") == [])
            if path == base:
                c.refuses("east", cause, "backup", "prune", "pg", "--keep", "1")
            path.write_bytes(intact)
            (c.repo / "recovery/config").unlink(missing_ok=True)  # prune has restored it
        expect("both are intact again", c.ctl("west", "backup", "verify")["verified"] == 2)

        second.unlink()
        expect("an incomplete chain is not extended", not c.back_up("c")["backup"]["incremental"])
        for path in objects(c, "data"):
            path.write_bytes(flipped(path))
        c.ctl("east", "backup", "create", "pg@c", "--full")
        c.ctl("east", "backup", "prune", "pg", "--keep", "1")
        c.expect_restore("pg", c.content("east"))


def test_a_killed_backup_resumes_and_excludes_prune():
    with sites(32) as c:
        with c.spawn("east", "backup", "create", "pg", "--bandwidth", "4MiB/s") as backup:
            wait_for("a pack is uploaded", 60, lambda: objects(c, "data"))
            c.procs["backup"] = backup
            c.freeze("backup")
            try:
                c.refuses("west", "in progress", "backup", "prune", "pg", "--keep", "1")
            finally:
                c.kill("backup")
        expect("it is not listed", c.backups("west") == [])
        before = stored(c)
        scatter(c, 10)
        result = c.ctl("east", "backup", "create", "pg")
        expect("nothing is uploaded twice",
               result["resumed_bytes"] == before and result["uploaded_bytes"] < 33 * MIB - before, result)
        c.ctl("west", "backup", "prune", "pg", "--keep", "1", "--history", result["backup"]["group_id"])
        c.expect_restore("pg", c.content("east"))


def test_lost_and_damaged_backups_do_not_count():
    with sites(1) as c:
        def passes():
            return c.run("east", "assess")[0] == 0

        c.back_up("a")
        expect("a backup counts", passes())
        objects(c, "data")[0].write_bytes(b"bad")
        c.refuses("east", "altered", "backup", "verify")
        expect("a damaged one does not", not passes() and c.ctl("west", "backup", "list")["backups"][0]["damaged"])
        c.wait_task("east", "backup", "failing", "damaged")
        expect("the next one is full", not c.back_up("b")["backup"]["incremental"])
        wait_for("it counts", 60, passes)
        c.ctl("east", "backup", "prune", "pg", "--keep", "1")
        expect("the marker goes with its layer", passes() and not objects(c, "damaged"))
        c.ctl("east", "backup", "prune", "pg@b")
        expect("a pruned backup does not count", not passes())
        c.ctl("east", "backup", "create", "pg@b")
        wait_for("it counts again", 60, passes)
        c.ctl("east", "backup", "target", "remove", "t")
        expect("nor does one in a removed target", not passes())


def decay(paths):
    """Damage that shows in neither the size nor the modification time."""
    for path in paths:
        path.write_bytes(path.read_bytes()[:-64] + bytes(64))
        os.utime(path, (1, 1))


def test_prune_keeps_what_only_damaged_data_would_replace():
    with sites(1) as c:
        c.back_up("intact")
        content = c.content("east")
        for name, *options in ("incremental",), ("full", "--full"), ("intact", "--full"):
            before = set(objects(c, "data"))
            if name != "intact":
                scatter(c, 10)
                c.snapshot("east", name)
            c.ctl("east", "backup", "create", f"pg@{name}", *options)
            decay(set(objects(c, "data")) - before)
            c.refuses("east", "altered", "backup", "prune", "pg", "--keep", "1")
            c.ctl("east", "backup", "prune", "pg", "--keep", "1")
            c.expect_restore("pg@intact", content)


def test_a_backup_does_not_build_on_unreported_damage():
    with sites(1) as c:
        c.add_target("east", str(c.repo), "--verify-every", "off")
        c.back_up("a")
        objects(c, "data")[0].write_bytes(b"overwritten")
        expect("an overwritten pack is found at once", not c.back_up("b")["backup"]["incremental"])
        expect("an event reports it", "is damaged" in str(c.ctl("east", "events")))
        decay(objects(c, "data"))
        expect("unchanged packs are not downloaded", c.back_up("c")["backup"]["incremental"])
        second = int(time.time())
        c.add_target("east", str(c.repo), "--verify-every", "1s")
        wait_for("the period passes", 60, lambda: int(time.time()) > second)
        expect("decay is found within the period", not c.back_up("d")["backup"]["incremental"])
        c.expect_restore("pg", c.content("east"))


@pytest.mark.full
def test_a_backup_ends_under_load_and_a_restore_reports_a_full_store():
    with Protected(alone=True, size="256MiB", sizes={"west": "64MiB"}) as c:
        c.create_local("80MiB")
        c.add_target("east")
        c.add_target("west")
        c.write("east", volume_data(2 * MIB, rng))
        with c.volume("east") as v, c.spawn("east", "backup", "create", "pg") as backup:
            wait_for("the backup ends", 60, lambda: all(v.pread(4096, 0) for _ in range(50)) and backup.poll() == 0)
        small, content = c.backups("east")[0], c.content("east")
        c.do_io("east", "write -P 7 0 80M")
        c.back_up("large")
        c.refuses("west", "grow the store", "backup", "restore", "pg")
        c.expect_restore(f"pg@{small}", content)


def test_a_restored_copy_does_not_replace_the_original():
    with sites(1) as c:
        c.back_up("production")
        c.ctl("west", "backup", "restore", "pg")
        c.write("west", bytes(4096))
        c.back_up("test", "west")
        c.ctl("west", "backup", "prune", "pg", "--keep", "1")
        expect("both remain", [b["site"] for b in c.ctl("east", "backup", "list")["backups"]] == ["east", "west"])
        c.expect_restore("pg", c.content("east"), "east")
        c.ctl("west", "group", "delete", "pg", "--force")
        c.refuses("west", "different groups named pg", "backup", "restore", "pg")
        c.expect_restore("pg@production", c.content("east"))


def test_mistakes_are_explained():
    with sites(1) as c:
        c.key.write_text(c.key.read_text() + " \t\r\n ")
        (c.root / "short").write_text("abc")
        add, key = ("backup", "target", "add"), ("--key-file", str(c.key))
        for cause, *args in [
                ("shorter than", *add, "u", str(c.root / "u"), "--key-file", str(c.root / "short")),
                ("other settings", *add, "t", str(c.root / "u"), *key),
                ("does not exist", *add, "u", "typo", *key),
                ("already has one", *add, "u", str(c.repo), "--key-file", str(c.root / "new"), "--generate-key"),
                ("unit", "backup", "prune", "pg", "--keep-within", "90"),
                ("% sign", "plan", "capacity", "--data", "1G", "--change", "0.1"),
                ("requires S3", *add, "u", str(c.root / "u"), "--lock", "1d", *key),
                ("--endpoint", *add, "u", "s3://bucket", *key),
                ("invalid location", *add, "u", "s3:bucket", *key),
                ("not defined", "backup", "list", "--target", "u"),
                ("no such snapshot", "backup", "create", "pg@none"),
                ("no backup", "backup", "restore", "pg"),
                ("no backups", "backup", "verify"),
                ("--keep", "backup", "prune", "pg"),
                ("--keep", "backup", "prune", "pg", "--keep", "0")]:
            c.refuses("east", cause, *args)
        expect("no useless key remains", not (c.root / "new").exists())
        c.repo.rename(c.root / "unmounted")
        c.refuses("east", "does not exist", "backup", "list")
        c.ctl("east", "backup", "target", "remove", "t")
        expect("no target remains", c.ctl("east", "backup", "target", "list")["targets"] == [])
