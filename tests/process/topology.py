# SPDX-License-Identifier: Apache-2.0
"""Clusters of any supported shape, which can be reconfigured into another."""
import json
import os
import pathlib
import shutil
from dataclasses import dataclass

from cluster import Cluster
from etcd import Etcd

NAMES = ("east", "west", "witness", "south")  # a name keeps its ports in every topology


@dataclass(frozen=True)
class Topology:
    sites: tuple
    members: tuple = ()
    etcd: bool = False

    def is_member(self, site):
        return site in self.members or (self.etcd and site != "south")


STANDALONE = Topology(("east",))
ASYNC_PAIR = Topology(("east", "south"))
ASYNC_WITNESS = Topology(("east", "south"), ("east", "south", "witness"))
SYNC_PAIR = Topology(("east", "west"), ("east", "west", "witness"))
SYNC_DISTANT = Topology(("east", "west", "south"), SYNC_PAIR.members)
THREE_MEMBERS = Topology(SYNC_DISTANT.sites, SYNC_DISTANT.sites)
ETCD = Topology(SYNC_PAIR.sites, etcd=True)
ETCD_DISTANT = Topology(SYNC_DISTANT.sites, etcd=True)


class TopologyCluster(Cluster):
    def __init__(self, build, topology, **options):
        super().__init__(build, **options)
        self.etcd, self.reinstalls = None, 0
        self._assume(topology)

    def _assume(self, topology):
        self.topology, self.sites, self.members = topology, topology.sites, topology.members
        self.all = self.sites + tuple(m for m in self.members if m not in self.sites)
        for m in self.all:
            pathlib.Path(self.path(m, "log")).touch()
        if topology.etcd and not self.etcd:
            self.etcd = Etcd(self.path("etcd", ""), self.port + 13)

    def __exit__(self, kind, value, trace):
        if self.etcd:
            self.etcd.stop()
        super().__exit__(kind, value, trace)

    def address(self, member, kind):
        return f"127.0.0.1:{self.port + 2 * NAMES.index(member) + kind}"

    def _write_config(self, m):
        quorum = {"listen": self.address(m, 1),
                  "members": [{"name": n, "address": self.address(n, 1)} for n in self.members]}
        config = {"site": m, "store": self.path(m, "store"), "admin": self.path(m, "admin"), "memory": self.memory,
                  "nbd": {"listen": [f"unix:{self.path(m, 'nbd')}"]}}
        if m in self.stores:
            config.update(stores=self.store_paths(m), site_files=config.pop("store"))
        if len(self.sites) > 1:
            config["replication"] = {"listen": self.address(m, 0)}
            config["sites"] = [{"name": n, "address": self.address(n, 0),
                                "async": n == "south"} for n in self.sites]
        if m == "witness":
            config = {"name": m, "state": self.path(m, "quorum"), "quorum": quorum}
        elif m in self.members:
            config["quorum"] = {"state": self.path(m, "quorum"), **quorum}
        elif self.topology.is_member(m):
            config["quorum"] = {"etcd": {"endpoints": self.etcd.endpoints(), "prefix": f"/test{self.reinstalls}/"}}
        with open(self.path(m, "config"), "w", encoding="utf-8") as f:
            json.dump(config, f, indent=1)

    def stop_all(self):
        for m in list(self.procs):
            self.stop(m)

    def start_all(self, only=None):
        """Start what is not running, with the current configuration and a new store if it has none."""
        starting = [m for m in only or self.all if m not in self.procs]
        for m in starting:
            for path in self.store_paths(m):
                if m in self.sites and not os.path.exists(path):
                    self.format_store(path, self.size)
            self._write_config(m)
            self.start(m)
        for site in set(starting) & set(self.sites):
            self.wait_admin(site)

    def become(self, topology):
        self.stop_all()
        self._assume(topology)

    def reinstall(self, stores):
        """Lose everything except the stores of these sites."""
        self.reinstalls += 1
        for m in self.all:
            self.kill(m)
            shutil.rmtree(self.path(m, "quorum"), ignore_errors=True)
            for name in set(os.listdir(self.path(m, ""))) - {"log"} - ({"store"} if m in stores else set()):
                os.unlink(self.path(m, name))
