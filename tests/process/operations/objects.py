# SPDX-License-Identifier: Apache-2.0
"""Operations for labels, holders, deny lists, holds, cloned volumes and the rollback of one volume."""
import os

from cluster import Failed

from .client import Client, Disconnected, read_export
from .commands import VOLUME_NAMES, grow, move_primary, operation, pick, settled_snapshot
from .model import expect_equal


def check_labels(run, group):
    for site in run.cluster.sites:
        for _ in run.attempts(f"the labels of {group.name} at {site}"):
            code, document = run.ask(site, "label", "list", group.name, "--kind", "group")
            if not code and document["objects"][0]["labels"].get("counter", "0") == str(group.counter):
                break
            run.last = str(document)


def expect_refused(run, export):
    for site in run.cluster.sites:
        try:
            Client(run.cluster.path(site, "nbd"), export).close()
        except Disconnected:
            continue
        raise Failed(f"{site} admits a fenced client to {export}")


@operation(3)
def count_in_label(run, group):
    condition = f"counter={group.counter}" if group.counter else "!counter"
    if run.command(group, "label", "set", group.name, f"counter={group.counter + 1}", "--if", condition,
                   refusals={"full"}, done_before="stale"):
        group.counter += 1


@operation(2)
def change_holders(run, group):
    name = pick(run, group.image)
    if not name:
        return
    volume = f"{group.name}/{name}"
    old, new = (run.command(group, "holder", "set", volume, node, "--force")["holder"]["token"] for node in "ab")
    released, added = (run.command(group, "holder", "add", volume, node, refusals={"full"}) for node in "cd")
    run.command(group, "holder", "release", volume, "c")
    if added and run.rng.random() < 0.5:
        run.command(group, "holder", "release", volume, "b")
        old, new = new, added["holder"]["token"]
    move_primary(run, group)
    expect_refused(run, f"{volume}+{old}")
    if released:
        expect_refused(run, f"{volume}+{released['holder']['token']}")
    for _ in run.attempts(f"the holder of {volume} to connect"):
        try:
            read_export(run.cluster.path(run.primary(group), "nbd"), f"{volume}+{new}")
            break
        except Disconnected as e:
            run.last = str(e)
    run.command(group, "holder", "release", volume)


@operation(1)
def deny_and_readmit(run, group):
    run.command(group, "deny", "add", group.name, f"uid:{os.getuid()}")
    for name in group.image:
        expect_refused(run, f"{group.name}/{name}")
    run.command(group, "deny", "remove", group.name, f"uid:{os.getuid()}")


@operation(4)
def volume_clone(run, group):
    source = run.groups[pick(run, run.groups)]
    name, snapshot = pick(run, VOLUME_NAMES, group.image), settled_snapshot(run, source)
    with group.load.paused():
        image = source.snapshots[snapshot].image if snapshot else group.image
        volume = pick(run, image)
        origin = f"{source.name}/{volume}@{snapshot}" if snapshot else f"{group.name}/{volume}"
        refusals = {"full", "unsupported"} if run.cluster.stores and source is not group else {"full"}  # another store
        if name and volume and run.command(group, "volume", "clone", origin, f"{group.name}/{name}", refusals=refusals):
            group.image[name] = list(image[volume])


@operation(2)
def held_snapshot_of_one_volume(run, group):
    """The model does not keep the snapshot, so the audit waits for its deferred deletion."""
    volume, name = pick(run, group.image), f"part{run.steps_done}"
    snapshot = f"{group.name}@{name}"
    with group.load.paused():
        made = volume and run.command(group, "snapshot", "create", snapshot, "--volume", volume, "--if-not-exists",
                                      refusals={"full"})
        if not made:
            return
        got = run.read_snapshot(run.cluster.sites, group, name, made["uuid"], [volume])
        expect_equal(snapshot, {volume: group.image[volume]}, got)
    for _ in run.attempts(f"a hold on {snapshot}"):
        if run.command(group, "snapshot", "hold", snapshot, "--until", "2s", refusals={"invalid", "not_found"}):
            break
    run.command(group, "snapshot", "delete", snapshot, "--defer", done_before="not_found")


def revert_volume(run, group, volume, snapshot):
    """Returns the snapshot that undoes it, if that is certain. An interrupted attempt may leave the volume absent."""
    certain = True
    for _ in run.attempts(f"space to roll back {group.name}/{volume}"):
        done = run.command(group, "rollback", f"{group.name}/{volume}@{snapshot}", "--force", refusals={"full"})
        if done:
            run.counts["rollback of one volume"] += 1
            return done["name"] if certain and not run.repeated else None
        certain = False
        run.command(group, "group", "set", group.name, "--quota", "off")
        for site in run.cluster.sites:
            grow(run, site, 32)


@operation(4)
def rollback_one_volume(run, group):
    name = settled_snapshot(run, group)
    volume = name and pick(run, group.snapshots[name].image)
    if not volume:
        return
    with group.load.paused():
        previous = group.image.get(volume)
        saved = revert_volume(run, group, volume, name)
        if saved and previous and run.rng.random() < 0.3:
            revert_volume(run, group, volume, saved)
        else:
            group.image[volume] = list(group.snapshots[name].image[volume])
