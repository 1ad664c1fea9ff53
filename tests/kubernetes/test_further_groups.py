# SPDX-License-Identifier: Apache-2.0
"""A StatefulSet outgrows the sites of its namespace's group, on nodes of 128 MiB each.

The bed is that of pool_test.py. Kubernetes creates the claims, but no node takes the pods.
"""
import contextlib

import pytest

from node_changes import empty_cluster, values
from app_shop import workload
from csi_client import MIB, NAMESPACE, Client, volume_request
from deployment import SYSTEM, claim
from stand_in import DRIVER, STORAGE, VOLUMES, StandIn, claim_path
from testbed import wait

pytestmark = [pytest.mark.pool, pytest.mark.timeout(900)]
EVENTS = "/api/v1/events?fieldSelector=reason%3DFurtherGroup"


@contextlib.contextmanager
def small_nodes(count):
    """Yields the control plane and the driver."""
    with empty_cluster() as bed:
        bed.add_nodes(count)
        bed.helm_install(values(storeSize="128MiB"))
        bed.wait_sites(count)
        csi = Client(f"unix://{bed.kubelets.controller}")
        bed.enter_context(StandIn(bed.plane, bed.plane.as_account(SYSTEM, f"{SYSTEM}-controller"), csi))
        yield bed.plane, csi


def stateful_set(replicas, *templates):
    return workload("StatefulSet", "my-db", pod={"nodeSelector": {"none": "none"}}, replicas=replicas,
                    podManagementPolicy="Parallel", volumeClaimTemplates=templates)


def group_of(plane, name):
    volume = wait(f"{name} is bound", lambda: plane.get(claim_path("default", name))["spec"].get("volumeName"), 120)
    return plane.get(f"{VOLUMES}/{volume}")["spec"]["csi"]["volumeHandle"].split("/")[0]


def test_a_new_ordinal_gets_a_further_group_unless_its_namespace_is_protected():
    def request(name, size):
        return volume_request("by-hand", size * MIB, parameters={
            **plane.get("/apis/storage.k8s.io/v1/storageclasses/twinshore-sync")["parameters"],
            NAMESPACE: "default", "csi.storage.k8s.io/pvc/name": name})

    def stays_pending(name, size, advice="grouping: volume"):
        csi.refuses("RESOURCE_EXHAUSTED", "CreateVolume", advice, **request(name, size))

    with small_nodes(4) as (plane, csi):
        # The small claims of all ordinals are provisioned first, and each of them fits.
        plane.apply(stateful_set(3, claim("a-log", "4Mi"), claim("data", "44Mi")))
        groups = [{group_of(plane, f"{template}-my-db-{i}") for template in ("a-log", "data")} for i in range(3)]
        assert all(len(of_pod) == 1 for of_pod in groups), groups
        names = [min(of_pod) for of_pod in groups]
        further, shared = sorted(set(names), key=names.count)
        event, = plane.items(EVENTS)
        assert further in event["message"] and event["involvedObject"]["name"].endswith(f"-{names.index(further)}")

        plane.apply(claim("small", "4Mi"))
        assert group_of(plane, "small") == shared
        for name in "plain", "data-other-3", "data-db-3":
            stays_pending(name, 44)
        plane.kubectl("annotate", "namespace", "default", "app.twinshore/protect=true")
        stays_pending("data-my-db-3", 44, "does not protect it there")
        plane.kubectl("annotate", "namespace", "default", "app.twinshore/protect-")
        fourth = csi.CreateVolume(**request("a-log-my-db-3", 4)).volume.volume_id.split("/")[0]
        assert fourth not in (shared, further)
        csi.refuses("RESOURCE_EXHAUSTED", "CreateVolume", "grouping: volume",
                    **{**request("data-my-db-4", 100), "name": "nowhere"})
        assert len(plane.items(EVENTS)) == 1  # the claims that were made by hand have no objects


def test_the_claims_of_a_pod_are_placed_together_although_their_classes_differ():
    """The small claims are of the default class, which differs only in its filesystem."""
    with small_nodes(4) as (plane, _):
        parameters = plane.get(f"{STORAGE}/storageclasses/twinshore-sync")["parameters"]
        plane.request("POST", f"{STORAGE}/storageclasses", {
            "metadata": {"name": "logs", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
            "provisioner": DRIVER, "parameters": {**parameters, "csi.storage.k8s.io/fstype": "ext4"}})
        log = claim("a-log", "4Mi")
        del log["spec"]["storageClassName"]
        plane.apply(stateful_set(3, log, claim("data", "44Mi")))
        groups = [{group_of(plane, f"{template}-my-db-{i}") for template in ("a-log", "data")} for i in range(3)]
        assert all(len(of_pod) == 1 for of_pod in groups) and len(set.union(*groups)) == 2, groups


def test_a_larger_template_reserves_nothing_for_the_claims_that_exist():
    with small_nodes(3) as (plane, _):
        plane.apply(stateful_set(2, claim("data", "8Mi")))
        shared, = {group_of(plane, f"data-my-db-{i}") for i in range(2)}
        plane.kubectl("delete", "statefulset/my-db", "--cascade=orphan")
        plane.apply(stateful_set(3, claim("data", "64Mi")))
        assert group_of(plane, "data-my-db-2") == shared and not plane.items(EVENTS)
