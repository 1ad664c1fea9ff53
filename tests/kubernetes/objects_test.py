#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""objects_test.py BUILD [SCENE...]: Protection and Recovery objects drill PostgreSQL, and fail it over and back.

The clusters are those of pairing_test.py. Everything is done with kubectl; `twinshore app status` only serves as an
oracle. A scene that is named also plays those that it needs.
"""
import contextlib
import datetime
import json
import re
import signal
import sys
import threading
import time
import urllib.request

import bed_images  # noqa: F401 (it extends the module path)
from cluster import Failed
from csi_client import Client, volume_request
from deployment import claim
from machine import outcome
from pairing_test import LEASE_S, Side, paired_clusters
from pool_test import database
from postgres_shop import PROGRAMS
from scenes import expect, play
from testbed import free_ports, wait

CHECKSUM = "select count(*) || ' ' || md5(string_agg(payload, '' order by n)) from orders"
CONSENT = {"fenced": ["production"], "acceptLoss": "unknown"}
AHEAD_S_MAX = 86400 + 60
PLAN = {"action": "failover", "from": "production"}


def in_seconds(seconds):
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + seconds))


def seconds_of(text):
    return datetime.datetime.fromisoformat(text).timestamp()


def recovery(name, spec, run=None):
    """`run` has the fields other than `until`."""
    run = {} if run is None else {"run": {"until": in_seconds(4 * 3600), **run}}
    return {"apiVersion": "app.twinshore/v1alpha1", "kind": "Recovery", "metadata": {"name": name},
            "spec": {**spec, **run}}


def holds(status, condition):
    return any(c["type"] == condition and c["status"] == "True" for c in status.get("conditions", []))


class Cluster(Side):
    def helm_install(self, values):
        self.history, (self.metrics_port,) = [], free_ports(1)
        agent = {"enabled": True, "extraArgs": [f"--metrics=127.0.0.1:{self.metrics_port}"]}
        super().helm_install({**values, "agent": agent, "recovery": {"enabled": True, "interval": "20s"}})

    def read(self, *name):
        return json.loads(self.plane.kubectl("get", *name, "-ojson", "--ignore-not-found") or "{}")

    def apply(self, item):
        """Every version is kept, as in Git."""
        self.plane.apply(item)
        if item not in self.history:
            self.history.append(item)

    def wait_status(self, kind, name, fact, check, seconds=400):
        seen = {}

        def probe():
            item = self.plane.get(f"/apis/app.twinshore/v1alpha1/{kind}/{name}")
            seen.clear()
            seen.update(item.get("status", {}))
            return seen.get("observedGeneration") == item["metadata"]["generation"] and check(seen)
        try:
            wait(f"{name} in {self.name}: {fact}", probe, seconds)
        except Failed as e:
            raise Failed(f"{e} {json.dumps(seen)}") from e
        return seen

    def wait_phase(self, name, *phases, saying="", seconds=400):
        return self.wait_status("recoveries", name, f"{phases} {saying}",
                                lambda s: s["phase"] in phases and saying in s["message"], seconds)

    def wait_protection(self, seconds=400, **fields):
        return self.wait_status("protections", "shop", fields, lambda s: fields.items() <= s.items(), seconds)

    def wait_ready(self, name, condition="Ready"):
        self.plane.kubectl("wait", f"--for=condition={condition}", f"recovery/{name}", "--timeout=10m")
        return self.read(f"recovery/{name}")["status"]

    def run(self, item):
        self.apply(item)
        status = self.wait_ready(item["metadata"]["name"], "Succeeded")
        expect("the run has succeeded", status["phase"] == "Succeeded" and holds(status, "Ready"), status)
        return status

    def delete(self, *names):
        self.plane.kubectl("delete", "recovery", *names, "--timeout=1m")

    def order(self):
        """Commit random rows, and return the checksum of all."""
        query = ("create table if not exists orders (n serial primary key, payload text); "
                 "insert into orders (payload) select md5(random()::text) from generate_series(1, 1000)")
        wait(f"a commit in {self.name}", lambda: self.sql(query) is not None, 300)
        return self.checksum()

    def checksum(self):
        return wait("the rows", lambda: self.sql(CHECKSUM), 300).strip()

    def has_orders(self, checksum):
        expect(f"{self.name} has the committed rows", self.checksum() == checksum, checksum)

    def wait_point(self, seconds=400):
        """Until this cluster's standby has what has been committed so far."""
        now = time.time()
        self.wait_status("protections", "shop", "a new recovery point",
                         lambda s: seconds_of(s.get("recovery_point", in_seconds(-3600))) > now, seconds)

    def check_job(self, checksum):
        """Test pods have no Services, so it looks for the database on every node."""
        hosts = ",".join(node.address for node in self.nodes.values())
        script = (f'for try in $(seq 120); do found=$({PROGRAMS}/psql -XAtU postgres -p15432 -h {hosts} '
                  f'-c "{CHECKSUM}") && break; sleep 1; done; echo "found $found"; test "$found" = "{checksum}"')
        return {"spec": {"template": {"spec": {"automountServiceAccountToken": False, "containers": [
            {"name": "check", "image": "postgres", "command": ["sh", "-c", script]}]}}}}

    def metrics(self):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://127.0.0.1:{self.metrics_port}/metrics", timeout=30) as reply:
            return reply.read().decode()

    @contextlib.contextmanager
    def killed_at_each_step(self):
        """The recovery Deployment's container is killed whenever a command announces a step for the first time."""
        pod, steps, done = self.kubelets.pod("recovery"), [], threading.Event()

        def watch(start):
            while not done.wait(0.02):
                text = pod.log_path.read_bytes()[start:].decode(errors="replace")
                new = [s for s in re.findall(rf"^{self.name}: (?!still)(.*)\n", text, re.M) if s not in steps]
                if new and pod.send(signal.SIGKILL):
                    steps.extend(dict.fromkeys(new))
        thread = threading.Thread(target=watch, args=(pod.log_path.stat().st_size,), daemon=True)
        thread.start()
        try:
            yield steps
        finally:
            done.set()
            thread.join()

    def lose(self):
        self.sidecars.close()
        database_node = self.kubelets.pod("db-0").node
        for node in sorted(self.nodes.values(), key=lambda node: node is not database_node):
            node.lose()
        self.plane.kill()


