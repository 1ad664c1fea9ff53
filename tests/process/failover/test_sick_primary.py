# SPDX-License-Identifier: Apache-2.0
"""Sick disks and networks, and faults that pass, with default settings."""
import contextlib
import os
import signal
import subprocess
import time

import load
import pytest
from cluster import die_with_parent, wait_for
from gray_faults import FreezableCluster, lossy_card, set_mtu
from marks import needs_root
from operations.client import Client

pytestmark = needs_root("/dev/loop-control")


@contextlib.contextmanager
def attached_writer(c):
    """It must see no error and lose no write."""
    program, record = c.bin("ack_writer"), c.path("client", "record")
    with load.attached(c) as (_, uri):
        writer = subprocess.Popen([program, "write", "--record", record, "--seconds", "900", "--rate", "50",
                                   "--depth", "2", uri], stdout=subprocess.PIPE, preexec_fn=die_with_parent)
        try:
            wait_for("the writer writes", 60, lambda: os.path.exists(record) and os.path.getsize(record))
            yield
            writer.terminate()
            assert b'"connects": 1}' in writer.communicate(timeout=120)[0]
        finally:
            writer.kill()
            writer.wait()
        c.sh([program, "verify", "--record", record, uri])


def wait_reason(c, site, text):
    wait_for(f"{site} reports: {text}", 90, lambda: text in c.group(site)["reason"])


def doctor(c, site):
    return subprocess.run(["ip", "netns", "exec", c.ns(site), c.bin("twinshore"), "doctor", "--config",
                           c.path(site, "config")], capture_output=True, text=True, check=False).stdout


def test_a_primary_with_a_stalling_disk_gives_way_once_it_may():
    with FreezableCluster(config={"auto_switchover": False}) as c:
        c.create("16MiB")
        with attached_writer(c), c.stalling_disk("east"):
            with contextlib.closing(Client(c.path("east", "nbd"), "pg/db")):
                wait_reason(c, "east", "automatic switchover is off")
                assert c.status("east")["store"]["state"] == "degraded"
                assert "restart" not in str(c.run("east", "explain", "pg")[1]).lower()
                c.write_config("east", {"auto_switchover": True})
                c.procs["east"].send_signal(signal.SIGHUP)
                wait_reason(c, "east", "would not follow")
                assert c.primary() == "east"
            c.wait_serving("west", seconds=90)
            wait_reason(c, "west", "the disk of east")
            assert "the disk of east keeps stalling; switching over to west" in c.log("east")


@pytest.mark.full
def test_nothing_moves_when_both_disks_stall():
    with FreezableCluster() as c:
        c.create("16MiB")
        with attached_writer(c), c.stalling_disk("east"), c.stalling_disk("west", 1.3):
            wait_reason(c, "east", "no healthy site can take over")
            wait_reason(c, "west", "the disk of west")
        assert c.in_sync() == "east" and "switching over" not in c.log("east")


@pytest.mark.full
@pytest.mark.parametrize("directions", [("iifname", "oifname"), ("iifname",), ("oifname",)], ids="+".join)
def test_a_primary_with_a_lossy_card_gives_way_and_rejoins(cluster, directions):
    c = cluster(netns=True)
    c.create("16MiB")
    with attached_writer(c):
        with lossy_card(c, "east", 20, directions):
            c.wait_serving("west", seconds=120)
            wait_reason(c, "west", "the network of east")
        wait_for("east has rejoined", 180, lambda: c.group("west")["state"] == "in-sync")


@pytest.mark.full
@pytest.mark.parametrize("stores", [1, 2])
def test_stores_are_reopened_after_both_disks_have_paused(stores):
    with FreezableCluster(stores=stores) as c:
        c.create("16MiB")
        with attached_writer(c):
            with c.paused_disk("west"), c.paused_disk("east"):
                wait_for("east has timed out", 60, lambda: "until the disk responds" in c.log("east"))
                wait_reason(c, "east", "did not respond in time")
                time.sleep(4)  # longer than the delay of a reopening
                assert "reopening" not in c.log("east")
            c.in_sync()
        assert [c.status(site)["store"]["state"] for site in c.sites] == ["ok", "ok"]


@pytest.mark.full
def test_dropped_jumbo_frames_are_named(cluster):
    c = cluster(netns=True)
    for member in c.all:
        set_mtu(c, member, card=9000, switch=9000)
    c.restart("west")
    c.create("16MiB")
    assert "errors: 0" in doctor(c, "east")
    assert "handshake" not in c.log("witness")
    set_mtu(c, "west", card=9000, switch=1500)
    found = doctor(c, "east")
    assert "from east to west at 10.99.0.2:7780 drops packets of 9000 bytes, but passes 1500; enable jumbo" in found
    assert "to witness" not in found
    with attached_writer(c):
        wait_reason(c, "east", "the path to west drops large packets")
        set_mtu(c, "west", card=9000, switch=9000)
        c.in_sync()
