#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""node_test.py BUILD [CASE...]: the node's calls on a real kernel. Each case must leave nothing behind."""
import contextlib
import json
import os
import signal
import subprocess
import sys

from csi_client import MIB, capability, volume_request
from csi_driver import Controller, Pool
from csi_guest import HOST, Guest
from cluster import Failed, wait_for
from machine import outcome
from scenes import expect, play, unless_sampled

NODE = "guest@test"
STATE = "/run/twinshore-csi"


class Claim:
    """A volume that is published to the guest, with the fields of each node call for it."""

    def __init__(self, csi, name, kind="ext4", size=32 * MIB, mode="SINGLE_NODE_WRITER", **more):
        volume = csi.CreateVolume(**volume_request(name, size, kind, **more)).volume
        self.csi, self.id, self.path = csi, volume.volume_id, f"/mnt/pods/{name}"
        context = csi.publish(self.id, NODE, kind)
        self.export = f"{self.id}+{context.get('token') or context['encrypted-token']}"
        self.unstage = dict(volume_id=self.id, staging_target_path=f"/mnt/{'long ' * 30}/{name}")
        self.stage = dict(self.unstage, volume_capability=capability(kind, mode), publish_context=context,
                          volume_context=dict(volume.volume_context))
        self.unpublish = dict(volume_id=self.id, target_path=self.path)
        self.publish = {**self.stage, **self.unpublish}
        self.at = dict(volume_id=self.id, volume_path=self.path)

    def mount(self, call=None):
        (call or self.csi.call)("NodeStageVolume", **self.stage)
        (call or self.csi.call)("NodePublishVolume",
                                **dict(self.publish, publish_context=self.stage["publish_context"]))
        return self

    def unmount(self, call=None):
        (call or self.csi.call)("NodeUnpublishVolume", **self.unpublish)
        (call or self.csi.call)("NodeUnstageVolume", **self.unstage)

    def grow(self, size):
        """Expand it at the controller, and return the fields for NodeExpandVolume."""
        self.csi.ControllerExpandVolume(volume_id=self.id, capacity_range={"required_bytes": size})
        return dict(self.at, capacity_range={"required_bytes": size})

    def stats(self):
        return self.csi.NodeGetVolumeStats(**self.at)

    def write(self, text, path=None):
        return self.csi.run(f"echo {text} | dd of={path or self.path + '/file'} conv=fsync")[0] == 0

    def read(self):
        return self.csi.sh(f"cat {self.path}/file")


def expect_clean(csi):
    left = csi.run(f"grep nbd /proc/self/mountinfo; find /sys/block/nbd*/pid /mnt/pods/* {STATE}/*/* 2> /dev/null; "
                   "ps | grep '[j]son attach'")[1]
    expect("no mount, device, state or helper is left", not left, left)


def every_call_can_be_repeated_and_raced(csi):
    expect("the node's id", csi.race("NodeGetInfo").node_id == NODE)
    expect("its capabilities", len(csi.race("NodeGetCapabilities").capabilities) == 5)
    v = Claim(csi, "ext4", size=10 << 30)
    csi.refuses("FAILED_PRECONDITION", "NodePublishVolume", "not staged", **v.publish)
    v.mount(csi.race)
    expect("written", v.write("one"))
    csi.race("NodeExpandVolume", **v.grow(11 << 30))
    stats = csi.race("NodeGetVolumeStats", **v.at)
    expect("it has grown", stats.usage[0].total > 10 << 30 and not stats.volume_condition.abnormal, stats)
    check_refusals(csi, v)
    v.unmount(csi.race)
    v.publish["readonly"] = True
    expect("a read-only mount has the data", v.mount().read() == "one" and not v.write("two"))
    v.unmount()