def setup(first, second):
    for side in first, second:
        side.start_sidecars()
    first.plane.kubectl("create", "namespace", "shop")
    first.plane.apply({**database("paired"), "metadata": {"name": "db", "namespace": "shop"}})
    first.order()
    first.plane.kubectl("annotate", "namespace", "shop", "app.twinshore/protect=true")
    second.wait_protection(state="protected")


def bad_input_is_rejected(_, second):
    def rejects(cause, item):
        try:
            second.plane.apply(item)
        except Failed as e:
            return expect(f"{item['spec']} is rejected for its {cause}", cause in str(e), e)
        raise Failed(f"{item['spec']} is accepted")

    one = {"namespaces": ["shop"]}
    for cause, spec, run in (
            ("action", {}, None), ("action", {"action": "relocate"}, None),
            ("unknown field", {**PLAN, "namespace": "shop"}, None), ("unknown field", PLAN, {"fence": ["a"]}),
            ("namespaces", {**PLAN, "namespaces": ["Shop"]}, None), ("namespaces", {**PLAN, "namespaces": []}, None),
            ("Duplicate", {**PLAN, "namespaces": ["a", "a"]}, None), ("until", PLAN, {"until": "tomorrow"}),
            ("until", PLAN, {"until": "2027-02-30T00:00:00Z"}), ("until", PLAN, {"until": None}),
            ("acceptLoss", PLAN, {"acceptLoss": "some"}), ("acceptLoss", PLAN, {"acceptLoss": -1}),
            ("a key", {**PLAN, "mapImage": {"a=b": "c"}}, None), ("timeout", {**PLAN, "timeout": "soon"}, None),
            ("snapshot applies only", {**PLAN, "snapshot": "monday"}, None),
            ("fenced applies only", {"action": "drill"}, CONSENT), ("a release needs", {"action": "release"}, None),
            ("an undelete needs", {"action": "undelete"}, None),
            ("a restore needs", {"action": "restore", **one}, None),
            ("backup", {"action": "restore", **one, "backup": "/etc"}, None),
            ("exactly one", {"action": "drill", "as": "a"}, None),
            ("another namespace", {"action": "drill", **one, "as": "shop"}, None),
            ("template", {"action": "drill", "check": {"spec": {}}}, None)):
        rejects(cause, recovery("bad", spec, run))
    rejects("unknown field", {**recovery("shop", {"state": "protected"}), "kind": "Protection"})
    spec = {"action": "failover", "from": "recovery", "namespaces": ["a", "b"]}
    item = recovery("bad", spec, {})
    second.plane.apply(item)
    for change in {"overwrite": True}, {"namespaces": ["b", "a"]}, {"action": "drill"}:
        rejects("cannot change during a run", {**item, "spec": {**item["spec"], **change}})
    second.plane.apply(recovery("bad", {**spec, "overwrite": True}, {"acceptLoss": 0}))
    second.plane.apply(recovery("bad", spec))
    second.delete("bad")


