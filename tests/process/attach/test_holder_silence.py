# SPDX-License-Identifier: Apache-2.0
"""A holder is released for its silence only if it is really silent, and never because of the storage."""
import contextlib
import re
import signal
import subprocess
import time

import pytest

from admin.test_labels import connect
from advice import find, wait_gone
from attach.test_holders import PATIENT, await_fenced, nodes
from cluster import die_with_parent, wait_for

REQUIRED_S = 4


def hold(c, node="a"):
    return c.ctl("east", "holder", "set", "pg/db", node)["holder"]["token"]


def silence(c, site="east"):
    return c.ctl(site, "holder", "list", "pg")["objects"][0]["holder"]["silent_seconds"]


def release(c, site="east", node="a"):
    return c.run(site, "holder", "release", "pg/db", node, "--if-silent", f"{REQUIRED_S}s")


@contextlib.contextmanager
def attachment(c, token):
    sites = [f"--site=unix:{c.path(site, 'nbd')}" for site in c.sites]
    command = [c.bin("twinshore"), "attach", "pg/db", "--socket", c.path("a", "socket"), "--foreground",
               "--state", c.path("a", "state"), "--holder-token", token, *sites]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, preexec_fn=die_with_parent) as helper:
        try:
            wait_for("it is connected", 60, lambda: c.group("east")["volumes"][0]["clients"])
            yield helper
        finally:
            helper.kill()


def expect_heard_throughout(c):
    """An idle client must outlast the required time, so here a wait is the point of the test."""
    end = time.monotonic() + REQUIRED_S + 1.5
    while time.monotonic() < end:
        status, answer = release(c)
        assert status == 1 and answer["error"]["code"] == "in_use", answer
        time.sleep(0.3)


def test_an_idle_attachment_is_heard_until_it_freezes(cluster):
    c = cluster(timers=PATIENT)
    c.create("8MiB")
    token = hold(c)
    assert release(c)[1]["error"]["code"] == "in_use", "a new hold is not silent"
    with attachment(c, token) as helper:
        expect_heard_throughout(c)
        assert silence(c, "west") is None
        helper.send_signal(signal.SIGSTOP)
        wait_for("it is silent", 60, lambda: silence(c) >= REQUIRED_S)
        assert release(c, node="other")[0] == 0 and nodes(c, "east") == ["a"]
        assert release(c)[0] == 0 and nodes(c, "east") == []
        await_fenced(c, "east", f"pg/db+{token}")


def test_a_plain_client_is_heard_while_it_is_connected(cluster):
    c = cluster(sites=("east",))
    c.create_local()
    client = connect(c, "east", f"pg/db+{hold(c)}")
    expect_heard_throughout(c)
    client.close()
    wait_for("it is released", 60, lambda: release(c)[0] == 0)


def test_a_refusal_never_shows_the_required_silence(cluster):
    c = cluster(sites=("east",))
    c.create_local()
    hold(c)
    deadline = time.monotonic() + 120
    while (result := release(c))[0] != 0:  # without a pause, so that one falls in the last tenth of a second
        message = result[1]["error"]["message"]
        assert float(re.search(r"silent for (\S+) s", message)[1]) < REQUIRED_S, message
        assert time.monotonic() < deadline


def test_neither_a_stall_nor_a_failover_counts_as_silence(cluster):
    c = cluster(timers=PATIENT)
    c.create("8MiB")
    c.ctl("east", "group", "create", "alone", "--copies", "off")
    c.ctl("east", "volume", "create", "alone/db", "--size", "1MiB")
    hold(c)
    wait_for("it is silent", 60, lambda: silence(c) >= REQUIRED_S)
    began = time.monotonic()
    c.ctl("east", "switchover", "pg", "--to", "west")
    c.wait_serving("west")
    assert (silence(c, "west") or 0) <= time.monotonic() - began
    began = time.monotonic()
    c.ctl("east", "holder", "set", "alone/db", "a")
    c.freeze("east")
    time.sleep(REQUIRED_S)
    c.thaw("east")
    silent = c.ctl("east", "holder", "list", "alone")["objects"][0]["holder"]["silent_seconds"]
    assert silent < time.monotonic() - began - 1


def test_bad_durations_change_nothing(cluster):
    c = cluster(sites=("east",))
    c.create_local()
    hold(c)
    for value in ("", "0s", "soon", "-5s", "31d"):
        assert c.run("east", "holder", "release", "pg/db", "a", "--if-silent", value)[0] == 2
    assert nodes(c, "east") == ["a"]


@pytest.mark.full
def test_status_warns_of_a_holder_that_has_been_silent_for_a_minute(cluster):
    c = cluster(sites=("east",))
    c.create_local()
    hold(c, "db1")
    wait_for("most of the minute has passed", 120, lambda: silence(c) > 50)
    assert "db1" in find(c, "east", "holder-silent")["evidence"]
    c.ctl("east", "holder", "release", "pg/db", "db1", "--if-silent", "1m")
    wait_gone(c, "east", "holder-silent")
