# SPDX-License-Identifier: Apache-2.0
"""Each claim of a rebuilt cluster gets its data, or stays pending with the reason.

The control plane is real, and has no nodes. The lost cluster is a pool that backs up to a directory. The test runs the
operator's passes itself, so it chooses their order. Each test has its own namespace, and begins a new survey.
The passes, the driver and the provisioner have the chart's service accounts, and a refused request fails the test.
"""
import contextlib
import itertools
import json
import os
import re
import secrets
import subprocess
import tempfile
import time

import pytest

from app_bed import item
from bed_images import CLUSTER, install, write
from cluster import BUILD, Failed, die_with_parent, find_bin
from csi_client import MIB, NAMESPACE, volume_request
from csi_driver import Controller, Pool
from deployment import SYSTEM, claim, rendered_chart
from machine_image import restore_image, take_image
from stand_in import DRIVER, STORAGE, VOLUMES, StandIn, claim_path
from starvation import stretch
from testbed import ControlPlane, wait

pytestmark = [pytest.mark.applications, pytest.mark.xdist_group("waiting"), pytest.mark.timeout(1800)]

SURVEYS = f"/api/v1/namespaces/{SYSTEM}/configmaps"
OPERATOR, CONTROLLER = (SYSTEM, f"{SYSTEM}-operator"), (SYSTEM, f"{SYSTEM}-controller")
CLASSES = {"two": {"replication": "sync"}, "one": {"replication": "none"},
           "secret": {"replication": "sync", "encryption": "luks2"}}


def until(what, condition):
    return wait(what, condition, stretch(90))


class Storage:
    """A pool with its driver."""

    def __init__(self, stack, directory, *options, kubeconfig=""):
        self.pool = stack.enter_context(Pool(BUILD, host="127.0.0.1", size="256MiB", stores=1))
        self.csi = stack.enter_context(Controller(BUILD, self.pool.entry(local=True), options=options,
                                                  kubeconfig=kubeconfig))
        self.config = f"{self.csi.dir}/csi.yaml"
        self.ctl("backup", "target", "add", "t", f"{directory}/bucket", f"--key-file={directory}/key", "--cluster")

    def ctl(self, *words):
        sites = ",".join(self.pool.path(site, "admin") for site in self.pool.sites)
        return json.loads(self.pool.sh([self.pool.bin("twinshore"), "--admin", sites, "--json", *words], timeout=180))

    def io(self, volume, command, byte):
        return any(self.pool.try_io(volume, f"{command} -P {byte} 0 64k", site=site) for site in self.pool.sites)

    def back_up(self, volume, byte):
        """Returns the backup's ID."""
        until("a write", lambda: self.io(volume, "write", byte))
        return self.back_up_group(volume.split("/")[0])

    def back_up_group(self, group):
        site = next(s for s in self.pool.sites if (self.pool.group(s, group) or {}).get("role") == "primary")
        return self.pool.ctl(site, "backup", "create", group, "--target=t", timeout=180)["backup"]["id"]


