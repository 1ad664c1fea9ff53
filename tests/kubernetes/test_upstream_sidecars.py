# SPDX-License-Identifier: Apache-2.0
"""The upstream sidecars drive the controller, with the arguments and the rights that the chart gives them.

$TS_SIDECARS must have the tester's own builds of the four sidecars and of snapshot-controller, and the snapshot CRDs in
crd/. The control plane is real, and has no nodes.
"""
import contextlib
import json
import os
import subprocess
from pathlib import Path

import pytest

from bed_images import CLUSTER, install
from cluster import BUILD, die_with_parent
from csi_driver import Controller, Pool
from deployment import SYSTEM, claim, rendered_chart
from stand_in import ATTACHMENTS, CONTENTS, DRIVER, SNAPSHOTS, STORAGE, VOLUMES, claim_path
from testbed import ControlPlane, wait
from upstream_sidecars import program_of

SIDECARS = ("provisioner", "attacher", "resizer", "snapshotter")
GROUPS = "groupsnapshot.storage.k8s.io/v1"
OUR_SNAPSHOTS = f"{SNAPSHOTS}/namespaces/default/volumesnapshots"

pytestmark = [pytest.mark.applications, pytest.mark.may_skip, pytest.mark.xdist_group("sidecars"),
              pytest.mark.timeout(900),
              pytest.mark.skipif(not all(map(program_of, SIDECARS)), reason="needs TS_SIDECARS")]


class Bed:
    def __init__(self, stack):
        self.stack, directory = stack, Path(os.environ["TS_SIDECARS"])
        self.plane = stack.enter_context(ControlPlane(audits=True))
        self.pool = stack.enter_context(Pool(BUILD, host="127.0.0.1", size="256MiB", stores=1))
        self.csi = stack.enter_context(Controller(BUILD, self.pool.entry(local=True)))
        self.plane.kubectl("create", *(f"-f{path}" for path in directory.glob("crd/*_*.yaml")))
        self.plane.kubectl("wait", "--for=condition=established", "crd", "--all")
        self.start("snapshot-controller", directory / "snapshot-controller", f"--kubeconfig={self.plane.kubeconfig}",
                   "--feature-gates=CSIVolumeGroupSnapshot=true")
        containers = self.apply_chart()
        kubeconfig = self.plane.kubeconfig_of(SYSTEM, f"{SYSTEM}-controller")
        for name in SIDECARS:
            self.start(name, program_of(name), *containers[name]["args"], f"--csi-address={self.csi.target}",
                       f"--kubeconfig={kubeconfig}", f"--leader-election-namespace={SYSTEM}")

    def apply_chart(self):
        """Creates everything but its pods, and returns the controller's containers by name."""
        values = {"cluster": "test", "snapshots": {"enabled": True, "groups": True}, "pools": [{
            "name": "main", "adminSecret": "admin", "sites": [{"name": "east", "admin": "east", "nbd": "east"}]}]}
        items = rendered_chart(self.plane, values, f"--api-versions={GROUPS}")
        self.plane.kubectl("create", "namespace", SYSTEM)
        self.plane.apply(*(item for item in items if item["kind"] not in ("Deployment", "DaemonSet")))
        controller = next(item for item in items if item["kind"] == "Deployment")
        return {container["name"]: container for container in controller["spec"]["template"]["spec"]["containers"]}

    def start(self, name, *command):
        with open(f"{self.plane.dir}/{name}.log", "ab") as log:
            process = subprocess.Popen(command, env={}, stdout=log, stderr=log, preexec_fn=die_with_parent)
        self.stack.callback(process.wait)
        self.stack.callback(process.kill)

    def claim(self, name, size="8Mi", labels=None, **spec):
        """Returns its PersistentVolume."""
        self.plane.apply({**claim(name, size, **spec), "metadata": {"name": name, "labels": labels or {}}})
        return self.plane.get(f"{VOLUMES}/" + wait(f"{name} is bound", lambda: self.plane.get(
            claim_path("default", name))["spec"].get("volumeName"), 120))

    def io(self, volume, command):
        return any(self.pool.try_io(volume["spec"]["csi"]["volumeHandle"], command, site=site)
                   for site in self.pool.sites)

    def from_snapshot(self, name, snapshot):
        wait(f"{snapshot} is ready",
             lambda: self.plane.get(f"{OUR_SNAPSHOTS}/{snapshot}").get("status", {}).get("readyToUse"), 120)
        return self.claim(name, dataSource={"apiGroup": "snapshot.storage.k8s.io", "kind": "VolumeSnapshot",
                                            "name": snapshot})


