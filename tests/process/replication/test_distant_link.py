# SPDX-License-Identifier: Apache-2.0
"""Replication through firewalls, address translation, a limit for the whole site, and packet loss."""
import os
import re
import time
from pathlib import Path

import pytest

from cluster import BUILD, Cluster, wait_for
from long_link import NO_INCOMING, LossyPath, host, nft, translate
from marks import full, needs_root
from scenes import expect_timing

PUBLIC = "203.0.113.9"
MIB = 1 << 20


class Firewalled(Cluster):
    closed = "south"

    def _make_netns(self):
        super()._make_netns()
        nft(self, self.closed, NO_INCOMING)


def south(c, group="pg", at="east"):
    return next(p for p in c.group(at, group)["peers"] if p["site"] == "south")


def arrives(c, group="pg", at="east", seconds=90):
    wait_for(f"south has all of {group}", seconds,
             lambda: (p := south(c, group, at))["lag_known"] and p["lag_bytes"] == 0)


def fill(c, mib, group="pg"):
    noise = Path(c.path("east", "noise"))
    noise.write_bytes(os.urandom(mib * MIB))
    c.do_io("east", f"write -s {noise} 0 {mib}M", volume=f"{group}/db")


def replicates(c, pattern, at="east"):
    c.wait_serving(at)
    c.do_io(at, f"write -P {pattern} 0 64k")
    c.snapshot(at, f"s{pattern}")
    wait_for("south has the snapshot", 90,
             lambda: c.try_io("south", f"read -P {pattern} 0 64k", volume=f"pg/db@s{pattern}"))


def doctor(c, site):
    command = f"{c.bin('twinshore')} --timeout 2s doctor --config {c.path(site, 'config')} || true"
    return c.sh(["ip", "netns", "exec", c.ns(site), "sh", "-c", command])


@needs_root()
@pytest.mark.parametrize("closed", ["south", full("east")])
def test_one_site_accepts_no_connections(closed):
    c = Firewalled(BUILD, south="pair", netns=True)
    c.closed = closed
    with c:
        c.create_local()
        c.ctl("east", "group", "set", "pg", "--async", "south")
        replicates(c, 1)
        assert "has connected to this site" in doctor(c, "east" if closed == "south" else "south")
        for pattern, site in enumerate(c.sites, 2):
            c.kill(site)
            c.start(site)
            replicates(c, pattern)
        c.ctl("east", "switchover", "pg", "--to", "south")
        c.wait_serving("south")
        c.do_io("south", "read -P 3 0 64k")


@needs_root()
def test_a_voter_that_only_calls_out_decides_a_failover():
    with Firewalled(BUILD, sites=("east", "south", "west"), quorum=("east", "south", "west"), distant=("south",),
                    netns=True) as c:
        c.create("8MiB")
        c.ctl("east", "group", "set", "pg", "--async", "south")
        replicates(c, 1)
        c.kill("east")
        replicates(c, 2, at="west")


@needs_root()
def test_a_site_that_only_calls_out_joins():
    c = Firewalled(BUILD, sites=("east", "west", "south"), joining=("south",), netns=True)
    c.member_config["south"] = {"quorum.contacts": [c.address(voter, 1) for voter in c.members]}
    with c:
        c.create("8MiB")
        c.ctl("east", "site", "add", "south", c.address("south", 0), "--async")
        wait_for("south is admitted", 90, lambda: "joined the cluster" in c.log("south"))
        wait_for("south gets a replica", 60, lambda: c.run("east", "group", "set", "pg", "--async", "south")[0] == 0)
        replicates(c, 1)


@needs_root()
def test_init_accepts_a_translated_address(cluster):
    c = cluster(south="pair", netns=True)
    made = Path(c.dir, "made")
    c.sh([c.bin("twinshore"), "init", str(made), "--site", f"east={host(c, 'east')}", "--async", f"south={PUBLIC}"])
    listeners = {site: re.search(r"replication:\n  listen: '(.*)'", (made / site / "twinshored.yaml").read_text())[1]
                 for site in c.sites}
    assert listeners["east"] == c.address("east", 0)
    translate(c, "south", PUBLIC)
    nft(c, "east", NO_INCOMING)
    c.advertised_address = {"east": listeners["east"], "south": f"{PUBLIC}:7780"}.get
    for site in c.sites:
        c.write_config(site, {"replication.listen": c.advertised_address(site)})
        c.restart(site)
    report = doctor(c, "south")
    assert f"no interface has the address {PUBLIC}" in report and "0.0.0.0" in report
    c.write_config("south", {"replication.listen": listeners["south"]})
    c.restart("south")
    c.create_local()
    c.ctl("east", "group", "set", "pg", "--async", "south")
    replicates(c, 1)


def test_groups_on_several_stores_share_the_limit_of_their_site(cluster):
    c = cluster(south="pair", config={"replication.bandwidth": "2MiB/s"})
    groups = ["a", "b", "c", "d", "urgent"]
    for group in groups:
        c.ctl("east", "group", "create", group)
        c.ctl("east", "volume", "create", f"{group}/db", "--size", "8MiB")
        c.ctl("east", "group", "set", group, "--async", "south", "--rpo", "4s" if group == "urgent" else "1h")
        arrives(c, group)
        c.ctl("east", "pause", group, "south")
        fill(c, 4, group)
    assert len({c.store_of("east", group) for group in groups}) == 2
    began = time.monotonic()
    for group in groups:
        c.ctl("east", "resume", group, "south")
    arrives(c, "urgent")
    lags = [south(c, group)["lag_bytes"] for group in groups]
    assert any(lags)
    for group in groups:
        arrives(c, group)
    seconds = time.monotonic() - began
    print(f"20 MiB took {seconds:.1f} s; the lags after the urgent group were {lags}")
    assert seconds > 8  # 10 s, less the last record of each store
    expect_timing("the limit is used", seconds < 13, seconds)
    hour = time.localtime().tm_hour
    for first, limit in ((hour + 12, None), (hour, MIB)):
        c.write_config("east", {"replication.bandwidth": f"1MiB/s@{first % 24}:00-{(first + 3) % 24}:00"})
        c.sh([c.bin("twinshored"), "--reload", str(c.procs["east"].pid)])
        wait_for(f"the limit is {limit}", 30, lambda: south(c, "a").get("site_bandwidth_bytes_s") == limit)


@needs_root("/dev/net/tun")
@pytest.mark.full
@pytest.mark.may_skip
@pytest.mark.parametrize("mode", ["stream", "snapshot"])
def test_a_lossy_path_is_used(cluster, mode):
    if "bbr" not in Path("/proc/sys/net/ipv4/tcp_available_congestion_control").read_text():
        pytest.skip("needs BBR")
    rate, mib = 2_500_000, 32
    c = cluster(south="pair", netns=True, size="1GiB", stores=1)
    c.stop("south")
    LossyPath(c, c.sites, rate, round_trip_s=0.15, loss=0.005)
    c.start("south")
    c.create_local("64MiB")
    c.ctl("east", "group", "set", "pg", "--async", "south", "--mode", mode,
          *(["--every", "2s"] if mode == "snapshot" else []))
    arrives(c)
    began = time.monotonic()
    fill(c, mib)
    arrives(c, seconds=280)
    share = mib * MIB / (time.monotonic() - began) / rate
    print(f"{mode}: {share:.0%} of the link")
    assert c.sh(["ip", "netns", "exec", c.ns("east"), "ss", "-ti", "dst", host(c, "south")]).count(" bbr:") >= 2
    expect_timing("half of the link is used", share > 0.5, share)
