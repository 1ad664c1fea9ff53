# SPDX-License-Identifier: Apache-2.0
"""Node failover between a real control plane and real sites, without kubelets.

Nodes and pods are only objects. Kubernetes attaches their volumes, but nothing connects, so every hold falls silent.
"""
import contextlib
import shutil
import urllib.request
from collections.abc import Iterator

import pytest

from api_relay import ApiRelay
from bed_images import CLUSTER, ROOT, install, write
from cluster import BUILD, Failed
from csi_driver import Controller, Pool
from deployment import IMAGE, SYSTEM, claim, host_controller
from stand_in import ATTACHMENTS, DRIVER, VOLUMES, StandIn, claim_path
from testbed import ControlPlane, free_ports, wait

pytestmark = [pytest.mark.pool, pytest.mark.timeout(900)]
PODS = "/api/v1/namespaces/default/pods"
ADMISSION = "admissionregistration.k8s.io/v1"
PATIENCE_S = 90  # less than Kubernetes waits before it evicts a pod or detaches a volume by itself


class Bed:
    def __init__(self, pool: Pool, plane: ControlPlane, sidecars: StandIn) -> None:
        self.pool, self.plane, self.sidecars, (self.port,) = pool, plane, sidecars, free_ports(1)

    def loop(self, entry: dict | None = None, url: str | None = None) -> Controller:
        return host_controller(self.pool, self.plane, "test", entry,
                               ("--node-failover=5s", f"--metrics=127.0.0.1:{self.port}"), url)

    def wait_ok(self, value: int) -> None:
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

        def reported() -> bool:
            with opener.open(f"http://127.0.0.1:{self.port}/metrics", timeout=60) as reply:
                return f"node_failover_ok {value}\n" in reply.read().decode()
        wait(f"node_failover_ok is {value}", reported, PATIENCE_S)

    def add_node(self, node: str, pods: dict[str, list[str]]) -> None:
        """`pods` has the claims of each. Those named async-* share a group, and every other gets its own."""
        claims = {name for names in pods.values() for name in names}
        self.plane.request("POST", "/api/v1/nodes", {"metadata": {"name": node, "annotations": {
            "volumes.kubernetes.io/controller-managed-attach-detach": "true"}}})
        self.set_ready(node, "True")
        self.plane.apply({"apiVersion": "storage.k8s.io/v1", "kind": "CSINode", "metadata": {"name": node},
                          "spec": {"drivers": [{"name": DRIVER, "nodeID": f"{node}@test"}]}},
                         *(claim(name, "16Mi", storageClassName="async" if name.startswith("async-") else "apart")
                           for name in claims))
        wait("bound claims", lambda: all(
            self.plane.get(claim_path("default", name))["status"]["phase"] == "Bound" for name in claims))
        self.add_pods(node, pods)

    def add_pods(self, node: str, pods: dict[str, list[str]]) -> None:
        claims = {name for names in pods.values() for name in names}
        owner = self.plane.get("/api/v1/namespaces/default/serviceaccounts/default")  # any controller will do
        for pod, names in pods.items():
            self.plane.request("POST", PODS, {
                "metadata": {"name": pod, "ownerReferences": [{
                    "apiVersion": "v1", "kind": "ServiceAccount", "name": "default", "controller": True,
                    "uid": owner["metadata"]["uid"]}]},
                "spec": {"nodeName": node, "containers": [{"name": "main", "image": "none", "volumeMounts": [
                    {"name": name, "mountPath": f"/{name}"} for name in names]}],
                         "volumes": [{"name": name, "persistentVolumeClaim": {"claimName": name}} for name in names]}})
        wait("attached volumes", lambda: all(map(self.token, claims)), 2 * PATIENCE_S)
        self.plane.patch(f"/api/v1/nodes/{node}/status", status={
            "volumesInUse": [f"kubernetes.io/csi/{DRIVER}^{self.handle(name)}" for name in claims]})

    def set_ready(self, node: str, status: str) -> None:
        self.plane.patch(f"/api/v1/nodes/{node}/status", status={"conditions": [{"type": "Ready", "status": status}]})

    def volume(self, name: str) -> dict:
        return self.plane.get(f"{VOLUMES}/{self.plane.get(claim_path('default', name))['spec']['volumeName']}")

    def handle(self, name: str) -> str:
        return self.volume(name)["spec"]["csi"]["volumeHandle"]

    def token(self, name: str) -> str | None:
        volume = self.volume(name)["metadata"]["name"]
        return next((a["status"]["attachmentMetadata"]["token"] for a in self.plane.items(ATTACHMENTS)
                     if a["spec"]["source"]["persistentVolumeName"] == volume and a["status"]["attached"]), None)

    def pod(self, name: str) -> dict | None:
        return next((pod["metadata"] for pod in self.plane.items(PODS) if pod["metadata"]["name"] == name), None)

    def wait_event(self, pod: str, reason: str, text: str) -> None:
        wait(f"an event {reason} of {pod}: {text}", lambda: any(text in e["message"] for e in self.plane.items(
            f"/api/v1/events?fieldSelector=reason%3D{reason},involvedObject.name%3D{pod}")), PATIENCE_S)

    def wait_moved(self, pod: str, *claims: str) -> None:
        wait(f"{pod} is gone and its volumes are detached",
             lambda: not self.pod(pod) and not any(map(self.token, claims)), PATIENCE_S)


