# SPDX-License-Identifier: Apache-2.0
"""A reload applies each changed key or names it as waiting for a restart, and a bad file fails visibly."""
import contextlib
import copy
import json
import os
import pathlib
import re
import shutil
import socket
import ssl
import stat
import subprocess
import sys
import urllib.request

import pytest

from cases import Sites
from cluster import wait_for
from reloading import Standalone, reload
from scenes import expect

TABLE = pathlib.Path(__file__).parents[3] / "engine/config/config.tbl"
PENDING = "a restart is needed to apply "


def named(lines, prefix):
    return {key for line in lines if line.startswith(prefix) for key in line[len(prefix):].split(", ")}


def changes(s):
    """For each key of the table, a valid edit of the file that changes it."""
    port = [f"127.0.0.1:{s.port + i}" for i in range(8)]
    tls = s.certificates()
    s.pki("client", "gone")
    s.pki("revoke", "gone", "--offline")
    pair = [{"name": "east", "address": port[0]}, {"name": "west", "address": port[1]}]
    remote = {"sites": [pair[0], {**pair[1], "async": True}]}
    members = [{"name": name, "address": port[2 + i]} for i, name in enumerate(("east", "west", "witness"))]
    raft = {"sites": pair, "quorum.members": members}
    etcd = {"sites": pair, "quorum.etcd.endpoints": [f"http://{port[2]}"]}
    s.format("other")
    plain = {
        "zone": "one",
        "site": "west", "store": s.path("other"), "admin": s.path("admin2"), "admin_group": "daemon",
        "admin_mode": "0600",
        "nbd.listen": [f"unix:{s.path('nbd2')}"], "nbd.socket_group": "daemon", "nbd.socket_mode": "0600",
        "nbd.cluster_allow": "required",
        "nbd.allow": ["uid:0"], "nbd.local_path": False,
        "nbd.advertise": "localhost", "admin_advertise": "localhost",
        "metrics.links": [{"name": "west", "url": "http://west/"}],
        "insecure": True, "metrics.listen": port[5], "webhook.url": f"http://{port[6]}/", "io": "libaio",
        "journal": "10%",
        "journal_max": "1GiB", "overcommit": "200%", "memory": "256MiB", "busy_poll": False, "xxh3": False,
        "discard": False, "io_threads": 3, "replication.compress": False,
        "scrub.bandwidth": "1MiB", "protect.state": s.path("protect"), "hooks.directory": s.path(""),
        "hooks.timeout": "5s",
        "replication.bandwidth": "1MiB/s", "quorum.contacts": ["127.0.0.1:9"],
        "threads": 2, "timers.preset": "far", "timers.heartbeat": "50ms", "timers.election": "1s",
        "timers.ping": "50ms", "timers.vote_timeout": "5m",
        "timers.peer_drop": "500ms", "timers.peer_slow": "100ms", "timers.async_timeout": "5s",
        "timers.peer_wait": "1s",
        "timers.peer_wait_reboot": "1s", "timers.lease": "1s", "timers.hold_down": "2s", "timers.suspend_max": "9s",
        "timers.disk_stall": "5s", "timers.hang": "30s", "log.level": "debug", "log.format": "json",
        "auto_switchover": False}
    edits = {key: {key: value} for key, value in plain.items()}
    stores = {"store": None, "stores": [s.path("store")]}
    client = {"quorum.etcd.cert": tls["tls.cert"], "quorum.etcd.key": tls["tls.key"]}
    login = {"quorum.etcd.user": "u", "quorum.etcd.password_file": tls["tls.ca"]}
    edits.update({key: {**etcd, **client} for key in client})
    edits.update({key: {**etcd, **login} for key in login})
    edits.update({
        "join": {"join": True, "replication.listen": port[0], "quorum.listen": port[2]},
        "quorum.members": raft, "quorum.state": {**raft, "quorum.state": s.path("q")}, "quorum.listen": raft,
        "quorum.etcd.endpoints": etcd, "quorum.etcd.prefix": {**etcd, "quorum.etcd.prefix": "/p"},
        "quorum.etcd.ca": {**etcd, "quorum.etcd.ca": tls["tls.ca"]},
        "webhook.token_file": {**edits["webhook.url"], "webhook.token_file": tls["tls.ca"]},
        "webhook.format": {**edits["webhook.url"], "webhook.format": "slack"},
        "webhook.ca": {**edits["webhook.url"], "webhook.ca": tls["tls.ca"]}})
    lasting = {
        "tls.ca": tls, "tls.cert": tls, "tls.key": tls, "tls.crl": {**tls, "tls.crl": s.path("pki/ca-crl.pem")},
        "admin_listen": {**tls, "admin_listen": port[7]}, "nbd.tls": {**tls, "nbd.tls": "optional"},
        "nbd.client_certs": {**tls, "nbd.tls": "required", "nbd.client_certs": "required"},
        "stores": stores, "site_files": {**stores, "site_files": s.path("store")}, "sites": remote,
        "moved_sites": {**remote, "moved_sites": [{"name": pair[1]["name"], "address": port[2]}]},
        "replication.listen": remote}
    return edits, lasting


