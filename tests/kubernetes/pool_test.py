#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""pool_test.py BUILD [selector|members]: a pool in the cluster through drains, losses and changes of its nodes.

The API server, the controller manager, the scheduler, Helm and kubectl are real. Two cores cannot carry three guests,
so the pods are processes of this machine (host_kubelet.py), and the sidecars are replaced by stand_in.py.
cluster_test.py has a real kubelet, containerd and nbd.
"""
import base64
import contextlib
import json
import os
import pwd
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import threading
import time

from bed_images import CLUSTER, ROOT, install, tool, write
from cluster import Failed, die_with_parent, unwind_on_sigterm
from csi_client import Client
from deployment import IMAGE, SYSTEM, claim
from host_kubelet import Kubelets, private_mounts
from machine import Skipped, outcome, sh
from postgres_shop import PROGRAMS
from scenes import expect, play
from stand_in import StandIn
from testbed import ControlPlane, is_ready, wait

STORAGE, ZONE = {"example.com/storage": "true"}, "topology.kubernetes.io/zone"
OURS = f"/api/v1/namespaces/{SYSTEM}"
SMALL = {"storeSize": "512MiB",
         "config": {"memory": "64MiB", "timers": {"hold_down": "100ms", "peer_drop": "4s", "lease": "5s"}}}
SECTORS = {"block-size": "512"}  # for ext4 on a FUSE file
SERVER = """[ -e $PGDATA ] || { rm -rf $PGDATA.new; initdb -kU postgres --no-locale --wal-segsize=1 -D $PGDATA.new
    echo 'host all all 127.0.0.0/8 trust' >> $PGDATA.new/pg_hba.conf; mv $PGDATA.new $PGDATA; sync -f /data; }
