# SPDX-License-Identifier: Apache-2.0
"""Synchronous groups under fio loads, for the tests and the benchmark of the I/O scheduler."""
import contextlib
import json
import shutil
import signal
import subprocess

from cluster import Failed, wait_for

COPIER = ("--rw=write", "--bs=1M", "--iodepth=8")
READER = ("--rw=read", "--bs=1M", "--iodepth=8")
RANDOM_WRITER = ("--rw=randwrite", "--bs=4k", "--iodepth=32")
DATABASE = ("--rw=randwrite", "--bs=4k", "--iodepth=1")
REMOTE_CLIENTS = {"netns": True, "nbd_tcp": True}


def on_another_machine(c):
    return "ip", "netns", "exec", c.ns("witness")


def remote_uri(c, export):
    return f"nbd://{c.address('east', 0).partition(':')[0]}:{c.nbd_port('east')}/{export}"


def groups(c, site="east"):
    return c.ctl(site, "status")["groups"]


def wait_in_sync(c, seconds=120):
    wait_for("all groups are in sync", seconds, lambda: all(g["state"] == "in-sync" for g in groups(c)))


def add_groups(c, count, size):
    """The exports of new synchronous groups with one volume each."""
    names = [f"g{i}" for i in range(count)]
    for name in names:
        c.ctl("east", "group", "create", name, "--sync",
              ",".join(site for site in ("west", "north") if site in c.sites))
        c.ctl("east", "volume", "create", f"{name}/v", "--size", size)
    wait_in_sync(c)
    return [f"{name}/v" for name in names]


def drops(c):
    """How often a secondary has left an in-sync set."""
    return c.log("east").count(" left because")


def role_moves(c):
    """How often a role has left east, or would have but for a plain NBD client such as fio."""
    return c.log("west").count("replacing east") + c.log("east").count("it stays the primary because")


class Fio:
    """One job per export, until finish() or for `seconds`. A `remote` one needs a cluster with REMOTE_CLIENTS."""

    def __init__(self, c, exports, load, seconds=3600, ramp=0, remote=False, uris=None):
        uris = uris or [remote_uri(c, export) if remote else c.uri("east", export) for export in exports]
        jobs = [word for export, uri in zip(exports, uris) for word in (f"--name={export}", f"--uri={uri}")]
        fio = [*on_another_machine(c), "fio"] if remote else ["fio"]
        self.direction = "read" if "read" in load[0] else "write"
        self.process = subprocess.Popen(
            [*fio, "--thread", "--ioengine=nbd", "--output-format=json", "--time_based", f"--runtime={seconds}",
             f"--ramp_time={ramp}", "--norandommap", *load, *jobs],
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def __enter__(self):
        return self

    def __exit__(self, *exception):
        self.process.kill()
        self.process.communicate()

    def results(self):
        out = self.process.communicate(timeout=3600)[0]
        jobs = json.loads(out[out.index("{"):])["jobs"]
        if any(job["error"] for job in jobs):
            raise Failed(f"fio failed: {out[:out.index('{')]}")
        return [job[self.direction] for job in jobs]

    def finish(self):
        self.process.send_signal(signal.SIGINT)
        return self.results()


@contextlib.contextmanager
def attached(c, export="pg/db", options=(), west=None):
    """The process and the URI of an attach helper on east's machine, which authenticates with TLS.

    It reaches the other site at the address `west`, or else on its Unix socket.
    """
    pki, socket = c.path("pki", ""), c.path("client", "nbd")
    c.sh([c.bin("twinshore"), "pki", "client", pki, "node", "--force"])
    for source, target in (("ca.pem", "ca-cert"), ("node.pem", "client-cert"), ("node.key", "client-key")):
        shutil.copy(f"{pki}/{source}", f"{pki}/{target}.pem")
    args = [*(("ip", "netns", "exec", c.ns("east")) if c.netns else ()), c.bin("twinshore"), "attach", export,
            "--foreground", "--socket", socket, "--state", c.path("client", "state"), "--tls-certs", pki,
            "--site", f"127.0.0.1:{c.nbd_port('east')}", "--site", west or f"unix:{c.path('west', 'nbd')}",
            *options]
    with open(c.path("client", "log"), "ab") as log:
        helper = subprocess.Popen(args, stdout=subprocess.PIPE, stderr=log)
    with helper:
        try:
            if not helper.stdout.readline():
                raise Failed(f"attach failed: {c.log('client')}")
            yield helper, f"nbd+unix:///?socket={socket}"
        finally:
            subprocess.run([c.bin("twinshore"), "detach", export, "--force", "--state", c.path("client", "state")],
                           capture_output=True, check=False)  # so that the next writer need not wait
            helper.terminate()
