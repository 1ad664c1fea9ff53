# SPDX-License-Identifier: Apache-2.0
"""Clients and commands start at any site, and follow a group to sites that they were not told about."""
import contextlib
import itertools
import json
import os
import select
import shutil
import signal
import subprocess

from cases import Sites
from cluster import wait_for
from operations.client import WRITE, Client
from reloading import reload
from scenes import expect


class Attachment:
    """A helper with one client, which writes a new block at each step and reads all of them back."""

    def __init__(self, c, *options):
        self.c, self.options, self.tags = c, options, []
        self.state, self.socket = c.path("client", "state"), c.path("client", "socket")
        self.program, self.before_exec, self.client = c.bin("twinshore"), None, None

    def command(self, *args):
        done = subprocess.run([self.program, "--json", *args, "--state", self.state],
                              capture_output=True, text=True, timeout=90, check=False, preexec_fn=self.before_exec)
        return done.returncode, json.loads(done.stdout)

    def attach(self, *more):
        return self.command("attach", "pg/db", "--socket", self.socket, *self.options, *more)

    def start(self):
        code, document = self.attach("--timeout", "60s")
        expect("the volume is attached", code == 0, document)
        self.client = Client(self.socket, "pg/db")
        return self

    def listed(self):
        return self.command("attached")[1]["attached"][0]

    def kill(self, sig=signal.SIGKILL):
        """Returns as soon as the process has exited."""
        self.client.close()
        with open(os.pidfd_open(self.listed()["pid"]), "rb", buffering=0) as process:
            signal.pidfd_send_signal(process.fileno(), sig)
            exited = select.poll()
            exited.register(process)
            expect("the helper has ended", exited.poll(30_000))

    def served_by(self, site):
        self.tags.append(len(self.tags) + 1)
        self.client.send(WRITE, len(self.tags) - 1, 1, self.tags[-1:])
        self.client.reply()
        expect("every write is there", self.client.read(0, len(self.tags)) == self.tags)
        wait_for(f"{site} serves the helper", 30, lambda: self.listed()["site"].endswith(nbd(self.c, site)))

    def close(self):
        if self.client:
            self.client.close()
        self.command("detach", "pg/db", "--force")


def nbd(c, site):
    return f"127.0.0.1:{c.nbd_port(site)}"


def client_certs(c, pki="pki", name="db1"):
    made, folder = c.path(pki, ""), c.path(f"{pki}-client" if name == "db1" else name, "")
    c.sh([c.bin("twinshore"), "pki", "client", made, name])
    for have, want in ("ca.pem", "ca-cert.pem"), (f"{name}.pem", "client-cert.pem"), (f"{name}.key", "client-key.pem"):
        shutil.copy(made + have, folder + want)
    return folder


def edit(c, site, old, new):
    with open(c.path(site, "config"), encoding="utf-8") as f:
        text = f.read()
    expect(f"the configuration has {old}", old in text)
    with open(c.path(site, "config"), "w", encoding="utf-8") as f:
        f.write(text.replace(old, new))


def test_an_attachment_outlives_the_site_that_it_was_given():
    with Sites(tls=True, stores={"west": ["spare", "store"]}) as c:
        c.create("8MiB")
        with contextlib.closing(Attachment(c, "--site", nbd(c, "west"), "--tls-certs", client_certs(c))) as a:
            expect("--no-follow stays at the secondary", a.attach("--no-follow", "--timeout", "1s")[0] != 0)
            a.start().served_by("east")
            c.ctl("east", "switchover", "pg", "--to", "west")
            a.served_by("west")
            c.in_sync()
            c.kill("west")
            a.served_by("east")
            a.kill()
            expect("it is listed as stopped", a.listed()["state"] == "stopped")
            a.start().served_by("east")  # only its state knows that address
            expect("both sites are listed", sorted(a.listed()["learned_sites"]) == [nbd(c, s) for s in c.sites])


def test_a_local_attachment_follows_to_an_advertised_address():
    with Sites(nbd_tcp=True) as c:
        c.create("8MiB")
        edit(c, "west", "nbd:\n", "nbd:\n  advertise: 0.0.0.0\n")
        code, lines = reload(c.bin("twinshored"), c.procs["west"].pid)
        expect("a wildcard is refused", code != 0 and "nbd.advertise" in " ".join(lines), lines)
        edit(c, "west", "advertise: 0.0.0.0", f"advertise: localhost:{c.nbd_port('west')}")
        result = reload(c.bin("twinshored"), c.procs["west"].pid)
        expect("the address is applied", result == (0, ["reloaded nbd.advertise"]), result)
        with contextlib.closing(Attachment(c, "--site", "unix:" + c.path("east", "nbd"))) as a:
            a.start()
            c.ctl("east", "switchover", "pg", "--to", "west")
            a.client.flush()
            wait_for("the helper uses the advertised name", 30,
                     lambda: a.listed()["site"].endswith(f"localhost:{c.nbd_port('west')}"))


def test_commands_follow_the_primary():
    with Sites(tls=True, admin_tcp=True, south="distant") as c:
        c.create("8MiB")
        c.ctl("east", "group", "set", "pg", "--async", "south")
        wait_for("south has the group", 60, lambda: c.group("south"))
        files = c.make_admin_cert("alice", "admin")
        identity = list(itertools.chain(*zip(("--admin-ca", "--admin-cert", "--admin-key"), files)))

        def run(address, *args):
            done = subprocess.run([c.bin("twinshore"), "--json", "--admin", address, *identity, *args],
                                  capture_output=True, text=True, timeout=90, check=False)
            return json.loads(done.stdout)

        def code(address, *args):
            return run(address, *args).get("error", {}).get("code")

        west, south = c.admin_address("west"), c.admin_address("south")
        for name, address in (("a", west), ("b", south)):
            expect(f"a change at {address} is made",
                   code(address, "volume", "create", f"pg/{name}", "--size", "1M") is None)
        expect("the primary has both", len(c.group("east")["volumes"]) == 3)
        expect("status is that of the given site", run(west, "status")["site"] == "west")
        expect("--no-follow stays", code(west, "--no-follow", "volume", "delete", "pg/a") == "not_primary")
        expect("a Unix socket stays local", code(c.path("west", "admin"), "volume", "delete", "pg/a") == "not_primary")

        c.ctl("east", "group", "create", "local", "--copies", "off")
        wait_for("a site without a replica names the primary", 30,
                 lambda: code(west, "volume", "create", "local/db", "--size", "1M") is None)
        expect("a missing group is still missing", code(west, "snapshot", "create", "absent") == "not_found")

        user = [f"{c.build}/tests/process/library_follower", west, *files]
        with subprocess.Popen(user, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              text=True) as program:
            def reports(wanted):
                print(file=program.stdin, flush=True)
                line = program.stdout.readline().strip()
                expect(f"the library reports '{wanted}'", line == wanted, line)
            reports("east 7")
            c.stop("west")
            reports("east 11")
