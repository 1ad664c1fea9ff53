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
from host_kubelet import Kubelets
from machine import outcome
from pool_test import OURS, SECTORS, SMALL, STORAGE, Scenes, prepare
from scenes import expect, play
from stand_in import ATTACHMENTS
from testbed import ControlPlane, is_ready, wait

DATABASE = "/api/v1/namespaces/default/pods/db-0"


class NodeFailover(Scenes):
    def ctl(self, *args):
        p = wait("the operator's pod answers", lambda: (
            p := self.kubelets.pod("operator").execute("twinshore", "--json", *args)).returncode == 0 and p, 120)
        return json.loads(p.stdout)

    def holders(self):
        return [holder["node"].partition("@")[0] for volume in self.ctl("holder", "list")["objects"]
                for holder in volume["holders"]]

    def uid(self):
        return self.plane.get(DATABASE)["metadata"]["uid"]

    def begin(self):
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

    def the_chart_runs_two_controllers(self):
        for i in 1, 2, 3:
            self.kubelets.add(f"node-{i}", STORAGE)
        self.helm_install({"sites": {"nodeSelector": STORAGE, **SMALL}, "nodeFailover": {"enabled": True},
                           "storageClasses": {"twinshore-sync": {"parameters": SECTORS}}})
        self.start_database("twinshore-sync")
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

    def the_node_with_the_pod_and_the_primary_dies(self):
        _, node, _ = self.begin()
        group, primary, peer = self.copies()
        site = self.kubelets.pod("site-", node).component[len("site-"):]
        if node not in (primary, peer):
            self.ctl("group", "move", group, "--to", site)
            self.copies(without=peer)
        if node is not primary:
            self.ctl("switchover", group, "--to", site)
        wait("the primary is on the pod's node", lambda: self.copies()[1] is node, 60)
        count, began = len(self.committed), time.monotonic()
        node.silent = True
        node.lose()
        wait("a commit", lambda: len(self.committed) > count + 2, 300)
        pause = time.monotonic() - began
        rows = self.wait_moved(node)
        node.boot()
        self.wait_sites(3)
        return f"{rows}; commits resumed after {pause:.0f} s"

    def a_loop_that_was_killed_after_a_step_continues(self):
        """The steps that it had taken are taken by hand, before the node could be silent for long enough."""
        for steps in 1, 2:
            _, node, _ = self.begin()
            volume, = self.ctl("holder", "list")["objects"]
            node.lose()
            node.heartbeat()
            self.ctl("holder", "release", f"{volume['group']}/{volume['name']}")
            if steps == 2:
                self.plane.kubectl("delete", "pod/db-0", "--force", "--ignore-not-found", "--wait=false")
            wait("the database runs elsewhere", lambda lost=node: self.kubelets.pod("db-0").node is not lost, 120)
            self.keeps_every_row()
            node.boot()

    def a_revoked_hold_restarts_the_pod_with_a_new_token(self):
        _, _, uid = self.begin()
        group, _, _ = self.copies()
        token = self.plane.items(ATTACHMENTS)[0]["status"]["attachmentMetadata"]["token"]
        self.ctl("holder", "release", f"{group}/{self.ctl('holder', 'list')['objects'][0]['name']}")
        self.event("AttachmentFailed", "was revoked", "Pod")
        wait("a new pod", lambda: self.uid() != uid and self.kubelets.pod("db-0").item["metadata"]["uid"] != uid, 180)
        rows = self.keeps_every_row()
        expect("it has a new token", self.plane.items(ATTACHMENTS)[0]["status"]["attachmentMetadata"]["token"] != token)
        return rows

    def scenes(self):
        return (self.the_node_with_the_pod_and_the_primary_dies,
                self.a_stopped_kubelet_moves_nothing_but_a_cut_link_does,
                self.a_loop_that_was_killed_after_a_step_continues,
                self.a_revoked_hold_restarts_the_pod_with_a_new_token)


def run(arguments):
    build, *chosen = arguments
    prepare()
    unwind_on_sigterm()
    with ControlPlane(default_timers=True) as plane, Kubelets(plane, os.path.abspath(build)) as kubelets, \
            NodeFailover(plane, kubelets) as bed:
        scenes = [bed.the_chart_runs_two_controllers, *(s for s in bed.scenes() if s.__name__ in chosen or not chosen)]
        play([(scene.__name__.replace("_", " "), scene) for scene in scenes])
        return len(scenes)


if __name__ == "__main__":
    sys.exit(outcome(run, sys.argv[1:]))
