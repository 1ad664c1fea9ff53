#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""node_failover_test.py BUILD [SCENE...]: PostgreSQL leaves a failed node without a command, and only a failed one.

The control plane is real and has its default timers, and so has nodeFailover. Pods are processes of this machine, as
in pool_test.py. A node fails by falling silent, so Kubernetes has to notice that itself.
"""
import json
import os
import signal
import subprocess
import sys
import time

from bed_images import ROOT  # noqa: F401 (it extends sys.path)
from cluster import unwind_on_sigterm
from deployment import SYSTEM, claim
from host_kubelet import Kubelets
from machine import outcome
from pool_test import OURS, SECTORS, SMALL, STORAGE, Scenes, prepare
from scenes import expect, play
from stand_in import ATTACHMENTS, VOLUMES
from testbed import ControlPlane, is_ready, wait
from upstream_sidecars import program_of

DATABASE = "/api/v1/namespaces/default/pods/db-0"
ROLE = f"/apis/rbac.authorization.k8s.io/v1/clusterroles/{SYSTEM}-controller"
LEASES = f"/apis/coordination.k8s.io/v1/namespaces/{SYSTEM}/leases"
LEADER = f"{LEASES}/external-attacher-leader-csi-twinshore"
RESTARTS = "twinshore/restarts"
OUTAGE_SECONDS = 40  # longer than nodeFailover.after


def site_of(pod):
    return pod.component[len("site-"):]


class NodeFailover(Scenes):
    rules, values = None, {"enabled": True}

    def ctl(self, *args):
        """Run a command at the primary."""
        node = self.node_of(self.cluster()["groups"][0]["primary"])
        p = self.kubelets.pod("site-", node).execute("twinshore", "--json", *args)
        expect(f"twinshore {args} succeeds", p.returncode == 0, p.stdout + p.stderr)
        return json.loads(p.stdout)

    def holders(self):
        return [holder["node"].partition("@")[0] for volume in self.ctl("holder", "list")["objects"]
                for holder in volume["holders"]]

    def uid(self):
        return self.plane.get(DATABASE)["metadata"]["uid"]

    def volume(self):
        return next(volume for volume in self.plane.items(VOLUMES) if "csi" in volume["spec"])

    def token(self):
        return self.plane.items(ATTACHMENTS)[0]["status"]["attachmentMetadata"]["token"]

    def set_restarts(self, value):
        self.plane.patch(f"{VOLUMES}/{self.volume()['metadata']['name']}", metadata={"annotations": {RESTARTS: value}})

    def begin(self):
        wait("each node's site", lambda: all(self.kubelets.pod("site-", node).pid() for node in self.nodes.values()))
        self.wait_sites(3)
        self.copies()
        self.plane.request("DELETE", "/api/v1/namespaces/default/events")
        pod = self.kubelets.pod("db-0")
        return pod, pod.node, self.uid()

    def wait_moved(self, node):
        self.event("NodeFailover", f"moving the pod off {node.name}", "Pod")
        expect("the node was fenced first", node.name not in self.holders())
        self.event("NodeFailover", "pod db-0", "PersistentVolumeClaim")
        wait("the database runs elsewhere", lambda: self.kubelets.pod("db-0").node is not node, 180)
        return self.keeps_every_row()

    def wait_restarted(self, uid, token, cause):
        self.event("AttachmentFailed", cause, "Pod")
        wait("a new pod", lambda: self.uid() != uid and self.kubelets.pod("db-0").item["metadata"]["uid"] != uid, 180)
        rows = self.keeps_every_row()
        expect("it has a new token", self.token() != token)
        return rows

    def install(self, sites=SMALL):
        self.kubelets.sidecars = ("attacher",) if program_of("attacher") else ()
        for i in 1, 2, 3:
            self.kubelets.add(f"node-{i}", STORAGE)
        self.helm_install({"sites": {"nodeSelector": STORAGE, **sites}, "nodeFailover": self.values,
                           "storageClasses": {"twinshore-sync": {"parameters": SECTORS}}})
        self.start_database("twinshore-sync")

    def the_chart_runs_two_controllers(self):
        self.install()
        pods = self.plane.items(f"{OURS}/pods?labelSelector=app.kubernetes.io/component%3Dcontroller")
        expect("they are on two nodes", len({pod["spec"]["nodeName"] for pod in pods}) == 2, pods)

    def a_stopped_kubelet_moves_nothing_but_a_cut_link_does(self):
        """The cut-off node has writes in its queue when it returns."""
        pod, node, uid = self.begin()
        node.silent = True
        wait("the node is not Ready", lambda: not is_ready(self.plane.get(node.path)), 120)
        self.event("FailoverSkipped", "the storage has heard from it recently", "Pod")
        self.keeps_every_row()
        expect("the pod stays", self.uid() == uid and self.holders() == [node.name])
        helper = pod.volumes["data"].processes[0]
        helper.send_signal(signal.SIGSTOP)
        self.wait_moved(node)
        helper.send_signal(signal.SIGCONT)
        wait("the old attachment has failed", lambda: '"failed"' in subprocess.run(
            [self.kubelets.programs / "twinshore", "--json", "attached", "--state", pod.volumes["data"].dir / "state"],
            capture_output=True, text=True, check=False).stdout, 60)
        node.silent = False
        wait("the node is Ready", lambda: is_ready(self.plane.get(node.path)), 120)
        return self.keeps_every_row()

    def running(self, component):
        return [pod for pod in list(self.kubelets.pods.values()) if pod.component == component and pod.is_wanted()]

    def bring(self, component, node):
        if node in [pod.node for pod in self.running(component)]:
            return
        others = [name for name in self.nodes if name != node.name]
        self.plane.kubectl("taint", "node", *others, "test=:NoSchedule")
        self.plane.request("DELETE", self.kubelets.pod(component).path)
        wait(f"the {component} is on {node.name}", lambda: self.kubelets.pod(component, node).reported == (True, True))
        self.plane.kubectl("taint", "node", *others, "test-")

    def leader(self):
        return self.plane.get(LEADER)["spec"].get("holderIdentity")

    def elect(self, pod):
        """Make its attacher the leader. The stand-in holds no election, but gets a Lease too."""
        pod.lead()
        if not self.kubelets.sidecars:
            self.plane.apply({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "spec": {
                "holderIdentity": pod.pod_name}, "metadata": {"name": LEADER.split("/")[-1], "namespace": SYSTEM}})
        elif wait("a leader", self.leader) != pod.pod_name:
            others = {other: other.sidecars["attacher"] for other in self.running("controller") if other is not pod}
            for process in others.values():
                process.send_signal(signal.SIGSTOP)
            wait("the election", lambda: self.leader() == pod.pod_name, 120)
            for other, process in others.items():
                process.kill()
                wait("its rival runs again", lambda other=other, old=process: other.sidecars["attacher"] is not old)

    def gather_on_the_database_node(self):
        """Put the primary, the operator and the leading controller there."""
        _, node, _ = self.begin()
        for component in "operator", "controller":
            self.bring(component, node)
        self.lead_from(node)
        return node

    def lead_from(self, node):
        """Put the primary and the attacher's leader there."""
        self.elect(self.kubelets.pod("controller", node))
        group, primary, peer = self.copies()
        site = site_of(self.kubelets.pod("site-", node))
        if node not in (primary, peer):
            self.ctl("group", "move", group, "--to", site)
            wait("the node has a copy", lambda: node in self.copies()[1:], 180)
        if self.copies()[1] is not node:
            self.ctl("switchover", group, "--to", site)
        wait("the primary is on that node", lambda: self.copies()[1] is node, 60)
        self.keeps_every_row()

    def the_node_with_the_pod_primary_controller_and_operator_dies(self):
        node = self.gather_on_the_database_node()
        node.cut_power()
        rows = self.wait_moved(node)
        wait("the operator and both controllers run elsewhere",
             lambda: (len(self.running("operator")), len(self.running("controller"))) == (1, 2), 180)
        node.boot()
        return rows

    def an_outage_of_the_api_server_moves_nothing(self):
        _, node, uid = self.begin()
        self.plane.kill()
        time.sleep(OUTAGE_SECONDS)
        self.keeps_every_row()
        self.plane.boot()
        node.silent = True
        self.event("FailoverSkipped", "the storage has heard from it recently", "Pod")  # the loop works again
        node.silent = False
        expect("the pod stays", self.uid() == uid and self.holders() == [node.name])
        return self.keeps_every_row()

    def a_restart_of_the_sites_moves_nothing_from_a_node_that_is_not_ready(self):
        self.kill_the_loop()  # it would not repeat the previous scene's event for five minutes
        _, node, uid = self.begin()
        node.silent = True
        self.event("FailoverSkipped", "the storage has heard from it recently", "Pod")
        sites = [self.kubelets.pod("site-", n) for n in self.nodes.values()]
        for site in sites:
            site.send(signal.SIGSTOP)
        time.sleep(OUTAGE_SECONDS)
        wait("an event with the storage's fault", lambda: any(
            "pool " in e["message"] for e in self.plane.items("/api/v1/events?fieldSelector=reason%3DFailoverSkipped")))
        for site in sites:
            site.send(signal.SIGKILL)
        rows = self.keeps_every_row()
        self.copies()
        expect("the pod stays", self.uid() == uid and self.holders() == [node.name])
        node.silent = False
        return rows

    def exempt_pods_stay_and_are_told_why(self):
        """The other pods never start. They share the database's claim, so it can move only when they are gone."""
        _, node, uid = self.begin()
        self.plane.patch(DATABASE, metadata={"annotations": {"twinshore/failover": "false"}})
        node.lose()
        node.heartbeat()
        self.event("FailoverSkipped", "it has the annotation twinshore/failover", "Pod")

        def spec(**extra):
            data = {"name": "data", "persistentVolumeClaim": {"claimName": "data-db-0"}}
            return {"nodeName": node.name, "tolerations": [{"operator": "Exists"}],
                    "containers": [{"name": "main", "image": "none"}],
                    "volumes": [data, *([{"name": "extra", **extra}] if extra else [])]}

        def owner(kind, name, **extra):
            return {"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name, "labels": {"exempt": ""}},
                    "spec": {"selector": {"matchLabels": {"exempt": name}},
                             "template": {"metadata": {"labels": {"exempt": name}}, "spec": spec(**extra)}}}
        self.plane.apply(
            {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "nfs"}, "spec": {
                "capacity": {"storage": "64Mi"}, "accessModes": ["ReadWriteOnce"],
                "nfs": {"server": "nfs.invalid", "path": "/"}}},
            claim("nfs", storageClassName="", volumeName="nfs"),
            {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "bare", "labels": {"exempt": ""}}, "spec": spec()},
            owner("DaemonSet", "daemon"), owner("ReplicaSet", "host", hostPath={"path": "/tmp"}),
            owner("ReplicaSet", "foreign", persistentVolumeClaim={"claimName": "nfs"}))
        for cause in ("it has no controller", "it can run only on that node", "its hostPath volume extra cannot be",
                      "its claim nfs is of another driver"):
            self.event("FailoverSkipped", cause, "Pod")
        wait("a long silence", lambda: self.ctl("holder", "list")["objects"][0]["holder"]["silent_seconds"] > 35)
        self.plane.patch(DATABASE, metadata={"annotations": None})
        self.event("FailoverSkipped", "it shares a volume with the pod", "Pod")
        expect("nothing has moved", self.uid() == uid and self.holders() == [node.name])
        for kinds in "daemonsets,replicasets", "pods":
            self.plane.kubectl("delete", kinds, "-l", "exempt", "--force", "--wait=false")
        rows = self.wait_moved(node)
        node.boot()
        return rows

    def limit_the_loop(self, *resources):
        """Withhold the rights for some steps, so that the loop is killed exactly before them."""
        self.rules = self.rules or self.plane.get(ROLE)["rules"]
        withheld = {(resource, "patch" if resource.startswith("nodes") else "delete") for resource in resources}
        self.plane.patch(ROLE, rules=[{**rule, "verbs": verbs} for rule in self.rules if (
            verbs := [verb for verb in rule["verbs"] if (rule["resources"][0], verb) not in withheld])])

    def kill_the_loop(self):
        for pod in self.running("controller"):
            pod.kill(False)

    def the_loop_is_killed_after_each_step_of_a_move(self):
        _, node, uid = self.begin()
        self.limit_the_loop("pods", "nodes/status")
        node.lose()
        node.heartbeat()
        wait("the fence", lambda: not self.holders(), 180)
        self.kill_the_loop()
        expect("the pod is still there", self.uid() == uid)
        self.limit_the_loop("nodes/status")
        wait("the pod is deleted", lambda: self.uid() != uid, 180)
        self.kill_the_loop()
        expect("the volume is still in use", self.plane.get(node.path)["status"]["volumesInUse"])
        self.limit_the_loop()
        wait("the volume is free", lambda: not self.plane.get(node.path)["status"].get("volumesInUse"), 180)
        self.kill_the_loop()
        rows = self.wait_moved(node)
        node.boot()
        return rows

    def the_loop_is_killed_after_each_step_of_a_restart(self):
        """The next pod comes to the same node, where the failed attachment still is."""
        pod, node, uid = self.begin()
        node.still_in_use = {pod.volumes["data"].unique_name}  # or Kubernetes may detach it between the two pods
        token, others = self.token(), [name for name in self.nodes if name != node.name]
        self.plane.kubectl("taint", "node", *others, "test=:NoSchedule")
        self.set_restarts(None)
        self.limit_the_loop("pods", "volumeattachments")
        self.ctl("holder", "release", self.volume()["spec"]["csi"]["volumeHandle"])
        wait("the restart is recorded", lambda: RESTARTS in self.volume()["metadata"]["annotations"], 180)
        self.kill_the_loop()
        self.limit_the_loop("volumeattachments")
        wait("the pod is deleted", lambda: "deletionTimestamp" in self.plane.get(DATABASE)["metadata"] or
             self.uid() != uid, 180)
        self.kill_the_loop()
        wait("the next pod", lambda: self.uid() != uid, 180)
        expect("the attachment is still there", self.token() == token)
        wait("it is scheduled", lambda: self.plane.get(DATABASE)["spec"].get("nodeName"))
        node.still_in_use = set()
        self.limit_the_loop()
        rows = self.wait_restarted(uid, token, "was revoked")
        self.plane.kubectl("taint", "node", *others, "test-")
        return rows

    def a_rollback_restarts_the_pod_after_its_backoff(self):
        _, _, uid = self.begin()
        token, group, kept = self.token(), self.copies()[0], set(self.committed)
        self.ctl("snapshot", "create", group, "--name", "before")
        self.sql("insert into t values (-1)")
        self.keeps_every_row()
        last = int(time.time())
        self.set_restarts(f"6 {last}")
        self.ctl("rollback", f"{group}@before", "--force")
        self.event("FailoverSkipped", time.strftime("is due at %Y-%m-%dT%H:%M:%SZ", time.gmtime(last + 16 * 60)), "Pod")
        expect("the pod waits", self.uid() == uid and "deletionTimestamp" not in self.plane.get(DATABASE)["metadata"])
        self.committed &= kept
        self.set_restarts(f"6 {last - 16 * 60}")
        rows = self.wait_restarted(uid, token, "has discarded writes")
        expect("the later row is gone", self.sql("select count(*) from t where n < 0") == "0\n")
        expect("the restart is counted once", self.volume()["metadata"]["annotations"][RESTARTS].startswith("7 "))
        return rows

    def a_forced_failover_restarts_the_pod(self):
        _, _, uid = self.begin()
        token, (group, *nodes), kept = self.token(), self.copies(), set(self.committed)
        primary, peer = (self.kubelets.pod("site-", node) for node in nodes)
        self.set_restarts(None)
        peer.send(signal.SIGSTOP)
        self.keeps_every_row()  # these rows are only at the primary
        primary.send(signal.SIGSTOP)
        peer.kill(False)
        wait("the old copy is promoted", lambda: peer.execute(
            "twinshore", "failover", group, "--to", site_of(peer), "--accept-loss", "unknown",
            "--fenced", site_of(primary)).returncode == 0, 180)
        primary.kill(False)
        self.committed &= kept
        return self.wait_restarted(uid, token, "has discarded writes")

    def scenes(self):
        return (self.the_node_with_the_pod_primary_controller_and_operator_dies,
                self.a_stopped_kubelet_moves_nothing_but_a_cut_link_does,
                self.a_rollback_restarts_the_pod_after_its_backoff, self.a_forced_failover_restarts_the_pod,
                self.exempt_pods_stay_and_are_told_why, self.the_loop_is_killed_after_each_step_of_a_move,
                self.the_loop_is_killed_after_each_step_of_a_restart, self.an_outage_of_the_api_server_moves_nothing,
                self.a_restart_of_the_sites_moves_nothing_from_a_node_that_is_not_ready)


def run(arguments, kind=NodeFailover, grace_period=None):
    build, *chosen = arguments
    prepare()
    unwind_on_sigterm()
    with ControlPlane(grace_period) as plane, Kubelets(plane, os.path.abspath(build)) as kubelets, \
            kind(plane, kubelets) as bed:
        scenes = [bed.the_chart_runs_two_controllers, *(s for s in bed.scenes() if s.__name__ in chosen or not chosen)]
        play([(scene.__name__.replace("_", " "), scene) for scene in scenes])
        return len(scenes)


if __name__ == "__main__":
    sys.exit(outcome(run, sys.argv[1:]))
