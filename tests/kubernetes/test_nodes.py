# SPDX-License-Identifier: Apache-2.0
"""The operator and nodes that are unfit, cordoned, emptied or renumbered. See node_changes.py for the test bed."""
import contextlib
import json
import shutil
import signal

import pytest

from node_changes import empty_cluster, values
from api_relay import ApiRelay
from deployment import SYSTEM
from pool_test import OURS, STORAGE
from testbed import wait

pytestmark = pytest.mark.pool


class KeepLogs(Exception):
    """The control plane keeps its logs if it ends with an exception."""


@pytest.fixture(name="s")
def three_nodes(request):
    failures = request.session.testsfailed
    with contextlib.suppress(KeepLogs), empty_cluster() as s:
        s.add_nodes(3)
        yield s
        if request.session.testsfailed > failures:
            raise KeepLogs


def test_wrong_values_leave_no_trace_and_later_ones_reach_the_sites(s):
    first = s.nodes["node-1"]
    s.plane.kubectl("taint", "node", first.name, "example.com/dedicated=storage:NoSchedule")
    s.helm_install(values(devices=["/dev/twinshore-absent"]))
    s.event("NodeRejected", "no such block device")
    s.plane.run_tool("helm", "uninstall", SYSTEM, "-n", SYSTEM)
    s.helm_install(values(storeSize="900TiB", livenessProbe={"periodSeconds": 3, "failureThreshold": 1}))
    s.event("NodeRejected", "less free space")
    former = first.root / "var/lib/twinshore/former"
    former.mkdir()
    (former / "store").touch()
    s.helm_upgrade("--reuse-values", "--set=sites.storeSize=96MiB")
    s.event("StoresFound", "site former")
    assert not s.site_pods()
    shutil.rmtree(former)
    s.helm_upgrade("--reuse-values", "--set=sites.storeSize=128MiB")
    s.wait_sites(3)

    s.helm_upgrade("--reuse-values", "--set=sites.storeSize=192MiB")
    wait("the stores grow", lambda: s.store_sizes() == [192 << 20] * 3, 120)
    hung, *others = (s.kubelets.pod("site-", node) for node in s.nodes.values())
    hung.send(signal.SIGSTOP)
    wait("the liveness probe restarts a hung site", lambda: hung.starts == 2, 120)
    assert all(pod.is_wanted() and pod.starts == 1 for pod in others)


