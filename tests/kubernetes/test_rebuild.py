# SPDX-License-Identifier: Apache-2.0
"""The same values and manifests give PostgreSQL its data in each new cluster. The bed is that of pool_test.py.

The first two rebuilds have new disks, and the third keeps them. The manifests are applied before the chart, except in
the first, which follows the manual: it installs the chart without the target, and adds that with an upgrade.
"""
import contextlib
import json
import secrets
import shutil

import pytest

from node_changes import empty_cluster, values
from csi_client import Client, volume_request
from deployment import SYSTEM, claim
from pairing_test import secret
from pool_test import OURS, SECTORS, database
from s3_server import Minio
from stand_in import DRIVER, STORAGE, VOLUMES, StandIn, claim_path
from test_operator_volumes import Claim
from testbed import wait

DISK = "var/lib/twinshore"
SURVEY = f"{OURS}/configmaps/{SYSTEM}-survey"
CONTROLLERS = f"{OURS}/pods?labelSelector=app.kubernetes.io/component%3Dcontroller"


@contextlib.contextmanager
def from_git(s3, key, disks=None, in_steps=False):
    with empty_cluster() as bed:
        for node in bed.add_nodes(3):
            if disks:
                (node.root / DISK).parent.mkdir(parents=True)
                shutil.move(disks / node.name, node.root / DISK)
        manifests = (database("twinshore-sync"), claim("files", "4Mi", storageClassName="single"))
        bed.plane.apply(secret("offsite", {"key": key, **s3.environment}), *(() if in_steps else manifests))
        chart = {**values(storeSize="256MiB"), "backup": {
            "targets": {"offsite": {"location": "s3://backups", "endpoint": s3.endpoint, "secret": "offsite"}},
            "schedules": {"often": {"every": "15s", "keep": 1, "keepBackups": 2, "backup": "offsite"}}}}
        chart["storageClasses"]["single"] = {"parameters": {**SECTORS, "replication": "none"}}
        bed.helm_install({name: value for name, value in chart.items() if name != "backup" or not in_steps})
        bed.wait_sites(3)
        if in_steps:
            wait("a survey", lambda: "surveyed" in bed.plane.get(SURVEY)["data"], 120)
            bed.helm_upgrade("--reuse-values", f"--set-json=backup={json.dumps(chart['backup'])}")
            wait("the new controllers", lambda: all("--await-survey" in json.dumps(pod["spec"]) and
                                                    pod["status"]["phase"] == "Running"
                                                    for pod in bed.plane.items(CONTROLLERS)), 120)
            bed.plane.apply(*manifests)
        bed.csi = Client(f"unix://{bed.kubelets.controller}")
        bed.enter_context(StandIn(bed.plane, bed.plane.as_account(SYSTEM, f"{SYSTEM}-controller"), bed.csi))
        yield bed


def handle(bed, name):
    volume = wait(f"{name} is bound", lambda: bed.plane.get(claim_path("default", name))["spec"].get("volumeName"), 300)
    return bed.plane.get(f"{VOLUMES}/{volume}")["spec"]["csi"]["volumeHandle"]


def check_and_change(bed, version):
    """Both groups have the previous version, and get this one."""
    wait("the database", lambda: bed.sql("create table if not exists t (n int primary key)") is not None, 400)
    assert bed.sql("select n from t order by n").split() == [str(n) for n in range(1, version)]
    assert bed.sql(f"insert into t values ({version})") is not None
    Claim(bed).io(handle(bed, "files"), f"read -P {version - 1}")
    Claim(bed).io(handle(bed, "files"), f"write -P {version}")


def wait_backups(bed):
    def backups():
        return Claim(bed).ctl("backup", "list", "--target=offsite")["backups"]

    now = max(b["time"] for b in wait("a backup", backups, 300))
    for _ in range(2):  # the first snapshot may precede the last write
        now = wait("newer backups", lambda now=now: len(newer := {
            b["group"]: b["time"] for b in backups() if b["time"] > now}) == 2 and max(newer.values()), 300)
    return backups()


@pytest.mark.pool
@pytest.mark.timeout(3600)
def test_a_cluster_is_rebuilt_from_its_manifests(tmp_path):
    key = secrets.token_hex(32)
    with Minio() as s3:
        s3.create_bucket("backups")
        for version in 1, 2, 3:
            with from_git(s3, key, in_steps=version == 2) as bed:
                check_and_change(bed, version)
                if version == 3:
                    for node in bed.nodes.values():
                        node.lose()
                    for node in bed.nodes.values():
                        shutil.move(node.root / DISK, tmp_path / node.name)
                    break
                backups = wait_backups(bed)
                assert {b["history"] for b in backups} == {"current"}
                assert len({b["group_id"] for b in backups}) == 2 * version
                assert sorted(g["copies"] for g in bed.cluster()["groups"]) == [1, 2]
            for path, number in s3.versions("backups", "leases/"):  # those of a killed prune last ten minutes
                s3.request("DELETE", path, {"versionId": number})
        with from_git(s3, key, tmp_path) as bed:
            check_and_change(bed, 4)
            bed.event("DataRestored", "disks have kept")
            assert len({pod["spec"]["nodeName"] for pod in bed.plane.items(CONTROLLERS)}) == 2
            bed.csi.refuses("RESOURCE_EXHAUSTED", "CreateVolume", "overcommit", **volume_request("huge", 1 << 40))
            wait("nothing waits", lambda: set(bed.plane.get(SURVEY)["data"]) == {"surveyed", "founded"}, 60)

            def selector():
                return Claim(bed).ctl("policy", "default", "list")["policies"][0]["selector"]
            assert selector() == ["csi/owner", "!csi/schedule"]
            for name in "often", "another":
                bed.plane.request("POST", f"{STORAGE}/storageclasses", {
                    "metadata": {"name": name}, "provisioner": DRIVER, "parameters": {"schedule": name}})
            wait("a class that names the schedule removes no claim from it",
                 lambda: selector() == ["csi/owner", "csi/schedule!=another"], 90)
