# SPDX-License-Identifier: Apache-2.0
"""What a claim gets after deletions, damage and the loss of the disks alone, on the bed of test_waiting_claims.py.

The lost cluster has a second driver, which leaves notes of its deletions as the chart's does, and a survey of its own.
"""
import contextlib
import glob
import hashlib
import hmac
import json
import os
import random
import re
import secrets
import shlex
import shutil
import time
import uuid
from datetime import datetime
from pathlib import Path

import pytest

from bed_images import ROOT  # noqa: F401 (it extends sys.path)
from cluster import BUILD
from csi_client import NAMESPACE, volume_request
from csi_driver import Controller, write_config
from deployment import SYSTEM
from protection import SteppedClock
from stand_in import ATTACHMENTS, DRIVER, VOLUMES, claim_path
from test_waiting_claims import CLASSES, CONTROLLER, SURVEYS, Rebuilt, Storage, moved_away, until
from test_waiting_claims import namespace, two_pools, within_rights  # noqa: F401 (fixtures)

pytestmark = [pytest.mark.applications, pytest.mark.xdist_group("histories"), pytest.mark.timeout(1800)]

ID = "[0-9a-f-]{36}"
FIRST_SEED, LAST_SEED = map(int, os.environ.get("TS_SEEDS", "1..6").split(".."))


class Origin:
    """The driver and the operator of the cluster that will be lost."""

    def __init__(self, s, csi):
        self.s, self.csi = s, csi

    def notes(self):
        return [note for note in self.s.plane.items(SURVEYS) if note["metadata"]["name"].startswith("origin-deletion-")]

    def run_pass(self):
        settings, self.s.settings = self.s.settings, {"survey": f"{SURVEYS}/origin", "config": self.s.old.config}
        self.s.run_pass()
        self.s.settings = settings

    def delete(self, *volumes, period=None):
        for volume in volumes:
            self.csi.retry("DeleteVolume", volume_id=volume)
        for note in self.notes() if period else []:
            self.s.plane.patch(f"{SURVEYS}/{note['metadata']['name']}",
                               data={"note": json.dumps({**json.loads(note["data"]["note"]), "period": period})})
        self.run_pass()

    def purge(self, volume):
        """The snapshots of backups that were made by hand keep an empty group."""
        self.s.old.ctl("group", "delete", group_of(volume), "--force", "--purge")

    def await_period(self):
        until("the operator drops its notes", lambda: self.run_pass() or not self.notes())

    def outlive_period(self):
        self.await_period()
        self.s.old.back_up(self.s.old_volume(namespace=f"later-{secrets.token_hex(3)}"), 9)

    def listed_as_deleted(self, volume):
        return [b["deleted"] for b in self.s.old.ctl("backup", "list", group_of(volume))["backups"]]


@pytest.fixture(scope="module", name="origin_driver")
def second_driver(pools):
    plane, _, old, _ = pools
    plane.request("POST", SURVEYS, {"metadata": {"name": "origin"}, "data": {"surveyed": "true"}})
    with Controller(BUILD, old.pool.entry(local=True), kubeconfig=plane.kubeconfig_of(*CONTROLLER),
                    options=("--hosted-pool=main", f"--survey={SYSTEM}/origin", "--await-survey")) as csi:
        yield csi


@pytest.fixture(name="origin")
def lost_cluster(s, origin_driver):
    yield Origin(s, origin_driver)
    s.plane.request("DELETE", f"{SURVEYS}?labelSelector=twinshore/deletion")


def group_of(volume):
    return volume.split("/")[0]


def bind(s, volume, name="data", storage_class="two"):
    """As Kubernetes has it when only the disks were lost."""
    s.plane.request("POST", VOLUMES, {"metadata": {"name": volume.split("/")[1]}, "spec": {
        "accessModes": ["ReadWriteOnce"], "capacity": {"storage": "4Mi"}, "storageClassName": storage_class,
        "persistentVolumeReclaimPolicy": "Delete", "claimRef": {"namespace": s.name, "name": name},
        "csi": {"driver": DRIVER, "volumeHandle": volume}}})
    s.claim(name, storage_class, volumeName=volume.split("/")[1])
    until("it is bound", lambda: s.volume(name))


def await_release(s, volume):
    """Until the provisioner has done what the reclaim policy says."""
    def states():
        return [(v["status"]["phase"], v["spec"]["persistentVolumeReclaimPolicy"]) for v in s.plane.items(VOLUMES)
                if v["spec"]["csi"]["volumeHandle"] == volume]
    until("it is released", lambda: states() in ([], [("Released", "Retain")]))