def test_a_reboot_moves_the_vote_and_a_removal_the_copies(s):
    s.helm_install(values())
    s.start_database("twinshore-sync")
    s.add_nodes(1)
    s.wait_sites(4)
    _, node, peer = s.copies()
    s.finish(s.drain(node))
    assert node not in s.voters()
    s.plane.kubectl("uncordon", node.name)
    s.wait_sites(4)
    assert set(s.copies()[1:]) == {node, peer}

    pod = s.kubelets.pod("site-", node)
    assert not [t for t in pod.item["spec"]["tolerations"] if "key" not in t and t.get("effect") != "NoExecute"]
    s.plane.kubectl("taint", "node", node.name, "karpenter.sh/disrupted:NoSchedule")
    wait("the eviction", lambda: s.plane.request("POST", f"{pod.path}/eviction", {
        "apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod.pod_name}}), 180)
    group, = s.cluster()["groups"]
    assert group["in_sync"] == 2 and node not in (s.node_of(group["primary"]), s.node_of(group["peer"]))
    s.plane.kubectl("taint", "node", node.name, "karpenter.sh/disrupted-")
    wait("the site is in service again",
         lambda: {(site["state"], site["mode"]) for site in s.cluster()["sites"]} == {("up", "normal")}, 120)
    s.keeps_every_row()


def lose_disk(s, node):
    pod = s.kubelets.pod("site-", node)
    (node.root / "var/lib/twinshore").rename(node.root / "lost")
    s.plane.request("DELETE", pod.path)
    s.event("StoreMissing", f"{pod.component[len('site-'):]} has no store; mount its disk")
    assert not list(node.root.glob("var/lib/twinshore/*/*"))


def test_the_disks_of_the_first_nodes_are_replaced(s):
    s.helm_install(values())
    s.start_database("twinshore-sync")
    first, second, third = s.nodes.values()
    lose_disk(s, first)
    s.plane.kubectl("annotate", "node", first.name, "twinshore/replace-disk=true")
    wait("the consent is used up",
         lambda: "twinshore/replace-disk" not in s.plane.get(first.path)["metadata"]["annotations"], 120)
    s.wait_sites(3)
    s.copies()

    lose_disk(s, second)
    second.label(dict.fromkeys(STORAGE))
    s.event("SiteRemoved")
    second.label(STORAGE)
    s.wait_members(first, second, third)
    s.reimage([third])
    wait("every node votes", lambda: s.voters() == {first, second, third}, 60)


def test_a_reimaged_node_keeps_its_device_and_a_policy_empties_it(s):
    for node in s.nodes.values():
        s.plane.kubectl("annotate", "node", node.name, f"twinshore/devices={s.loop_device()}")
    s.helm_install(values(evacuate="never"))
    s.start_database("twinshore-sync")
    _, node, peer = s.copies()
    s.reimage([node])
    assert set(s.copies()[1:]) == {node, peer}

    operator = s.kubelets.pod("operator")
    s.helm_upgrade("--reuse-values", "--set=sites.evacuate=always")
    wait("the operator restarts", lambda: s.kubelets.pod("operator") is not operator, 60)
    s.finish(s.drain(node))
    group, = s.cluster()["groups"]
    assert group["in_sync"] == 2 and node not in (s.node_of(group["primary"]), s.node_of(group["peer"]))
    s.keeps_every_row()


def test_last_copies_are_kept_and_losses_are_left_to_the_administrator(s):
    s.helm_install(values())
    s.wait_sites(3)

    def run(node, *args):
        p = s.kubelets.pod("site-", node).execute("twinshore", *args)
        assert p.returncode == 0, p.stderr

    def holder():
        return s.node_of(s.cluster()["groups"][0]["primary"])
    run(None, "group", "create", "single", "--copies", "1")
    first = holder()
    s.finish(s.drain(first))
    s.plane.kubectl("uncordon", first.name)
    s.wait_sites(3)
    second = holder()
    assert second is not first
    second.lose()
    second.boot(reimaged=True)
    s.event("StoreMissing", "current copy of group single")
    assert not list(second.root.glob("var/lib/twinshore/*/*"))

    lost = [node for node in s.nodes.values() if node is not first]
    fenced = [f"--fenced={s.kubelets.pod('site-', node).component[len('site-'):]}" for node in lost]
    run(first, "group", "delete", "single", "--lost", "--force")
    s.wait_members(*s.nodes.values())
    for node in lost:
        node.lose()
    for node in lost:
        s.delete(node)
    new = s.add_nodes(2)
    s.event("NoQuorum", "quorum recover")
    run(first, "quorum", "recover", *fenced)
    s.wait_members(first, *new)
    wait("every node votes", lambda: s.voters() == {first, *new}, 90)


def test_the_pool_returns_at_new_addresses_and_from_its_disks_alone(s):
    s.helm_install(values())
    s.start_database("twinshore-sync")
    s.add_nodes(1)
    s.wait_sites(4)
    s.stop_database()
    moving = [node for node in s.voters() if node is not s.kubelets.pod("operator").node][:2]
    for node in moving:
        node.lose()
    s.event("NoQuorum", "it is waiting for", "PersistentVolumeClaim")
    for node in moving:
        node.boot(new_address=True)
    s.wait_members(*s.nodes.values())
    sites = {site["name"] for site in s.cluster()["sites"]}

    volume, = s.plane.items("/api/v1/persistentvolumes")
    s.plane.patch(f"/api/v1/persistentvolumes/{volume['metadata']['name']}",
                  spec={"persistentVolumeReclaimPolicy": "Retain"})
    s.plane.kubectl("delete", "pvc/data-db-0", f"pv/{volume['metadata']['name']}", f"namespace/{SYSTEM}")
    for node in s.nodes.values():
        node.lose()
        node.boot(new_address=True)
    s.plane.kubectl("create", "namespace", SYSTEM)
    assert not s.plane.items(f"{OURS}/secrets")
    s.helm_install(values())
    s.wait_members(*s.nodes.values())
    assert {site["name"] for site in s.cluster()["sites"]} == sites

    def missing_volumes():
        p = s.kubelets.pod("operator").execute("twinshore-operator", "volumes")
        return p.returncode == 0 and json.loads(p.stdout)
    s.plane.apply(*wait("the manifests", missing_volumes, 60)["items"])
    assert missing_volumes()["items"] == []
    s.sidecars.api = s.plane.as_account(SYSTEM, f"{SYSTEM}-controller")
    s.plane.kubectl("scale", "statefulset/db", "--replicas=1")
    s.keeps_every_row()


def test_the_operator_leaves_an_api_server_that_has_fallen_silent(s):
    with ApiRelay(s.plane.port) as relay:
        s.kubelets.api_port = relay.server_address[1]
        s.helm_install(values())
        s.wait_sites(3)
        operator = s.kubelets.pod("operator")
        starts = operator.starts
        relay.silence()
        s.add_nodes(1)
        s.wait_sites(4)
        assert s.kubelets.pod("operator") is operator and operator.starts == starts
