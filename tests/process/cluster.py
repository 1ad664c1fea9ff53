# SPDX-License-Identifier: Apache-2.0
"""Two sites and a witness as real processes, for tests: start, break, mend, ask.  A third site, south,
by wish: "distant" is listed async-only and no member of the quorum, "member" is one in the witness's
place, "pair" has east and south only, without a quorum.

Everything lives in one folder made by tempfile; the processes are ended by their ids. With
netns=True each process gets a network namespace of its own, joined by a bridge in a fourth, so that
a site can be cut off; NBD and admin are unix sockets, which namespaces do not touch.  timers is a preset,
and behind a comma what is different from it: "default, peer_drop: 5s, lease: 6s".
"""
import contextlib
import ctypes
import functools
import glob
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request

SITES = ("east", "west")
MEMBERS = ("east", "west", "witness")
# Who is dropped again and again is kept out for longer each time: seconds that say nothing of what is tested.
BACK_SOON = "default, hold_down: 100ms"
# Stores whose journal keeps what is written in 12 s for a site that is away, so that it comes back by the tail.
BACK_BY_TAIL = "512MiB"


PORTS = 32  # of one program
PORTS_BEGIN, PORTS_END = 20000, 32480  # below those that outgoing connections get (from 32768 on)
PR_SET_PDEATHSIG = 1
CLONE_NEWNET = 0x40000000


class Failed(Exception):
    pass


class NotFound(Failed):
    """A command named an object that the site does not have."""


def die_with_parent():
    """In the child, before exec: however this program ends, nothing of it is left running."""
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL)


def end_in_order(signum, _frame):
    """SIGTERM (a test's time is over) ends the program by its finally clauses."""
    sys.exit(128 + signum)


def wait_for(what, seconds, check, eager=False):
    """Poll check() until it is true; its last value. The deadline is far beyond what is usual.

    Objects reach other sites asynchronously, and a site answers before it lists all of them.  A check that
    looks into something absent therefore counts as false, and is reported if it still does so at the deadline.
    """
    begun = time.monotonic()
    end = begun + seconds
    while True:
        try:
            value, cause = check(), ""
        except (NotFound, LookupError, StopIteration) as e:
            value, cause = None, f": {e!r}"
        except (TypeError, AttributeError) as e:
            if "NoneType" not in str(e):
                raise
            value, cause = None, f": {e!r}"
        if value:
            return value
        if time.monotonic() > end:
            raise Failed(f"waited {seconds} s for: {what}{cause}")
        # Most checks start a process, so long waits poll less often.
        time.sleep(0.02 if eager or os.environ.get("TS_TIMING") else min(0.03 + (time.monotonic() - begun) / 3, 0.25))


def serves(group):
    """A new primary is suspended, and refuses clients, until the start of its epoch is durable."""
    return bool(group) and group["role"] == "primary" and group["state"] not in ("suspended", "blocked")


def watermark_files(directory):
    """The files in /dev/shm that belong to the stores below a directory."""
    return glob.glob(glob.escape("/dev/shm/twinshore" + os.path.realpath(directory).replace("/", "-")) + "-*")


def is_free(port):
    with socket.socket() as s:
        s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            s.bind(("127.0.0.1", port))
            return True
        except OSError:
            return False


@functools.lru_cache(maxsize=None)
def own_ports():
    """The first of PORTS that are this program's alone until it ends, and what keeps them: others may run beside it."""
    count = (PORTS_END - PORTS_BEGIN) // PORTS
    for i in range(os.getpid(), os.getpid() + count):
        first, lock = PORTS_BEGIN + i % count * PORTS, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        try:
            lock.bind(f"\0twinshore-test-ports-{first}")
            if all(is_free(first + k) for k in range(PORTS)):
                return first, lock
        except OSError:
            pass
        lock.close()
    raise Failed(f"no {PORTS} ports in a row are free between {PORTS_BEGIN} and {PORTS_END}")


