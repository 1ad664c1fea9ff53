# SPDX-License-Identifier: Apache-2.0
"""The shared log on real processes. tests/fault has its power failures and its count of requests."""
import nbd
import pytest

from cluster import wait_for
from job_costs import BLOCK
from many_volumes import create_volumes

GROUPS, BLOCKS = 16, 256
SHARED = "twinshore_shared_log_journal_writes_total"


def connect(c, site, volumes):
    handles = [nbd.NBD() for _ in volumes]
    for handle, volume in zip(handles, volumes):
        handle.connect_uri(c.uri(site, volume))
    return handles


@pytest.mark.disk
def test_writes_of_many_groups_share_the_log_and_survive_a_kill_of_both_sites(cluster):
    c = cluster(stores=1, size="512MiB")
    c.create("1MiB")
    volumes = create_volumes(c, GROUPS, BLOCKS * BLOCK)
    handles, written, rounds = connect(c, "east", volumes), {}, iter(range(1 << 30))

    def write_to_all():
        n = next(rounds)
        for i, handle in enumerate(handles):
            written[i, n % BLOCKS] = data = f"{i} {n} ".encode().ljust(BLOCK, b"x")
            handle.aio_pwrite(nbd.Buffer.from_bytearray(bytearray(data)), n % BLOCKS * BLOCK)
        for handle in handles:
            while handle.aio_in_flight():
                handle.poll(-1)
            assert handle.aio_command_completed(handle.aio_peek_command_completed())

    def both_share():
        for _ in range(20):
            write_to_all()
        return all(c.metric(site, SHARED) > 10 * GROUPS for site in c.sites)

    wait_for("both sites use the log", 120, both_share)
    write_to_all()
    for site in c.sites:
        c.kill(site)
    assert all(c.checks_clean(site) for site in c.sites)
    for site in c.sites:
        c.start(site)
    for i, volume in enumerate(volumes):
        group = volume.split("/")[0]
        primary = wait_for(f"{group} is in sync", 120, lambda group=group: next((
            site for site in c.sites if (g := c.group(site, group)) and g["role"] == "primary" and
            g["state"] == "in-sync"), None))
        handle, = connect(c, primary, [volume])
        assert all(handle.pread(BLOCK, block * BLOCK) == data for (j, block), data in written.items() if j == i)
        assert {site["state"] for site in c.ctl(primary, "verify", group)["sites"]} == {"same"}
