# SPDX-License-Identifier: Apache-2.0
"""The helper answers flushes only while its site has said that they have nothing to wait for."""
from attach.test_holders import PATIENT
from attach.test_local_path import helper
from operations.client import WRITE

COMMITS = 50


def test_flushes_are_not_forwarded_before_or_after_a_failover(cluster):
    c = cluster(timers=PATIENT, config={"auto_switchover": False})
    c.create("8MiB")

    def requests_per_commit(site):
        a.served_by(site)
        before = c.metric(site, "twinshore_nbd_requests_total")
        for block in range(100, 100 + COMMITS):
            a.client.send(WRITE, block, 1, [block])
            a.client.reply()
            a.client.flush()
        return round((c.metric(site, "twinshore_nbd_requests_total") - before) / COMMITS)

    with helper(c, "tls") as a:
        a.start()
        assert requests_per_commit("east") == 1
        c.kill(c.in_sync())
        assert a.client.read(100, COMMITS) == list(range(100, 100 + COMMITS))
        assert requests_per_commit("west") == 1
