# SPDX-License-Identifier: Apache-2.0
"""Backups, a distant site and the guards, declared in the chart. The control plane is real; pods are host processes."""
import json

import pytest

from node_changes import empty_cluster, values
from bed_images import ROOT, write
from cluster import BUILD, Failed
from deployment import IMAGE, SYSTEM, claim
from distant_site import DistantSite
from machine import sh
from pool_test import OURS, SECTORS
from s3_server import Minio
from scenes import play
from testbed import wait


class Protection:
    def __init__(self, bed, s3):
        self.bed, self.plane, self.s3, self.group = bed, bed.plane, s3, None
        self.values = {**values({"schedule": "often", "replication": "both", "rpo": "1h"}), "image": IMAGE, "backup": {
            "targets": {"offsite": {"location": "s3://backups/a", "endpoint": s3.endpoint, "secret": "offsite",
                                    "verifyEvery": False}},
            "schedules": {"often": {"every": "20s", "keep": 1, "keepBackups": 50, "backup": "offsite"}}}}
        self.values["storageClasses"]["typo"] = {"parameters": {**SECTORS, "schedule": "ofen", "reserve": True}}

    def values_file(self):
        return write(f"{self.plane.dir}/values.json", self.values)

    def ctl(self, *words):
        p = self.bed.kubelets.pod("operator").execute("twinshore", "--json", *words)
        if p.returncode != 0:
            raise ChildProcessError(f"{words}: {p.stdout} {p.stderr}")
        return json.loads(p.stdout)

    def put_secret(self, name, **items):
        self.plane.apply({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name, "namespace": SYSTEM},
                          "stringData": items})

    def wait_backups(self, group, count=1):
        def backups():
            return len(self.ctl("backup", "list", "--target=offsite", group)["backups"]) + 1
        before = wait("the backups", backups, 60)
        wait("a new backup", lambda: backups() >= before + count, 180)

    def wait_replicas(self, group):
        def check():
            g, = self.ctl("status", group)["groups"]
            peers = {p["mode"]: p["site"] for p in g["peers"] if p["state"] == "streaming"}
            return len(g["peers"]) == len(peers) == 2 and peers["async"] == "south"
        wait("a synchronous and a distant replica", check, 120)

    def a_wrong_secret_is_reported_and_a_correct_one_starts_backups(self):
        self.s3.create_bucket("backups")
        self.bed.add_nodes(3)
        self.bed.helm_install(self.values)
        self.bed.event("BackupConfigFailed", '"offsite" not found')
        self.put_secret("offsite", key="k" * 32)
        self.bed.event("BackupConfigFailed", "no item 'AWS_ACCESS_KEY_ID'")
        self.put_secret("offsite", key="k" * 32, **{name: f"{text}\n" for name, text in self.s3.environment.items()})
        self.bed.event("BackupConfigured", "backup.schedules.often")
        self.bed.start_database("twinshore-sync")
        self.group = self.bed.copies()[0]
        self.wait_backups(self.group)
        assert self.s3.secret not in self.plane.kubectl("get", "events,configmaps", "-A", "-ojson")

    def a_distant_site_is_missed_and_then_declared(self):
        advice = self.bed.event("NoDistantSite", self.group, "PersistentVolumeClaim")["message"].split("'")[1]
        south = DistantSite(self.bed)
        for address in self.bed.kubelets.next_address(), self.bed.kubelets.next_address():  # the first is a mistake
            self.values["sites"]["distant"] = south.values(address)
            self.bed.helm_upgrade("-f", self.values_file())
            self.bed.event("DistantSiteDown", address)
        south.install()
        self.ctl(*advice.replace("SITE", "south").split()[1:])
        self.wait_replicas(self.group)

    def a_restored_namespace_gets_the_replicas_and_the_schedule_of_its_class(self):
        def app(*words):
            return json.loads(sh([f"{BUILD}/tools/cmd/app/twinshore-app", *words, "--json",
                                  f"--kubeconfig={self.plane.kubeconfig}"]))
        self.put_secret("twinshore-app-key", key="a" * 32)
        app("protect", "default")
        committed = set(self.bed.committed)
        self.wait_backups(self.group, 2)
        self.bed.stopping.set()
        self.bed.stop_database()
        restore, admin = ("restore", "default", "--as=copy", "--backup=offsite"), self.bed.secret("operator")
        with pytest.raises(Failed, match="--admin-cert"):
            app(*restore)
        report = app(*restore, f"--admin-cert={admin['tls.crt']}", f"--admin-key={admin['tls.key']}")
        assert "replicas_error" not in report
        self.wait_replicas(report["group"])
        assert self.bed.kubelets.pod("db-0").namespace == "copy"
        assert committed <= set(map(int, wait("the rows", lambda: self.bed.sql("select n from t"), 120).split()))
        self.wait_backups(report["group"])

    def volumes_are_restored_in_the_operators_pod(self):
        self.ctl("backup", "restore", self.group, "--as=restored", "--target=offsite")
        self.ctl("group", "set", "restored", "--copies=2", "--allow=off")
        wait("two copies", lambda: ("restored", 2) in [
            (g["name"], g["in_sync"]) for g in self.bed.cluster()["groups"]], 120)
        self.ctl("group", "delete", "restored", "--purge", "--force")

    def problems_become_events(self):
        assert not self.plane.items("/api/v1/events?fieldSelector=reason%3DScheduleMissing")
        self.plane.apply(claim("typo", "16Mi", storageClassName="typo"))
        self.s3.delete_everything("backups")
        self.bed.event("ScheduleMissing", "'ofen'", "PersistentVolumeClaim")
        self.bed.event("BackupFailing", self.group, "PersistentVolumeClaim")
        self.ctl("group", "create", "filler", "--copies=1")
        with pytest.raises(ChildProcessError, match="space|full"):
            for i in range(32):
                self.ctl("volume", "create", f"filler/v{i}", "--size=16MiB", "--reserve")
        self.bed.event("StoreFilling", kind="Pod")
        self.ctl("group", "delete", "filler", "--purge", "--force")

    def only_declared_settings_follow_the_values(self):
        def names():
            return [policy["name"] for policy in self.ctl("policy", "default", "list")["policies"]]
        self.ctl("policy", "default", "set", "manual", "--daily=03:00", "--keep=1")
        self.ctl("policy", "default", "delete", "often")
        wait("the schedule is back", lambda: "often" in names(), 60)
        del self.values["backup"]
        self.bed.helm_upgrade("-f", self.values_file())
        self.bed.event("BackupConfigured", "removed backup.targets.offsite")
        assert names() == ["manual"]

    def rendered_manifests_cannot_rename_the_cluster(self):
        def apply(*options):
            text = self.plane.run_tool("helm", "template", SYSTEM, f"{ROOT}/tools/deploy/chart", "-n", SYSTEM,
                                       "--no-hooks", "-f", self.values_file(), *options)
            self.plane.kubectl("apply", "--server-side", "--force-conflicts", "--field-manager=helm", "-f-", input=text)
        with pytest.raises(Failed, match="immutable"):
            apply("--set=cluster=other")
        self.bed.event("OperatorFailed", "cannot change cluster from 'default'")
        assert "other" not in self.plane.get(f"{OURS}/configmaps/{SYSTEM}-csi-sites")["data"]["csi.yaml"]
        apply()

    def uninstalling_is_refused_while_a_volume_is_attached(self):
        def helm(verb, *words):
            return self.plane.run_tool("helm", verb, SYSTEM, *words, "-n", SYSTEM)
        with pytest.raises(Failed, match="volumes-detached"):
            helm("uninstall")
        assert "volumes are attached: pv" in self.bed.kubelets.pod("uninstall").log_path.read_text()
        assert self.bed.sql("insert into t values (0)") is not None
        status = json.loads(helm("status", "-ojson"))
        assert status["info"]["status"] == "uninstalling"
        helm("rollback", str(status["version"]))
        self.bed.helm_upgrade("-f", self.values_file())
        self.plane.kubectl("scale", "-n", "copy", "statefulset/db", "--replicas=0")
        self.bed.stop_database()
        helm("uninstall")


@pytest.mark.pool
def test_the_values_protect_a_database():
    with empty_cluster() as bed, Minio() as s3:
        p = Protection(bed, s3)
        play([(scene.__name__, scene) for scene in (
            p.a_wrong_secret_is_reported_and_a_correct_one_starts_backups, p.a_distant_site_is_missed_and_then_declared,
            p.a_restored_namespace_gets_the_replicas_and_the_schedule_of_its_class,
            p.volumes_are_restored_in_the_operators_pod, p.problems_become_events,
            p.only_declared_settings_follow_the_values, p.rendered_manifests_cannot_rename_the_cluster,
            p.uninstalling_is_refused_while_a_volume_is_attached)])