def volumes_of(storage, group):
    return {f"{group}/{v['name']}" for site in storage.pool.sites
            for v in (storage.pool.group(site, group) or {}).get("volumes", [])}


def follow(s, pattern, name="data"):
    """Runs the annotation that the claim's events offer."""
    s.plane.kubectl(*shlex.split(re.findall(rf"'kubectl (annotate [^']*:{pattern})'", s.events(name))[-1]))


def paste_commands(s, group, name="data"):
    site = next(site for site in s.new.pool.sites if s.new.pool.group(site, group)["role"] == "primary")
    for command in re.findall("'twinshore ([^']*)'", s.events(name)):
        s.new.pool.ctl(site, *command.split())


@contextlib.contextmanager
def damaged(s, volume, kind):
    """Without its layer no backup can be read, and so neither can its namespace."""
    path = max(glob.glob(f"{s.dir}/bucket/{kind}/{group_of(volume)}/*"), key=os.path.getmtime)
    with open(path, "rb") as f:
        content = f.read()
    os.remove(path)
    if kind == "points":
        with open(path, "wb") as f:
            f.write(content[:-1])
    try:
        yield
    finally:
        with open(path, "wb") as f:
            f.write(content)


def test_a_bound_claim_gets_its_volume_back_under_the_old_handle(s):
    data, logs = s.old_volume(), s.old_volume("logs")
    s.old.back_up(data, 1)
    s.old.back_up(logs, 2)
    bind(s, data)
    bind(s, logs, "logs")
    s.survey()
    with moved_away(f"{s.dir}/bucket/data/{group_of(data)}"):
        s.run_pass()
        assert "cannot give the claim its data" in s.events()
        s.plane.kubectl("delete", "-n", s.name, "pvc/logs")
        await_release(s, logs)
        s.claim("logs")
        s.waits("cannot give the claim its data", name="logs")
    assert s.holds(1) and s.holds(2, "logs") and s.volume()["spec"]["csi"]["volumeHandle"] == data
    assert s.copies()[group_of(data)] == 2 and f"ns.{s.name}" not in s.plane.get(f"{SURVEYS}/survey")["data"]


@pytest.mark.parametrize("has_pod", [False, True])
def test_a_bound_claim_that_is_deleted_during_its_restore_leaves_its_volume_to_the_next(s, has_pod):
    """The restore stops at the second group. A pod keeps a deleted claim until after the restore."""
    claims = [(s.old_volume(name, kind), name, kind, byte)
              for name, kind, byte in (("data", "two", 1), ("logs", "one", 2))]
    for volume, name, kind, byte in claims:
        s.old.back_up(volume, byte)
        bind(s, volume, name, kind)
    s.survey()
    order = [b["group"] for b in json.loads(s.plane.get(f"{SURVEYS}/survey")["data"][f"ns.{s.name}"])["backups"]]
    (first, name, kind, byte), (second, other, other_kind, other_byte) = sorted(
        claims, key=lambda claim: order.index(group_of(claim[0])))
    if has_pod:
        s.plane.patch(claim_path(s.name, name), metadata={"finalizers": ["example.com/pod"]})
    with contextlib.nullcontext() if has_pod else moved_away(f"{s.dir}/bucket/data/{group_of(second)}"):
        if not has_pod:
            s.run_pass()
        s.plane.request("DELETE", claim_path(s.name, name))
        if has_pod:
            assert s.holds(other_byte, other)
            s.plane.patch(claim_path(s.name, name), metadata={"finalizers": None})
        assert group_of(first) in s.copies()
        await_release(s, first)
    s.claim(name, kind)
    assert s.holds(byte, name) and s.holds(other_byte, other)
    assert [s.volume(n)["spec"]["persistentVolumeReclaimPolicy"] for n in (name, other)] == ["Delete"] * 2
    s.delete(other)
    s.claim(other, other_kind)
    assert s.holds(0, other), "a deletion after the restore is an ordinary one"


def test_none_ends_the_retention_of_a_lost_volume(s):
    volume = s.old_volume()
    s.old.back_up(volume, 1)
    bind(s, volume)
    s.survey()
    with moved_away(f"{s.dir}/bucket/data/{group_of(volume)}"):
        s.run_pass()
    s.choose("none")
    s.run_pass()
    assert s.volume()["spec"]["persistentVolumeReclaimPolicy"] == "Delete"


def test_a_bound_claim_whose_volume_has_no_backup_is_told_so(s):
    earlier = s.old_volume()
    s.old.back_up(earlier, 1)
    s.old_volume("other")
    s.old.csi.DeleteVolume(volume_id=earlier)
    bind(s, s.old_volume())
    s.survey()
    s.run_pass()
    assert "is not in the backup that was restored" in s.events()
    s.delete()
    s.claim()
    assert s.holds(1)


