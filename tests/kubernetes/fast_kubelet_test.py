#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""fast_kubelet_test.py BUILD: the order of a fast failover between two real kubelets, and the time that kubelet adds.

The sites and the controller run on this machine. The order is that of etcd's revisions. The times are only printed:
starting a container is slow in an emulated guest, but kubelet's wait for its next status report is as on a real node.
"""
import json
import os
import sys
import threading
import time
import urllib.request
from collections.abc import Callable

from bed_images import prepare
from cluster_test import PODS, play_all
from csi_driver import Pool
from deployment import claim, deployed, pod_spec
from fast_failover_test import NODE_LEASES
from machine import outcome
from scenes import expect
from stand_in import ATTACHMENTS
from testbed import HOST_IN_GUEST, ControlPlane, Node, is_ready, wait

NODES = "/api/v1/nodes"
WRITER = """n=0; while n=$((n + 1)); echo "$NODE $n" | dd status=none of=/data/log oflag=append conv=notrunc,fsync; do
    echo "$NODE $n"; sleep 2
done"""


def is_tainted(node: dict) -> bool:
    return any(taint["key"] == "twinshore/fenced" for taint in node["spec"].get("taints", []))


class Scenes:
    def __init__(self, plane: ControlPlane, nodes: list[Node]) -> None:
        self.plane, self.nodes, self.revisions, self.times = plane, nodes, {}, {}

    def watch(self, step: str, path: str, condition: Callable[[dict], object]) -> threading.Thread:
        """Note the first change that meets the condition."""
        def follow() -> None:
            with stream:
                found = next(filter(condition, (json.loads(line)["object"] for line in stream)))
            self.times[step], self.revisions[step] = time.monotonic(), int(found["metadata"]["resourceVersion"])

        stream = self.plane.opener.open(urllib.request.Request(
            f"{self.plane.url}{path}{'&' if '?' in path else '?'}watch=true&resourceVersion=0",
            headers={"Authorization": f"Bearer {self.plane.token}"}), timeout=600)
        (thread := threading.Thread(target=follow, daemon=True)).start()
        return thread

    def a_pod_writes(self) -> None:
        self.plane.apply({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "db"}, "spec": {
            "selector": {"matchLabels": {"app": "db"}}, "volumeClaimTemplates": [claim("data")],
            "template": {"metadata": {"labels": {"app": "db"}}, "spec": pod_spec(WRITER)}}})
        wait("its first records", lambda: self.plane.get(f"{PODS}/db-0/log").count("\n") >= 3)
        name = self.plane.get(f"{PODS}/db-0")["spec"]["nodeName"]
        self.nodes.sort(key=lambda node: node.name != name)
        expect("only its node has a Lease",
               [i["spec"]["holderIdentity"] for i in self.plane.items(NODE_LEASES)] == [name])

    def it_leaves_a_dead_node_that_is_still_ready(self) -> str:
        dead, other = self.nodes
        old, new = (f"{NODES}?fieldSelector=metadata.name%3D{node.name}" for node in self.nodes)
        steps = {"tainted": (old, is_tainted), "deleted": (PODS, lambda o: "deletionTimestamp" in o["metadata"]),
                 "freed": (old, lambda o: not o["status"].get("volumesInUse")),
                 "attached": (ATTACHMENTS, lambda o: o["spec"]["nodeName"] == other.name and o["status"]["attached"]),
                 "staging": (NODE_LEASES, lambda o: o["spec"]["holderIdentity"] == other.name),
                 "running": (PODS, lambda o: o["spec"].get("nodeName") == other.name and is_ready(o))}
        threads = [self.watch(step, *how) for step, how in steps.items()]
        threads.append(self.watch("reported by kubelet", new, lambda o: o["status"].get("volumesInUse")))
        dead.run("sync")  # its images and kubelet's directories survive
        acknowledged, began = self.plane.get(f"{PODS}/db-0/log"), time.monotonic()
        dead.qemu.kill()
        dead.qemu.wait()
        wait("every step", lambda: not any(thread.is_alive() for thread in threads), 400)
        expect("no watch has failed", len(self.revisions) == len(threads), self.revisions)
        expect("the steps come in order", sorted(steps, key=self.revisions.get) == list(steps), self.revisions)
        expect("Kubernetes has not noticed", is_ready(self.plane.get(f"{NODES}/{dead.name}")))
        expect("no record is lost",
               self.plane.kubectl("exec", "db-0", "--", "cat", "/data/log").startswith(acknowledged))
        return ", ".join(f"{step} after {at - began:.1f} s" for step, at in self.times.items())

    def the_node_returns_and_loses_its_taint(self) -> None:
        dead, other = self.nodes
        expect("the taint has stayed", is_tainted(self.plane.get(f"{NODES}/{dead.name}")))
        dead.boot(keep_disk=True)
        dead.wait_ready()
        wait("the taint is gone", lambda: not is_tainted(self.plane.get(f"{NODES}/{dead.name}")))
        expect("the pod stays", self.plane.get(f"{PODS}/db-0")["spec"]["nodeName"] == other.name)


def run(arguments: list[str]) -> int:
    prepare()
    with Pool(os.path.abspath(arguments[0]), host=HOST_IN_GUEST, nbd_tls=True, stores=1) as pool, \
            deployed(pool, 2, {"nodeFailover": {"enabled": True, "fast": True}}, controller_on_host=True) as bed:
        s = Scenes(*bed)
        return play_all(s.a_pod_writes, s.it_leaves_a_dead_node_that_is_still_ready,
                        s.the_node_returns_and_loses_its_taint)


if __name__ == "__main__":
    sys.exit(outcome(run, sys.argv[1:]))
