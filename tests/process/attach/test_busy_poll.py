# SPDX-License-Identifier: Apache-2.0
"""A helper that is told not to poll never does."""
import contextlib
import shutil
import subprocess

import pytest
from attach.test_follow import Attachment
from load import DATABASE, Fio


@pytest.mark.may_skip
@pytest.mark.skipif(not shutil.which("strace"), reason="missing: strace")
def test_a_helper_with_no_busy_poll_sleeps_in_every_wait(cluster):
    c = cluster()
    c.create("8MiB")
    trace = c.path("client", "trace")
    with contextlib.closing(Attachment(c, "--site", f"unix:{c.path('east', 'nbd')}")) as a:
        command = ["strace", "-f", "--seccomp-bpf", "-e", "trace=sched_yield", "-o", trace, a.program, "attach",
                   "pg/db", "--foreground", "--no-busy-poll", "--socket", a.socket, "--state", a.state, *a.options]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as helper:
            try:
                assert helper.stdout.readline()
                with Fio(c, ["db"], ("--rw=randread", *DATABASE[1:]), seconds=2,
                         uris=[f"nbd+unix:///?socket={a.socket}"]) as fio:
                    assert fio.results()[0]["total_ios"] > 0
            finally:
                a.close()
    with open(trace, encoding="ascii") as calls:
        assert "sched_yield" not in calls.read()