@pytest.mark.parametrize("obstacle", ["data", "bucket", "damage"])
@pytest.mark.parametrize("decides_anew", [False, True])
def test_an_annotation_from_before_the_loss_of_the_disks_is_ignored(s, obstacle, decides_anew):
    volume = s.old_volume()
    s.old.back_up(volume, 1)
    bind(s, volume)
    s.choose("none")
    with {"data": moved_away(f"{s.dir}/bucket/data/{group_of(volume)}"), "bucket": moved_away(f"{s.dir}/bucket"),
          "damage": damaged(s, volume, "layers")}[obstacle]:
        s.run_pass()
        s.delete()
        s.claim()
        s.waits(*[] if obstacle == "bucket" else ["is older than the pool"])
        if decides_anew:
            s.plane.patch(s.path, metadata={"annotations": {"app.twinshore/restore": f"{s.uid}:none"}})
            assert s.holds(0)
    assert s.holds(0 if decides_anew else 1)


@pytest.mark.parametrize("obstacle", ["configuration", "sites"])
def test_a_first_pass_that_cannot_read_the_pool_lets_no_old_annotation_count(s, obstacle):
    def request(name):
        return volume_request(f"{s.name}-{name}", parameters={
            **CLASSES["one"], NAMESPACE: s.name, "csi.storage.k8s.io/pvc/name": name})

    volume = s.old_volume()
    s.old.back_up(volume, 1)
    bind(s, volume)
    s.choose("none")
    s.settings = {"config": f"{s.dir}/{s.name}.yaml"}
    if obstacle == "sites":
        write_config(s.settings["config"], [{"name": "main", "sites": [
            {"name": "east", "admin": f"unix:{s.dir}/stopped", "nbd": f"unix:{s.dir}/stopped"}]}])
    s.run_pass()
    assert "error" in s.plane.get(f"{SURVEYS}/survey")["data"]
    s.new.csi.refuses("UNAVAILABLE", "CreateVolume", "has not finished", **request("data"))
    if obstacle == "sites":
        s.plane.patch(s.path, metadata={"annotations": {"app.twinshore/restore": f"{s.uid}:none"}})
        s.new.csi.DeleteVolume(volume_id=s.new.csi.retry("CreateVolume", **request("new")).volume.volume_id)
    else:
        s.settings = {}
        assert s.holds(1)


def test_available_gives_no_empty_volume_beside_a_released_persistent_volume(s):
    volume = s.old_volume()
    s.old.back_up(volume, 1)
    bind(s, volume)
    s.plane.patch(f"{VOLUMES}/{volume.split('/')[1]}", spec={"persistentVolumeReclaimPolicy": "Retain"})
    s.plane.kubectl("delete", "-n", s.name, "pvc/data")
    await_release(s, volume)
    s.survey()
    s.choose("available")
    s.claim()
    s.waits("is released")
    s.plane.kubectl(*re.search("'kubectl (delete pv [^']*)'", s.events())[1].split())
    assert s.holds(1)


def test_an_annotation_from_after_the_founding_counts(s):
    volume = s.old_volume()
    older = s.old.back_up(volume, 1)
    s.old.back_up(volume, 2)
    bind(s, volume)
    with moved_away(f"{s.dir}/bucket"):
        s.run_pass()
    s.choose(older)
    assert s.holds(1)


def test_bound_claims_go_by_their_handles(s):
    volume = s.old_volume()
    s.old.back_up(volume, 1)
    bind(s, volume, "renamed")
    bind(s, s.old_volume("newer"), "newer")
    s.survey()
    assert s.holds(1, "renamed") and "was lost" in s.events("newer")


def test_nothing_is_restored_under_a_handle_that_is_being_deleted(s):
    volume = s.old_volume()
    s.old.back_up(volume, 1)
    bind(s, volume)
    attachment = s.plane.request("POST", ATTACHMENTS, {"metadata": {"name": s.name}, "spec": {
        "attacher": "none", "nodeName": "gone", "source": {"persistentVolumeName": volume.split("/")[1]}}})
    s.plane.kubectl("delete", "-n", s.name, "pvc/data")
    until("it is released", lambda: s.plane.get(f"{VOLUMES}/{volume.split('/')[1]}")["status"]["phase"] == "Released")
    s.survey()
    s.claim()
    s.waits("is still being deleted")
    s.plane.request("DELETE", f"{ATTACHMENTS}/{attachment['metadata']['name']}")
    assert s.holds(1)


