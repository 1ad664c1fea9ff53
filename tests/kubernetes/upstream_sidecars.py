# SPDX-License-Identifier: Apache-2.0
"""The tester's own builds of the upstream sidecars, from the directory $TS_SIDECARS.

Each of csi-provisioner and csi-attacher that it has runs on this machine, with the arguments of the chart's values and
the controller's service account, and stand_in.py leaves that part to it. Like kubelet, we restart one that has exited,
as they do when they lose the driver. Only one of each runs, so there is no leader election. Where that
matters, host_kubelet.py runs an attacher for each controller instead.
"""
import os
import pathlib
import subprocess

import yaml

from bed_images import ROOT, write
from cluster import Failed, die_with_parent

NAMES = ("provisioner", "attacher")


def program_of(name):
    """Its path, or None."""
    directory = os.environ.get("TS_SIDECARS")
    return path if directory and os.access(path := f"{directory}/csi-{name}", os.X_OK) else None


class UpstreamSidecars:
    def __init__(self, plane, target, in_pods=()):
        """`target` is the driver's address, as for gRPC. The sidecars `in_pods` are started by someone else."""
        self.in_pods = in_pods
        self.plane, self.commands, self.processes, self.token = plane, {}, {}, None
        self.kubeconfig = f"{plane.dir}/sidecars.kubeconfig"
        if not (directory := os.environ.get("TS_SIDECARS")):
            return
        programs = {name: path for name in NAMES if (path := program_of(name))}
        if not programs:
            raise Failed(f"TS_SIDECARS: {directory} has neither csi-provisioner nor csi-attacher")
        if not target.startswith("unix:"):  # they accept only a socket
            self.commands["relay"] = ["socat", f"UNIX-LISTEN:{plane.dir}/csi.sock,fork,unlink-early", f"TCP:{target}"]
            target = f"unix://{plane.dir}/csi.sock"
        values = yaml.safe_load(pathlib.Path(ROOT, "tools/deploy/chart/values.yaml").read_text())["sidecars"]
        for name, program in programs.items():
            self.commands[name] = [program, f"--csi-address={target}", f"--kubeconfig={self.kubeconfig}",
                                   "--timeout=60s", "-v=2", *values[name]["args"]]

    def keep_running(self, token):
        if token != self.token:
            self.stop()
            config = self.plane.config(self.plane.url)
            config["users"][0]["user"]["token"] = self.token = token
            write(self.kubeconfig, config)
        for name, command in self.commands.items():
            if name in self.in_pods:
                continue
            if name not in self.processes or self.processes[name].poll() is not None:
                with open(f"{self.plane.dir}/{name}.log", "ab") as log:
                    self.processes[name] = subprocess.Popen(command, env={}, stdin=subprocess.DEVNULL, stdout=log,
                                                            stderr=log, preexec_fn=die_with_parent)

    def stop(self):
        for process in self.processes.values():
            process.kill()
            process.wait()
