# SPDX-License-Identifier: Apache-2.0
"""A majority of the sites returns at other addresses, which `moved_sites` tells to all of them."""
import pytest

from cluster import wait_for
from pool import AttachedWriter, Pool
from test_roster import Growing


def move(c, addresses):
    """Restart these sites at the given replication and quorum addresses. The others only reload."""
    c.config["moved_sites"] = [{"name": site, "address": pair[0], "quorum_address": pair[1]}
                               for site, pair in addresses.items()]
    for site in addresses:
        c.reboot(site)
    for site in c.running():
        c.reload(site)
    for site in addresses:
        c.member_config[site] = {"replication.listen": None, "quorum.listen": None}
        c.write_config(site)
        c.resume(site)
    for site in c.running():
        wait_for(f"{site} reaches all sites", 60, lambda site=site: Pool.sees_all(c, site))


def at_host(c, site, host):
    return [c.address(site, kind).replace("127.0.0.1", host) for kind in (0, 1)]


def test_two_of_three_sites_move_and_then_exchange_their_addresses():
    with Pool(tls=True) as c:
        c.add("g", "--copies", "3")
        writer = AttachedWriter(c, "g")
        first, second = at_host(c, "east", "127.0.0.2"), at_host(c, "west", "127.0.0.3")
        move(c, {"east": first, "west": second})
        c.settled()
        move(c, {"east": second, "west": first})
        c.settled()
        writer.finish()
        writer.verify()


@pytest.mark.full
def test_sites_that_joined_publish_their_new_addresses():
    with Growing(tls=True) as c:
        for site, former in ("north", "witness"), ("south", "west"):
            c.join(site)
            c.ctl("east", "quorum", "add", site, c.address(site, 1))
            c.ctl("east", "quorum", "remove", former)
        c.wait_voters("east", "east", "north", "south")
        c.add("g", "--copies", "3")
        move(c, {site: at_host(c, site, "127.0.0.2") for site in ("north", "south")})
        del c.config["moved_sites"]
        c.join("extra")  # it has only the quorum's records
        c.settled()
