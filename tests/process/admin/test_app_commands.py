# SPDX-License-Identifier: Apache-2.0
"""`twinshore app` with real sites and two in-memory stand-ins for the Kubernetes API.

This covers kubeconfigs, and faults that a real API server does not produce on demand. tests/kubernetes/app_test.py
has the scenes with real control planes.
"""
import base64
import contextlib
import http.server
import json
import os
import pathlib
import secrets
import select
import socket
import socketserver
import ssl
import subprocess
import threading
import urllib.parse

import pytest

from cases import Sites
from cluster import wait_for
from protection import Protected
from scenes import expect

NAMESPACE = "/api/v1/namespaces/shop"
KINDS = {"Namespace": False, "PersistentVolume": False, "PersistentVolumeClaim": True, "Secret": True}
NETWORKING = "networking.k8s.io/v1"
TOKEN = "letmein"
PAGE = 3

pytestmark = pytest.mark.asan


def merged(old, patch):
    if not isinstance(patch, dict):
        return patch
    return {key: value for key, value in {**old, **{k: merged(old.get(k, {}), v) for k, v in patch.items()}}.items()
            if value is not None}


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version, disable_nagle_algorithm = "HTTP/1.1", True

    def respond(self):
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"] or 0)) or "{}")
        known = self.headers["Authorization"] == f"Bearer {TOKEN}" or self.connection.getpeercert()
        with self.server.lock:
            status, reply = self.server.answer(self.command, self.path, body) if known else (401, {})
        data = json.dumps(reply).encode()
        self.send_response_only(status)
        self.send_header("Content-Length", len(data))
        self.end_headers()
        self.wfile.write(data)

    do_GET = do_POST = do_PATCH = do_DELETE = respond


class Api(http.server.ThreadingHTTPServer):
    """`faults` has pairs of a text in a request's path and the status with which it is answered once."""
    request_queue_size = 64

    def __init__(self, sites, name, site):
        super().__init__(("127.0.0.1", 0), Handler)
        self.sites, self.name, self.lock, self.objects, self.faults = sites, name, threading.Lock(), {}, []
        tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=sites.path("pki", "ca.pem"))
        tls.load_cert_chain(sites.path("pki", "east.pem"), sites.path("pki", "east.key"))
        tls.verify_mode = ssl.CERT_OPTIONAL
        self.socket = tls.wrap_socket(self.socket, server_side=True)
        entries = [{"name": s, "local": s == site, **{kind: f"unix:{sites.path(s, kind)}" for kind in ("admin", "nbd")}}
                   for s in sites.sites]
        self.config = self.write("csi", {"cluster": name, "pools": [{"name": "main", "sites": entries}]})
        self.key = self.write("key", "a key of more than thirty-two characters")
        self.kubeconfig = self.log_in({"token": TOKEN})
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def write(self, name, content):
        path = pathlib.Path(self.sites.path(self.name, name))
        path.write_text(json.dumps(content))
        return str(path)

    def log_in(self, user, **cluster):
        cluster = {"server": f"https://127.0.0.1:{self.server_port}/", "certificate-authority": "../pki/ca.pem",
                   **cluster}
        first = {"current-context": "x", "users": [{"name": "x", "user": user}]}
        second = {"current-context": "ignored", "clusters": [{"name": "x", "cluster": cluster}],
                  "contexts": [{"name": "x", "context": {"cluster": "x", "user": "x"}}]}
        return f"{self.write('users', first)}:{self.write('clusters', second)}"

    def answer(self, method, url, body):
        path, _, query = url.partition("?")
        if self.faults and self.faults[0][0] in url:
            return self.faults.pop(0)[1], {"message": "injected"}
        if path == "/apis":
            version = {"groupVersion": NETWORKING, "version": "v1"}
            return 200, {"groups": [{"name": "networking.k8s.io", "preferredVersion": version, "versions": [version]}]}
        if path == f"/apis/{NETWORKING}":
            return 200, {"groupVersion": NETWORKING, "resources": [
                {"name": "networkpolicies", "kind": "NetworkPolicy", "namespaced": True, "verbs": ["list", "create"]}]}
        if path == "/api/v1":
            return 200, {"groupVersion": "v1", "resources": [
                {"name": f"{kind.lower()}s", "kind": kind, "namespaced": inside, "verbs": ["list", "create"]}
                for kind, inside in KINDS.items()]}
        if query:
            first = int(urllib.parse.parse_qs(query).get("continue", [0])[0])
            items = [o for key, o in self.objects.items() if os.path.dirname(key) == path][first:]
            return 200, {"items": items[:PAGE], "metadata": {"continue": str(first + PAGE) if items[PAGE:] else ""}}
        if method == "POST":
            path += "/" + body["metadata"]["name"]
            self.objects[path] = {"apiVersion": "v1", "metadata": {"uid": secrets.token_hex(8)}}
        if path not in self.objects:
            return 404, {}
        self.objects[path] = merged(self.objects[path], body)
        return 200, self.objects.pop(path) if method == "DELETE" else self.objects[path]

    def add_secret(self, name):
        self.answer("POST", f"{NAMESPACE}/secrets", {
            "kind": "Secret", "metadata": {"name": name, "namespace": "shop"}, "data": {"key": secrets.token_hex(16)}})

    def secrets(self):
        return {o["metadata"]["name"]: o["data"] for o in self.objects.values() if o["kind"] == "Secret"}

    def app(self, *args, error="", preexec_fn=None):
        p = subprocess.run([self.sites.bin("twinshore"), "app", *args, "--json", "--config", self.config, "--key-file",
                            self.key], env={**os.environ, "KUBECONFIG": self.kubeconfig}, capture_output=True,
                           text=True, timeout=200, check=False, preexec_fn=preexec_fn)
        expect(f"app {args[0]}: {error or 'success'}",
               (p.returncode > 0 and error in p.stdout) if error else p.returncode == 0, p.stdout + p.stderr)
        return json.loads(p.stdout)


