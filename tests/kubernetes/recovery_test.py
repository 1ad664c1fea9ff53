#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""recovery_test.py BUILD [metro|distant]: PostgreSQL moves between two clusters with real kubelets.

The scenes follow the recipes of docs/kubernetes/kubernetes-dr.md. TS_TIMING=1 enforces the limits on the recovery time.
"""
import base64
import json
import os
import pathlib
import shlex
import signal
import subprocess
import sys
import tarfile
import time

from bed_images import ROOT, prepare, write
from cluster_test import play_all
from csi_driver import Pool
from deployment import claim
from machine import outcome, sh
from postgres_shop import IMAGE, PASSWORD, Load, edition, install
from s3_server import Minio
from scenes import expect, expect_timing
from stand_in import VOLUMES
from testbed import HOST_IN_GUEST, is_ready, wait
from two_clusters import DistantPair, TwoClusters

AS_ADMIN = "--admin-cert alice.pem --admin-key alice.key"
INSERT = "insert into orders default values"


class Scenes:
    def __init__(self, bed):
        self.bed, self.pool, self.group, self.load = bed, bed.pool, None, None
        self.a, self.b = bed.start()
        self.storage_class, = bed.classes

    def status(self):
        return self.bed.recipe("status shop --context recovery")["applications"][0]

    def edit(self, location, name):
        """Change two objects, and wait for the agent to capture them."""
        for item in edition(name):
            before = self.status()["captured"]
            wait("a later second", lambda: time.strftime("%FT%TZ", time.gmtime()) > before)
            location.plane.apply(item)
            wait("the agent's capture", lambda: self.status()["captured"] != before)

    def wait_database(self, location):
        wait(f"the database in {location.name}", lambda: location.db.accepts("select"), 1200)

    def expect_running(self, location, name, orders):
        self.wait_database(location)
        missing = set(orders) - set(location.db.orders())
        expect("every committed row is there", orders and not missing, missing)
        found = location.db.sql("show cluster_name") + [location.read("catalog/main")["spec"]["edition"]]
        expect("the ConfigMap and the custom resource are current", found == [name, name], found)
        expect("the Secret is intact",
               base64.b64decode(location.read("secret/db")["data"]["PASSWORD"]) == PASSWORD.encode())
        expect("the Service is headless", location.read("service/db")["spec"]["clusterIP"] == "None")
        expect("the local site is the primary", self.status()["site"] == location.site)

    def wait_stopped(self, location):
        wait(f"{location.name} has stopped", lambda: not location.plane.items("/api/v1/namespaces/shop/pods"))

    def postgres_is_protected(self):
        install(self.a.plane, self.storage_class)
        self.wait_database(self.a)
        self.a.db.sql("create table orders (n serial primary key); create table hooks (phase text)")
        self.bed.recipe("protect shop --context production")
        self.group = self.status()["group"]
        self.edit(self.a, "second")
        self.load = Load(self.a.db)

    def the_application_moves_back(self):
        self.wait_stopped(self.a)
        self.b.plane.apply(*edition("fourth"))
        load = Load(self.b.db)
        self.bed.recipe("relocate shop --from-context recovery --context production")
        self.expect_running(self.a, "fourth", load.stop())
        self.wait_stopped(self.b)


class Metro(Scenes):
    def both_sites_are_active(self):
        self.b.plane.kubectl("create", "namespace", "blog")
        self.b.plane.apply({**claim("data"), "metadata": {"name": "data", "namespace": "blog"}})
        wait("the claim", lambda: self.b.read("pvc/data", "blog")["status"]["phase"] == "Bound")
        self.bed.recipe("protect blog --context recovery")
        found = {(a["namespace"], a["cluster"], a["site"])
                 for a in self.bed.app("status --context production")["applications"]}
        expect("each has its own primary",
               found == {("shop", "production", "east"), ("blog", "recovery", "west")}, found)

    def a_failover_keeps_every_commit(self):
        self.load.advance()
        self.pool.wait_in_sync(self.group)
        begun = time.monotonic()
        self.a.fail(signal.SIGSTOP)
        result = self.bed.recipe("failover shop --context recovery")
        expect("no loss is stated", result["loss"]["possible"] is False, result)
        self.expect_running(self.b, "second", self.load.acknowledged())
        seconds = time.monotonic() - begun
        expect_timing("the recovery is fast", seconds < 300 and result["applied_seconds"] <= 10, (seconds, result))
        return f"objects applied in {result['applied_seconds']:.1f} s, rows verified after {seconds:.0f} s"

    def the_lost_cluster_returns_and_cannot_write(self):
        """The node is back before its control plane, so only the storage can stop its database."""
        orders = self.b.db.orders()
        self.pool.start("east")
        self.a.node.qemu.send_signal(signal.SIGCONT)
        wait("the old session fails", lambda: self.load.process.poll() is not None)
        expect("it has committed nothing more", set(self.load.stop()) <= set(orders) and not self.a.db.accepts(INSERT))
        self.a.plane.boot()
        self.pool.wait_in_sync(self.group, "west")
        expect("the live data is unchanged", self.b.db.orders() == orders)

    def cleaning_up_the_other_cluster_deletes_no_data(self):
        volume = self.b.read("pvc/data-db-0")["spec"]["volumeName"]
        self.b.plane.patch(f"{VOLUMES}/{volume}", spec={"persistentVolumeReclaimPolicy": "Delete"})
        self.b.plane.kubectl("delete", "namespace", "shop")
        self.b.plane.kubectl("delete", "pv", volume, "--ignore-not-found")
        self.a.db.sql(INSERT)

    def a_warm_standby_takes_over_automatically(self):
        self.bed.recipe("protect shop --context production --standby recovery --auto-failover 1m")
        wait("the standby", lambda: self.status()["standby_current"])
        expect("it is scaled to zero", self.b.read("statefulset/db")["spec"]["replicas"] == 0)
        load = Load(self.a.db)
        self.pool.wait_in_sync(self.group)
        self.a.fail(signal.SIGKILL)
        self.expect_running(self.b, "fourth", load.stop())


class Distant(Scenes):
    def wait_shipped(self):
        """The replica's commit LSN advances before the snapshot that a drill would use is listed."""
        lsn = self.pool.groups("east")[self.group]["commit_lsn"]
        wait("a current snapshot at south",
             lambda: any(s["lsn"] >= lsn for s in self.pool.snapshots("south", self.group).values()), 120)

    def a_backup_restores_the_state_between_the_hooks(self):
        before = self.load.advance()
        self.bed.recipe("snapshot shop --context production --name monday")
        ran = [self.a.db.sql("table hooks"),
               self.a.plane.kubectl("exec", "-n", "shop", "deployment/web", "--", "cat", "/hooks").split()]
        expect("the hooks have run in both pods", ran == [["pre", "post"]] * 2, ran)
        with Minio() as s3:
            s3.create_bucket("acme-backups")
            key = f"{self.pool.dir}/offsite.key"
            self.bed.placeholders.update({"URL": s3.endpoint, "offsite.key": key})
            self.pool.ctl("east", "backup", "target", "add", "offsite", "s3://acme-backups/prod", "--endpoint",
                          s3.endpoint, "--credentials", str(s3.credentials), "--key-file", key, "--generate-key")
            self.pool.ctl("east", "backup", "create", f"{self.group}@monday", timeout=600)
            self.bed.recipe("restore shop --context recovery --as shop-restored --backup s3://acme-backups/prod "
                            f"--endpoint URL --backup-key-file offsite.key {AS_ADMIN}", env=s3.environment)
        self.wait_database(self.b)
        expect("the copy has the earlier rows and only the pre hook's",
               set(before) <= set(self.b.db.orders()) and self.b.db.sql("table hooks") == ["pre"])
        self.b.plane.kubectl("delete", "namespace", "shop-restored")

    def a_hook_saves_etcd_and_the_certificates(self):
        manifest = self.a.plane.kubectl("create", "--dry-run=client", "-o", "jsonpath={@}{'\\n'}", "-f",
                                        f"{ROOT}/tools/deploy/control-plane-backup.yaml")
        namespace, volume, saver = map(json.loads, manifest.splitlines())
        volume["spec"] = claim("saved", storageClassName=self.storage_class)["spec"]
        pod = saver["spec"]["template"]["spec"]
        endpoint = f"http://{HOST_IN_GUEST}:{self.a.plane.etcd_ports[0]}"
        pod["containers"][0].update(image=IMAGE, env=[{"name": "ETCDCTL_ENDPOINTS", "value": endpoint}])
        self.a.plane.kubectl("label", "node", self.a.node.name, "node-role.kubernetes.io/control-plane=")
        self.a.node.run("mkdir -p /etc/kubernetes/pki && cp /seed/cert.pem /etc/kubernetes/pki/ca.crt")
        self.a.plane.apply(namespace, volume, saver)
        wait("the pod", lambda: is_ready(self.a.plane.get("/api/v1/namespaces/control-plane/pods/saver-0")))
        name = self.a.read("pvc/saved", "control-plane")["spec"]["volumeName"]
        handle = self.a.plane.get(f"{VOLUMES}/{name}")["spec"]["csi"]["volumeHandle"]

        def scheduled():
            return {name for name in self.pool.snapshots("east", handle.split("/")[0]) if name.startswith("app-auto")}
        earlier = wait("the first snapshot", scheduled)
        self.a.plane.kubectl("annotate", "--overwrite", "namespace/control-plane", "app.twinshore/snapshot-every=61s")
        snapshot = min(wait("one of the running pod", lambda: scheduled() - earlier))
        work = pathlib.Path(self.pool.path("saved", ""))
        sh(["nbdcopy", self.pool.uri("east", f"{handle}@{snapshot}"), "saved.img"], cwd=work)
        subprocess.run(["e2fsck", "-p", "saved.img"], cwd=work, capture_output=True, check=False)
        sh(["debugfs", "-R", "rdump etcd.db pki.tar .", "saved.img"], cwd=work)
        expect("etcd is saved", b"/registry/statefulsets/shop/db" in (work / "etcd.db").read_bytes())
        with tarfile.open(work / "pki.tar") as tar:
            expect("and the certificate",
                   tar.extractfile("./ca.crt").read() == pathlib.Path(self.a.plane.cert).read_bytes())
        self.a.plane.kubectl("delete", "namespace", "control-plane", "--wait=false")

    def a_drill_leaves_production_undisturbed(self):
        last, epoch = self.load.advance()[-1], self.pool.groups()[self.group]["epoch"]
        self.wait_shipped()
        psql = shlex.join(self.b.db.psql)
        check = (f"until {psql} -c select; do sleep 2; done\n"
                 f"{psql} -c 'delete from orders where n = {last} returning n' | grep -x {last}")
        self.bed.placeholders["./check-shop"] = write(f"{self.pool.dir}/check-shop", check, 0o700)
        result = self.bed.recipe("drill shop --context recovery --check ./check-shop")
        expect("it passes and leaves nothing", result["passed"] and not self.b.read("namespace/shop-drill")
               and result["group"] not in self.pool.groups("south"), result)
        expect("production keeps its session and its rows", set(self.load.advance()) <= set(self.a.db.orders())
               and self.pool.groups()[self.group]["epoch"] == epoch)

    def a_failover_yields_exactly_the_stated_snapshot(self):
        self.load.stop()
        self.a.db.sql("begin; lock table orders; commit")  # waits for an insert that is still running
        shipped = self.a.db.orders()
        self.wait_shipped()
        self.pool.link.say("hold")
        load = Load(self.a.db)
        self.edit(self.a, "third")
        self.a.fail(signal.SIGKILL)
        load.stop()
        self.pool.link.end()  # with whatever it was holding
        self.pool.connect()
        newest = max(name for name in self.pool.snapshots("south", self.group) if name.startswith("ship-"))
        for result in (self.bed.recipe("failover shop --context recovery --dry-run"),
                       self.bed.app(f"failover shop --context recovery {AS_ADMIN} --without-quorum", status=3)):
            expect("the loss is stated first", result["loss"]["possible"] and result["loss"]["snapshot"] == newest
                   and not self.b.read("namespace/shop"), (newest, result))
        self.bed.recipe(f"failover shop --context recovery {AS_ADMIN} --without-quorum --accept-loss unknown "
                        "--fenced east")
        self.expect_running(self.b, "second", shipped)
        expect("and no later row", self.b.db.orders() == shipped)

    def the_lost_cluster_reboots(self):
        self.pool.start("east")
        self.a.plane.boot()
        self.a.node.boot()
        self.a.node.wait_ready()
        wait("the lost writes are kept",
             lambda: any("branch" in s["flags"] for s in self.pool.snapshots("east", self.group).values()))