rm -f $PGDATA/postmaster.pid
exec postgres -h $POD_IP -p 15432 -k /dev/shm -c shared_buffers=4MB -c max_wal_size=8MB -c min_wal_size=2MB"""


def database(storage_class):
    labels = {"app": "db"}
    return {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "db"}, "spec": {
        "selector": {"matchLabels": labels},
        "volumeClaimTemplates": [claim("data", "128Mi", storageClassName=storage_class)],
        "template": {"metadata": {"labels": labels}, "spec": {
            "securityContext": {"runAsUser": pwd.getpwnam("postgres").pw_uid}, "automountServiceAccountToken": False,
            "containers": [{"name": "postgres", "image": "postgres",
                            "command": ["sh", "-ec", f"PATH={PROGRAMS}:$PATH\n{SERVER}"],
                            "env": [{"name": "PGDATA", "value": "/data/pg"},
                                    {"name": "POD_IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}}],
                            "volumeMounts": [{"name": "data", "mountPath": "/data"}]}]}}}}


class Scenes(contextlib.ExitStack):
    def __init__(self, plane, kubelets):
        super().__init__()
        self.plane, self.kubelets, self.nodes = plane, kubelets, kubelets.nodes
        self.committed, self.stopping, self.sidecars = set(), threading.Event(), None
        plane.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": SYSTEM}})

    def helm_install(self, values, source=ROOT):
        self.plane.run_tool("helm", "install", SYSTEM, f"{source}/tools/deploy/chart", "-n", SYSTEM,
                            "-f", write(f"{self.plane.dir}/values.json", {"image": IMAGE, **values}))

    def helm_upgrade(self, *options):
        self.plane.run_tool("helm", "upgrade", SYSTEM, f"{ROOT}/tools/deploy/chart", "-n", SYSTEM, *options)

    def upgrade_is_refused(self, reason, *options):
        try:
            self.helm_upgrade(*options)
        except Failed as e:
            return expect("Helm gives the reason", reason in str(e), e)
        raise Failed(f"the upgrade with {options} succeeds")

    def start_database(self, storage_class):
        self.wait_sites(3)
        self.sidecars = self.enter_context(StandIn(self.plane, self.plane.as_account(SYSTEM, f"{SYSTEM}-controller"),
                                                   Client(f"unix://{self.kubelets.controller}"),
                                                   self.kubelets.sidecars))
        self.plane.apply(database(storage_class))
        wait("the database", lambda: self.sql("create table if not exists t (n int primary key)") is not None, 300)
        threading.Thread(target=self.insert_rows, daemon=True).start()
        self.callback(self.stopping.set)
        self.keeps_every_row()

    def sql(self, query):
        """Its output, or None if it fails."""
        with contextlib.suppress(OSError, subprocess.TimeoutExpired):
            p = subprocess.run([PROGRAMS / "psql", "-XAtqU", "postgres", "-p15432", "-c", query,
                                "-h", self.kubelets.pod("db-0").node.address],
                               capture_output=True, text=True, timeout=60, check=False)
            return p.stdout if p.returncode == 0 else None
        return None

    def insert_rows(self):
        n = 0
        while not self.stopping.wait(0.2):
            n += 1
            if self.sql(f"insert into t values ({n})") is not None:
                self.committed.add(n)

    def keeps_every_row(self):
        count = len(self.committed)
        wait("further commits", lambda: len(self.committed) >= count + 5, 300)
        committed = set(self.committed)
        stored = set(map(int, wait("the rows", lambda: self.sql("select n from t"), 120).split()))
        expect("no committed row is lost", committed <= stored, sorted(committed - stored))
        expect("the database has not crashed", self.kubelets.pod("db-0").starts == 1)
        return f"{len(committed)} rows"

    def site_pods(self):
        return self.plane.items(f"{OURS}/pods?labelSelector=twinshore/pool")

    def wait_sites(self, count):
        wait(f"{count} ready sites", lambda: [is_ready(p) for p in self.site_pods()] == [True] * count, 300)

    def event(self, reason, text="", kind=None):
        def find():
            return next((e for e in self.plane.items(f"/api/v1/events?fieldSelector=reason%3D{reason}")
                         if text in e["message"] and kind in (None, e["involvedObject"]["kind"])), None)
        return wait(f"an event {reason} {text}", find, 180)

    def cluster(self):
        def ask():
            for pod in list(self.kubelets.pods.values()):
                if pod.is_wanted() and (pod.component or "").startswith("site-"):
                    p = pod.execute("twinshore", "--json", "status", "--cluster")
                    if p.returncode == 0 and json.loads(p.stdout)["confirmed"]:
                        return json.loads(p.stdout)
            return None
        return wait("the state of the cluster", ask, 120)

    def node_of(self, site):
        return next(pod.node for pod in list(self.kubelets.pods.values()) if pod.component == f"site-{site}")

    def copies(self, without=None):
        """The database's group and the nodes of its primary and its peer, once both are in sync."""
        def check():
            g, = self.cluster()["groups"]
            nodes = [self.node_of(g[role]) for role in ("primary", "peer") if g[role]]
            return g["in_sync"] == 2 and not g["move"] and without not in nodes and (g["name"], *nodes)
        return wait("two copies", check, 300)

    def wait_refusal(self, node, cause):
        wait(cause, lambda: cause in self.kubelets.pod("site-", node).log_path.read_text(), 120)

    def drain(self, node):
        process = subprocess.Popen([tool("kubectl"), f"--kubeconfig={self.plane.kubeconfig}", "drain",
                                    "--ignore-daemonsets", node.name], env={"HOME": self.plane.dir}, text=True,
                                   stdout=subprocess.PIPE, stderr=subprocess.STDOUT, preexec_fn=die_with_parent)
        self.callback(process.kill)
        return process

    def finish(self, drain):
        output = drain.communicate(timeout=300)[0]
        expect("the drain succeeds", drain.returncode == 0, output[-1500:])

    def each_node_is_drained_in_turn(self):
        """The next drain begins as soon as a node is uncordoned, while its site is still behind."""
        for node in list(self.nodes.values()):
            self.finish(self.drain(node))
            rows = self.keeps_every_row()
            expect("the site stays away from the cordoned node",
                   node.name not in [pod["spec"].get("nodeName") for pod in self.site_pods()])
            self.plane.kubectl("uncordon", node.name)
        self.wait_sites(3)
        return rows

    def of_two_drains_one_waits_and_names_the_group(self):
        group, *nodes = self.copies()
        drains = {node: self.drain(node) for node in nodes}
        first = wait("one drain", lambda: next((n for n in nodes if drains[n].poll() is not None), None), 300)
        self.finish(drains.pop(first))
        (second, waiting), = drains.items()
        blocked = f"{self.kubelets.pod('site-', second).component[len('site-'):]}: group {group}"
        self.event("DrainBlocked", blocked, "Node")
        self.event("DrainBlocked", "it is waiting for", "Node")
        expect("kubectl shows the reason", blocked in self.plane.kubectl("describe", "node", second.name))
        self.keeps_every_row()
        expect("the other drain waits", waiting.poll() is None)
        self.plane.kubectl("uncordon", first.name)
        self.finish(waiting)
        self.keeps_every_row()
        self.plane.kubectl("uncordon", second.name)
        self.wait_sites(3)

    def a_missing_disk_is_not_replaced(self):
        _, _, node = self.copies()
        pod = self.kubelets.pod("site-", node)
        data, = (node.root / "var/lib/twinshore").iterdir()
        data.rename(node.root / "unmounted")
        self.plane.request("DELETE", pod.path)
        self.wait_refusal(node, "its store is missing")
        expect("nothing is created", not list(data.iterdir()))
        (node.root / "unmounted").replace(data)
        self.wait_sites(3)
        self.keeps_every_row()


