# SPDX-License-Identifier: Apache-2.0
"""A scrub that reports no damage has read the data, and damage stays reported while any snapshot has it."""
import subprocess

from cluster import wait_for
from positions import wait_destaged
from stores.test_unreadable import BAD, DATA, GARBAGE, LOST, corrupt, start_alone
from volume_data import read_blocks, replace_in_store, write_blocks


def scrubbed_bytes(c):
    return c.metric("east", "twinshore_scrub_bytes_total")


def test_a_request_does_not_join_a_resumed_scrub_that_is_past_its_group(cluster):
    c = start_alone(cluster, stores=1, config={"scrub.bandwidth": "1MiB/s"})
    c.ctl("east", "group", "create", "slow")
    c.ctl("east", "volume", "create", "slow/db", "--size", "100MiB")
    c.do_io("east", "write -P 9 0 100M", volume="slow/db")
    wait_destaged(c, "east")
    with subprocess.Popen([c.bin("twinshore"), "--admin", c.path("east", "admin"), "--timeout", "5m", "scrub"],
                          stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL):
        wait_for("the scrub is past pg", 120, lambda: scrubbed_bytes(c) > 4 * len(DATA))
        c.stop("east")
    replace_in_store(c.path("east", "store"), LOST, GARBAGE)
    c.start("east")
    for resumed in (False, True):
        c.wait_serving("east")
        if resumed:
            wait_for("the scrub of all groups continues", 60, lambda: scrubbed_bytes(c) > 3 * len(DATA))
        status, found = c.run("east", "--timeout", "60s", "scrub", "pg")
        assert status != 0 and found["unrepairable"] == 1 and found["bytes"] < 2 * len(DATA), found
    before = scrubbed_bytes(c)
    wait_for("it continues again", 60, lambda: scrubbed_bytes(c) > before + len(DATA))


def test_a_later_snapshot_inherits_the_unreadable_block_of_a_deleted_one(cluster):
    def listed():
        return {entry["snapshot"] for entry in c.group("east")["unreadable"]}

    c = start_alone(cluster)
    for name in ("first", "second", "third"):
        c.snapshot("east", name)
    write_blocks(c, "east", BAD, GARBAGE)
    c.snapshot("east", "sound")
    corrupt(c)
    assert c.run("east", "scrub", "pg")[0] != 0 and listed() == {"first"}
    for deleted, heir in (("first", "second"), ("second", "third")):
        c.ctl("east", "snapshot", "delete", f"pg@{deleted}")
        assert c.group("east")["reason_code"] == "unreadable-blocks"
        wait_for(f"{heir} is listed", 30, lambda name=heir: listed() == {name})
    assert read_blocks(c, "east", BAD, volume="pg/db@third") is None
    c.ctl("east", "snapshot", "delete", "pg@third")
    wait_for("nothing is unreadable", 30,
             lambda: not listed() and [p["cause"] for p in c.group("east")["problems"]] == ["single-copy"])