def metro(build):
    with TwoClusters(Pool(build, host=HOST_IN_GUEST, nbd_tls=True, stores=1), {"twinshore-sync": {}}) as bed:
        s = Metro(bed)
        return play_all(s.postgres_is_protected, s.both_sites_are_active, s.a_failover_keeps_every_commit,
                        s.the_lost_cluster_returns_and_cannot_write, s.the_application_moves_back,
                        s.cleaning_up_the_other_cluster_deletes_no_data, s.a_warm_standby_takes_over_automatically)


def distant(build):
    classes = {"twinshore-distant": {"parameters": {"replication": "async", "mode": "snapshot", "every": "15s"}}}
    with TwoClusters(DistantPair(build, host=HOST_IN_GUEST, nbd_tls=True), classes) as bed:
        s = Distant(bed)
        return play_all(s.postgres_is_protected, s.a_drill_leaves_production_undisturbed,
                        s.a_backup_restores_the_state_between_the_hooks, s.a_hook_saves_etcd_and_the_certificates,
                        s.a_failover_yields_exactly_the_stated_snapshot, s.the_lost_cluster_reboots,
                        s.the_application_moves_back)


def run(arguments):
    prepare()
    parts = {"metro": metro, "distant": distant}
    return sum(parts[name](os.path.abspath(arguments[0])) for name in arguments[1:] or parts)


if __name__ == "__main__":
    sys.exit(outcome(run, sys.argv[1:]))
