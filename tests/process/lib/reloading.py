# SPDX-License-Identifier: Apache-2.0
"""A standalone site whose configuration is a dictionary of dotted keys that tests edit and reload."""
import pathlib
import shutil
import signal
import subprocess
import tempfile

from alone import Alone, find_bin
from cluster import BUILD, Cluster, own_ports, wait_for
from cluster_config import to_yaml


def reload(program, pid):
    """The exit code and the lines of `--reload`."""
    p = subprocess.run([program, "--reload", str(pid)], capture_output=True, text=True, timeout=90, check=False)
    return p.returncode, (p.stdout + p.stderr).splitlines()


class Standalone(Alone):
    """It has the volume pg/db, and 8 ports from `port` on."""

    def __init__(self, size="64MiB"):
        folder = tempfile.mkdtemp(prefix="ts-")
        super().__init__(BUILD, folder, f"{folder}/store")
        self.ctl_bin = find_bin(self.build, "twinshore")
        self.size = size
        self.port = own_ports()[0]
        self.keys = {"site": "east", "store": self.store, "admin": self.path("admin"), "memory": "64MiB",
                     "nbd.listen": [f"unix:{self.path('nbd')}"]}

    def __enter__(self):
        self.format("store")
        self.restart()
        self.ctl("group", "create", "pg")
        self.ctl("volume", "create", "pg/db", "--size", "8MiB")
        return self

    def __exit__(self, kind, value, trace):
        code = self.end(signal.SIGTERM)
        if kind is not None or code != 0:
            print(self.log()[-3000:])
        shutil.rmtree(self.dir)
        assert kind is not None or code == 0, f"twinshored ended with {code}"

    def format(self, name):
        Cluster.sh([self.ctl_bin, "store", "format", self.path(name), "--size", self.size, "--sparse"])

    def write(self):
        pathlib.Path(self.path("config")).write_text(to_yaml(self.keys))

    def restart(self, var_lib=None):
        assert self.end(signal.SIGTERM) in (None, 0), self.log()[-3000:]
        self.write()
        self.start(var_lib)
        wait_for("the site answers", 60, self.status)

    def reload(self, edits):
        """None removes a key."""
        self.keys.update(edits)
        self.write()
        return reload(find_bin(self.build, "twinshored"), self.proc.pid)

    def log(self):
        return pathlib.Path(self.path("log")).read_text(errors="replace")

    def doctor(self):
        return self.ctl_run("doctor", "--config", self.path("config")).stdout

    def pki(self, verb, *args):
        return self.ctl("pki", verb, self.path("pki"), *args)

    def certificates(self):
        self.pki("init")
        self.pki("site", "east", "127.0.0.1")
        return {"tls.ca": self.path("pki/ca.pem"), "tls.cert": self.path("pki/east.pem"),
                "tls.key": self.path("pki/east.key")}

    @staticmethod
    def can_read(uri):
        return subprocess.run(["nbdinfo", "--size", uri], capture_output=True, timeout=60, check=False).returncode == 0
