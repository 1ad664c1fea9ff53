# SPDX-License-Identifier: Apache-2.0
"""Two clusters with one node each on a shared pool, and the commands of docs/kubernetes/kubernetes-dr.md for them."""
import concurrent.futures
import contextlib
import json
import os
import pathlib
import secrets
import signal
import subprocess

from bed_images import ROOT, write
from csi_driver import Pool, write_config
from deployment import SYSTEM, deployed
from postgres_shop import Database, build_image
from scenes import expect
from testbed import HOST_IN_GUEST, free_ports
from wan import Line

PAGE = pathlib.Path(ROOT, "docs/kubernetes/kubernetes-dr.md").read_text()
MANUAL = {" ".join(line.split())
          for line in PAGE.replace("\\\n", "").splitlines()}


class DistantPair(Pool):
    """east and south without a quorum, 80 ms apart."""

    def __init__(self, build, **options):
        super().__init__(build, south="pair", stores=1, **options)
        self.relayed = {site: f"127.0.0.1:{port}" for site, port in zip(self.sites, free_ports(2))}
        self.connect()

    def connect(self):
        self.link = Line(f"{self.build}/tests/process/wan_relay", "--delay-us 40000",
                         [f"{self.relayed[site]}={self.address(site, 0)}" for site in self.sites], None)

    def advertised_address(self, site):
        return self.relayed[site]


class Location:
    """A cluster and its local site."""

    def __init__(self, pool, name, site, plane, nodes):
        self.pool, self.name, self.site, self.plane, self.node = pool, name, site, plane, nodes[0]
        self.db, self.config = Database(self.node), f"{plane.dir}/csi.yaml"
        # The addresses in the chart are valid only inside the guests.
        entry = json.loads(json.dumps(pool.entry(home=site)).replace(HOST_IN_GUEST, "127.0.0.1"))
        write_config(self.config, [entry], cluster=name)

    def fail(self, how):
        """With SIGSTOP the node's pods are still running when it returns; with SIGKILL it reboots."""
        self.node.qemu.send_signal(how)
        self.pool.kill(self.site)
        self.plane.kill()
        if how == signal.SIGKILL:
            self.node.qemu.wait()

    def read(self, name, namespace="shop"):
        return json.loads(self.plane.kubectl("get", "-n", namespace, name, "-ojson", "--ignore-not-found") or "null")


class TwoClusters(contextlib.ExitStack):
    def __init__(self, pool, classes):
        super().__init__()
        self.pool, self.classes, self.locations = pool, classes, {}
        self.kubeconfig, self.placeholders = f"{pool.dir}/kubeconfig", {}

    def start(self):
        pool, key = self.enter_context(self.pool), secrets.token_hex(32)
        images = [build_image(f"{pool.dir}/shop.tar")]
        self.placeholders.update(zip(("alice.pem", "alice.key"), pool.make_admin_cert("alice", "admin")[1:]))

        def deploy(name, site):
            agent = {"enabled": True, "standby": name == "recovery"}
            values = {"storageClasses": self.classes, "agent": agent}
            plane, nodes = self.enter_context(deployed(pool, 1, values, name, site, images))
            plane.kubectl("create", "secret", "generic", "twinshore-app-key", "-n", SYSTEM, f"--from-literal=key={key}")
            return name, Location(pool, name, site, plane, nodes)
        # The threads must outlive the processes that they start.
        threads = self.enter_context(concurrent.futures.ThreadPoolExecutor())
        jobs = [threads.submit(deploy, *pair) for pair in zip(("production", "recovery"), pool.sites)]
        concurrent.futures.wait(jobs)
        self.locations = dict(job.result() for job in jobs)
        planes = [(name, location.plane) for name, location in self.locations.items()]
        write(self.kubeconfig, {
            "clusters": [{"name": n, "cluster": {"server": p.url, "certificate-authority": p.cert}} for n, p in planes],
            "users": [{"name": n, "user": {"token": p.token}} for n, p in planes],
            "contexts": [{"name": n, "context": {"cluster": n, "user": n}} for n, _ in planes]})
        return self.locations.values()

    def app(self, line, status=0, env=None):
        words = [self.placeholders.get(word, word) for word in line.split()]
        for context, config in (("--context", "--config"), ("--from-context", "--from-config")):
            if context in words:
                words += [config, self.locations[words[words.index(context) + 1]].config]
        p = subprocess.run([self.pool.bin("twinshore"), "app", *words, "--json"], capture_output=True, text=True,
                           env={**os.environ, "KUBECONFIG": self.kubeconfig, **(env or {})}, timeout=1800, check=False)
        expect(f"app {line} exits with {status}", p.returncode == status, f"{p.returncode}: {p.stdout} {p.stderr}")
        return json.loads(p.stdout)

    def recipe(self, line, **options):
        expect("the manual has the command", f"twinshore app {line}" in MANUAL, line)
        return self.app(line, **options)
