# SPDX-License-Identifier: Apache-2.0
"""The primary retains the journal for an absent synchronous site, which then returns without a resync."""
import pytest


def lose_secondary(c):
    c.kill("west")
    return "east", "west"


def lose_primary(c):
    c.kill("east")
    return "west", "east"


def stop_primary(c):
    c.stop("east")
    return "west", "east"


def restart_lone_primary(c):
    c.kill("west")
    c.do_io("east", "write -P 2 0 4k")
    c.kill("east")
    c.start("east")
    return "east", "west"


@pytest.mark.parametrize("fault", [lose_secondary, lose_primary, stop_primary, restart_lone_primary])
def test_a_short_absence_needs_no_resync(cluster, fault):
    c = cluster(size="1GiB", stores=1)
    c.create("16MiB")
    c.do_io("east", "write -P 1 0 1M")
    primary, absent = fault(c)
    c.wait_serving(primary)
    c.do_io(primary, "write -P 3 0 10M")
    c.snapshot(primary, "s")  # destages the writes and makes a checkpoint, which trims the journal
    c.start(absent)
    c.in_sync()
    assert "starting a resync" not in c.log(primary)
    c.ctl(primary, "verify", "pg", "--deep")
