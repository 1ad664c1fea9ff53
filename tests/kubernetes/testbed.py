# SPDX-License-Identifier: Apache-2.0
"""A real Kubernetes cluster: the control plane on loopback, and each node in an emulated QEMU guest.

kubelet and containerd run only in the guests, which can reach nothing but their API server and the host ports that
they are given. There is no kube-proxy, DNS or traffic between nodes. Several clusters can run at once.
"""
import contextlib
import json
import os
import re
import secrets
import select
import shutil
import socket
import ssl
import subprocess
import tempfile
import time
import urllib.request

from bed_images import BUSYBOX, CACHE, image, tool, write
from cluster import Failed, die_with_parent
from machine import kernel, sh

# Services lie inside QEMU's private network, so that QEMU itself can carry the service "kubernetes".
SERVICES, API_IN_GUEST = "10.0.2.128/25", "10.0.2.129"
NODE_ADDRESS, HOST_IN_GUEST = "10.0.2.15", "10.0.2.4"
SERVICE_PORT = 5432


def wait(what, condition, seconds=600):
    """The first true value of `condition`. A refused connection or an HTTP error counts as false."""
    end, error = time.monotonic() + seconds, ""
    while time.monotonic() < end:
        try:
            if value := condition():
                return value
        except OSError as e:
            error = e
        time.sleep(1)
    raise Failed(f"waited {seconds} s for: {what} {error}")


def free_ports(count):
    with contextlib.ExitStack() as stack:
        return [stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(count)]


class Api:
    """The Kubernetes API with the rights of one token."""

    def __init__(self, url, cert, token):
        self.url, self.cert, self.token = url, cert, token
        self.opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}),
            urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=cert)))

    def request(self, method, path, body=None):
        headers = {"Authorization": f"Bearer {self.token}",
                   "Content-Type": "application/merge-patch+json" if method == "PATCH" else "application/json"}
        request = urllib.request.Request(self.url + path, body and json.dumps(body).encode(), headers, method=method)
        with self.opener.open(request, timeout=60) as r:
            return json.load(r) if r.headers.get_content_type() == "application/json" else r.read().decode()

    def get(self, path):
        return self.request("GET", path)

    def items(self, path):
        return self.get(path)["items"]

    def patch(self, path, **fields):
        return self.request("PATCH", path, fields)


def is_ready(item):
    return any(c["type"] == "Ready" and c["status"] == "True" for c in item["status"].get("conditions", []))


