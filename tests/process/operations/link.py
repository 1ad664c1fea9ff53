# SPDX-License-Identifier: Apache-2.0
"""A cluster whose replication links pass through a relay that can fall silent."""
import json
import os

from topology import NAMES, TopologyCluster
from wan import Line

RELAY_PORTS = 26  # the offset among the cluster's ports


class RelayedCluster(TopologyCluster):
    link = None

    def relay_address(self, site):
        return f"127.0.0.1:{self.port + RELAY_PORTS + NAMES.index(site)}"

    def __enter__(self):
        places = [f"{self.relay_address(site)}={self.address(site, 0)}" for site in self.sites]
        with open(self.path("relay", "log"), "ab") as log:
            self.link = Line(os.path.join(self.build, "tests/process/wan_relay"), "", places, log)
        return super().__enter__()

    def __exit__(self, kind, value, trace):
        super().__exit__(kind, value, trace)
        self.link.end()

    def _write_config(self, m):
        super()._write_config(m)
        with open(self.path(m, "config"), encoding="utf-8") as f:
            config = json.load(f)
        for site in config.get("sites", ()):
            site["address"] = self.relay_address(site["name"])
        with open(self.path(m, "config"), "w", encoding="utf-8") as f:
            json.dump(config, f, indent=1)
