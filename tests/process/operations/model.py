# SPDX-License-Identifier: Apache-2.0
"""What every volume, snapshot and archive must contain. An image maps volume names to lists of block tags."""
from dataclasses import dataclass, field

from cluster import Failed


@dataclass
class Snapshot:
    image: dict
    uuid: str
    maybe_deleted: bool = False  # its deletion was interrupted: all sites must agree, either way


@dataclass
class Archive:
    path: str
    group: str
    name: str
    snapshot: Snapshot


@dataclass
class Group:
    name: str
    image: dict = field(default_factory=dict)
    snapshots: dict = field(default_factory=dict)
    chain: list = field(default_factory=list)  # the newest full archive and its increments
    needs_flush: bool = False  # it has used --ack received
    load: object = None
    counter: int = 0  # the value of its label


def copy_of(image):
    return {volume: list(tags) for volume, tags in image.items()}


def differences(expected, got):
    """The set of (volume, block) at which two images of the same shape differ."""
    shapes = [{volume: len(tags) for volume, tags in image.items()} for image in (expected, got)]
    if shapes[0] != shapes[1]:
        raise Failed(f"volumes and their blocks are {shapes[1]}, expected {shapes[0]}")
    return {(volume, block) for volume, tags in expected.items() if tags != got[volume]
            for block, tag in enumerate(tags) if got[volume][block] != tag}


def expect_equal(what, expected, got):
    wrong = differences(expected, got)
    if wrong:
        volume, block = min(wrong)
        raise Failed(f"{what}: {len(wrong)} blocks are wrong; block {block} of {volume} has tag "
                     f"{got[volume][block]}, expected {expected[volume][block]}")


def expect_point_in_time(what, before, batches, got):
    """`got` must be `before`, then some whole batches in order, then any part of the next one."""
    wrong = differences(before, got)
    for batch in [{}, *batches]:
        if len(wrong) <= len(batch) and all(batch.get(key) == got[key[0]][key[1]] for key in wrong):
            return
        for (volume, block), tag in batch.items():
            (wrong.discard if got[volume][block] == tag else wrong.add)((volume, block))
    raise Failed(f"{what} is not a state that the group had while the command ran")