def check_refusals(csi, v):
    for method, fields in (("NodeStageVolume", v.stage), ("NodeUnstageVolume", v.unstage),
                           ("NodeUnpublishVolume", v.unpublish), ("NodeGetVolumeStats", v.at),
                           ("NodeExpandVolume", v.at),
                           ("NodePublishVolume", dict(v.unpublish, volume_capability=capability()))):
        for missing in set(fields) - {"volume_context"}:
            csi.refuses("INVALID_ARGUMENT", method, missing, **{**fields, missing: None})
    for method in ("NodeGetVolumeStats", "NodeExpandVolume"):
        for change in (dict(volume_path="some/path"), dict(volume_path="/tmp"), dict(volume_id="fake-id")):
            csi.refuses("NOT_FOUND", method, **{**v.at, **change})
    csi.refuses("ALREADY_EXISTS", "NodeStageVolume", **dict(v.stage, volume_capability=capability(flags=["noatime"])))
    csi.refuses("ALREADY_EXISTS", "NodeStageVolume", **dict(v.stage, volume_id="another/volume"))
    csi.refuses("INVALID_ARGUMENT", "NodeStageVolume", **dict(v.stage, staging_target_path="relative"))
    csi.refuses("ALREADY_EXISTS", "NodePublishVolume", readonly=True, **v.publish)
    csi.refuses("FAILED_PRECONDITION", "NodePublishVolume", **dict(v.publish, target_path="/mnt/pods/second"))
    csi.refuses("FAILED_PRECONDITION", "NodePublishVolume", **dict(v.publish, staging_target_path=""))
    csi.refuses("FAILED_PRECONDITION", "NodeUnstageVolume", "still published", **v.unstage)
    for other in ("fake-id", "another/volume"):
        csi.NodeUnpublishVolume(**dict(v.unpublish, volume_id=other))
        csi.NodeUnstageVolume(**dict(v.unstage, volume_id=other))
    expect("the volume is still mounted", v.read() == "one")


def xfs_restores_beside_its_source(csi):
    v = Claim(csi, "xfs", "xfs")
    interrupt(csi, "pwrite64", 6, "NodeStageVolume", v.stage)  # in the middle of mkfs
    expect("written", v.mount().write("before"))
    snapshot = csi.snapshot("s", v.id)
    expect("overwritten", v.write("after"))
    copy = Claim(csi, "copy", "xfs", 600 * MIB, source=snapshot).mount()
    expect("the copy has the old data and its own size",
           copy.read() == "before" and copy.stats().usage[0].total > 500 * MIB)
    csi.DeleteSnapshot(snapshot_id=snapshot)
    v.unmount()
    copy.unmount()
    csi.refuses("FAILED_PRECONDITION", "NodeStageVolume", "contains xfs",
                **dict(v.stage, volume_capability=capability("ext4")))


def raw_data_is_never_formatted(csi):
    v = Claim(csi, "raw", "block", 8 << 30, "SINGLE_NODE_MULTI_WRITER").mount(csi.race)
    second = dict(target_path="/mnt/pods/second")
    csi.refuses("FAILED_PRECONDITION", "NodePublishVolume", readonly=True, **{**v.publish, **second})
    csi.NodePublishVolume(**{**v.publish, **second})
    csi.sh("printf x | dd of=/mnt/pods/second bs=1M seek=5000 conv=fsync")
    csi.NodeReclaimSpace(**v.at)
    csi.NodeUnpublishVolume(volume_id=v.id, **second)
    csi.NodeExpandVolume(**v.grow(9 << 30))
    expect("it has grown", int(csi.sh(f"blockdev --getsize64 {v.path}")) == v.stats().usage[0].total == 9 << 30)
    csi.NodeUnpublishVolume(**v.unpublish)
    csi.NodePublishVolume(readonly=True, **v.publish)
    expect("a read-only device refuses writes", not v.write("y", v.path))
    v.unmount(csi.race)
    csi.refuses("FAILED_PRECONDITION", "NodeStageVolume", f"data near offset {5000 * MIB}",
                **dict(v.stage, volume_capability=capability("ext4")))
    expect("the data is untouched", csi.pool.try_io(v.export, "read -P 120 5000M 1", "read -P 0 0 1M"))
    csi.refuses("FAILED_PRECONDITION", "NodeStageVolume", "never formatted",
                **Claim(csi, "clone", source=csi.create("blank")).stage)


