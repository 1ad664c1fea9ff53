# SPDX-License-Identifier: Apache-2.0
"""A client of an exclusive volume that was cut off and replaced never writes again."""
import contextlib
import errno
import os
import signal

import pytest

from admin.test_labels import connect, refusal
from attach.test_follow import Attachment
from attach.test_holders import PATIENT
from cluster import find_bin, wait_for
from marks import needs_root
from operations.client import WRITE, Disconnected
from releases import PREVIOUS, release_build

OLD, NEW = 1, 2
FROZEN = {"size": "64MiB", "stores": 1, "netns": True}
RECORDED, UNRECORDED = (f"pg/db?session=00000000-0000-4000-8000-00000000000{n}" for n in (1, 2))


class Helper(Attachment):
    def __init__(self, c, name, program=None):
        super().__init__(c, *(f"--site=unix:{c.path(site, 'nbd')}" for site in c.sites))
        self.state, self.socket = c.path(name, "state"), c.path(name, "socket")
        self.program = program or self.program


def write(client, tag):
    client.send(WRITE, 0, 1, [tag])
    client.reply()


def switch_over(c):
    primary = c.in_sync()
    other = "west" if primary == "east" else "east"
    c.ctl(primary, "switchover", "pg", "--to", other)
    return other


def plain_client(c, site):
    def attempt():
        with contextlib.suppress(Disconnected):
            return connect(c, site, "pg/db")
    return contextlib.closing(wait_for("the volume admits a client", 60, attempt))


@contextlib.contextmanager
def cut_off(c, helper):
    """The helper stands still with a write queued, and the switchover ends its connection."""
    pid = helper.listed()["pid"]
    os.kill(pid, signal.SIGSTOP)
    try:
        helper.client.send(WRITE, 0, 1, [OLD])
        yield switch_over(c)
    finally:
        os.kill(pid, signal.SIGCONT)


def exclusive_pair(cluster, **options):
    c = cluster(timers=PATIENT, **options)
    c.create("8MiB")
    c.ctl("east", "volume", "set", "pg/db", "--exclusive", "on")
    return c


def expect_replaced(c, helper):
    assert helper.client.reply(tolerated=errno.EIO) == (0, False)
    wait_for("the attachment has failed", 30, lambda: helper.listed()["state"] == "failed")
    assert "another client has opened" in helper.listed()["reason"]
    with plain_client(c, c.primary()) as client:
        assert client.read(0, 1) == [NEW]


@pytest.mark.parametrize("version", [None, pytest.param(PREVIOUS, marks=pytest.mark.upgrade)])
def test_a_queued_write_fails_after_the_next_client_has_detached(cluster, version):
    c = exclusive_pair(cluster)
    program = version and find_bin(release_build(version), "twinshore")
    with contextlib.closing(Helper(c, "first", program)) as first:
        with cut_off(c, first.start()), contextlib.closing(Helper(c, "second")) as second:
            write(second.start().client, NEW)
        expect_replaced(c, first)
        first.close()
        assert first.start().client.read(0, 1) == [NEW]


def test_a_replaced_session_is_refused_at_every_site_and_after_restarts(cluster):
    """The volume becomes exclusive only while the first client is attached, and the second has no session."""
    c = cluster(timers=PATIENT)
    c.create("8MiB")
    with contextlib.closing(Helper(c, "first")) as first:
        first.start()
        c.ctl("east", "volume", "set", "pg/db", "--exclusive", "on")
        with cut_off(c, first) as site:
            with plain_client(c, site) as client:
                write(client, NEW)
            for site in c.sites:
                c.restart(site)
            if c.in_sync() == "west":
                switch_over(c)
        expect_replaced(c, first)
        first.kill()
        first.start().client.send(WRITE, 0, 1, [OLD])
        expect_replaced(c, first)


def test_the_only_client_survives_failovers_restarts_and_refused_rivals(cluster):
    c = exclusive_pair(cluster)
    with plain_client(c, "east") as client:
        write(client, NEW)
    with contextlib.closing(Helper(c, "only")) as only:
        write(only.start().client, NEW)
        assert "has been its writer since" in refusal(c, "east", "pg/db")
        with cut_off(c, only):
            pass
        only.client.reply()
        only.kill()
        assert only.start().client.read(0, 1) == [OLD]
        c.restart(c.in_sync())
        write(only.client, NEW)


def test_a_connected_client_of_0_5_0_is_recorded_as_soon_as_possible(cluster):
    """Such a client does not say that it resumes a session, so only the record can keep it out."""
    c = cluster(timers=PATIENT)
    c.create("8MiB")
    session = "pg/db?session=00000000-0000-4000-8000-000000000001"
    with contextlib.closing(connect(c, "east", session)) as first:
        c.ctl("east", "volume", "set", "pg/db", "--exclusive", "on")
        write(first, OLD)
        site = switch_over(c)
    with plain_client(c, site) as second:
        write(second, NEW)
    assert "another client has opened" in refusal(c, site, session + "&gen=1")


@pytest.mark.upgrade
@needs_root()
def test_a_record_that_0_5_0_did_not_maintain_admits_the_last_writer(cluster):
    """The record names one session. A primary of 0.5.0 has since admitted another, and left the record alone."""
    def resume(site, session, attempt):
        return f"{session}&gen={attempt}&content={c.group(site)['content_generation']}"

    c = cluster(image="cases/unmaintained_writer", **FROZEN)
    site = c.in_sync()
    with contextlib.closing(connect(c, site, resume(site, UNRECORDED, 2))) as client:
        assert client.read(0, 1) == [NEW]
        write(client, NEW + 1)
        site = switch_over(c)
    answer = wait_for("the site can decide", 60, lambda: [
        text for text in [refusal(c, site, resume(site, RECORDED, 2))] if "try again" not in text])
    assert "another client has opened" in answer[0]
    with contextlib.closing(connect(c, site, resume(site, UNRECORDED, 3))) as client:
        assert client.read(0, 1) == [NEW + 1]
