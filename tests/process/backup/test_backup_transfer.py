#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""What backups, reads and resumed restores cost in requests and bytes, counted in front of a real MinIO server."""
import contextlib
import hashlib
import random
import signal
import subprocess

import pytest

from backup_readers import Meter, connected, run_offline, serving
from cases import MIB
from cluster import wait_for
from protection import Protected
from scenes import expect
from volume_data import volume_data

rng = random.Random(3)


@contextlib.contextmanager
def sites(minio, bucket, mib, *options):
    minio.create_bucket(bucket, locking=bool(options))
    with Protected(alone=True, size="512MiB") as c, Meter(minio) as meter:
        c.create_local(f"{mib}MiB")
        for offset in range(0, mib * MIB, 2 * MIB):
            c.write("east", volume_data(2 * MIB), offset)
        for site in c.sites:
            c.add_target(site, *minio.target(bucket, meter.endpoint), *options)
        c.location = "--location", *minio.target(bucket, meter.endpoint), "--key-file", c.key
        yield c, meter


def scatter(c, count):
    with c.volume("east") as v:
        for block in rng.sample(range(v.get_size() // 4096), count):
            v.pwrite(volume_data(4096), block * 4096)


@pytest.mark.full
def test_retained_points_cost_at_most_two_requests_each(minio):
    for bucket, options in ("plain", ()), ("locked", ("--lock", "400d")):
        with sites(minio, bucket, 2, *options) as (c, meter):
            counts = []
            for _ in range(12):
                scatter(c, 1)
                meter.take()
                c.ctl("east", "backup", "create", "pg")
                c.ctl("east", "backup", "prune", "pg", "--keep", "100")
                counts.append(meter.take()[0])
            expect("each point adds at most two requests", min(counts[-2:]) - min(counts[2:4]) <= 2 * 8, counts)
            (c.root / "east/store.protect/cache/t/pg").write_text("{}x")
            c.ctl("east", "backup", "prune", "pg", "--keep", "100")
            for path, _ in minio.versions(bucket, "layers/")[:1] if not options else ():
                minio.request("PUT", path, body=b"overwritten")
                c.refuses("east", "altered", "backup", "prune", "pg", "--keep", "1")


def test_a_reader_downloads_only_what_it_reads(minio):
    with sites(minio, "reader", 40) as (c, meter):
        for turn in range(4):
            scatter(c, 1200 if turn else 0)
            c.back_up(f"s{turn}")
        meter.take()
        with serving(c.bin("twinshore"), "pg", "--socket", c.root / "served", *c.location) as uris:
            with connected(uris["db"]) as served, c.volume("east") as live:
                expect("it has the content", served.pread(65536, 20 * MIB) == live.pread(65536, 20 * MIB))
                expect("a small read is cheap", (counts := meter.take())[1] < MIB, counts)
                for offset in range(0, 40 * MIB, MIB // 8):
                    expect("it has the content", served.pread(MIB // 8, offset) == live.pread(MIB // 8, offset))
                requests, downloaded = meter.take()
                expect("a scan reads ahead, and nothing twice", requests < 160 and downloaded < 55 * MIB, requests)


@pytest.mark.full
def test_interrupted_restores_resume(minio):
    with sites(minio, "resume", 160) as (c, meter):
        c.back_up("a")
        scatter(c, 2000)
        c.do_io("east", "discard 150M 1M")
        c.back_up("b")
        content, image = c.content("east"), c.root / "image"
        meter.take()
        c.ctl("west", "backup", "verify")
        whole = meter.take()[1]

        def interrupt(*args):
            meter.interrupt([c.bin("twinshore"), "--admin", c.path("west", "admin"), *args], whole // 2)

        def finish(*args, spent=0):
            def attempt():  # the daemon may not have seen the end of the connection yet
                code, answer = c.run("west", *args)
                expect("it ends or has to wait", code == 0 or answer["error"]["code"] == "busy", answer)
                return code == 0 and answer
            expect("it resumes", wait_for("the restore ends", 120, attempt)["resumed_bytes"] > whole // 4)
            total = spent + meter.take()[1]
            expect("little is downloaded twice", total < whole + 20 * MIB, (total, whole))

        restore = "backup", "restore", "--jobs", "2"
        interrupt(*restore, "pg")
        expect("no partial group appears", c.groups("west") == [])
        finish(*restore, "pg")
        expect("the group has its content", c.content("west") == content)
        c.ctl("west", "group", "delete", "pg", "--purge", "--force")

        interrupt(*restore, "pg/db", "--image", str(image))
        expect("no partial image appears", not image.exists())
        finish(*restore, "pg/db", "--image", str(image))
        expect("the image has its content", hashlib.sha256(image.read_bytes()).hexdigest() == content["db"][1])

        interrupt(*restore, "pg/db", "--as", "one/db")
        spent = meter.take()[1]
        c.restart("west")
        wait_for("the group is served", 60, lambda: c.run("west", "label", "set", "one", "a=b")[0] == 0)
        expect("a partial volume admits no client", not c.try_io("west", "read 0 4k", volume="one/db"))
        c.refuses("west", "another backup", *restore, "pg/db@a", "--as", "one/db")
        status, answer = c.run("west", "backup", "create", "one")
        expect("a backup of it says so", status == 1 and answer["result"] == "incomplete", answer)
        c.ctl("west", "policy", "set", "one", "p", "--every", "1h", "--keep", "1", "--backup", "t")
        c.ctl("west", "policy", "run", "one", "p")
        wait_for("so does a policy", 120, lambda: "volume is incomplete" in str(c.ctl("west", "events")))
        c.ctl("west", "policy", "delete", "one", "p")
        c.restart("west")  # ends the policy's prune
        wait_for("the group is served", 60, lambda: c.run("west", "label", "set", "one", "a=b")[0] == 0)
        meter.take()
        finish(*restore, "pg/db", "--as", "one/db", spent=spent)
        expect("the volume has its content", c.content("west", "one") == content)
        c.refuses("west", "had not finished", *restore, "one/db", "--image", str(c.root / "partial"))
        meter.take()
        c.ctl("west", "group", "delete", "one", "--force")

        interrupt(*restore, "pg")
        wait_for("the data is abandoned", 60, lambda: c.run("west", *restore, "pg", "--abandon")[0] == 0)
        c.refuses("west", "no interrupted restore", *restore, "pg", "--abandon")
        meter.take()
        interrupt(*restore, "pg")
        c.restart("west")
        finish(*restore, "pg")
        expect("the group has its content after a restart", c.content("west") == content)
        c.stop("west")
        expect("the store is consistent", c.checks_clean("west"))


@pytest.mark.full
def test_a_restore_resumes_after_the_daemon_has_ended_in_the_middle(minio):
    with sites(minio, "restart", 64) as (c, meter):
        c.back_up("a")
        for name, end in ("stopped", signal.SIGTERM), ("killed", signal.SIGKILL):
            restore = "backup", "restore", "pg", "--as", name, "--jobs", "1"
            meter.take()
            # At this rate, the store has taken a checkpoint by the time of the signal.
            with subprocess.Popen([c.bin("twinshore"), "--admin", c.path("west", "admin"), *restore,
                                   "--bandwidth=6MiB/s"], stderr=subprocess.PIPE, text=True) as command:
                wait_for("most is downloaded", 120, lambda: meter.downloaded > 48 * MIB)
                c.kill("west", end)
                expect("it says how to go on", "Repeat the command" in (said := command.stderr.read()), said)
            c.start("west")
            c.wait_admin("west")
            expect("no partial group appears", name not in c.groups("west"))
            expect("it resumes", c.ctl("west", *restore)["resumed_bytes"] > 0)
            expect("the group has its content", c.content("west", name) == c.content("east"))
        c.stop("west")
        expect("the store is consistent", c.checks_clean("west"))


@pytest.mark.full
def test_object_lock_outlasts_a_hostile_key_change(minio):
    with sites(minio, "keys", 2, "--lock", "1d") as (c, _):
        c.back_up("a")
        changed = c.ctl("east", "backup", "key", "change", "--new-key-file", str(c.root / "new"), "--generate-key")
        expect("the locked copies are reported", changed["old_config_versions"] == 2, changed)
        c.back_up("b")
        c.expect_restore("pg@a", c.content("east"))
        c.refuses("west", "has been replaced", "backup", "prune", "pg@a")
        expect("the old key reads nothing later",
               run_offline(c.bin("twinshore"), "backup", "verify", "pg@b", *c.location)[0] != 0)
