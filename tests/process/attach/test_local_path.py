# SPDX-License-Identifier: Apache-2.0
"""The local path is used where it can be, and every rule applies to it, and to `--direct`, as to TLS."""
import contextlib
import errno
import os
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from admin.test_labels import connect
from attach.test_follow import Attachment, client_certs, nbd
from attach.test_holders import PATIENT
from attach.test_replaced_writer import NEW, OLD, cut_off, exclusive_pair, expect_replaced, write
from cluster import inside, wait_for
from operations.client import REQUEST_BLOCKS_MAX, WRITE, Client, Disconnected
from reloading import reload
from stores.test_io import forbid_io_uring

PATH_OPTIONS = {"tls": ["--no-local-path"], "local": [], "direct": ["--direct"]}
every_path = pytest.mark.parametrize("path", PATH_OPTIONS)


class ResendingClient(Client):
    """Like QEMU with reconnect-delay, for one request at a time."""

    def __init__(self, path, export):
        super().__init__(path, export)
        self.target, self.request = (path, export), ()

    def send(self, *request):
        self.request = request
        with contextlib.suppress(Disconnected):
            super().send(*request)

    def reply(self, tolerated=None):
        for _ in range(10):
            with contextlib.suppress(Disconnected):
                return super().reply(tolerated)
            self.close()
            super().__init__(*self.target)
            self.send(*self.request)
        return super().reply(tolerated)


class DirectAttachment(Attachment):
    def start(self):
        super().start().client.close()
        self.client = ResendingClient(self.socket, "pg/db")
        return self


@contextlib.contextmanager
def helper(c, path="local", *options, name="client") -> Iterator[Attachment]:
    """Not started yet.  Its certificate has the name db1."""
    certs = c.path("pki-client", "") if os.path.exists(c.path("pki", "db1.pem")) else client_certs(c)
    kind = DirectAttachment if path == "direct" else Attachment
    a = kind(c, *(f"--site={nbd(c, site)}" for site in c.sites), "--tls-certs", certs, *PATH_OPTIONS[path], *options)
    a.state, a.socket = c.path(name, "state"), c.path(name, "socket")
    with contextlib.closing(a):
        yield a


def clients(c, site="east"):
    return c.ctl(site, "clients", "--interval", "10ms")["clients"]


def expect_path(c, a, path, site="east"):
    """With --direct, the helper has a connection too, and a client needs a request to notice a change."""
    wanted = [(p, "db1", "127.0.0.1") for p in (("direct", "local") if path == "direct" else (path,))]

    def is_shown():
        a.client.flush()
        rows = clients(c, site)
        return sorted((row["path"], row["certificate"], row["address"].partition(":")[0]) for row in rows) == wanted

    a.served_by(site)
    wait_for(f"both ends show the path {path}", 30, lambda: is_shown() and a.listed()["path"] == path)


def network_bytes(c):
    """What all members have sent, over loopback too."""
    lines = (line for m in c.all for line in Path(f"/proc/{c.procs[m].pid}/net/dev").read_text().splitlines()[2:])
    return sum(int(line.partition(":")[2].split()[8]) for line in lines)


@pytest.mark.parametrize("path, per_read, per_write", [
    ("tls", (1, 1.1), (2, 2.2)), ("local", (0, 0.1), (1, 1.2)), ("direct", (0, 0.1), (1, 1.2))])
def test_network_bytes_per_byte(cluster, path, per_read, per_write):
    c = cluster(netns=True, timers=PATIENT)
    c.create("32MiB")
    with inside(c.ns("east")), helper(c, path) as a:
        client, size, count = a.start().client, 32 << 20, REQUEST_BLOCKS_MAX
        before = network_bytes(c)
        for first in range(0, client.blocks, count):
            client.send(WRITE, first, count, [2] * count)
            client.reply()
        written = network_bytes(c)
        assert client.read_all() == [2] * client.blocks
        assert per_read[0] <= (network_bytes(c) - written) / size <= per_read[1]
        assert per_write[0] <= (written - before) / size <= per_write[1]


def test_a_site_in_another_network_namespace_is_reached_over_tls(cluster):
    c = cluster(netns=True, timers=PATIENT, config={"nbd.listen": ["0.0.0.0:10809"], "nbd.client_certs": "required"})
    c.create("8MiB")
    hosts = {site: c.address(site, 0).partition(":")[0] for site in c.sites}
    for site, host in hosts.items():
        c.make_cert(site, host, "--force")
        assert reload(c.bin("twinshored"), c.procs[site].pid)[0] == 0
    options = *(f"--site={host}" for host in hosts.values()), "--tls-certs", client_certs(c)
    with inside(c.ns("west")), contextlib.closing(Attachment(c, *options)) as a:
        write(a.start().client, OLD)
        assert a.listed()["path"] == "tls"
        for site, path in ("west", "local"), ("east", "tls"):
            c.ctl(c.in_sync(), "switchover", "pg", "--to", site)
            assert a.client.read(0, 1) == [OLD]
            wait_for(f"the path is {path}", 30, lambda path=path: a.listed()["path"] == path)