def test_a_claim_that_began_as_a_clone_gets_its_own_data(s):
    template, copy = s.old_volume("template"), s.old_volume()
    s.old.back_up(template, 1)
    s.old.back_up(copy, 2)
    s.survey()
    s.claim("template")
    assert s.holds(1, "template")
    source = {"kind": "PersistentVolumeClaim", "name": "template"}
    s.claim(dataSource=source)
    s.claim("fresh", dataSource=source)
    until("the driver has answered both", lambda: s.volume("fresh"))
    assert not s.volume() and s.holds(2) and s.holds(1, "fresh")


@pytest.mark.parametrize("choice, byte", [("available", 0), (ID, 1)], ids=["empty", "old"])
def test_a_new_namespace_chooses_about_a_deleted_namesakes_data(s, origin, choice, byte):
    volume = s.old_volume()
    s.old.back_up(volume, 1)
    assert origin.listed_as_deleted(volume) == [False]
    with moved_away(f"{s.dir}/bucket"):
        origin.delete(volume)
    origin.run_pass()
    assert origin.listed_as_deleted(volume) == [True]
    s.survey()
    s.claim()
    s.waits("a claim of this name was deleted")
    assert group_of(volume) not in s.copies()
    follow(s, choice)
    assert s.holds(byte)


def test_a_deleted_claims_data_can_join_the_group_that_has_taken_its_name(s, origin):
    volume = s.old_volume()
    s.old.back_up(volume, 1)
    origin.delete(volume)
    s.survey()
    s.claim("other")
    assert s.holds(0, "other")
    s.claim()
    s.waits("twinshore backup restore")
    paste_commands(s, group_of(volume))
    assert s.holds(1)


@pytest.mark.parametrize("has_later_backup", [False, True])
def test_only_the_clusters_later_backups_end_the_offer(s, origin, has_later_backup):
    volume = s.old_volume()
    backup = s.old.back_up(volume, 1)
    origin.delete(volume, period=2)
    if has_later_backup:
        origin.outlive_period()
    else:
        origin.await_period()
    s.survey()
    s.claim()
    if has_later_backup:
        assert s.holds(0) and backup in s.events() and f"ns.{s.name}" not in s.plane.get(f"{SURVEYS}/survey")["data"]
    else:
        s.waits("a claim of this name was deleted")


@pytest.mark.parametrize("has_expired", [False, True])
def test_a_scaled_down_claim_holds_up_no_other_and_gets_nothing_unasked(s, origin, has_expired):
    data, logs = s.old_volume(), s.old_volume("logs")
    s.old.back_up(data, 1)
    s.old.back_up(logs, 2)
    origin.delete(logs, period=2 if has_expired else None)
    assert origin.listed_as_deleted(data) == [False, False]
    if has_expired:
        origin.outlive_period()
    s.survey()
    s.claim()
    assert s.holds(1)
    s.claim("logs")
    if not has_expired:
        s.waits("a claim of this name was deleted", name="logs")
        follow(s, ID, "logs")
    assert s.holds(0 if has_expired else 2, "logs")


@pytest.mark.parametrize("period, waits", [("30d", True), ("7d", False)])
def test_a_claim_that_the_backups_lack_is_offered_for_the_period_of_the_policy(request, bed, period, waits):
    plane, directory, _, new = bed
    with contextlib.ExitStack() as stack:
        clock = stack.enter_context(SteppedClock())
        s = Rebuilt(plane, directory, Storage(stack, directory), new)
        data, logs = s.old_volume(storage_class="one"), s.old_volume("logs", "one")
        s.old.ctl("policy", "set", group_of(data), "own", "--monthly=1@03:17", "--keep=7", f"--keep-deleted={period}")
        s.old.ctl("policy", "pause", group_of(data), "own")
        last = s.old.back_up(logs, 1)
        # A backup from the future would end the periods of other tests.
        request.addfinalizer(lambda: shutil.rmtree(f"{directory}/bucket/points/{group_of(data)}"))
        s.old.csi.DeleteVolume(volume_id=logs)
        for days in 1, 10:
            clock.set(days * 86400)
            s.old.back_up(data, 2)
        clock.set(0)
    s.survey()
    s.claim("logs", "one")
    if waits:
        s.waits("was deleted", last, name="logs")
        follow(s, last, "logs")
    assert s.holds(1 if waits else 0, "logs")


@pytest.mark.parametrize("order", [("logs", "data"), ("data", "logs")])
def test_the_deleted_claims_of_a_group_get_their_newest_data_in_any_order(s, origin, order):
    data, logs = s.old_volume(), s.old_volume("logs")
    s.old.back_up(data, 1)
    s.old.back_up(logs, 2)
    origin.delete(logs)
    s.old.back_up(data, 3)
    origin.delete(data)
    s.survey()
    for name in order:
        s.claim(name)
        s.waits("was deleted", name=name)
    for name in order:
        follow(s, ID, name)
    assert s.holds(3)
    s.waits("twinshore backup restore", name="logs")
    paste_commands(s, group_of(data), "logs")
    assert s.holds(2, "logs")


