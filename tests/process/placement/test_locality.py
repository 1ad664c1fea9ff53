# SPDX-License-Identifier: Apache-2.0
"""With `--locality client`, the primary moves to the machine of its clients. sim_locality checks when it must not."""
import contextlib

import pytest

from attach.test_follow import Attachment, client_certs
from attach.test_holders import PATIENT
from attach.test_local_path import network_bytes
from attach.test_waiting_client import rival
from cluster import inside, wait_for
from operations.client import REQUEST_BLOCKS_MAX, WRITE
from reloading import reload

SIZE = 32 << 20


def locality(c, site):
    return c.ctl(site, "group", "show", "pg")["groups"][0]["locality"]


def test_the_option_is_off_by_default_and_rejects_other_values(cluster):
    c = cluster(timers=PATIENT)
    c.create("8MiB")
    assert locality(c, "east") == "off"
    assert c.run("east", "group", "set", "pg", "--locality", "pod")[0] == 2
    for value in "client", "off":
        c.ctl("east", "group", "set", "pg", "--locality", value)
        wait_for(f"both sites show {value}", 30, lambda value=value: {locality(c, site) for site in c.sites} == {value})


def bytes_per_byte(c, client, value):
    """Over the network, for reads and for writes."""
    before = network_bytes(c)
    for first in range(0, client.blocks, REQUEST_BLOCKS_MAX):
        client.send(WRITE, first, REQUEST_BLOCKS_MAX, [value] * REQUEST_BLOCKS_MAX)
        client.reply()
    written = network_bytes(c)
    assert client.read_all() == [value] * client.blocks
    return (network_bytes(c) - written) / SIZE, (written - before) / SIZE


def separate_hosts(cluster, **more):
    """A pair, and the options with which a client attaches to it."""
    c = cluster(netns=True, timers=PATIENT, **more,
                config={"nbd.listen": ["0.0.0.0:10809"], "nbd.client_certs": "required"})
    c.create(str(SIZE))
    hosts = {site: c.address(site, 0).partition(":")[0] for site in c.sites}
    for site, host in hosts.items():
        c.make_cert(site, host, "--force")
        assert reload(c.bin("twinshored"), c.procs[site].pid)[0] == 0
    return c, (*(f"--site={host}" for host in hosts.values()), "--tls-certs", client_certs(c))


def test_the_role_does_not_leave_a_client_behind(cluster):
    """West's own list refuses the client of pg.  The other could not return to any site."""
    c, options = separate_hosts(cluster, member_config={"west": {"nbd.allow": ["db2"]}})
    with inside(c.ns("west")), contextlib.ExitStack() as stack:
        c.ctl("east", "group", "create", "excluded", "--sync", "west")
        c.ctl("east", "volume", "create", "excluded/v", "--size", "1MiB")
        c.wait("east", "in-sync", "excluded")
        state = "--state", c.path("excluded", "state")
        c.sh([c.bin("twinshore"), "attach", "excluded/v", "--socket", c.path("excluded", "socket"), *options[:-1],
              client_certs(c, name="db2"), *state])
        stack.callback(c.sh, [c.bin("twinshore"), "detach", "excluded/v", *state])
        c.allow_by_reload("east", "db1")
        client = stack.enter_context(contextlib.closing(Attachment(c, *options))).start().client
        for group in "excluded", "pg":
            c.ctl("east", "group", "set", group, "--locality", "client")
        wait_for("east takes the role back", 120, lambda: "has not followed it to west" in c.log("east"))
        client.send(WRITE, 0, 1, [1])
        client.reply()
        assert c.in_sync() == "east" and c.log("east").count("where all clients run") == 1


@pytest.mark.full
def test_a_client_at_the_secondary_gets_the_primary_and_the_local_path(cluster):
    c, options = separate_hosts(cluster)
    with inside(c.ns("west")), contextlib.closing(Attachment(c, *options)) as a:
        client = a.start().client
        reads, writes = bytes_per_byte(c, client, 2)
        assert reads >= 1 and writes >= 2
        c.ctl("east", "group", "set", "pg", "--locality", "client")
        wait_for("the path is local", 180, lambda: client.read(0, 1) == [2] and a.listed()["path"] == "local")
        assert c.in_sync() == "west" and "where all clients run" in c.log("east")
        reads, writes = bytes_per_byte(c, client, 3)
        assert reads <= 0.1 and writes <= 1.2
        c.ctl("west", "switchover", "pg", "--to", "east")
        wait_for("the operator's choice is recognized", 60, lambda: "the primary stays" in c.log("east"))


@pytest.mark.full
def test_a_client_that_waits_for_the_volume_does_not_undo_the_move(cluster):
    c, options = separate_hosts(cluster)
    c.ctl("east", "volume", "set", "pg/db", "--exclusive", "on")
    with inside(c.ns("west")), contextlib.closing(Attachment(c, *options).start()) as a, rival(c) as admitted:
        c.ctl("east", "group", "set", "pg", "--locality", "client")
        wait_for("the path is local", 180, lambda: a.listed()["path"] == "local")
        assert c.run("east", "wait", "pg", "--for", "primary", "--timeout", "10s")[0] != 0
        assert not admitted and "has not followed" not in c.log("east")
