# SPDX-License-Identifier: Apache-2.0
"""The site `south` of `sites.distant`: a process outside the cluster, with the files that the operator has written."""
import os
import subprocess

from bed_images import write
from cluster import BUILD, die_with_parent, find_bin
from deployment import SYSTEM
from machine import sh
from pool_test import OURS
from testbed import wait


class DistantSite:
    def __init__(self, bed):
        self.bed, self.home, self.daemon = bed, f"{bed.plane.dir}/distant-south", None
        self.config = {"store": f"{self.home}/store", "admin": f"{self.home}/admin", "memory": "64MiB"}

    def values(self, address):
        return [{"name": "south", "address": address, "config": self.config}]

    def install(self, build=BUILD):
        os.chmod(self.bed.secret("distant-south")["tls.key"], 0o600)
        text = self.bed.plane.get(f"{OURS}/configmaps/{SYSTEM}-distant-south")["data"]["twinshored.yaml"]
        write(f"{self.home}/config", text.replace("/etc/twinshore", self.home))
        sh([find_bin(build, "twinshore"), "store", "format", self.config["store"], "--size=512MiB", "--sparse"])
        self.start(build)
        wait("it joins", lambda: "async" in [site["state"] for site in self.bed.cluster()["sites"]], 60)

    def start(self, build):
        with open(f"{self.home}.log", "ab") as log:
            self.daemon = self.bed.enter_context(subprocess.Popen(
                [find_bin(build, "twinshored"), "--config", f"{self.home}/config"], stderr=log,
                preexec_fn=die_with_parent))
        self.bed.callback(self.daemon.kill)

    def restart(self, build):
        self.daemon.terminate()
        assert self.daemon.wait(60) == 0
        self.start(build)
