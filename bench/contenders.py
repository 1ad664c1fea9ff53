# SPDX-License-Identifier: Apache-2.0
"""What bench/fio compares: each serves one volume of the same size from the same disk.

A contender has start(), stop(), pids() (all its server processes), fio() (arguments that reach its
volume) and, for Twinshore, groups() (status of each site). All files are written once in full
before anything is measured; all are opened past the page cache where the program can (nbdkit's
file plugin cannot).
"""
import contextlib
import os
import subprocess
import sys
import time
from unittest import mock

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path.insert(0, os.path.join(ROOT, "tests/process/lib"))
from alone import Alone  # noqa: E402
from cluster import SITES, Cluster, Failed, wait_for  # noqa: E402
from load import attached  # noqa: E402

JOURNAL_PERCENT = 12
STORE_FACTOR = 2  # a store's size in sizes of the volume


def aio():
    """io_uring where this qemu has it."""
    r = subprocess.run(["qemu-nbd", "--help"], capture_output=True, text=True, check=False)
    return "io_uring" if "io_uring" in r.stdout else "threads"


class Contender:
    name = ""

    def __init__(self, folder, volume_bytes, build):
        self.dir = os.path.join(folder, self.name)
        self.bytes, self.build, self.procs = volume_bytes, build, []
        os.makedirs(self.dir, exist_ok=True)

    def path(self, name):
        return os.path.join(self.dir, name)

    def disk(self, name):
        with open(self.path(name), "wb") as f:
            os.posix_fallocate(f.fileno(), 0, self.bytes)
        return self.path(name)

    def run(self, args, ready):
        with open(self.path("log"), "ab") as log:
            p = subprocess.Popen(args, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self.procs.append(p)

        def is_ready():
            if p.poll() is not None:
                raise Failed(f"{args[0]} ended with {p.returncode}: see {self.path('log')}")
            return os.path.lexists(ready)
        wait_for(f"{args[0]} listens", 20, is_ready)

    def pids(self):
        return [p.pid for p in self.procs]

    def groups(self):
        return []

    def settle(self):
        """Until it has nothing left to do by itself."""

    def as_writer(self):
        """A context in which fio reads as the volume's writer does."""
        return contextlib.nullcontext()

    def stop(self):
        for p in reversed(self.procs):
            p.terminate()
        for p in self.procs:
            try:
                p.wait(20)
            except subprocess.TimeoutExpired:
                p.kill()
                p.wait(10)
        self.procs = []

    def uri(self):
        return f"nbd+unix:///?socket={self.path('nbd')}"

    def fio(self):
        return ["--ioengine=nbd", f"--uri={self.uri()}"]


class Raw(Contender):
    name = "raw"

    def start(self):
        self.disk("disk")

    def fio(self):
        return ["--ioengine=io_uring", "--direct=1", f"--filename={self.path('disk')}"]


class QemuNbd(Contender):
    name = "qemu-nbd"

    def start(self):
        self.run(["qemu-nbd", "--format=raw", "--cache=none", f"--aio={aio()}", "--persistent", "--shared=8",
                  f"--socket={self.path('nbd')}", self.disk("disk")], self.path("nbd"))


class Nbdkit(Contender):
    name = "nbdkit"

    def start(self):
        self.run(["nbdkit", "--foreground", "--threads=16", "--unix", self.path("nbd"), "file", self.disk("disk")],
                 self.path("nbd"))


class NbdkitMemory(Contender):
    """Nothing but the protocol: what is left for the store to cost.  Fair only beside stores on a RAM disk."""
    name = "nbdkit-memory"

    def start(self):
        self.run(["nbdkit", "--foreground", "--threads=16", "--unix", self.path("nbd"), "memory", str(self.bytes)],
                 self.path("nbd"))


class QemuPair(Contender):
    """Two copies by qemu's quorum driver, both needed; the far one over a unix socket."""
    name = "qemu-pair"

    @staticmethod
    def file(path):
        return f"driver=file,filename={path},cache.direct=on,aio={aio()}"

    def route(self, far):
        """The socket through which the far copy is reached."""
        return far

    def start(self):
        far, near = self.path("far"), self.path("nbd")
        self.run(["qemu-storage-daemon", "--blockdev", f"{self.file(self.disk('disk-far'))},node-name=d",
                  "--nbd-server", f"addr.type=unix,addr.path={far}",
                  "--export", "type=nbd,id=e,node-name=d,name=d,writable=on"], far)
        far = self.route(far)
        time.sleep(0.3)  # the socket is there before the export
        self.run(["qemu-storage-daemon", "--blockdev", f"{self.file(self.disk('disk'))},node-name=a",
                  "--blockdev", f"driver=nbd,node-name=b,server.type=unix,server.path={far},export=d",
                  "--blockdev", "driver=quorum,node-name=q,vote-threshold=2,children.0=a,children.1=b",
                  "--nbd-server", f"addr.type=unix,addr.path={near}",
                  "--export", "type=nbd,id=e,node-name=q,name=,writable=on"], near)
        time.sleep(0.3)


class Floor(Contender):
    """A minimal synchronous pair, without TLS, checksums or a map: micro/floor.c."""
    name = "floor"

    def start(self):
        program, port = os.path.join(self.build, "bench/micro/floor"), self.path("port")
        self.run([program, "secondary", self.disk("disk-far"), port], port)
        self.run([program, "primary", self.disk("disk"), self.path("nbd"), os.readlink(port)], self.path("nbd"))


class Twinshore(Contender):
    """Common to both modes: when is it steady?"""

    def fold_lag(self):
        return [g["head_lsn"] - g["fold_lsn"] for g in self.groups()]

    def settle(self):
        seen, since = None, time.monotonic()
        end = since + 20
        while time.monotonic() < end:
            lag = [(g["head_lsn"], g["fold_lsn"]) for g in self.groups()]
            if all(head == fold for head, fold in lag):
                return
            if lag != seen:
                seen, since = lag, time.monotonic()
            elif time.monotonic() - since > 0.5:
                return
            time.sleep(0.1)

    def database_uri(self):
        """mkfs and FUSE need 512-byte requests."""
        with contextlib.suppress(Failed):
            self.ctl("volume", "delete", "pg/fs", "--purge")
        self.ctl("volume", "create", "pg/fs", "--size", str(self.bytes), "--block-size", "512")
        return self.uri().replace("pg/db", "pg/fs")


class Single(Twinshore):
    name = "single"

    def start(self):
        self.site = Alone(self.build, self.dir, self.path("store"), memory="512MiB",
                          extra=f"journal: {JOURNAL_PERCENT}%\n")
        self.site.format(str(self.bytes * STORE_FACTOR))
        self.site.start()
        self.site.create(str(self.bytes))

    def uri(self):
        return self.site.uri()

    def ctl(self, *args):
        self.site.ctl(*args)

    def grow(self, size):
        self.ctl("store", "grow", "--size", str(size), "--timeout", "60s")

    def pids(self):
        return [self.site.proc.pid]

    def groups(self):
        return [g for g in (self.site.status() or {}).get("groups", []) if g["name"] == "pg"]

    def journal_bytes(self):
        return self.site.status()["store"]["journal_size"]

    def stop(self):
        if getattr(self, "site", None) is not None:
            self.site.end()


class Sync(Twinshore):
    """East serves, west must have every write on its disk, a witness looks on; loopback TCP."""
    name = "sync"
    tls, io = False, None
    link: dict[str, int] | None = None
    cluster_options: dict[str, object] = {}
    memory, journal_percent, store_factor = "512MiB", JOURNAL_PERCENT, STORE_FACTOR
    openssl = ""  # a directory with other libraries than the system's

    def libraries(self):
        """A context in which programs start with those."""
        return mock.patch.dict(os.environ, {"LD_LIBRARY_PATH": self.openssl} if self.openssl else {})

    def start(self):
        self.cluster = Cluster(self.build, size=str(self.bytes * self.store_factor), memory=self.memory,
                               base=self.dir, tls=self.tls, journal=f"{self.journal_percent}%", stores=1, io=self.io,
                               link=self.link, **self.cluster_options)
        with self.libraries():
            self.cluster.__enter__()
        self.cluster.create(size=str(self.bytes))

    def uri(self):
        return self.cluster.uri("east")

    @contextlib.contextmanager
    def as_writer(self):
        with subprocess.Popen(["qemu-io", "-f", "raw", self.uri()], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                              text=True) as writer:
            assert writer.stdin is not None and writer.stdout is not None
            print("write 0 4k", file=writer.stdin, flush=True)
            writer.stdout.readline()
            yield
            writer.communicate()

    def ctl(self, *args):
        self.cluster.ctl("east", *args)

    def grow(self, size):
        for site in SITES:
            self.cluster.ctl(site, "store", "grow", "--size", str(size), "--timeout", "1h", timeout=3600)

    def pids(self):
        return [p.pid for p in self.cluster.procs.values()]

    def groups(self):
        return [g for g in (self.cluster.group(s) for s in SITES) if g]

    def journal_bytes(self):
        return self.cluster.status("east")["store"]["journal_size"]

    def stop(self):
        if getattr(self, "cluster", None) is not None:
            self.cluster.__exit__(None, None, None)


class SyncTls(Sync):
    """The same with TLS between the sites."""
    name = "sync-tls"
    tls = True


class SyncLibaio(SyncTls):
    """The same where io_uring is disabled."""
    name = "sync-libaio"
    io = dict.fromkeys(SITES, "libaio")


class AttachTls(SyncTls):
    """The path of pods and VMs to a remote primary: the same through the attach helper, which also uses TLS."""
    name = "attach-tls"
    west = None  # its address, if not its Unix socket

    def options(self):
        usage = self.cluster.sh([self.cluster.bin("twinshore"), "help", "attach"])
        return ["--no-local-path"] if "--no-local-path" in usage else []

    def start(self):
        super().start()
        self.attachment = self.cluster.cleanup.enter_context(contextlib.ExitStack())
        self.export = None

    def as_writer(self):
        return contextlib.nullcontext()

    def attach(self, export):
        if export != self.export:
            self.attachment.close()
            helper = attached(self.cluster, export, self.options(), self.west)
            with self.libraries():
                self.helper, self.helper_uri = self.attachment.enter_context(helper)
            self.export = export
        return self.helper_uri

    def uri(self):
        return self.attach("pg/db")

    def database_uri(self):
        self.attach("pg/db")
        with contextlib.suppress(Failed):  # a stopped helper remembers the volume of the previous turn
            c = self.cluster
            c.sh([c.bin("twinshore"), "detach", "pg/fs", "--state", c.path("client", "state")])
        super().database_uri()
        return self.attach("pg/fs")

    def pids(self):
        self.attach("pg/db")
        return super().pids() + [self.helper.pid]


class AttachLocal(AttachTls):
    """Their path to a primary on their own machine."""
    name = "attach-local"

    def options(self):
        return []


class AttachDirect(AttachTls):
    """The same with the helper out of the data path."""
    name = "attach-direct"

    def options(self):
        return ["--direct"]


class AttachFollowed(AttachLocal):
    """A client that starts on the secondary's machine, once the primary has followed it.  Needs root."""
    name = "attach-followed"
    cluster_options = {"netns": True, "member_config": {"west": {"nbd.listen": ["0.0.0.0:10809"],
                                                                 "nbd.client_certs": "required"}}}

    def start(self):
        super().start()
        c = self.cluster
        self.west = c.address("west", 0).partition(":")[0]
        c.make_cert("west", self.west, "--force")
        c.restart("west")
        c.in_sync()
        self.ctl("switchover", "pg", "--to", "west")
        self.attach("pg/db")
        c.ctl("west", "group", "set", "pg", "--locality", "client")
        wait_for("the primary follows its client", 180, lambda: c.primary() == "east")
        c.in_sync()


ALL = [Raw, QemuNbd, Nbdkit, QemuPair, Floor, Single, Sync, SyncTls, AttachTls]
BY_NAME = ALL + [NbdkitMemory, SyncLibaio, AttachLocal, AttachDirect, AttachFollowed]  # the rest on request