class ControlPlane(Api):
    """etcd, the API server, the controller manager and the scheduler. Their logs are kept after a failure."""

    def __init__(self, grace_period="10m", audits=False):
        """An emulated node is slow, not dead. A `grace_period` of None leaves Kubernetes its default.

        With `audits`, `refusals` tells which rights the service accounts have lacked.
        """
        self.timers = (f"--node-monitor-grace-period={grace_period}",) if grace_period else ()
        self.dir, self.processes = tempfile.mkdtemp(prefix="cluster-", dir=CACHE), {}
        self.port, *self.etcd_ports = free_ports(3)
        cert, self.key = f"{self.dir}/cert.pem", f"{self.dir}/key.pem"
        # One self-signed pair is the CA, the server's identity towards clients and kubelets, and the signer of tokens.
        sh(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2",
            "-subj", "/CN=testbed", "-addext", f"subjectAltName=IP:127.0.0.1,IP:{API_IN_GUEST}",
            "-keyout", self.key, "-out", cert])
        super().__init__(f"https://127.0.0.1:{self.port}", cert, secrets.token_hex(16))
        self.kubeconfig = write(f"{self.dir}/kubeconfig", self.config(self.url))
        self.audit_log, self.audit_options, self.audited_bytes = f"{self.dir}/audit.log", (), 0
        if audits:
            policy = write(f"{self.dir}/audit.json", {"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": [
                {"level": "Metadata", "userGroups": ["system:serviceaccounts"], "omitStages": ["RequestReceived"]}]})
            self.audit_options = (f"--audit-policy-file={policy}", f"--audit-log-path={self.audit_log}",
                                  "--audit-log-maxsize=4096")  # in MB; it must not be rotated

    def config(self, url):
        return {"apiVersion": "v1", "kind": "Config", "current-context": "test",
                "clusters": [{"name": "test", "cluster": {"server": url, "certificate-authority": "cert.pem"}}],
                "users": [{"name": "test", "user": {"token": self.token}}],
                "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]}

    def start(self, name, *args):
        with open(f"{self.dir}/{name}.log", "ab") as log:
            self.processes[name] = subprocess.Popen([tool(name), *args], stdin=subprocess.DEVNULL, stdout=log,
                                                    stderr=log, env={}, preexec_fn=die_with_parent)

    def __enter__(self):
        return self.boot()

    def kill(self):
        """The nodes keep running. `boot` resumes with the same state."""
        for name in ("kube-scheduler", "kube-controller-manager", "kube-apiserver", "etcd"):
            self.processes[name].kill()
            self.processes[name].wait()

    def boot(self):
        etcd, peer = (f"http://127.0.0.1:{port}" for port in self.etcd_ports)
        tokens = write(f"{self.dir}/tokens", f"{self.token},admin,admin,system:masters\n")
        self.start("etcd", f"--data-dir={self.dir}/etcd", f"--listen-client-urls={etcd}",
                   f"--advertise-client-urls={etcd}", f"--listen-peer-urls={peer}",
                   f"--initial-advertise-peer-urls={peer}", f"--initial-cluster=default={peer}", "--unsafe-no-fsync")
        self.start("kube-apiserver", f"--etcd-servers={etcd}", "--bind-address=127.0.0.1", f"--secure-port={self.port}",
                   "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none",
                   f"--service-cluster-ip-range={SERVICES}", f"--tls-cert-file={self.cert}",
                   f"--tls-private-key-file={self.key}", f"--token-auth-file={tokens}", "--authorization-mode=RBAC",
                   "--allow-privileged", f"--service-account-issuer={self.url}", *self.audit_options,
                   f"--service-account-key-file={self.cert}", f"--service-account-signing-key-file={self.key}",
                   f"--kubelet-client-certificate={self.cert}", f"--kubelet-client-key={self.key}",
                   "--kubelet-preferred-address-types=Hostname")  # a loopback address, never the guest's own
        wait("the API server", lambda: self.get("/readyz") == "ok")
        common = (f"--kubeconfig={self.kubeconfig}", "--leader-elect=false", "--secure-port=0")
        self.start("kube-controller-manager", *common, f"--root-ca-file={self.cert}",
                   f"--service-account-private-key-file={self.key}", f"--flex-volume-plugin-dir={self.dir}/flex",
                   *self.timers)
        self.start("kube-scheduler", *common)
        wait("the controllers", lambda: self.get("/api/v1/namespaces/default/serviceaccounts/default"))
        return self

    def __exit__(self, failure, *_):
        if failure:
            with contextlib.suppress(Failed):
                events = self.kubectl("events", "-A", "--types=Warning").splitlines()
                print(*[line for line in events if "MissingClusterDNS" not in line][-15:],
                      self.kubectl("get", "pods,volumeattachments", "-A"), f"logs are kept in {self.dir}", sep="\n")
        for process in self.processes.values():
            process.kill()
            process.wait()
        if not failure:
            shutil.rmtree(self.dir)

    def run_tool(self, name, *args, **options):
        return sh([tool(name), f"--kubeconfig={self.kubeconfig}", *args], env={"HOME": self.dir}, timeout=900,
                  **options)

    def kubectl(self, *args, **options):
        return self.run_tool("kubectl", *args, **options)

    def apply(self, *items):
        """Not as a List, which kubectl validates itself, after a download of all schemas that can time out."""
        self.kubectl("apply", "-f-", input="\n".join(map(json.dumps, items)))

    def as_account(self, namespace, name):
        token = self.kubectl("create", "token", "-n", namespace, name, "--duration=12h").strip()
        return Api(self.url, self.cert, token)

    def kubeconfig_of(self, namespace, name):
        """The path of one with the rights of a service account."""
        if not os.path.exists(path := f"{self.dir}/{namespace}.{name}.kubeconfig"):
            config = self.config(self.url)
            config["users"][0]["user"]["token"] = self.as_account(namespace, name).token
            write(path, config)
        return path

    def refusals(self):
        """The requests of service accounts that RBAC has refused since the last call."""
        with open(self.audit_log, "rb") as log:
            log.seek(self.audited_bytes)
            lines = [line for line in log if line.endswith(b"\n")]
        self.audited_bytes += sum(map(len, lines))
        return {f"{e['user']['username']}: {e['verb']} {e['requestURI']}" for e in map(json.loads, lines)
                if e.get("annotations", {}).get("authorization.k8s.io/decision") == "forbid"}


class Node:
    """A guest with containerd and kubelet. Its name is a loopback address, at which the host reaches it.

    The guest reaches the host's `host_ports` at HOST_IN_GUEST. Its own `spare_port` is forwarded for the test's use,
    and `service_port` on the host leads to SERVICE_PORT.
    """

    def __init__(self, plane, number, images=(), host_ports=()):
        self.name, (port, self.spare_port, self.service_port) = f"127.0.1.{number}", free_ports(3)
        seed = f"{plane.dir}/node{number}"
        write(f"{seed}/settings", f"NAME={self.name}\nPORT={port}\n")
        write(f"{seed}/kubeconfig", plane.config(f"https://{API_IN_GUEST}"))
        image(f"{seed}/busybox.tar", BUSYBOX)
        for path in (plane.cert, *images):
            shutil.copy(path, seed)
        sh(["tar", "-cf", f"{seed}.tar", "-C", seed, "."])
        shutil.rmtree(seed)
        # A guestfwd to a command starts it for each connection. To a socket, it would carry only one.
        targets = {f"{API_IN_GUEST}:443": plane.port, **{f"{HOST_IN_GUEST}:{p}": p for p in host_ports}}
        network = ["user,id=net,restrict=on,ipv6=off",
                   *(f"hostfwd=tcp:{self.name}:{p}-:{p}" for p in (port, self.spare_port)),
                   f"hostfwd=tcp:{self.name}:{self.service_port}-:{SERVICE_PORT}",
                   *(f"guestfwd=tcp:{at}-cmd:socat -lf/dev/null - TCP:127.0.0.1:{p},,nodelay"
                     for at, p in targets.items())]
        self.plane, self.qemu, self.disk = plane, None, f"{seed}.qcow2"
        self.command = (
            ["qemu-system-x86_64", "-accel", "tcg,thread=single,tb-size=256", "-cpu", "qemu64", "-m", "1536",
             "-nographic", "-no-reboot", "-nodefaults", "-serial", "stdio", "-kernel", f"{kernel()}/boot/vmlinux",
             "-initrd", f"{CACHE}/initramfs",
             "-append", "console=ttyS0 quiet loglevel=1 panic=-1 mitigations=off no_timer_check apparmor=0",
             "-drive", f"file={self.disk},format=qcow2,if=virtio,cache=unsafe",
             "-drive", f"file={seed}.tar,format=raw,if=virtio",
             "-netdev", ",".join(network), "-device", "virtio-net-pci,netdev=net,romfile="])
        self.boot()

    def boot(self, keep_disk=False):
        if not keep_disk:
            sh(["qemu-img", "create", "-f", "qcow2", "-F", "raw", "-b", os.path.abspath(f"{CACHE}/node.img"),
                self.disk])
        self.qemu = self.plane.processes[self.name] = subprocess.Popen(
            self.command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
            env={"PATH": os.environ["PATH"], "TMPDIR": self.plane.dir}, preexec_fn=die_with_parent,
            start_new_session=True)  # Linux divides a busy CPU among sessions

    def wait_ready(self):
        self.answer(900)
        wait(f"node {self.name}", lambda: is_ready(self.plane.get(f"/api/v1/nodes/{self.name}")))

    def answer(self, seconds):
        text, end = "", time.monotonic() + seconds
        while not (found := re.search(r"@ exit (\d+)\n", text)):
            readable = select.select([self.qemu.stdout], [], [], max(0, end - time.monotonic()))[0]
            more = os.read(self.qemu.stdout.fileno(), 65536) if readable else b""
            if not more:
                raise Failed(f"node {self.name} is silent or has ended: {text[-2000:]}")
            text += more.decode(errors="replace").replace("\r", "")
        return int(found.group(1)), text[:found.start()]

    def run(self, line, seconds=300):
        """The exit status and output of a shell command. kubelet and containerd log to /var/log."""
        self.qemu.stdin.write(line.encode() + b"\n")
        self.qemu.stdin.flush()
        return self.answer(seconds)
