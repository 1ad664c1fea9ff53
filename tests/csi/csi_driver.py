# SPDX-License-Identifier: Apache-2.0
"""Pools of real sites, and a controller process for them on this machine."""
import contextlib
import json
import os
import shutil
import socket
import subprocess
import tempfile
import threading

from csi_client import ADDONS, Client
from cluster import Cluster, Daemon, find_bin, wait_for


def program(build):
    return find_bin(build, "twinshore-csi")


class Pool(Cluster):
    """Sites on their own ports. If `host` is given, drivers reach them at that address, and the admin API by TLS."""

    def __init__(self, build, name="main", host=None, size="512MiB", nbd_tls=False, **options):
        super().__init__(build, size=size, tls=bool(host), admin_tcp=bool(host), **options)
        self.name, self.host, self.nbd_tls = name, host, nbd_tls
        if host and not nbd_tls:
            self.config["nbd.tls"] = "off"

    def __enter__(self):
        super().__enter__()
        if self.members:
            wait_for("a quorum", 60, lambda: self.wait_admin("east")["quorum"]["state"] == "ok")
        return self

    def make_cert(self, m, *options):
        super().make_cert(m, self.host, *options)

    def make_certs(self):
        super().make_certs()
        self.make_admin_cert("csi-admin", "operator")
        self.sh([self.bin("twinshore"), "pki", "client", self.path("pki", ""), "csi-nbd"])
        for kind in ("admin", "nbd"):
            for source, name in (("ca.pem", "ca-cert"), (f"csi-{kind}.pem", "client-cert"),
                                 (f"csi-{kind}.key", "client-key")):
                shutil.copy(self.path("pki", source), self.path(f"certs/{kind}", f"{name}.pem"))

    def addresses(self, site, local=False):
        if local or not self.host:
            return {kind: f"unix:{self.path(site, kind)}" for kind in ("admin", "nbd")}
        return {"admin": self.admin_address(site).replace("127.0.0.1", self.host),
                "nbd": f"{self.host}:{self.nbd_port(site)}"}

    def entry(self, certs=None, local=False, home=None):
        """Its item in the driver's list of pools. `local` selects the Unix sockets, and `home` the local site."""
        sites = [{"name": site, "async": site == "south", "local": site == home, **self.addresses(site, local)}
                 for site in self.sites]
        tls = {f"{kind}_certs": f"{certs or self.dir + '/certs'}/{kind}"
               for kind, used in (("admin", self.host), ("nbd", self.nbd_tls)) if used}
        return {"name": self.name, "sites": sites, **tls}

    def groups(self, site="east"):
        return {g["name"]: g for g in self.wait_admin(site)["groups"]}

    def wait_in_sync(self, volume, site="east"):
        group = volume.split("/")[0]
        wait_for(f"{group} is in sync", 120, lambda: (self.group(site, group) or {}).get("state") == "in-sync")

    def wait_copied(self, group, primary, replica):
        lsn = self.groups(primary)[group]["commit_lsn"]
        wait_for(f"{replica} has all of {group}", 120,
                 lambda: (self.group(replica, group) or {}).get("commit_lsn", 0) >= lsn)

    def expect_empty(self):
        for site in self.sites:
            wait_for(f"no group is left at {site}", 30, lambda site=site: not self.groups(site))

    def try_io(self, export, *commands, site="east", options=()):
        """Whether all qemu-io commands succeed."""
        words = [word for command in commands for word in ("-c", command)]
        p = subprocess.run(["qemu-io", "-f", "raw", *options, *words, self.uri(site, export)], capture_output=True,
                           text=True, timeout=120, check=False)
        return p.returncode == 0 and "failed" not in p.stdout + p.stderr


def write_config(path, pools, **settings):
    with open(path, "w", encoding="utf-8") as f:
        json.dump({"cluster": "test", "pools": pools, **settings}, f)


class Controller(Client):
    """`twinshore-csi --controller` and a client of it. `pools` are results of Pool.entry."""

    def __init__(self, build, *pools, options=(), kubeconfig="", **settings):
        self.env = {**os.environ, "KUBECONFIG": kubeconfig, "KUBERNETES_SERVICE_HOST": ""}
        self.dir, self.process = tempfile.mkdtemp(prefix="ts-csi-"), None
        super().__init__(f"unix://{self.dir}/csi.sock")
        self.addons = Client(f"unix://{self.dir}/addons.sock", *ADDONS)
        write_config(f"{self.dir}/csi.yaml", pools, **settings)
        self.command = [program(build), "--controller", "--config", f"{self.dir}/csi.yaml", "--endpoint", self.target,
                        "--addons", self.addons.target, *options]

    def __enter__(self):
        self.process = Daemon(self.command, f"{self.dir}/log", env=self.env)
        self.wait_ready()
        self.addons.reconnect()
        return self

    def __exit__(self, failure, *_):
        if not failure:
            self.process.stop_if_sampled("controller")
        self.kill()
        if failure:
            print(self.log()[-2000:])
        shutil.rmtree(self.dir)

    def kill(self):
        self.process.kill()
        self.process.wait()

    def restart(self):
        self.kill()
        self.__enter__()

    def log(self):
        with open(f"{self.dir}/log", encoding="utf-8") as f:
            return f.read()


class Tripwire:
    """Relays admin sockets at PATH.relay, and calls `action` before delivering a chosen response."""

    def __init__(self, *paths):
        self.path, self.left, self.action = paths[0] + ".relay", 0, None
        for path in paths:
            listener = socket.create_server(path + ".relay", family=socket.AF_UNIX)
            threading.Thread(target=self.accept, args=(listener, path), daemon=True).start()

    def accept(self, listener, path):
        while True:
            driver, site = listener.accept()[0], socket.socket(socket.AF_UNIX)
            site.connect(path)
            for ends in ((driver, site, False), (site, driver, True)):
                threading.Thread(target=self.copy, args=ends, daemon=True).start()

    def copy(self, source, sink, counts):
        with contextlib.suppress(OSError), source.makefile("rb") as frames:
            for number, head in enumerate(iter(lambda: frames.read(4), b"")):
                body = frames.read(int.from_bytes(head, "little"))
                if counts and number > 0:  # the first frame is the greeting
                    self.left -= 1
                    if self.left == 0:
                        self.action()
                sink.sendall(head + body)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)


def process_status(pid, key):
    """A number from /proc/PID/status; sizes are in KiB."""
    with open(f"/proc/{pid}/status", encoding="ascii") as f:
        return next(int(line.split()[1]) for line in f if line.startswith(key + ":"))
