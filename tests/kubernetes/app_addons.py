# SPDX-License-Identifier: Apache-2.0
"""Scenes of app_test.py with add-ons: admission webhooks, aggregated APIs, routing objects and proxies."""
import base64
import contextlib
import http.server
import json
import select
import socket
import socketserver
import ssl
import subprocess
import threading
from pathlib import Path

from app_bed import item, until
from app_shop import Shop, settings
from bed_images import write
from scenes import expect

ANYTHING = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}


def define(side, group, kind, schema=None):
    plural = f"{kind.lower()}s"
    side.apply(item("apiextensions.k8s.io/v1", "CustomResourceDefinition", f"{plural}.{group}", spec={
        "group": group, "scope": "Namespaced", "names": {"kind": kind, "plural": plural},
        "versions": [{"name": "v1", "served": True, "storage": True,
                      "schema": {"openAPIV3Schema": schema or ANYTHING}}]}))


def add(side, namespace, group, kind, name="one", schema=None, **spec):
    define(side, group, kind, schema)
    until(f"the {kind} exists", lambda: side.request(
        "POST", f"/apis/{group}/v1/namespaces/{namespace}/{kind.lower()}s", item(f"{group}/v1", kind, name, spec=spec)))


def names(side, namespace, group, kind):
    return [o["metadata"]["name"] for o in side.items(f"/apis/{group}/v1/namespaces/{namespace}/{kind.lower()}s")]


@contextlib.contextmanager
def serving(server):
    with server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield server.server_address[1]
        finally:
            server.shutdown()


@contextlib.contextmanager
def webhook(side, namespace, review):
    """`review` gets the request for an object in the namespace. It returns a response, or an HTTP status."""
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            question = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            answer = review(question["request"])
            if isinstance(answer, int):
                return self.send_error(answer)
            body = json.dumps({"apiVersion": question["apiVersion"], "kind": question["kind"],
                               "response": {"uid": question["request"]["uid"], **answer}}).encode()
            self.send_response(200)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            return self.wfile.write(body)

        def log_message(self, *args):
            pass

    cert, key = f"{side.dir}/webhook.pem", f"{side.dir}/webhook.key"
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=webhook", "-addext",
                    "subjectAltName=IP:127.0.0.1", "-out", cert, "-keyout", key], check=True, capture_output=True)
    server, tls = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(cert, key)
    server.socket = tls.wrap_socket(server.socket, server_side=True)
    with serving(server) as port:
        side.apply(item("admissionregistration.k8s.io/v1", "MutatingWebhookConfiguration", namespace, webhooks=[{
            "name": "test.example.com", "admissionReviewVersions": ["v1"], "sideEffects": "None",
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
            "clientConfig": {"url": f"https://127.0.0.1:{port}/",
                             "caBundle": base64.b64encode(Path(cert).read_bytes()).decode()},
            "rules": [{"apiGroups": ["*"], "apiVersions": ["*"], "resources": ["tills", "configmaps"],
                       "operations": ["CREATE", "UPDATE"]}]}]))
        try:
            yield
        finally:
            side.kubectl("delete", "mutatingwebhookconfiguration", namespace)


def webhooks_change_refuse_and_fail(bed):
    a, b, shop = bed.a, bed.b, Shop(bed)
    api, denied, outages = f"{shop.name}.example.com", {"bad", "worse"}, [500, 503]

    def review(request):
        """Like cert-manager's, it records the creator and then refuses any change of the spec."""
        if request["kind"]["kind"] == "ConfigMap":
            return outages.pop() if outages and request["name"] == "version" else {"allowed": True}
        new = request["object"]
        if request["name"] in denied or (request["oldObject"] or new)["spec"] != new["spec"]:
            return {"allowed": False, "status": {"message": "the spec is not acceptable"}}
        patch = json.dumps([{"op": "add", "path": "/spec/creator", "value": "b"}]).encode()
        return {"allowed": True, "patchType": "JSONPatch", "patch": base64.b64encode(patch).decode()}

    for name in "one", "bad", "worse", "unwanted":
        add(a, shop.name, api, "Till", name, creator="a")
    add(a, shop.name, "cert-manager.io", "CertificateRequest", request="once")
    add(a, shop.name, "acme.cert-manager.io", "Order", request="once")
    with webhook(b, shop.name, review):
        a.app("protect", shop.name)
        b.refuses("rejected", "everything else was restored", "failover", shop.name, "--exclude=tills/unwanted")
        shop.expect_running(b, 1)
        expect("server errors were retried", not outages)
        expect("the webhook's change stays", b.read(shop.name, f"till.{api}/one")["spec"] == {"creator": "b"})
        expect("transient kinds are skipped", "cert-manager" not in b.kubectl("get", "crd", "-oname"))
        shop.set_version(b, 2)
        b.app("protect", shop.name)
        problems = str(b.status(shop.name)["problems"])
        expect("status names only the refused objects", "/bad" in problems and "/one" not in problems, problems)
        denied.remove("bad")
        b.app("failover", shop.name, "--exclude=till/worse")
        expect("a repetition creates what the capture has kept", names(b, shop.name, api, "Till") == ["bad", "one"])
        expect("it reverts nothing", shop.version(b) == 2)
        expect("the application is protected", b.status(shop.name)["state"] == "protected", b.status(shop.name))


