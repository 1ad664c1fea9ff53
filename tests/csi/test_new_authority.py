# SPDX-License-Identifier: Apache-2.0
"""Running programs follow the replacement of the CA and of every certificate, without a signal or a restart."""
import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest
from attach.test_attach_renewal import logged_helper
from cluster import die_with_parent, wait_for
from csi_driver import Controller

CLIENTS = {"driver": ("admin", "--role", "operator"), "node": ("client",)}


def install_client(c, name, pki, trusted):
    """The files change together, behind a symbolic link, as in a Kubernetes Secret."""
    folder, link = Path(tempfile.mkdtemp(dir=c.dir)), Path(c.dir, name)
    c.sh([c.bin("twinshore"), "pki", CLIENTS[name][0], str(pki), name, *CLIENTS[name][1:], "--force"])
    shutil.copy(pki / f"{name}.pem", folder / "client-cert.pem")
    shutil.copy(pki / f"{name}.key", folder / "client-key.pem")
    (folder / "ca-cert.pem").write_bytes(trusted)
    link.with_suffix(".new").symlink_to(folder)
    link.with_suffix(".new").replace(link)
    return f"{link}/"


def install_everywhere(c, pki, trusted):
    loads = {member: c.log(member).count("loaded the certificates") for member in c.all}
    for name in CLIENTS:
        install_client(c, name, pki, trusted)
    for name in (member + suffix for member in c.all for suffix in (".pem", ".key")):
        shutil.copy(pki / name, c.path("pki", name))
    Path(c.path("pki", "ca.pem")).write_bytes(trusted)
    wait_for("the members have loaded their files", 60,
             lambda: all(c.log(member).count("loaded the certificates") > loads[member] for member in c.all))


def replace_authority(c, old):
    new = Path(c.path("new-pki", ""))
    c.sh([c.bin("twinshore"), "pki", "init", str(new)])
    for member in c.all:
        c.sh([c.bin("twinshore"), "pki", "site", str(new), member, "127.0.0.1", "localhost"])
    old_ca, new_ca = ((pki / "ca.pem").read_bytes() for pki in (old, new))
    install_everywhere(c, old, old_ca + new_ca)
    install_everywhere(c, new, old_ca + new_ca)
    install_everywhere(c, new, new_ca)


@pytest.mark.full
def test_daemons_and_clients_reconnect_with_a_new_authority(cluster):
    c = cluster(admin_tcp=True)
    c.create("8MiB")
    old = shutil.copytree(c.path("pki", ""), Path(c.dir, "old-pki"))
    admin, node = (install_client(c, name, old, (old / "ca.pem").read_bytes()) for name in CLIENTS)
    pool = {"name": "main", "admin_certs": admin, "sites": [
        {"name": site, "admin": c.admin_address(site), "nbd": f"unix:{c.path(site, 'nbd')}"} for site in c.sites]}
    with open(c.path("top", "log"), "wb") as log:
        top = subprocess.Popen([c.bin("twinshore"), "--admin", c.admin_address("west"), "--admin-ca",
                                admin + "ca-cert.pem", "--admin-cert", admin + "client-cert.pem", "--admin-key",
                                admin + "client-key.pem", "--json", "top"], stdout=log, preexec_fn=die_with_parent)
    c.cleanup.callback(top.wait)
    c.cleanup.callback(top.kill)
    with logged_helper(c, Path(node)) as helper, Controller(c.build, pool) as csi:
        volumes = [csi.create("before")]
        replace_authority(c, old)
        updates = c.log("top").count("\n")
        wait_for("top continues", 30, lambda: c.log("top").count("\n") > updates + 1)
        c.restart("west")  # so that east and the witness need new sessions
        c.in_sync()
        volumes.append(csi.create("after"))
        c.kill("east")
        helper.served_by("west")
        assert sorted(csi.volumes()) == sorted(volumes)
