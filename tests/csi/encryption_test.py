#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""encryption_test.py BUILD [CASE...]: encrypted volumes with a real kernel and cryptsetup."""
import os
import subprocess
import sys

from csi_client import MIB, capability
from csi_driver import Controller, Pool
from csi_guest import HOST, Guest
from machine import outcome
from node_test import NODE, Claim, expect_clean, interrupt, replace_failed_staging
from scenes import expect, play

LUKS = {"encryption": "luks2"}
FIRST, SECOND, THIRD = "hunter2 first\n", "hunter2 zweite ü", "-hunter2"
TEXT = "confidential-text"


def claim(csi, name, *args, passphrase=FIRST, **options):
    v = Claim(csi, name, *args, parameters=LUKS, **options)
    v.stage["secrets"] = {"passphrase": passphrase}
    return v


def content(csi, v):
    """What the sites store, as a file."""
    path = f"{csi.pool.dir}/content"
    csi.pool.sh(["nbdcopy", csi.pool.uri("east", v.export), path])
    return path


def opens(path, passphrase):
    status = subprocess.run(["cryptsetup", "open", "--test-passphrase", "--disable-locks", "--disable-keyring",
                             "--key-file=-", path], input=passphrase.encode(), capture_output=True, timeout=120,
                            check=False).returncode
    expect("the header is valid", status in (0, 2), status)
    return status == 0


def a_filesystem_is_encrypted_expanded_and_trimmed(csi):
    v = claim(csi, "fs")
    csi.refuses("INVALID_ARGUMENT", "NodeStageVolume", "nodeStageSecretRef", **dict(v.stage, secrets={}))
    csi.sh("strace -f -v -s 200 -e trace=execve -o /run/execs -p $(cat /run/plugin.pid) 2> /run/strace & "
           "echo $! > /run/strace.pid; until grep -qs attached /run/strace; do sleep 0.02; done; rm /run/strace")
    csi.NodeStageVolume(**v.stage)
    csi.sh("p=$(cat /run/strace.pid); kill $p; while [ -e /proc/$p/exe ]; do sleep 0.05; done")
    csi.sh("grep -q luksFormat /run/execs && ! grep -r hunter2 /run/execs /run/twinshore-csi/staged")
    expect("written", v.mount(csi.race).write(TEXT))
    with open(content(csi, v), "rb") as f:
        stored = f.read()
    expect("the sites have no plain text", stored.startswith(b"LUKS\xba\xbe\0\2") and TEXT.encode() not in stored)
    csi.NodeExpandVolume(**v.grow(96 * MIB))
    expect("it has grown without a passphrase", v.stats().usage[0].total > 64 * MIB)
    csi.sh("grep -vx 1024 /sys/block/dm-*/queue/read_ahead_kb /sys/block/dm-*/queue/max_sectors_kb; [ $? = 1 ]")
    csi.sh(f"yes | head -c {4 * MIB} > {v.path}/junk && sync && rm {v.path}/junk")
    done = csi.NodeReclaimSpace(**v.unstage)
    expect("discards reach the sites", done.pre_usage.usage_bytes - done.post_usage.usage_bytes > 2 * MIB, done)
    v.unmount(csi.race)
    csi.refuses("PERMISSION_DENIED", "NodeStageVolume", "no passphrase",
                **dict(v.stage, secrets={"passphrase": SECOND}))
    v.stage["volume_capability"] = capability(mode="SINGLE_NODE_READER_ONLY")
    expect("a read-only mount has the data", v.mount().read() == TEXT and not v.write("other"))
    v.unmount()


def passphrases_rotate_and_copies_keep_theirs(csi):
    v = claim(csi, "v").mount()
    expect("written", v.write(TEXT))
    snapshot = csi.snapshot("s", v.id)
    rotation = dict(volume_id=v.id, secrets={"passphrase": SECOND, "previous-passphrase": FIRST})
    csi.refuses("PERMISSION_DENIED", "EncryptionKeyRotate", volume_id=v.id,
                secrets={"passphrase": SECOND, "previous-passphrase": THIRD})
    interrupt(csi, "memfd_create", 4, "EncryptionKeyRotate", rotation, "-b execve")  # the new one has been added
    expect("both open it in between", all(opens(content(csi, v), key) for key in (FIRST, SECOND)))
    for _ in range(2):
        csi.EncryptionKeyRotate(**rotation)
    expect("it is rotated while in use", [opens(content(csi, v), key) for key in (FIRST, SECOND)] == [False, True])
    clone = claim(csi, "clone", source=v.id, passphrase=SECOND).mount()
    expect("a clone opens beside its source", clone.read() == TEXT and clone.write("other") and v.read() == TEXT)
    for mounted in clone, v:
        mounted.unmount()
    restored = claim(csi, "restored", size=64 * MIB, source=snapshot, passphrase=THIRD)
    csi.refuses("PERMISSION_DENIED", "NodeStageVolume", "previous-passphrase", **restored.stage)
    restored.stage["secrets"].update({"previous-passphrase": SECOND, "previous-passphrase-1": FIRST})
    expect("an old snapshot opens and grows", restored.mount().read() == TEXT and
           restored.stats().usage[0].total > 40 * MIB)
    expect("staging rotates it", [opens(content(csi, restored), key) for key in (FIRST, THIRD)] == [False, True])
    restored.unmount()
    csi.refuses("FAILED_PRECONDITION", "NodeStageVolume", "crypto_LUKS", **Claim(csi, "plain", source=snapshot).stage)
    csi.DeleteSnapshot(snapshot_id=snapshot)


