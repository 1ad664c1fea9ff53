# SPDX-License-Identifier: Apache-2.0
"""Two sites, a witness and a distant site with long lines between them, each in its own network namespace."""
import os

import pytest

from replication.test_async import AWAY, Async, create
from cluster import BUILD, wait_for
from scenes import Writer, expect
from wan import Wan, missing

pytestmark = pytest.mark.timed


def lines(c):
    """The lines are as long as they say."""
    for a, b, ms in (("east", "west", 4), ("east", "south", 40)):
        def as_said():
            us = c.ping(a, b, 20)["p50"]
            expect(f"a round trip from {a} to {b} takes {ms} ms", us >= ms * 1000, us)
            return us <= ms * 2000 + 5000  # a busy machine adds to it, not always
        wait_for(f"a round trip from {a} to {b} takes hardly more than {ms} ms", 120, as_said)


def run(c):
    lines(c)
    scenes = Async(c, os.path.join(c.build, "tests/process/ack_writer"))
    w = Writer(scenes, "east")
    c.cut("south")
    wait_for("south is behind", 60, lambda: scenes.peer("east")["lag_seconds"] > AWAY)
    c.mend("south")
    wait_for("south is near", 60, lambda: scenes.peer("east")["lag_seconds"] < 1)
    scenes.quiet(w.join())
    scenes.caught_up("east")
    scenes.verify("east")
    print(f"far {c.far.say('stats')}\nmetro {c.metro.say('stats')}")


def test_replication_over_long_links():
    why = missing()
    if why:
        pytest.skip(f"no network namespaces here: {why}")
    with Wan(BUILD, south="distant", metro="--delay-us 2000", far="--delay-us 20000 --loss 0.1 --rate 12500000",
             rate="1gbit") as c:
        create(c)
        run(c)
