# SPDX-License-Identifier: Apache-2.0
"""A sample application with one object for each rule of a restore, and the check that a cluster runs it."""
import base64
import secrets

from app_bed import item, until
from deployment import claim, pod_spec
from scenes import expect

RBAC = "rbac.authorization.k8s.io/v1"
PASSWORD = "correct horse battery staple"


def template(name, **spec):
    return {"metadata": {"labels": {"app": name}}, "spec": {**pod_spec("true", volumeMounts=[]), **spec}}


def workload(kind, name, meta=None, pod=None, **spec):
    return item("apps/v1", kind, name, meta,
                spec={"selector": {"matchLabels": {"app": name}}, "template": template(name, **(pod or {})), **spec})


def settings(name, value, **fields):
    return item("v1", "ConfigMap", name, data={"value": value}, **fields)


class Shop:
    """A new namespace in cluster a, with one volume and one ConfigMap."""

    def __init__(self, bed, storage_class="twinshore-sync"):
        self.bed, self.name = bed, f"shop-{secrets.token_hex(3)}"
        self.pool = bed.pools["far" if storage_class in ("shipped", "streamed") else "main"]
        self.volume = bed.a.provision(self.name, "data-db-0", storage_class)
        self.group, self.node_port = self.volume.split("/")[0], None
        if storage_class == "twinshore-sync":
            self.pool.wait_in_sync(self.volume)
        retention = {"whenScaled": "Delete", "whenDeleted": "Retain"}
        bed.a.create(self.name, workload(
            "StatefulSet", "db", replicas=1, serviceName="db", persistentVolumeClaimRetentionPolicy=retention,
            volumeClaimTemplates=[claim("data", "4Mi", storageClassName=storage_class)]))
        self.set_version(bed.a, 1)

    def io(self, command, volume=None):
        """Whether any site accepts the command."""
        return any(self.pool.try_io(volume or self.volume, command, site=site) for site in self.pool.sites)

    def set_version(self, side, number):
        side.create(self.name, settings("version", str(number)))
        until("a write", lambda: self.io(f"write -P {number} 0 64k"))

    def version(self, side, namespace=None):
        return int(side.get(f"/api/v1/namespaces/{namespace or self.name}/configmaps/version")["data"]["value"])

    def replicas(self, side, namespace=None):
        return side.get(f"/apis/apps/v1/namespaces/{namespace or self.name}/statefulsets/db")["spec"]["replicas"]

    def expect_running(self, side, version, namespace=None):
        """Returns the volume."""
        volume = side.handle(namespace or self.name, "data-db-0")
        expect(f"the objects have version {version}", self.version(side, namespace) == version)
        expect(f"the data has version {version}", self.io(f"read -P {version} 0 64k", volume))
        expect("the StatefulSet is scaled up", self.replicas(side, namespace) == 1)
        return volume

    def furnish(self):
        a, name, api = self.bed.a, self.name, f"{self.name}.example.com"
        schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
        a.create(name, item("apiextensions.k8s.io/v1", "CustomResourceDefinition", f"tills.{api}", spec={
            "group": api, "scope": "Namespaced", "names": {"kind": "Till", "plural": "tills"},
            "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}]}))
        till = until("the custom resource", lambda: a.request(
            "POST", f"/apis/{api}/v1/namespaces/{name}/tills", item(f"{api}/v1", "Till", "one", spec={"rate": 0.1})))
        owner = {"apiVersion": f"{api}/v1", "kind": "Till", "name": "one", "uid": till["metadata"]["uid"]}
        used = {port.get("nodePort") for s in a.items("/api/v1/services") + self.bed.b.items("/api/v1/services")
                for port in s["spec"]["ports"]}
        self.node_port = min(set(range(30000, 30080)) - used)
        job = {"template": template("job", restartPolicy="Never")}
        a.create(
            name, item("v1", "Secret", "db", {"ownerReferences": [owner]}, stringData={"password": PASSWORD}),
            settings("text", "naïve \0 \"text\"\n"), settings("frozen", "1", immutable=True),
            item("v1", "Service", "db", spec={"clusterIP": "None", "selector": {"app": "db"}, "ports": [{"port": 1}]}),
            item("v1", "Service", "web", spec={"type": "NodePort", "selector": {"app": "web"}, "ports": [
                {"name": "chosen", "port": 80, "nodePort": self.node_port}, {"name": "any", "port": 81}]}),
            item("v1", "ServiceAccount", "clerk"),
            item(RBAC, "ClusterRole", name, rules=[{"apiGroups": [""], "resources": ["nodes"], "verbs": ["get"]}]),
            item(RBAC, "ClusterRoleBinding", name, roleRef={"kind": "ClusterRole", "name": name},
                 subjects=[{"kind": "ServiceAccount", "name": "clerk", "namespace": name}]),
            workload("Deployment", "web", replicas=2), workload("DaemonSet", "logs"),
            item("batch/v1", "Job", "import", spec=job), item("v1", "Pod", "bare", spec=template("bare")["spec"]),
            item("batch/v1", "CronJob", "report", spec={"schedule": "0 0 30 2 *", "jobTemplate": {"spec": job}}),
            item("networking.k8s.io/v1", "Ingress", "web",
                 spec={"defaultBackend": {"service": {"name": "web", "port": {"number": 80}}}}))
        return self

    def expect_furnished(self, side, namespace=None):
        namespace = namespace or self.name

        def get(path, api="api/v1"):
            return side.get(f"/{api}/namespaces/{namespace}/{path}")
        till, password = get("tills/one", f"apis/{self.name}.example.com/v1"), get("secrets/db")
        binding = self.name if namespace == self.name else f"{self.name}-{namespace}"
        facts = {
            "custom resource": till["spec"] == {"rate": 0.1},
            "password": base64.b64decode(password["data"]["password"]).decode() == PASSWORD,
            "owner": [o["uid"] for o in password["metadata"].get("ownerReferences", [])] == [till["metadata"]["uid"]],
            "text": get("configmaps/text")["data"]["value"] == "naïve \0 \"text\"\n",
            "headless": get("services/db")["spec"]["clusterIP"] == "None",
            "port": (get("services/web")["spec"]["ports"][0]["nodePort"] == self.node_port) == (namespace == self.name),
            "subject": side.get(f"/apis/{RBAC}/clusterrolebindings/{binding}")["subjects"][0]["namespace"] == namespace,
            "replicas": get("deployments/web", "apis/apps/v1")["spec"]["replicas"] == 2,
            "daemons": "nodeSelector" not in get("daemonsets/logs", "apis/apps/v1")["spec"]["template"]["spec"],
            "jobs": not any(get(job, "apis/batch/v1")["spec"]["suspend"] for job in ("jobs/import", "cronjobs/report")),
            "bare pod": "deletionTimestamp" not in get("pods/bare")["metadata"],
            "reclaim policy": side.volume(namespace, "data-db-0")["spec"]["persistentVolumeReclaimPolicy"] == "Delete"}
        expect(f"all objects are intact in {side.name}", all(facts.values()), facts)