def kubeconfigs(a):
    a.sites.make_admin_cert("alice", "viewer")
    key = base64.encodebytes(pathlib.Path(a.sites.path("pki", "alice.key")).read_bytes()).decode()
    pathlib.Path(a.sites.path(a.name, "token")).write_text(f"{TOKEN}\r\n")
    plugin = {"command": "printenv", "args": ["REPLY"],
              "env": [{"name": "REPLY", "value": json.dumps({"status": {"token": TOKEN}})}]}
    for user, cluster, error in (
            ({"client-certificate": "../pki/alice.pem", "client-key-data": key}, {}, ""),
            ({"tokenFile": "token"}, {}, ""), ({"exec": plugin}, {}, ""),
            ({"exec": {"command": "false"}}, {}, "plugin false failed"), ({"token": "no"}, {}, "rejects"),
            ({"client-key-data": "%"}, {}, "not base64"),
            ({"token": TOKEN}, {"certificate-authority": None}, "certificate"),
            ({"token": TOKEN}, {"certificate-authority": None, "insecure-skip-tls-verify": True}, "")):
        a.log_in(user, **cluster)
        a.app("status", error=error)
    a.app("status", "--context=y", error="cannot find context 'y'")


def test_a_kubeconfig_can_use_merge_keys_and_each_spelling_of_null():
    with Sites(tls=True) as sites:
        sites.create("8MiB")
        a = Api(sites, "a", "east")
        a.kubeconfig = sites.path("a", "edited")
        for null in "", "~", "null", "Null", "NULL":
            pathlib.Path(a.kubeconfig).write_text(f"""\ufeff---
preferences: {{}}
clusters:
- {{name: old, cluster: &old {{server: 'https://127.0.0.1:1', certificate-authority: ../pki/ca.pem}}}}
- name: x
  cluster:
    server: https://127.0.0.1:{a.server_port}
    <<: *old
    proxy-url: {null}
users:
- name: "null"
  user:
    <<: [{{token: {TOKEN}}}, {{token: expired}}]
    auth-provider: {null}
contexts: [{{name: x, context: {{cluster: x, user: "null", namespace: ""}}}}]
current-context: x  # set by hand
""", encoding="utf-8", newline="\r\n")
            a.app("status")


