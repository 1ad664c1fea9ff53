# SPDX-License-Identifier: Apache-2.0
"""Clients use the older form of an option that libcurl refuses, and send nothing if there is none.

refusing_curl.c refuses the options. tests/install/portable_test.py uses a real libcurl 7.76.
"""
import os
from pathlib import Path

import pytest

from admin.test_app_commands import TOKEN, Api, kubeconfigs
from cases import Sites
from cluster import BUILD, wait_for
from reloading import Standalone
from s3_mock import MockS3
from webhook_endpoint import Endpoint

NEWER_THAN_7_76 = "PROTOCOLS_STR CAINFO_BLOB CA_CACHE_TIMEOUT QUICK_EXIT"


@pytest.fixture
def refuse(monkeypatch):
    """Applies to the programs that start afterwards."""
    def set_options(*options):
        monkeypatch.setenv("LD_PRELOAD", f"{BUILD}/tests/process/librefusing_curl.so")
        monkeypatch.setenv("TS_CURL_REFUSES", " ".join((NEWER_THAN_7_76, *options)))
    return set_options


def test_kubernetes_is_verified_or_not_called(refuse):
    with Sites(tls=True, sites=("east",)) as sites:
        api = Api(sites, "a", "east")
        refuse()
        kubeconfigs(api)
        sites.sh([sites.bin("twinshore"), "pki", "init", sites.path("other", "")])
        api.log_in({"token": TOKEN}, **{"certificate-authority": "../other/ca.pem"})
        api.app("status", error="certificate")
        api.log_in({"client-certificate": "../pki/alice.pem", "client-key": "../pki/alice.key"})
        for option in "PROTOCOLS", "CAINFO", "CAPATH", "SSLCERT_BLOB", "SSLKEY_BLOB", "PROXY", "CONNECT_TO":
            refuse(option)
            api.app("status", error=f"libcurl refuses CURLOPT_{option}:")


def test_s3_is_restricted_or_not_called(refuse):
    with Sites(tls=True, sites=("east",)) as c, MockS3() as s3:
        add = ("backup", "target", "add", "t", *s3.target(Path(c.dir, "credentials")), "--generate-key",
               "--key-file", os.path.join(c.dir, "key"), "--ca-file", c.path("pki", "ca.pem"))
        for option in "PROTOCOLS", "CAINFO":
            refuse(option)
            c.refuses("east", f"libcurl refuses CURLOPT_{option}:", *add)
        assert not s3.requests
        refuse()
        c.ctl("east", *add)
        assert s3.objects


@pytest.mark.parametrize("option", ["PROTOCOLS", "CAPATH", None])
def test_a_webhook_is_restricted_or_not_called(refuse, option):
    refuse(option or "")
    with Standalone() as s:
        tls = s.certificates()
        endpoint = Endpoint(tls)
        s.reload({"webhook.url": endpoint.url, "webhook.ca": tls["tls.ca"]})
        s.ctl("snapshot", "create", "pg", "--name", "first")
        if option is None:
            endpoint.wait("first")
            return
        wait_for("a request or a warning", 60, lambda: endpoint.attempts or s.status()["warnings"])
        assert not endpoint.attempts
        assert f"libcurl refuses CURLOPT_{option}:" in " ".join(s.status()["warnings"])
