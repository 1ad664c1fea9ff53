# SPDX-License-Identifier: Apache-2.0
"""Two control planes without nodes, each with a pool of three sites, that are paired through a directory.

A volume's content is one repeated byte.
"""
import json
import secrets
import tempfile

from app_bed import Bed, until
from app_shop import settings
from bed_images import write
from deployment import claim
from stand_in import STORAGE

CLASSES = {"twinshore-sync": {"replication": "sync"}, "single": {"replication": "none"},
           "paired": {"schedule": "often"}, "triple": {"schedule": "often", "copies": "3", "min-isr": "2"}}


class PairedBed(Bed):
    target, size = "dr", "1GiB"

    def make_pools(self):
        return {name: self.make_pool("main", sites=("east", "west", "north"), size=self.size) for name in self.names}

    def start(self):
        """The bucket must outlive the pools, which keep writing to it."""
        self.bucket = self.enter_context(tempfile.TemporaryDirectory(prefix="ts-")) + "/bucket"
        super().start()

    def deploy(self, side):
        pool = side.pool = self.pools[side.name]
        self.key_file = write(f"{self.a.dir}/bucket.key", self.key)
        ctl(side, "backup", "target", "add", self.target, self.bucket, "--key-file", self.key_file, "--cluster")
        ctl(side, "policy", "default", "set", "often", "--every=4s", "--keep=3", f"--backup={self.target}",
            "--selector=csi/schedule=often")
        ctl(side, "standby", "default", "set", self.target, "--as", side.name, "--interval=3s")
        entry = pool.entry()
        side.install({pool: {**entry, "sites": [{**site, "local": True} for site in entry["sites"]]}}, CLASSES)
        side.request("POST", f"{STORAGE}/storageclasses", {**side.get(f"{STORAGE}/storageclasses/paired"),
                                                           "metadata": {"name": "retained"}, "reclaimPolicy": "Retain"})


def ctl(side, *words):
    sites = ",".join(side.pool.path(site, "admin") for site in side.pool.sites)
    return json.loads(side.pool.sh([side.bed.twinshore, "--admin", sites, "--json", *words], timeout=180))


def io(side, command, volume):
    return any(side.pool.try_io(volume, command, site=site) for site in side.pool.sites)


def fill(side, volume, byte):
    until("a write", lambda: io(side, f"write -P {byte} 0 64k", volume))


def holds(side, namespace, name, byte):
    return io(side, f"read -P {byte} 0 64k", side.handle(namespace, name))


def new_application(side, storage_class, claims=("data",), name=None):
    """Returns its namespace and group. The claims hold the bytes 1, 2 and so on."""
    name = name or f"shop-{secrets.token_hex(3)}"
    side.create(name, settings("version", "1"), *(claim(c, "4Mi", storageClassName=storage_class) for c in claims))
    for byte, claim_name in enumerate(claims, 1):
        fill(side, side.handle(name, claim_name), byte)
    return name, side.handle(name, claims[0]).split("/")[0]
