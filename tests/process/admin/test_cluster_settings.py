# SPDX-License-Identifier: Apache-2.0
"""Settings of the cluster are stored once, reach sites that were down or join later, and keep their secrets."""
import os
import re
import shutil
import subprocess
import tarfile
import time
from pathlib import Path

import pytest

from advice import find
from cluster import BUILD, wait_for
from fleet import Fleet
from webhook_endpoint import Endpoint
from workstation import Workstation


def states(c, site):
    return {s["name"]: s["state"] for s in c.ctl(site, "settings", "list")["sites"]}


def converge(c):
    wait_for("all sites have the same settings", 60, lambda: states(c, "east") == dict.fromkeys(c.sites, "current"))


def admits(c, site, name):
    files = [c.path("pki", file) for file in ("ca.pem", f"{name}.pem", f"{name}.key")]
    answer = Workstation(c.build, "").run("--admin", c.admin_address(site), "--admin-ca", files[0],
                                          "--admin-cert", files[1], "--admin-key", files[2], "ping")
    assert answer.code == 0 or answer.doc["error"]["code"] in ("permission", "closed"), answer
    return answer.code == 0


def revoke(c, name, directory="pki"):
    """Returns a copy of the new list."""
    c.ctl("east", "pki", "admin", c.path(directory, ""), name, "--role", "admin")
    c.ctl("east", "pki", "revoke", c.path(directory, ""), name, "--offline")
    return shutil.copy(c.path(directory, "ca-crl.pem"), c.path("lists", name))


def foreign_list(c):
    c.ctl("east", "pki", "init", c.path("other", ""))
    return revoke(c, "stranger", "other")


def policies(w):
    return {p["group"]: p for p in w.ok("policy", "list")["policies"]}


def files_with(secrets, paths):
    return [str(p) for p in paths if p.is_file() and any(s.encode() in p.read_bytes() for s in secrets)]


def test_a_revocation_reaches_every_site_and_is_never_undone(cluster):
    c = cluster(size="64MiB", sites=("east", "west", "late"), joining=("late",), admin_tcp=True)
    w = Workstation.of(c)
    first = revoke(c, "bob")
    shutil.copytree(c.path("pki", ""), c.path("fork", ""), dirs_exist_ok=True)
    assert admits(c, "west", "bob")
    w.ok("pki", "publish", c.path("pki", ""))
    assert not admits(c, "east", "bob") and not admits(c, "west", "bob")

    c.stop("west")
    w.refuses("1 of 2 sites: west (down)", "pki", "publish", revoke(c, "carol"))
    w.refuses("older", "pki", "publish", first, "--force")
    w.refuses("another CA", "pki", "publish", foreign_list(c))
    revoke(c, "x", "fork")
    w.refuses("omits certificates", "pki", "publish", revoke(c, "y", "fork"))
    w.refuses("exactly one revocation list", "pki", "publish", c.path("pki", "ca.pem"))
    w.refuses("private key", "pki", "publish", c.path("pki", "ca.key"))
    _, cert, key = c.make_admin_cert("olga", "operator")
    w.refuses("requires the role admin", "--admin-cert", cert, "--admin-key", key, "pki", "publish", first)

    c.write_config("west", {"tls.crl": c.path("lists", "y")})  # a later list of its own, without carol
    c.start("west")
    w.ok("wait", "--for", "sites-up")
    w.ok("site", "add", "late", c.address("late", 0), "--quorum-address", c.address("late", 1))
    converge(c)
    assert [site for site in c.sites if admits(c, site, "carol") or not admits(c, site, "olga")] == []

    for site in c.sites:
        c.kill(site)
    Path(c.path("late", "store.settings")).write_bytes(b"damaged file")
    c.start("late")
    assert "store.settings" in str(c.wait_admin("late")["warnings"])
    find(c, "late", "settings-failing")
    assert not admits(c, "late", "carol")
    c.start("east")
    wait_for("another site repairs the file", 60, lambda: "store.settings" not in str(c.status("late")["warnings"]))


