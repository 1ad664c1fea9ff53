# SPDX-License-Identifier: Apache-2.0
"""The bytes that cross the link to a distant site, as a relay counts them: both directions, with TLS."""
import collections
import random
import time

import pytest

from cluster import BUILD, wait_for
from marks import full, needs_root
from postgres import NEEDS_POSTGRESQL, Database
from volume_data import write_blocks
from wan import Wan

MIB = 1 << 20
LINK = {"rate": 12_500_000}
WRITTEN = r'twinshore_io_bytes_total\{op="write"\}'


def crossed(line):
    """Since the last call."""
    return sum(line.say("stats")["bytes"])


def catch_up(c, primary="east", replica="south", head=None):
    head = head or c.wait_serving(primary)["head_lsn"]
    wait_for(f"{replica} has caught up", 60, lambda: (c.group(replica) or {}).get("commit_lsn", 0) >= head)


@NEEDS_POSTGRESQL[0]
@NEEDS_POSTGRESQL[1]
def test_the_stream_and_the_first_copy_of_postgresql_are_small(cluster):
    sites = ("east", "south", "north", "west")
    c = cluster(size="512MiB", sites=sites, distant=sites[1:], stores=1, link=LINK, journal="15%")
    c.ctl("east", "group", "create", "pg", "--async", "south")
    c.ctl("east", "volume", "create", "pg/db", "--size", "256MiB", "--block-size", "512")
    with Database(c) as db:
        db.start("pg/db", new=True, stop_mode="fast")
        db.run("pgbench", "-iq")
        db.sql("update pgbench_accounts set filler = md5(aid::text)")
        db.sql("checkpoint")
        catch_up(c)
        crossed(c.link)
        before = c.metric("east", WRITTEN)
        db.run("pgbench", "-nc", "4", "-t", "500")
        db.sql("checkpoint")
        catch_up(c)
        ratio = crossed(c.link) / (c.metric("east", WRITTEN) - before)
    copies = {}
    for old, new, *mode in (("south", "north", "stream"), ("north", "west", "snapshot", "--every", "1h")):
        c.ctl("east", "group", "set", "pg", "--remove", old)
        crossed(c.link)
        head = c.wait_serving("east")["head_lsn"]  # records after the first snapshot would wait for the next
        c.ctl("east", "group", "set", "pg", "--async", new, "--mode", *mode)
        catch_up(c, replica=new, head=head)
        copies[mode[0]] = crossed(c.link)
    print(f"{ratio:.2f} per byte written; first copies: {copies}")
    assert ratio <= 0.3
    assert copies["stream"] <= 1.2 * copies["snapshot"]


def write_rows(c, seed):
    """8 MiB, of which an eighth is random."""
    rng = random.Random(seed)
    write_blocks(c, "east", 0, b"".join(rng.randbytes(64).ljust(512) for _ in range(16384)))


@pytest.mark.parametrize("mode", ["stream", "snapshot"])
@pytest.mark.parametrize("compress", [True, False])
def test_a_resync_is_compressed_unless_that_is_turned_off(cluster, mode, compress):
    c = cluster(size="128MiB", south="pair", link=LINK, config={} if compress else {"replication.compress": False})
    c.create_local()
    c.ctl("east", "group", "set", "pg", "--async", "south", "--mode", mode, *["--every", "1s"] * (mode == "snapshot"))
    write_rows(c, 0)
    catch_up(c)
    c.stop("south")
    for seed in range(1, 8):  # more than the journal holds
        write_rows(c, seed)
    crossed(c.link)
    c.start("south")
    catch_up(c)
    ratio = crossed(c.link) / (8 * MIB)
    assert 0.125 < ratio < 0.2 if compress else ratio > 1
    c.ctl("east", "verify", "pg")


@needs_root()
def test_a_failback_through_one_site_of_the_pair_sends_each_change_once():
    with Wan(BUILD, south="distant") as c:
        c.create("32MiB")
        c.ctl("east", "group", "set", "pg", "--async", "south")
        write_blocks(c, "east", 0, random.randbytes(32 * MIB))
        # This record tells east's recovery that the others are committed. A resync would fetch those again.
        write_blocks(c, "east", 0, random.randbytes(4096))
        catch_up(c)
        for member in c.members:
            c.kill(member)
        wait_for("south is promoted", 60, lambda: c.run(
            "south", "failover", "pg", "--to", "south", "--without-quorum", "--accept-loss", "unknown",
            "--fenced", "east", "--fenced", "west")[0] == 0)
        write_blocks(c, "south", 0, random.randbytes(16 * MIB))
        crossed(c.far)
        c.ctl("south", "pause", "pg", "west")
        for member in c.members:
            c.start(member)
        catch_up(c, "south", "east")
        c.ctl("south", "switchover", "pg", "--to", "east")
        c.wait_state("east", "in-sync", role="primary")
        catch_up(c)
        ratio = crossed(c.far) / (16 * MIB)
        print(f"{ratio:.2f} per changed byte")
        assert 1 <= ratio <= 1.2
        c.ctl("east", "verify", "pg")


@needs_root()
@pytest.mark.parametrize("groups, mode", [full(1, "stream"), (100, "stream"), full(100, "snapshot")])
def test_an_idle_pair_and_its_distant_site_exchange_little(groups, mode):
    with Wan(BUILD, south="distant", size="1GiB", segment="2MiB", zones={"east": "a", "west": "b", "south": "c"}) as c:
        c.create("1MiB")
        for i in range(groups):
            c.ctl("east", "group", "create", f"g{i}", "--sync", "west", "--async", "south", "--mode", mode)
        samples, total = collections.deque(), 0

        def is_quiet():
            """For ten seconds, which is the longest period of the regular messages."""
            nonlocal total
            total += crossed(c.far)
            now = time.monotonic()
            samples.append((now, total))
            if now < samples[0][0] + 10:
                return False
            then, before = samples.popleft()
            print(rate := round((total - before) / (now - then)), end=" ")
            return rate <= 2048
        wait_for("the link carries at most 2 KiB/s", 120, is_quiet)
        wait_for("south hears the primary of every group", 30, lambda: groups == sum(
            peer["recovery_point"]["age_seconds"] < 5 for g in c.status("south")["groups"] for peer in g["peers"]
            if peer["site"] == g["primary"]))