def captures(a):
    a.answer("POST", "/api/v1/namespaces", {"kind": "Namespace", "metadata": {"name": "shop"}})
    for number in range(10):
        a.add_secret(f"s{number}")
    a.app("protect", "shop", error="no bound claim")
    a.faults = [("secrets", 429), ("continue=6", 410)]
    result = a.app("protect", "shop", "--group=pg")
    expect("throttling and compaction are survived", result["objects"] == 11 and result["consistent"] and not a.faults)
    before = set(a.sites.snapshots("east"))
    a.objects[f"{NAMESPACE}/secrets/s0"]["status"] = {"busy": True}
    a.app("protect", "shop")
    expect("a change of status stores nothing", set(a.sites.snapshots("east")) == before)
    a.faults = [("secrets", 400)]
    expect("a listing without a revision is reported", not a.app("protect", "shop")["consistent"])
    a.faults = [("secrets", 403)]
    a.app("protect", "shop", error="cannot list Secret")


def moves(a, b):
    b.app("failover", "shop", error="partial")
    b.add_secret("s3")
    b.app("failover", "shop", "--allow-partial", error="Secret/s3 exists")
    b.faults = [("secrets/s3", 403)]
    b.app("failover", "shop", "--allow-partial", "--overwrite", error="Secret/s3: injected")
    b.app("protect", "shop", error="restoring")
    b.app("failover", "shop", "--allow-partial", "--overwrite")
    expect("the repeated command completes", b.secrets() == a.secrets())
    a.app("protect", "shop", error="cluster b owns")
    del b.objects[f"{NAMESPACE}/secrets/s1"]
    b.add_secret("s2")
    b.app("protect", "shop")
    b.objects[NAMESPACE]["metadata"]["deletionTimestamp"] = "now"
    b.app("protect", "shop", error="deleted")
    a.sites.kill(a.sites.in_sync())
    a.app("failover", "shop")
    expect("the failback updates and deletes", a.secrets() == b.secrets())
    a.sites.kill(a.sites.primary())
    expect("each site's error is named", "site west" in a.app("status", error="site east")["error"]["message"])


def test_an_application_moves():
    with Sites(tls=True) as sites:
        sites.create("8MiB")
        sites.in_sync()
        a, b = Api(sites, "a", "east"), Api(sites, "b", "west")
        kubeconfigs(a)
        captures(a)
        moves(a, b)


def test_one_failover_takes_all_applications_and_reports_each():
    with Sites(tls=True) as sites:
        sites.create("8MiB")
        sites.ctl("east", "group", "create", "web", "--primary", "east", "--sync", "west")
        a, b = Api(sites, "a", "east"), Api(sites, "b", "west")
        for api in a, b:
            api.log_in({"token": TOKEN})
        for name, group in ("shop", "pg"), ("blog", "web"):
            sites.wait("east", "in-sync", group)
            a.answer("POST", "/api/v1/namespaces", {"kind": "Namespace", "metadata": {"name": name}})
            a.add_secret("s0")
            a.app("protect", name, f"--group={group}")
        b.app("failover", "shop", "--all", error="either a namespace")
        b.add_secret("s0")
        reports = b.app("failover", "--all", error="Secret/s0 exists")["applications"]
        assert {r["namespace"]: r["exit_code"] == 0 for r in reports} == {"shop": False, "blog": True}
        assert [r["namespace"] for r in b.app("failover", "--all", "--overwrite")["applications"]] == ["shop"]
        assert [(s["cluster"], s["state"]) for s in b.app("status")["applications"]] == [("b", "protected")] * 2
        assert [s["copy"] for s in a.app("status")["applications"]] == ["replica"] * 2

        del b.objects[NAMESPACE]
        b.app("snapshot", "shop", error="was deleted")
        report = a.app("failover", "--all", "--overwrite")
        assert [[r["namespace"] for r in report[key]] for key in ("applications", "skipped")] == [["blog"], ["shop"]]
        assert a.app("status", "shop")["applications"][0]["state"] == "deleted"


