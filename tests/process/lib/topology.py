# SPDX-License-Identifier: Apache-2.0
"""Clusters of any supported shape, which can be reconfigured into another."""
import os
import shutil
from dataclasses import dataclass

from cluster import Cluster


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
    def __init__(self, build, topology, firewall=False, **options):
        super().__init__(build, **options)
        self.firewall = firewall
        self.reinstalls = 0
        self._assume(topology)

    def advertised_address(self, site):
        """With `firewall`, nothing listens where the others call south."""
        return self.address(site, 4) if self.firewall and site == "south" else super().advertised_address(site)

    def _assume(self, topology):
        self.topology = topology
        self.set_shape(topology.sites, "etcd" if topology.etcd else topology.members, distant=("south",))
        self.all = tuple(dict.fromkeys(self.sites + self.members))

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
            if self.tls and not os.path.exists(self.path("pki", f"{m}.pem")):
                self.make_cert(m)
            self.write_config(m)
            self.start(m)
        for site in set(starting) & set(self.sites):
            self.wait_admin(site)

    def become(self, topology):
        self.stop_all()
        self._assume(topology)
        if topology.etcd and not self.etcd:
            self.start_etcd()

    def reinstall(self, stores):
        """Lose everything except the stores of these sites."""
        self.reinstalls += 1
        for site in filter(self.topology.is_member, self.sites) if self.topology.etcd else ():
            self.member_config[site] = {"quorum.etcd.prefix": f"/test{self.reinstalls}/"}
        for m in self.all:
            self.kill(m)
            shutil.rmtree(self.path(m, "quorum"), ignore_errors=True)
            for name in set(os.listdir(self.path(m, ""))) - {"log"} - ({"store", "spare"} if m in stores else set()):
                os.unlink(self.path(m, name))
