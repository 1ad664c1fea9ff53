# SPDX-License-Identifier: Apache-2.0
"""What the programs do across a restart, given the settings of their systemd units."""
import contextlib
import re
import shutil

import pytest

from attach.test_follow import Attachment, client_certs, nbd
from placement.test_roster import Growing
from releases import ROOT


def setting(unit, key):
    return re.search(rf"^{key}=(.*)", (ROOT / f"tools/deploy/systemd/{unit}.service").read_text(), re.M)[1]


def test_learned_sites_outlast_a_detach_and_a_reboot(cluster):
    unit = "twinshore-attach@"
    assert f"--site-cache /var/lib/{setting(unit, 'StateDirectory')} " in setting(unit, "ExecStart")
    c = cluster()
    c.create("8MiB")
    options = ("--tls-certs", client_certs(c), "--site-cache", c.path("client", "cache"))
    with contextlib.closing(Attachment(c, "--site", nbd(c, "east"), *options)) as a:
        a.start().served_by("east")
        a.close()
        shutil.rmtree(a.state)
        c.kill("east")
        c.wait_serving("west")
        with contextlib.closing(Attachment(c, "--site", "unix:" + c.path("other", "nbd"), *options)) as other:
            assert other.attach("--timeout", "1s")[1]["error"]["code"] == "timeout"
        assert "state directory" in Attachment(c, "--site-cache", a.state).attach()[1]["error"]["message"]
        a.start().served_by("west")


@pytest.mark.parametrize("etcd", [False, True], ids=["witness", "etcd"])
def test_a_removed_site_is_not_restarted(etcd, monkeypatch, tmp_path):
    final = int(setting("twinshored", "RestartPreventExitStatus"))
    monkeypatch.setenv("NOTIFY_SOCKET", str(tmp_path / "notify"))
    with Growing(etcd) as c:
        c.join("north")
        c.ctl("east", "site", "remove", "north")
        assert c.wait_exit("north") == final
        c.start("north")
        assert c.wait_exit("north") == final
        monkeypatch.delenv("NOTIFY_SOCKET")
        c.start("north")
        c.wait_refused("north")