def data_is_never_formatted(csi):
    v = claim(csi, "raw", "block")
    expect("written", csi.pool.try_io(v.export, "write -P 120 20M 1"))
    csi.refuses("FAILED_PRECONDITION", "NodeStageVolume", f"no LUKS header, but contains data near offset {20 * MIB}",
                **v.stage)
    expect("it is untouched", csi.pool.try_io(v.export, "read -P 0 0 20M", "read -P 120 20M 1", "write -z 20M 4k"))
    v.mount()
    csi.sh(f"printf x | dd of={v.path} bs=1M seek=9 conv=fsync")
    csi.NodeExpandVolume(**v.grow(64 * MIB))
    expect("the device lacks only the header", int(csi.sh(f"blockdev --getsize64 {v.path}")) == 62 * MIB)
    v.unmount()
    csi.refuses("FAILED_PRECONDITION", "NodeStageVolume", "never formatted",
                **dict(v.stage, volume_capability=capability()))
    v.publish["readonly"] = True
    expect("the encrypted data is kept", v.mount() and not v.write("y", v.path) and
           csi.sh(f"dd if={v.path} bs=1 skip={9 * MIB} count=1 2> /dev/null") == "x")
    v.unmount()
    snapshot = csi.snapshot("s", csi.create("plain"))
    csi.refuses("FAILED_PRECONDITION", "NodeStageVolume", "no LUKS header", **claim(csi, "copy", source=snapshot).stage)
    csi.DeleteSnapshot(snapshot_id=snapshot)


def publishing_replaces_a_failed_staging_without_the_passphrase(csi):
    for kind in "ext4", "block":
        replace_failed_staging(csi, claim(csi, kind, kind))
    v = claim(csi, "open").mount()
    expect("written", v.write(TEXT))
    csi.sh(f"mkdir /mnt/other && mount --bind {v.path} /mnt/other")
    csi.ControllerUnpublishVolume(volume_id=v.id, node_id=NODE)
    expect("a revoked node cannot write", not v.write("lost", f"{v.path}/lost"))
    csi.NodeUnpublishVolume(**v.unpublish)
    v.publish["publish_context"] = csi.publish(v.id, NODE)
    v.grow(96 * MIB)
    csi.refuses("UNAVAILABLE", "NodePublishVolume", "still in use", **v.publish)
    csi.sh("umount /mnt/other")
    csi.NodePublishVolume(**v.publish)
    expect("it has its data and its new size", v.read() == TEXT and v.stats().usage[0].total > 64 * MIB)
    v.unmount()


def interrupt_mkfs(csi, v, kind):
    """mkfs is killed at its sixth write."""
    program = f"/bin/mkfs.{kind}"
    csi.sh(f"mv {program} /tmp; printf '#!/bin/sh\\nexec strace -o /dev/null -e inject=pwrite64:signal=KILL:when=6 "
           f"/tmp/mkfs.{kind} \"$@\"' > {program}; chmod +x {program}")
    csi.refuses("DEADLINE_EXCEEDED", "NodeStageVolume", **v.stage)
    csi.sh(f"mv /tmp/mkfs.{kind} {program}")
    expect("it has written something", not csi.pool.try_io(v.export, "read -P 0 2M 30M"))


def an_interrupted_format_is_repeated(csi):
    for kind in "ext4", "xfs":
        v = claim(csi, kind, kind)
        if kind == "ext4":
            interrupt(csi, "pwrite64", 100, "NodeStageVolume", v.stage, "-b execve")  # while the header is copied
        interrupt_mkfs(csi, v, kind)
        expect(f"{kind} is made again", v.mount().write(TEXT))
        v.unmount()
        expect("and then kept", v.mount().read() == TEXT)
        v.unmount()


def the_other_cluster_recovers_it(csi):
    v = claim(csi, "v").mount()
    expect("written", v.write(TEXT))
    csi.pool.wait_in_sync(v.id)
    csi.pool.kill("east")
    expect("it survives a site failover", v.write(TEXT + "2"))
    csi.retry("ControllerUnpublishVolume", volume_id=v.id, node_id=NODE)
    expect("a revoked node cannot write", not v.write("lost", f"{v.path}/other"))
    v.unmount(csi.retry)
    with Controller(csi.pool.build, csi.pool.entry(local=True, home="west"), cluster="other") as other:
        other.addons.retry("PromoteVolume", volume_id=v.id, force=True)
        v.stage.update(publish_context=other.publish(v.id, "guest@other"), volume_context={})
        expect("the passphrase is all that it needs", v.mount().read() == TEXT + "2")
        v.unmount()
        csi.pool.start("east")
        other.retry("ControllerUnpublishVolume", volume_id=v.id)
        other.retry("DeleteVolume", volume_id=v.id)
    csi.pool.expect_empty()


CASES = (a_filesystem_is_encrypted_expanded_and_trimmed, passphrases_rotate_and_copies_keep_theirs,
         data_is_never_formatted, an_interrupted_format_is_repeated,
         publishing_replaces_a_failed_staging_without_the_passphrase, the_other_cluster_recovers_it)


def run(arguments):
    cases = [globals()[name] for name in arguments[1:]] or CASES
    with Pool(os.path.abspath(arguments[0]), host=HOST, timers="far, lease: 8s, peer_drop: 6s") as pool, \
            Controller(pool.build, pool.entry(local=True)) as controller, \
            Guest(pool, controller=controller, encrypts=True) as csi:
        for case in cases:
            play([(case.__name__, lambda case=case: case(csi))])
            expect_clean(csi)
            csi.sh("! ls /sys/block | grep dm- && ! grep hunter2 /run/csi.log")
            for volume in csi.volumes():
                csi.ControllerUnpublishVolume(volume_id=volume)
                csi.DeleteVolume(volume_id=volume)
    return len(cases)


if __name__ == "__main__":
    sys.exit(outcome(run, sys.argv[1:]))
