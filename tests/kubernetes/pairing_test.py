#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""pairing_test.py BUILD: one of two clusters that share only a bucket is lost, and PostgreSQL fails over and back.

Each cluster has a real control plane and is installed with the chart. As in pool_test.py, the pods are processes of
this machine, and the sidecars are replaced by stand_in.py. The bucket is in MinIO.
"""
import base64
import contextlib
import datetime
import json
import os
import secrets
import subprocess
import sys
import time

from bed_images import write
from cluster import find_bin, unwind_on_sigterm
from csi_client import Client
from deployment import SYSTEM
from host_kubelet import Kubelets
from machine import outcome
from pool_test import OURS, SECTORS, SMALL, STORAGE, Scenes, database, prepare
from s3_server import Minio
from scenes import expect, play
from stand_in import StandIn
from testbed import ControlPlane, wait

LEASE_S = 600


def secret(name, data):
    return {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name, "namespace": SYSTEM}, "stringData": data}


class Side(Scenes):
    def install(self, name, build, s3, key, schedule):
        self.name, self.program, self.s3 = name, find_bin(build, "twinshore"), s3
        for i in 1, 2, 3:
            self.kubelets.add(f"{name}-{i}", STORAGE)
        self.plane.apply(secret("bucket", {"key": key, **s3.environment}), secret("twinshore-app-key", {"key": key}))
        self.helm_install({
            "cluster": name, "agent": {"enabled": True},
            "sites": {"nodeSelector": STORAGE, **SMALL, "storeSize": "1GiB"},
            "backup": {"targets": {"dr": {"location": "s3://pair", "endpoint": s3.endpoint, "secret": "bucket"}},
                       "schedules": {"often": {**schedule, "backup": "dr"}},
                       "pairing": {"target": "dr", "interval": "10s"}},
            "storageClasses": {"paired": {"parameters": {"schedule": "often", **SECTORS}}}})

    def start_sidecars(self):
        self.wait_sites(3)
        self.sidecars = self.enter_context(contextlib.ExitStack())
        self.sidecars.enter_context(StandIn(self.plane, self.plane.as_account(SYSTEM, f"{SYSTEM}-controller"),
                                            Client(f"unix://{self.kubelets.controller}")))

    def try_app(self, verb, *options):
        return subprocess.run([self.program, "app", verb, "shop", "--json", "--kubeconfig", self.plane.kubeconfig,
                               *options], capture_output=True, text=True, timeout=900, check=False)

    def app(self, verb, *options, code=0):
        p = self.try_app(verb, *options)
        expect(f"app {verb} exits with {code} in {self.name}", p.returncode == code, p.stdout + p.stderr)
        return json.loads(p.stdout)

    def as_admin(self):
        data = self.plane.get(f"{OURS}/secrets/{SYSTEM}-operator")["data"]
        return [f"--admin-{option}=" + write(f"{self.plane.dir}/admin/{key}", base64.b64decode(data[key]).decode())
                for option, key in (("cert", "tls.crt"), ("key", "tls.key"))]

    def wait_recovery_point(self, seconds=300):
        """Until a failover to this cluster would keep what has been committed so far."""
        now = time.time()

        def check():
            time.sleep(2)
            p = self.try_app("failover", "--dry-run")
            point = p.returncode == 0 and json.loads(p.stdout)["loss"]["recovery_point"]
            return point and datetime.datetime.fromisoformat(point).timestamp() > now
        wait(f"a recovery point in {self.name}", check, seconds)

    def commit(self, first, last):
        query = ("create table if not exists t (n int primary key); "
                 f"insert into t select generate_series({first}, {last}) on conflict do nothing")
        wait(f"a commit in {self.name}", lambda: self.sql(query) is not None, 300)

    def has_rows(self, count):
        found = wait("the rows", lambda: self.sql("select count(*), max(n) from t"), 300).strip()
        expect(f"{self.name} has {count} rows", found == f"{count}|{count}", found)

    def wait_stopped(self):
        wait(f"the pods end in {self.name}", lambda: not self.plane.items("/api/v1/namespaces/shop/pods"), 300)


def the_application_reaches_the_standby(first, second):
    for side in first, second:
        side.start_sidecars()
    first.plane.kubectl("create", "namespace", "shop")
    first.plane.apply({**database("paired"), "metadata": {"name": "db", "namespace": "shop"}})
    first.commit(1, 1000)
    first.app("protect")
    second.wait_recovery_point()


def the_first_cluster_is_lost(first, second):
    first.sidecars.close()
    database_node = first.kubelets.pod("db-0").node
    for node in sorted(first.nodes.values(), key=lambda node: node is not database_node):
        node.lose()
    first.plane.kill()
    refusal = second.app("failover", code=3)
    expect("the hint names the cluster to fence", f"--fenced {first.name}" in refusal["error"]["hint"], refusal)
    consent = "--fenced", first.name, "--accept-loss", "unknown"
    refusal = second.app("failover", *consent, code=1)
    expect("consent needs the admin role", refusal["error"]["code"] == "permission", refusal)
    second.app("failover", *consent, *second.as_admin())
    second.has_rows(1000)
    second.commit(1001, 2000)


def it_returns_and_becomes_the_standby(first, _):
    """If the cluster was lost during a prune, the new owner's backups wait until that lease expires."""
    pruning = any("/prune-" in version[0] for version in first.s3.versions("pair", "leases/"))
    first.plane.boot()
    for node in first.nodes.values():
        node.boot()
    first.wait_recovery_point(300 + LEASE_S * pruning)
    first.start_sidecars()
    first.wait_stopped()


def the_failback_loses_nothing(first, second):
    second.commit(2001, 3000)
    first.app("relocate", "--from-kubeconfig", second.plane.kubeconfig)
    first.has_rows(3000)
    first.commit(3001, 4000)
    second.wait_stopped()
    second.wait_recovery_point()


@contextlib.contextmanager
def paired_clusters(build, side=Side, **schedule):
    """Yields the bucket's server, the production cluster and the recovery cluster."""
    prepare()
    unwind_on_sigterm()
    build, key, sides = os.path.abspath(build), secrets.token_hex(32), []
    with Minio() as s3, contextlib.ExitStack() as stack:
        s3.create_bucket("pair")
        for name in "production", "recovery":
            plane = stack.enter_context(ControlPlane())
            sides.append(stack.enter_context(side(plane, stack.enter_context(Kubelets(plane, build)))))
            sides[-1].install(name, build, s3, key, schedule)
        yield s3, *sides


def run(arguments):
    scenes = (the_application_reaches_the_standby, the_first_cluster_is_lost, it_returns_and_becomes_the_standby,
              the_failback_loses_nothing)
    with paired_clusters(arguments[0], every="15s", keep=8) as (_, *sides):
        play([(scene.__name__, lambda scene=scene: scene(*sides)) for scene in scenes])
    return len(scenes)


if __name__ == "__main__":
    sys.exit(outcome(run, sys.argv[1:]))
