#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""app_bed.py BUILD: two control planes without nodes, for trying `twinshore app`. It runs until it is interrupted.

The chart is installed in both clusters. Its pods cannot run, so the CSI controllers and the agents are processes on
this machine, with the chart's service accounts. Pool "main" is a synchronous pair, east and west, with a witness.
Pool "far" has no quorum and ships snapshots from its own east to south. Cluster "a" is at east.
"""
import contextlib
import json
import os
import secrets
import signal
import subprocess
import sys

from bed_images import CLUSTER, ROOT, install, write
from cluster import Failed, die_with_parent, find_bin, wait_for
from csi_driver import Controller, Pool
from deployment import SYSTEM, claim, secret
from scenes import expect
from stand_in import VOLUMES, StandIn, claim_path, snapshot_definitions
from testbed import ControlPlane

HOMES = {"a": {"main": "east", "far": "east"}, "b": {"main": "west", "far": "south"}}


def item(api_version, kind, name, meta=None, **fields):
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name, **(meta or {})}, **fields}


def until(what, condition):
    """A missing object or a failed kubectl counts as false."""
    def check():
        with contextlib.suppress(OSError, Failed):
            return condition()
    return wait_for(what, 300, check)


class Side(ControlPlane):
    """One cluster."""

    def __init__(self, bed, name):
        super().__init__()
        self.bed, self.name, self.csi = bed, name, None

    def deploy(self):
        homes = HOMES[self.name]
        classes = {"twinshore-sync": {"replication": "sync", "pool": "main", "primary": homes["main"]},
                   "single": {"replication": "none", "pool": "main"},
                   "streamed": {"replication": "async", "pool": "far"},
                   "shipped": {"replication": "async", "pool": "far", "mode": "snapshot", "every": "5s"}}
        self.install({p: p.entry(home=homes[p.name]) for p in self.bed.pools.values()}, classes)

    def install(self, pools, classes):
        """`pools` maps each Pool to its entry in the driver's configuration."""
        certificates = [{**secret(pool, f"csi-{kind}"), "metadata": {"name": f"{pool.name}-{kind}"}}
                        for pool in pools for kind in ("admin", "nbd")]
        self.create(SYSTEM, *snapshot_definitions(), *certificates,
                    item("v1", "Secret", "twinshore-app-key", stringData={"key": self.bed.key}))
        values = {"cluster": self.name, "snapshots": {"enabled": True}, **self.bed.values,
                  "agent": {"enabled": True, "standby": self.name in self.bed.standbys},
                  "storageClasses": {name: {"parameters": parameters} for name, parameters in classes.items()},
                  "pools": [{"name": p.name, "adminSecret": f"{p.name}-admin", "nbdSecret": f"{p.name}-nbd",
                             "sites": entry["sites"]} for p, entry in pools.items()]}
        self.run_tool("helm", "install", SYSTEM, f"{ROOT}/tools/deploy/chart", "-n", SYSTEM,
                      "-f", write(f"{self.dir}/values.json", values))
        self.csi = self.bed.enter_context(Controller(self.bed.build, *pools.values(), cluster=self.name))
        self.bed.enter_context(StandIn(self, self.as_account(SYSTEM, f"{SYSTEM}-controller"), self.csi))

    def create(self, namespace, *items):
        document = {"apiVersion": "v1", "kind": "List", "items": [item("v1", "Namespace", namespace), *items]}
        self.kubectl("apply", "--server-side", "--force-conflicts", "--validate=false", "-n", namespace, "-f-",
                     input=json.dumps(document))

    def provision(self, namespace, name="data", storage_class="twinshore-sync"):
        """Create a claim, and return its GROUP/VOLUME."""
        self.create(namespace, claim(name, "4Mi", storageClassName=storage_class))
        return self.handle(namespace, name)

    def handle(self, namespace, name="data"):
        until(f"claim {name} is bound", lambda: self.get(claim_path(namespace, name))["status"]["phase"] == "Bound")
        return self.volume(namespace, name)["spec"]["csi"]["volumeHandle"]

    def volume(self, namespace, name="data"):
        return self.get(f"{VOLUMES}/{self.get(claim_path(namespace, name))['spec']['volumeName']}")

    def read(self, namespace, name):
        """An object such as "secret/db", or None."""
        return json.loads(self.kubectl("get", "-n", namespace, name, "-ojson", "--ignore-not-found") or "null")

    def account_config(self, namespace, account):
        config = self.config(self.url)
        config["users"][0]["user"]["token"] = self.as_account(namespace, account).token
        return write(f"{self.dir}/kubeconfig-{account}", config)

    def command(self, verb, *args):
        no_pods = ["--no-wait"] if verb in ("failover", "relocate", "restore", "drill", "undelete") else []
        return [self.bed.twinshore, "app", verb, "--kubeconfig", self.bed.kubeconfig, "--context", self.name, "--json",
                "--timeout=3m", *no_pods, *args]

    def app(self, *args, status=0):
        p = subprocess.run(self.command(*args), capture_output=True, text=True, timeout=900, check=False)
        expect(f"app {' '.join(args)} in {self.name} exits with {status}", p.returncode == status,
               f"{p.returncode}: {p.stdout} {p.stderr}")
        return json.loads(p.stdout)

    def refuses(self, code, cause, *args, status=1):
        error = self.app(*args, status=status)["error"]
        expect(f"the error is {code}: {cause}", error["code"] == code and cause in error["message"], error)

    def status(self, namespace):
        return self.app("status", namespace)["applications"][0]

    def interrupt(self, step, *args):
        """Kill a command when it announces that step. False if it has fewer."""
        with subprocess.Popen(self.command(*args, "--progress"), stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                              text=True, env={**os.environ, "TMPDIR": self.dir}) as p:
            for number, _ in enumerate(line for line in p.stderr if line[1:3] == ": "):
                if number == step:
                    p.kill()
                    return True
            expect(f"app {' '.join(args)} succeeds", p.wait() == 0, p.stdout.read())
            return False

    def agent(self, *options):
        return self.service("agent", "agent", *options)

    @contextlib.contextmanager
    def service(self, component, *words):
        """Run `twinshore app` with the service account of one of the chart's Deployments."""
        command = [self.bed.twinshore, "app", *words, "--config", f"{self.csi.dir}/csi.yaml",
                   "--kubeconfig", self.account_config(SYSTEM, f"{SYSTEM}-{component}")]
        with open(f"{self.dir}/{component}.log", "ab") as log, \
                subprocess.Popen(command, stdout=log, stderr=log, preexec_fn=die_with_parent) as p:
            try:
                yield p
            finally:
                p.terminate()


