# SPDX-License-Identifier: Apache-2.0
"""`attach` takes its sites and certificate from the client configuration, and from none of its other keys."""
import contextlib
import subprocess
from pathlib import Path

import pytest

from attach.test_follow import Attachment, client_certs, nbd
from cluster import BUILD, find_bin


def configured(c, text, *options):
    path = Path(c.dir, "client.yaml")
    path.write_text(text)
    return contextlib.closing(Attachment(c, "--client-config", str(path), *options))


def test_the_sites_and_the_certificate_are_defaults(cluster):
    c = cluster()
    c.create("8MiB")
    certs = client_certs(c)
    with configured(c, f"nbd_sites: ['{nbd(c, 'west')}']\nnbd_certs: {certs}\n") as a:
        a.start().served_by("east")
    for text, options in ((f"nbd_sites: ['{nbd(c, 'west')}']\nnbd_certs: missing\n", ("--tls-certs", certs)),
                          ("nbd_sites: [/invalid]\n", ("--site", nbd(c, "east"), "--tls-certs", certs))):
        with configured(c, text, *options) as a:
            a.start().served_by("east")
    files = f"ca: {certs}/ca-cert.pem\ncert: {certs}/client-cert.pem\nkey: {certs}/client-key.pem\n"
    with configured(c, f"nbd_sites: ['{nbd(c, 'east')}']\n{files}", "--timeout", "2s") as a:
        assert "TLS" in a.attach()[1]["error"]["message"]


@pytest.mark.parametrize("text, options, message", [
    ("nbd_site: [localhost]", (), "nbd_sites"),
    ("nbd_sites: []", (), "at least one"),
    ("nbd_sites: ['localhost:port']", (), "invalid site"),
    ("nbd_sites: [localhost]\nnbd_certs: missing", (), "missing/"),
    ("addresses: [localhost]", (), "--socket PATH or --device"),
    ("", ("--at-boot",), "cannot be combined"),
])
def test_a_mistake_is_named(tmp_path, text, options, message):
    (tmp_path / "client.yaml").write_text(text)
    done = subprocess.run([find_bin(BUILD, "twinshore"), "--client-config", tmp_path / "client.yaml", "attach", "pg/db",
                           "--state", tmp_path / "state", *options], capture_output=True, text=True, check=False)
    assert done.returncode != 0 and message in done.stderr


@pytest.mark.parametrize("text, message", [("nbd_sites: [localhost", "not closed"),
                                           ("# nbd_sites\naddresses: [localhost", "missing/")])
def test_a_syntax_error_matters_only_in_a_file_with_these_keys(tmp_path, text, message):
    (tmp_path / "client.yaml").write_text(text)
    done = subprocess.run([find_bin(BUILD, "twinshore"), "--client-config", tmp_path / "client.yaml", "attach", "pg/db",
                           "--state", tmp_path / "state", "--socket", tmp_path / "socket", "--tls-certs", "missing"],
                          capture_output=True, text=True, check=False)
    assert done.returncode != 0 and message in done.stderr


def test_a_client_that_is_not_admitted_is_told_so_and_not_sent_to_the_primary(cluster):
    c = cluster()
    c.create("8MiB")
    c.ctl("east", "group", "set", "pg", "--allow", "other")
    certs = client_certs(c)
    for first, second in (("east", "west"), ("west", "east")) * 3:
        text = f"nbd_sites: ['{nbd(c, first)}', '{nbd(c, second)}']\nnbd_certs: {certs}\n"
        with configured(c, text, "--timeout", "2s") as a:
            assert "access denied" in a.attach()[1]["error"]["message"]
