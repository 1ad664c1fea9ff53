#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""cluster_test.py BUILD [external|internal]: the chart and the driver under a real kubelet.

With external sites, a StatefulSet appends numbered records with fsync and logs each one that is durable. It must
see no error and lose no record through all scenes. The second part runs the sites in the cluster.
"""
import os
import shutil
import signal
import sys

from bed_images import ROOT, prepare
from csi_driver import Pool
from deployment import SYSTEM, claim, deployed, pod_spec
from machine import outcome
from scenes import expect, play
from stand_in import CONTENTS, SNAPSHOT_GROUP, VOLUMES, claim_path
from testbed import HOST_IN_GUEST, NODE_ADDRESS, is_ready, wait

PODS = "/api/v1/namespaces/default/pods"
# For three members that share one emulated CPU with kubelet.
SLOW_TIMERS = {"heartbeat": "1s", "election": "8s", "ping": "1s", "peer_drop": "10s", "lease": "14s",
               "suspend_max": "2m", "disk_stall": "5m"}
WRITER = """touch /data/log; n=$(wc -l < /data/log)
while n=$((n + 1)); echo "$n $NODE" | dd of=/data/log oflag=append conv=notrunc,fsync status=none; do
    echo "$n $NODE"; sleep 0.5
done
echo "write failed"; sleep 1000000"""


class Scenes:
    def __init__(self, pool, plane, nodes):
        self.pool, self.plane, self.first, self.second = pool, plane, nodes[0], nodes[-1]

    def acknowledged(self):
        log = self.plane.get(f"{PODS}/db-0/log")
        expect("the writer sees no error", "write failed" not in log, log[-300:])
        return log.splitlines()

    def keeps_writing(self):
        count = len(wait("the first write", self.acknowledged))
        wait("further writes", lambda: len(self.acknowledged()) >= count + 4)
        acknowledged = self.acknowledged()
        stored = self.shell("db-0", "dd if=/data/log iflag=direct bs=1M status=none").splitlines()
        expect("no record is lost", set(acknowledged) <= set(stored), (acknowledged, stored))
        expect("the pod has not restarted",
               self.plane.get(f"{PODS}/db-0")["status"]["containerStatuses"][0]["restartCount"] == 0)
        return stored

    def shell(self, pod, script):
        return self.plane.kubectl("exec", pod, "--", "sh", "-c", script)

    def volume(self):
        return self.plane.items(VOLUMES)[0]["spec"]["csi"]["volumeHandle"]

    def restart(self, component):
        path = (f"/api/v1/namespaces/{SYSTEM}/pods?labelSelector=app.kubernetes.io/component%3D{component}"
                f"&fieldSelector=spec.nodeName%3D{self.first.name}")
        old = self.plane.items(path)[0]["metadata"]["uid"]
        self.plane.request("DELETE", path)
        wait("a new pod", lambda: any(p["metadata"]["uid"] != old and is_ready(p) for p in self.plane.items(path)))
        self.keeps_writing()

    def a_stateful_set_writes(self):
        preference = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [self.first.name]}]}
        affinity = {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 100, "preference": preference}]}
        spec = {**pod_spec(WRITER), "securityContext": {"runAsUser": 1000, "fsGroup": 1000},
                "affinity": {"nodeAffinity": affinity}}
        self.plane.apply({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "db"}, "spec": {
            "selector": {"matchLabels": {"app": "db"}}, "volumeClaimTemplates": [claim("data")],
            "template": {"metadata": {"labels": {"app": "db"}}, "spec": spec}}})
        expect("it runs on the first node", self.keeps_writing()[0] == f"1 {self.first.name}")

    def the_primary_site_is_killed(self):
        group = self.volume().split("/")[0]
        self.pool.wait_in_sync(group)
        primary = self.pool.groups()[group]["primary"]
        self.pool.kill(primary)
        self.keeps_writing()
        self.pool.start(primary)
        self.pool.wait_in_sync(group, "west" if primary == "east" else "east")

    def the_plugin_pod_restarts(self):
        helper = self.first.run("pidof twinshore")
        self.restart("node")
        expect("the attachment is undisturbed", helper[0] == 0 and self.first.run("pidof twinshore") == helper)

    def the_supervisor_pod_restarts(self):
        self.restart("supervisor")

    def the_volume_grows_online(self):
        path = claim_path("default", "data-db-0")
        self.plane.patch(path, spec={"resources": {"requests": {"storage": "256Mi"}}})
        wait("the controller's part", lambda: self.plane.items(VOLUMES)[0]["spec"]["capacity"]["storage"] == "256Mi")
        self.plane.patch(f"{PODS}/db-0", metadata={"annotations": {"sync": "now"}})  # spares kubelet's next period
        wait("the node's part", lambda: self.plane.get(path)["status"]["capacity"]["storage"] == "256Mi")
        expect("the filesystem has grown", int(self.shell("db-0", "stat -fc %b /data")) * 4096 > 200 << 20)
        self.keeps_writing()

    def a_snapshot_restores_beside_a_raw_volume(self):
        before = self.acknowledged()
        self.plane.apply({"apiVersion": f"{SNAPSHOT_GROUP}/v1", "kind": "VolumeSnapshot", "metadata": {"name": "s"},
                          "spec": {"source": {"persistentVolumeClaimName": "data-db-0"}}})
        wait("the snapshot", lambda: self.plane.get(f"{CONTENTS}/default-s").get("status"))
        after = self.keeps_writing()
        spec = pod_spec("sleep 1000000", volumeDevices=[{"name": "raw", "devicePath": "/dev/raw"}])
        spec["volumes"] = [{"name": name, "persistentVolumeClaim": {"claimName": name}} for name in ("data", "raw")]
        source = {"apiGroup": SNAPSHOT_GROUP, "kind": "VolumeSnapshot", "name": "s"}
        self.plane.apply(claim("data", "256Mi", dataSource=source), claim("raw", volumeMode="Block"),
                         {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "reader"},
                          "spec": {**spec, "nodeSelector": {"kubernetes.io/hostname": self.second.name}}})
        wait("the reader", lambda: is_ready(self.plane.get(f"{PODS}/reader")))
        restored = self.shell("reader", "cat /data/log").splitlines()
        expect("it has the records up to the snapshot", set(before) <= set(restored) < set(after), restored)
        raw = self.shell("reader", "echo raw | dd of=/dev/raw conv=fsync && head -c 3 /dev/raw")
        expect("the raw volume works", raw == "raw", raw)

    def the_volume_leaves_a_frozen_node(self):
        def old_log():
            return self.first.run("cut -d ' ' -f 4- /var/log/pods/default_db-0_*/main/0.log")[1].splitlines()
        self.first.run("kill -STOP $(cat /run/kubelet.pid)")  # so that the old pod still runs after the thaw
        self.first.qemu.send_signal(signal.SIGSTOP)
        self.plane.kubectl("taint", "node", self.first.name, "node.kubernetes.io/out-of-service=nodeshutdown:NoExecute")
        self.plane.kubectl("delete", "pod", "db-0", "--force", "--wait=false")
        wait("the pod has moved", lambda: self.plane.get(f"{PODS}/db-0")["spec"].get("nodeName") == self.second.name)
        moved = self.keeps_writing()
        self.first.qemu.send_signal(signal.SIGCONT)
        wait("the thawed writer fails", lambda: "write failed" in old_log())
        old = {line for line in old_log() if line.endswith(self.first.name)}
        expect("all that it was ever acknowledged has moved", old and old <= set(moved), (old, moved))
        status, output = self.first.run("dd if=/dev/zero of=$(grep -om1 '^/dev/nbd[0-9]*' /proc/mounts) bs=4k count=1 "
                                        "oflag=direct")
        expect("its device refuses writes", status != 0 and "Input/output error" in output, output)
        stored = self.keeps_writing()
        expect("the records are consecutive", [int(r.split()[0]) for r in stored] == list(range(1, len(stored) + 1)))
        self.first.run("kill -CONT $(cat /run/kubelet.pid)")

    def deletion_leaves_nothing(self):
        self.plane.kubectl("delete", "statefulset,pod,pvc,volumesnapshot", "--all", "--wait=false")
        wait("the volumes are deleted", lambda: not self.plane.items(VOLUMES) and not self.plane.items(CONTENTS))
        self.pool.expect_empty()
        for node in (self.first, self.second):
            wait(f"{node.name} has no device", lambda node=node: node.run("ls /sys/block/nbd*/pid")[0] != 0)

    def rights_are_minimal_and_examples_valid(self):
        account = f"--as=system:serviceaccount:{SYSTEM}:{SYSTEM}-controller"
        rights = [line.split() for line in self.plane.kubectl("auth", "can-i", "--list", "-n", SYSTEM,
                                                              account).splitlines()]
        expect("it may use volumes", any(r[0] == "persistentvolumes" for r in rights), rights)
        sensitive = sorted(" ".join(r) for r in rights if r[0] in ("secrets", "pods", "configmaps", "*.*"))
        expect("it reads no secret and only its own ConfigMap, and changes no pod",
               sensitive == [f"configmaps [] [{SYSTEM}-survey] [get]", "pods [] [] [list]"], rights)
        self.plane.kubectl("apply", "-f", f"{ROOT}/tools/deploy/storageclasses.yaml")

    def a_site_pod_restarts(self):
        def watermark_files():
            return self.first.run("stat -c '%i %n' /run/twinshore-watermarks/var/lib/twinshore/east/twinshore-*")
        before = watermark_files()
        self.restart("site-east")
        expect("the new pod uses the old one's watermarks", before[0] == 0 and watermark_files() == before, before)

    def the_operator_role_causes_no_warning(self):
        refusals = [e["message"] for e in self.plane.items("/api/v1/events") if "requires the role" in e["message"]]
        expect("no request is refused", not refusals, refusals)


def play_all(*scenes):
    play([(scene.__name__, scene) for scene in scenes])
    return len(scenes)


def external(build):
    with Pool(build, host=HOST_IN_GUEST, nbd_tls=True, stores=1) as pool, deployed(pool, 2) as bed:
        s = Scenes(pool, *bed)
        return play_all(s.rights_are_minimal_and_examples_valid, s.a_stateful_set_writes, s.the_primary_site_is_killed,
                        s.the_plugin_pod_restarts, s.the_supervisor_pod_restarts, s.the_volume_grows_online,
                        s.a_snapshot_restores_beside_a_raw_volume, s.the_volume_leaves_a_frozen_node,
                        s.deletion_leaves_nothing)


def internal(build, release=None):
    pool = Pool(build, host=NODE_ADDRESS, stores=1)  # never started: it only issues the certificates
    pool.make_certs()
    members = [{"name": name, "node": "127.0.1.1", "address": NODE_ADDRESS, "secret": name, "portOffset": 10 * i,
                "witness": name == "witness"} for i, name in enumerate(pool.all)]
    sites = {"members": members, "adminSecret": "csi-admin", "nbdSecret": "csi-nbd", "storeSize": "128MiB",
             "readinessProbe": {"periodSeconds": 45, "timeoutSeconds": 120}, "operatorIntervalSeconds": 120,
             "config": {"memory": "64MiB", "timers": SLOW_TIMERS},
             "resources": {"requests": {"cpu": "200m", "memory": "100Mi"}}}
    with deployed(pool, 1, {"pools": [], "sites": sites}, release=release) as bed:
        shutil.rmtree(pool.dir)
        s = Scenes(pool, *bed)
        return play_all(s.a_stateful_set_writes, s.a_site_pod_restarts, s.the_operator_role_causes_no_warning)


def run(arguments):
    prepare()
    parts = {"external": external, "internal": internal}
    return sum(parts[name](os.path.abspath(arguments[0])) for name in arguments[1:] or parts)


if __name__ == "__main__":
    sys.exit(outcome(run, sys.argv[1:]))
