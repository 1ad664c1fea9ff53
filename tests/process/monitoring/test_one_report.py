# SPDX-License-Identifier: Apache-2.0
"""The workstation and the page of any site show what only one member sees."""
import json
import shutil
import signal
import subprocess
import tarfile
import urllib.request

from attach.test_client_access import issue
from cluster import wait_for
from monitoring.test_safe_advice import without_west
from workstation import Workstation


def with_pages(cluster, **options):
    c = cluster(size="64MiB", admin_tcp=True, **options)
    c.write_config("east", {"metrics.listen": f"127.0.0.1:{c.metrics_port('east')}"})
    c.procs["east"].send_signal(signal.SIGHUP)
    return c, Workstation.of(c)


def reports(c):
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{c.metrics_port('east')}/cluster.json", timeout=20) as answer:
            return json.load(answer).get("reports") or {"problems": [], "volumes": []}
    except OSError:
        return {"problems": [], "volumes": []}


def on_page(c, site):
    return {p["cause"] for p in reports(c)["problems"] if p["seen_by"] == site}


def at_workstation(w, site):
    return {p["cause"]: p for s in w.ok("status")["sites"] if s["name"] == site for p in s["problems"]}


def test_the_problems_of_another_site_are_shown(cluster):
    c, w = with_pages(cluster, nbd_tcp=True, tls="both")
    c.create("1MiB")
    c.write_config("west", {"webhook.url": f"http://127.0.0.1:{c.port}/secret", "webhook.format": "slack"})
    c.procs["west"].send_signal(signal.SIGHUP)
    wait_for("the open port is shown", 30, lambda: "access-open" in at_workstation(w, "west"))
    wait_for("the webhook is shown", 60, lambda: "webhook-failing" in at_workstation(w, "west"))
    c.write_config("west", {"no-such-key": 1})
    c.procs["west"].send_signal(signal.SIGHUP)
    causes = {"access-open", "webhook-failing", "config-rejected"}
    wait_for("the workstation shows them", 30, lambda: causes <= set(at_workstation(w, "west")))
    wait_for("the page shows them", 30, lambda: causes <= on_page(c, "west"))
    assert "no-such-key" not in str(reports(c)) and "secret" not in str(reports(c)), "evidence stays private"
    text = subprocess.run([a for a in w.command("status") if a != "--json"], capture_output=True, text=True, check=True)
    assert "the last reload at west has failed" in text.stdout
    assert all(line.count("nbd.client_certs") <= 1 for line in text.stdout.splitlines()), "advice is given once"
    c.write_config("west")
    c.procs["west"].send_signal(signal.SIGHUP)
    wait_for("the page forgets it", 30, lambda: "config-rejected" not in (on_page(c, "west") or causes))
    assert [s["problems_known"] for s in c.ctl("east", "status", "--cluster")["sites"]] == [True, False]


def test_the_page_lists_the_volumes_and_backups_of_other_sites(cluster, tmp_path):
    c, w = with_pages(cluster)
    w.ok("group", "create", "far", "--copies", "off", "--primary", "west")
    for number in range(190):  # more than one window of the transfer
        c.ctl("west", "volume", "create", f"far/{'v' * 50}{number}", "--size", "4KiB")
    wait_for("the volumes", 30, lambda: len(reports(c)["volumes"]) == 190)
    assert {(v["group"], v["primary"], v["size"], v["last_backup_s"]) for v in reports(c)["volumes"]} == {
        ("far", "west", 4096, 0)}
    w.ok("group", "create", "saved", "--copies", "off", "--primary", "west")
    w.ok("volume", "create", "saved/db", "--size", "1MiB")
    w.ok("backup", "target", "add", "nas", tmp_path / "nas", "--key-file", tmp_path / "key", "--generate-key")
    w.ok("backup", "create", "saved")
    wait_for("the backup", 60, lambda: [v["group"] for v in reports(c)["volumes"] if v["last_backup_s"]] == ["saved"])


def test_the_page_keeps_the_volumes_of_a_dead_site(cluster):
    c, w = with_pages(cluster)
    for group in ("far", "gone"):
        w.ok("group", "create", group, "--copies", "off", "--primary", "west")
        w.ok("volume", "create", f"{group}/db", "--size", "1MiB")
    wait_for("the volumes", 30, lambda: [v["stale"] for v in reports(c)["volumes"]] == [False, False])
    c.kill("west")
    wait_for("they are from the last report", 30, lambda: [v["stale"] for v in reports(c)["volumes"]] == [True, True])
    wait_for("one is deleted", 30, lambda: c.run("east", "group", "delete", "gone", "--lost", "--force")[0] == 0)
    assert [(v["group"], v["name"], v["primary"]) for v in reports(c)["volumes"]] == [("far", "db", "west")]
    c.restart("east")
    wait_for("the group is named without a report", 30, lambda: reports(c).get("unreported_groups") == ["far"])