@contextlib.contextmanager
def open_bed(node_failover: bool) -> Iterator[Bed]:
    install(CLUSTER)
    with Pool(BUILD, host="127.0.0.1", stores=1) as pool, ControlPlane() as plane, \
            Controller(BUILD, pool.entry(local=True)) as csi:
        values = {"cluster": "test", "image": IMAGE, "nodeFailover": {"enabled": node_failover},
                  "storageClasses": {"apart": {"parameters": {"replication": "sync", "grouping": "volume"}},
                                     "async": {"parameters": {"replication": "async", "primary": "east"}}},
                  "pools": [{"name": pool.name, "adminSecret": "csi-admin", "sites": pool.entry()["sites"]}]}
        plane.run_tool("helm", "install", SYSTEM, f"{ROOT}/tools/deploy/chart", "-n", SYSTEM, "--create-namespace",
                       "-f", write(f"{plane.dir}/values.json", values))
        with StandIn(plane, plane.as_account(SYSTEM, f"{SYSTEM}-controller"), csi) as sidecars:
            yield Bed(pool, plane, sidecars)


@pytest.fixture(scope="module", name="bed")
def make_bed() -> Iterator[Bed]:
    with open_bed(node_failover=True) as bed:
        yield bed


def test_pods_that_share_a_failed_volume_restart_together(bed: Bed) -> None:
    bed.add_node("sharing", {"first": ["shared"], "second": ["shared", "intact"], "bystander": ["own"]})
    tokens, handle = {name: bed.token(name) for name in ("shared", "intact", "own")}, bed.handle("shared")
    with bed.loop():
        bed.pool.ctl(bed.pool.groups()[handle.split("/")[0]]["primary"], "holder", "release", handle, "sharing@test")
        for pod in "first", "second":
            bed.wait_event(pod, "AttachmentFailed", "was revoked")
        wait("the failed attachment is gone", lambda: bed.token("shared") != tokens["shared"], PATIENCE_S)
        bed.wait_event("bystander", "FailoverSkipped", "is silent at the storage, but is Ready")
    assert [bed.pod(pod).get("deletionGracePeriodSeconds") for pod in ("first", "second")] == [30, 30]
    assert "deletionTimestamp" not in bed.pod("bystander")
    assert bed.volume("shared")["metadata"]["annotations"]["twinshore/restarts"].startswith("1 ")
    assert all(bed.token(name) == tokens[name] for name in ("intact", "own"))


def test_the_attacher_does_not_renew_a_revoked_hold(bed: Bed) -> None:
    bed.add_node("reconciled", {"revoked": ["dead"]})
    token, handle = bed.token("dead"), bed.handle("dead")
    bed.pool.ctl(bed.pool.groups()[handle.split("/")[0]]["primary"], "holder", "release", handle, "reconciled@test")
    bed.sidecars.reconcile()
    assert bed.token("dead") == token
    with bed.loop():
        bed.wait_event("revoked", "AttachmentFailed", "was revoked")


@pytest.mark.controllers
def test_a_pod_stays_until_the_storage_confirms_the_fence(bed: Bed) -> None:
    bed.add_node("unfenced", {"waiting": ["kept"]})
    bed.set_ready("unfenced", "Unknown")
    token, files = bed.token("kept"), bed.pool.make_admin_cert("viewer", "viewer")
    for file, name in zip(files, ("ca-cert", "client-cert", "client-key")):
        shutil.copy(file, bed.pool.path("viewer/admin", f"{name}.pem"))
    with bed.loop(bed.pool.entry(certs=f"{bed.pool.dir}/viewer")):
        bed.wait_event("waiting", "FailoverSkipped", "has not confirmed that the node is fenced")
    assert "deletionTimestamp" not in bed.pod("waiting") and bed.token("kept") == token
    with bed.loop():
        bed.wait_moved("waiting", "kept")


def test_each_move_is_an_event_of_the_claim(bed: Bed) -> None:
    bed.add_node("flapping", {"again": ["twice"]})
    with bed.loop():
        bed.set_ready("flapping", "Unknown")
        bed.wait_moved("again", "twice")
        bed.set_ready("flapping", "True")
        bed.add_pods("flapping", {"again": ["twice"]})
        bed.set_ready("flapping", "Unknown")
        bed.wait_moved("again", "twice")
    assert len(bed.plane.items("/api/v1/events?fieldSelector=reason%3DNodeFailover,involvedObject.name%3Dtwice")) == 2


