# SPDX-License-Identifier: Apache-2.0
"""A plan finds what would stop its run, or says that it could not look. The bed is that of test_app_answers.py."""
import contextlib
import json
import time
from collections.abc import Iterator

import pytest
import yaml

from app_bed import Side, item, until
from app_shop import settings, workload
from bed_images import ROOT
from cluster import BUILD, Failed
from deployment import SYSTEM, claim, pod_spec
from paired_bed import PairedBed, ctl, holds, io, new_application

pytestmark = [pytest.mark.applications, pytest.mark.xdist_group("plans"), pytest.mark.timeout(1800)]
ADMISSION = "admissionregistration.k8s.io/v1"
PUBLIC = item("v1", "Service", "public", spec={"type": "NodePort", "selector": {"app": "web"}, "ports": [{"port": 80}]})


class PlanBed(PairedBed):
    size, values = "128MiB", {"recovery": {"enabled": True}}


def forbid(side: Side, namespace: str | None, example: dict, requirement: str, message: str) -> None:
    """Add a policy for the kind of `example`, which violates it, in one namespace or in all."""
    def applies() -> bool:
        try:
            side.kubectl("create", "-n", name, "--dry-run=server", "--validate=false", "-f-", input=json.dumps(example))
        except Failed as e:
            return message in str(e)
        return False

    name, labels = namespace or "default", {"kubernetes.io/metadata.name": namespace} if namespace else {}
    side.apply(
        item(ADMISSION, "ValidatingAdmissionPolicy", name, spec={
            "matchConstraints": {"namespaceSelector": {"matchLabels": labels}, "resourceRules": [
                {"apiGroups": ["*"], "apiVersions": ["v1"], "operations": ["CREATE", "UPDATE"],
                 "resources": [f"{example['kind'].lower()}s"]}]},
            "validations": [{"expression": requirement, "message": message}]}),
        item(ADMISSION, "ValidatingAdmissionPolicyBinding", name,
             spec={"policyName": name, "validationActions": ["Deny"]}))
    until("the policy applies", applies)


@pytest.fixture(scope="module", name="bed")
def bed_whose_second_cluster_forbids_node_ports() -> Iterator[PlanBed]:
    with PlanBed(BUILD, standbys=()) as bed:
        bed.start()
        forbid(bed.b, None, PUBLIC, "object.spec.type != 'NodePort'", "no node ports")
        yield bed


def create_namespace(side: Side, name: str) -> None:
    side.create(name)
    until("its account", lambda: side.read(name, "serviceaccount/default"))


def protect(bed: PlanBed, *objects: dict, claims: tuple[str, ...] = ("data",)) -> tuple[str, str]:
    name, group = new_application(bed.a, "paired", claims)
    bed.a.create(name, *objects)
    bed.a.app("protect", name)
    until("the standby", lambda: bed.b.app("failover", name, "--dry-run")["changes"])
    return name, group


def test_a_plan_is_blocked_by_an_admission_policy(bed: PlanBed) -> None:
    def message(phase: str) -> str | None:
        status = b.read("default", f"recovery/{name}").get("status", {})
        return status["message"] if status.get("phase") == phase else None

    a, b = bed.a, bed.b
    name, group = protect(bed, PUBLIC, workload("Deployment", "web", replicas=2))
    a.kubectl("label", f"namespace/{name}", "team=sales")
    captured = a.app("protect", name)["captured"]
    until("the label arrives", lambda: b.app("failover", name, "--dry-run")["captured"] >= captured)
    assert "does not exist yet" in b.app("failover", name, "--dry-run")["unchecked"][0]
    b.app("drill", name, "--dry-run", "--exclude=svc/public")
    assert not b.read("default", f"namespace/{name}") and not b.read("default", f"namespace/{name}-drill")
    b.apply(item("app.twinshore/v1alpha1", "Recovery", name, spec={"action": "failover", "namespaces": [name]}))
    with b.service("recovery", "controller", "--interval=5s", *bed.as_admin("b")):
        assert "no node ports" in until("a blocked plan", lambda: message("Blocked"))
    created = b.read("default", f"namespace/{name}")["metadata"]
    assert created["labels"]["team"] == "sales" and "app.twinshore/protect" not in created["annotations"]
    b.kubectl("delete", f"recovery/{name}")
    b.refuses("rejected", "Service/public", "relocate", name, "--from-context=a")
    assert a.read(name, "deployment/web")["spec"]["replicas"] == 2
    assert "unchecked" not in b.app("failover", name, "--dry-run", "--exclude=svc/public")
    assert not b.kubectl("get", "-n", name, "deployments,pvc", "-oname")
    ctl(a, "policy", "pause", group, "often")


