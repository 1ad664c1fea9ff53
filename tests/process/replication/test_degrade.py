# SPDX-License-Identifier: Apache-2.0
"""A secondary that is full, or slow, degrades alone, says so, and comes back when it can: on real processes."""
import subprocess
import threading
import time
from pathlib import Path

import nbd
import pytest

from cluster import BUILD, SITES, Cluster, Failed, die_with_parent, wait_for
from scenes import expect, play

MIB = 1 << 20
RECORD = 8192  # in the journal, of a write of 4 KiB


def write(c, site, begin_mib, count_mib, pattern):
    """Through NBD; seconds that it took."""
    begin = time.monotonic()
    args = [x for i in range(begin_mib, begin_mib + count_mib, 4) for x in ("-c", f"write -P {pattern} {i}M 4M")]
    r = subprocess.run(["qemu-io", "-f", "raw", *args, "-c", "flush", c.uri(site)], capture_output=True, text=True, check=False,
                       timeout=300)
    if r.returncode != 0 or "rror" in r.stdout + r.stderr:
        raise Failed(f"writing at {site}: {r.stdout} {r.stderr}")
    return time.monotonic() - begin


def west_of(g):
    return next(p for p in g["peers"] if p["site"] == "west")


def wait_short(c):
    """The primary goes on alone, and says why."""
    g = wait_for("the primary says that west has no room", 40,
                 lambda: (lambda g: g if g and west_of(g)["missing_bytes"] and g["in_sync"] == ["east"] else None)(c.group("east")))
    expect("the group is degraded, not suspended", g["state"] in ("degraded", "resyncing"), g)
    expect("the reason names site, room and what to do", all(w in g["reason"] for w in ("west", "is full", "store grow")), g["reason"])
    told = [e for e in c.ctl("east", "events")["events"] if e["to"] == "no space"]
    expect("there is an event of it", told and "west" in told[-1]["reason"], told)
    e = c.ctl("east", "explain", "pg")
    expect("explain says it", "is full" in e["because"], e)
    return west_of(g)["missing_bytes"]


def deleted(c):
    """A snapshot keeps what was overwritten: the smaller store is full; deleted, it gives room again."""
    write(c, "east", 0, 60, 1)
    c.ctl("east", "snapshot", "create", "pg", "--name", "old")
    took = write(c, "east", 0, 100, 2)
    missing = wait_short(c)
    c.ctl("east", "snapshot", "delete", "pg@old")
    begin = time.monotonic()
    c.wait_state("east", "in-sync", 120)
    return f"written in {took:.1f} s, {missing >> 20} MiB were missing, back {time.monotonic() - begin:.1f} s after the deletion"


def last_copy(c):
    """A snapshot that only the site without room has stays there: nobody remembers that it was deleted, and it is the last copy."""
    write(c, "east", 0, 40, 5)
    c.ctl("east", "snapshot", "create", "pg", "--name", "kept")
    wait_for("west has the snapshot, too", 20, lambda: "kept" in c.snapshots("west"))
    write(c, "east", 40, 4, 5)  # west knows that the snapshot is committed
    c.stop("west")
    c.wait_state("east", "degraded", 20, role="primary")
    c.ctl("east", "snapshot", "delete", "pg@kept")
    c.stop("east")
    c.start("east")
    c.wait_serving("east")
    write(c, "east", 0, 140, 6)
    c.start("west")
    wait_short(c)
    time.sleep(8)  # in which it names its snapshots to the primary four times, and must keep them
    expect("the last copy of the snapshot stays", list(c.snapshots("west")) == ["kept"], c.snapshots("west"))
    return "it stayed"