class Rebuilt:
    """One namespace of the new cluster."""

    def __init__(self, plane, directory, old, new):
        self.plane, self.dir, self.old, self.new = plane, directory, old, new
        self.name, self.settings = f"shop-{secrets.token_hex(3)}", {}
        self.path = f"/api/v1/namespaces/{self.name}"
        self.create_namespace()
        self.forget()

    def create_namespace(self):
        self.uid = self.plane.request("POST", "/api/v1/namespaces", {"metadata": {"name": self.name}})[
            "metadata"]["uid"]

    def forget(self):
        with contextlib.suppress(OSError):
            self.plane.request("DELETE", f"{SURVEYS}/survey")
        self.plane.request("POST", SURVEYS, {"metadata": {"name": "survey", "labels": {"twinshore/survey": "true"}}})

    def old_volume(self, name="data", storage_class="two", namespace=None, size=4 * MIB):
        parameters = {**CLASSES[storage_class], NAMESPACE: namespace or self.name, "csi.storage.k8s.io/pvc/name": name}
        return self.old.csi.retry("CreateVolume", **volume_request(
            f"pvc-{secrets.token_hex(8)}", size, parameters=parameters)).volume.volume_id

    def claim(self, name="data", storage_class="two", size="4Mi", meta=None, **spec):
        body = claim(name, size, storageClassName=storage_class, **spec)
        self.plane.request("POST", f"{self.path}/persistentvolumeclaims",
                           {**body, "metadata": {"name": name, **(meta or {})}})

    def start_pass(self):
        settings = {"survey": f"{SURVEYS}/survey", "driver": DRIVER, "managed": True, "config": self.new.config,
                    "pool": "main", "targets": ["t"], "copies": "2", **self.settings}
        return subprocess.Popen([find_bin(BUILD, "twinshore-app"), "waiting-claims", json.dumps(settings)],
                                env={**os.environ, "KUBECONFIG": self.plane.kubeconfig_of(*OPERATOR)})

    def run_pass(self):
        assert self.start_pass().wait(stretch(300)) in (0, 1)

    def survey(self):
        self.run_pass()
        data = self.plane.get(f"{SURVEYS}/survey")["data"]
        assert "surveyed" in data, data

    def volume(self, name="data"):
        """Its PersistentVolume, once it is bound."""
        found = self.plane.get(claim_path(self.name, name))
        return found["status"]["phase"] == "Bound" and self.plane.get(f"{VOLUMES}/{found['spec']['volumeName']}")

    def holds(self, byte, name="data"):
        volume = until(f"{name} is bound", lambda: self.run_pass() or self.volume(name))
        self.run_pass()
        return self.new.io(volume["spec"]["csi"]["volumeHandle"], "read", byte)

    def events(self, name="data"):
        return " ".join(e["message"] for e in self.plane.items(f"{self.path}/events")
                        if e["involvedObject"]["name"] == name)

    def waits(self, *causes, name="data"):
        self.run_pass()
        assert all(cause in self.events(name) for cause in causes), self.events(name)
        time.sleep(2)  # for the provisioner to try
        assert not self.volume(name)

    def choose(self, choice, uid=None):
        self.plane.patch(self.path, metadata={"annotations": {
            "app.twinshore/restore": f"{(uid or self.uid)[:8]}:{choice}"}})

    def delete(self, name="data", retain=False):
        path = f"{VOLUMES}/{self.volume(name)['metadata']['name']}"
        if retain:
            self.plane.patch(path, spec={"persistentVolumeReclaimPolicy": "Retain"})
        self.plane.kubectl("delete", "-n", self.name, f"pvc/{name}")
        if retain:
            self.plane.request("DELETE", path)
        until("its volume is gone", lambda: not any(path.endswith(v["metadata"]["name"])
                                                    for v in self.plane.items(VOLUMES)))

    def command(self, storage, *words):
        return [storage.pool.bin("twinshore"), "app", *words, f"--config={storage.config}",
                f"--kubeconfig={self.plane.kubeconfig}", f"--key-file={self.dir}/key"]

    def copies(self):
        return {name: 1 + len(g["peers"]) for site in self.new.pool.sites
                for name, g in self.new.pool.groups(site).items() if g["role"] == "primary"}

    def app(self, storage, *words):
        return subprocess.run(self.command(storage, *words, self.name), capture_output=True, text=True, timeout=600,
                              check=False)

    def protect_and_lose(self, volume):
        """The old cluster captures the namespace, which then has neither a claim nor a PersistentVolume."""
        self.plane.request("POST", VOLUMES, {"metadata": {"name": self.name}, "spec": {
            "accessModes": ["ReadWriteOnce"], "capacity": {"storage": "4Mi"}, "storageClassName": "two",
            "csi": {"driver": DRIVER, "volumeHandle": volume}}})
        self.claim(volumeName=self.name)
        until("it is bound", self.volume)
        p = self.app(self.old, "protect")
        assert p.returncode == 0, p
        self.plane.kubectl("delete", f"namespace/{self.name}", f"pv/{self.name}")
        self.create_namespace()


