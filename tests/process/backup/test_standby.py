# SPDX-License-Identifier: Apache-2.0
"""A standby group follows another cluster's backups, and can take over from it."""
import contextlib
import os
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import nbd
import pytest

from advice import find, wait_gone
from cases import MIB
from cluster import wait_for
from marks import full
from paired import Side, paired
from positions import wait_destaged
from s3_server import Minio, SeaweedFS
from volume_data import BLOCK, replace_in_store, volume_data
from workstation import Workstation

SOURCES = Path(__file__).parents[3]


def causes(c):
    return [p["cause"] for p in c.group(c.head())["problems"]]


def read(c, export, size=BLOCK):
    with c.volume(c.head(), export) as v:
        return v.pread(size, 0)


def follows(a, b):
    content = a.ship()
    b.standby("sync")
    assert b.data() == content


def volume_ids(c):
    return {v["name"]: v["uuid"] for v in c.group(c.head())["volumes"]}


@pytest.fixture(params=[None, full(Minio), full(SeaweedFS)])
def location(request):
    with request.param() if request.param else contextlib.nullcontext() as server:
        if server:
            server.create_bucket("bucket")
        yield server and server.target("bucket/pair")


def test_a_filesystem_fails_over_and_moves_back(location, tmp_path):
    image = tmp_path / "image"
    subprocess.run(["/sbin/mkfs.ext4", "-q", "-d", SOURCES / "docs", image, "16M"], check=True)

    def add_file(c, name):
        subprocess.run(["/sbin/debugfs", "-wR", f"write {SOURCES}/README.md {name}", image], check=True)
        subprocess.run(["nbdcopy", image, c.uri(c.head())], check=True)

    with paired(location, interval="2s") as (a, b):
        add_file(a, "first")
        follows(a, b)
        assert not b.is_writable()
        add_file(a, "second")
        shipped = a.ship()
        code, refusal = b.run(b.head(), "standby", "failover", "pg", "--fenced", "a")
        assert code == 3 and "--fenced a --accept-loss unknown" in refusal["error"]["hint"]
        with pytest.raises(nbd.Error), a.volume("east") as client:
            client.pwrite(b"x" * BLOCK, 0)
            b.take_from(a)
            wait_for("the old owner stops", 60, lambda: a.pairing()["role"] == "standby")
            client.pwrite(b"y" * BLOCK, 0)
        assert b.data() == shipped and not a.is_writable()
        kept = a.pairing()["kept_snapshot"]

        add_file(b, "third")
        b.standby("release")
        assert not b.is_writable() and b.pairing()["released"]
        a.standby("promote")
        assert not b.standby("sync")["released"]
        assert a.is_writable() and read(a, "pg/db", 16 * MIB) == image.read_bytes()
        assert read(a, f"pg/db@{kept}") == b"x" * BLOCK


@pytest.mark.full
def test_changes_of_the_volumes_are_followed():
    with paired() as (a, b):
        a.put(os.urandom(4 * MIB))
        a.do("volume", "create", "pg/old", "--size", "1MiB")
        a.snapshot("east", "small")
        follows(a, b)
        before = volume_ids(b)["db"]
        a.do("volume", "delete", "pg/old")
        a.do("volume", "create", "pg/odd", "--size", str(MIB + 512), "--block-size", "512", "--label", "tier=gold")
        a.do("volume", "resize", "pg/db", "--size", "32MiB")
        a.put(os.urandom(512), MIB, "odd")
        a.put(os.urandom(MIB), 30 * MIB)
        a.ship()
        with a.volume("east") as v:
            v.trim(MIB + BLOCK, BLOCK)
            v.zero(BLOCK, 3 * MIB)
        follows(a, b)
        assert volume_ids(b)["db"] == before, "the backups were applied incrementally"
        assert "gold" in str(b.do("label", "list", "--kind", "volume"))
        a.do("volume", "rename", "pg/odd", "even")
        follows(a, b)
        a.do("rollback", "pg@small")
        a.ship()
        a.do("volume", "resize", "pg/db", "--size", "32MiB")
        follows(a, b)

        before = volume_ids(b)["db"]
        a.put(bytes(MIB) + os.urandom(MIB))
        content = a.ship()
        a.do("backup", "prune", "pg", "--keep", "1", "--compact")
        b.standby("sync")
        assert b.data() == content and volume_ids(b)["db"] == before
        assert list(b.snapshots(b.head())) == [b.pairing()["snapshot"]]