def test_every_key_is_applied_or_named():
    rows = re.findall(r'^CONFIG\("([^"\[]+)[^"]*", (?:SITE|BOTH), (\w+),', TABLE.read_text(), re.M)
    with Standalone() as s:
        edits, lasting = changes(s)
        expect("the test has an edit for each key", {key for key, _ in rows} == {*edits, *lasting},
               {key for key, _ in rows} ^ {*edits, *lasting})
        base = copy.copy(s.keys)
        for key, handler in dict(rows).items():
            code, lines = s.reload({**edits, **lasting}[key])
            waits = handler == "RESTART" or key == "store"
            expect(f"{key} is {'named as waiting' if waits else 'applied'}",
                   code == 0 and key in named(lines, PENDING if waits else "reloaded "), lines)
            expect(f"status agrees about {key}", named(s.status()["warnings"], PENDING) == named(lines, PENDING), lines)
            expect(f"the log agrees about {key}",
                   wait_for("the log", 30, lambda: all(line in s.log() for line in lines)))
            s.keys = copy.copy(base)
            if key in lasting:
                s.restart()
            else:
                code, lines = s.reload({})
                expect(f"reverting {key} leaves no warning", code == 0 and not s.status()["warnings"], lines)
        everything = {k: v for key, edit in edits.items() if key not in ("site", "store", "join")
                      and "quorum" not in key for k, v in edit.items()}
        s.reload(everything)
        waiting = {key for key, handler in rows if handler == "RESTART" and key in everything}
        expect("status names many keys at once", named(s.status()["warnings"], PENDING) == waiting,
               s.status()["warnings"])
        s.reload({"admin": s.path("admin")})
        expect("doctor names them", "memory" in s.doctor() and PENDING in s.doctor(), s.doctor())


def test_bad_file_fails_visibly():
    with Standalone() as s:
        s.reload({"memory": "256MiB"})
        code, lines = s.reload({"nbd.tsl": "required", "overcommit": "1%"})
        expect("the command fails and names the key", code == 1 and "tsl" in lines[0], lines)
        warnings = s.status()["warnings"]
        expect("status shows the error and the earlier key", "tsl" in warnings[0] and PENDING + "memory" in warnings,
               warnings)
        expect("doctor shows the error", "tsl" in s.doctor())
        expect("nothing else is applied", s.ctl_run("volume", "create", "pg/fits", "--size", "1MiB").returncode == 0)
        code, lines = s.reload({"nbd.tsl": None, "nbd.listen": [f"unix:{s.path('missing/nbd')}"]})
        expect("a key that cannot be applied fails too", code == 1 and "cannot reload nbd.listen" in lines[0], lines)
        expect("doctor shows that failure", "cannot reload nbd.listen" in s.doctor())
        expect("the other keys are applied", s.ctl_run("volume", "create", "pg/over", "--size", "1MiB").returncode != 0)
        expect("the old listener is back", s.can_read(s.uri())
               and stat.S_IMODE(os.stat(s.path("nbd")).st_mode) == 0o660)
        code, lines = s.reload({"nbd.listen": [f"unix:{s.path('nbd')}"], "store": None,
                                "stores": [s.path("store"), s.path("absent")]})
        expect("a missing store is named", code == 1 and "absent" in lines[0] and "stores" not in s.status(), lines)


def served_certificate(port):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    with socket.create_connection(("127.0.0.1", port), 10) as plain, context.wrap_socket(plain) as tls:
        return tls.getpeercert(binary_form=True)