@pytest.mark.parametrize("keeps_kubernetes", [False, True])
def test_a_restore_deletes_the_ephemeral_volumes_that_no_claim_has(s, keeps_kubernetes):
    """The new pool makes the backup too, because only its driver asks Kubernetes about new claims."""
    pod = s.plane.request("POST", f"{s.path}/pods", {"metadata": {"name": "job"}, "spec": {
        "serviceAccountName": until("its account", lambda: s.plane.get(f"{s.path}/serviceaccounts/default"))[
            "metadata"]["name"], "containers": [{"name": "a", "image": "a"}]}})
    s.survey()
    s.claim("job-scratch", meta={"ownerReferences": [
        {"apiVersion": "v1", "kind": "Pod", "name": "job", "uid": pod["metadata"]["uid"], "controller": True}]})
    s.claim()
    s.claim("idle", dataSource={"kind": "PersistentVolumeClaim", "name": "job-scratch"})
    scratch, data, idle = (until("it is bound", lambda name=name: s.volume(name))["spec"]["csi"]["volumeHandle"]
                           for name in ("job-scratch", "data", "idle"))
    s.new.ctl("group", "set", group_of(data), "--keep-deleted=1h")
    s.new.back_up(scratch, 1)
    for name in [] if keeps_kubernetes else ["job-scratch", "data", "idle"]:
        s.delete(name, retain=True)
    s.new.ctl("group", "delete", group_of(data), "--force", "--purge")
    until("it is gone", lambda: not any(group_of(data) in s.new.pool.groups(site) for site in s.new.pool.sites))
    s.forget()
    s.survey()
    if keeps_kubernetes:
        assert s.holds(1, "job-scratch")
        assert s.volume("job-scratch")["spec"]["persistentVolumeReclaimPolicy"] == "Delete"
    else:
        s.claim()
        assert s.holds(0)
        until("only it is deleted", lambda: volumes_of(s.new, group_of(data)) == {data, idle})
        assert "idle" in s.events() and "job-scratch" not in s.events()
        s.new.ctl("volume", "undelete", scratch)
        assert s.new.io(scratch, "read", 1)


def test_new_claims_work_after_none_has_been_removed(s, origin):
    data, logs = s.old_volume(), s.old_volume("logs")
    s.old.back_up(data, 1)
    origin.delete(logs, period=2)
    origin.outlive_period()
    s.survey()
    s.choose("none")
    s.claim()
    assert s.holds(0)
    s.plane.patch(s.path, metadata={"annotations": {"app.twinshore/restore": None}})
    s.claim("new")
    assert s.holds(0, "new")


def test_an_empty_start_for_a_deleted_claim_spares_the_others_and_lasts(s, origin):
    data, logs = s.old_volume(), s.old_volume("logs")
    s.old.back_up(data, 1)
    s.old.back_up(logs, 2)
    origin.delete(logs)
    s.survey()
    s.claim("logs")
    s.waits("was deleted", name="logs")
    follow(s, "available", "logs")
    assert s.holds(0, "logs")
    s.claim()
    assert s.holds(1)
    labels = s.new.ctl("label", "list", logs)["objects"][0]["labels"]
    assert "app/replaced-claim" in labels and "csi/claim" not in labels, "the next backup must not offer it"


def test_an_expired_deletion_counts_after_a_later_backup_and_a_choice(s, origin):
    unrecorded = s.old_volume()
    s.old.back_up(unrecorded, 1)
    origin.purge(unrecorded)
    data, logs, cache = s.old_volume(), s.old_volume("logs"), s.old_volume("cache")
    s.old.back_up(cache, 4)
    origin.delete(cache, period=2)
    s.old.back_up(logs, 3)
    newest = s.old.back_up(data, 2)
    origin.delete(logs, period=2)
    origin.outlive_period()
    s.survey()
    for name in "data", "logs", "cache":
        s.claim(name)
    s.waits("several unrelated histories")
    s.choose(newest)
    assert s.holds(2) and s.holds(0, "logs") and s.holds(0, "cache")


def test_an_older_history_without_a_record_never_wins_unasked(s, origin):
    for byte, name in enumerate(("data", "data", "other"), 1):
        volume = s.old_volume(name)
        s.old.back_up(volume, byte)
        if byte > 1:
            origin.run_pass()
            origin.delete(volume)
        origin.purge(volume)
    s.survey()
    s.claim()
    s.waits("several unrelated histories")