def an_aggregated_api_that_is_down_only_warns(bed):
    a, b, shop, later = bed.a, bed.b, Shop(bed), Shop(bed)
    api = f"{shop.name}.example.com"
    a.app("protect", shop.name)
    a.apply(item("apiregistration.k8s.io/v1", "APIService", f"v1.{api}", spec={
        "group": api, "version": "v1", "groupPriorityMinimum": 100, "versionPriority": 100,
        "insecureSkipTLSVerify": True, "service": {"namespace": shop.name, "name": "missing"}}))
    try:
        until("the API is announced", lambda: api in str(a.get("/apis")))
        for version in 2, 3:
            shop.set_version(a, version)
            a.app("protect", shop.name, "--dry-run")
            a.app("protect", shop.name)
            a.refuses("partial", api, "protect", later.name)  # nothing is known about its objects there
        status = b.status(shop.name)
        expect("status warns", status["state"] == "protected" and api in str(status["problems"]), status)
        b.app("failover", shop.name)
        shop.expect_running(b, 3)
    finally:
        a.kubectl("delete", "apiservice", f"v1.{api}")


def copies_get_no_routing_objects(bed):
    a, b, shop = bed.a, bed.b, Shop(bed)
    api, routes = f"{shop.name}.example.com", {
        "elbv2.k8s.aws": "TargetGroupBinding", "traefik.io": "IngressRoute", "networking.istio.io": "VirtualService",
        "projectcontour.io": "HTTPProxy", "k8s.nginx.org": "VirtualServer"}
    for group, kind in (*routes.items(), (api, "Till"), (api, "Banner"), (api, "Router")):
        add(a, shop.name, group, kind, host="shop.example.com")
    a.create(shop.name, item("networking.k8s.io/v1", "NetworkPolicy", "open", spec={"podSelector": {}, "egress": [{}]}),
             item("networking.k8s.io/v1", "Ingress", "web",
                  spec={"defaultBackend": {"service": {"name": "web", "port": {"number": 80}}}}))
    a.app("protect", shop.name)
    a.app("snapshot", shop.name, "--name=s")
    copy = f"{shop.name}-old"
    result = a.app("restore", shop.name, "--snapshot=s", f"--as={copy}", "--exclude=routers")
    expect("the custom kinds are named", sorted(result["custom_kinds"]) == [f"Banner.{api}", f"Till.{api}"], result)
    expect("nothing routes to the copy", not a.read(copy, "ingress/web") and not names(a, copy, api, "Router") and
           not any(names(a, copy, *route) for route in routes.items()) and len(result["omitted"]) == 8, result)
    policies = a.items(f"/apis/networking.k8s.io/v1/namespaces/{copy}/networkpolicies")
    expect("it is confined", [p["metadata"]["name"] for p in policies] == ["twinshore-isolation"], policies)
    copy = f"{shop.name}-drill"
    result = b.app("drill", shop.name, "--keep", "--isolate", "--include=tills")
    shop.expect_running(b, 1, copy)
    expect("only allowed kinds are copied", result["custom_kinds"] == [f"Till.{api}"] and
           names(b, copy, api, "Till") and not names(b, copy, api, "Banner"), result)
    policies = b.items(f"/apis/networking.k8s.io/v1/namespaces/{copy}/networkpolicies")
    expect("one policy confines it", [p["spec"]["policyTypes"] for p in policies] == [["Ingress", "Egress"]] and
           policies[0]["spec"]["ingress"] == [{"from": [{"podSelector": {}}]}], policies)
    b.app("failover", shop.name)
    expect("a failover carries them", all(names(b, shop.name, *route) for route in routes.items()))


def an_integer_beyond_64_bits_is_carried(bed):
    a, b, shop = bed.a, bed.b, Shop(bed)
    api, text = f"{shop.name}.example.com", '"99999999999999999999" \\ 99999999999999999999 '
    limit = {"type": "object", "properties": {"bytes": {"type": "integer"},
                                              "quota": {"type": "integer", "maximum": 2 ** 64 - 1}}}
    add(a, shop.name, api, "Till", schema={"type": "object", "properties": {"spec": limit}}, bytes=2 ** 63 - 1)
    a.create(shop.name, settings("text", text))
    a.app("protect", shop.name)
    b.app("failover", shop.name)
    before, after = (side.read("default", f"crd/tills.{api}")["spec"]["versions"] for side in (a, b))
    expect("the definition is the same", before == after, after)
    expect("other values are exact", b.read(shop.name, f"till.{api}/one")["spec"]["bytes"] == 2 ** 63 - 1 and
           b.read(shop.name, "cm/text")["data"]["value"] == text)


def a_socks_proxy_resolves_the_name(bed):
    a, asked = bed.a, set()
    api_port = int(a.url.rpartition(":")[2])

    class Proxy(socketserver.BaseRequestHandler):
        def handle(self):
            def read(count):
                return self.request.recv(count, socket.MSG_WAITALL)
            read(read(2)[1])
            self.request.sendall(b"\5\0")
            if read(4)[3] != 3:
                return
            asked.add(read(read(1)[0]).decode())
            read(2)
            with socket.create_connection(("127.0.0.1", api_port)) as server, contextlib.suppress(OSError):
                self.request.sendall(b"\5\0\0\1" + bytes(6))
                other = {server: self.request, self.request: server}
                while data := (source := select.select(list(other), [], [])[0][0]).recv(65536):
                    other[source].sendall(data)

    config = a.config(f"https://api.invalid:{api_port}")
    with serving(socketserver.ThreadingTCPServer(("127.0.0.1", 0), Proxy)) as port:
        config["clusters"][0]["cluster"] = {"server": f"https://api.invalid:{api_port}",
                                            "insecure-skip-tls-verify": True, "proxy-url": f"socks5://127.0.0.1:{port}"}
        a.app("status", "--context=test", "--kubeconfig=" + write(f"{a.dir}/socks", config))
    expect("the proxy got the name", asked == {"api.invalid"}, asked)


SCENES = [webhooks_change_refuse_and_fail, an_aggregated_api_that_is_down_only_warns, copies_get_no_routing_objects,
          an_integer_beyond_64_bits_is_carried, a_socks_proxy_resolves_the_name]