def create_accounts(plane):
    """With the values that give them the fewest rights, but for the snapshots that the stand-in polls."""
    values = {"cluster": "test", "nodeFailover": {"enabled": False}, "sidecars": {"health-monitor": {"image": ""}},
              "snapshots": {"enabled": True}, "sites": {"adminSecret": "admin", "members": [
                  {"name": name, "node": name, "address": name, "secret": name} for name in ("a", "b", "c")]}}
    plane.apply(*(o for o in rendered_chart(plane, values) if o["kind"] == "ServiceAccount" or "Role" in o["kind"]))


@pytest.fixture(scope="module", name="pools")
def two_pools():
    install(CLUSTER)
    with contextlib.ExitStack() as stack:
        directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="ts-"))
        write(f"{directory}/key", secrets.token_hex(32))
        plane = stack.enter_context(ControlPlane(audits=True))
        plane.request("POST", "/api/v1/namespaces", item("v1", "Namespace", SYSTEM))
        create_accounts(plane)
        for name, parameters in CLASSES.items():
            plane.request("POST", f"{STORAGE}/storageclasses",
                          {"metadata": {"name": name}, "provisioner": DRIVER, "parameters": parameters})
        old = Storage(stack, directory)
        new = Storage(stack, directory, "--hosted-pool=main", f"--survey={SYSTEM}/survey", "--await-survey",
                      kubeconfig=plane.kubeconfig_of(*CONTROLLER))
        stack.enter_context(StandIn(plane, plane.as_account(*CONTROLLER), new.csi))
        yield plane, directory, old, new


@pytest.fixture(name="bed")
def within_rights(pools):
    yield pools
    assert not pools[0].refusals()


@pytest.fixture(name="s")
def namespace(bed):
    rebuilt = Rebuilt(*bed)
    yield rebuilt
    print(rebuilt.events())
    rebuilt.plane.request("DELETE", f"{rebuilt.path}/persistentvolumeclaims")


@contextlib.contextmanager
def moved_away(path):
    os.rename(path, f"{path}.away")
    try:
        yield
    finally:
        os.rename(f"{path}.away", path)


def test_claims_that_precede_the_survey_get_their_data(s):
    data, later, logs = s.old_volume(), s.old_volume("later"), s.old_volume("logs", "one")
    group, unwanted = data.split("/")[0], s.old_volume(namespace=f"gone-{s.name}")
    s.old.ctl("policy", "set", group, "own", "--monthly=1@03:17", "--keep=7")
    for byte, volume in enumerate((later, data, logs, unwanted), 1):
        s.old.back_up(volume, byte)
    s.claim(size="8Mi")
    s.claim("logs", "one")
    s.claim("new")
    s.survey()
    assert s.holds(2) and s.holds(3, "logs") and s.holds(0, "new") and "recovery point" in s.events()
    assert s.volume()["spec"]["persistentVolumeReclaimPolicy"] == "Delete"
    assert s.new.pool.try_io(data, "read -P 0 7M 1M") or s.new.pool.try_io(data, "read -P 0 7M 1M", site="west")
    copies = s.copies()
    assert (copies[group], copies[logs.split("/")[0]]) == (2, 1) and unwanted.split("/")[0] not in copies

    until("the policy", lambda: [p["keep"] for p in s.new.ctl("policy", "list", group)["policies"]] == [7])

    newest = s.new.back_up(data, 5)
    s.new.ctl("backup", "prune", group, "--keep=1")
    backups = s.new.ctl("backup", "list", group)["backups"]
    assert [b["history"] for b in backups] == ["current"] * 3 and backups[-1]["id"] == newest
    s.delete()
    s.claim()
    s.claim("later")
    assert s.holds(0) and s.holds(1, "later")


