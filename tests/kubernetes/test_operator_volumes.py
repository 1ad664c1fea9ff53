# SPDX-License-Identifier: Apache-2.0
"""The operator forms a pool from labelled nodes, and gives an undeleted claim the volume that it had last.

The bed is that of pool_test.py. Volumes are read and written at the sites' sockets, so no pod mounts one.
"""
import json
import re
import subprocess

import pytest

from node_changes import empty_cluster, values
from csi_client import Client
from deployment import SYSTEM, claim
from stand_in import VOLUMES, StandIn, claim_path
from testbed import wait


class Claim:
    """The claim `data` of the default namespace."""

    def __init__(self, bed):
        self.bed, self.plane = bed, bed.plane

    def execute(self, *words):
        """A command that a site did not answer in time is repeated, as its error advises."""
        def answered():
            p = self.bed.kubelets.pod("operator").execute(*words)
            return (p.returncode == 0 or not re.search("left out site|cannot list", p.stderr)) and p
        return wait(f"the sites answer {words}", answered, 180)

    def ctl(self, *words):
        p = self.execute("twinshore", "--json", *words)
        assert p.returncode == 0, p
        return json.loads(p.stdout)

    def manifests(self):
        """By the volumes' handles."""
        p = self.execute("twinshore-operator", "volumes")
        assert p.returncode == 0, p
        return {item["spec"]["csi"]["volumeHandle"]: item for item in json.loads(p.stdout)["items"]}

    def create(self, name="data"):
        self.plane.apply(claim(name, "4Mi"))
        volume = wait("its volume", lambda: self.plane.get(claim_path("default", name))["spec"].get("volumeName"), 180)
        return self.plane.get(f"{VOLUMES}/{volume}")["spec"]["csi"]["volumeHandle"]

    def delete(self, name="data"):
        count = len(self.plane.items(VOLUMES))
        self.plane.kubectl("delete", f"pvc/{name}")
        wait("its volume is deleted", lambda: len(self.plane.items(VOLUMES)) < count, 180)

    def io(self, handle, command):
        wait(f"{command} in {handle}", lambda: any(
            subprocess.run(["qemu-io", "-fraw", "-c", f"{command} 0 64k", f"nbd+unix:///{handle}?socket={path.name}"],
                           cwd=path.parent, capture_output=True, timeout=60, check=False).returncode == 0
            for path in self.bed.kubelets.dir.glob("*/run/**/nbd.sock")), 60)


@pytest.fixture(name="data")
def claim_in_a_new_pool():
    with empty_cluster() as bed:
        bed.add_nodes(3)
        bed.helm_install(values())
        bed.wait_sites(3)
        bed.enter_context(StandIn(bed.plane, bed.plane.as_account(SYSTEM, f"{SYSTEM}-controller"),
                                  Client(f"unix://{bed.kubelets.controller}")))
        yield Claim(bed)


@pytest.mark.controllers
def test_a_claim_that_was_created_again_gets_its_last_volume(data):
    wait("the new pool admits only the driver and the operator",
         lambda: sorted(data.ctl("allow", "list")["clients"]) == ["twinshore-nbd", "twinshore-operator"], 180)
    other = data.create("other")  # it keeps the group alive
    for byte in 1, 2, 3:
        last = data.create()
        data.io(last, f"write -P {byte}")
        data.delete()
    data.delete("other")
    wait("the group is deleted", lambda: len(data.ctl("deleted", "list")["deleted"]) == 5, 120)
    data.ctl("group", "undelete", last.split("/")[0], "--volumes")
    manifests = data.manifests()
    assert set(manifests) == {last, other}
    data.plane.apply(*manifests.values())
    assert not data.manifests()
    data.io(data.create(), "read -P 3")
    assert not data.manifests()


@pytest.mark.pool
def test_the_administrator_chooses_among_retained_volumes(data):
    handles, uid = [], data.plane.get("/api/v1/namespaces/default")["metadata"]["uid"]
    data.plane.kubectl("annotate", "namespace/default", f"app.twinshore/restore={uid[:8]}:none")
    for byte in 1, 2:
        handles.append(data.create())
        data.io(handles[-1], f"write -P {byte}")
        volume, = data.plane.items(VOLUMES)
        data.plane.patch(f"{VOLUMES}/{volume['metadata']['name']}", spec={"persistentVolumeReclaimPolicy": "Retain"})
        data.plane.kubectl("delete", "pvc,pv", "--all")
    p = data.execute("twinshore-operator", "volumes")
    assert p.returncode == 1 and not json.loads(p.stdout)["items"] and all(h in p.stderr for h in handles), p
    data.ctl(*p.stderr.split("'")[1].replace("GROUP/VOLUME", handles[0]).split()[1:])
    data.plane.apply(*data.manifests().values())
    data.io(data.create(), "read -P 2")