def a_raw_volume_has_statistics_where_kubelet_binds_it(csi):
    v, other = Claim(csi, "bound", "block").mount(), Claim(csi, "other", "block").mount()
    at = dict(volume_id=v.id, volume_path="/mnt/bound")
    csi.sh("touch /mnt/bound")
    csi.refuses("NOT_FOUND", "NodeGetVolumeStats", **at)
    csi.sh(f"mount --bind {v.path} /mnt/bound")
    stats = csi.NodeGetVolumeStats(**at)
    expect("its size and health", stats.usage[0].total == 32 * MIB and not stats.volume_condition.abnormal, stats)
    csi.refuses("NOT_FOUND", "NodeGetVolumeStats", **dict(at, volume_id=other.id))
    csi.sh("umount /mnt/bound && rm /mnt/bound")
    v.unmount()
    other.unmount()


def a_device_in_use_is_flushed_and_not_unstaged(csi):
    v = Claim(csi, "open", "block").mount()
    csi.sh("(exec 3> /dev/$(ls /sys/block/nbd*/pid | cut -d/ -f4); echo kept >&3; touch /run/open; exec sleep 9999) & "
           "echo $! > /run/user; until [ -e /run/open ]; do sleep 0.1; done")
    csi.NodeUnpublishVolume(**v.unpublish)
    csi.refuses("FAILED_PRECONDITION", "NodeUnstageVolume", "in use by process", **v.unstage)
    csi.sh("kill $(cat /run/user)")
    csi.retry("NodeUnstageVolume", **v.unstage)
    expect("what was only cached is kept", csi.sh(f"head -c 4 {v.mount().path}") == "kept")
    v.unmount()


def a_raw_volume_is_shared_with_another_node(csi):
    def stage(mode):
        request = dict(volume_id=v.id, volume_capability=capability("block", mode))
        context = dict(csi.ControllerPublishVolume(node_id=NODE, **request).publish_context)
        for fields in v.stage, v.publish:
            fields.update(request, publish_context=context)
        return v.mount()
    v = Claim(csi, "many", "block")
    csi.ControllerUnpublishVolume(volume_id=v.id)
    other = csi.ControllerPublishVolume(volume_id=v.id, node_id="other@test",
                                        volume_capability=capability("block", "MULTI_NODE_MULTI_WRITER"))
    export = f"{v.id}+{other.publish_context['token']}"
    expect("both write", stage("MULTI_NODE_MULTI_WRITER").write("y", v.path) and
           csi.pool.try_io(export, "read -P 121 0 1", "write -P 122 0 1"))
    csi.ControllerUnpublishVolume(volume_id=v.id, node_id="other@test")
    expect("this node continues", csi.sh(f"dd if={v.path} bs=4k count=1 iflag=direct 2> /dev/null | head -c 1") == "z")
    v.unmount()
    csi.ControllerUnpublishVolume(volume_id=v.id)
    expect("a reader cannot write", not stage("MULTI_NODE_READER_ONLY").write("x", v.path) and
           csi.sh(f"head -c 1 {v.path}") == "z")
    v.unmount()


def interrupt(csi, syscall, number, method, fields, options=""):
    """Make the call, kill the plugin or its child on entry to its nth use of a system call, and restart the plugin."""
    csi.sh(f"p=$(cat /run/plugin.pid); strace -f -o /dev/null -e inject={syscall}:signal=KILL:when={number} "
           f"-e trace={syscall} {options} -p $p 2> /run/strace & "
           "until grep -qs attached /run/strace; do sleep 0.02; done; rm /run/strace")
    code = csi.code(method, **fields)
    expect(f"{method} is interrupted at {syscall}", code in ("UNAVAILABLE", "DEADLINE_EXCEEDED"), code)
    csi.kill("plugin")
    csi.start("plugin")