def protections_show_the_status(first, second):
    for side in first, second:
        status = side.wait_protection(state="protected", cluster="production", copy="standby")
        entry, = side.app("status")["applications"]
        missing = {key for key, value in entry.items() if value is not None} - set(status)
        expect("the object has the whole entry of app status", not missing and holds(status, "Ready"), missing)
        heading, row = map(str.split, side.plane.kubectl("get", "protections").splitlines())
        expect("the table has the state, the copy and two ages",
               heading == "NAME STATE OWNER COPY RECOVERY-POINT CHECKED LAST-DRILL".split() and
               row[:4] == ["shop", "protected", "production", "standby"] and len(row) >= 6, row)
        wait("the metrics", lambda side=side: 'twinshore_protection_ready{protection="shop"} 1' in side.metrics(), 120)
    first.plane.apply({"apiVersion": "v1", "kind": "Namespace",
                       "metadata": {"name": "empty", "annotations": {"app.twinshore/protect": "true"}}})
    status = first.wait_status("protections", "empty", "it is pending", lambda s: s["state"] == "pending")
    expect("the condition names the cause", "no bound claim" in status["conditions"][0]["message"], status)
    first.plane.kubectl("annotate", "namespace", "empty", "app.twinshore/protect-")
    wait("the object is removed", lambda: not first.read("protection/empty"), 200)


def a_plan_names_its_obstacles(first, second):
    for side in first, second:
        side.apply(recovery("from-production", PLAN))
    expect("the plan does nothing in production", first.wait_ready("from-production")["phase"] == "Ignored")
    item, = second.wait_ready("from-production")["namespaces"]
    expect("it states the loss and the consent",
           item["needs"] == CONSENT and item["recoveryPoint"] in item["loss"], item)
    second.plane.apply(recovery("wrong", {**PLAN, "namespaces": ["blog", "shop"], "mapClass": {"paired": "absent"}}))
    status = second.wait_phase("wrong", "Blocked", saying="StorageClass.storage.k8s.io/absent")
    expect("each namespace has its obstacle", holds(status, "Stalled") and not holds(status, "Ready") and
           "cannot find application blog" in status["namespaces"][0]["message"] and
           "spec.mapClass" in status["namespaces"][1]["message"], status)
    wait("the metrics", lambda: 'twinshore_recovery_stalled{recovery="wrong"} 1' in second.metrics(), 120)
    second.plane.apply(recovery("wrong", {**PLAN, "from": "elsewhere", "namespaces": ["shop"]}))
    second.wait_phase("wrong", "Blocked", saying="belongs to cluster production")
    for seconds, phase in (-60, "Expired"), (2 * 86400, "Refused"):
        second.plane.apply(recovery("wrong", PLAN, {**CONSENT, "until": in_seconds(seconds)}))
        second.wait_phase("wrong", phase)
    second.delete("wrong")
    expect("the plan has created only the namespace", second.read("namespace/shop") and
           not second.plane.kubectl("get", "-nshop", "statefulsets,pvc", "-oname") and first.checksum())


def a_refused_run_stays_refused(_, second):
    """Its deadline comes near while the object is deleted. A slow controller gets a wider margin."""
    spec, margin, versions = {**PLAN, "namespaces": ["absent"]}, 10, []
    for name in "distant", "further":
        while True:
            item = recovery(name, spec, {"until": in_seconds(AHEAD_S_MAX + margin)})
            second.plane.apply(item)
            if second.wait_phase(name, "Refused", "Blocked")["phase"] == "Refused":
                break
            margin *= 2
        second.delete(name)
        versions.append(item)
    until = seconds_of(item["spec"]["run"]["until"])
    wait("the deadlines are within a day", lambda: time.time() + AHEAD_S_MAX > until + 1, margin + 60)
    for item in versions:
        name = item["metadata"]["name"]
        second.plane.apply(item)
        status = second.wait_phase(name, "Refused", "Blocked")
        expect("it is still refused", status["phase"] == "Refused", status)
        second.plane.apply(recovery(name, spec, {}))
        second.wait_phase(name, "Blocked", saying="cannot find application")
        second.delete(name)


