# SPDX-License-Identifier: Apache-2.0
"""A volume attached over TLS, from sites that serve nothing else on TCP.

What is missing or wrong is said in words; a client keeps its connection and gets no error while the primary is killed and the site
that takes over has a certificate for another address, and over a switchover for which its own certificate was replaced.
"""
import os
import shutil
import signal

import pytest

from attach.test_attach import Attached
from attach.test_local_path import PATH_OPTIONS
from cluster import BUILD, Cluster, wait_for
from scenes import play


class Sealed(Attached):
    def __init__(self, cluster, writer, options=()):
        super().__init__(cluster, writer)
        self.options = options
        self.certs = self.user("alice")

    def user(self, name, pki="pki"):
        """A folder with the certificate of a user, of the CA in `pki`."""
        made, folder = self.c.path(pki, ""), self.c.path(f"{pki}-{name}", "")
        if not os.path.exists(made + "ca.pem"):
            self.c.sh([self.c.bin("twinshore"), "pki", "init", made])
        self.c.sh([self.c.bin("twinshore"), "pki", "client", made, name])
        for have, want in (("ca.pem", "ca-cert.pem"), (f"{name}.pem", "client-cert.pem"), (f"{name}.key", "client-key.pem")):
            shutil.copy(made + have, folder + want)
        return folder

    def command(self):
        return ["attach", "pg/db", "--socket", self.socket, "--tls-certs", self.certs, *self.options,
                *(f"--site=127.0.0.1:{self.c.nbd_port(s)}" for s in ("east", "west"))]

    def refused(self, words, *options):
        """At once: the time for a search is longer than what the command is given."""
        site = f"--site=127.0.0.1:{self.c.nbd_port('east')}"
        said = self.run("attach", "pg/db", "--socket", self.socket, site, "--timeout", "10m", *options, want=1)
        self.expect(f"it says '{words}'", words in said["error"]["message"], said)

    def words(self):
        self.refused("attach with --tls-certs")
        self.refused("nobody/ca-cert.pem does not exist", "--tls-certs", os.path.join(self.c.dir, "nobody"))
        stranger = ("--tls-certs", self.user("eve", "strangers"))
        self.refused("certificate ('Twinshore CA') was rejected", *stranger)
        self.refused("must come from the same CA", f"--site=127.0.0.1:{self.c.nbd_port('west')}", f"--site=unix:{self.c.dir}/nobody", *stranger)

    def misnamed(self):
        """The site that takes over shows a certificate for another address: a pause that says why, until that is mended."""
        def certify(address):
            self.c.sh([self.c.bin("twinshore"), "pki", "site", self.c.path("pki", ""), other, address, "--force"])
            self.c.procs[other].send_signal(signal.SIGHUP)

        def fault(primary, _other):
            certify("10.9.9.9")
            gone.append(primary)
            self.c.kill(primary)
            wait_for("it says whom it does not believe", 60, lambda: "'10.9.9.9', not '127.0.0.1'" in self.shown()["reason"])
            certify("127.0.0.1")
        gone, (_, other) = [], self.sides()
        return self.pause(fault, lambda: self.c.start(gone[0]))

    def replaced(self):
        """From SIGHUP on it shows the new certificate: the next primary lets nobody else in."""
        def fault(primary, other):
            bob = self.user("bob")
            for name in os.listdir(bob):
                shutil.copy(bob + name, self.certs)
            self.helper.send_signal(signal.SIGHUP)
            self.c.allow_by_reload(other, "bob")
            self.c.ctl(primary, "switchover", "pg", "--to", other)
        report = self.through(fault)
        self.expect("one connection", report["connects"] == 1, report)
        self.c.allow_by_reload(self.wait_in_sync())
        self.in_sync()


@pytest.mark.parametrize("path", ["tls", "local"])
def test_an_attachment_uses_tls(path):
    with Cluster(BUILD, tls=True) as c:
        c.create("64MiB")
        t = Sealed(c, os.path.join(BUILD, "tests/process/ack_writer"), PATH_OPTIONS[path])
        scenes = (("what is wrong is said", t.words), ("attach", lambda: t.start() and None),
                  ("the primary is killed, the other shows a certificate for another address", t.misnamed),
                  ("another certificate of its own, and a switchover", t.replaced))
        try:
            play(scenes)
            assert t.shown()["path"] == path
        finally:
            t.end()