@pytest.mark.parametrize("protected", [True, False])
def test_a_recovery_undeletes_a_namespace(bed: PlanBed, protected: bool) -> None:
    a = bed.a
    name, _ = new_application(a, "twinshore-sync")
    if protected:
        a.app("protect", name)
    a.kubectl("delete", "namespace", name)
    until("its volume is deleted", lambda: name not in a.kubectl("get", "pv"))
    plan = item("app.twinshore/v1alpha1", "Recovery", name, spec={"action": "undelete", "namespaces": [name]})
    with a.service("recovery", "controller", "--interval=5s", *bed.as_admin("a")):
        a.apply(plan)
        a.kubectl("wait", f"recovery/{name}", "--for=condition=Ready", "--timeout=5m")
        assert not a.read("default", f"namespace/{name}")
        plan["spec"]["run"] = {"until": time.strftime("%FT%TZ", time.gmtime(time.time() + 3600))}
        a.apply(plan)
        a.kubectl("wait", f"recovery/{name}", "--for=condition=Succeeded", "--timeout=5m")
    assert holds(a, name, "data", 1) and bool(a.read(name, "configmap/version")) == protected
    a.kubectl("delete", f"recovery/{name}")


def test_the_first_relocation_checks_the_target_before_it_stops_the_source(bed: PlanBed) -> None:
    a, b = bed.a, bed.b
    name, group = protect(bed, PUBLIC, workload("Deployment", "web", replicas=2))
    b.refuses("rejected", "Service/public", "relocate", name, "--from-context=a")
    assert a.read(name, "deployment/web")["spec"]["replicas"] == 2
    assert "unchecked" not in b.app("relocate", name, "--from-context=a", "--exclude=svc/public")
    ctl(b, "policy", "pause", group, "often")


def test_a_plan_checks_the_pods_of_its_workloads(bed: PlanBed) -> None:
    a, b = bed.a, bed.b
    database = workload("StatefulSet", "db", pod={**pod_spec("true"), "serviceAccountName": "db", "hostPID": True},
                        volumeClaimTemplates=[claim("data", "4Mi", storageClassName="paired")])
    name, group = protect(bed, item("v1", "ServiceAccount", "db"), database, claims=("data-db-0",))
    plan = "failover", name, "--dry-run"
    create_namespace(b, name)
    assert "unchecked" not in b.app(*plan)
    b.kubectl("label", f"namespace/{name}", "pod-security.kubernetes.io/enforce=baseline")
    b.refuses("rejected", "violates PodSecurity", *plan)
    b.kubectl("label", f"namespace/{name}", "pod-security.kubernetes.io/enforce-")
    forbid(b, name, item("v1", "Pod", "trial", spec=pod_spec("true", volumeMounts=[])),
           "object.spec.containers[0].image.startsWith('mirror/')", "use the mirror")
    assert "use the mirror" in b.app(*plan)["unchecked"][0]
    assert "unchecked" not in b.app(*plan, "--map-image=localhost=mirror")
    assert not b.kubectl("get", "-n", name, "pods", "-oname")
    ctl(a, "policy", "pause", group, "often")


def test_a_plan_heeds_the_quotas_of_the_target(bed: PlanBed) -> None:
    def allow_secrets(count: str) -> None:
        a.create(name, item("v1", "ResourceQuota", "platform", spec={"hard": {"secrets": count}}))
        until("the quota", lambda: a.read(name, "quota/platform")["status"].get("hard") == {"secrets": count})

    a, b = bed.a, bed.b
    name, group = protect(bed)
    b.app("relocate", name, "--from-context=a")
    b.kubectl("delete", "-n", name, "configmap/version")
    b.create(name, item("v1", "Secret", "first"), item("v1", "Secret", "second"))
    b.app("protect", name)
    back = "relocate", name, "--from-context=b", "--dry-run"
    until("a plan", lambda: a.app(*back).get("changes"))
    allow_secrets("0")
    a.refuses("rejected", "exceeded quota", *back)
    allow_secrets("1")
    assert "ResourceQuota/platform" in a.app(*back)["unchecked"][0]
    ctl(b, "policy", "pause", group, "often")


