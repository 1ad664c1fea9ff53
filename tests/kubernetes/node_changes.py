# SPDX-License-Identifier: Apache-2.0
"""What happens to the nodes of a managed cluster, on the test bed of pool_test.py.

The control plane is real, and the pods are processes of this machine. These steps change the pool only through Helm
and the Kubernetes API. They enter a pod only to read its status.
"""
import contextlib
import json
import os

import pytest

from bed_images import ROOT  # noqa: F401 (it extends sys.path)
from cluster import BUILD
from host_kubelet import Kubelets
from machine import Skipped
from pool_test import SECTORS, SMALL, STORAGE, Selector, prepare
from testbed import ControlPlane, wait


def values(parameters=None, **sites):
    return {"sites": {"nodeSelector": STORAGE, **SMALL, "operatorIntervalSeconds": 1, **sites},
            "storageClasses": {"twinshore-sync": {"parameters": {**SECTORS, **(parameters or {})}}}}


class NodeChanges(Selector):
    def add_nodes(self, count):
        return [self.kubelets.add(f"node-{len(self.nodes) + 1}", STORAGE) for _ in range(count)]

    def running_nodes(self):
        return [node for node in self.nodes.values() if not node.lost]

    def voters(self):
        def ask():
            p = self.kubelets.pod("site-").execute("twinshore", "--json", "quorum", "status")
            return p.returncode == 0 and json.loads(p.stdout)["quorum"]["members"]
        return {self.node_of(member["name"]) for member in wait("the voters", ask, 60) if member["vote"]}

    def delete(self, node):
        """Its pods are deleted at once, which Kubernetes would do after a minute."""
        wait("its volumes are detached", lambda: node.name not in [
            a["spec"]["nodeName"] for a in self.plane.items("/apis/storage.k8s.io/v1/volumeattachments")], 120)
        node.lose()
        self.plane.kubectl("delete", f"node/{node.name}", f"csinode/{node.name}")
        self.plane.kubectl("delete", "pods", "-A", "--force", f"--field-selector=spec.nodeName={node.name}")

    def surge(self):
        """Each node in turn gets a successor, and is drained and deleted. Nothing waits for the pool."""
        for node in self.running_nodes():
            self.add_nodes(1)
            self.finish(self.drain(node))
            self.delete(node)
        self.wait_members(*self.running_nodes())
        return self.keeps_every_row()

    def swap_pool(self):
        old = self.running_nodes()
        new = self.add_nodes(3)
        self.plane.kubectl("cordon", *(node.name for node in old))
        for node in old:
            self.finish(self.drain(node))
        for node in old:
            self.delete(node)
        self.wait_members(*new)
        return self.keeps_every_row()

    def reimage(self, nodes=None):
        for node in nodes or self.running_nodes():
            self.finish(self.drain(node))
            node.lose()
            node.boot(reimaged=True)
            self.plane.kubectl("uncordon", node.name)
        self.wait_members(*self.running_nodes())
        return self.keeps_every_row()

    def stop_database(self):
        self.plane.kubectl("scale", "statefulset/db", "--replicas=0")
        wait("the volume is detached", lambda: not self.plane.items("/apis/storage.k8s.io/v1/volumeattachments"), 180)

    def store_sizes(self):
        return [os.path.getsize(path) for node in self.running_nodes()
                for path in node.root.glob("var/lib/twinshore/*/store")]


@contextlib.contextmanager
def empty_cluster():
    try:
        prepare()
    except Skipped as e:
        pytest.skip(str(e))
    with ControlPlane() as plane, Kubelets(plane, BUILD) as kubelets, NodeChanges(plane, kubelets) as changes:
        yield changes
