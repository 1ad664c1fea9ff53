# SPDX-License-Identifier: Apache-2.0
"""The same values and manifests give PostgreSQL its data in each new cluster. The bed is that of pool_test.py.

The first two rebuilds have new disks, and the third keeps them. The manifests are applied before the chart, except in
the first, which follows the manual: it installs the chart without the target, and adds that with an upgrade.
Claims that wait under the chart of the previous release get their data after its upgrade.
"""
import contextlib
import json
import secrets
import shutil
import time
from pathlib import Path

import pytest

from node_changes import empty_cluster, values
from bed_images import ROOT
from csi_client import Client, volume_request
from deployment import IMAGE, SYSTEM, claim
from pairing_test import secret
from pool_test import OURS, SECTORS, database
from releases import PREVIOUS, release_build
from s3_server import Minio
from stand_in import DRIVER, STORAGE, VOLUMES, StandIn, claim_path
from test_chart_upgrade import NEW_TAG, OLD_IMAGE, components
from test_operator_volumes import Claim
from testbed import wait

DISK = "var/lib/twinshore"
SURVEY = f"{OURS}/configmaps/{SYSTEM}-survey"
CONTROLLERS = f"{OURS}/pods?labelSelector=app.kubernetes.io/component%3Dcontroller"
MANIFESTS = (database("twinshore-sync"), claim("files", "4Mi", storageClassName="single"))


@contextlib.contextmanager
def from_git(s3, key, disks=None, in_steps=False, is_previous=False, manifests=MANIFESTS):
    with empty_cluster() as bed:
        source = ROOT
        if is_previous:
            build = release_build(PREVIOUS, "twinshore-csi", "twinshore-operator", "twinshore-app")
            bed.kubelets.add_image("{repository}:{tag}".format(**OLD_IMAGE), build)
            source = Path(build).parent
        for node in bed.add_nodes(3):
            if disks:
                (node.root / DISK).parent.mkdir(parents=True)
                shutil.move(disks / node.name, node.root / DISK)
        bed.plane.apply(secret("offsite", {"key": key, **s3.environment}), *(() if in_steps else manifests))
        chart = {**values(storeSize="256MiB"), "image": OLD_IMAGE if is_previous else IMAGE, "backup": {
            "targets": {"offsite": {"location": "s3://backups", "endpoint": s3.endpoint, "secret": "offsite"}},
            "schedules": {"often": {"every": "15s", "keep": 1, "keepBackups": 2, "backup": "offsite"}}}}
        chart["storageClasses"]["single"] = {"parameters": {**SECTORS, "replication": "none"}}
        bed.helm_install({name: value for name, value in chart.items() if name != "backup" or not in_steps}, source)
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


def drop_leases(s3):
    """Those of a killed prune last ten minutes."""
    for path, number in s3.versions("backups", "leases/"):
        s3.request("DELETE", path, {"versionId": number})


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
            drop_leases(s3)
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


def upgrade_while_claims_wait(bed, restarts_sites):
    def are_pending():
        claims = bed.plane.items("/api/v1/namespaces/default/persistentvolumeclaims")
        return [c["status"]["phase"] for c in claims] == ["Pending"] * 2

    def is_upgraded():
        assert are_pending()
        return [name for name in components(bed, NEW_TAG) if name != "supervisor"] == [
            *["controller"] * 2, *["node"] * 3, "operator", *["site"] * 3 * restarts_sites]

    wait("both claims wait", are_pending, 60)
    bed.helm_upgrade("--reuse-values", f"--set=image.tag={NEW_TAG},sites.rollingUpdate={json.dumps(restarts_sites)}")
    wait("the pods are updated", is_upgraded, 600)
    time.sleep(10)  # for the operator and the provisioner to try
    assert are_pending()


@pytest.mark.pool
@pytest.mark.timeout(3600)
def test_claims_that_wait_through_an_upgrade_get_their_data():
    """The bucket is away during the upgrade, which first comes before the previous release's survey, and then after.

    The first leaves the sites at the previous release, as the default values do.
    """
    key = secrets.token_hex(32)
    with Minio() as s3:
        s3.create_bucket("backups")
        with from_git(s3, key, is_previous=True) as bed:
            check_and_change(bed, 1)
            wait_backups(bed)
        for version, is_surveyed in (2, False), (3, True):
            drop_leases(s3)
            if not is_surveyed:
                s3.stop()
            with from_git(s3, key, is_previous=True, manifests=()) as bed:
                if is_surveyed:
                    wait("a survey", lambda: "surveyed" in bed.plane.get(SURVEY)["data"], 120)
                    s3.stop()
                bed.plane.apply(*MANIFESTS)
                upgrade_while_claims_wait(bed, restarts_sites=is_surveyed)
                s3.start()
                check_and_change(bed, version)
                wait_backups(bed)