def a_drill_checks_the_bytes(first, second):
    checksum = first.order()
    second.wait_point()
    drill = {"action": "drill", "from": "production", "isolate": True}
    second.plane.apply(recovery("drill", {**drill, "check": {"spec": {"template": {"spec": {"container": []}}}}}))
    second.wait_phase("drill", "Blocked", saying="container")
    second.plane.apply(recovery("drill", {**drill, "check": second.check_job("other rows")}, {}))
    second.wait_phase("drill", "Failed", saying=f"found {checksum}")
    second.wait_protection(drill="failed")
    item, = second.run(recovery("drill", {**drill, "check": second.check_job(checksum)}, {}))["namespaces"]
    expect("the drill is measured and removed",
           item["rtoSeconds"] > 0 and not second.read("namespace/shop-drill"), item)
    second.wait_point()
    second.wait_protection(drill="passed")
    second.delete("drill")
    second.history = [old for old in second.history if old["spec"]["action"] != "drill"]


def a_failover_undoes_a_release(first, _):
    checksum = first.order()
    first.run(recovery("leave", {"action": "release", "from": "production"}, {}))
    first.wait_stopped()
    first.run(recovery("stay", {"action": "failover", "namespaces": ["shop"]}, {}))
    first.has_orders(checksum)
    first.delete("leave", "stay")


def a_restore_runs_once(first, _):
    checksum, committed = first.order(), time.time()
    snapshot = first.wait_status("protections", "shop", "a new snapshot",
                                 lambda s: seconds_of(s["snapshots"][-1]["time"]) > committed)["snapshots"][-1]["name"]
    first.order()
    spec = {"action": "restore", "namespaces": ["shop"], "snapshot": snapshot, "overwrite": True}
    item = recovery("revert", spec, {})
    first.run(item)
    first.has_orders(checksum)
    checksum = first.order()
    first.delete("revert")
    first.run(item)
    first.has_orders(checksum)
    first.delete("revert")


def a_backup_is_restored_as_a_copy(first, second):
    checksum = first.order()
    second.wait_point()
    spec = {"action": "restore", "namespaces": ["shop"], "backup": "dr", "as": "copy"}
    with second.killed_at_each_step() as steps:
        second.run(recovery("copy", spec, {}))
    second.has_orders(checksum)
    second.delete("copy")
    second.history.pop()
    second.plane.kubectl("annotate", "--overwrite", "namespace", "copy", "app.twinshore/protect=false")
    wait("its protection ends", lambda: not second.read("protection/copy"), 300)
    second.plane.kubectl("delete", "namespace", "copy", "--timeout=5m")
    return f"{len(steps)} steps"


def claims_from_git_stay_pending(_, second):
    second.plane.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}})
    second.plane.apply({**database("paired"), "metadata": {"name": "db", "namespace": "shop"}},
                       {**claim("other", storageClassName="twinshore-sync"), "metadata": {"name": "other"}})
    wait("the claim", lambda: second.read("-nshop", "pvc/data-db-0"), 120)
    parameters = {"csi.storage.k8s.io/pvc/namespace": "shop", "csi.storage.k8s.io/pvc/name": "data-db-0"}
    Client(f"unix://{second.kubelets.controller}").refuses(
        "FAILED_PRECONDITION", "CreateVolume", "Run a Recovery", **volume_request("pvc-1", parameters=parameters))
    wait("another claim is bound", lambda: second.read("pvc/other")["status"]["phase"] == "Bound", 200)
    expect("this one is not", second.read("-nshop", "pvc/data-db-0")["status"]["phase"] == "Pending")
    second.apply(recovery("from-production", PLAN))
    second.wait_phase("from-production", "Blocked", saying="spec.overwrite")


def production_is_lost(first, second):
    plan = {**PLAN, "overwrite": True}
    checksum, committed = first.order(), time.time()
    second.apply(recovery("from-production", plan))
    second.wait_status("recoveries", "from-production", "it is ready with the new rows",
                       lambda s: holds(s, "Ready") and seconds_of(s["recoveryPoint"]) > committed)
    first.lose()
    second.apply(recovery("from-production", {**plan, "mapClass": {"paired": "absent"}}, CONSENT))
    second.wait_phase("from-production", "Blocked", saying="absent")
    second.apply(recovery("from-production", plan, {}))
    status = second.wait_phase("from-production", "Blocked", saying="add to spec.run")
    item, = status["namespaces"]
    expect("it states the loss and the missing fields", item["needs"] == CONSENT and not holds(status, "Ready") and
           item["loss"].startswith("all changes after"), status)
    with second.killed_at_each_step() as steps:
        second.run(recovery("from-production", plan, item["needs"]))
    expect("the kills surrounded the commit point", {"taking over the standby group", "taking ownership",
                                                     "waiting for the application to be ready"} <= set(steps), steps)
    second.has_orders(checksum)
    return f"{len(steps)} steps"


