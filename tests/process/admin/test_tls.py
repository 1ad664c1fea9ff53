# SPDX-License-Identifier: Apache-2.0
"""Two sites and a witness with certificates of `twinshore pki`: rotation and failover under a writer, NBD clients with TLS.
"""
import os
import shutil
import signal
import subprocess
import time

from cluster import BUILD, Cluster, Failed, wait_for
from failover.failover_test import Rounds


def log_of(c, m):
    with open(c.path(m, "log"), encoding="utf-8", errors="replace") as f:
        return f.read()


def expect_log(c, m, words, times=1):
    wait_for(f"'{words}' in the log of {m}", 30, lambda: log_of(c, m).count(words) >= times)


def hup(c, *members):
    for m in members:
        c.procs[m].send_signal(signal.SIGHUP)


def rotate(c, _primary=None):
    """New certificates under load: taken over by SIGHUP, no session ends."""
    sessions = {m: log_of(c, m).count("is connected, session") for m in c.sites}
    for m in c.all:
        c.make_cert(m, "--force")
    hup(c, *c.all)
    for m in c.all:
        expect_log(c, m, "loaded the certificates for new connections")
    if sessions != {m: log_of(c, m).count("is connected, session") for m in c.sites}:
        raise Failed("a session ended when certificates were renewed")


def bad_file(c):
    """A key that is not the certificate's keeps the old files and is named."""
    key = c.path("pki", "west.key")
    os.rename(key, key + ".good")
    shutil.copy(c.path("pki", "east.key"), key)
    hup(c, "west")
    expect_log(c, "west", f"{key} does not match the certificate")
    expect_log(c, "west", "keeping the old one")
    check = subprocess.run([c.bin("twinshored"), "--config", c.path("west", "config"), "--check"],
                           capture_output=True, text=True, check=False)
    if check.returncode != 2 or "tls.key: " + key not in check.stderr:
        raise Failed(f"--check: {check.returncode} {check.stderr}")
    os.rename(key + ".good", key)


def strangers(c):
    """Whoever has no certificate, or another site's, is refused and told in the log."""
    port = c.address("east", 0)
    subprocess.run(["openssl", "s_client", "-connect", port], input="x", capture_output=True, text=True,
                   timeout=20, check=False)
    expect_log(c, "east", "presented no certificate")
    c.sh([c.bin("twinshore"), "pki", "client", c.path("pki", ""), "alice"])
    subprocess.run(["openssl", "s_client", "-connect", port, "-cert", c.path("pki", "alice.pem"),
                    "-key", c.path("pki", "alice.key")], input="x", capture_output=True, text=True, timeout=20, check=False)
    expect_log(c, "east", "its certificate ('alice') was rejected: unsuitable certificate purpose")


def client_files(c):
    folder = c.path("client", "")
    for have, want in (("ca.pem", "ca-cert.pem"), ("alice.pem", "client-cert.pem"), ("alice.key", "client-key.pem")):
        shutil.copy(c.path("pki", have), os.path.join(folder, want))
    return folder


def nbd_clients(c, site):
    """libnbd (GnuTLS) and qemu over TLS, and the list of who may."""
    folder, port = client_files(c), c.nbd_port(site)
    uri = f"nbds://localhost:{port}/pg/db?tls-certificates={folder}"
    image = c.path("client", "image")
    if subprocess.run(["nbdinfo", f"nbd://localhost:{port}/pg/db"], capture_output=True, check=False).returncode == 0:
        raise Failed("a client without TLS was served though it is required")
    c.sh(["nbdcopy", uri, image])
    options = f"host=localhost,port={port},export=pg/db,tls-creds=t"
    c.sh(["qemu-img", "compare", "--object", f"tls-creds-x509,id=t,endpoint=client,dir={folder}", "--image-opts",
          "driver=raw,file.driver=nbd," + ",".join("file." + o for o in options.split(",")),
          f"driver=raw,file.driver=file,file.filename={image}"])
    os.unlink(image)
    for allow, served in (("bob", False), ("alice", True), ("10.1.0.0/16", False), ("127.0.0.0/8,bob", True), ("off", True)):
        c.ctl(site, "group", "set", "pg", "--allow", allow)
        r = subprocess.run(["nbdinfo", "--size", uri], capture_output=True, text=True, check=False)
        if (r.returncode == 0) != served:
            raise Failed(f"--allow {allow}: {r.returncode} {r.stderr}")


def introduce(build):
    """From links in clear to sealed ones, one process after another: the group is always in sync again."""
    with Cluster(build) as c:
        c.create(size="64MiB")
        c.make_certs()
        for tls in ("both", True):
            for m in ("witness", "west", "east"):
                c.reconfigure(m, tls)
                if m != "witness":
                    c.wait_admin(m)
                c.wait_state(wait_for("a primary", 60, c.primary), "in-sync", 60, role="primary")
        strangers(c)


def test_tls_is_introduced_and_renewed():
    with Cluster(BUILD, tls=True) as c:
        c.create(size="64MiB")
        r = Rounds(c, os.path.join(BUILD, "tests/process/ack_writer"))
        _, _, report = r.write_through(lambda primary: rotate(c, primary))
        r.verify("east")
        print(f"certificates renewed under load: {report['acknowledged']} writes, longest gap {report['longest_gap_seconds']:.2f} s")
        end = c.metric("east", "twinshore_certificate_expires_seconds")
        if end < time.time() + 4 * 365 * 86400 or not c.status("east")["certificate_expires"]:
            raise Failed(f"the end of the certificate is not told: {end}")
        bad_file(c)
        strangers(c)
        print("a bad file keeps the old ones; strangers are refused")
        report = r.round("kill")
        print(f"failover over TLS: {report['acknowledged']} acknowledged, none lost, gap {report['longest_gap_seconds']:.2f} s")
        nbd_clients(c, c.primary())
        print("nbdcopy and qemu-img over TLS; the group's list decides who may")
        for m in ("witness", "west", "east"):
            c.stop(m)
    introduce(BUILD)