def every_call_survives_a_kill(csi):
    def survives(method, fields, *points):
        for syscall, number in points:
            interrupt(csi, syscall, number, method, fields)
        return csi.retry(method, **fields)
    v = Claim(csi, "killed")
    interrupt(csi, "recvfrom", 1, "NodeStageVolume", v.stage)  # attached
    csi.NodeUnstageVolume(**v.unstage)
    expect_clean(csi)
    # In the middle of mkfs, after mkfs, and after mounting.
    survives("NodeStageVolume", v.stage, ("pwrite64", 6), ("wait4", 1), ("rename", 2))
    survives("NodePublishVolume", v.publish, ("move_mount", 1))
    expect("written", v.write("kept"))
    survives("NodeExpandVolume", v.grow(64 * MIB), ("pidfd_open", 1))
    expect("it has grown", survives("NodeGetVolumeStats", v.at, ("statfs", 1)).usage[0].total > 40 * MIB)
    check_reclaim(csi, v)
    survives("NodeUnpublishVolume", v.unpublish, ("rename", 1))
    survives("NodeUnstageVolume", v.unstage, ("unlink", 1), ("connect", 1))
    expect_clean(csi)
    expect("the data is kept", v.mount().read() == "kept")
    v.unmount()


def an_interrupted_format_never_erases_later_data(csi):
    v = Claim(csi, "half", size=4 << 30)
    interrupt(csi, "pwrite64", 300, "NodeStageVolume", v.stage, "-b execve")  # while the filesystem is copied
    csi.NodeUnstageVolume(**v.unstage)
    expect("a part of it is there", not csi.pool.try_io(v.export, "read -P 0 4k 4k"))
    csi.ControllerExpandVolume(volume_id=v.id, capacity_range={"required_bytes": 5 << 30})
    for offset in (3000 * MIB, 4096):  # in a free block, and in one that mkfs has written
        expect("written", csi.pool.try_io(v.export, f"write -P 120 {offset + 9} 1"))
        csi.refuses("FAILED_PRECONDITION", "NodeStageVolume", f"data near offset {offset}", **v.stage)
    csi.NodeStageVolume(**dict(v.stage, volume_capability=capability("block")))
    csi.NodeUnstageVolume(**v.unstage)
    for offset in (3000 * MIB, 4096):
        expect("the data is kept", csi.pool.try_io(v.export, f"read -P 120 {offset + 9} 1", f"write -z {offset} 4k"))
    interrupt(csi, "pwrite64", 100, "NodeStageVolume", v.stage, "-b execve")  # while that part is erased
    expect("without the data, it is formatted", v.mount().write("one"))
    v.unmount()


def check_reclaim(csi, v):
    kinds = [(c.WhichOneof("type"), c.ListFields()[0][1].type) for c in csi.GetCapabilities().capabilities]
    expect("a node offers online reclaim", kinds[:2] == [("service", 2), ("reclaim_space", 2)], kinds)
    expect("and key rotation", kinds[2:] == [("encryption_key_rotation", 1)], kinds)
    csi.sh(f"yes | head -c {2 * MIB} > {v.path}/junk && sync && rm {v.path}/junk")
    interrupt(csi, "syncfs", 1, "NodeReclaimSpace", v.unstage)
    done = csi.NodeReclaimSpace(**v.unstage)
    expect("the file's space is freed", done.pre_usage.usage_bytes - done.post_usage.usage_bytes > MIB, done)
    csi.race("NodeReclaimSpace", **v.at)
    csi.refuses("NOT_FOUND", "NodeReclaimSpace", volume_id=v.id, volume_path="/tmp")
    csi.refuses("INVALID_ARGUMENT", "NodeReclaimSpace", volume_id=v.id)


def helper_pids(csi):
    attached = json.loads(csi.sh(f"twinshore --json attached --state {STATE}/attached").replace("|", ""))["attached"]
    return " ".join(str(a["pid"]) for a in attached)