class Selector(Scenes):
    unlabelled = None

    def secret(self, name):
        data = self.plane.get(f"{OURS}/secrets/{SYSTEM}-{name}")["data"]
        return {key: write(f"{self.plane.dir}/{name}/{key}", base64.b64decode(value).decode())
                for key, value in data.items()}

    def three_labelled_nodes_form_a_pool(self):
        for i in 1, 2, 3:
            self.kubelets.add(f"node-{i}.example.com", {ZONE: f"Zone_{i}", **(STORAGE if i < 3 else {})})
        zonal = {"parameters": {"rebuild-after": "60s", **SECTORS}, "volumeBindingMode": "WaitForFirstConsumer"}
        self.helm_install({"sites": {"nodeSelector": STORAGE, **SMALL}, "topology": {"enabled": True},
                           "storageClasses": {"zonal": zonal}, "nodeFailover": {"enabled": True}})
        self.event("WaitingForNodes", "has 2")
        self.nodes["node-3.example.com"].label(STORAGE)
        self.start_database("zonal")
        expect("the primary is in the pod's zone", self.copies()[1] is self.kubelets.pod("db-0").node)

        def administers_the_pool():
            p = self.kubelets.pod("operator").execute("twinshore", "--json", "df")
            return p.returncode == 0 and len(json.loads(p.stdout)["sites"]) == 3
        wait("a command in the operator's pod reaches every site", administers_the_pool, 120)

    def harmful_values_do_not_reach_the_sites(self):
        for key in "cluster", "sites.pool":
            self.upgrade_is_refused(f"cannot change {key}", "--reuse-values", f"--set={key}=other")
        self.helm_upgrade("--reuse-values", "--set=sites.config.memroy=1GiB")
        self.event("InvalidConfig", "memroy: unknown key")
        configs = [item["data"].get("config.yaml", "") for item in self.plane.items(f"{OURS}/configmaps")]
        expect("the sites keep their files", any(configs) and "memroy" not in "".join(configs), configs)
        self.helm_upgrade("-f", f"{self.plane.dir}/values.json")

    def a_certificate_is_renewed(self):
        pod = self.kubelets.pod("site-")
        files, ca, admin = self.secret(pod.component), self.secret("ca"), self.secret("pool-admin")
        x509 = ["openssl", "x509", "-copy_extensions", "copyall"]
        request = sh([*x509, "-x509toreq", "-in", files["tls.crt"], "-key", files["tls.key"]])
        expiring = sh([*x509, "-req", "-CA", ca["tls.crt"], "-CAkey", ca["tls.key"], "-days", "20"], input=request)
        self.plane.patch(f"{OURS}/secrets/{SYSTEM}-{pod.component}", stringData={"tls.crt": expiring})

        def renewed():
            with open(self.secret(pod.component)["tls.crt"], encoding="ascii") as f:
                return (text := f.read()) != expiring and ssl.PEM_cert_to_DER_cert(text)
        certificate = wait("a new certificate", renewed, 120)
        context = ssl.create_default_context(cafile=admin["ca.crt"])
        context.load_cert_chain(admin["tls.crt"], admin["tls.key"])

        def served():
            with context.wrap_socket(socket.create_connection((pod.node.address, 7782), 10),
                                     server_hostname=pod.node.address) as s:
                return s.getpeercert(True)
        wait("the site presents it", lambda: served() == certificate, 120)
        expect("without a restart", pod.is_wanted() and pod.starts == 1)

    def a_lost_node_is_survived_and_its_copy_rebuilt(self):
        """The node has both the database and the primary. Kubernetes learns only that it is not Ready."""
        group, lost, peer = self.copies()
        if self.kubelets.pod("db-0").node is not lost:
            there = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [lost.name]}]}
            affinity = {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 100, "preference": there}]}
            self.plane.patch("/apis/apps/v1/namespaces/default/statefulsets/db",
                             spec={"template": {"spec": {"affinity": {"nodeAffinity": affinity}}}})
            wait("the database moves", lambda: self.kubelets.pod("db-0").node is lost, 180)
        self.keeps_every_row()
        self.plane.request("DELETE", "/api/v1/namespaces/default/events")
        lost.lose()
        lost.heartbeat()
        self.event("NodeFailover", lost.name, "Pod")
        self.keeps_every_row()
        self.event("VolumeDegraded", group, "PersistentVolumeClaim")
        expect("kubectl shows it on the claim", "VolumeDegraded" in self.plane.kubectl("describe", "pvc", "data-db-0"))
        expect("the remaining copy serves", self.copies(without=lost)[1] is peer)
        self.event("VolumeRecovered", group)
        return self.keeps_every_row()

    def loop_device(self, content=b""):
        path = self.kubelets.dir / f"disk{time.monotonic_ns()}"
        with open(path, "wb") as f:
            f.write(content)
            f.truncate(512 << 20)
        device = sh(["losetup", "--find", "--show", str(path)]).strip()
        self.callback(sh, ["losetup", "--detach", device])  # takes effect when its last user has ended
        return device

    def wait_members(self, *nodes):
        def check():
            sites = self.cluster()["sites"]
            return all(s["state"] == "up" for s in sites) and {self.node_of(s["name"]) for s in sites} == set(nodes)
        wait(f"the sites are on {[node.name for node in nodes]}", check, 300)
        self.wait_sites(len(nodes))

    def refuses(self, node, devices, cause):
        self.plane.patch(node.path, metadata={"annotations": {"twinshore/devices": devices}})
        self.event("NodeRejected", cause)

    def a_deleted_node_is_replaced_by_one_with_devices(self):
        lost = next(node for node in self.nodes.values() if node.lost)
        self.plane.kubectl("delete", f"node/{lost.name}", f"csinode/{lost.name}")
        self.event("SiteRemoved")
        used, *blank = self.loop_device(b"someone's data"), self.loop_device(), self.loop_device()
        node = self.kubelets.add("node-4", {ZONE: "four", **STORAGE}, {"twinshore/devices": "/etc/passwd"})
        self.event("InvalidDevices")
        self.refuses(node, "/dev/disk/by-id/twinshore-absent", "no such block device")
        self.refuses(node, used, "it contains other data")
        with open(used, "rb") as f:
            expect("the used device is untouched", f.read(14) == b"someone's data")
        self.plane.patch(node.path, metadata={"annotations": {"twinshore/devices": ", ".join(blank)}})
        self.wait_members(*(n for n in self.nodes.values() if not n.lost))
        status = json.loads(self.kubelets.pod("site-", node).execute("twinshore", "--json", "status").stdout)
        expect("both devices are stores", [store["path"] for store in status["stores"]] == blank, status)
        expect("no file is", not list(node.root.glob("var/lib/twinshore/*/store")))
        wait("the new site votes", lambda: len(json.loads(self.kubelets.pod("site-", node).execute(
            "twinshore", "--json", "status").stdout)["quorum"]["members"]) == 3, 120)
        self.keeps_every_row()

    def an_unlabelled_node_is_drained_and_removed(self):
        leaving = self.unlabelled = next(node for node in self.copies()[1:] if node.name != "node-4")
        leaving.label(dict.fromkeys(STORAGE))
        self.event("RemovalBlocked", "label another node")
        self.copies(without=leaving)
        site = self.kubelets.pod("site-", leaving).component[len("site-"):]
        for labels, mode in (STORAGE, "normal"), (dict.fromkeys(STORAGE), "drain"):
            leaving.label(labels)
            wait(f"the mode follows the label to {mode}", lambda mode=mode: any(
                (s["name"], s["mode"]) == (site, mode) for s in self.cluster()["sites"]), 120)
        self.kubelets.add("node-5", {ZONE: "five", **STORAGE})
        self.wait_members(*(n for n in self.nodes.values() if not n.lost and n is not leaving))
        self.keeps_every_row()

    def no_store_is_created_on_the_root_filesystem(self):
        """The nodes' directories are all on one filesystem, which stands for their root."""
        self.helm_upgrade("--reuse-values", "--set=sites.requireDisk=true")
        wait("the operator has the new values", lambda: all(len(
            s["spec"]["template"]["spec"]["containers"][0]["command"]) == 4
            for s in self.plane.items(f"/apis/apps/v1/namespaces/{SYSTEM}/statefulsets")), 120)
        node = self.kubelets.add("node-7", STORAGE)
        self.event("NodeRejected", "on the node's root filesystem")
        expect("nothing is created", not list(node.root.glob("var/lib/twinshore/*/*")))
        node.label(dict.fromkeys(STORAGE))
        self.wait_sites(3)

    def a_fourth_site_joins_and_can_be_drained(self):
        node = self.kubelets.add("node-6", {ZONE: "six", **STORAGE})
        self.wait_members(*(n for n in self.nodes.values() if not n.lost and n is not self.unlabelled))
        self.finish(self.drain(node))
        self.plane.kubectl("uncordon", node.name)
        self.wait_sites(4)

    def a_former_store_is_not_reused(self):
        node = self.nodes["node-4"]
        node.label(dict.fromkeys(STORAGE))
        self.event("SiteRemoved", "on node-4")
        wait("its pod ends", lambda: node.name not in [pod["spec"].get("nodeName") for pod in self.site_pods()], 120)
        node.label(STORAGE)
        self.event("NodeRejected", "store of another site")
        node.label(dict.fromkeys(STORAGE))
        self.wait_sites(3)
        self.keeps_every_row()

    def a_reinstallation_finds_the_data(self):
        self.plane.kubectl("scale", "statefulset/db", "--replicas=0")
        wait("the volume is detached", lambda: not self.plane.items("/apis/storage.k8s.io/v1/volumeattachments"), 180)
        values = json.loads(self.plane.run_tool("helm", "get", "values", SYSTEM, "-n", SYSTEM, "-ojson"))
        self.plane.run_tool("helm", "uninstall", SYSTEM, "-n", SYSTEM)
        wait("all pods end", lambda: not self.plane.items(f"{OURS}/pods"), 180)
        self.helm_install(values)
        self.wait_sites(3)
        self.sidecars.api = self.plane.as_account(SYSTEM, f"{SYSTEM}-controller")
        self.plane.kubectl("scale", "statefulset/db", "--replicas=1")
        return self.keeps_every_row()

    def scenes(self):
        return (self.three_labelled_nodes_form_a_pool, self.harmful_values_do_not_reach_the_sites,
                self.a_certificate_is_renewed, self.each_node_is_drained_in_turn,
                self.of_two_drains_one_waits_and_names_the_group, self.a_missing_disk_is_not_replaced,
                self.a_lost_node_is_survived_and_its_copy_rebuilt, self.a_deleted_node_is_replaced_by_one_with_devices,
                self.an_unlabelled_node_is_drained_and_removed, self.a_fourth_site_joins_and_can_be_drained,
                self.a_former_store_is_not_reused,
                self.no_store_is_created_on_the_root_filesystem, self.a_reinstallation_finds_the_data)


