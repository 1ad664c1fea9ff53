# SPDX-License-Identifier: Apache-2.0
"""With host names everywhere, silent name servers delay no reconnection and no failover."""
import contextlib
import functools
import json
import socket

import pytest

from admin.test_app_commands import TOKEN, Api
from attach.test_follow import Attachment
from cases import MIB, Sites
from cluster import Cluster, wait_for
from etcd import MEMBERS
from marks import needs_root
from name_service import DOMAIN, NameServer, resolving_with
from operations.client import WRITE
from paired import paired
from protection import Protected
from s3_mock import MockS3
from volume_data import volume_data
from webhook_endpoint import Endpoint

pytestmark = needs_root()


def named(url, host):
    return url.replace("127.0.0.1", f"{host}.{DOMAIN}")


class Named(Cluster):
    """Each member has a name server of its own."""

    def __init__(self, servers, **options):
        super().__init__(nbd_tcp=True, **options)
        self.servers = {member: servers() for member in self.all}

    def address(self, member, kind):
        return f"{member}.{DOMAIN}:{self.port_of(member, kind)}"

    def nbd(self, site):
        return f"{site}.{DOMAIN}:{self.nbd_port(site)}"

    def write_config(self, m, keys=None):
        if m != "witness":
            self.member_config[m] = {"nbd.advertise": self.nbd(m)}
        if self.etcd:
            self.member_config[m]["quorum.etcd.endpoints"] = [named(url, "etcd") for url in self.etcd.endpoints()]
        self.before_exec[m] = resolving_with(self.path(m, "resolv.conf"), self.servers[m])
        super().write_config(m, keys)


@pytest.fixture
def servers():
    with contextlib.ExitStack() as stack:
        yield lambda **options: stack.enter_context(contextlib.closing(NameServer(**options)))


def attachment(c, *name_servers):
    a = Attachment(c, "--site", c.nbd("east"))
    a.before_exec = resolving_with(c.path("client", "resolv.conf"), *name_servers)
    return contextlib.closing(a)


def expect_failover(c, a):
    c.in_sync()
    a.client.send(WRITE, 0, 1, [7])
    a.client.reply()
    c.kill("east")
    assert a.client.read(0, 1) == [7]
    wait_for("west serves the helper", 30, lambda: a.listed()["site"].endswith(c.nbd("west")))


def test_a_client_fails_over_to_a_learned_site_without_any_name_server(servers):
    own = servers()
    with Named(servers) as c:
        c.create("8MiB")
        with attachment(c, own) as a:
            a.start()
            wait_for("the helper has resolved the learned site", 30, lambda: "west" in own.answered)
            for server in (own, *c.servers.values()):
                server.silent = True
            expect_failover(c, a)


def test_a_client_starts_and_fails_over_with_only_its_second_name_server(servers):
    with Named(servers) as c:
        c.create("8MiB")
        with attachment(c, servers(silent=True), servers()) as a:
            expect_failover(c, a.start())


def test_members_without_a_name_server_reach_one_that_has_restarted(servers):
    with Named(servers) as c:
        c.create("8MiB")
        for restarted in c.all:
            for member, server in c.servers.items():
                server.silent = member != restarted
            c.restart(restarted)
            c.in_sync()
            wait_for("every member is reachable", 60, lambda: all(
                member["reachable"] for site in c.sites for member in c.status(site)["quorum"]["members"]))


def test_a_command_reaches_a_site_with_only_the_second_name_server(servers):
    with Named(servers, admin_tcp=True) as c:
        c.create("8MiB")
        identity = map("=".join, zip(("--admin-ca", "--admin-cert", "--admin-key"), c.make_admin_cert("ann", "admin")))
        output = c.sh([c.bin("twinshore"), "--json", "--admin", f"east:{c.port_of('east', 'admin')}",
                       *identity, "group", "list"], timeout=120,
                      preexec_fn=resolving_with(c.path("client", "resolv.conf"), servers(silent=True), servers()))
        assert [g["name"] for g in json.loads(output)["groups"]] == ["pg"]


@pytest.mark.full
def test_sites_without_a_name_server_change_to_another_etcd_member(servers):
    with Named(servers, quorum="etcd", config={"insecure": True}) as c:
        c.create("8MiB")
        for server in c.servers.values():
            server.silent = True
        for member in range(MEMBERS):
            c.etcd.kill(member)
            primary = c.in_sync()
            other = next(site for site in c.sites if site != primary)
            wait_for("a switchover succeeds", 60, lambda: c.run(primary, "switchover", "pg", "--to", other)[0] == 0)
            c.etcd.start(member)