def attachments_resume_unless_they_are_revoked(csi):
    kept, revoked = (Claim(csi, name).mount() for name in ("kept", "revoked"))
    expect("written", revoked.write("one"))
    csi.kill("supervisor")
    csi.sh(f"kill -9 {helper_pids(csi)}")
    wait_for("the pause is reported", 60, lambda: kept.stats().volume_condition.abnormal)
    csi.ControllerUnpublishVolume(volume_id=revoked.id, node_id=NODE)
    config, elsewhere = "/etc/twinshore/csi.yaml", '"nbd": "unix:/run/replaced"'
    csi.sh(f"""cp {config} /run/config && sed -i 's|"nbd": "[^"]*"|{elsewhere}|g' {config}""")
    csi.start("supervisor")
    expect("I/O resumes, although all configured sites have been replaced", kept.write("two"))
    wait_for("both helpers are back", 60, lambda: "fenced" in revoked.stats().volume_condition.message)
    csi.sh(f"cp /run/config {config}")
    csi.ControllerUnpublishVolume(volume_id=kept.id, node_id=NODE)
    for v in (revoked, kept):
        expect("a revoked node cannot write", not v.write("three"))
        expect("and reports why", "fenced" in v.stats().volume_condition.message, v.stats())
    kept.unmount()
    revoked.stage["publish_context"] = csi.publish(revoked.id, NODE)
    csi.refuses("FAILED_PRECONDITION", "NodeStageVolume", "still published", **revoked.stage)
    csi.NodeUnpublishVolume(**revoked.unpublish)
    expect("it can be staged afresh", revoked.mount().read() == "one")
    revoked.unmount()


def staging_takes_over_an_earlier_attachment_of_its_token(csi):
    def earlier(*args):
        done = subprocess.run([csi.pool.bin("twinshore"), "--json", *args, "--state", csi.pool.path(name, "state")],
                              capture_output=True, text=True, timeout=90, check=True)
        return json.loads(done.stdout)
    for name, how in ("frozen", signal.SIGSTOP), ("living", signal.SIGCONT):
        v = Claim(csi, name)
        earlier("attach", v.id, "--holder-token", v.stage["publish_context"]["token"], "--socket",
                csi.pool.path(name, "socket"), *(f"--site=unix:{csi.pool.path(s, 'nbd')}" for s in csi.pool.sites))
        pid = earlier("attached")["attached"][0]["pid"]
        try:
            os.kill(pid, how)
            expect(f"the node writes in place of a {name} attachment", v.mount().write("one"))
            os.kill(pid, signal.SIGCONT)
            wait_for("that one is displaced", 60,
                     lambda: "another client has opened" in str(earlier("attached")["attached"][0].get("reason")))
        finally:
            os.kill(pid, signal.SIGCONT)
            earlier("detach", v.id, "--force")
        expect("the node keeps the volume", v.write("two"))
        v.unmount()


def replace_failed_staging(csi, v):
    """kubelet only publishes a volume for a pod that arrives before the previous one has left."""
    kind = "block" if "block" in v.stage["volume_capability"] else "ext4"
    file = v.path if kind == "block" else f"{v.path}/file"
    expect("written", v.mount().write("one", file))
    csi.ControllerUnpublishVolume(volume_id=v.id, node_id=NODE)
    expect("a revoked node cannot write", not v.write("two", f"{file}.lost" if kind == "ext4" else file))
    successor = dict(v.publish, target_path=f"{v.path}-next", publish_context=csi.publish(v.id, NODE, kind))
    csi.refuses("FAILED_PRECONDITION", "NodePublishVolume", "still published", **successor)
    csi.NodeUnpublishVolume(**v.unpublish)
    csi.refuses("FAILED_PRECONDITION", "NodePublishVolume", "has failed", **v.publish)
    v.publish["publish_context"] = successor["publish_context"]
    interrupt(csi, "connect", 1, "NodePublishVolume", v.publish)  # before it reaches the supervisor
    csi.race("NodePublishVolume", **v.publish)
    expect("the next pod has the data, and writes", csi.sh(f"head -c 3 {file}") == "one" and v.write("three", file))
    csi.refuses("ABORTED", "NodePublishVolume", "another token",
                **dict(v.publish, publish_context=v.stage["publish_context"]))
    v.unmount()


