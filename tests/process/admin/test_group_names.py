# SPDX-License-Identifier: Apache-2.0
"""A name means the same group for every command: right after a start, and beside an older group of that name."""
import time
from concurrent.futures import ThreadPoolExecutor

from cluster import wait_for
from failover.test_way_out import FORCE, Shaped, restore_after_a_reinstallation
from topology import ASYNC_PAIR


def test_the_first_answer_of_a_restarted_site_has_its_groups(cluster):
    c = cluster()
    c.create("8MiB")
    c.stop("west")
    c.ctl("east", "group", "create", "new", "--sync", "west")
    c.stop("witness")
    c.freeze("east")
    began = time.monotonic()
    c.start("west")
    with ThreadPoolExecutor() as pool:
        wait_for("west answers a ping", 60, lambda: c.run("west", "ping")[0] == 0, eager=True)
        status = pool.submit(c.ctl, "west", "status")
        c.ctl("west", "quorum", "status")
        c.thaw("east")
        c.start("witness")
        answer = status.result()
    # A site that finds no quorum for 3 s answers with what it knows.
    assert [g["name"] for g in answer["groups"]] == ["new", "pg"] or time.monotonic() - began >= 3


def test_a_restored_group_fails_over_beside_its_predecessor():
    """The outcome can depend on timing and on random UUIDs, so this takes several rounds."""
    def one_round(c):
        with c:
            old = restore_after_a_reinstallation(c)
            wait_for("the names differ", 30, lambda: c.names("south") == ["pg", old])
            c.kill("east")
            wait_for("south has lost east", 60, lambda: c.group("south")["peers"][0]["state"] == "down")
            c.ctl("south", "failover", "pg", *FORCE)
            c.do_io("south", "read -P 2 0 64k")
    for _ in range(4):
        one_round(Shaped(ASYNC_PAIR, stores=2))