def grown(c):
    """More is written than the smaller store holds: the primary goes on; it comes back when it is made larger."""
    log, has_room = Path(c.path("east", "log")), "west has free space again"
    earlier = log.read_text().count(has_room)
    took = write(c, "east", 0, 200, 3)
    missing = wait_short(c)
    took += write(c, "east", 0, 200, 4)
    expect("measuring the resync does not end the shortage", log.read_text().count(has_room) == earlier)
    c.ctl("west", "store", "grow", "--size", "512MiB", timeout=120)
    begin = time.monotonic()
    c.wait_state("east", "in-sync", 60)
    expect("it ends before the resync, so that clients are slowed for that",
           "starting a resync of west" in log.read_text().split(has_room)[earlier + 1])
    return f"written in {took:.1f} s, {missing >> 20} MiB were missing, back {time.monotonic() - begin:.1f} s after the growth"


def slow(c):
    """West answers all the time, and takes seconds for it: after a while the primary goes on without it."""
    commands = c.path("east", "commands")
    with open(commands, "w", encoding="utf-8") as f:  # so few in a second that the one that waits for west is more than a hundredth
        f.writelines(f"write -P 9 {i % 2048 * 4}k 4k\nsleep 20\n" for i in range(10000))
    with open(commands, encoding="utf-8") as f:
        writer = subprocess.Popen(["qemu-io", "-f", "raw", c.uri("east")], stdin=f, stdout=subprocess.DEVNULL,
                                  preexec_fn=die_with_parent)
    begin = time.monotonic()
    try:
        def check():
            c.freeze("west")
            time.sleep(2)  # how slow it is, not a wait for an event
            g = c.group("east")
            c.thaw("west")
            if g["in_sync"] == ["east"]:
                return g
            wait_for("west acknowledges again", 20, lambda: c.group("east")["commit_lsn"] >= g["head_lsn"] + 12 * RECORD,
                     eager=True)
            return None
        g = wait_for("the slow site is dropped", 120, check, eager=True)  # a long pause would let west recover
        took = time.monotonic() - begin
        expect("the reason is told", "too slowly" in g["reason"] and "west" in g["reason"], g)
        expect("there is an event of it", any(e["to"] == "slow" for e in c.ctl("east", "events")["events"]))
    finally:
        writer.kill()
        writer.wait()
    c.wait_state("east", "in-sync", 60)
    return f"dropped after {took:.1f} s"


# Scenes that share a cluster whose west is small.
SCENES = {"deleted": deleted, "last_copy": last_copy, "grown": grown}
# Far longer than west's pauses, whatever else this machine does: it is dropped for being slow or not at all.
PATIENT = "default, election: 4s, peer_drop: 20s, peer_slow: 300ms, lease: 24s, disk_stall: 60s"


def run(c, size, scenes):
    c.create(size=size)
    play((name, lambda scene=scene: scene(c)) for name, scene in scenes.items())
    for site in SITES:
        c.stop(site)
    east, west = ([d for d in c.ctl_offline(s) if d["kind"] != "snapshot"] for s in SITES)
    expect("both sites have the same", east == west, f"{east} {west}")


def test_a_failing_secondary_is_dropped():
    with Cluster(BUILD, size="512MiB", sizes={"west": "160MiB"}, stores=1) as c:
        run(c, "256MiB", SCENES)


def test_a_slow_secondary():
    with Cluster(BUILD, timers=PATIENT, stores=1) as c:
        run(c, "16MiB", {"slow": slow})


@pytest.mark.parametrize("idle_before_s, idle_after_s", [(6, 1), (0, 6)])
def test_one_pause_beside_idle_time_costs_no_copy(idle_before_s, idle_after_s):
    with Cluster(BUILD, timers=PATIENT, stores=1) as c:
        c.create(size="16MiB")
        client = nbd.NBD()
        client.connect_uri(c.uri("east"))
        for i in range(22):  # one window of acknowledgements
            if i == 10:
                time.sleep(idle_before_s)
                c.freeze("west")
                threading.Timer(1, c.thaw, ["west"]).start()
            client.pwrite(bytes([i + 1]) * 4096, 0)
        time.sleep(idle_after_s)
        assert [e for e in c.ctl("east", "events")["events"] if e["to"] == "slow"] == []
        assert c.group("east")["in_sync"] == list(SITES)