@pytest.fixture(scope="module", name="bed")
def running_sidecars():
    install(CLUSTER)
    with contextlib.ExitStack() as stack:
        yield Bed(stack)


@pytest.fixture(name="s")
def emptied_afterwards(bed):
    yield bed
    for kinds in "volumegroupsnapshots", "volumesnapshots,pvc":
        bed.plane.kubectl("delete", kinds, "--all", "--timeout=120s")
    wait("the volumes and snapshots are deleted", lambda: not bed.plane.items(VOLUMES) + bed.plane.items(CONTENTS), 120)
    assert not bed.csi.ListVolumes().entries and not bed.csi.ListSnapshots().entries
    assert not bed.plane.refusals()


def test_a_claim_is_attached_expanded_and_detached(s):
    volume = s.claim("data")
    name = volume["metadata"]["name"]
    s.plane.apply({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "a"}})
    s.plane.request("POST", f"{STORAGE}/csinodes",
                    {"metadata": {"name": "a"}, "spec": {"drivers": [{"name": DRIVER, "nodeID": "a@test"}]}})
    s.plane.request("POST", ATTACHMENTS, {"metadata": {"name": "data"}, "spec": {
        "attacher": DRIVER, "nodeName": "a", "source": {"persistentVolumeName": name}}})
    wait("it is attached", lambda: s.plane.get(f"{ATTACHMENTS}/data")["status"]["attached"], 120)
    assert not s.io(volume, "write -P 1 0 64k"), "only the node may write"
    s.plane.patch(claim_path("default", "data"), spec={"resources": {"requests": {"storage": "16Mi"}}})
    wait("it has grown", lambda: s.plane.get(f"{VOLUMES}/{name}")["spec"]["capacity"]["storage"] == "16Mi", 120)
    assert [entry.volume.capacity_bytes for entry in s.csi.ListVolumes().entries] == [16 << 20]
    s.plane.kubectl("delete", "volumeattachment/data", "--timeout=120s")
    assert [list(entry.status.published_node_ids) for entry in s.csi.ListVolumes().entries] == [[]]


def test_a_snapshot_and_a_clone_have_the_data_of_their_time(s):
    volume = s.claim("data")
    wait("a write", lambda: s.io(volume, "write -P 1 0 64k"), 60)
    s.plane.request("POST", OUR_SNAPSHOTS, {
        "apiVersion": "snapshot.storage.k8s.io/v1", "kind": "VolumeSnapshot", "metadata": {"name": "first"},
        "spec": {"volumeSnapshotClassName": SYSTEM, "source": {"persistentVolumeClaimName": "data"}}})
    restored = s.from_snapshot("restored", "first")
    assert s.io(volume, "write -P 2 0 64k")
    clone = s.claim("clone", dataSource={"kind": "PersistentVolumeClaim", "name": "data"})
    assert s.io(restored, "read -P 1 0 64k") and s.io(clone, "read -P 2 0 64k")


def test_a_group_snapshot_restores_each_claim(s):
    content = {"data": 1, "log": 2}
    for name, byte in content.items():
        volume = s.claim(name, labels={"app": "db"})
        wait("a write", lambda volume=volume, byte=byte: s.io(volume, f"write -P {byte} 0 64k"), 60)
    s.plane.apply({"apiVersion": GROUPS, "kind": "VolumeGroupSnapshotClass", "metadata": {"name": "whole"},
                   "driver": DRIVER, "deletionPolicy": "Delete"},
                  {"apiVersion": GROUPS, "kind": "VolumeGroupSnapshot", "metadata": {"name": "db"}, "spec": {
                      "volumeGroupSnapshotClassName": "whole", "source": {"selector": {"matchLabels": {"app": "db"}}}}})
    for snapshot in wait("a snapshot of each", lambda: len(found := s.plane.items(OUR_SNAPSHOTS)) == 2 and found, 120):
        source = snapshot["spec"]["source"]["persistentVolumeClaimName"]
        restored = s.from_snapshot(f"{source}-again", snapshot["metadata"]["name"])
        assert s.io(restored, f"read -P {content[source]} 0 64k"), json.dumps(snapshot)