@contextlib.contextmanager
def inside(ns):
    """Sockets made by this thread belong to that network namespace; None: to the present one."""
    if ns is None:
        yield
        return
    libc = ctypes.CDLL(None, use_errno=True)
    with open("/proc/thread-self/ns/net", "rb") as home, open(f"/run/netns/{ns}", "rb") as there:
        if libc.setns(there.fileno(), CLONE_NEWNET) != 0:
            raise Failed(f"setns {ns}: {os.strerror(ctypes.get_errno())}")
        try:
            yield
        finally:
            libc.setns(home.fileno(), CLONE_NEWNET)


class Cluster:
    def __init__(self, build, size="256MiB", netns=False, timers="default", memory="128MiB", base=None,
                 log_level="info", south=None, tls=False, sizes=None, journal=None,
                 nbd_tcp=False, io=None, before_exec=None, segment=None, admin_tcp=False, stores=None):
        self.build = build
        self.sizes = sizes or {}  # of stores that are not of the common size
        self.segment = ["--segment", segment] if segment else []
        self.south = south
        self.sites = {None: SITES, "pair": ("east", "south")}.get(south, SITES + ("south",))
        self.members = {"member": ("east", "west", "south"), "pair": ()}.get(south, MEMBERS)
        self.all = self.members + (() if south in (None, "member") else self.sites if south == "pair" else ("south",))
        # The file names under `stores:`, by site. TS_SHARDED=1 runs any test with a small extra store at each site.
        self.sharded = stores is None and bool(os.environ.get("TS_SHARDED"))
        self.stores = stores or {site: ["spare", "store"] for site in SITES + ("south",) if self.sharded}
        self.dir = tempfile.mkdtemp(prefix="ts-", dir=base)
        self.netns = netns
        self.size, self.timers, self.memory, self.log_level, self.journal = size, timers, memory, log_level, journal
        self.procs = {}
        self.tag = os.path.basename(self.dir)[3:]
        self.port = own_ports()[0]
        self.links = []
        # Links between the processes are sealed, by certificates of `twinshore pki`; "both": or in clear.
        self.tls = tls
        self.io = io or {}  # the key of that name, by site
        self.before_exec = before_exec or {}  # by member: runs in the child
        self.nbd_tcp = nbd_tcp  # serve NBD over TCP, too, in clear
        self.admin_tcp = admin_tcp  # serve the admin API over TCP; requires tls
        self.keep = False  # True: the processes outlive this one
        signal.signal(signal.SIGTERM, end_in_order)

    # --- set-up ---
    def __enter__(self):
        try:
            if self.netns:
                self._make_netns()
            if self.tls:
                self.make_certs()
            for site in self.sites:
                for path in self.store_paths(site):
                    self.format_store(path, self.sizes.get(site, self.size))
            for m in self.all:
                self._write_config(m)
                self.start(m)
            for site in self.sites:
                self.wait_admin(site)
            return self
        except BaseException as e:
            self.__exit__(type(e), e, None)
            raise

    def __exit__(self, kind, value, trace):
        for m in list(self.procs):
            self.kill(m)
        for name in watermark_files(self.dir):
            os.unlink(name)
        for ns in self.links:
            subprocess.run(["ip", "netns", "del", ns], stderr=subprocess.DEVNULL, check=False)
        if kind is None:
            shutil.rmtree(self.dir, ignore_errors=True)
        else:
            print(f"logs are kept in {self.dir}")
            self.tell_logs()
            for site in self.sites:
                for path in self.store_paths(site):
                    with contextlib.suppress(OSError):
                        os.unlink(path)

    def tell_logs(self):
        """The last warnings and errors of each: all that is left when the machine is gone."""
        for m in self.all:
            with open(self.path(m, "log"), encoding="utf-8", errors="replace") as f:
                told = [line.strip() for line in f if re.search(r"\b(warn|error|assert)", line, re.I)]
            for line in told[-4:]:
                print(f"FAILED at {m}: {line[:300]}")

    def bin(self, name):
        for folder in ("engine/node", "tools/ctl", "tools"):
            path = os.path.join(self.build, folder, name)
            if os.path.exists(path):
                return path
        raise Failed(f"{name} is not in {self.build}")

    def path(self, member, name):
        folder = os.path.join(self.dir, member)
        os.makedirs(folder, exist_ok=True)
        return os.path.join(folder, name)

    def address(self, member, kind):
        i = self.all.index(member)
        if self.netns:
            return f"10.99.0.{i + 1}:{7780 + kind}"
        return f"127.0.0.1:{self.port + 2 * i + kind}"

    def metrics_port(self, member):
        return self.port + 10 + self.all.index(member)

    def nbd_port(self, member):
        """Where it serves NBD over TCP; only with tls or nbd_tcp."""
        return self.port + 20 + self.all.index(member)

    def admin_address(self, site):
        return f"127.0.0.1:{self.port + 16 + self.all.index(site)}"

    def make_admin_cert(self, name, role):
        """The paths of the CA, the certificate and the key."""
        self.sh([self.bin("twinshore"), "pki", "admin", self.path("pki", ""), name, "--role", role])
        return [self.path("pki", file) for file in ("ca.pem", name + ".pem", name + ".key")]

    def make_certs(self):
        self.sh([self.bin("twinshore"), "pki", "init", self.path("pki", "")])
        for m in self.all:
            self.make_cert(m)

    def reconfigure(self, m, tls):
        """A clean restart with another section tls."""
        self.tls = tls
        self._write_config(m)
        self.stop(m)
        self.start(m)

    def make_cert(self, m, *options):
        self.sh([self.bin("twinshore"), "pki", "site", self.path("pki", ""), m, "127.0.0.1", "localhost", *options])

    def store_paths(self, site):
        return [self.path(site, name) for name in self.stores.get(site, ["store"])]

    def format_store(self, path, size):
        size = "64MiB" if path.endswith("spare") else size
        self.sh([self.bin("twinshore"), "store", "format", path, "--size", size, *self.segment,
                 *os.environ.get("TS_FORMAT_OPTIONS", "").split()])

    def _store_keys(self, site):
        if site not in self.stores:
            return f"store: {self.path(site, 'store')}"
        return f"stores: {self.store_paths(site)}" + (f"\nsite_files: {self.path(site, 'store')}" if self.sharded else "")

    def _write_config(self, m):
        members = "\n".join(f"    - {{name: {n}, address: {self.address(n, 1)}}}" for n in self.members)
        quorum = f"quorum:\n  state: {self.path(m, 'quorum')}\n  listen: {self.address(m, 1)}\n  members:\n{members}\n"
        if m == "witness":
            text = f"name: witness\nstate: {self.path(m, 'quorum')}\n" + quorum.replace(
                f"  state: {self.path(m, 'quorum')}\n", "")
        else:
            distant = self.south in ("distant", "pair")
            sites = "\n".join(f"  - {{name: {n}, address: {self.address(n, 0)}"
                              f"{', async: true' if distant and n == 'south' else ''}}}" for n in self.sites)
            nbd = f", \"tcp:127.0.0.1:{self.nbd_port(m)}\"]" if self.tls or self.nbd_tcp else "]"
            nbd += "\n  tls: required" if self.tls else ""
            if self.south == "pair" or (distant and m == "south"):
                quorum = ""
            text = (f"site: {m}\n{self._store_keys(m)}\nadmin: {self.path(m, 'admin')}\n"
                    f"nbd:\n  listen: [\"unix:{self.path(m, 'nbd')}\"{nbd}\n"
                    f"replication:\n  listen: {self.address(m, 0)}\nsites:\n{sites}\n{quorum}"
                    f"memory: {self.memory}\n")
            if self.admin_tcp:
                text += f"admin_listen: {self.admin_address(m)}\n"
            if m in self.io:
                text += f"io: {self.io[m]}\n"
            if self.journal:
                text += f"journal: {self.journal}\n"
            text += f"metrics: {{listen: \"127.0.0.1:{self.metrics_port(m)}\"}}\n"
        text += f"timers: {{preset: {self.timers}}}\nlog: {{level: {self.log_level}}}\n"
        if self.tls:
            text += f"tls: {{ca: {self.path('pki', 'ca.pem')}, cert: {self.path('pki', m + '.pem')}, key: {self.path('pki', m + '.key')}}}\n"
        if self.tls == "both" or (self.netns and not self.tls):
            text += "insecure: true\n"
        with open(self.path(m, "config"), "w", encoding="utf-8") as f:
            f.write(text)

    def _make_netns(self):
        hub = f"tsh{self.tag}"
        self.sh(["ip", "netns", "add", hub])
        self.links.append(hub)
        self.sh(["ip", "-n", hub, "link", "add", "br0", "type", "bridge"])
        self.sh(["ip", "-n", hub, "link", "set", "br0", "up"])
        for i, m in enumerate(self.all):
            ns = self.ns(m)
            self.sh(["ip", "netns", "add", ns])
            self.links.append(ns)
            self.sh(["ip", "-n", hub, "link", "add", f"p{i}", "type", "veth", "peer", "name", "eth0", "netns", ns])
            self.sh(["ip", "-n", hub, "link", "set", f"p{i}", "master", "br0", "up"])
            self.sh(["ip", "-n", ns, "addr", "add", f"10.99.0.{i + 1}/24", "dev", "eth0"])
            self.sh(["ip", "-n", ns, "link", "set", "eth0", "up"])
            self.sh(["ip", "-n", ns, "link", "set", "lo", "up"])

    def ns(self, m):
        return f"ts{self.all.index(m)}{self.tag}"

    # --- processes ---
    def start(self, m):
        program = "twinshore-witness" if m in ("witness", "arbiter") else "twinshored"
        args = [self.bin(program), "--config", self.path(m, "config")]
        if self.netns:
            args = ["ip", "netns", "exec", self.ns(m)] + args
        log = open(self.path(m, "log"), "ab")

        def prepare():
            if not self.keep:
                die_with_parent()
            self.before_exec.get(m, lambda: None)()
        self.procs[m] = subprocess.Popen(args, stderr=log, stdout=log, stdin=subprocess.DEVNULL, preexec_fn=prepare)
        log.close()

    def kill(self, m, sig=signal.SIGKILL):
        p = self.procs.pop(m, None)
        if p is None:
            return None
        p.send_signal(signal.SIGCONT)
        p.send_signal(sig)
        return p.wait(30)

    def stop(self, m):
        """A clean stop; its exit code must be 0."""
        rc = self.kill(m, signal.SIGTERM)
        if rc != 0:
            raise Failed(f"{m} ended with {rc} after SIGTERM: see {self.path(m, 'log')}")

    def reboot(self, m):
        """Kill the member, and remove what its machine would lose. The caller starts it again."""
        self.kill(m)
        for name in watermark_files(self.path(m, "")):
            os.unlink(name)

    def freeze(self, m):
        self.procs[m].send_signal(signal.SIGSTOP)

    def thaw(self, m):
        self.procs[m].send_signal(signal.SIGCONT)

    def cut(self, m):
        self.sh(["ip", "-n", f"tsh{self.tag}", "link", "set", f"p{self.all.index(m)}", "down"])

    def mend(self, m):
        self.sh(["ip", "-n", f"tsh{self.tag}", "link", "set", f"p{self.all.index(m)}", "up"])

    def cut_link(self, cut=True, between=SITES):
        """Of two members; both still reach the third."""
        for m in between:
            self.sh(["ip", "-n", f"tsh{self.tag}", "link", "set", f"p{self.all.index(m)}", "type", "bridge_slave", "isolated",
                     "on" if cut else "off"])

    # --- questions ---
    @staticmethod
    def sh(args, **kw):
        r = subprocess.run(args, capture_output=True, text=True, check=False, **kw)
        if r.returncode != 0:
            kind = NotFound if '"code": "not_found"' in r.stdout else Failed
            raise kind(f"{' '.join(args)}: exit {r.returncode}: {r.stderr.strip()} {r.stdout.strip()}")
        return r.stdout

    def ctl(self, site, *args, timeout=40):
        return json.loads(self.sh([self.bin("twinshore"), "--admin", self.path(site, "admin"), "--json", *args],
                                  timeout=timeout) or "null")

    def ctl_offline(self, site):
        """The digest roots of a stopped site's store."""
        out = self.sh([self.bin("twinshore"), "--json", "store", "check", self.path(site, "store"), "--digest"], timeout=300)
        return json.loads(out).get("digests")

    def status(self, site):
        try:
            return self.ctl(site, "--timeout", "2s", "status", timeout=10)
        except (Failed, ValueError, subprocess.TimeoutExpired):
            return None

    def group(self, site, name="pg"):
        s = self.status(site)
        for g in (s or {}).get("groups", []):
            if g["name"] == name:
                return g
        return None

    def wait_admin(self, site, seconds=60):
        return wait_for(f"{site} answers", seconds, lambda: self.status(site))

    def wait_state(self, site, state, seconds=60, role=None):
        def check():
            g = self.group(site)
            return g if g and g["state"] == state and (role is None or g["role"] == role) else None
        return wait_for(f"{site} is {role or ''} {state}", seconds, check)

    def wait_serving(self, site, group="pg", seconds=30):
        return wait_for(f"{site} serves {group}", seconds,
                        lambda: (lambda g: g if serves(g) else None)(self.group(site, group)))

    def snapshots(self, site, group="pg"):
        """Those that this site has, by name."""
        return {s["name"]: s for s in self.ctl(site, "snapshot", "list", group)["snapshots"]}

    def branches(self, site):
        return [name for name, s in self.snapshots(site).items() if "branch" in s["flags"]]

    def sent(self, site):
        """Bytes that replication has sent since this process began: {"record": n, "base": n, "compare": n, "ship": n}.

        An earlier build knows fewer kinds: it has sent nothing of the others.
        """
        found = re.findall(r'^twinshore_repl_bytes_total\{kind="(\w+)"\} (\d+)$', self.metrics(site), re.M)
        sent = {"ship": 0, **{kind: int(n) for kind, n in found}}
        if set(sent) != {"record", "base", "compare", "ship"}:
            raise Failed(f"{site} tells not what replication has sent: {sent}")
        return sent

    def metric(self, site, name):
        """A metric without labels."""
        found = re.search(rf"^{name} (\S+)$", self.metrics(site), re.M)
        if not found:
            raise Failed(f"{site} has no metric {name}")
        return float(found.group(1))

    def metrics(self, site):
        with inside(self.ns(site) if self.netns else None):
            with urllib.request.urlopen(f"http://127.0.0.1:{self.metrics_port(site)}/metrics", timeout=10) as r:
                return r.read().decode()

    def primary(self):
        """Who says so; of two the one in the later epoch: the other one stood still, and has not heard of it yet."""
        said = {site: self.group(site) for site in SITES if site in self.procs}
        epochs = {site: g["epoch"] for site, g in said.items() if g and g["role"] == "primary"}
        return max(epochs, key=epochs.get, default=None)

    def uri(self, site, volume="pg/db"):
        return f"nbd+unix:///{volume}?socket={self.path(site, 'nbd')}"

    def create(self, size="256MiB", primary="east"):
        other = "west" if primary == "east" else "east"
        wait_for("a group can be created", 60, lambda: self._try_create(primary, other))
        self.ctl(primary, "volume", "create", "pg/db", "--size", size)
        return self.wait_state(primary, "in-sync", role="primary")

    def _try_create(self, primary, other):
        try:
            self.ctl(primary, "group", "create", "pg", "--sync", other)
            return True
        except Failed:
            return False
