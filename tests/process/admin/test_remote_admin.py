# SPDX-License-Identifier: Apache-2.0
"""The admin API over TLS, and the client library: roles, audit events, revocation and finding the primary."""
import contextlib
import json
import signal
import socket
import ssl
import subprocess
from pathlib import Path

from admin.test_auxiliary import edit_config, wait_log
from cases import Sites
from attach.test_client_access import access, check_config, issue
from cluster import die_with_parent
from scenes import expect

ADMIN_URI = "URI:twinshore://role/admin"


class Remote(Sites):
    def __init__(self):
        super().__init__(tls=True, admin_tcp=True, stores=1)

    def command(self, name, *args, sites=("west", "east")):
        return [self.bin("twinshore"), "--json", *(f"--admin={self.admin_address(site)}" for site in sites),
                "--admin-ca", self.path("pki", "ca.pem"), "--admin-cert", self.path("pki", name + ".pem"),
                "--admin-key", self.path("pki", name + ".key"), *args]

    def gets(self, code, name, *args, **options):
        p = subprocess.run(self.command(name, *args, **options), capture_output=True, timeout=90, check=False)
        got = json.loads(p.stdout)["error"]["code"] if p.returncode else "done"
        expect(f"{name} gets '{code}' for {' '.join(args)}", got == code, p.stdout)

    def audit(self, site, name):
        return [e for e in self.ctl(site, "events")["events"] if e["kind"] == "audit" and e["from"] == name]

    def rejects_handshake(self, address, name):
        context = ssl.create_default_context(cafile=self.path("pki", "ca.pem"))
        if name:
            context.load_cert_chain(self.path("pki", name + ".pem"), self.path("pki", name + ".key"))
        with context.wrap_socket(socket.create_connection(address.split(":"), 30), server_hostname="localhost") as s:
            try:
                s.recv(1)
            except ssl.SSLError as e:
                return "alert" in str(e).lower()
        return False


def test_roles_are_enforced_and_audited():
    with Remote() as c:
        c.create("8MiB")
        for role in ("viewer", "operator", "admin"):
            c.make_admin_cert(role, role)
            c.gets("done", role, "status")
        archive = c.path("east", "archive")
        Path(archive).write_bytes(ssl.RAND_bytes(3 << 20))
        c.do_io("east", f"write -s {archive} 0 3M")
        for args in (("volume", "create", "pg/new", "--size", "1M"), ("snapshot", "create", "pg@s"),
                     ("snapshot", "export", "pg@s", archive, "--force")):
            c.gets("permission", "viewer", *args, sites=["east"])
            c.gets("done", "operator", *args)
        c.gets("done", "admin", "snapshot", "import", archive, "--as", "copy", sites=["east"])
        c.gets("permission", "operator", "group", "create", "limited", "--quota", "1G", sites=["east"])
        expect("a refused quota leaves no group behind", c.group("east", "limited") is None)
        grow = ("store", "grow", "--size", "128M")
        c.gets("permission", "operator", *grow, sites=["east"])
        c.gets("usage", "admin", *grow)
        c.gets("done", "admin", *grow, sites=["east"])
        expect("denials are audited", [e["to"] for e in c.audit("east", "viewer")] == ["permission"] * 3)
        events = c.audit("east", "operator")
        expect("an event has the arguments", events[0]["group"] == "pg" and events[0]["to"] == "done"
               and "volume_create group=pg name=new bytes=1048576" in events[0]["reason"], events)
        events = c.audit("east", "admin")
        expect("an import is one event", sum("snapshot_import" in e["reason"] for e in events) == 1, events)
        expect("local changes name the user", "uid=" in c.audit("east", "local")[0]["reason"])
        wait_log(c, "east", "audit admin -> done")


