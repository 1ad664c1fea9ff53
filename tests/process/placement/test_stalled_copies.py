# SPDX-License-Identifier: Apache-2.0
"""Neither a slow move nor a copy without progress holds up other copies."""
import os

import pytest

from cluster import wait_for
from pool import Pool


def add_slow_group(c, name):
    """A group at east and west whose move takes minutes."""
    c.add(name, "--copies", "2", "--primary", "east", "--sync", "west")
    with open(c.path("east", "noise"), "wb") as noise:
        noise.write(os.urandom(8 << 20))
    c.do_io("east", f"write -s {noise.name} 0 8M", volume=f"{name}/db")
    c.ctl("east", "group", "set", name, "--bandwidth", "64KiB/s")


def wait_target(c, name):
    def check():
        move = c.placement()[name]["move"]
        return move and not move["queued"] and move["to"]
    return wait_for(f"{name} is being copied", 150, check)


def test_a_rebuild_does_not_wait_for_running_moves():
    with Pool(4, stores=1, zones={"east": "a", "west": "a"}) as c:
        c.add("urgent", "--copies", "2", "--primary", "east", "--sync", "south", "--rebuild-after", "1s")
        for name in ("slow1", "slow2"):
            add_slow_group(c, name)
            c.ctl("east", "group", "move", name, "--to", "north")
            wait_target(c, name)
        c.destroy("south")
        groups = c.settled("urgent")
        assert groups["urgent"]["peer"] == "north"
        assert groups["slow1"]["move"] and groups["slow2"]["move"]


@pytest.mark.full
def test_a_copy_leaves_a_target_that_has_filled_up():
    with Pool(4, stores=1) as c:
        add_slow_group(c, "pg")
        c.ctl("west", "site", "drain")
        first = wait_target(c, "pg")
        c.ctl(first, "group", "create", "filler", "--copies", "off", "--on-full", "enospc")
        c.ctl(first, "volume", "create", "filler/db", "--size", "256MiB")
        assert not c.try_io(first, *(f"write -P 1 {i}M 1M" for i in range(128)), volume="filler/db")
        c.ctl("east", "group", "set", "pg", "--bandwidth", "1GiB/s")
        assert c.settled("pg", without=["west", first])["pg"]["in_sync"] == 2