def test_the_file_of_a_site_is_not_replaced_by_an_older_or_foreign_list(cluster):
    c = cluster(size="64MiB", sites=("east",), admin_tcp=True)
    older, own = revoke(c, "bob"), revoke(c, "carol")
    c.write_config("east", {"tls.crl": own})
    c.restart("east")
    for wrong, cause in ((older, "is older"), (foreign_list(c), "another CA")):
        shutil.copy(wrong, own)
        reload = subprocess.run([c.bin("twinshored"), "--reload", str(c.procs["east"].pid)], capture_output=True,
                                text=True, timeout=60, check=False)
        assert reload.returncode != 0 and cause in reload.stdout + reload.stderr
        assert not admits(c, "east", "carol")
    c.restart("east")
    assert "no CA in tls.ca has signed" in str(c.status("east")["warnings"])
    find(c, "east", "certificate-list-foreign")
    shutil.copy(c.path("pki", "ca-crl.pem"), own)
    wait_for("the right file helps", 60, lambda: "certificate-list-foreign" not in str(c.status("east")))


@pytest.mark.full
def test_default_policies_follow_the_labels(cluster):
    c = cluster(size="64MiB", admin_tcp=True)
    w = Workstation.of(c)
    for group, site in (("gold", "west"), ("own", "east"), ("plain", "east")):
        w.ok("group", "create", group, "--primary", site, *(["--label", "tier=gold"] if group != "plain" else []))
    w.ok("policy", "set", "own", "hourly", "--every", "1h", "--keep", "9")
    default = ("policy", "default", "set", "hourly", "--every", "1h", "--selector", "tier=gold")

    def wait_kept(**expected):
        wait_for(f"the policies keep {expected}", 60,
                 lambda: {group: p["keep"] for group, p in policies(w).items()} == expected)
    w.refuses("cannot have hooks", *default, "--keep", "3", "--hook", "fsfreeze")
    w.refuses("no backup target nas", *default, "--keep", "3", "--backup", "nas")
    w.refuses("invalid --selector", *default, "--keep", "3", "--selector", "=x")
    w.ok(*default, "--keep", "3")
    assert w.ok("policy", "default", "list")["policies"][0]["selector"] == ["tier=gold"]
    wait_kept(gold=3, own=9)
    w.refuses("is a default", "policy", "delete", "gold", "hourly")
    w.ok("group", "rename", "gold", "renamed")
    w.refuses("keeps fewer", *default, "--keep", "2")
    w.ok(*default, "--keep", "2", "--yes")
    wait_kept(renamed=2, own=9)
    w.ok("label", "set", "plain", "tier=gold")
    w.ok("label", "delete", "renamed", "tier")
    wait_kept(plain=2, own=9)
    w.ok("policy", "default", "delete", "hourly")
    wait_kept(own=9)


@pytest.mark.full
def test_a_policy_says_that_its_site_has_left_the_group(cluster):
    c = cluster(size="64MiB")
    c.create("1MiB")
    c.ctl("east", "policy", "set", "pg", "rehearse", "--monthly", "1@00:00", "--drill", "west")
    c.ctl("east", "group", "set", "pg", "--remove", "west")
    wait_for("the policy fails", 60, lambda: "west is not a replica" in str(c.group("east")))