def client_directory(s, name):
    os.makedirs(s.path(name), exist_ok=True)
    for source, target in (("ca.pem", "ca-cert.pem"), (f"{name}.pem", "client-cert.pem"),
                           (f"{name}.key", "client-key.pem")):
        shutil.copy(s.path(f"pki/{source}"), s.path(f"{name}/{target}"))
    return f"nbds://127.0.0.1:{s.port}/pg/db?tls-certificates={s.path(name)}"


def test_tls_and_remote_administration_need_no_restart():
    with Standalone() as s:
        tls, plain = s.certificates(), f"nbd://127.0.0.1:{s.port}/pg/db"
        s.pki("client", "db1")
        s.pki("admin", "alice", "--role", "viewer")
        s.reload({"nbd.listen": [f"unix:{s.path('nbd')}", f"tcp:127.0.0.1:{s.port}"]})
        expect("a new listener serves", s.can_read(plain))
        s.reload({**tls, "nbd.tls": "required", "nbd.client_certs": "required",
                  "admin_listen": f"127.0.0.1:{s.port + 1}"})
        expect("plaintext is refused", not s.can_read(plain))
        secure = client_directory(s, "db1")
        expect("TLS works", s.can_read(secure))
        remote = [s.ctl_bin, "--admin", f"127.0.0.1:{s.port + 1}", "--admin-ca", tls["tls.ca"], "--admin-cert",
                  s.path("pki/alice.pem"), "--admin-key", s.path("pki/alice.key"), "status"]
        expect("remote administration works", subprocess.run(remote, capture_output=True, check=False).returncode == 0)

        before = served_certificate(s.port + 1)
        s.pki("renew", "east")
        wait_for("the renewed certificate is served without a reload", 60,
                 lambda: served_certificate(s.port + 1) != before)
        expect("it still has the site's address", s.can_read(secure))
        good = pathlib.Path(tls["tls.key"]).read_bytes()
        shutil.copy(s.path("pki/db1.key"), tls["tls.key"])
        wait_for("status shows a wrong key", 60, lambda: "does not match" in str(s.status()["warnings"]))
        expect("the old key is kept", s.can_read(secure))
        pathlib.Path(tls["tls.key"]).write_bytes(good)
        wait_for("the warning ends", 60, lambda: not s.status()["warnings"])

        s.pki("renew", "db1")
        s.pki("revoke", "db1", "--previous", "--offline")
        s.reload({"tls.crl": s.path("pki/ca-crl.pem")})
        expect("the replaced certificate is revoked", not s.can_read(secure))
        expect("the renewed one is not", s.can_read(client_directory(s, "db1")))
        s.pki("revoke", "db1", "--offline")
        wait_for("a new revocation list applies without a reload", 60, lambda: not s.can_read(secure))
        expect("a revoked name gets a new certificate", s.pki("client", "db1")["new"]
               and s.can_read(client_directory(s, "db1")))

        s.reload({"admin_listen": None, "nbd.tls": "off", "nbd.client_certs": None})
        expect("remote administration is off", subprocess.run(remote, capture_output=True, check=False).returncode != 0)
        expect("TLS for clients is off", s.can_read(plain) and not s.can_read(secure))


def answers(port):
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/healthz", timeout=10) as r:
            return r.status == 200
    except OSError:
        return False


def test_hooks_metrics_and_overcommit_need_no_restart():
    with Standalone() as s:
        for name in ("a", "b"):
            os.mkdir(s.path(name))
            hook = pathlib.Path(s.path(f"{name}/freeze"))
            hook.write_text(f"#!/bin/sh\ntouch {s.path(name + '.ran')}\n")
            hook.chmod(0o755)
        s.reload({"hooks.directory": s.path("a"), "metrics.listen": f"127.0.0.1:{s.port}", "overcommit": "16MiB"})
        expect("metrics are served", answers(s.port))
        expect("overcommit applies", s.ctl_run("volume", "create", "pg/big", "--size", "16MiB").returncode != 0)
        s.ctl("policy", "set", "pg", "often", "--every", "1s", "--keep", "2", "--hook", "freeze")
        wait_for("the hook runs", 60, lambda: os.path.exists(s.path("a.ran")))
        s.reload({"hooks.directory": s.path("b"), "metrics.listen": f"127.0.0.1:{s.port + 1}", "overcommit": None})
        wait_for("the running agent uses the new directory", 60, lambda: os.path.exists(s.path("b.ran")))
        expect("metrics have moved", answers(s.port + 1) and not answers(s.port))
        s.ctl("volume", "create", "pg/big", "--size", "16MiB")
        with socket.create_server(("127.0.0.1", s.port + 2)):
            busy = f"127.0.0.1:{s.port + 2}"
            for edit in ({"nbd.listen": [busy]}, {"nbd.listen": [f"unix:{s.path('nbd')}"], "metrics.listen": busy}):
                code, lines = s.reload(edit)
                expect("a busy address fails the reload", code != 0 and "cannot listen" in str(lines), lines)
                expect("the old listeners stay", answers(s.port + 1) and os.path.exists(s.path("nbd")))
            s.restart()
            wait_for("status shows a busy address", 60, lambda: "for metrics" in str(s.status()["warnings"]))
        wait_for("it is retried", 60, lambda: answers(s.port + 2))