@contextlib.contextmanager
def failing_lookups(api, group):
    """The sites list their groups, but the next `failures` requests that name this one lose their connection."""
    class Session(socketserver.BaseRequestHandler):
        def handle(self):
            with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX) as site:
                site.connect(api.sites.path("east", "admin"))
                other = {self.request: site, site: self.request}
                while data := (source := select.select(other, [], [])[0][0]).recv(65536):
                    if source is self.request and group.encode() in data and relay.failures > 0:
                        relay.failures -= 1
                        return
                    other[source].sendall(data)

    with socketserver.ThreadingUnixStreamServer(api.sites.path(api.name, "relay"), Session) as relay:
        relay.daemon_threads, relay.failures = True, 0
        config = json.loads(pathlib.Path(api.config).read_text())
        config["pools"][0]["sites"][0]["admin"] = f"unix:{relay.server_address}"
        api.write("csi", config)
        threading.Thread(target=relay.serve_forever).start()
        try:
            yield relay
        finally:
            relay.shutdown()


def test_a_group_whose_lookup_fails_is_named_and_looked_up_again():
    with Protected(sites=("east",), quorum=None, tls=True) as sites:
        sites.ctl("east", "group", "create", "orders")
        sites.wait_serving("east", "orders")
        a = Api(sites, "a", "east")
        a.log_in({"token": TOKEN})
        a.answer("POST", "/api/v1/namespaces", {"kind": "Namespace", "metadata": {"name": "shop"}})
        a.app("protect", "shop", "--group=orders")
        with failing_lookups(a, "orders") as relay:
            relay.failures = 1 << 30
            assert [(s["namespace"], s["state"]) for s in a.app("status")["applications"]] == [("shop", "unknown")]
            relay.failures = (1 << 30) - relay.failures  # as many as one survey makes
            a.app("failover", "shop", "--dry-run")
            assert relay.failures == 0


def test_a_former_primary_in_snapshot_mode_recovers_from_the_current_history():
    with Protected(south="pair") as c:
        c.create_local()
        c.ctl("east", "group", "set", "pg", "--async", "south", "--mode", "snapshot", "--every", "1s")
        a = Api(c, "a", "east")
        a.log_in({"token": TOKEN})
        a.answer("POST", "/api/v1/namespaces", {"kind": "Namespace", "metadata": {"name": "shop"}})
        a.app("protect", "shop", "--group=pg")
        lsn = c.group("east")["commit_lsn"]
        wait_for("a shipment", 60, lambda: (c.group("south") or {}).get("commit_lsn", 0) >= lsn)
        c.stop("south")
        c.do_io("east", "write -P 1 0 8M")
        c.snapshot("east", "lost")
        c.kill("east")
        c.start("south")
        wait_for("the failover", 60, lambda: c.run("south", "failover", "pg", "--to", "south", "--without-quorum",
                                                   "--accept-loss", "unknown", "--fenced", "east")[0] == 0)
        c.wait_serving("south")
        known = set(c.snapshots("south"))
        c.start("east")
        wait_for("east follows", 60, lambda: c.group("east") and "lost" in c.branches("east")
                 and set(c.snapshots("east")) - set(c.branches("east")) - known)
        c.stop("south")
        newest = max((s for s in c.snapshots("east").values() if "branch" not in s["flags"]), key=lambda s: s["lsn"])
        for command in ("drill", "shop"), ("failover", "shop", "--allow-partial", "--overwrite"):
            plan = json.dumps(a.app(*command, "--dry-run"))
            assert newest["name"] in plan and "lost" not in plan, plan
        for options in (), ("--no-network-policy",):
            assert ("NetworkPolicy" in json.dumps(a.app("drill", "shop", "--dry-run", *options))) == (not options)
        listed = a.app("status", "shop")["applications"][0]["snapshots"]
        assert {s["name"] for s in listed if s["discarded"]} == set(c.branches("east"))