@pytest.mark.full
@pytest.mark.parametrize("quorum", ["witness", "etcd"])
def test_changes_at_separated_sites_merge_and_secrets_stay_at_the_sites(cluster, quorum):
    c = cluster(size="64MiB", sites=("east", "west", "far"), distant=("far",), quorum=quorum, admin_tcp=True,
                log_level="debug")
    w, endpoint = Workstation.of(c), Endpoint()
    token, key = Path(c.path("w", "token")), Path(c.path("w", "key"))
    token.write_text("sesame-token\n" + "padding for many messages\n" * 100)
    bundle = Path(c.path("w", "ca"))
    bundle.write_text(Path(c.path("pki", "ca.pem")).read_text() * 200)
    c.stop("far")
    c.stop("west")
    c.refuses("east", "stored", "webhook", "set", endpoint.url + "-outdated")
    c.refuses("east", "stored", "--cluster", "backup", "target", "add", "nas", c.path("nas", ""),
              "--key-file", str(key), "--generate-key")
    c.stop("east")
    c.start("west")
    c.wait_admin("west")
    c.refuses("west", "stored", "webhook", "set", endpoint.url, "--token-file", str(token), "--ca-file", str(bundle))
    for site in ("east", "far"):
        c.start(site)
        c.wait_admin(site)
    converge(c)
    for site in c.sites:
        assert [t["name"] for t in c.ctl(site, "backup", "target", "list")["targets"]] == ["nas"]
        c.run(site, "group", "delete", f"marker-{site}")
        endpoint.wait(f"marker-{site}")
        assert endpoint.authorization == "Bearer sesame-token"

    secrets = ("sesame-token", "secret-path", key.read_text().strip())
    c.write_config("east", {"webhook.url": endpoint.url})
    w.ok("report", c.path("w", "report.tar"), "--config", c.path("east", "config"))
    with tarfile.open(c.path("w", "report.tar")) as archive:
        members = {m.name.partition("/")[2]: archive.extractfile(m).read().decode() for m in archive}
    assert all(f"marker-{site}" in members[f"sites/{site}/events.json"] for site in c.sites)
    assert "target.nas" in members["settings.json"] and "REDACTED" in members["machine/configuration.yaml"]
    assert not files_with((*secrets, "PRIVATE KEY"), [Path(c.path("w", "report.tar"))])
    w.refuses("exists", "report", c.path("w", "report.tar"))
    assert not files_with(secrets, [*Path(c.path(quorum, "")).rglob("*"), *Path(c.dir).glob("*/log")])
    holders = files_with(secrets, Path(c.path("west", "")).rglob("*"))
    assert len(holders) == 4 and all(os.stat(path).st_mode & 0o077 == 0 for path in holders), holders
    _, cert, private = c.make_admin_cert("olga", "operator")
    w.refuses("requires the role admin", "--admin-cert", cert, "--admin-key", private, "backup", "list")
    listed = w.ok("--admin-cert", cert, "--admin-key", private, "backup", "target", "list")["targets"]
    assert [(t["name"], t["key_file"]) for t in listed] == [("nas", "")], "a listing carries no key"

    w.ok("webhook", "remove")
    w.ok("backup", "target", "remove", "nas")
    assert not files_with(secrets, Path(c.path("west", "")).rglob("*"))


@pytest.mark.full
def test_a_site_with_plain_links_gets_no_settings(cluster):
    c = cluster(size="64MiB", member_config={"west": {"insecure": True}})
    c.ctl("east", "wait", "--for", "sites-up")
    c.refuses("west", "only over TLS", "policy", "default", "set", "p", "--every", "1h", "--keep", "1")
    c.refuses("east", "west (unknown)", "--timeout", "3s", "policy", "default", "set", "p", "--every", "1h",
              "--keep", "1")
    assert c.ctl("west", "settings", "list")["settings"] == []


def writes(fleet, client, group):
    certs, primary = fleet.root / client, fleet.host(fleet.placement()[group]["primary"])
    source = fleet.dir / "image"
    return subprocess.run(["nbdcopy", "--flush", source, f"nbds://{primary}/{group}/db?tls-certificates={certs}"],
                          capture_output=True, timeout=120, check=False).returncode == 0


def back_up_all(w, groups):
    wait_for("every group has the policy", 120, lambda: sorted(policies(w)) == sorted(groups))
    wanted = {(group, w.ok("policy", "run", group, "nightly")["snapshot"]) for group in groups}
    wait_for("the backups exist", 180,
             lambda: wanted <= {(b["group"], b["name"]) for b in w.ok("backup", "list")["backups"]})


def restore_and_mount(w, fleet):
    image = (fleet.dir / "image").read_bytes()
    w.ok("backup", "key", "change", "--new-key-file", fleet.dir / "new.key", "--generate-key")
    w.ok("backup", "restore", "web/db", "--as", "mail/restored")
    w.ok("backup", "create", "mail")
    w.ok("backup", "restore", "mail/restored", "--image", fleet.dir / "restored")
    assert (fleet.dir / "restored").read_bytes() == image
    w.ok("backup", "restore", "web", "--as", "web2", "--on", "b2")
    assert w.ok("group", "show", "web2")["groups"][0]["primary"] == "b2"
    w.ok("backup", "verify", "web")
    if os.geteuid() != 0 or not os.path.exists("/dev/fuse"):
        pytest.skip("the last step needs root and FUSE")
    w.ok("snapshot", "create", "web@files")
    (fleet.dir / "mnt").mkdir()
    for source in (["web/db@files"], ["web/db", "--backup"]):
        w.ok("mount", *source, fleet.dir / "mnt")
        try:
            assert (fleet.dir / "mnt/letter").read_text() == "dear reader"
        finally:
            subprocess.run(["umount", "-R", fleet.dir / "mnt"], check=True)


