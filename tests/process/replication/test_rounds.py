# SPDX-License-Identifier: Apache-2.0
"""A replica in stream mode whose link is slower than the writer catches up in rounds."""
import contextlib
import datetime
import os
import threading

import nbd
import pytest

from cluster import Cluster, wait_for
from releases import PREVIOUS, release_build
from volume_data import write_blocks

PIECE = 64 << 10
PIECES = 16
LINK_BYTES_S = 1 << 20


def connect(c, site, volume="pg/db"):
    handle = nbd.NBD()
    handle.connect_uri(c.uri(site, volume))
    return handle


class Writer(threading.Thread):
    """Overwrites the same blocks in turn with numbered random data, several times faster than the link."""

    def __init__(self, c):
        super().__init__(daemon=True)
        self.handle, self.stopping, self.written, self.error = connect(c, "east"), threading.Event(), 0, None
        self.start()

    def run(self):
        try:
            while not self.stopping.wait(PIECE / LINK_BYTES_S):
                for number in range(self.written + 1, self.written + 9):
                    self.handle.pwrite(number.to_bytes(8, "big") + os.urandom(PIECE - 8), number % PIECES * PIECE)
                    self.written = number
            self.handle.shutdown()
        except nbd.Error as error:
            self.error = error

    def stop(self):
        self.stopping.set()
        self.join()


def last_write(c, site, volume="pg/db"):
    """The volume must be a state that the writer has passed through."""
    handle = connect(c, site, volume)
    numbers = sorted(int.from_bytes(handle.pread(4096, i * PIECE)[:8], "big") for i in range(PIECES))
    handle.shutdown()
    assert numbers == list(range(numbers[0], numbers[0] + PIECES))
    return numbers[-1]


def south(c):
    return next(peer for peer in c.group("east")["peers"] if peer["site"] == "south")


def await_round(c):
    """Until south has all that is committed now."""
    wait_for("rounds begin", 120, lambda: "rounds" in south(c))
    lsn = c.group("east")["commit_lsn"]
    wait_for("a round arrives", 120, lambda: c.group("south")["commit_lsn"] >= lsn)


def pause_after_round(c):
    """False if the replica streams, as it may after a round of compressible data."""
    c.run("east", "resume", "pg", "south")
    await_round(c)
    c.ctl("east", "pause", "pg", "south")
    return "rounds" in south(c)


def events(c):
    return c.sh([c.bin("twinshore"), "--admin", c.path("east", "admin"), "events"])


@contextlib.contextmanager
def overloaded(*options, **arguments):
    with Cluster(south="pair", stores=1, link={"delay_us": 20000, "rate": LINK_BYTES_S}, **arguments) as c:
        c.create_local()
        c.ctl("east", "group", "set", "pg", "--async", "south", *options)
        wait_for("south streams", 60, lambda: south(c)["state"] == "streaming")
        writer = Writer(c)
        try:
            yield c, writer
        finally:
            writer.stop()


def test_rounds_carry_all_that_a_stream_does():
    with overloaded("--keep-deleted", "1h", "--history", "1h") as (c, writer):
        for volume in ("pg/held", "pg/kept"):
            c.ctl("east", "volume", "create", volume, "--size", "4MiB")
        c.do_io("east", "write -P 7 0 1M", volume="pg/kept")
        c.snapshot("east", "doomed")
        await_round(c)
        wait_for("the first snapshot arrives", 120, lambda: "doomed" in c.snapshots("south"))

        c.ctl("east", "pause", "pg", "south")
        skipped = datetime.datetime.now(datetime.timezone.utc).strftime("%Y-%m-%dT%H:%M:%S.%f")[:-3] + "Z"
        c.ctl("east", "holder", "set", "pg/held", "node1")
        c.ctl("east", "deny", "add", "pg", "10.0.0.0/8")
        c.ctl("east", "label", "set", "pg/db", "tier=gold")
        c.ctl("east", "snapshot", "delete", "pg@doomed")
        c.ctl("east", "volume", "delete", "pg/kept")
        c.snapshot("east", "new")
        assert south(c)["mode"] == "async" and south(c)["rounds"]["newest_lacking_snapshot"] == "new"
        assert "the newest is new" in c.sh([c.bin("twinshore"), "--admin", c.path("east", "admin"), "status", "pg"])
        written = writer.written
        c.ctl("east", "resume", "pg", "south")
        await_round(c)
        wait_for("south lacks nothing", 120, lambda: south(c)["rounds"]["lacking_snapshots"] == 0)
        wait_for("only the user's snapshot is listed", 60,
                 lambda: list(c.snapshots("south")) == list(c.snapshots("east")) == ["new"])
        assert last_write(c, "south", "pg/db@new") == last_write(c, "east", "pg/db@new")
        assert "rounds -> streaming" not in events(c) and writer.error is None

        c.kill("east")
        wait_for("south takes over", 60, lambda: c.run(
            "south", "failover", "pg", "--to", "south", "--without-quorum", "--accept-loss", "unknown",
            "--fenced", "east")[0] == 0)
        assert last_write(c, "south") >= written
        assert not c.try_io("south", "write 0 4k", volume="pg/held")
        assert "10.0.0.0/8" in str(c.ctl("south", "deny", "list"))
        assert "gold" in str(c.ctl("south", "label", "list", "pg/db"))
        c.ctl("south", "volume", "undelete", "pg/kept")
        c.do_io("south", "read -P 7 0 1M", volume="pg/kept")
        c.refuses("south", "history", "snapshot", "create", "pg", "--at", skipped)


