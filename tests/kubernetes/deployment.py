# SPDX-License-Identifier: Apache-2.0
"""A test bed with the chart installed, and the objects that scenes create in it."""
import contextlib
import glob
import pathlib

import yaml

from bed_images import BUSYBOX, ROOT, image, write
from csi_client import Client
from csi_driver import Controller, program
from stand_in import STORAGE, StandIn, snapshot_definitions
from testbed import ControlPlane, Node, is_ready, wait

IMAGE = {"repository": "localhost/twinshore", "tag": "test", "pullPolicy": "Never"}
IMAGE_NAME = "{repository}:{tag}".format(**IMAGE)
RELAY = "localhost/relay:test"
SYSTEM = "twinshore"  # the chart's release and namespace


def secret(pool, name):
    files = {"ca.crt": "ca.pem", "tls.crt": f"{name}.pem", "tls.key": f"{name}.key"}
    return {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name, "namespace": SYSTEM},
            "stringData": {key: pathlib.Path(pool.path("pki", file)).read_text() for key, file in files.items()}}


def claim(name, size="64Mi", **spec):
    return {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name},
            "spec": {"accessModes": ["ReadWriteOnce"], "storageClassName": "twinshore-sync",
                     "resources": {"requests": {"storage": size}}, **spec}}


def pod_spec(script, **container):
    return {"terminationGracePeriodSeconds": 1, "automountServiceAccountToken": False, "containers": [{
        "name": "main", "image": BUSYBOX, "imagePullPolicy": "Never", "command": ["sh", "-c", script],
        "env": [{"name": "NODE", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}}],
        "volumeMounts": [{"name": "data", "mountPath": "/data"}], **container}]}


def chart_values(node, cluster):
    """The sidecars give way to a relay, through which the stand-in on the host reaches the controller's socket."""
    relay = {"name": "relay", "image": RELAY, "imagePullPolicy": "Never",
             "command": ["socat", f"TCP-LISTEN:{node.spare_port},fork,reuseaddr", "UNIX:/dev/shm/csi.sock"]}
    return {"cluster": cluster, "image": IMAGE, "snapshots": {"enabled": True},
            "nodeFailover": {"enabled": False},  # a second controller would need the relay's port
            "livenessProbe": {"periodSeconds": 300, "timeoutSeconds": 200},
            "node": {"supervisorResources": {"requests": {"cpu": "100m"}}},  # a node has one CPU
            "sidecars": {name: {"image": ""} for name in ("provisioner", "attacher", "resizer", "snapshotter",
                                                          "health-monitor")},
            "controller": {"hostNetwork": True, "extraContainers": [relay],
                           "nodeSelector": {"kubernetes.io/hostname": node.name}}}


def rendered_chart(plane, values, *options):
    """Its objects, without the hooks."""
    return [item for item in yaml.safe_load_all(plane.run_tool(
        "helm", "template", SYSTEM, f"{ROOT}/tools/deploy/chart", "-n", SYSTEM, "--no-hooks", *options,
        "-f", write(f"{plane.dir}/values.json", values))) if item]


def host_controller(pool, plane, cluster, entry=None, options=(), url=None):
    """A controller with node failover and the chart's service account, which outlives the nodes."""
    config = plane.config(url or plane.url)
    config["users"][0]["user"]["token"] = plane.as_account(SYSTEM, f"{SYSTEM}-controller").token
    return Controller(pool.build, entry or pool.entry(local=True), options=options, cluster=cluster,
                      kubeconfig=write(f"{plane.dir}/controller.kubeconfig", config))


@contextlib.contextmanager
def deployed(pool, node_count, values=None, cluster="test", home=None, images=(), release=None,
             grace_period="10m", controller_on_host=False):
    """Yield a control plane and its nodes. The driver uses `pool`, and its controller runs on the last node.

    The image has the programs of the pool's build, unless a `release` brings its own image and chart.
    """
    sites = pool.entry(home=home)["sites"]
    ports = [int(site[kind].split(":")[1]) for site in sites for kind in ("admin", "nbd")]
    programs = [program(pool.build), *map(pool.bin, ("twinshore", "twinshored", "twinshore-witness")),
                f"{pool.build}/tools/cmd/operator/twinshore-operator",
                "mkfs.ext4", "e2fsck", "resize2fs", "mkfs.xfs", "xfs_growfs"]
    if {"agent", "sites"} & set(values or {}):
        programs.append(f"{pool.build}/tools/cmd/app/twinshore-app")
    files = {}
    if any("encryption" in c.get("parameters", {}) for c in (values or {}).get("storageClasses", {}).values()):
        programs.append("cryptsetup")
        files = {path: path for path in glob.glob("/lib/*/libgcc_s.so.1")}  # for the threads of libargon2
    with ControlPlane(grace_period) as plane, contextlib.ExitStack() as stack:
        archive = release.image if release else image(f"{plane.dir}/twinshore.tar", IMAGE_NAME, programs, files)
        archives = [archive, image(f"{plane.dir}/relay.tar", RELAY, ["socat"]), *images]
        nodes = [Node(plane, i + 1, archives, [*ports, plane.etcd_ports[0]]) for i in range(node_count)]
        plane.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": SYSTEM}}, *snapshot_definitions(),
                    *(secret(pool, name) for name in ("csi-admin", "csi-nbd", *pool.all)))
        for node in nodes:
            node.wait_ready()
        pools = [{"name": pool.name, "adminSecret": "csi-admin", "nbdSecret": "csi-nbd", "sites": sites}]
        chart = f"{ROOT}/tools/deploy/chart"
        values = {**chart_values(nodes[-1], cluster), "pools": pools, **(values or {})}
        if controller_on_host:
            values["controller"]["replicas"] = 0
        if release:
            chart, values["image"] = str(release.chart), {**IMAGE, "tag": ""}
        file = write(f"{plane.dir}/values.json", values)
        plane.run_tool("helm", "install", SYSTEM, chart, "-n", SYSTEM, "-f", file)
        for node in nodes:
            wait("registration", lambda node=node: plane.get(f"{STORAGE}/csinodes/{node.name}")["spec"]["drivers"])
        wait("the chart's pods", lambda: all(map(is_ready, plane.items(f"/api/v1/namespaces/{SYSTEM}/pods"))))
        options = plane.get(f"/apis/apps/v1/namespaces/{SYSTEM}/deployments/{SYSTEM}-controller")[
            "spec"]["template"]["spec"]["containers"][0].get("args", ())
        csi = (stack.enter_context(host_controller(pool, plane, cluster, options=options)) if controller_on_host
               else Client(f"{nodes[-1].name}:{nodes[-1].spare_port}"))
        csi.wait_ready()
        with StandIn(plane, plane.as_account(SYSTEM, f"{SYSTEM}-controller"), csi):
            yield plane, nodes
