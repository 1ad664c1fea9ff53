# SPDX-License-Identifier: Apache-2.0
"""A new site can take the address of a removed one, but not that of a machine that still exists."""
import shutil

import pytest

from admin.test_setup import twinshore
from cluster import wait_for
from cluster_config import site_entry
from placement.test_roster import Growing


def take_addresses(c, new, old):
    for kind in (0, 1):
        c.ports[new, kind] = c.port_of(old, kind)


def test_a_site_joins_at_the_address_of_a_removed_founder():
    with Growing(tls=True) as c:
        c.join("north")
        c.stop("west")
        c.ctl("east", "site", "remove", "west")
        c.wait_voters("east", "east", "north", "witness")
        take_addresses(c, "south", "west")
        c.join("south")
        c.restart("east")  # its file still lists west
        c.wait_usable("south")
        assert c.add("pg", "--sync", "south") == ("east", "south")
        assert "west" not in c.doctor("east")
        assert "west" not in c.doctor("witness") and "north" in c.doctor("witness")
        c.stop("witness")
        c.ctl("east", "quorum", "remove", "witness")
        wait_for("doctor forgets the witness", 30, lambda: c.address("witness", 1) not in c.doctor("east"))


def test_a_listed_site_takes_the_address_of_a_retired_entry():
    with Growing(tls=True, listed=("east", "west", "north")) as c:
        c.wait_usable("north")
        c.stop("north")
        c.ctl("east", "site", "remove", "north")
        take_addresses(c, "south", "north")
        c.list_sites("east", "west", "north", "south")
        c.config["sites"][2] = {**site_entry(c, "north"), "retired": True}
        for site in c.running():
            c.reload(site)
        wait_for("south is added", 30, lambda: "south" in c.states("east"))
        c.prepare("south")
        c.wait_usable("south")


@pytest.mark.parametrize("owner, address", [("b", "10.0.0.2"), ("b", "10.0.0.2:7781"), ("witness", "h3"), ("c", "H4")])
def test_init_refuses_an_address_until_its_machine_is_gone(tmp_path, owner, address):
    def init(options):
        return twinshore("init", str(tmp_path), *options.split())

    assert init("--site a=h1 --site b=10.0.0.2 --witness h3")[0] == 0
    assert init("--add c=h4")[0] == 0
    assert init("--add d=h4:7790")[0] == 0
    code, document = init(f"--add e=h5 --add f={address}")
    assert code != 0 and f"in use by {owner}" in document["error"]["message"]
    assert not (tmp_path / "e").exists()
    shutil.rmtree(tmp_path / owner)
    assert init(f"--add f={address}")[0] == 0