def test_a_switchover_during_rounds_loses_nothing():
    with overloaded() as (c, writer):
        await_round(c)
        assert "in rounds" in c.sh([c.bin("twinshore"), "--admin", c.path("east", "admin"), "status", "pg"])
        compared = c.run("east", "verify", "pg")[1]["sites"][1]
        assert compared["state"] == "lags" and compared["digest"]
        c.ctl("east", "switchover", "pg", "--to", "south", "--timeout", "90s", timeout=120)
        writer.stop()
        assert last_write(c, "south") >= writer.written


@pytest.mark.full
def test_rounds_count_as_following():
    with overloaded() as (c, _):
        await_round(c)
        compared = c.log("south").count("the comparison with east is complete")
        c.ctl("south", "resync", "pg", "--wait", "--timeout", "60s", timeout=90)
        wait_for("it has compared", 30, lambda: c.log("south").count("the comparison with east is complete") > compared)
        await_round(c)
        states, last = set(), south(c)["rounds"]["completed"] + 2

        def has_completed():
            peer = south(c)
            states.add(peer["state"])
            return peer["rounds"]["completed"] >= last
        wait_for("two more rounds arrive", 120, has_completed, eager=True)
        assert "connecting" not in states


def test_a_faster_link_ends_the_rounds():
    with overloaded() as (c, writer):
        await_round(c)
        c.link.say(f"--rate {1000 * LINK_BYTES_S} --delay-us 100")
        wait_for("south streams", 400, lambda: south(c)["state"] == "streaming")
        assert "rounds" not in south(c) and writer.error is None
        c.ctl("east", "verify", "pg")


def test_the_snapshots_of_rounds_yield_before_kept_data():
    with overloaded("--keep-deleted", "1h", "--bandwidth", "1MiB") as (c, writer):
        c.ctl("east", "volume", "create", "pg/kept", "--size", "32MiB")
        c.ctl("east", "volume", "create", "pg/large", "--size", "96MiB")
        c.do_io("east", "write -P 7 0 24M", volume="pg/kept")
        c.do_io("east", "write -P 1 0 96M", volume="pg/large")
        c.ctl("east", "volume", "delete", "pg/kept")
        wait_for("replication is paused during rounds", 180, lambda: pause_after_round(c))
        c.do_io("east", "write -P 2 0 96M", volume="pg/large")
        wait_for("the round is given up", 60, lambda: "short of space" in events(c))
        assert writer.error is None
        c.ctl("east", "volume", "undelete", "pg/kept")
        c.do_io("east", "read -P 7 0 24M", volume="pg/kept")


def has_all(c):
    return c.group("south")["commit_lsn"] >= c.group("east")["commit_lsn"]


@contextlib.contextmanager
def small_replica(used_mib):
    """South can hold about 100 MiB, and east's journal any burst."""
    with Cluster(south="pair", stores=1, sizes={"east": "2GiB", "south": "128MiB"}, link={"delay_us": 5000}) as c:
        c.create_local("256MiB")
        c.ctl("east", "group", "set", "pg", "--async", "south")
        wait_for("south streams", 60, lambda: south(c)["state"] == "streaming")
        for at in range(0, used_mib, 8):
            c.do_io("east", f"write -P 3 {at}M 8M")
            wait_for("south has the data", 60, lambda: has_all(c))
        c.link.say(f"--rate {LINK_BYTES_S // 2}")
        yield c


def burst(c, mib):
    for at in range(0, mib, 2):
        write_blocks(c, "east", at * 256, os.urandom(2 << 20))


def finish_quickly(c):
    c.link.say(f"--rate {100 * LINK_BYTES_S}")
    wait_for("south streams and has every write", 120, lambda: has_all(c) and south(c)["state"] == "streaming")
    c.ctl("east", "verify", "pg")