@pytest.mark.full
def test_commands_that_would_break_the_pairing_are_refused():
    with paired() as (a, b):
        site, consent = b.head(), ("--accept-loss", "unknown", "--fenced")
        b.refuses(site, "not applied a backup", "standby", "failover", "pg", *consent, "a")
        follows(a, b)
        point = f"pg@{b.pairing()['snapshot']}"
        for command in (("volume", "create", "pg/new", "--size", "1MiB"), ("volume", "delete", "pg/db"),
                        ("volume", "resize", "pg/db", "--size", "1GiB"), ("volume", "rename", "pg/db", "x"),
                        ("snapshot", "create", "pg"), ("snapshot", "delete", point), ("rollback", point)):
            b.refuses(site, "is a standby", *command)
        b.refuses(site, "has not released", "standby", "promote", "pg")
        b.refuses(site, "owner is cluster a", "standby", "failover", "pg", *consent, "c")
        b.refuses(site, "owner is cluster a", "standby", "release", "pg")
        assert b.pairing()["state"] == "ok"
        b.do("clone", point, "test")
        b.write(site, bytes(BLOCK), volume="test/db")
        b.refuses(site, "it has volumes", "standby", "follow", "test", "--target", "t", "--as", "b")
        b.refuses(site, "typo", "standby", "enable", "test", "--target", "typo", "--as", "b")
        assert len(b.do("standby", "list")["groups"]) == 1
        with a.volume("east"):
            a.refuses("east", "has clients", "standby", "release", "pg")
        a.standby("release", "--force")
        a.expect_restore("pg", a.data(), "east")
        with ThreadPoolExecutor() as pool:
            won = list(pool.map(lambda c: c.run(c.head(), "standby", "promote", "pg")[0] == 0, (a, b)))
        assert sorted(won) == [False, True] and [a.is_writable(), b.is_writable()] == won


@pytest.mark.full
@pytest.mark.parametrize("event", ["kill", "move", "takeover"])
def test_an_interrupted_backup_is_applied_whole_or_not_at_all(event):
    with paired(volume="32MiB", standby_sites=("east", "west", "north"), size="512MiB") as (a, b):
        a.do("volume", "create", "pg/old", "--size", "1MiB")
        a.put(b"o" * BLOCK, volume="old")
        follows(a, b)
        old = b.data()
        for site in b.sites:
            b.add_target(site, *b.location, "--bandwidth", "2MiB/s", "--jobs", "1")
        a.do("volume", "delete", "pg/old")
        a.put(os.urandom(32 * MIB))
        new, first = a.ship(), b.head()
        b.wait(first, "in-sync")
        b.refuses(first, "in time", "standby", "sync", "pg", "--timeout", "1s")
        wait_for("a part is written", 60, lambda: b.group(first)["volumes"][0]["used"] > 0)
        assert b.pairing()["applying"]
        assert read(b, "pg/db", 32 * MIB) == bytes(32 * MIB) and read(b, "pg/old") == b"o" * BLOCK
        if event == "move":
            b.do("group", "move", "pg", "--from", first, "--to", next(s for s in b.sites if not b.group(s)))
        else:
            b.kill(first)
        wait_for("another primary", 90, lambda: b.head() != first)
        b.wait_serving(b.head())
        if event != "takeover":
            wait_for("the backup is applied", 120, lambda: not b.pairing()["request_pending"] and
                     not b.pairing()["applying"])
            assert not b.is_writable()
        b.take_from(a, "--no-sync")
        assert b.data() == (old if event == "takeover" else new) and b.is_writable()


@pytest.mark.full
def test_an_empty_namesake_cannot_replace_the_owner():
    with paired() as (a, b):
        b.standby("disable")
        enable = ("standby", "enable", "pg", "--target", "t", "--as", "b")
        assert "standby follow" in b.run(b.head(), *enable)[1]["error"]["hint"]
        assert not b.standby("list")["groups"]
        b.do("volume", "create", "pg/other", "--size", "1MiB")
        b.refuses(b.head(), "belongs to another group", *enable)
        b.do("volume", "delete", "pg/other")
        b.refuses(b.head(), "no volumes", "standby", "failover", "pg", "--fenced", "a", "--accept-loss", "unknown")
        assert a.standby("sync")["role"] == "owner"