@pytest.mark.usefixtures("origin")
def test_an_older_history_does_not_win_because_the_backups_share_a_second(bed):
    """On a starved machine the second backup can still be later, which must give the same result."""
    plane, directory, _, new = bed
    with contextlib.ExitStack() as stack:
        clock = stack.enter_context(SteppedClock())
        s = Rebuilt(plane, directory, Storage(stack, directory, "--hosted-pool=main", f"--survey={SYSTEM}/origin",
                                              kubeconfig=plane.kubeconfig_of(*CONTROLLER)), new)
        origin, unrecorded = Origin(s, s.old.csi), s.old_volume()
        s.old.back_up(unrecorded, 1)
        made = datetime.fromisoformat(s.old.ctl("backup", "list", group_of(unrecorded))["backups"][0]["time"])
        origin.purge(unrecorded)
        for name in "data", "other":
            volume = s.old_volume(name)
            until("a write", lambda volume=volume: s.old.io(volume, "write", 2))
            time.sleep(1 - time.time() % 1)
            clock.set(made.timestamp() - int(time.time()))
            s.old.back_up_group(group_of(volume))
            origin.run_pass()
            origin.delete(volume)
            origin.purge(volume)
        print(s.old.ctl("backup", "list", group_of(volume))["backups"])
        clock.set(0)
    s.survey()
    s.claim()
    s.waits("several unrelated histories")


def test_a_deleted_claims_group_returns_beside_its_successor(s, origin):
    data, logs = s.old_volume(), s.old_volume("logs")
    s.old.back_up(data, 1)
    s.old.back_up(logs, 2)
    origin.delete(data, logs)
    s.old.back_up(s.old_volume("data", "one"), 3)
    origin.run_pass()
    s.survey()
    s.claim("data", "one")
    s.claim("logs")
    assert s.holds(3)
    follow(s, ID, "logs")
    assert s.holds(2, "logs") and s.holds(3)


def test_a_note_that_outlives_the_disks_counts(s, origin):
    volume = s.old_volume()
    s.old.back_up(volume, 1)
    with moved_away(f"{s.dir}/bucket"):
        origin.delete(volume)
    note, = origin.notes()
    s.plane.patch(f"{SURVEYS}/{note['metadata']['name']}",
                  metadata={"labels": {"twinshore/deletion": hashlib.sha256(b"survey").hexdigest()[:16]}})
    s.survey()
    s.claim()
    s.waits("a claim of this name was deleted")


@pytest.mark.parametrize("by", ["pass", "backup"])
def test_an_undelete_voids_the_record(s, origin, by):
    volume = s.old_volume()
    s.old_volume("other")
    s.old.ctl("group", "set", group_of(volume), "--keep-deleted=1h")
    s.old.back_up(volume, 1)
    origin.delete(volume)
    s.old.ctl("volume", "undelete", volume)
    if by == "pass":
        origin.run_pass()
    else:
        recorded = json.loads(origin.notes()[0]["data"]["record"])["time"]
        until("a later second than the record's", lambda: int(time.time()) > recorded)
        s.old.back_up(volume, 1)
    s.survey()
    s.claim()
    assert s.holds(1)


@pytest.mark.parametrize("is_same_pool", [False, True])
def test_only_the_same_pools_next_history_wins(s, origin, is_same_pool):
    first = s.old_volume()
    older = s.old.back_up(first, 1)
    origin.delete(first)
    origin.purge(first)
    if is_same_pool:  # one that ends without a backup
        brief = s.old_volume()
        origin.run_pass()
        origin.delete(brief)
    newer = s.old.back_up(s.old_volume(), 2)
    if is_same_pool:
        origin.run_pass()
    s.survey()
    s.claim()
    if is_same_pool:
        assert s.holds(2) and older in s.events()
    else:
        s.waits("several unrelated histories", older, newer)


def test_a_volume_without_a_backup_leaves_nothing_behind(s, origin):
    volume = s.old_volume()
    origin.delete(volume)
    assert not origin.notes() and not os.path.exists(f"{s.dir}/bucket/deletions/{group_of(volume)}")


@pytest.mark.parametrize("kind", ["layers", "points"])
def test_damage_holds_up_only_the_namespaces_that_it_may_concern(bed, kind):
    hurt, well = Rebuilt(*bed), Rebuilt(*bed)
    volume = hurt.old_volume()
    hurt.old.back_up(volume, 1)
    well.old.back_up(well.old_volume(), 2)
    with damaged(hurt, volume, kind):
        well.survey()
        for s in hurt, well:
            s.claim()
            s.claim("new")
        assert well.holds(2) and well.holds(0, "new")
        for name in "data", "new":
            hurt.waits(f"the backups of group {group_of(volume)} are damaged", name=name)
    assert hurt.holds(1) and hurt.holds(0, "new")
    assert f"damaged.{group_of(volume)}" not in hurt.plane.get(f"{SURVEYS}/survey")["data"]