def publishing_replaces_a_failed_staging(csi):
    for kind in "ext4", "block":
        replace_failed_staging(csi, Claim(csi, kind, kind))


def a_missing_nbd_module_is_named(csi):
    v = Claim(csi, "unstaged")
    csi.sh("mount -t tmpfs none /sys/module")
    csi.refuses("INTERNAL", "NodeStageVolume", "this node's image may lack it", **v.stage)
    csi.sh("umount /sys/module")


def a_direct_volume_resumes_and_is_fenced(csi):
    v = Claim(csi, "direct", parameters={"direct": "true"}).mount()
    shown = csi.sh(f"twinshore attached --state {STATE}/attached")
    expect("it is attached with --direct", "(direct)" in shown, shown)
    expect("written", v.write("one"))
    csi.sh(f"kill -9 {helper_pids(csi)}")
    expect("I/O resumes", v.write("two"))
    csi.ControllerUnpublishVolume(volume_id=v.id, node_id=NODE)
    expect("a revoked node cannot write", not v.write("three"))
    v.unmount()


def the_helper_is_in_the_path_by_default(csi):
    for name, parameters in ("default", {}), ("forwarded", {"direct": "false"}):
        v = Claim(csi, name, "block", parameters=parameters).mount()
        csi.sh(f"kill -9 {helper_pids(csi)}")
        expect("I/O resumes", v.write("x", v.path))
        saved = csi.sh(f"sed -n 's/^direct //p' {STATE}/attached/*+{v.id.partition('/')[2]}")
        expect("through the helper", saved == "0", saved)
        v.unmount()


def a_deleted_volume_can_be_unstaged(csi):
    csi.create("remaining")
    claims = [Claim(csi, "shared", "block").mount(),
              Claim(csi, "alone", "block", parameters={"grouping": "volume"}).mount()]
    helpers = helper_pids(csi)
    csi.sh(f"kill -STOP {helpers}")
    for v in claims:
        csi.ControllerUnpublishVolume(volume_id=v.id, node_id=NODE)
        csi.DeleteVolume(volume_id=v.id)
    csi.sh(f"kill -CONT {helpers}")
    for v in claims:
        v.unmount(csi.retry)


def a_shutdown_never_leaves_umount_waiting(csi):
    """The supervisor is process 1 of a namespace, as in its container."""
    def start():
        csi.sh("unshare -pf twinshore-csi --supervisor >> /run/csi.log 2>&1 &")
        wait_for("the supervisor listens", 60, lambda: csi.run("grep supervisor.sock /proc/net/unix")[0] == 0)

    def terminate(pid):
        """Signal the processes whose id in the namespace matches."""
        csi.sh(f"kill $(grep -lE '^NSpid:.[0-9]+[^0-9]{pid}$' /proc/[0-9]*/status | cut -d/ -f3)")

    def wait_exit():
        wait_for("the container ends", 120, lambda: csi.run("pidof unshare")[0] != 0)

    csi.kill("supervisor")
    start()
    v = Claim(csi, "shutdown").mount()
    terminate("1")
    wait_exit()
    start()
    expect("the device outlives a restart of the pod", v.write("one"))
    for when in "early", "late":
        csi.sh(f"echo {when} > {v.path}/file")
        terminate("[0-9]+")
        if when == "late":
            wait_exit()
        csi.sh(f"umount {v.path} '{v.stage['staging_target_path']}'")
        wait_exit()
        start()
        v.unmount(csi.retry)
        expect("what was only cached is kept", v.mount().read() == when)
    v.unmount()
    terminate("1")
    wait_exit()
    csi.start("supervisor")


def set_group(csi, v, *options):
    group = v.id.split("/")[0]
    csi.pool.ctl(csi.pool.groups()[group]["primary"], "group", "set", group, *options)