@pytest.mark.full
def test_every_site_reports_a_failing_standby():
    with paired(interval="1s", standby_sites=("east", "west", "north")) as (a, b):
        a.do("policy", "set", "pg", "dr", "--every", "1d", "--keep", "2", "--backup", "t")
        follows(a, b)
        b.refuses(b.head(), "is a standby", "policy", "run", "pg", "dr")
        os.rename(a.repo, f"{a.repo}.away")
        for site in b.sites:
            find(b, site, "standby-failing", "--cluster")
        assert not b.do("status", "--cluster")["groups"][0]["blocked"]
        os.rename(f"{a.repo}.away", a.repo)
        for site in b.sites:
            wait_gone(b, site, "standby-failing", "--cluster")


@pytest.mark.full
def test_backups_of_a_discarded_history_are_not_applied():
    with paired() as (a, b):
        follows(a, b)
        a.put(b"x" * BLOCK)
        a.snapshot("east", "discarded")
        b.take_from(a)
        a.do("backup", "create", "pg@discarded")
        b.put(b"b" * BLOCK)
        b.standby("release")
        a.standby("promote")
        final = b.standby("sync")["kept_snapshot"]
        assert read(a, "pg/db") == read(b, "pg/db") == b"b" * BLOCK
        follows(a, b)
        assert final not in b.snapshots(b.head())


@pytest.mark.full
def test_status_names_what_keeps_a_standby_behind():
    with paired() as (a, b):
        follows(a, b)
        good = b.data()
        wait_for("the metric", 30, lambda: 'twinshore_standby_recovery_point_seconds{group="pg",policy="",target="t",'
                 'site=""} 1' in b.metrics(b.head()))
        b.standby("follow", "--target", "t", "--as", "b", "--max-age", "1s", "--interval", "1h")
        wait_for("it is stale", 30, lambda: "standby-stale" in causes(b))

        data = volume_data(MIB)
        a.put(data)
        wait_destaged(a, "east")
        replace_in_store(a.store_of("east"), data[:BLOCK], b"\xee" * BLOCK)
        a.run("east", "backup", "create", "pg")
        b.refuses(b.head(), "unreadable", "standby", "sync", "pg")
        wait_for("it is failing", 30, lambda: "standby-failing" in causes(b))
        assert b.data() == good
        a.put(data[BLOCK:2 * BLOCK])
        follows(a, b)

        shutil.rmtree(a.repo / "owners")
        a.refuses("east", "lacks the ownership record", "standby", "sync", "pg")
        wait_for("the owner reports it", 30, lambda: "ownership-unknown" in causes(a))
        a.standby("enable", "--target", "t", "--as", "a")
        follows(a, b)

        good = b.data()
        shutil.rmtree(a.repo)
        assert b.run(b.head(), "standby", "disable", "pg")[0] == 3
        b.standby("disable", "--fenced", "a", "--accept-loss", "unknown")
        assert b.is_writable() and b.data() == good


@pytest.mark.full
def test_a_default_pairs_each_group_and_its_policy_moves_with_it():
    with Side("a", admin_tcp=True) as a, Side("b", admin_tcp=True) as b:
        desks = {c: Workstation.of(c) for c in (a, b)}
        for c, w in desks.items():
            w.ok("backup", "target", "add", "t", str(a.repo), "--key-file", str(a.key), "--generate-key")
            w.ok("standby", "default", "set", "t", "--as", c.name, "--interval", "3s")
        a.create_local()
        a.do("policy", "set", "pg", "dr", "--every", "3s", "--keep", "5", "--backup", "t")
        wait_for("a standby", 90, lambda: any(g["snapshot"] for g in desks[b].ok("standby", "list")["groups"]))
        for old, new in (a, b), (b, a):
            data = os.urandom(BLOCK)
            old.put(data)
            wait_for("the write arrives", 90, lambda: read(new, "pg/db") == data)
            desks[old].ok("standby", "release", "pg")
            desks[new].ok("standby", "promote", "pg")


@pytest.mark.full
def test_a_request_is_accepted_while_others_begin_and_end():
    with paired() as (a, b), ThreadPoolExecutor(8) as pool:
        follows(a, b)
        site = b.head()
        answers = list(pool.map(lambda _: b.run(site, "standby", "sync", "pg"), range(40)))
        errors = [document["error"]["message"] for status, document in answers if status != 0]
        assert len(errors) < len(answers) and all("has replaced the request" in text for text in errors), set(errors)