def test_a_site_can_turn_it_off_and_both_commands_show_the_path(cluster):
    c = cluster(timers=PATIENT, member_config={"west": {"nbd.local_path": False}})
    c.create("8MiB")
    with helper(c) as a:
        expect_path(c, a.start(), "local")
        assert ", path local" in c.sh([a.program, "attached", "--state", a.state])
        table = c.sh([a.program, "--admin", c.path("east", "admin"), "clients", "--interval", "10ms"])
        assert [line.split()[-1] for line in table.splitlines()] == ["PATH", "local"]
        c.ctl("east", "switchover", "pg", "--to", "west")
        expect_path(c, a, "tls", "west")
        with contextlib.closing(connect(c, "west", "pg/db")):
            assert sorted(row["path"] for row in clients(c, "west")) == ["tls", "unix"]


@every_path
def test_allow_lists_see_the_certificate_and_the_address(cluster, path):
    """A list that names no user admits every client of a Unix socket, but that must not apply here."""
    c = cluster(sites=("east",))
    c.create_local()
    for allow, writes in (("db2", None), ("10.0.0.0/8", None), (f"uid:{os.getuid()}", None), ("db1:ro", False),
                          ("127.0.0.1:ro", False), ("127.0.0.0/8", True), ("db1,uid:54321", True)):
        c.ctl("east", "group", "set", "pg", "--allow", allow, "--force")
        with helper(c, path) as a:
            if writes is None:
                assert "access denied" in a.attach("--timeout", "2s")[1]["error"]["message"], allow
                continue
            a.start().client.send(WRITE, 0, 1, [OLD])
            assert a.client.reply(tolerated=errno.EPERM)[1] == writes, allow
            assert a.listed()["path"] == path


@every_path
def test_a_deny_list_a_revocation_and_a_released_hold_disconnect(cluster, path):
    c = cluster(timers=PATIENT)
    c.create("8MiB")
    token = c.ctl("east", "holder", "set", "pg/db", "a")["holder"]["token"]

    def expect_shut_out(words):
        wait_for(f"the helper says '{words}'", 60, lambda: words in a.listed()["reason"])
        assert not clients(c)

    with helper(c, path, "--holder-token", token) as a:
        expect_path(c, a.start(), path)
        c.ctl("east", "deny", "add", "pg", f"uid:{os.getuid()}")
        expect_path(c, a, path)
        c.ctl("east", "deny", "add", "pg", "127.0.0.1")
        expect_shut_out("deny list")
        c.ctl("east", "deny", "remove", "pg", "127.0.0.1")
        expect_path(c, a, path)
        c.ctl("east", "holder", "release", "pg/db")
        expect_shut_out("fenced")
    with helper(c, path) as a:
        expect_path(c, a.start(), path)
        c.ctl("east", "pki", "revoke", c.path("pki", ""), "db1", "--offline")
        c.ctl("east", "pki", "publish", c.path("pki", ""))
        expect_shut_out("revoked")


@every_path
def test_an_exclusive_volume_waits_for_a_crashed_helper_but_not_for_a_detached_one(cluster, path):
    c = exclusive_pair(cluster)
    with helper(c, path, name="first") as first, helper(c, path, name="second") as second:
        write(first.start().client, OLD)
        first.kill()
        assert "waiting for its previous client" in second.attach("--timeout", "2s")[1]["error"]["message"]
        write(first.start().client, OLD)
        first.close()
        assert second.attach("--timeout", "5s")[0] == 0


@pytest.mark.parametrize("path", ["tls", "local"])
def test_a_replaced_writer_never_writes_again(cluster, path):
    c = exclusive_pair(cluster)
    with helper(c, path, name="first") as first:
        with cut_off(c, first.start()), helper(c, path, name="second") as second:
            write(second.start().client, NEW)
        expect_replaced(c, first)


@pytest.mark.parametrize("io", ["auto", "libaio"])
@every_path
def test_no_write_is_lost_or_undone_in_failovers(cluster, path, io):
    c = cluster(io=dict.fromkeys(("east", "west"), io))
    c.create("8MiB")
    with helper(c, path) as a:
        a.before_exec = forbid_io_uring if io == "libaio" else None
        expect_path(c, a.start(), path)
        c.freeze("east")
        write(a.client, OLD)
        write(a.client, a.tags[0])
        c.thaw("east")
        expect_path(c, a, path, "west")
        c.in_sync()
        c.kill("west")
        expect_path(c, a, path)


@every_path
@pytest.mark.parametrize("allow", ["db2", "db1:ro"])
def test_an_excluded_attachment_keeps_working_for_its_next_client_too(cluster, path, allow):
    c = cluster(sites=("east",))
    c.create_local()
    with helper(c, path) as a:
        write(a.start().client, OLD)
        c.allow_by_reload("east", allow)
        write(a.client, NEW)
        with contextlib.closing(type(a.client)(a.socket, "pg/db")) as client:
            write(client, OLD)


@every_path
def test_a_helper_leaves_a_site_whose_certificate_is_revoked(cluster, path):
    c = cluster(sites=("east",))
    c.create_local()
    with helper(c, path) as a:
        expect_path(c, a.start(), path)
        c.ctl("east", "pki", "revoke", c.path("pki", ""), "east", "--offline")
        shutil.copy(c.path("pki", "ca-crl.pem"), c.path("pki-client", ""))
        wait_for("the helper says why", 60, lambda: "revoked" in a.listed()["reason"])
        wait_for("no client is left", 30, lambda: not clients(c))