def test_a_pass_can_be_killed_at_any_time(s):
    s.old.back_up(s.old_volume(), 1)
    s.claim()
    for step in itertools.count(1):
        process = s.start_pass()
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(0.02 * 1.15 ** step)
        process.kill()
        process.wait()
        if s.volume():
            break
    assert s.holds(1)


def test_an_unreadable_target_or_backup_gives_no_empty_volume(s):
    volume = s.old_volume()
    s.old.back_up(volume, 1)
    s.claim()
    with moved_away(f"{s.dir}/bucket"):
        s.waits()
        assert "cannot read backup target t" in s.plane.get(f"{SURVEYS}/survey")["data"]["error"]
    s.survey()
    with moved_away(f"{s.dir}/bucket/data/{volume.split('/')[0]}"):
        s.waits("cannot give the claim its data", f"restore={s.uid[:8]}:none")
    assert s.holds(1)


def test_none_starts_empty(s):
    s.old.back_up(s.old_volume(), 1)
    s.survey()
    s.choose("none")
    s.claim()
    assert s.holds(0) and f"ns.{s.name}" not in s.plane.get(f"{SURVEYS}/survey")["data"]


def test_unrelated_histories_need_a_choice(s):
    ids = []
    for byte in 1, 2:
        volume = s.old_volume()
        ids.append(s.old.back_up(volume, byte))
        s.old.ctl("group", "delete", volume.split("/")[0], "--force", "--purge")
        s.old.pool.wait_admin("west")
    foreign = s.old.back_up(s.old_volume(namespace=f"other-{s.name}"), 3)
    s.survey()
    s.claim()
    s.waits("several unrelated histories", *ids)
    s.choose(ids[0], uid="00000000")
    s.waits("is ignored")
    s.choose(foreign)
    s.waits(f"is not of namespace {s.name}")
    s.choose(ids[0])
    assert s.holds(1)


@pytest.mark.full
def test_the_sides_of_a_fork_need_a_choice(s):
    def serve():
        for member in pool.all:
            pool.start(member)
        for site in pool.sites:
            pool.wait_admin(site)

    pool, volume = s.old.pool, s.old_volume(storage_class="one")
    s.old.back_up(volume, 1)
    for member in pool.all:
        pool.stop(member)
    images = {member: take_image(pool, member) for member in pool.all}
    serve()
    real = s.old.back_up(volume, 2)
    for member, image in images.items():
        restore_image(pool, member, image, with_quorum=True)
    serve()
    old = s.old.back_up(volume, 3)
    s.survey()
    s.claim(storage_class="one")
    s.waits("several unrelated histories", real, old)
    s.choose(real)
    assert s.holds(2)


def test_a_claim_waits_while_the_origin_makes_backups(s):
    volume = s.old_volume()
    s.old.back_up(volume, 1)
    s.survey()
    newer = s.old.back_up(volume, 2)
    s.claim()
    s.waits("another cluster is still running it", newer)
    s.choose(newer)
    assert s.holds(2)


def test_a_fork_after_the_restore_holds_up_the_remaining_claims(s):
    s.old_volume("later")
    volume = s.old_volume()
    restored = s.old.back_up(volume, 1)
    s.survey()
    s.claim()
    assert s.holds(1)
    s.old.back_up(volume, 2)
    s.claim("later")
    s.waits("another cluster is still running it", restored, name="later")
    s.choose(restored)
    assert s.holds(0, "later") and s.holds(1)


def test_claims_that_were_deleted_before_the_last_backup_need_a_choice(s):
    data, logs = s.old_volume(), s.old_volume("logs")
    s.protect_and_lose(data)
    s.old.back_up(data, 1)
    ids = [s.old.back_up(logs, 2)]
    for volume in logs, data:
        s.old.csi.DeleteVolume(volume_id=volume)
        ids.append(s.old.back_up_group(data.split("/")[0]))
    s.survey()
    s.claim()
    s.claim("logs")
    s.waits("claim logs was deleted before the newest backup", f"restore={s.uid[:8]}:{ids[0]}", ids[2])
    s.choose(ids[0])
    assert s.holds(1) and s.holds(2, "logs")


