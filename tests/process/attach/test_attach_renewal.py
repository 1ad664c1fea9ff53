# SPDX-License-Identifier: Apache-2.0
"""An attach helper picks up renewed certificate files without a signal."""
import contextlib
import shutil
import subprocess
from pathlib import Path

from attach.test_follow import Attachment, client_certs, nbd
from cluster import die_with_parent, wait_for
from operations.client import Client


@contextlib.contextmanager
def logged_helper(c, certs):
    a = Attachment(c)
    command = [c.bin("twinshore"), "attach", "pg/db", "--foreground", "--socket", a.socket, "--state", a.state,
               "--site", nbd(c, "east"), "--tls-certs", certs]
    with (open(c.path("client", "log"), "ab") as log,
          subprocess.Popen(command, stdout=log, stderr=log, preexec_fn=die_with_parent), contextlib.closing(a)):
        wait_for("the volume is attached", 60, lambda: "is attached" in c.log("client"))
        a.client = Client(a.socket, "pg/db")
        yield a


def test_a_helper_keeps_its_identity_until_a_renewal_is_complete(cluster):
    c = cluster()
    c.create("8MiB")
    certs, pki = Path(client_certs(c)), Path(c.path("pki", ""))
    c.sh([c.bin("twinshore"), "pki", "client", str(pki), "db2"])
    with logged_helper(c, certs) as a:
        shutil.copy(pki / "db2.pem", certs / "client-cert.pem")
        wait_for("the helper names the stale key", 20, lambda: "client-key.pem does not match" in c.log("client"))
        (certs / "ca-cert.pem").write_bytes((pki / "ca.pem").read_bytes()[:200])
        wait_for("the helper names the partial CA", 20, lambda: "ca-cert.pem contains" in c.log("client"))
        c.ctl("east", "switchover", "pg", "--to", "west")
        a.served_by("west")

        c.in_sync()
        shutil.copy(pki / "ca.pem", certs / "ca-cert.pem")
        shutil.copy(pki / "db2.key", certs / "client-key.pem")
        c.allow_by_reload("east", "db2")
        c.kill("west")
        a.served_by("east")
