# SPDX-License-Identifier: Apache-2.0
"""This release and the previous one read each other's commands, states and views, whichever leads the quorum."""
import itertools
from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster import wait_for
from releases import PREVIOUS

OTHER = {"east": "west", "west": "east"}


def change_at(c, site, hours):
    """Makes the site the primary, and waits until every site has the setting that it proposes."""
    c.ctl(c.in_sync(), "switchover", "pg", "--to", site)
    c.wait_serving(site)
    c.ctl(site, "group", "set", "pg", "--keep-branches", f"{hours}h")
    c.do_io(site, f"write -P {hours} 0 4k")
    wait_for("every site has it", 60, lambda: all(c.group(s)["keep_branches_hours"] == hours for s in c.sites))


def fail_over_from(c, site, hours):
    change_at(c, site, hours)
    c.kill(site)
    c.wait_serving(OTHER[site])
    c.do_io(OTHER[site], f"read -P {hours} 0 4k")
    c.start(site)


def start(cluster, **options):
    c = cluster(distant=["south"], sites=("east", "west", "south"), size="64MiB", **options)
    c.create("8MiB")
    c.ctl("east", "group", "set", "pg", "--async", "south")
    return c


def leader(c):
    return wait_for("there is a leader", 60, lambda: c.status("east")["quorum"]["leader"])


def make_leader(c, site):
    def leads():
        current = leader(c)
        if current != site:
            c.stop(current)
            wait_for("another member leads", 60, lambda: c.status(site)["quorum"]["leader"] not in (None, current))
            c.start(current)
            c.in_sync()
        return current == site
    wait_for(f"{site} leads", 120, leads)


def fill_log(c, site):
    """Makes more entries than the log keeps, so that an absent member needs a snapshot."""
    def change(group):
        c.ctl(site, "group", "create", group, "--copies", "off")
        for hours in range(1, 32):
            c.ctl(site, "group", "set", group, "--keep-branches", f"{hours}h")
    with ThreadPoolExecutor(16) as pool:
        list(pool.map(change, (f"{site}{i}" for i in range(16))))


def test_each_release_leads_the_quorum(cluster):
    c = start(cluster, versions={"west": PREVIOUS, "south": PREVIOUS})
    hours = itertools.count(1)
    for site in OTHER:
        make_leader(c, site)
        change_at(c, site, next(hours))
        fail_over_from(c, OTHER[site], next(hours))


@pytest.mark.full
@pytest.mark.parametrize("site", OTHER)
def test_each_release_loads_the_snapshot_of_the_other(cluster, site):
    c = start(cluster, versions=dict.fromkeys(("west", "witness") if site == "west" else ("west",), PREVIOUS))
    c.stop(OTHER[site])
    c.wait_serving(site)
    fill_log(c, site)
    c.start(OTHER[site])
    fail_over_from(c, site, 1)
    assert len(c.ctl(OTHER[site], "status", "--cluster")["groups"]) == 17


def test_each_release_reads_the_values_of_the_other_in_etcd(cluster):
    c = start(cluster, quorum="etcd", versions={"west": PREVIOUS, "south": PREVIOUS})
    for hours, site in enumerate(OTHER, 1):
        fail_over_from(c, site, hours)
