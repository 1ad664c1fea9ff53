# SPDX-License-Identifier: Apache-2.0
"""The application of the recovery scenes: PostgreSQL with its Secret, ConfigMap, Service and a custom resource.

The server needs the Secret to start, and takes a setting from the ConfigMap. Its clients run on the host, so
they know which commits were acknowledged when a whole cluster is killed.
"""
import os
import pathlib
import shutil
import subprocess
import tempfile

from bed_images import image, tool, write
from cluster import Failed, die_with_parent
from deployment import claim, pod_spec
from machine import Skipped, sh
from testbed import SERVICE_PORT, wait

PROGRAMS = max(pathlib.Path("/usr/lib/postgresql").glob("*/bin"), default=None)
IMAGE = "localhost/shop:test"
PASSWORD = "correct-horse-battery"
START = f"""set -e; [ -d $PGDATA ] || {{ tar -xf /seed.tar -C /data; sync; }}
chmod 700 $PGDATA; rm -f $PGDATA/postmaster.pid
exec postgres -p {SERVICE_PORT} -c "cluster_name=$EDITION" """
SETTINGS = """listen_addresses = '*'
unix_socket_directories = '/dev/shm'
shared_buffers = 4MB
autovacuum = off
jit = off
recovery_init_sync_method = syncfs
"""


def build_image(path):
    """It contains an initialized data directory, because initdb takes minutes in emulation."""
    if not PROGRAMS:
        raise Skipped("missing: postgresql")
    owner = {"user": "postgres"} if os.geteuid() == 0 else {}
    with tempfile.TemporaryDirectory() as work:
        if owner:
            shutil.chown(work, **owner)
        sh([str(PROGRAMS / "initdb"), "-NkU", "postgres", "--no-locale", "--wal-segsize=1", "--pwfile",
            write(f"{work}/password", PASSWORD, 0o644), "-Amd5", "pg"], cwd=work, **owner)
        write(f"{work}/pg/postgresql.conf", SETTINGS)
        write(f"{work}/pg/pg_hba.conf", "local all all trust\nhost all all all md5\n")
        sh(["tar", "-cf", "seed.tar", "--exclude=base/[14]/*", "pg"], cwd=work)  # without the templates
        shared = (f"/usr/share/postgresql/{PROGRAMS.parent.name}/timezonesets", f"{PROGRAMS.parent}/lib/plpgsql.so")
        files = {"/seed.tar": f"{work}/seed.tar", **{name: name for name in shared},
                 "/etc/passwd": write(f"{work}/passwd", "root:x:0:0::/:\npostgres:x:999:999::/:\n", 0o644)}
        return image(path, IMAGE, [str(PROGRAMS / "postgres"), str(PROGRAMS / "psql"), tool("etcdctl")], files)


def definition():
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    return {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": {"name": "catalogs.example.com"},
            "spec": {"group": "example.com", "scope": "Namespaced", "names": {"kind": "Catalog", "plural": "catalogs"},
                     "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}]}}


def item(version, kind, name, **fields):
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name, "namespace": "shop"}, **fields}


def workload(kind, name, spec, hook, **more):
    hooks = {f"app.twinshore/{when}-snapshot": hook.format(when) for when in ("pre", "post")}
    metadata = {"labels": {"app": name}, "annotations": {**hooks, "app.twinshore/hook-timeout": "5m"}}
    return item("apps/v1", kind, name, spec={"selector": {"matchLabels": {"app": name}},
                                             "template": {"metadata": metadata, "spec": spec}, **more})


def edition(name):
    return (item("v1", "ConfigMap", "db", data={"EDITION": name, "PGDATA": "/data/pg", "PGHOST": "/dev/shm"}),
            item("example.com/v1", "Catalog", "main", spec={"edition": name}))


def install(plane, storage_class):
    server = pod_spec(START, image=IMAGE, envFrom=[{"secretRef": {"name": "db"}}, {"configMapRef": {"name": "db"}}],
                      startupProbe={"tcpSocket": {"port": SERVICE_PORT}, "periodSeconds": 3, "failureThreshold": 400})
    server.update(hostNetwork=True, securityContext={"runAsUser": 999, "fsGroup": 999,
                                                     "fsGroupChangePolicy": "OnRootMismatch"})
    plane.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}}, definition())
    plane.kubectl("wait", "--for=condition=Established", "crd/catalogs.example.com", "--timeout=5m")
    plane.apply(*edition("first"), item("v1", "Secret", "db", stringData={"PASSWORD": PASSWORD}),
                item("v1", "Service", "db", spec={"clusterIP": "None", "selector": {"app": "db"}}),
                workload("StatefulSet", "db", server, "psql -c \"insert into hooks values ('{}')\" -c checkpoint",
                         serviceName="db",
                         volumeClaimTemplates=[claim("data", "256Mi", storageClassName=storage_class)]),
                workload("Deployment", "web", {**pod_spec("sleep 1000000", volumeMounts=[]), "hostNetwork": True},
                         "echo {} >> /hooks"))


class Database:
    """Whichever server runs on a node."""

    def __init__(self, node):
        self.psql = [str(PROGRAMS / "psql"), "-XAtq", f"host={node.name} port={node.service_port} user=postgres "
                     f"password={PASSWORD} connect_timeout=60 sslmode=disable gssencmode=disable"]

    def sql(self, query):
        return sh([*self.psql, "-c", query], timeout=300).split()

    def accepts(self, query):
        try:
            self.sql(query)
            return True
        except Failed:
            return False

    def orders(self):
        return self.sql("select n from orders order by n")


class Load:
    """One session that keeps committing orders."""

    def __init__(self, database):
        self.log = tempfile.NamedTemporaryFile()
        self.process = subprocess.Popen(database.psql, stdin=subprocess.PIPE, stdout=self.log,
                                        stderr=subprocess.DEVNULL, preexec_fn=die_with_parent)
        self.process.stdin.write(b"insert into orders default values returning n \\watch 0.2\n")
        self.process.stdin.close()
        self.advance()

    def acknowledged(self):
        return pathlib.Path(self.log.name).read_text().split()

    def advance(self):
        count = len(self.acknowledged())
        wait("further commits", lambda: len(self.acknowledged()) >= count + 10)
        return self.acknowledged()

    def stop(self):
        self.process.kill()
        self.process.wait()
        return self.acknowledged()