def test_intact_data_can_be_had_beside_a_group_that_cannot_be_read(s):
    scratch = s.old_volume("scratch", "one")
    s.old.back_up(scratch, 1)
    s.old.back_up(s.old_volume(), 2)
    with damaged(s, scratch, "layers"):
        s.survey()
        s.claim()
        s.claim("scratch", "one")
        s.waits("are damaged")
        follow(s, "available")
        assert s.holds(2) and s.holds(0, "scratch")


def test_an_intact_backup_of_a_damaged_group_can_be_chosen(s):
    volume = s.old_volume()
    intact = s.old.back_up(volume, 1)
    s.old.back_up(volume, 2)
    with damaged(s, volume, "layers"):
        s.survey()
        damage = s.plane.get(f"{SURVEYS}/survey")["data"][f"damaged.{group_of(volume)}"]
        assert json.loads(damage)["namespace"] == s.name
        s.claim()
        s.waits("are damaged")
        s.choose(intact)
        s.claim("new")
        assert s.holds(1) and s.holds(0, "new")


def test_a_pool_without_a_group_surveys_again_when_a_target_is_corrected(bed):
    plane, directory, old, _ = bed
    with contextlib.ExitStack() as stack:
        s = Rebuilt(plane, directory, old, Storage(stack, directory))
        s.old.back_up(s.old_volume(), 1)

        def survey_at(prefix):
            s.new.ctl("backup", "target", "remove", "t", "--cluster")
            s.new.ctl("backup", "target", "add", "t", f"{directory}/{prefix}", f"--key-file={directory}/key",
                      "--cluster")
            s.survey()
            return plane.get(f"{SURVEYS}/survey")["data"]

        assert f"ns.{s.name}" not in survey_at("mistyped")
        assert f"ns.{s.name}" in survey_at("bucket")
        s.new.ctl("group", "create", "first")
        assert f"ns.{s.name}" in survey_at("mistyped"), "an established pool keeps its survey"


def copy_backups(s, volume, names):
    """Gives each namespace a group with the same backup, as proto/backup.md describes it. A pool would take an hour.

    The names must be as long as that of `s`. The copies have no packs, which a survey does not read.
    """
    from cryptography.hazmat.primitives.ciphers.aead import AESGCM  # only the full set of test packages has it

    bucket, group = Path(s.dir, "bucket"), group_of(volume)
    key = hashlib.scrypt(Path(s.dir, "key").read_bytes(), salt=(bucket / "config").read_bytes()[8:40], n=32768, r=8,
                         p=1, maxmem=1 << 26)[:32]

    def cipher(head):
        return AESGCM(hmac.digest(key, head[4:36], "sha256"))

    objects = {str(path.relative_to(bucket)): path.read_bytes() for path in bucket.glob(f"[pl]*s/{group}/*")}
    texts = {path: cipher(data).decrypt(bytes(12), data[68:] + data[52:68], data[:52] + path.encode()).decode()
             for path, data in objects.items()}
    group_id = s.old.ctl("backup", "list", group)["backups"][0]["group_id"].replace("-", "")
    for name in names:
        for path, text in texts.items():
            head, path = objects[path][:4] + os.urandom(32) + bytes(16), bucket / path.replace(s.name, name)
            text = text.replace(s.name.encode().hex(), name.encode().hex()).replace(group_id, uuid.uuid4().hex)
            sealed = cipher(head).encrypt(bytes(12), text.encode(), head + bytes(path.relative_to(bucket)))
            path.parent.mkdir(exist_ok=True)
            path.write_bytes(head + sealed[-16:] + sealed[:-16])


def test_a_survey_reads_the_backups_of_5000_namespaces(s):
    names, volume = [f"many-{i:06}" for i in range(5000)], s.old_volume()
    s.old.back_up(volume, 1)
    try:
        copy_backups(s, volume, names)
        s.survey()
    finally:
        for directory in glob.glob(f"{s.dir}/bucket/*/many-*"):
            shutil.rmtree(directory)
    first = s.plane.get(f"{SURVEYS}/survey")["data"]
    pages = [first, *(s.plane.get(f"{SURVEYS}/survey-{first['pages']}-{i}")["data"]
                      for i in range(1, int(first["pages"])))]
    records = {key: text for page in pages for key, text in page.items()}
    assert all(json.loads(records[f"ns.{name}"])["claims"] == {"data": True} for name in names)
    s.claim()
    s.claim("new")
    assert s.holds(1) and s.holds(0, "new")


