#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""fast_failover_test.py BUILD [SCENE...]: with nodeFailover.fast, PostgreSQL leaves a lost node that is still Ready.

The bed is that of node_failover_test.py, but Kubernetes has ten minutes to notice a node, so only a Lease can move a
pod, however busy this machine is. The scene `hold` keeps the bed running, at a Python prompt.
"""
import code
import contextlib
import signal
import sys
import time
from collections.abc import Iterator

from node_failover_test import LEASES, NodeFailover, run, site_of
from api_relay import ApiRelay
from deployment import SYSTEM, claim
from host_kubelet import Node
from machine import outcome
from pool_test import SECTORS
from scenes import expect
from stand_in import DRIVER
from testbed import is_ready, wait

OUTAGE_SECONDS = 10  # twice the silence that moves a pod
NODE_LEASES = f"{LEASES}?labelSelector=twinshore/node-lease"


@contextlib.contextmanager
def stopped(*senders) -> Iterator[None]:
    """Each argument sends a signal to a process."""
    for send in senders:
        send(signal.SIGSTOP)
    try:
        yield
    finally:
        for send in senders:
            send(signal.SIGCONT)


class FastFailover(NodeFailover):
    values = {"enabled": True, "fast": True}

    def tainted(self) -> list[str]:
        return [node["metadata"]["name"] for node in self.plane.items("/api/v1/nodes")
                if any(taint["key"] == "twinshore/fenced" for taint in node["spec"].get("taints", []))]

    def renewals(self) -> dict[str, str]:
        return {lease["spec"]["holderIdentity"]: lease["spec"]["renewTime"] for lease in self.plane.items(NODE_LEASES)}

    def begin(self) -> tuple:
        wait("no node has the taint", lambda: not self.tainted(), 120)
        pod, node, uid = super().begin()
        for kind in "daemonset/twinshore-node", "deployment/twinshore-controller":
            self.plane.kubectl("rollout", "status", "-n", SYSTEM, kind)
        wait("the supervisor", lambda: self.kubelets.pod("supervisor", node).reported == (True, True))
        self.wait_renewal(node)
        return pod, node, uid

    def wait_renewal(self, node: Node) -> None:
        before = self.renewals()
        wait("only the node with the volume has a Lease, and renews it",
             lambda: list(now := self.renewals()) == [node.name] and now != before, 120)

    def expect_unmoved(self, node: Node, uid: str) -> str:
        rows = self.keeps_every_row()
        expect("the pod stays", self.uid() == uid and self.holders() == [node.name] and not self.tainted())
        return rows

    def wait_moved(self, node: Node) -> str:
        self.event("NodeFailover", "has stopped renewing its Lease", "Pod")
        return super().wait_moved(node)

    def the_node_with_the_pod_primary_and_attacher_dies(self) -> str:
        node = self.gather_on_the_database_node()
        leader = self.leader()
        node.cut_power()
        rows = self.wait_moved(node)
        expect("it is tainted, but Ready", self.tainted() == [node.name] and is_ready(self.plane.get(node.path)))
        expect("its attacher has lost the Lease", self.leader() != leader)
        node.boot()
        wait("its return ends the taint", lambda: not self.tainted(), 120)
        return rows

    def the_node_also_ran_the_api_server(self) -> str:
        relay = self.enter_context(ApiRelay(self.plane.port))
        self.kubelets.api_port = relay.server_address[1]
        self.plane.kubectl("rollout", "restart", "-n", SYSTEM, "deployment/twinshore-controller")
        node = self.gather_on_the_database_node()
        self.kubelets.api_port = self.plane.port
        relay.silence()
        node.cut_power()
        rows = self.wait_moved(node)
        node.boot()
        return rows

    def an_unreplicated_volume_keeps_only_its_own_pod(self) -> str:
        _, node, _ = self.begin()
        labels, site = {"app": "scratch"}, site_of(self.kubelets.pod("site-", node))
        spec = {"nodeName": node.name, "terminationGracePeriodSeconds": 1,
                "containers": [{"name": "main", "image": "none", "command": ["sleep", "infinity"],
                                "volumeMounts": [{"name": "data", "mountPath": "/data"}]}],
                "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "scratch"}}]}
        self.plane.apply({"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": "single"},
                          "provisioner": DRIVER, "parameters": {**SECTORS, "replication": "none", "primary": site}},
                         claim("scratch", "16Mi", storageClassName="single"))
        self.plane.kubectl("wait", "pvc/scratch", "--for=jsonpath={.status.phase}=Bound", "--timeout=180s")
        self.plane.apply({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "scratch"}, "spec": {
            "selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": spec}}})
        self.plane.kubectl("rollout", "status", "deployment/scratch")
        path = self.kubelets.pod("scratch").path
        node.cut_power()
        wait("the database runs elsewhere", lambda: self.kubelets.pod("db-0").node is not node, 180)
        rows = self.keeps_every_row()
        self.event("FailoverSkipped", f"cannot reach {site}", "Pod")
        expect("the other pod stays", "deletionTimestamp" not in self.plane.get(path)["metadata"])
        skipped = [e["message"] for e in self.plane.items("/api/v1/events?fieldSelector=reason%3DFailoverSkipped")]
        expect("no event calls the node not Ready", not any("is not Ready" in text for text in skipped), skipped)
        node.boot()
        self.plane.kubectl("delete", "deployment/scratch", "pvc/scratch")
        wait("its group is gone", lambda: len(self.cluster()["groups"]) == 1, 180)
        return rows

    def one_signal_moves_nothing(self) -> str:
        pod, node, uid = self.begin()
        plugin, helper = self.kubelets.pod("node", node).send, pod.volumes["data"].processes[0].send_signal
        with stopped(helper):
            time.sleep(OUTAGE_SECONDS)
        self.expect_unmoved(node, uid)
        node.silent = True
        with stopped(plugin):
            time.sleep(OUTAGE_SECONDS)
            node.silent = False
            node.renew_lease()
            with stopped(helper):
                self.event("FailoverSkipped", "kubelet has renewed its own", "Pod")
        return self.expect_unmoved(node, uid)

    def a_crash_of_the_plugin_and_the_supervisor_moves_nothing(self) -> str:
        pod, node, uid = self.begin()
        ours = [self.kubelets.pod(component, node) for component in ("node", "supervisor")]
        with stopped(pod.volumes["data"].processes[0].send_signal):
            for own in ours:
                own.backs_off = True
                own.kill(False)
                own.report(False, False)
            self.event("FailoverSkipped", "is not running there", "Pod")
        for own in ours:
            own.backs_off = False
        return self.expect_unmoved(node, uid)

    def outages_of_the_api_server_and_the_storage_move_nothing(self) -> str:
        pod, node, uid = self.begin()
        with stopped(pod.volumes["data"].processes[0].send_signal):
            with stopped(self.plane.processes["kube-apiserver"].send_signal):
                time.sleep(OUTAGE_SECONDS)
            for _ in range(OUTAGE_SECONDS):
                self.wait_renewal(node)
        self.expect_unmoved(node, uid)
        node.silent = True
        with stopped(self.kubelets.pod("node", node).send):
            with stopped(*(self.kubelets.pod("site-", n).send for n in self.nodes.values())):
                time.sleep(OUTAGE_SECONDS)
            self.keeps_every_row()
        node.silent = False
        return self.expect_unmoved(node, uid)

    def an_upgrade_of_the_chart_moves_nothing(self) -> str:
        pod, node, uid = self.begin()
        plugin = self.kubelets.pod("node", node)
        with stopped(pod.volumes["data"].processes[0].send_signal):  # as if its supervisor were being replaced too
            self.helm_upgrade("--reuse-values", "--set=node.maxVolumes=100")
            self.begin()
        expect("the plugin was replaced", self.kubelets.pod("node", node) is not plugin)
        return self.expect_unmoved(node, uid)

    def the_loop_is_killed_after_each_step(self) -> str:
        _, node, uid = self.begin()
        self.limit_the_loop("nodes", "pods", "nodes/status")
        node.cut_power()
        wait("the taint is refused", lambda: any(
            'cannot patch resource "nodes"' in pod.log_path.read_text() for pod in self.running("controller")), 120)
        expect("nothing is revoked without it", self.holders() == [node.name])
        for withheld, done in ((("pods", "nodes/status"), self.tainted),
                               (("pods", "nodes/status"), lambda: not self.holders()),
                               (("nodes/status",), lambda: self.uid() != uid),
                               ((), lambda: not self.plane.get(node.path)["status"].get("volumesInUse"))):
            self.limit_the_loop(*withheld)
            wait(f"the step before {withheld}", done, 180)
            self.kill_the_loop()
        rows = self.wait_moved(node)
        expect("it was never taken for a restart",
               not self.plane.items("/api/v1/events?fieldSelector=reason%3DAttachmentFailed"))
        node.boot()
        return rows

    def lose_the_database_node(self) -> Node:
        node = self.begin()[1]
        node.cut_power()
        self.wait_moved(node)
        expect("it is tainted", self.tainted() == [node.name])
        return node

    def switching_off_removes_the_taint(self) -> None:
        for off in "nodeFailover.fast=false", "nodeFailover.fast=false,nodeFailover.enabled=false":
            node = self.lose_the_database_node()
            self.helm_upgrade("--reuse-values", "--force-conflicts", f"--set={off}")  # with limit_the_loop's patch
            wait("the taint is gone", lambda: not self.tainted(), 120)
            node.boot()
            self.helm_upgrade("--reuse-values", "--set=nodeFailover.fast=true,nodeFailover.enabled=true")

    def uninstalling_removes_the_taint(self) -> None:
        self.helm_upgrade("--reuse-values", "--set=uninstallGuard=false")
        node = self.lose_the_database_node()
        self.plane.kubectl("taint", "node", node.name, "other=kept:NoSchedule")
        self.plane.run_tool("helm", "uninstall", SYSTEM, "-n", SYSTEM)
        expect("only ours is gone", [t["key"] for t in self.plane.get(node.path)["spec"]["taints"]] == ["other"])
        wait("the Leases are gone", lambda: not self.renewals(), 120)

    def hold(self) -> None:
        code.interact(f"KUBECONFIG={self.plane.kubeconfig}", local={"bed": self, "stopped": stopped})

    def scenes(self) -> tuple:
        return (self.hold,) if "hold" in sys.argv else (
            self.the_node_with_the_pod_primary_and_attacher_dies, self.the_node_also_ran_the_api_server,
            self.an_unreplicated_volume_keeps_only_its_own_pod, self.one_signal_moves_nothing,
            self.a_crash_of_the_plugin_and_the_supervisor_moves_nothing,
            self.outages_of_the_api_server_and_the_storage_move_nothing, self.an_upgrade_of_the_chart_moves_nothing,
            self.the_loop_is_killed_after_each_step, self.switching_off_removes_the_taint,
            self.uninstalling_removes_the_taint)


if __name__ == "__main__":
    sys.exit(outcome(lambda arguments: run(arguments, FastFailover, "10m"), sys.argv[1:]))