def test_certificates_serve_one_purpose():
    with Remote() as c:
        c.create("8MiB")
        c.make_admin_cert("alice", "admin")
        c.make_admin_cert("viewer", "viewer")
        c.sh([c.bin("twinshore"), "pki", "client", c.path("pki", ""), "node"])
        issue(c, "hybrid", "ca", "extendedKeyUsage=serverAuth,clientAuth", f"subjectAltName=DNS:east,{ADMIN_URI}")
        issue(c, "external", "ca", "extendedKeyUsage=clientAuth", f"subjectAltName={ADMIN_URI}")
        issue(c, "stranger", None, "extendedKeyUsage=clientAuth", f"subjectAltName={ADMIN_URI}")
        c.gets("done", "external", "ping")
        for name in ("east", "witness", "node", "hybrid"):
            c.gets("permission", name, "ping")
        for name in (None, "stranger"):
            expect(f"{name} cannot connect", c.rejects_handshake(c.admin_address("west"), name))
        for name in ("alice", "node", "hybrid"):
            expect(f"{name} is not a site", all(c.rejects_handshake(c.address("west", kind), name) for kind in (0, 1)))
        expect("a viewer cannot open volumes", (access(c, "viewer"), access(c, "node")) == (None, "rw"))
        c.sh([c.bin("twinshore"), "pki", "site", c.path("pki", ""), "west", "elsewhere.example", "--force"])
        c.restart("west")
        c.gets("permission", "alice", "ping", sites=["west"])
        c.tls = False
        c.write_config("east")
        expect("there is no listener without TLS", "admin_listen" in check_config(c).stderr)


def test_revocation_ends_open_sessions():
    with Remote() as c, contextlib.ExitStack() as stack:
        c.create("8MiB")
        pki, watchers = Path(c.path("pki", "")), {}
        for name in ("alice", "bob"):
            c.make_admin_cert(name, "viewer")
            watchers[name] = subprocess.Popen(c.command(name, "events", "--follow", sites=["east"]),
                                              stdout=subprocess.PIPE, preexec_fn=die_with_parent)
            stack.callback(watchers[name].kill)
            watchers[name].stdout.readline()
        (pki / "index").touch()
        (pki / "ca.cnf").write_text("[ca]\ndefault_ca=own\n[own]\ndatabase=index\ndefault_md=sha256\n")
        ca = ["openssl", "ca", "-config", "ca.cnf", "-cert", "ca.pem", "-keyfile", "ca.key"]
        c.sh(ca + ["-revoke", "bob.pem"], cwd=pki)
        c.sh(ca + ["-gencrl", "-crldays", "1", "-out", "crl.pem"], cwd=pki)
        edit_config(c, "east", "ca.pem", f"ca.pem, crl: {pki}/crl.pem")
        c.procs["east"].send_signal(signal.SIGHUP)
        expect("bob is disconnected", watchers["bob"].wait(30) == 1)
        c.gets("permission", "bob", "ping", sites=["east"])
        for _ in range(300):  # more than the listener admits
            stack.enter_context(socket.create_connection(c.admin_address("east").split(":"), 30))
        c.gets("done", "alice", "ping", sites=["east"])
        expect("alice stays connected", watchers["alice"].poll() is None)
        c.stop("east")


def test_a_burst_of_commands_loses_no_handshake():
    with Remote() as c, contextlib.ExitStack() as stack:
        c.make_admin_cert("alice", "admin")
        context = ssl.create_default_context(cafile=c.path("pki", "ca.pem"))
        context.load_cert_chain(c.path("pki", "alice.pem"), c.path("pki", "alice.key"))
        burst = [stack.enter_context(socket.create_connection(c.admin_address("east").split(":"), 30))
                 for _ in range(200)]
        for connection in burst[-1], burst[0]:  # the first handshake shows that the site has accepted them all
            assert stack.enter_context(context.wrap_socket(connection, server_hostname="localhost")).version()


def test_requests_follow_the_primary():
    with Remote() as c:
        c.create("8MiB")
        files = c.make_admin_cert("app", "operator")
        c.gets("not_primary", "app", "--no-follow", "volume", "resize", "pg/db", "--size", "9M", sites=["west"])
        c.ctl("east", "group", "create", "local", "--copies", "off")
        c.gets("done", "app", "volume", "create", "local/db", "--size", "1M")
        c.gets("not_found", "app", "volume", "delete", "absent/db")
        args = [f"{c.build}/tests/process/library_user", ",".join(map(c.admin_address, ("west", "east"))), *files]
        with subprocess.Popen(args, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              text=True) as user:
            def reports(wanted):
                print(file=user.stdin, flush=True)
                line = user.stdout.readline().strip()
                expect(f"the library reports '{wanted}'", line == wanted, line)
            reports("east 5")
            c.in_sync()
            c.gets("done", "app", "switchover", "pg", "--to", "west")
            reports("west 9")
            c.in_sync()
            c.kill("west")
            reports("east 13")
        expect("it exits cleanly", user.returncode == 0)
        c.start("west")
        c.wait_admin("west")
        c.freeze("west")
        c.gets("done", "app", "--timeout", "4s", "status")