def replay_at_a_quota(csi, on_full, stage):
    """The files are only in the journal when the node is fenced."""
    v = Claim(csi, "journal", size=1 << 30).mount()
    csi.sh(f"cd {v.path}; for n in $(seq 400); do echo $n > $n; done; sync $(seq 400) .")
    csi.ControllerUnpublishVolume(volume_id=v.id, node_id=NODE)
    wait_for("the node is fenced", 60, lambda: "fenced" in v.stats().volume_condition.message)
    v.unmount()
    set_group(csi, v, "--on-full", on_full, "--quota", "1MiB")
    v.stage["publish_context"] = csi.publish(v.id, NODE)
    stage(v)
    expect("every synced file is whole", csi.sh(f"cd {v.mount().path}; cat $(seq 400) | uniq | wc -l") == "400")
    v.unmount()


def a_journal_that_cannot_be_replayed_is_kept(csi):
    def stage(v):
        expect("the staging fails", csi.code("NodeStageVolume", **v.stage) != "OK")
        set_group(csi, v, "--quota", "off")
        csi.retry("NodeUnstageVolume", **v.unstage)
    replay_at_a_quota(csi, "enospc", stage)


def the_replay_of_a_journal_waits_for_space(csi):
    def stage(v):
        finish = csi.begin("NodeStageVolume", **v.stage)
        csi.sh(f"until twinshore attached --state {STATE}/attached | grep -q quota; do sleep 0.5; done")
        set_group(csi, v, "--quota", "off")
        finish()
    replay_at_a_quota(csi, "stop", stage)


def a_forced_detach_frees_a_pod_that_waits_for_space(csi):
    """The node's side of tests/kubernetes/test_space_wait.py."""
    v = Claim(csi, "waiting").mount()
    expect("written", v.write("synced"))
    set_group(csi, v, "--quota", "1MiB")
    csi.sh(f"(dd if=/dev/urandom of={v.path}/large bs=1M count=4 conv=fsync; echo $? > /run/status) 2> /dev/null &")
    wait_for("the condition says why", 120, lambda: "quota" in v.stats().volume_condition.message)
    csi.ControllerUnpublishVolume(volume_id=v.id, node_id=NODE)
    csi.sh("until [ -s /run/status ]; do sleep 0.3; done; [ $(cat /run/status) != 0 ]")
    v.unmount(csi.retry)
    set_group(csi, v, "--quota", "off")
    v.stage["publish_context"] = csi.publish(v.id, NODE)
    expect("what was synced is kept", v.mount().read() == "synced")
    v.unmount()


def primary_of(v):
    return v.csi.pool.groups()[v.id.split("/")[0]]["primary"]


def used_bytes(v):
    totals = v.csi.pool.sh(["nbdinfo", "--map", "--totals", "--json", v.csi.pool.uri(primary_of(v), v.export)])
    return sum(entry["size"] for entry in json.loads(totals) if entry["type"] == 0)


def pass_days(csi, count):
    csi.sh(f"date -s @$(($(date +%s) + {count * 86400}))")


def filesystems_are_trimmed_daily(csi):
    def litter(v):
        """Returns a test for whether the deleted file has left the store."""
        csi.sh(f"yes | head -c {4 * MIB} > {v.path}/junk && sync && rm {v.path}/junk && sync")
        before = used_bytes(v)
        return lambda: used_bytes(v) < before - 2 * MIB

    def wait_low(value):
        wait_for(f"low_on_space is {value}", 180, lambda: csi.run(
            f"grep -qx 'low_on_space {value}' {STATE}/attached/{large.id.replace('/', '+')}")[0] == 0)

    # The trim of `large` takes many steps, so it still runs at the unmount.
    large = Claim(csi, "large", size=20 << 30).mount()
    exempt = Claim(csi, "exempt", parameters={"trim": "false"}).mount()
    expect("written", large.write("kept"))
    is_trimmed, exempt_is_trimmed, site = litter(large), litter(exempt), primary_of(large)
    ballast = []
    with contextlib.suppress(Failed):  # until the group's store is full
        for name in (f"{large.id}-{i}" for i in range(64)):
            csi.pool.ctl(site, "volume", "create", name, "--reserve", "--size=16MiB")
            ballast.append(name)
    csi.pool.ctl(site, "volume", "delete", ballast.pop(), "--purge")
    wait_low(1)
    pass_days(csi, 1)
    wait_for("a low store is skipped", 120,
             lambda: csi.run(f"grep -q '{large.id}: .* low on space' /run/csi.log")[0] == 0)
    expect("and keeps the file", not is_trimmed())
    for name in ballast:
        csi.pool.ctl(site, "volume", "delete", name, "--purge")
    wait_low(0)
    pass_days(csi, 1)
    wait_for("the deleted file leaves the store", 180, is_trimmed)
    large.unmount()
    expect("the other file is kept", large.mount().read() == "kept")
    is_trimmed = litter(large)
    pass_days(csi, 1)
    wait_for("a later round", 180, is_trimmed)
    expect("the class stops it", not exempt_is_trimmed())
    pass_days(csi, -3)
    for v in large, exempt:
        v.unmount()


