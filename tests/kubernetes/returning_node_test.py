#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""returning_node_test.py BUILD: node failover under a real kubelet, with external sites.

A pod writes each of its records to a filesystem, an encrypted filesystem and a raw block claim, and then logs it.
It belongs to a Deployment, whose next pod starts while the previous one still has the volumes staged.
The only node is a guest, so the controller runs on this machine, with the rights that the chart gives it.
"""
import os
import sys

from bed_images import prepare
from cluster_test import PODS, play_all
from csi_driver import Pool
from deployment import SYSTEM, claim, deployed, pod_spec
from machine import outcome
from scenes import expect
from stand_in import ATTACHMENTS, VOLUMES
from testbed import HOST_IN_GUEST, is_ready, wait

ENCRYPTED = {"replication": "sync", "encryption": "luks2", "csi.storage.k8s.io/node-stage-secret-name": "key",
             "csi.storage.k8s.io/node-stage-secret-namespace": SYSTEM}
VALUES = {"nodeFailover": {"enabled": True}, "storageClasses": {"encrypted": {"parameters": ENCRYPTED}}}
WRITER = """touch /data/log; n=$(wc -l < /data/log)
put() { echo "$n $HOSTNAME" | dd status=none "$@"; }
while n=$((n + 1)); put of=/dev/raw seek=$n conv=sync,notrunc,fsync &&
        put of=/secret/log oflag=append conv=notrunc,fsync && put of=/data/log oflag=append conv=notrunc,fsync; do
    echo "$n $HOSTNAME"; sleep 2
done
echo "write failed"; sleep 1000000"""
READERS = ("cat /data/log", "cat /secret/log", "head -c 1048576 /dev/raw | tr -d '\\0'")
LEFTOVERS = ("ls -d /sys/block/nbd*/pid /sys/block/dm-* /sys/block/loop*/loop /run/twinshore-csi/staged/* "
             "/var/lib/kubelet/pods/*/volumes/*csi/* /var/lib/kubelet/pods/*/volumeDevices/*/* "
             "/var/lib/kubelet/plugins/kubernetes.io/csi/*/*/globalmount 2> /dev/null")


class Scenes:
    def __init__(self, pool, plane, nodes):
        self.pool, self.plane, (self.node,) = pool, plane, nodes
        self.pod, self.acknowledged = None, set()

    def read_log(self):
        log = self.plane.get(f"{PODS}/{self.pod}/log")
        expect("the writer sees no error", "write failed" not in log, log[-300:])
        self.acknowledged.update(log.splitlines())
        return log

    def a_new_pod_writes(self):
        self.pod = wait("a new pod", lambda: next((pod["metadata"]["name"] for pod in self.plane.items(PODS)
                                                   if pod["metadata"]["name"] != self.pod and is_ready(pod)), None))
        wait("its first record", self.read_log)
        for reader in READERS:
            stored = set(self.plane.kubectl("exec", self.pod, "--", "sh", "-c", reader).splitlines())
            expect(f"{reader} has every record", self.acknowledged <= stored, self.acknowledged - stored)
        return f"{len(self.acknowledged)} records"

    def wait_clean(self):
        wait("nothing is left of the volumes", lambda: not self.node.run(LEFTOVERS)[1])
        wait("kubelet uses no volume",
             lambda: not self.plane.get(f"/api/v1/nodes/{self.node.name}")["status"].get("volumesInUse"))

    def has_event(self, reason):
        return self.plane.items(f"/api/v1/events?fieldSelector=reason%3D{reason},involvedObject.name%3D{self.pod}")

    def a_pod_writes_to_three_kinds_of_claim(self):
        spec = pod_spec(WRITER, volumeDevices=[{"name": "raw", "devicePath": "/dev/raw"}],
                        volumeMounts=[{"name": name, "mountPath": f"/{name}"} for name in ("data", "secret")])
        spec["volumes"] = [{"name": n, "persistentVolumeClaim": {"claimName": n}} for n in ("data", "secret", "raw")]
        spec["terminationGracePeriodSeconds"] = 15  # it ignores SIGTERM
        self.plane.kubectl("create", "secret", "generic", "key", "-n", SYSTEM, "--from-literal=passphrase=test")
        self.plane.apply(claim("data"), claim("secret", storageClassName="encrypted"), claim("raw", volumeMode="Block"),
                         {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "db"}, "spec": {
                             "selector": {"matchLabels": {"app": "db"}},
                             "template": {"metadata": {"labels": {"app": "db"}}, "spec": spec}}})
        return self.a_new_pod_writes()

    def the_pod_leaves_a_dead_node(self):
        self.plane.kubectl("cordon", self.node.name)  # so that the next pod does not hide leftovers
        self.node.run("sync")  # its images and kubelet's directories survive
        self.read_log()
        self.node.qemu.kill()
        self.node.qemu.wait()
        wait("the decision", lambda: self.has_event("NodeFailover"))
        wait("the volumes are detached", lambda: not self.plane.items(ATTACHMENTS), 120)
        expect("the pod is gone", self.pod not in [pod["metadata"]["name"] for pod in self.plane.items(PODS)])

    def the_node_returns_and_cleans_up(self):
        self.node.boot(keep_disk=True)
        self.node.wait_ready()
        wait("kubelet finds the old pod's volumes", lambda: self.node.run(
            "grep -q 'UnmountVolume started.*csi.twinshore' /var/log/kubelet.log")[0] == 0)
        self.wait_clean()

    def it_takes_the_pod_again(self):
        self.plane.kubectl("uncordon", self.node.name)
        return self.a_new_pod_writes()

    def failed_attachments_are_replaced_on_the_same_node(self):
        self.read_log()
        for volume in self.plane.items(VOLUMES):
            handle = volume["spec"]["csi"]["volumeHandle"]
            self.pool.ctl(self.pool.groups()[handle.split("/")[0]]["primary"], "holder", "release", handle,
                          f"{self.node.name}@test")
        wait("the decision", lambda: self.has_event("AttachmentFailed"))
        return self.a_new_pod_writes()

    def deletion_leaves_nothing(self):
        self.plane.kubectl("delete", "deployment/db", "--wait=false")
        self.wait_clean()


def run(arguments):
    prepare()
    with Pool(os.path.abspath(arguments[0]), host=HOST_IN_GUEST, nbd_tls=True, stores=1) as pool, \
            deployed(pool, 1, VALUES, grace_period="3m", controller_on_host=True) as bed:
        s = Scenes(pool, *bed)
        return play_all(s.a_pod_writes_to_three_kinds_of_claim, s.the_pod_leaves_a_dead_node,
                        s.the_node_returns_and_cleans_up, s.it_takes_the_pod_again,
                        s.failed_attachments_are_replaced_on_the_same_node, s.deletion_leaves_nothing)


if __name__ == "__main__":
    sys.exit(outcome(run, sys.argv[1:]))
