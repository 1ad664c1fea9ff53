# SPDX-License-Identifier: Apache-2.0
"""What the frozen set of each release contains, and how the current build must show it.

A release runs the commands of every feature that it has. The next release adds a row to RELEASES, and one to FEATURES
for each new kind of stored state.
"""
import hashlib
import random
import struct
from typing import Any, NamedTuple

from volume_data import BLOCK, read_blocks, self_checksummed

RELEASES = {"0.1.0": "b1dfeab", "0.3.0": "0bc6048", "0.4.0": "8049b25", "0.5.0": "681c9f8", "0.6.0": "b897dd4",
            "0.7.0": "72bba41", "0.8.0": "d7e8f76", "0.9.0": "d133256", "0.10.0": "985eaa4"}
SETS = (*RELEASES, "0.3.0-etcd")
DB_BLOCKS = 2048
LOAD_BEGIN = 1024  # the writer that is running when the sites are killed fills pg/db from this block on
WRITTEN, READ = "2024-01-01T12:00", "2024-01-01T18:00"  # by the clocks of the clusters, so that nothing expires


class Feature(NamedTuple):
    since: str
    commands: str  # one on each line, at the primary of pg
    query: str
    shows: str  # a part of the query's JSON, without spaces


FEATURES = (
    Feature("0.1.0", "volume create pg/small --size 1MiB --block-size 512\nvolume resize pg/small --size 2MiB",
            "status pg", '"size":2097152'),
    Feature("0.1.0", "group set pg --history 1h", "group show pg", '"history_seconds":3600'),
    Feature("0.1.0", "clone pg@first copy", "status copy", '"name":"db"'),
    Feature("0.3.0", "label set pg owner=shop", "label list", '"owner":"shop"'),
    Feature("0.3.0", "group set pg --quota 1GiB", "group show pg", "1073741824"),
    Feature("0.3.0", "volume create pg/thick --size 1MiB --reserve", "status pg", '"reserve":true'),
    Feature("0.3.0", "volume set pg/small --iops 5000", "status pg", '"iops":5000'),
    Feature("0.3.0", "volume clone pg/db@first pg/twin", "volume list", '"twin"'),
    Feature("0.3.0", "volume create pg/held --size 1MiB\nholder set pg/held one", "holder list", '"node":"one"'),
    Feature("0.3.0", "deny add pg 192.0.2.1", "deny list", "192.0.2.1"),
    Feature("0.3.0", "policy set pg nightly --daily 02:00 --keep 2", "policy list", "nightly"),
    Feature("0.4.0", "holder add pg/held two", "holder list", '"node":"two"'),
    Feature("0.4.0", "volume create pg/named --size 1MiB\nvolume rename pg/named renamed", "volume list", "renamed"),
    Feature("0.4.0", "group create placed --copies 2", "group show placed", '"copies":2'),
    Feature("0.6.0", "allow add db1", "allow list", "db1"),
    Feature("0.6.0", "group set pg --keep-deleted 7d\nvolume create pg/gone --size 1MiB\nvolume delete pg/gone",
            "deleted list", "gone"),
    Feature("0.7.0", "group set pg --locality client", "group show pg", '"locality":"client"'),
    Feature("0.8.0", "", "settings list --records", "site.west"),
    Feature("0.9.0", "group set copy --on-full enospc", "group show copy", '"on_full":"enospc"'),
    Feature("0.9.0", "volume create pg/shared --size 1MiB --exclusive off", "status pg", '"exclusive_mode":"off"'),
    Feature("0.9.0", "group create plain", "status plain", '"state":"in-sync"'),
    Feature("0.9.0", "volume create plain/kept --size 1MiB\nvolume delete plain/kept", "deleted list", '"kept"'),
    Feature("0.10.0", "volume create pg/back --size 1MiB\nlabel set pg/back state=returned\n"
            "volume delete pg/back\nvolume undelete pg/back", "label list pg/back", '"state":"returned"'),
    Feature("0.10.0", "volume create pg/rolled --size 1MiB\nsnapshot create pg --name before\n"
            "volume resize pg/rolled --size 3MiB\nrollback pg/rolled@before", "volume list pg", '"rolled"'),
    # Last, because settings wait for all sites, and this one never connects.
    Feature("0.4.0", "site add far 10.99.0.9 --async", "status --cluster", '"name":"far"'),
)


def has(name: str, since: str) -> bool:
    def numbers(version: str) -> list[int]:
        return [int(part) for part in version.partition("-")[0].split(".")]
    return numbers(name) >= numbers(since)


def shape(name: str) -> dict[str, Any]:
    """The arguments of the set's Cluster."""
    etcd = {"quorum": "etcd", "config": {"quorum.etcd.prefix": "/frozen"}}  # the default one is tied to the addresses
    quorum = etcd if name.endswith("etcd") else {"netns": True}
    return {"size": "128MiB", "stores": 2 if has(name, "0.3.0") else 1, **quorum}


def block(number: int, generation: int) -> bytes:
    """A few blocks end in their own CRC32C. The others compress well."""
    if number % 128 == 0:
        return bytes(self_checksummed(random.Random(number + generation)))
    return struct.pack("<II", number, generation) * (BLOCK // 8)


def digest(c: Any, site: str, volume: str) -> str:
    """Of the blocks that the last writer has left alone."""
    return hashlib.sha256(read_blocks(c, site, 0, LOAD_BEGIN, volume)).hexdigest()