def test_a_survey_of_5000_namespaces_is_spread_over_pages(s):
    """All but one are the records of an earlier survey without a target, as from a pool that has kept its disks."""
    names = [f"team-{i}" for i in range(5000)]
    record = json.dumps({"claims": {f"data-of-a-stateful-set-{i}": True for i in range(12)}, "backups": [],
                         "restored": True})
    for page in range(1, 5):
        with contextlib.suppress(OSError):
            s.plane.request("DELETE", f"{SURVEYS}/survey-5-{page}")
        s.plane.request("POST", SURVEYS, {"metadata": {"name": f"survey-5-{page}"},
                                          "data": {f"ns.{name}": record for name in names[page - 1::4]}})
    s.plane.patch(f"{SURVEYS}/survey", data={"surveyed": "true", "pages": "5", "open-until": str(2 << 31)})
    s.old.back_up(s.old_volume(), 1)
    s.survey()
    count = int(s.plane.get(f"{SURVEYS}/survey")["data"]["pages"])
    keys = {key for page in ["survey", *(f"survey-{count}-{i}" for i in range(1, count))]
            for key in s.plane.get(f"{SURVEYS}/{page}")["data"]}
    assert count > 5 and keys >= {f"ns.{name}" for name in names}
    for name in names[:4]:
        s.plane.request("POST", "/api/v1/namespaces", {"metadata": {"name": name}})
        s.new.csi.refuses("UNAVAILABLE", "CreateVolume", "from before the cluster was rebuilt", **volume_request(
            "refused", parameters={**CLASSES["two"], NAMESPACE: name,
                                   "csi.storage.k8s.io/pvc/name": "data-of-a-stateful-set-0"}))
    s.claim()
    assert s.holds(1)


@pytest.mark.parametrize("seed", range(FIRST_SEED, LAST_SEED + 1))
def test_each_claim_gets_its_newest_data_or_nothing_or_advice_that_works(s, origin, seed):
    """The oracle knows the volumes in the last backup, and which of them were deleted since."""
    rng, byte = random.Random(seed), 0
    live, saved, history, has_backup = {}, {}, [], False
    events = rng.choices(["create", "backup", "scale down", "delete all"], [4, 3, 1, 1], k=8)
    for event in "create", "backup", *events:
        if event == "create" and (name := rng.choice("abc")) not in live:
            live[name] = s.old_volume(name)
        elif event == "backup" and live:
            byte += 1
            for volume in live.values():
                until("a write", lambda: s.old.io(volume, "write", byte))
            s.old.back_up_group(group_of(volume))
            saved = {name: (volume, byte) for name, volume in live.items()}
            history.append(saved)
            has_backup = True
        elif event in ("scale down", "delete all") and live:
            names = list(live) if event == "delete all" else [rng.choice(sorted(live))]
            volumes = [live.pop(name) for name in names]
            with moved_away(f"{s.dir}/bucket") if rng.random() < 0.3 else contextlib.nullcontext():
                origin.delete(*volumes)
                if not live and has_backup and rng.random() < 0.7:
                    origin.purge(volumes[0])
                    has_backup = False
        origin.run_pass()
    due = {name: byte for name, (volume, byte) in saved.items() if live.get(name) == volume}
    keeps_kubernetes = rng.random() < 0.4
    for name in due if keeps_kubernetes else []:
        bind(s, live[name], name)
    with damaged(s, history[0].copy().popitem()[1][0], "points") if rng.random() < 0.3 else contextlib.nullcontext():
        s.survey()
    for name in sorted("abc", key=lambda name: name not in due):
        if not (keeps_kubernetes and name in due):
            source = {"dataSource": {"kind": "PersistentVolumeClaim", "name": "gone"}}
            s.claim(name, **source if name in due and rng.random() < 0.3 else {})
        if name in due:
            assert s.holds(due[name], name), (name, due)
        elif not any(name in backup for backup in history):
            assert s.holds(0, name), name
        elif name in saved:
            s.waits("was deleted", name=name)
        else:  # its offer may have ended with its history
            until("an answer", lambda: s.run_pass() or s.volume(name) or "was deleted" in s.events(name))
            assert not s.volume(name) or s.holds(0, name), name
    waiting = [name for name in "abc" if not s.volume(name)]
    if waiting:
        follow(s, "available", waiting[0])
    assert all(s.holds(0, name) for name in waiting) and all(s.holds(byte, name) for name, byte in due.items())