def production_returns(first, second):
    """If the cluster was lost during a prune, the new owner's backups wait until that lease expires."""
    seconds = 400 + LEASE_S * any("/prune-" in version[0] for version in first.s3.versions("pair", "leases/"))
    first.plane.boot()
    for node in first.nodes.values():
        node.boot()
    second.wait_status("recoveries", "from-production", "Reprotected", lambda s: holds(s, "Reprotected"), seconds)
    first.wait_protection(cluster="recovery")
    first.start_sidecars()
    first.wait_stopped()


def the_failback_loses_nothing(first, second):
    checksum = second.order()
    first.apply(recovery("failback", {"action": "failover", "from": "recovery"}, {}))
    first.wait_phase("failback", "Blocked", saying="without consent")
    with second.killed_at_each_step() as steps:
        second.run(recovery("release", {"action": "release", "from": "recovery"}, {}))
    expect("the release was interrupted", "shipping the final backup" in steps, steps)
    expect("the failover follows by itself", first.wait_ready("failback")["phase"] == "Succeeded")
    first.has_orders(checksum)
    second.wait_stopped()
    second.wait_protection(cluster="production")


def old_versions_move_nothing(first, second):
    """Each version is applied to both clusters: over its successor, and again after its deletion."""
    checksum, pod = first.order(), first.read("-nshop", "pod/db-0")["metadata"]["uid"]
    versions = [item for item in first.history + second.history if "run" in item["spec"]]
    for item in versions:
        name = item["metadata"]["name"]
        for _ in range(2):
            for side in first, second:
                if side is second and item["spec"].get("from") is None:
                    continue  # without `from`, it was never meant for both
                side.plane.apply(item)
            for side in first, second:
                if side.read(f"recovery/{name}"):
                    side.wait_phase(name, "Superseded", "Succeeded", "Ignored", "Expired")
                    side.delete(name)
    first.has_orders(checksum)
    expect("the database was never stopped", first.read("-nshop", "pod/db-0")["metadata"]["uid"] == pod)
    expect("and never started elsewhere", not second.plane.items("/api/v1/namespaces/shop/pods"))
    return f"{len(versions)} versions"


def the_bucket_is_lost_too(first, second):
    checksum = first.order()
    second.wait_point()
    first.lose()
    first.s3.process.kill()
    plan = {**PLAN, "overwrite": True}
    second.apply(recovery("no-bucket", plan))
    second.wait_phase("no-bucket", "Blocked", saying="spec.run.withoutTarget")
    second.run(recovery("no-bucket", plan, {**CONSENT, "withoutTarget": True}))
    second.has_orders(checksum)
    status = second.wait_status("recoveries", "no-bucket", "a verdict on the way back",
                                lambda s: any(c["type"] == "Reprotected" for c in s["conditions"]))
    expect("there is none", not holds(status, "Reprotected"), status)


# Each scene, and the one that it needs. One that loses production is followed only by those that bring it back.
SCENES = {
    bad_input_is_rejected: None, setup: None, protections_show_the_status: setup, a_plan_names_its_obstacles: setup,
    a_refused_run_stays_refused: setup, a_drill_checks_the_bytes: setup, a_failover_undoes_a_release: setup,
    a_restore_runs_once: setup, a_backup_is_restored_as_a_copy: setup, claims_from_git_stay_pending: setup,
    production_is_lost: setup, production_returns: production_is_lost,
    the_failback_loses_nothing: production_returns, old_versions_move_nothing: the_failback_loses_nothing,
    the_bucket_is_lost_too: setup}


def choose(names):
    known, chosen = {scene.__name__: scene for scene in SCENES}, set()
    expect(f"the scenes are among {list(known)}", set(names) <= set(known), names)
    for scene in [known[name] for name in names] or SCENES:
        while scene:
            chosen.add(scene)
            scene = SCENES[scene]
    if {production_is_lost, the_bucket_is_lost_too} <= chosen:
        chosen |= {production_returns, the_failback_loses_nothing}
    return [scene for scene in SCENES if scene in chosen]


def run(arguments):
    scenes = choose(arguments[1:])
    with paired_clusters(arguments[0], Cluster, every="15s", keep=20) as (_, *sides):
        play([(scene.__name__, lambda scene=scene: scene(*sides)) for scene in scenes])
    return len(scenes)


if __name__ == "__main__":
    sys.exit(outcome(run, sys.argv[1:]))