@pytest.mark.full
def test_six_sites_from_one_machine(minio):
    minio.request("PUT", "six-sites")
    groups = ["logs", "mail", "pg", "web"]
    with Fleet(BUILD, size="128MiB", remote_admin=True) as fleet:
        w = fleet.workstation
        (fleet.dir / "files").mkdir()
        (fleet.dir / "files/letter").write_text("dear reader")
        subprocess.run(["/sbin/mkfs.ext4", "-q", "-b", "4096", "-d", fleet.dir / "files", fleet.dir / "image", "8M"],
                       check=True)

        def create(group, *options):
            w.ok("group", "create", group, *options)
            w.ok("volume", "create", f"{group}/db", "--size", "8MiB")
        for group in groups:
            create(group, "--copies", "2")
            assert writes(fleet, "client", group)
        target = ("backup", "target", "add", "offsite", "s3://six-sites", "--endpoint", minio.endpoint,
                  "--key-file", fleet.dir / "backup.key", "--generate-key", "--credentials")
        (fleet.dir / "program").write_text(f"[default]\ncredential_process = touch {fleet.dir}/ran\n")
        w.refuses("cannot name a program", *target, fleet.dir / "program")
        assert not (fleet.dir / "ran").exists()

        w.ok(*target, shutil.copy(minio.credentials, fleet.dir))
        w.ok("policy", "default", "set", "nightly", "--daily", "02:00", "--keep", "7", "--backup", "offsite")
        w.ok("pki", "revoke", fleet.root / "ca", "client", "--offline")
        w.ok("pki", "publish", fleet.root / "ca")
        for name in ("backup.key", "credentials"):  # the sites of this test could otherwise read them
            (fleet.dir / name).unlink()

        def check():
            assert [v["group"] for v in w.ok("volume", "list")["volumes"]] == sorted(groups)
            assert [g for g in groups if writes(fleet, "client", g) or not writes(fleet, "admin", g)] == []
            back_up_all(w, groups)
        check()
        fleet.add("a4")
        groups.append("later")
        create("later", "--primary", "a4")
        drained = fleet.placement()["pg"]["primary"]
        w.ok("site", "drain", drained, "--wait")
        assert not fleet.groups_at(drained)
        w.ok("site", "drain", drained, "--cancel")
        check()
        w.refuses("default policy nightly uses it", "backup", "target", "remove", "offsite")
        restore_and_mount(w, fleet)


@pytest.mark.full
def test_assess_fails_for_the_backups_of_another_site(cluster):
    c = cluster(size="64MiB", admin_tcp=True)
    w = Workstation.of(c)
    w.ok("group", "create", "pg", "--primary", "west")
    w.ok("volume", "create", "pg/db", "--size", "1MiB")
    w.ok("backup", "target", "add", "nas", c.path("nas", ""), "--key-file", c.path("w", "key"), "--generate-key")
    w.ok("policy", "default", "set", "nightly", "--daily", "02:00", "--keep", "7", "--backup", "nas")
    back_up_all(w, ["pg"])
    wait_for("the assessment passes", 60, lambda: w.run(*w.at("east"), "assess").code == 0)
    shutil.rmtree(c.path("nas", ""))
    wait_for("the assessment fails", 60, lambda: w.run(*w.at("east"), "assess").code == 1)


@pytest.mark.full
def test_a_backup_from_another_machine_replaces_the_result_of_one_at_the_site(cluster):
    c = cluster(size="64MiB", sites=("east",), admin_tcp=True)
    ca, cert, key = c.make_admin_cert("alice", "admin")
    remote = ("--cluster", "--admin", c.admin_address("east"), "--admin-ca", ca, "--admin-cert", cert,
              "--admin-key", key)
    w = Workstation(c.build, "")
    c.create_local("1MiB")
    w.ok(*remote, "backup", "target", "add", "nas", c.path("nas", ""), "--key-file", c.path("w", "key"),
         "--generate-key")
    c.ctl("east", "backup", "create", "pg")
    second = int(time.time())
    wait_for("the next second", 5, lambda: int(time.time()) > second)
    w.ok(*remote, "backup", "create", "pg")
    metric = r"^twinshore_backup_last_success\w*{.*} (\d+)$"
    wait_for("the site reports the later backup", 20,
             lambda: any(int(t) > second for t in re.findall(metric, c.metrics("east"), re.M)))