class Bed(contextlib.ExitStack):
    names, values = tuple(HOMES), {}  # of the clusters; further values of the chart

    def __init__(self, build, standbys=("b",)):
        super().__init__()
        install(CLUSTER)
        self.build, self.key, self.standbys = os.path.abspath(build), secrets.token_hex(32), standbys
        self.pools = self.make_pools()
        self.twinshore = find_bin(self.build, "twinshore")
        self.a, self.b = sides = [Side(self, name) for name in self.names]
        self.kubeconfig = write(f"{self.a.dir}/both", {
            "apiVersion": "v1", "kind": "Config", "current-context": self.a.name,
            "clusters": [{"name": s.name, "cluster": {"server": s.url, "certificate-authority": s.cert}}
                         for s in sides],
            "users": [{"name": s.name, "user": {"token": s.token}} for s in sides],
            "contexts": [{"name": s.name, "context": {"cluster": s.name, "user": s.name}} for s in sides]})

    def make_pool(self, name, **options):
        return Pool(self.build, name, "127.0.0.1", nbd_tls=True, base="/dev/shm", stores=1, **options)

    def make_pools(self):
        return {"main": self.make_pool("main", size="512MiB"),
                "far": self.make_pool("far", south="pair", size="128MiB")}

    def deploy(self, side):
        side.deploy()

    def start(self):
        for pool in self.pools.values():
            self.enter_context(pool).make_admin_cert("root", "admin")
        for side in (self.a, self.b):
            self.deploy(self.enter_context(side))

    def as_admin(self, pool):
        """The options for a forced failover or the restore of a backup."""
        return [f"--admin-{option}={self.pools[pool].path('pki', file)}"
                for option, file in (("cert", "root.pem"), ("key", "root.key"))]


def serve(build):
    with Bed(build, standbys=HOMES) as bed:
        bed.start()
        print(f"export KUBECONFIG={bed.kubeconfig} PATH={os.path.dirname(bed.twinshore)}:"
              f"{os.path.dirname(bed.a.processes['etcd'].args[0])}:$PATH")
        print("Contexts: a, b. StorageClasses: twinshore-sync, streamed, shipped, single.")
        print("No pod can run, so pass --no-wait.")
        for side in (bed.a, bed.b):
            print(f"cluster {side.name}: API server pid {side.processes['kube-apiserver'].pid}, "
                  f"agent pid {bed.enter_context(side.agent()).pid}, log {side.dir}/agent.log")
        for name, pool in bed.pools.items():
            print(f"pool {name}: admin role with", *bed.as_admin(name))
            for site in pool.sites:
                print(f"  {site}: pid {pool.procs[site].pid}, --admin {pool.path(site, 'admin')}, "
                      f"{pool.uri(site, 'GROUP/VOLUME')}, restart with", *pool.procs[site].args, flush=True)
        signal.signal(signal.SIGTERM, signal.default_int_handler)
        with contextlib.suppress(KeyboardInterrupt):
            signal.pause()


if __name__ == "__main__":
    serve(sys.argv[1])