class Members(Scenes):
    def listed_members_form_a_pool(self):
        pki, ctl = f"{self.plane.dir}/pki", str(self.kubelets.programs / "twinshore")
        members = [{"name": name, "node": name, "address": self.kubelets.add(name, {}).address, "secret": name,
                    "witness": name == "witness"} for name in ("east", "west", "witness")]
        sh([ctl, "pki", "init", pki])
        for kind, name, *more in (("admin", "twinshore-admin", "--role", "operator"), ("client", "twinshore-nbd"),
                                  *(("site", m["name"], m["address"]) for m in members)):
            sh([ctl, "pki", kind, pki, name, *more])
            self.plane.kubectl("-n", SYSTEM, "create", "secret", "generic", name, f"--from-file=ca.crt={pki}/ca.pem",
                               f"--from-file=tls.crt={pki}/{name}.pem", f"--from-file=tls.key={pki}/{name}.key")
        self.helm_install({"cluster": "test", "sites": {"members": members, **SMALL},
                           "storageClasses": {"twinshore-sync": {"parameters": SECTORS}}})
        self.start_database("twinshore-sync")

    def a_resyncing_site_is_unready(self):
        _, primary, peer = self.copies()
        east = self.kubelets.pod("site-", primary)
        self.finish(self.drain(peer))
        self.keeps_every_row()
        east.send(signal.SIGSTOP)  # the returning site cannot catch up
        self.plane.kubectl("uncordon", peer.name)
        wait("the reason", lambda: "not in sync for" in self.kubelets.pod("site-", peer).probe_output, 120)
        east.send(signal.SIGCONT)
        self.wait_sites(3)
        self.keeps_every_row()

    def the_quorum_keeps_its_majority(self):
        witness, east = self.nodes["witness"], self.nodes["east"]
        self.finish(self.drain(east))
        waiting = self.drain(witness)
        self.event("DrainBlocked", "witness: the quorum would lose its majority; it is waiting for east")
        expect("the drain waits", waiting.poll() is None)
        self.plane.kubectl("uncordon", east.name)
        self.finish(waiting)
        self.plane.kubectl("uncordon", witness.name)
        self.wait_sites(3)

    def the_pool_is_not_exchanged_for_an_empty_one(self):
        self.upgrade_is_refused("cannot convert", "--set=sites.nodeSelector.a=b")

    def scenes(self):
        return (self.listed_members_form_a_pool, self.each_node_is_drained_in_turn, self.a_resyncing_site_is_unready,
                self.the_quorum_keeps_its_majority, self.a_missing_disk_is_not_replaced,
                self.the_pool_is_not_exchanged_for_an_empty_one)


def prepare():
    if not (PROGRAMS and shutil.which("nbdfuse") and all(map(os.path.exists, ("/dev/fuse", "/dev/loop-control")))
            and private_mounts()):
        raise Skipped("it needs root, PostgreSQL, nbdfuse, FUSE and loop devices")
    install(CLUSTER)


def run(arguments):
    prepare()
    unwind_on_sigterm()
    parts, passed = {"selector": Selector, "members": Members}, 0
    for name in arguments[1:] or parts:
        with ControlPlane() as plane, Kubelets(plane, os.path.abspath(arguments[0])) as kubelets, \
                parts[name](plane, kubelets) as s:
            play([(scene.__name__, scene) for scene in s.scenes()])
            passed += len(s.scenes())
    return passed


if __name__ == "__main__":
    sys.exit(outcome(run, sys.argv[1:]))