def test_a_replica_without_space_for_a_round_keeps_streaming():
    with small_replica(80) as c:
        burst(c, 40)
        wait_for("the lag is noticed", 120, lambda: "rounds" in events(c))
        assert "its store is short of space" in str(c.run("east", "explain", "pg")[1])
        finish_quickly(c)
        assert "-> full" not in c.log("south")


@pytest.mark.full
def test_a_round_that_runs_out_of_space_gives_way_to_the_stream():
    with small_replica(32) as c:
        burst(c, 32)
        wait_for("rounds begin", 120, lambda: "rounds" in south(c))
        c.ctl("south", "group", "create", "local")
        c.ctl("south", "volume", "create", "local/v", "--size", "52MiB", "--reserve")
        finish_quickly(c)
        assert "rounds -> lagging" in events(c)


@pytest.mark.full
def test_a_trim_makes_a_round_fit():
    with overloaded(sizes={"south": "64MiB"}) as (c, _):
        c.ctl("east", "volume", "create", "pg/large", "--size", "96MiB")
        wait_for("replication is paused during rounds", 180, lambda: pause_after_round(c))
        c.do_io("east", "write -P 1 0 80M", volume="pg/large")
        c.ctl("east", "resume", "pg", "south")
        wait_for("south is full", 120, lambda: "no space" in events(c))
        c.do_io("east", "discard 0 80M", volume="pg/large")
        await_round(c)


@contextlib.contextmanager
def with_older_snapshot():
    """South is about to be added.  The snapshot shares no block with the volume."""
    with Cluster(south="pair", stores=1, link={"delay_us": 20000, "rate": LINK_BYTES_S}) as c:
        c.create_local("32MiB")
        burst(c, 24)
        c.snapshot("east", "old")
        for _ in range(3):  # more than the journal holds
            c.do_io("east", "write -P 1 0 24M", "discard 0 24M")
        yield c


def copied_of_snapshot(c):
    transfer = south(c).get("transfer") or {}
    return transfer["done_bytes"] if transfer.get("kind") == "snapshot" else 0


@pytest.mark.full
def test_an_older_snapshot_arrives_although_no_session_lasts_long_enough():
    with with_older_snapshot() as c:
        writer = Writer(c)
        c.ctl("east", "group", "set", "pg", "--async", "south")
        await_round(c)
        for _ in range(6):
            wait_for("a part arrives", 120, lambda: copied_of_snapshot(c) > 8 << 20 or "old" in c.snapshots("south"))
            if "old" in c.snapshots("south"):
                break
            c.restart("south")
        assert "old" in c.snapshots("south")
        await_round(c)
        writer.stop()
        c.ctl("east", "verify", "pg@old", "--deep")


@pytest.mark.full
def test_an_older_snapshot_does_not_stop_the_recovery_point_after_a_burst():
    with with_older_snapshot() as c:
        burst(c, 8)
        writer = Writer(c)
        c.ctl("east", "group", "set", "pg", "--async", "south")
        wait_for("rounds begin", 120, lambda: "rounds" in south(c))
        writer.stop()
        wait_for("the copy of the snapshot begins", 120, lambda: copied_of_snapshot(c))
        c.do_io("east", "write 0 4k")
        wait_for("the write arrives", 120, lambda: has_all(c))
        assert "old" not in c.snapshots("south")
        wait_for("the snapshot arrives", 120, lambda: "old" in c.snapshots("south"))


@pytest.mark.upgrade
@pytest.mark.parametrize("order", [("south", "east"), pytest.param(("east", "south"), marks=pytest.mark.full)],
                         ids="-".join)
def test_a_downgrade_in_the_middle_of_a_round_loses_nothing(order):
    release = release_build(PREVIOUS)
    with overloaded() as (c, writer):
        await_round(c)
        c.link.say(f"--rate {LINK_BYTES_S // 16}")
        write_blocks(c, "east", 512, os.urandom(4 << 20))
        sent = c.sent("east")["ship"]
        wait_for("a round is under way", 120, lambda: c.sent("east")["ship"] > sent + PIECE)
        writer.stop()
        for site in order:
            assert not has_all(c)
            c.stop(site)
            c.builds[site] = release
            c.start(site)
            wait_for("the sites replicate", 120,
                     lambda: c.group(site) and south(c)["state"] not in ("down", "connecting"))
        finish_quickly(c)
        wait_for("south has deleted the snapshot of the comparison", 60,
                 lambda: not any(name.startswith("verify-") for name in c.snapshots("south")))
        wait_for("the snapshots of the rounds are gone", 60, lambda: not c.snapshots("east") | c.snapshots("south"))
        c.ctl("east", "switchover", "pg", "--to", "south")
        assert last_write(c, "south") == writer.written
