# SPDX-License-Identifier: Apache-2.0
"""What status says about a distant replica: its recovery point, the progress of a transfer, and why that is late."""
import os
import re
import time
from pathlib import Path

import pytest

from cluster import wait_for
from marks import full

MIB = 1 << 20


def south(c, at="east"):
    return next(p for p in c.group(at)["peers"] if p["site"] == "south")


def text(c, *command, at="east"):
    return c.sh([c.bin("twinshore"), "--admin", c.path(at, "admin"), *command])


def add_south(c, *options):
    c.ctl("east", "group", "set", "pg", "--async", "south", *options)
    wait_for("south is up to date", 60, lambda: (p := south(c))["lag_known"] and p["lag_bytes"] == 0)


def write_noise(c, kib, offset_kib=0):
    noise = Path(c.path("east", "noise"))
    noise.write_bytes(os.urandom(kib << 10))
    c.do_io("east", f"write -s {noise} {offset_kib}k {kib}k")


def problem(c, cause):
    return next((p for p in c.group("east")["problems"] if p["cause"] == cause), None)


def test_the_recovery_point_outlasts_silence_and_a_failover(cluster):
    c = cluster(south="distant")
    c.create("8MiB")
    add_south(c, "--rpo", "10m")
    assert re.search(r"RECOVERY POINT\npg .* south \d+ s ago", text(c, "status"))
    wait_for("the cluster's table has it", 30,
             lambda: re.search(r"south \d+ s ago", text(c, "status", "--cluster", at="west")))
    c.freeze("south")
    c.ctl("east", "pause", "pg", "south")
    write_noise(c, 2048)
    lacking_since = time.monotonic()
    c.do_io("east", *["write 4M 4k", "sleep 12"] * 200)

    def is_dated(site):
        least = time.monotonic() - lacking_since
        point = south(c, site)["recovery_point"]
        assert point["time"] is None or (point["age_seconds"] >= least and point["rpo"] == "ok"), point
        return point["time"]
    assert is_dated("east")
    c.ctl("east", "group", "set", "pg", "--bandwidth", "4KiB")
    c.kill("east")
    c.wait_serving("west")
    c.thaw("south")
    wait_for("the new primary knows the recovery point", 60, lambda: is_dated("west"))


def test_an_emptied_replica_has_no_recovery_point(cluster):
    c = cluster(south="pair", stores=1)
    c.create_local()
    write_noise(c, 4096)
    add_south(c)
    c.ctl("east", "group", "set", "pg", "--bandwidth", "4KiB")
    c.reboot("south")
    os.unlink(c.path("south", "store"))
    c.format_stores("south")
    c.start("south")
    wait_for("the recovery point is withdrawn", 60, lambda: south(c)["recovery_point"]["time"] is None)


@pytest.mark.parametrize("kind", ["delta", "compare", full("journal")])
def test_a_transfer_from_a_thin_volume_reports_its_size(cluster, kind):
    c = cluster(south="pair", size="1GiB" if kind == "journal" else "128MiB")
    c.create_local("64GiB")
    add_south(c, "--bandwidth", "1MiB", *(["--mode", "snapshot", "--every", "1s"] if kind == "delta" else []))
    c.ctl("east", "pause", "pg", "south")
    for _ in range(8 if kind == "compare" else 1):
        write_noise(c, 8192)
    c.ctl("east", "resume", "pg", "south")
    seen = wait_for("a part has arrived", 60, lambda: (t := south(c).get("transfer")) and t["done_bytes"] > MIB and
                    t["eta_seconds"] and t)
    print(seen, text(c, "status"))
    assert seen["done_bytes"] < 8 * MIB <= seen["total_bytes"] < 9 * MIB
    assert seen["eta_seconds"] > (seen["total_bytes"] - seen["done_bytes"]) / MIB / 2
    for site in c.sites:
        assert c.metric(site, r"twinshore_ship_interval_seconds\S+") == (1 if kind == "delta" else 0)


@pytest.mark.full
def test_a_stalled_transfer_is_a_problem_without_an_rpo(cluster):
    c = cluster(south="pair", link={}, timers="default, async_timeout: 5m")
    c.create_local()
    add_south(c)
    c.link.say("hold")
    write_noise(c, 64)
    wait_for("the stall is reported", 90, lambda: problem(c, "transfer-stalled"))
    c.link.say("go")
    wait_for("the problem ends", 60, lambda: not c.group("east")["problems"])


@pytest.mark.full
@pytest.mark.parametrize("mode", ["stream", "snapshot"])
def test_a_slow_link_is_told_the_rate_that_it_needs(cluster, mode):
    c = cluster(south="pair", link={"rate": 200_000})
    c.create_local()
    add_south(c, "--rpo", "10s", "--mode", mode)
    offsets = iter(range(0, 1 << 30, 256))
    found = wait_for("the link is blamed", 120,
                     lambda: write_noise(c, 256, next(offsets) % 4096) or problem(c, "link-too-slow"))
    print(found, text(c, "status"))
    assert re.search(r"it carries [\d.]+ KiB/s, and about [\d.]+ [KM]iB/s is needed", str(found))
