# SPDX-License-Identifier: Apache-2.0
"""SIGHUP adds and removes sites without restarting the daemon or changing any role."""
import pathlib
import re
import signal

import pytest

from cluster import BUILD, Cluster, wait_for
from scenes import Checks


class Reload(Checks):
    def __init__(self, cluster):
        super().__init__(cluster)
        self.complete = {site: self.file(site, "config").read_text() for site in cluster.sites if site != "south"}

    def file(self, site, name):
        return pathlib.Path(self.c.path(site, name))

    def configure(self, site, with_south):
        section = r"replication:\n.*\nsites:\n(  - .*\n)*" if self.c.south == "pair" else r"  - .name: south.*\n"
        self.file(site, "config").write_text(re.sub(section, r"\g<0>" if with_south else "", self.complete[site]))

    def results(self, site):
        return len(re.findall("node: (reloaded|cannot reload)", self.file(site, "log").read_text()))

    def reload(self, with_south):
        for site in self.complete:
            self.configure(site, with_south)
            before = self.results(site)
            self.c.procs[site].send_signal(signal.SIGHUP)
            wait_for(f"{site} reloads", 30, lambda: self.results(site) > before)

    def replicates(self, pattern):
        c = self.c
        c.sh(["qemu-io", "-f", "raw", "-c", f"write -P {pattern} 0 1M", c.uri("east")])
        self.ctl("east", "snapshot", "create", "pg", "--name", f"s{pattern}")
        wait_for("south has the snapshot", 30, lambda: c.group("south") and c.group("south")["snapshots"] == pattern)
        self.same("south has the data", "south", f"pg/db@s{pattern}", self.read("east"))

    def run(self):
        c = self.c
        for site in self.complete:
            c.stop(site)
            self.configure(site, with_south=False)
            c.start(site)
            c.wait_admin(site)
        self.ctl("east", "group", "create", "pg", *(() if c.south == "pair" else ("--sync", "west")))
        self.ctl("east", "volume", "create", "pg/db", "--size", "4MiB")
        epoch = c.group("east")["epoch"]
        self.reload(with_south=True)
        self.ctl("east", "group", "set", "pg", "--async", "south")
        self.replicates(1)
        self.reload(with_south=False)
        self.check("a site in use is kept", "--remove south" in self.file("east", "log").read_text())
        self.replicates(2)
        self.ctl("east", "group", "set", "pg", "--remove", "south")
        self.reload(with_south=False)
        self.check("the site is gone", "south" in self.refused("east", "group", "set", "pg", "--async", "south",
                                                               want=4)["message"])
        self.reload(with_south=True)
        self.ctl("east", "group", "set", "pg", "--async", "south")
        self.replicates(3)
        self.check("the primary never changed", c.group("east")["epoch"] == epoch)
        c.stop("east")
        return self.checks


def run(south):
    with Cluster(BUILD, south=south, tls=True) as c:
        return Reload(c).run()


@pytest.mark.parametrize("south", ["distant", "pair"])
def test_a_reload_changes_the_sites(south):
    run(south)