def the_free_space_of_xfs_is_not_trimmed_at_every_step(csi):
    """Its directories are spread over the allocation groups, so a long free extent precedes most of the files."""
    def discarded():
        return 512 * sum(int(line.split()[13]) for line in csi.sh("cat /sys/block/nbd*/stat").splitlines())

    size = 20 << 30
    v = Claim(csi, "sparse", "xfs", size).mount()
    csi.sh(f"for d in a b c d; do mkdir {v.path}/$d && yes | head -c {2 * MIB} > {v.path}/$d/junk; done; sync")
    expect("written", v.write("kept"))
    csi.sh(f"rm {v.path}/*/junk && sync")
    v.unmount()  # xfs frees the blocks in the background
    v.mount()
    used, before = used_bytes(v), discarded()
    pass_days(csi, 1)
    wait_for("the deleted files leave the store", 180, lambda: used_bytes(v) < used - 7 * MIB)
    total = discarded() - before
    expect("no block is trimmed more than three times", total <= 3 * size, f"{total >> 30} GiB")
    pass_days(csi, -1)
    v.unmount()
    expect("the other file is kept", v.mount().read() == "kept")
    v.unmount()


CASES = (every_call_can_be_repeated_and_raced, raw_data_is_never_formatted, every_call_survives_a_kill,
         *unless_sampled(xfs_restores_beside_its_source, an_interrupted_format_never_erases_later_data,
                         attachments_resume_unless_they_are_revoked, a_deleted_volume_can_be_unstaged,
                         publishing_replaces_a_failed_staging, a_missing_nbd_module_is_named,
                         a_direct_volume_resumes_and_is_fenced, staging_takes_over_an_earlier_attachment_of_its_token,
                         the_helper_is_in_the_path_by_default, a_device_in_use_is_flushed_and_not_unstaged,
                         a_raw_volume_has_statistics_where_kubelet_binds_it, a_journal_that_cannot_be_replayed_is_kept,
                         the_replay_of_a_journal_waits_for_space, a_forced_detach_frees_a_pod_that_waits_for_space,
                         a_raw_volume_is_shared_with_another_node, filesystems_are_trimmed_daily,
                         the_free_space_of_xfs_is_not_trimmed_at_every_step, a_shutdown_never_leaves_umount_waiting))


def run(arguments):
    cases = [globals()[name] for name in arguments[1:]] or CASES
    with Pool(os.path.abspath(arguments[0]), host=HOST) as pool, \
            Controller(pool.build, pool.entry(local=True)) as controller, Guest(pool, controller=controller) as csi:
        for case in cases:
            play([(case.__name__, lambda case=case: case(csi))])
            expect_clean(csi)
            for volume in csi.volumes():
                csi.ControllerUnpublishVolume(volume_id=volume)
                csi.DeleteVolume(volume_id=volume)
            pool.expect_empty()
    return len(cases)


if __name__ == "__main__":
    sys.exit(outcome(run, sys.argv[1:]))