def test_second_store_needs_no_restart():
    with Sites(tls=True, timers="far", stores=1) as c:
        c.create("8MiB")
        c.do_io("east", "write -P 1 0 1M")
        for site in ("east", "west"):
            c.stores[site] = ["store", "second"]
            c.format_store(c.path(site, "second"), "64MiB")
            c.write_config(site)
            code, lines = reload(c.bin("twinshored"), c.procs[site].pid)
            expect(f"{site} applies the stores", code == 0 and "stores" in named(lines, "reloaded "), lines)
            wait_for("both stores serve", 60, lambda: [s["state"] for s in c.status(site)["stores"]] == ["ok", "ok"])
            c.do_io(c.in_sync(), "read -P 1 0 1M", "write -P 2 1M 1M")
        c.ctl("east", "group", "create", "logs", "--sync", "west", "--store", c.path("east", "second"))
        c.ctl("east", "volume", "create", "logs/v", "--size", "8MiB")
        wait_for("the new group is in sync", 60, lambda: c.group("east", "logs")["state"] == "in-sync")
        c.do_io("east", "write -P 3 0 1M", volume="logs/v")
        c.kill("east")
        for group, volume, pattern in (("pg", "pg/db", 1), ("logs", "logs/v", 3)):
            c.wait_serving("west", group)
            c.do_io("west", f"read -P {pattern} 0 1M", volume=volume)

        with open(c.path("witness", "config"), "a", encoding="utf-8") as f:
            f.write(f"metrics: {{listen: '127.0.0.1:{c.metrics_port('witness')}'}}\ninsecure: true\n")
        code, lines = reload(c.bin("twinshore-witness"), c.procs["witness"].pid)
        expect("the witness reports both kinds", lines == [PENDING + "insecure", "reloaded metrics.listen"], lines)
        wait_for("the witness serves metrics", 60, lambda: answers(c.metrics_port("witness")))


@pytest.mark.full
def test_second_drive_needs_no_restart():
    with contextlib.ExitStack() as cleanup, Standalone() as s:
        drives = []
        for name in ("first", "second"):
            s.format(name)
            drives.append(Sites.sh(["losetup", "--find", "--show", s.path(name)]).strip())
            cleanup.callback(Sites.sh, ["losetup", "--detach", drives[-1]])
        s.keys["store"] = drives[0]
        s.restart(var_lib=s.path("lib"))
        code, lines = s.reload({"store": drives[1]})
        expect("another only drive waits", "store" in named(lines, PENDING), lines)
        code, lines = s.reload({"store": None, "stores": drives})
        expect("a second drive is applied", code == 0 and not named(lines, PENDING), lines)
        wait_for("both serve", 60, lambda: [store["state"] for store in s.status()["stores"]] == ["ok", "ok"])


def test_both_address_families_are_served():
    subprocess.run(["unshare", "--map-root-user", "--net", sys.executable, __file__], check=True)


def wildcards_in_a_namespace():
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    with Standalone() as s:
        for addresses in (["tcp:0.0.0.0", "tcp:[::]"], ["tcp:[::]", "tcp:0.0.0.0"], ["tcp:[::]"]):
            s.reload({"nbd.listen": [f"{a}:{s.port}" for a in addresses], "nbd.allow": ["127.0.0.1", "::1"]})
            for host in ("127.0.0.1", "[::1]"):
                expect(f"{addresses} serve {host}", s.can_read(f"nbd://{host}:{s.port}/pg/db"),
                       json.dumps(s.status()["warnings"]))
            expect("no listener is being retried", not s.status()["warnings"], s.status()["warnings"])


if __name__ == "__main__":
    wildcards_in_a_namespace()