def test_a_webhook_is_called_without_a_name_server(servers):
    endpoint = Endpoint()
    with Named(servers, config={"webhook.url": named(endpoint.url, "hook")}) as c:
        c.create("8MiB")
        c.ctl("east", "snapshot", "create", "pg", "--name", "first")
        endpoint.wait("first")
        for server in c.servers.values():
            server.silent = True
        c.ctl("east", "snapshot", "create", "pg", "--name", "second")
        endpoint.wait("second")


def test_a_backup_continues_when_the_name_server_falls_silent(servers, monkeypatch):
    own = servers()
    with Protected(alone=True) as c, MockS3() as s3:
        c.create_local("20MiB")
        c.write("east", volume_data(20 * MIB))
        s3.endpoint = named(s3.endpoint, "s3")
        monkeypatch.setattr(c, "sh", functools.partial(
            c.sh, preexec_fn=resolving_with(c.path("client", "resolv.conf"), own)))
        c.add_target("east", *s3.target(c.root / "s3"))
        s3.before_request = lambda *_: setattr(own, "silent", True)
        c.back_up("a")
        own.silent = False
        assert c.ctl("east", "backup", "verify")["verified"] == 1


@pytest.mark.may_skip
def test_a_target_with_many_addresses_is_reached_although_ipv6_is_filtered(servers):
    with Protected(alone=True, sites=("east",)) as c, MockS3() as s3, contextlib.ExitStack() as stack:
        try:  # a full backlog drops further connections without an answer
            stack.enter_context(socket.create_server(("::1", s3.server_port), family=socket.AF_INET6, backlog=0))
            stack.enter_context(socket.create_connection(("::1", s3.server_port)))
        except OSError as error:
            pytest.skip(f"IPv6 is not available: {error}")
        c.create_local("1MiB")
        c.add_target("east", *s3.target(c.root / "s3"))
        c.back_up("a")
        own = servers(addresses=["::1"] * 8 + ["127.0.0.1"] * 8)
        listing = c.sh([c.bin("twinshore"), "--json", "backup", "list", "--location", "s3://bucket", "--endpoint",
                        named(s3.endpoint, "s3"), "--credentials", str(c.root / "s3"), "--key-file", str(c.key)],
                       preexec_fn=resolving_with(c.path("client", "resolv.conf"), own), timeout=60)
        assert [backup["name"] for backup in json.loads(listing)["backups"]] == ["a"]


@pytest.mark.parametrize("event", ["restart", pytest.param("loss of the primary", marks=pytest.mark.full)])
def test_a_standby_takes_over_without_a_name_server(servers, monkeypatch, tmp_path, event):
    common, own, loses_primary = servers(), servers(), event != "restart"
    resolving = resolving_with(str(tmp_path / "resolv.conf"), common)
    monkeypatch.setattr(Cluster, "sh", staticmethod(functools.partial(Cluster.sh, preexec_fn=resolving)))
    with MockS3() as s3:
        s3.endpoint = named(s3.endpoint, "s3")
        with paired(s3.target(tmp_path / "s3"), volume="1MiB", size="64MiB",
                    before_exec=dict.fromkeys(("east", "west"), resolving)) as (a, b):
            a.put(volume_data(MIB))
            shipped = a.ship()
            b.standby("sync")
            b.in_sync()
            if loses_primary:  # its peer has never used the target since it started
                peer = next(site for site in b.sites if site != b.head())
                b.before_exec = {**b.before_exec, peer: resolving_with(b.path(peer, "resolv.conf"), own)}
                b.restart(peer)
                b.in_sync()
                wait_for("the peer looks up the target", 90, lambda: "s3" in own.answered)
            common.silent = own.silent = True
            if loses_primary:
                b.kill(b.head())
                b.wait_serving(peer)
            else:
                for site in b.sites:
                    b.restart(site)
                    b.in_sync()
            b.take_from(a)
            assert b.is_writable() and b.data() == shipped


def test_the_kubernetes_api_is_reached_with_only_the_second_name_server(servers):
    with Sites(tls=True) as sites:
        sites.create("8MiB")
        api = Api(sites, "a", "east")
        api.log_in({"token": TOKEN}, server=named(f"https://127.0.0.1:{api.server_port}/", "api"),
                   **{"certificate-authority": None, "insecure-skip-tls-verify": True})
        second = servers()
        api.app("status", preexec_fn=resolving_with(sites.path("client", "resolv.conf"), servers(silent=True), second))
        assert "api" in second.answered