def test_the_page_has_the_writable_space_of_status_and_df(cluster):
    def on_both():
        with urllib.request.urlopen(f"http://127.0.0.1:{c.metrics_port('east')}/cluster.json", timeout=20) as answer:
            sources = json.load(answer)["cluster"], c.ctl("east", "status", "--cluster")
        return [{s["name"]: s["writable"] for s in source["sites"]} for source in sources]

    c, _ = with_pages(cluster)
    c.create("16MiB")
    c.do_io("east", "write -P 1 0 8M")
    wait_for("the page is served", 30, lambda: reports(c)["volumes"])
    wait_for("both agree", 30, lambda: (both := on_both())[0] == both[1] and all(both[0].values()))
    wait_for("each site reports what df shows", 30,
             lambda: all(reports(c)["sites"].get(site, {}).get("writable") == c.ctl(site, "df")["writable"]
                         for site in c.sites))


def test_expiring_certificates_of_the_witness_a_client_and_the_caller_are_shown(cluster):
    c, w = with_pages(cluster)
    c.create("1MiB", primary="west")
    leaf = "basicConstraints=CA:FALSE"
    issue(c, "witness", "ca", leaf, "subjectAltName=DNS:witness,IP:127.0.0.1", days=9)
    issue(c, "db1", "ca", leaf, "extendedKeyUsage=clientAuth", days=9)
    issue(c, "bob", "ca", leaf, "extendedKeyUsage=clientAuth", "subjectAltName=URI:twinshore://role/viewer", days=9)

    def connect():
        certs = {"ca-cert.pem": "ca.pem", "client-cert.pem": "db1.pem", "client-key.pem": "db1.key"}
        for name, source in certs.items():
            shutil.copy(c.path("pki", source), c.path("db1", name))
        c.sh(["nbdinfo", "--size", f"nbds://localhost:{c.nbd_port('west')}/pg/db?tls-certificates={c.path('db1', '')}"])

    connect()
    assert "NBD client 'db1' expires in" in str(w.ok("status"))
    wait_for("the page shows the client", 30, lambda: "certificate-of-client" in on_page(c, "west"))
    c.sh([c.bin("twinshore"), "pki", "client", c.path("pki", ""), "db1", "--force"])
    connect()
    assert "db1" not in str(w.ok("status")), "a renewal ends the warning"
    bob = "--admin-cert", c.path("pki", "bob.pem"), "--admin-key", c.path("pki", "bob.key")
    for command in ("status", "doctor"):
        assert "administrator 'bob' expires in" in str(w.run(*bob, command).doc)
    warning = "witness may not be able to start again: its certificate expires"
    for source in (lambda: w.ok("status"), lambda: w.run("doctor").doc, lambda: reports(c)):
        wait_for("the witness is shown", 30, lambda source=source: warning in str(source()))


def test_a_dead_primary_comes_before_a_quota(cluster):
    c = cluster(size="64MiB")
    c.create("16MiB")
    c.ctl("east", "group", "set", "pg", "--quota", "2MiB", "--on-full", "enospc")
    wait_for("the quota is reached", 60, lambda: not c.try_io("east", "write -P 1 0 16M")
             and "quota-reached" in str(c.group("west")["problems"]))
    c.kill("witness")
    c.kill("east")
    wait_for("west misses the primary", 30, lambda: len(c.group("west")["problems"]) > 1)
    group = c.group("west")
    assert group["problems"][0]["cause"] != "quota-reached" and group["reason_code"] != "store-full", group
    assert "quota-reached" in str(group["problems"])


def test_a_report_has_the_log_of_each_site(cluster, tmp_path):
    c = cluster(size="64MiB", admin_tcp=True)
    Workstation.of(c).ok("report", tmp_path / "report.tar")
    with tarfile.open(tmp_path / "report.tar") as archive:
        for site in c.sites:
            [name] = [name for name in archive.getnames() if name.endswith(f"sites/{site}/log.txt")]
            assert f"site {site} is serving".encode() in archive.extractfile(name).read()
        [name] = [name for name in archive.getnames() if name.endswith("omitted.txt")]
        assert b"the log of witness" in archive.extractfile(name).read()


def test_a_problem_of_one_replica_names_its_site(cluster):
    c = cluster(admin_tcp=True)
    w = without_west(c)
    texts = wait_for("the removed replica is shown", 30, lambda: [
        p["text"] for p in w.ok("status")["groups"][0]["problems"] if "this site" in p["text"]])
    assert all(text.startswith("at west: ") for text in texts), texts