def test_a_move_back_keeps_what_a_new_selector_leaves_out(bed: PlanBed) -> None:
    a, b = bed.a, bed.b
    name, group = protect(bed, settings("deleted", "1"))
    b.app("relocate", name, "--from-context=a")
    b.kubectl("delete", "-n", name, "configmap/deleted")
    b.app("protect", name, "--selector=tier=db")
    until("a plan", lambda: a.app("relocate", name, "--from-context=b", "--dry-run").get("changes"))
    a.app("relocate", name, "--from-context=b")
    assert a.read(name, "configmap/version") and not a.read(name, "configmap/deleted")
    ctl(a, "policy", "pause", group, "often")


def test_a_move_back_keeps_what_was_excluded(bed: PlanBed) -> None:
    a, b = bed.a, bed.b
    name, group = protect(bed, PUBLIC, workload("Deployment", "web", replicas=2),
                          *(settings(key, "1") for key in ("deleted", "spared", "private")))
    uid = a.read(name, "service/public")["metadata"]["uid"]
    b.app("relocate", name, "--from-context=a", "--exclude=svc/public,deployments")
    assert not b.read(name, "deployment/web")
    b.kubectl("delete", "-n", name, "configmap/deleted", "configmap/spared")
    b.kubectl("annotate", "-n", name, "configmap/private", "app.twinshore/exclude=true")
    b.app("protect", name)
    back = "relocate", name, "--from-context=b", "--exclude=cm/spared"
    assert until("a plan", lambda: a.app(*back, "--dry-run").get("changes"))["delete"] == ["ConfigMap/deleted"]
    assert a.read(name, "configmap/deleted")
    a.app(*back)
    assert a.read(name, "service/public")["metadata"]["uid"] == uid and holds(a, name, "data", 1)
    assert a.read(name, "deployment/web")["spec"]["replicas"] == 2
    assert [key for key in ("deleted", "spared", "private") if not a.read(name, f"configmap/{key}")] == ["deleted"]
    ctl(a, "policy", "pause", group, "often")


@contextlib.contextmanager
def as_listed_members(side: Side) -> Iterator[None]:
    """The driver's ConfigMap is that of a chart with `sites.members`, but leads to the sites of the bed."""
    path = f"/api/v1/namespaces/{SYSTEM}/configmaps/{SYSTEM}-csi"
    members = [{"name": site, "node": site, "address": f"127.0.0.{i}", "secret": site}
               for i, site in enumerate(side.pool.sites, 1)]
    chart = side.run_tool("helm", "template", SYSTEM, f"{ROOT}/tools/deploy/chart", f"--set=cluster={side.name}",
                          "--set=sites.pool=main", f"--set-json=sites.members={json.dumps(members)}",
                          "--show-only=templates/driver.yaml")
    data = next(o["data"] for o in yaml.safe_load_all(chart) if o["kind"] == "ConfigMap")
    config, before = yaml.safe_load(data["csi.yaml"]), side.get(path)["data"]
    for site in config["pools"][0]["sites"]:
        site.update(side.pool.addresses(site["name"], False))
    side.patch(path, data={**data, "csi.yaml": json.dumps(config)})
    try:
        yield
    finally:
        side.patch(path, data={**dict.fromkeys(data), **before})


def test_a_replica_at_a_listed_member_is_lost_with_its_cluster(bed: PlanBed) -> None:
    name, _ = new_application(bed.a, "twinshore-sync")
    bed.a.app("protect", name)
    with as_listed_members(bed.a):
        assert [bed.a.status(name)[key] for key in ("state", "copy")] == ["unprotected", "none"]
        bed.a.refuses("refused", "no other cluster has a standby", "release", name, status=3)


def test_a_plan_needs_space_for_its_backup(bed: PlanBed) -> None:
    def free_mib() -> int:
        return next(s["writable"] for s in ctl(a, "status", "--cluster")["sites"] if s["name"] == site) >> 20

    a = bed.a
    a.create("large", claim("data", "128Mi", storageClassName="single"))
    volume = a.handle("large")
    a.app("protect", "large")
    site, group = a.status("large")["site"], volume.split("/")[0]
    restore = ("restore", "large", "--as=copy", f"--backup={bed.target}", f"--site={site}", "--dry-run",
               *bed.as_admin("a"))
    ctl(a, "backup", "create", group, "--target", bed.target, "--on", site)
    a.app(*restore)
    assert io(a, f"write -P 5 0 {free_mib() * 2 // 3}M", volume)
    ctl(a, "backup", "create", group, "--target", bed.target, "--on", site)
    a.refuses("full", "the backup needs", *restore)
