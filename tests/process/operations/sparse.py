# SPDX-License-Identifier: Apache-2.0
"""A sparse volume of several TiB with up to hundreds of clones, in a group of its own that is deleted again."""
import contextlib
import errno

from cluster import Failed

from .client import BLOCK, WRITE, Disconnected, Session, WaitsForSpace
from .commands import group_delete, move_primary, pick, replicas
from .model import Group

TIB_BLOCKS = (1 << 40) // BLOCK
PLACES = 8
SESSION = Session()


def connected(run, group, volume, action):
    """Repeat `action` on a new connection until no fault interrupts it."""
    for _ in run.attempts(f"{group.name}/{volume}"):
        try:
            path = run.cluster.path(run.primary(group), "nbd")
            with contextlib.closing(SESSION.connect(path, f"{group.name}/{volume}")) as client:
                return action(client)
        except Disconnected as e:
            run.last = str(e)


def write(run, group, volume, tags):
    """Returns False if the store is full."""
    def action(client):
        for block, tag in tags.items():
            client.send(WRITE, block, 1, [tag])
            try:
                client.give_up_if_waiting(after_s=1)
            except WaitsForSpace:
                return False
            if not client.reply(tolerated=errno.ENOSPC)[1]:
                return False
        client.flush()
        return True
    return connected(run, group, volume, action)


def fill(run, group, places):
    """Make clones of clones that differ in one block each. Returns the content of the volumes that were completed."""
    image = {"v0": {block: 1 + i for i, block in enumerate(places[::2])}}
    if not write(run, group, "v0", image["v0"]):
        return {}
    for number in range(1, run.rng.choice((20, 20, 200))):
        origin, name, change = pick(run, image), f"v{number}", {run.rng.choice(places): PLACES + number}
        if not (run.command(group, "volume", "clone", f"{group.name}/{origin}", f"{group.name}/{name}",
                            refusals={"full"}) and write(run, group, name, change)):
            break
        image[name] = image[origin] | change
    return image


def sparse_clones(run):
    group, site = Group("sparse"), pick(run, run.cluster.sites[:2])
    if not run.command(site, "group", "create", group.name, *replicas(run, site), refusals={"full"},
                       done_before="exists"):
        return
    run.add_group(group)
    blocks = run.rng.choice((2, 5, 16)) * TIB_BLOCKS
    places = [blocks - 1, *run.rng.sample(range(blocks - 1), PLACES - 1)]
    if run.command(group, "volume", "create", f"{group.name}/v0", "--size", str(blocks * BLOCK), refusals={"full"}):
        image = fill(run, group, places)
        run.counts["sparse volumes with 100 clones or more" if len(image) > 100 else "sparse volumes"] += 1
        move_primary(run, group)
        for volume, tags in image.items():
            got = connected(run, group, volume, lambda client: [client.read(block, 1)[0] for block in places])
            if got != [tags.get(block, 0) for block in places]:
                raise Failed(f"{group.name}/{volume} has the tags {got} at the blocks {places}, expected {tags}")
    group_delete(run, group)
