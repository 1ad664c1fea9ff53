# SPDX-License-Identifier: Apache-2.0
"""Who may connect, what they may open, and what they are shown."""
import json
import os
import signal
import socket
import ssl
import subprocess
from datetime import datetime, timezone
from pathlib import Path

from cases import Sites
from cluster import wait_for
from scenes import expect


def run(*args):
    return subprocess.run(args, capture_output=True, text=True, timeout=60, check=False)


def edit_config(c, old, new, site="east"):
    config = Path(c.path(site, "config"))
    expect(f"the configuration has {old}", old in config.read_text())
    config.write_text(config.read_text().replace(old, new))


def check_config(c):
    return run(c.bin("twinshored"), "--config", c.path("east", "config"), "--check")


def client_uri(c, name, volume="pg/db"):
    """For a TLS client with that certificate; "anonymous" has none."""
    files = {"ca.pem": "ca-cert.pem", f"{name}.pem": "client-cert.pem", f"{name}.key": "client-key.pem"}
    for source, target in files.items():
        if os.path.exists(c.path("pki", source)):
            Path(c.path(name, target)).write_text(Path(c.path("pki", source)).read_text())
    return f"nbds://localhost:{c.nbd_port('east')}/{volume}?tls-certificates={c.path(name, '')}"


def access(c, name, volume="pg/db"):
    p = run("nbdinfo", "--json", "--no-content", client_uri(c, name, volume))
    if p.returncode != 0:
        return None
    return "ro" if json.loads(p.stdout)["exports"][0]["is_read_only"] else "rw"


def issue(c, name, issuer, *extensions, days=100):
    c.sh(["openssl", "req", "-x509", "-config", "/dev/null", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
          "-nodes", "-subj", f"/CN={name}", "-days", str(days), "-keyout", f"{name}.key", "-out", f"{name}.pem"]
         + (["-CA", f"{issuer}.pem", "-CAkey", f"{issuer}.key"] if issuer else [])
         + [word for extension in extensions for word in ("-addext", extension)], cwd=c.path("pki", ""))
    return Path(c.path("pki", f"{name}.pem")).read_text()


def test_certificates_and_allow_lists_decide_access():
    with Sites(south="pair", tls=True) as c:
        c.create_local()
        clients = ("anonymous", "alice", "bob", "carol")
        for name in clients[1:]:
            c.sh([c.bin("twinshore"), "pki", "client", c.path("pki", ""), name])

        def granted(*wanted, volume="pg/db"):
            got = tuple(access(c, name, volume) for name in clients)
            expect(f"access is {wanted}", got == wanted, got)

        granted("rw", "rw", "rw", "rw")
        for text in (check_config(c).stderr, Path(c.path("east", "log")).read_text(), str(c.status("east"))):
            expect("an open configuration causes a warning", "twinshore allow add" in text, text)
        edit_config(c, "tls: required", "tls: optional\n  client_certs: required\n  allow: [alice, bob:ro]")
        expect("optional TLS cannot enforce certificates", "nbd.tls" in check_config(c).stderr)
        edit_config(c, "tls: optional", "tls: required")
        c.restart("east")
        c.wait_serving("east")
        assert check_config(c).stderr == ""
        wait_for("the only warning is about the other site", 60,
                 lambda: c.status("east")["warnings"] == ["the default allow list differs from that of south"])
        edit_config(c, "tls: required", "tls: required\n  client_certs: required\n  allow: [alice, bob:ro]", "south")
        c.restart("south")
        wait_for("no warning is left", 60, lambda: not c.status("east")["warnings"])
        granted(None, "rw", "ro", None)
        c.ctl("east", "group", "create", "own", "--allow", "127.0.0.0/8,alice:ro")
        c.ctl("east", "volume", "create", "own/db", "--size", "1MiB")
        granted(None, "ro", "rw", "rw", volume="own/db")
        c.ctl("east", "group", "set", "own", "--allow", "127.0.0.0/8,127.0.0.1:ro,carol")
        c.restart("east")
        c.wait_serving("east", "own")
        granted(None, "ro", "ro", "rw", volume="own/db")
        edit_config(c, "bob:ro", "carol")
        c.procs["east"].send_signal(signal.SIGHUP)
        wait_for("the list is reloaded", 20, lambda: access(c, "carol"))
        granted(None, "rw", None, "rw")
        edit_config(c, "carol", "10.0.0.300:ro")
        expect("a mistyped address is an error", check_config(c).returncode == 2)
        edit_config(c, "alice, 10.0.0.300:ro", "")
        expect("an empty list does not mean everyone", check_config(c).returncode == 2)


