# SPDX-License-Identifier: Apache-2.0
"""etcd answers but rejects writes or its status call, or another cluster uses the same default prefix."""
import base64
import http.server
import json
import os
import threading
import urllib.error
import urllib.request

from cluster import BACK_SOON, BUILD, wait_for
from etcd import EtcdCluster
from scenes import Checks

PREFIX = "/twinshore/east,west/"


def post(url, body, token=None):
    request = urllib.request.Request(url, body, {"Authorization": token} if token else {})
    try:
        with urllib.request.urlopen(request, timeout=30) as reply:
            return reply.status, reply.read()
    except urllib.error.HTTPError as error:
        return error.code, error.read()


class Gateway(http.server.BaseHTTPRequestHandler):
    """Denies the status call, as etcd 3.5.30 does for users other than root.  Sites poll when they cannot watch."""

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        status, answer = 403, b'{"error": "etcdserver: permission denied", "code": 7}'
        if self.path not in ("/v3/maintenance/status", "/v3/watch"):
            status, answer = post(self.server.target + self.path, body, self.headers["Authorization"])
        self.send_response(status)
        self.end_headers()
        self.wfile.write(answer)

    def log_message(self, *_):
        pass


class Refusals(Checks):
    def restart_sites(self):
        for site in self.c.sites:
            self.c.reconfigure(site, tls=False)
            self.c.wait_admin(site)
        for site in self.c.sites:
            self.c.wait_state(site, "in-sync")

    def quorum(self, state):
        return wait_for(f"the quorum is {state}", 30,
                        lambda: (q := self.c.status("east")["quorum"])["state"] == state and q)

    def log(self):
        with open(self.c.path("east", "log"), encoding="utf-8") as f:
            return f.read()

    def reported(self, cause):
        self.check("status names the cause", cause in self.quorum("lost")["notice"])
        wait_for("the cause is logged", 30, lambda: cause in self.log())
        self.check("the metric is 0", self.c.metric("east", "twinshore_quorum_ok") == 0)

    def quota_without_status(self):
        c = self.c
        gateway = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Gateway)
        gateway.target = c.etcd.url(c.etcd.port)
        gateway.handle_error = lambda *_: None  # a site that stops abandons its requests
        threading.Thread(target=gateway.serve_forever, daemon=True).start()
        c.config["quorum.etcd.endpoints"] = [c.etcd.url(gateway.server_port)]
        self.restart_sites()
        wait_for("a denial is not 'unreachable'", 30, lambda: self.quorum("ok")["members"][0]["reachable"])
        member = c.etcd.ask(0, "/v3/maintenance/status")["header"]["member_id"]
        c.etcd.ask(0, "/v3/maintenance/alarm", action="ACTIVATE", memberID=member, alarm="NOSPACE")
        self.reported("quota")
        c.etcd.ask(0, "/v3/maintenance/alarm", action="DEACTIVATE", memberID=member, alarm="NOSPACE")
        self.quorum("ok")
        del c.config["quorum.etcd.endpoints"]

    def grant(self, permission):
        url = self.c.etcd.url(self.c.etcd.port)
        token = json.loads(post(url + "/v3/auth/authenticate", b'{"name": "root", "password": "test"}')[1])["token"]
        key, end = (base64.b64encode(text.encode()).decode() for text in (PREFIX, PREFIX[:-1] + "0"))
        body = {"name": "twins", "perm": {"permType": permission, "key": key, "range_end": end}}
        self.check("the role is changed", post(url + "/v3/auth/role/grant", json.dumps(body).encode(), token)[0] == 200)

    def read_only_role(self):
        c = self.c
        c.etcd.make_user("twinshore", "test", PREFIX)
        with open(self.path("password"), "w", encoding="utf-8") as f:
            f.write("test\n")
        c.config = {"quorum.etcd.user": "twinshore", "quorum.etcd.password_file": self.path("password")}
        self.restart_sites()
        self.grant("READ")
        self.reported("permission denied")
        old = c.primary()
        c.kill(old)
        self.grant("READWRITE")
        c.wait_serving("west" if old == "east" else "east")

    def unrelated_pair(self):
        """A site with the same name, but a new store and other addresses."""
        c = self.c
        for site in c.sites:
            c.kill(site)
        for name in ("store", "store.taken"):
            os.unlink(c.path("east", name))
        c.sh([c.bin("twinshore"), "store", "format", c.path("east", "store"), "--size", c.size])
        c.ports.clear()
        c.write_config("east")
        c.start("east")
        wait_for("it exits or sees the group", 30, lambda: c.procs["east"].may_exit() or c.group("east"))
        self.check("it refuses the prefix", c.procs["east"].poll() == 1 and "quorum.etcd.prefix" in self.log())
        c.config["quorum.etcd.prefix"] = PREFIX + "second"
        c.write_config("east")
        c.start("east")
        c.wait_admin("east")
        self.quorum("ok")
        self.check("its own prefix has no groups", not c.status("east")["groups"])


def test_refusals_of_etcd_are_explained():
    with EtcdCluster(BUILD, timers=BACK_SOON, stores=1) as c:
        c.create(size="4MiB")
        test = Refusals(c)
        for case in ("quota_without_status", "read_only_role", "unrelated_pair"):
            getattr(test, case)()