def test_a_deleted_claim_holds_up_no_other_and_can_follow_later(s):
    data, logs = s.old_volume(), s.old_volume("logs")
    s.old.back_up(logs, 1)
    s.old.csi.DeleteVolume(volume_id=logs)
    s.old.back_up(data, 2)
    s.survey()
    s.claim()
    assert s.holds(2)
    s.claim("logs")
    s.waits("was deleted before the backup that was restored", name="logs")
    site = next(site for site in s.new.pool.sites if s.new.pool.group(site, data.split("/")[0])["role"] == "primary")
    for command in re.findall("'twinshore ([^']*)'", s.events("logs")):
        s.new.pool.ctl(site, *command.split())
    assert s.holds(1, "logs") and s.holds(2)
    s.delete("logs")


def test_a_new_claim_in_a_restored_group_has_the_copies_of_its_class(s):
    volume = s.old_volume()
    s.old.back_up(volume, 1)
    s.survey()
    s.claim("new")
    assert s.holds(0, "new")
    assert s.copies()[s.volume("new")["spec"]["csi"]["volumeHandle"].split("/")[0]] == 2
    s.claim()
    assert s.holds(1)


def test_a_smaller_claim_of_a_renamed_late_class_survives_the_recreation_of_its_namespace(s):
    s.plane.request("POST", f"{STORAGE}/storageclasses", {
        "metadata": {"name": s.name}, "provisioner": DRIVER, "parameters": CLASSES["two"],
        "volumeBindingMode": "WaitForFirstConsumer"})
    volume = s.old_volume(size=8 * MIB)
    s.old.back_up(volume, 1)
    s.survey()
    s.claim(storage_class=s.name)
    with moved_away(f"{s.dir}/bucket/data/{volume.split('/')[0]}"):
        s.waits("cannot give the claim its data")
    s.plane.kubectl("delete", f"namespace/{s.name}")
    s.create_namespace()
    s.claim(storage_class=s.name)
    assert s.holds(1) and s.copies()[volume.split("/")[0]] == 2


def test_the_first_target_of_a_new_pool_is_surveyed_too(s):
    s.old.back_up(s.old_volume(), 1)
    s.settings = {"targets": []}
    s.survey()
    s.settings = {}
    s.claim()
    s.waits()
    assert s.holds(1)


def test_a_claim_waits_for_space(s):
    volume = s.old_volume(size=32 * MIB)
    assert any(s.old.pool.try_io(volume, "write -P 1 0 32M", site=site) for site in s.old.pool.sites)
    s.old.back_up(volume, 1)
    s.survey()
    s.new.ctl("group", "create", "filler", "--copies=2")
    with pytest.raises(Failed, match="space|full"):
        for i in range(32):
            s.new.ctl("volume", "create", f"filler/v{i}", "--size=16MiB", "--reserve")
    s.claim()
    s.waits("cannot give the claim its data")
    s.new.ctl("group", "delete", "filler", "--force", "--purge")
    assert s.holds(1)


def test_a_claim_of_another_kind_waits_and_an_ephemeral_one_is_new(s):
    volumes = [s.old_volume(name) for name in ("raw", "encrypted", "scratch")]
    for volume in volumes:
        s.old.back_up(volume, 1)
    pod = s.plane.request("POST", f"{s.path}/pods", {"metadata": {"name": "job"}, "spec": {
        "serviceAccountName": until("its account", lambda: s.plane.get(f"{s.path}/serviceaccounts/default"))[
            "metadata"]["name"], "containers": [{"name": "a", "image": "a"}]}})
    s.survey()
    s.claim("raw", volumeMode="Block")
    s.claim("encrypted", "secret")
    s.claim("scratch", meta={"ownerReferences": [
        {"apiVersion": "v1", "kind": "Pod", "name": "job", "uid": pod["metadata"]["uid"], "controller": True}]})
    assert s.holds(0, "scratch")
    s.waits("has the volumeMode Block, but its volume has Filesystem", name="raw")
    s.waits("is encrypted, but its volume is not", name="encrypted")