def test_a_pod_that_cannot_be_deleted_does_not_hold_up_the_others(bed: Bed) -> None:
    def is_guarded() -> bool:
        with contextlib.suppress(Failed):
            bed.plane.kubectl("delete", "pod/guarded", "--dry-run=server")
            return False
        return True

    bed.add_node("policed", {"before": ["one", "two"], "guarded": ["three"], "later": ["four"]})
    bed.plane.apply(
        {"apiVersion": ADMISSION, "kind": "ValidatingAdmissionPolicy", "metadata": {"name": "guard"}, "spec": {
            "matchConstraints": {"resourceRules": [
                {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["DELETE"], "resources": ["pods"]}]},
            "validations": [{"expression": "oldObject.metadata.name != 'guarded'", "message": "it is guarded"}]}},
        {"apiVersion": ADMISSION, "kind": "ValidatingAdmissionPolicyBinding", "metadata": {"name": "guard"},
         "spec": {"policyName": "guard", "validationActions": ["Deny"]}})
    wait("the policy applies", is_guarded)
    bed.set_ready("policed", "Unknown")
    with bed.loop():
        bed.wait_moved("before", "one", "two")
        bed.wait_moved("later", "four")
        bed.wait_event("guarded", "FailoverSkipped", "it is guarded")
        bed.wait_ok(0)
        assert bed.token("three")
        bed.plane.kubectl("delete", "validatingadmissionpolicybinding/guard")
        bed.wait_moved("guarded", "three")
        bed.wait_ok(1)


def test_a_removed_persistent_volume_holds_up_only_its_own_pod(bed: Bed) -> None:
    bed.add_node("littered", {"damaged": ["removed", "remaining"], "healthy": ["needed"]})
    path = f"{VOLUMES}/{bed.volume('removed')['metadata']['name']}"
    bed.plane.request("DELETE", path)
    bed.plane.patch(path, metadata={"finalizers": None})
    bed.set_ready("littered", "Unknown")
    with bed.loop():
        bed.wait_moved("healthy", "needed")
        bed.wait_event("damaged", "FailoverSkipped", "its claim removed has lost its volume")
    assert "deletionTimestamp" not in bed.pod("damaged")


def test_a_volume_leaves_a_node_that_was_deleted(bed: Bed) -> None:
    bed.add_node("deleted", {"orphan": ["stranded"]})
    bed.add_node("replacement", {})
    bed.plane.kubectl("delete", "node/deleted", "csinode/deleted")
    with bed.loop():
        bed.wait_moved("orphan", "stranded")
        bed.add_pods("replacement", {"orphan": ["stranded"]})


def test_the_loop_leaves_an_api_server_that_has_fallen_silent(bed: Bed) -> None:
    bed.add_node("master", {"colocated": ["beside"]})
    with ApiRelay(bed.plane.port) as relay, bed.loop(url=relay.url):
        bed.wait_event("colocated", "FailoverSkipped", "is silent at the storage, but is Ready")
        relay.silence()
        bed.set_ready("master", "Unknown")
        bed.wait_moved("colocated", "beside")


def test_a_finalizer_that_keeps_a_pod_is_named(bed: Bed) -> None:
    bed.add_node("finalizing", {"held": ["pinned"]})
    bed.plane.patch(f"{PODS}/held", metadata={"finalizers": ["example.com/hold"]})
    bed.plane.patch(f"{PODS}/held/status", status={"phase": "Running", "containerStatuses": [
        {"name": "main", "image": "none", "imageID": "", "ready": True, "restartCount": 0, "state": {"running": {}}}]})
    bed.set_ready("finalizing", "Unknown")
    with bed.loop():
        bed.wait_event("held", "FailoverSkipped", "example.com/hold")
        assert bed.token("pinned")
        bed.plane.patch(f"{PODS}/held", metadata={"finalizers": None})
        bed.wait_moved("held", "pinned")


def test_volumes_without_a_primary_hold_up_only_their_own_pod(bed: Bed) -> None:
    bed.add_node("converged", {"unserved": [f"async-{i}" for i in range(8)], "served": ["mirrored"]})
    bed.pool.wait_in_sync(handle := bed.handle("mirrored"), bed.pool.groups()[handle.split("/")[0]]["primary"])
    bed.set_ready("converged", "Unknown")
    bed.pool.freeze("east")
    try:
        with bed.loop():
            bed.wait_moved("served", "mirrored")
            bed.wait_event("unserved", "FailoverSkipped", "pool main")
    finally:
        bed.pool.thaw("east")
    assert "deletionTimestamp" not in bed.pod("unserved")