def test_revoked_certificate_is_refused():
    with Sites(south="pair", tls=True) as c:
        c.create_local()
        pki = Path(c.path("pki", ""))
        for name in ("alice", "bob"):
            c.sh([c.bin("twinshore"), "pki", "client", str(pki), name])
        (pki / "index").touch()
        (pki / "ca.cnf").write_text("[ca]\ndefault_ca=own\n[own]\ndatabase=index\ndefault_md=sha256\n")
        ca = ["openssl", "ca", "-config", "ca.cnf", "-cert", "ca.pem", "-keyfile", "ca.key"]
        c.sh(ca + ["-revoke", "bob.pem"], cwd=pki)
        outdated = c.sh(ca + ["-gencrl", "-crl_lastupdate", "200101000000Z", "-crl_nextupdate", "200201000000Z"],
                        cwd=pki)
        (pki / "both.pem").write_text((pki / "ca.pem").read_text() + outdated)
        (pki / "crl.pem").write_text(c.sh(ca + ["-gencrl", "-crldays", "1"], cwd=pki))
        for old, new in (("ca.pem", "both.pem"), ("both.pem", f"ca.pem, crl: {pki}/crl.pem")):
            edit_config(c, old, new)
            c.restart("east")
            c.wait_serving("east")
            expect(f"only bob is refused with {new}", (access(c, "alice"), access(c, "bob")) == ("rw", None))
        edit_config(c, "crl.pem", "alice.pem")
        expect("a file without a list is an error", check_config(c).returncode == 2)


def test_client_certificate_cannot_pose_as_a_site():
    with Sites(south="pair", tls=True) as c:
        issue(c, "client", "ca", "subjectAltName=DNS:east", "extendedKeyUsage=clientAuth")
        context = ssl.create_default_context(cafile=c.path("pki", "ca.pem"))
        context.load_cert_chain(c.path("pki", "client.pem"), c.path("pki", "client.key"))
        host, port = c.address("south", 0).split(":")
        try:
            with context.wrap_socket(socket.create_connection((host, int(port)), 20), server_hostname="south") as s:
                outcome = repr(s.recv(1))
        except OSError as e:
            outcome = str(e)
        expect("the handshake fails", "UNSUPPORTED_CERTIFICATE" in outcome, outcome)


def test_intermediate_in_a_large_bundle_is_trusted_and_its_expiry_shown():
    with Sites(south="pair", tls=True) as c:
        is_ca = "basicConstraints=critical,CA:TRUE"
        others = "".join(issue(c, f"other{i}", None, is_ca) for i in range(17))
        root, middle = issue(c, "root", None, is_ca), issue(c, "middle", "root", is_ca, days=10)
        for site, anchor in (("east", middle), ("south", root)):
            chain = issue(c, site, "middle", f"subjectAltName=DNS:{site}") + middle
            Path(c.path("pki", f"{site}.pem")).write_text(chain)
            Path(c.path("pki", f"{site}-ca.pem")).write_text(others * 8 + anchor)
            edit_config(c, "/ca.pem", f"/{site}-ca.pem", site)
            expect("the configuration is valid", check_config(c).returncode == 0)
            c.restart(site)
            left = datetime.fromisoformat(c.status(site)["certificate_expires"]) - datetime.now(timezone.utc)
            expect("the intermediate expires first", left.days <= 10, left)
        c.create_local()
        c.ctl("east", "group", "set", "pg", "--async", "south")
        wait_for("the sites replicate", 30, lambda: c.group("east")["peers"][0]["state"] == "streaming")


def test_long_export_lists_are_complete():
    with Sites(south="pair") as c:
        c.create_local()
        for i in range(19):
            c.ctl("east", "volume", "create", f"pg/v{i}", "--size", "1MiB")
        for i in range(19):
            c.snapshot("east", f"s{i}")
        expect("qemu-nbd lists all", c.sh(["qemu-nbd", "-L", "-k", c.path("east", "nbd")]).count(" size: ") == 400)
        exports = json.loads(c.sh(["nbdinfo", "--list", "--json", c.uri("east", "")]))["exports"]
        expect("nbdinfo lists all", len({e["export-name"] for e in exports}) == 400, len(exports))
        expect("a context for each snapshot", len(exports[0]["contexts"]) == 1 + 19, exports[0])