def test_a_kept_volume_wins_over_the_bucket(s):
    s.survey()
    s.claim()
    assert s.holds(0)
    volume = s.volume()["spec"]["csi"]["volumeHandle"]
    s.new.back_up(volume, 1)
    assert s.new.io(volume, "write", 2)
    s.delete(retain=True)
    s.claim()
    s.waits()
    s.forget()
    s.survey()
    assert s.holds(2) and "disks have kept" in s.events()


def test_the_protection_of_a_namespace_continues(s):
    def states():
        return [(a["group"], a["state"]) for a in json.loads(s.app(s.new, "status", "--json").stdout)["applications"]]

    volume = s.old_volume()
    s.protect_and_lose(volume)
    s.old.back_up(volume, 1)
    s.plane.patch(s.path, metadata={"annotations": {"app.twinshore/protect": "true"}})
    s.survey()
    with subprocess.Popen(s.command(s.new, "agent"), preexec_fn=die_with_parent) as agent:
        try:
            s.claim()
            assert s.holds(1)
            until("a capture", lambda: "app.twinshore/group" in s.plane.get(s.path)["metadata"]["annotations"])
            until("the report", lambda: "nothing backs up" in s.app(s.new, "status", "--json").stdout)
            s.new.back_up(volume, 1)
            until("it is protected", lambda: states() == [(volume.split("/")[0], "protected")])
        finally:
            agent.terminate()
    assert s.app(s.new, "protect").returncode == 0  # the first capture may precede the binding
    s.new.back_up(volume, 2)
    p = s.app(s.new, "restore", "--backup=t", f"--as=copy-{s.name}", "--no-wait", "--json")
    assert p.returncode == 0 and s.new.io(f"{json.loads(p.stdout)['group']}/{volume.split('/')[1]}", "read", 2), p


def test_a_restore_by_hand_ends_the_wait(s):
    volume = s.old_volume()
    s.protect_and_lose(volume)
    s.old.back_up(volume, 1)
    s.survey()
    p = s.app(s.new, "restore", "--backup=t", "--no-wait", "--overwrite")
    assert p.returncode == 0, p
    assert s.holds(1) and f"ns.{s.name}" not in s.plane.get(f"{SURVEYS}/survey")["data"]
    assert volume.split("/")[0] not in s.new.pool.groups()


def test_a_namespace_that_the_other_cluster_owns_waits_unless_it_is_separate(s):
    volume = s.old_volume()
    s.old.ctl("standby", "enable", volume.split("/")[0], "--target=t", "--as=other")
    s.old.back_up(volume, 1)
    s.settings = {"pairing": "t"}
    s.survey()
    s.claim()
    s.waits("cluster other owns it")
    s.settings["separate"] = [s.name]
    assert s.holds(0)


def test_only_a_failover_takes_this_clusters_pairing_over(s):
    volume = s.old_volume()
    s.protect_and_lose(volume)
    s.old.ctl("standby", "enable", volume.split("/")[0], "--target=t", "--as=test", "--interval=1h")
    backup = s.old.back_up(volume, 1)
    s.new.ctl("standby", "default", "set", "t", "--as=test", "--interval=2s")
    s.settings = {"pairing": "t"}
    s.survey()
    s.claim()
    s.choose(backup)
    s.waits("may have taken it over", "fenced: [test]")
    failover = "failover", "--overwrite", "--no-wait"
    until("its standby", lambda: s.app(s.new, *failover, "--dry-run").returncode == 0)
    assert s.app(s.new, *failover).returncode == 3 and not s.volume()
    p = s.app(s.new, *failover, "--fenced=test", "--accept-loss=unknown")
    assert p.returncode == 0, p
    assert s.holds(1) and s.new.io(volume, "write", 2)
    s.new.ctl("standby", "default", "delete", "t")
