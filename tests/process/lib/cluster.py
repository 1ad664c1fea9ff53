# SPDX-License-Identifier: Apache-2.0
"""The cluster fixture: sites and their quorum as real processes, described by the arguments of Cluster.

Tests get it from the `cluster` fixture of pytest, and scripts use `with Cluster(build, ...) as c`. All files are in one
temporary directory, whose logs are kept after a failure. An exit of a daemon that the test did not cause is a failure
(daemons.py). NBD and admin clients use Unix sockets, which faults of the links do not affect.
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

from cluster_config import member_keys, to_yaml
from daemons import Daemon, DaemonFailed, check_crashes, die_with_parent, stop_sample, take_problems
from frozen import thaw
from releases import ROOT, program_folders, release_build
from starvation import stretch, timer_keys

BUILD = os.path.abspath(os.environ.get("TS_BUILD") or ROOT / "build/gcc")
SITES = ("east", "west")
MEMBERS = ("east", "west", "witness")
# Shorthands for clusters with a site named south: sites, voters, and sites that are only asynchronous.
SOUTH = {"distant": (SITES + ("south",), MEMBERS, ("south",)), "member": (SITES + ("south",), SITES + ("south",), ()),
         "pair": (("east", "south"), None, ("south",))}
# Who is dropped again and again is kept out for longer each time: seconds that say nothing of what is tested.
BACK_SOON = "default, hold_down: 100ms"
# Stores whose journal keeps what is written in 12 s for a site that is away, so that it comes back by the tail.
BACK_BY_TAIL = "512MiB"


PORTS = 32  # of one program
PORTS_BEGIN, PORTS_END = 20000, 32480  # below those that outgoing connections get (from 32768 on)
STORE_BYTES_MIN = 64 << 20
CLONE_NEWNET = 0x40000000


class Failed(Exception):
    pass


class NotFound(Failed):
    """A command named an object that the site does not have."""


def expect(fact, ok, detail=""):
    if not ok:
        raise Failed(f"not so: {fact}: {detail}")


def unwind_on_sigterm():
    """Make SIGTERM end the program through its finally clauses, unless it has a handler."""
    if signal.getsignal(signal.SIGTERM) == signal.SIG_DFL:
        with contextlib.suppress(ValueError):  # not in the main thread
            signal.signal(signal.SIGTERM, lambda signum, _frame: sys.exit(128 + signum))


def wait_for(what, seconds, check, eager=False):
    """Poll check() until it is true; its last value. An exception is a failure."""
    begun, seconds = time.monotonic(), stretch(seconds)
    end = begun + seconds
    while True:
        if value := check():
            return value
        check_crashes()
        if time.monotonic() > end:
            raise Failed(f"waited {seconds} s for: {what}")
        # Most checks start a process, so long waits poll less often.
        time.sleep(0.02 if eager or os.environ.get("TS_TIMING") else min(0.03 + (time.monotonic() - begun) / 3, 0.25))


def serves(group):
    """Whether the site is the primary, and completes I/O."""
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


def reserve_ports():
    """The first of PORTS consecutive ports, and a socket that reserves them until it is closed."""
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


own_ports = functools.lru_cache(maxsize=None)(reserve_ports)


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


class Line:
    """One wan_relay; it ends with this object's process."""

    def __init__(self, program, options, places, log):
        self.p = subprocess.Popen([program, "relay", *options.split(), *places], stdin=subprocess.PIPE,
                                  stdout=subprocess.PIPE, stderr=log, text=True, preexec_fn=die_with_parent)
        if not self.p.stdout.readline():
            raise Failed(f"wan_relay does not start with the options '{options}'")

    def say(self, words):
        """Options, `hold`, `go`, `stats`; what it answers."""
        self.p.stdin.write(words + "\n")
        self.p.stdin.flush()
        return json.loads(self.p.stdout.readline())

    def end(self):
        self.p.stdin.close()
        self.p.wait(10)


def find_bin(build, name):
    for folder in (*program_folders(name), "tools", "tests/process", "usr/bin", "usr/sbin"):
        path = os.path.join(build, folder, name)
        if os.path.exists(path):
            return path
    raise Failed(f"{name} is not in {build}")


def size_bytes(size):
    number, unit = re.fullmatch(r"(\d+)([KMGT]?)(?:i?B)?", str(size)).groups()
    return int(number) << 10 * " KMGT".index(unit or " ")


class Cluster:
    """By default, the sites east and west with a witness, TLS and two stores per site.

    sites, zones    the names of the sites; {site: zone}
    quorum          "witness" (added to an even number of sites), "etcd", None, or the names of the voters
    distant         the sites that hold only asynchronous replicas; `south` selects a shape from SOUTH instead
    joining         the sites that are configured with `join: true`
    stores          1; 2 for the file "store" and a slightly smaller "spare"; or {site: [file name, ...]}
    size, sizes     the size of a store; {site: size}
    tls             True, False, or "both" to accept plain links too
    versions        {member: commit or build directory}; see upgrade()
    image           the name of an image in tests/images, whose files the members start with; see frozen.py
    stopped         the members that the test starts itself
    timers          a preset and its exceptions, such as "default, peer_drop: 5s, lease: 6s"
    config          dotted keys for every site, such as {"scrub.bandwidth": "4MiB/s"}; None removes a key
    member_config   {member: dotted keys}
    crc32c          the sites that start from now on keep their groups on CRC32C, as releases up to 0.4.0 did
    netns           gives each member a network namespace, for cut(), mend(), cut_link() and set_rate()
    rate            limits what each site sends and receives with tbf: "100mbit" or {site: rate}; implies netns
    link            passes replication through wan_relay: {"delay_us": 500, "jitter_us": 0, "loss": 0.1, "rate": bytes
                    per second}. `c.link.say("hold")` stalls it, "go" resumes it and "--delay-us 9" changes it.
    nbd_tcp         serves NBD over TCP without TLS; `admin_tcp` serves the admin API over TLS
    base            the parent of the temporary directory
    """

    def __init__(self, build=BUILD, size="256MiB", *, sites=SITES, zones=None, quorum="witness", distant=(), south=None,
                 joining=(), stores=2, sizes=None, tls=True, versions=None, timers="default", config=None,
                 member_config=None, netns=False, rate=None, link=None, nbd_tcp=False, admin_tcp=False, base=None,
                 memory="128MiB", log_level="info", journal=None, io=None, before_exec=None, segment=None, image=None,
                 stopped=(), crc32c=False, sparse=False):
        if stores not in (None, 1, 2) and not isinstance(stores, dict):
            raise ValueError(f"stores is {stores!r}; expected 1, 2 or file names by site")
        if isinstance(quorum, str) and quorum not in ("witness", "etcd"):
            raise ValueError(f"quorum is {quorum!r}; expected 'witness', 'etcd', None or a list of voters")
        self.build = str(build)
        self.builds = {m: str(v) if os.path.isdir(v) else release_build(v) for m, v in (versions or {}).items()}
        self.sharded, self.sparse = stores == 2, sparse
        self.stores = stores if isinstance(stores, dict) else {}
        self.south, self.zones, self.joining = south, zones or {}, joining
        self.size, self.sizes, self.segment = size, sizes or {}, ["--segment", segment] if segment else []
        self.set_shape(*SOUTH[south] if south else (sites, quorum, distant))
        self.timers, self.memory, self.log_level, self.journal = timers, memory, log_level, journal
        self.patient_timers = timer_keys()
        self.config, self.member_config = dict(config or {}), dict(member_config or {})
        self.tls, self.nbd_tcp, self.admin_tcp = tls, nbd_tcp, admin_tcp
        self.rates = dict.fromkeys(self.sites, rate) if isinstance(rate, str) else rate or {}
        self.netns, self.link_options = netns or bool(rate), link
        self.io = io or {}  # the key of that name, by site
        self.before_exec = before_exec or {}  # by member: runs in the child
        self.image, self.facts, self.stopped = image, {}, stopped
        self.crc32c = crc32c
        self.keep = False  # True: the processes outlive this one
        self.dir = tempfile.mkdtemp(prefix="ts-", dir=base)
        self.tag = os.path.basename(self.dir)[3:]
        self.procs, self.links, self.etcd, self.link = {}, [], None, None
        self.cleanup = contextlib.ExitStack()
        self.ports, self._free_ports = {}, []
        self.port = self._reserve_ports()  # PORTS ports for the test's own servers
        unwind_on_sigterm()

    # --- set-up ---
    def set_shape(self, sites, quorum, distant=()):
        self.sites, self.distant, self.uses_etcd = tuple(sites), distant, quorum == "etcd"
        if quorum == "witness":
            near = tuple(site for site in sites if site not in (*distant, *self.joining))[:5]
            quorum = None if len(near) < 2 else near if len(near) % 2 else near + ("witness",)
        self.members = () if quorum in (None, "etcd") else tuple(quorum)
        self.all = tuple(dict.fromkeys(self.members + self.sites))
        for site in sites if self.sharded else ():
            # The first group goes to the larger store, or to the first of two equal ones.
            larger = size_bytes(self.sizes.get(site, self.size)) > STORE_BYTES_MIN
            self.stores.setdefault(site, ["spare", "store"] if larger else ["store", "spare"])

    def __enter__(self):
        try:
            if self.netns:
                self._make_netns()
            for site, rate in self.rates.items():
                self.set_rate(site, rate)
            if self.tls:
                self.make_certs()
            if self.uses_etcd:
                self.start_etcd()
            if self.link_options is not None:
                self._start_link()
            if self.image:
                self.facts = thaw(self.image, self)
            for site in () if self.image else self.sites:
                self.format_stores(site)
            for m in self.all:
                if not (self.image and os.path.exists(self.path(m, "config"))):
                    self.write_config(m)
                if m not in self.stopped:
                    self.start(m)
            for site in set(self.sites) - {*self.joining, *self.stopped}:
                self.wait_admin(site)
            return self
        except BaseException as e:
            self.__exit__(type(e), e, None)
            raise

    def __exit__(self, kind, value, trace):
        if kind is None:
            stop_sample({m: p for m, p in self.procs.items() if m not in self.builds})
        for m in list(self.procs):
            self.kill(m)
        self.cleanup.close()
        for name in watermark_files(self.dir):
            os.unlink(name)
        for ns in self.links:
            subprocess.run(["ip", "netns", "del", ns], stderr=subprocess.DEVNULL, check=False)
        problems = take_problems(self.dir)
        if kind is None and not problems:
            shutil.rmtree(self.dir, ignore_errors=True)
            return
        print(f"logs are kept in {self.dir}")
        self.tell_logs()
        for site in self.sites:
            for path in self.store_paths(site):
                with contextlib.suppress(OSError):
                    os.unlink(path)
        if problems and kind is not KeyboardInterrupt:
            raise DaemonFailed(problems)

    def start_etcd(self, pki=None):
        from etcd import Etcd  # which imports this module
        if self.netns:
            raise Failed("cannot start etcd: sites in network namespaces would not reach it")
        self.etcd = Etcd(self.path("etcd", ""), self._reserve_ports(), pki)
        self.cleanup.callback(self.etcd.stop)

    def _start_link(self):
        options = " ".join(f"--{key.replace('_', '-')} {value}" for key, value in self.link_options.items())
        prefixes = {site: f"{self.ns(site)}/" if self.netns else "" for site in self.sites}
        places = [f"{ns}{self.advertised_address(site)}={ns}{self.address(site, 0)}" for site, ns in prefixes.items()]
        with open(self.path("relay", "log"), "ab") as log:
            relay = os.path.join(self.build, "tests/process/wan_relay")  # the build of a release has none
            self.link = Line(relay if os.path.exists(relay) else find_bin(BUILD, "wan_relay"), options, places, log)
        self.cleanup.callback(self.link.end)

    def log(self, m):
        with open(self.path(m, "log"), "a+", encoding="utf-8", errors="replace") as f:
            f.seek(0)
            return f.read()

    def tell_logs(self):
        """The last warnings and errors of each: all that is left when the machine is gone."""
        for m in self.all:
            told = re.findall(r"(?im)^.*\b(?:warn|error|assert).*$", Cluster.log(self, m))
            for line in told[-4:]:
                print(f"log of {m}: {line[:300]}")

    def bin(self, name):
        return find_bin(self.build, name)

    def bin_of(self, m, name):
        """The program of the version that a member runs."""
        return find_bin(self.builds[m], name) if m in self.builds else self.bin(name)

    def path(self, member, name):
        folder = os.path.join(self.dir, member)
        os.makedirs(folder, exist_ok=True)
        return os.path.join(folder, name)

    def _reserve_ports(self):
        first, lock = reserve_ports()
        self.cleanup.enter_context(lock)
        return first

    def port_of(self, member, purpose):
        if (member, purpose) not in self.ports:
            if not self._free_ports:
                first = self._reserve_ports()
                self._free_ports = list(range(first, first + PORTS))
            self.ports[member, purpose] = self._free_ports.pop(0)
        return self.ports[member, purpose]

    def address(self, member, kind):
        """Kind 0 is for replication, and 1 for the quorum."""
        if self.netns:
            return f"10.99.0.{self.all.index(member) + 1}:{7780 + kind}"
        return f"127.0.0.1:{self.port_of(member, kind)}"

    def advertised_address(self, site):
        """Where the other sites connect for replication."""
        return self.address(site, 0 if self.link_options is None else 3)

    def metrics_port(self, member):
        return self.port_of(member, "metrics")

    def nbd_port(self, member):
        """Where it serves NBD over TCP; only with tls or nbd_tcp."""
        return self.port_of(member, "nbd")

    def admin_address(self, site):
        return f"127.0.0.1:{self.port_of(site, 'admin')}"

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
        self.write_config(m)
        self.stop(m)
        self.start(m)

    def make_cert(self, m, *options):
        self.sh([self.bin("twinshore"), "pki", "site", self.path("pki", ""), m, "127.0.0.1", "localhost", *options])

    def store_paths(self, site):
        return [self.path(site, name) for name in self.stores.get(site, ["store"])]

    def store_of(self, site, group="pg"):
        """The path of the store that holds a group at a running site."""
        return self.group(site, group).get("store") or self.path(site, "store")

    def format_store(self, path, size):
        options = ["--sparse"] if self.sparse else os.environ.get("TS_FORMAT_OPTIONS", "").split()
        if path.endswith("spare"):
            size, options = f"{max(size_bytes(size) * 7 // 8, STORE_BYTES_MIN) >> 20}MiB", ["--sparse"]
        site = os.path.basename(os.path.dirname(path))
        self.sh([self.bin_of(site, "twinshore"), "store", "format", path, "--size", size, *self.segment,
                 *(() if self.builds.get(site, os.path.abspath(self.build)) != BUILD else options)])

    def format_stores(self, site):
        for path in self.store_paths(site):
            self.format_store(path, self.sizes.get(site, self.size))

    def write_config(self, m, keys=None):
        """Write a member's file. The dotted keys apply until it is written again."""
        with open(self.path(m, "config"), "w", encoding="utf-8") as f:
            f.write(to_yaml({**member_keys(self, m), **(keys or {})}))

    def allow_by_reload(self, site, *entries):
        """Set nbd.allow. Unlike the commands, this leaves the clients that it excludes connected."""
        self.write_config(site, {"nbd.allow": list(entries) or None})
        self.sh([self.bin("twinshored"), "--reload", str(self.procs[site].pid)])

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
        args = [self.bin_of(m, program), "--config", self.path(m, "config")]
        if self.netns:
            args = ["ip", "netns", "exec", self.ns(m)] + args

        def prepare():
            if not self.keep:
                die_with_parent()
            self.before_exec.get(m, lambda: None)()
        env = {**os.environ, "TWINSHORE_TEST_CRC32C": "1"} if self.crc32c else None
        self.procs[m] = Daemon(args, self.path(m, "log"), preexec_fn=prepare, env=env)

    def restart(self, m):
        self.stop(m)
        self.start(m)
        if m in self.sites:
            self.wait_admin(m)

    def upgrade(self, m):
        """Restart a member with the build under test."""
        del self.builds[m]
        self.restart(m)

    def wait_exit(self, m, seconds=60):
        """The status of a member that is expected to exit by itself."""
        status = self.procs[m].wait_exit(seconds)
        del self.procs[m]
        return status

    def kill(self, m, sig=signal.SIGKILL):
        p = self.procs.pop(m, None)
        if p is None:
            return None
        p.send_signal(signal.SIGCONT)
        p.send_signal(sig)
        return p.wait(stretch(30))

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

    def set_rate(self, m, rate, latency="50ms"):
        """Limit both directions of a member's link. Packets that would queue for longer than `latency` are dropped."""
        for ns, device in ((self.ns(m), "eth0"), (f"tsh{self.tag}", f"p{self.all.index(m)}")):
            self.sh(["tc", "-n", ns, "qdisc", "replace", "dev", device, "root", "tbf", "rate", rate, "burst", "128k",
                     "latency", latency])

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
    def sh(args, timeout=None, **kw):
        r = subprocess.run(args, capture_output=True, text=True, check=False, timeout=stretch(timeout), **kw)
        if r.returncode != 0:
            kind = NotFound if '"code": "not_found"' in r.stdout else Failed
            raise kind(f"{' '.join(args)}: exit {r.returncode}: {r.stderr.strip()} {r.stdout.strip()}")
        return r.stdout

    def ctl(self, site, *args, timeout=40):
        return json.loads(self.sh([self.bin("twinshore"), "--admin", self.path(site, "admin"), "--json", *args],
                                  timeout=timeout) or "null")

    def ctl_offline(self, site):
        """The digest roots of a stopped site's store."""
        check = [self.bin("twinshore"), "--json", "store", "check", "--digest"]
        return [digest for path in self.store_paths(site) for digest in json.loads(self.sh([*check, path], timeout=300))["digests"]]

    def status(self, site):
        """None if the site is down or frozen. A running one gets ample time, so that callers can rely on an answer."""
        daemon = self.procs.get(site)
        running = isinstance(daemon, Daemon) and not daemon.frozen
        while True:
            try:
                return self.ctl(site, "--timeout", f"{stretch(20)}s" if running else "2s", "status")
            except (Failed, ValueError, subprocess.TimeoutExpired):
                if not running or daemon.poll() is not None or time.monotonic() > daemon.started + stretch(20):
                    return None
            time.sleep(0.05)  # it does not listen yet

    def group(self, site, name="pg"):
        s = self.status(site)
        for g in (s or {}).get("groups", []):
            if g["name"] == name:
                return g
        return None

    def wait_admin(self, site, seconds=60):
        def answer():
            if isinstance(daemon := self.procs.get(site), Daemon) and daemon.poll() is not None:
                raise Failed(f"{site} exited with status {daemon.returncode}: {Cluster.log(self, site)[-500:]}")
            return self.status(site)
        return wait_for(f"{site} answers", seconds, answer)

    def wait(self, site, condition, group="pg"):
        self.ctl(site, "wait", group, "--for", condition, "--timeout", f"{stretch(90)}s", timeout=120)

    def wait_state(self, site, state, seconds=60, role=None):
        def check():
            g = self.group(site)
            return g if g and g["state"] == state and (role is None or g["role"] == role) else None
        return wait_for(f"{site} is {role or ''} {state}", seconds, check)

    def wait_serving(self, site, group="pg", seconds=30):
        return wait_for(f"{site} serves {group}", seconds,
                        lambda: (lambda g: g if serves(g) else None)(self.group(site, group)))

    def snapshots(self, site, group="pg"):
        """Those that this site has, by name. A replica has none before its first data arrives."""
        try:
            return {s["name"]: s for s in self.ctl(site, "snapshot", "list", group)["snapshots"]}
        except NotFound:
            return {}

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
            with urllib.request.urlopen(f"http://127.0.0.1:{self.metrics_port(site)}/metrics", timeout=stretch(10)) as r:
                return r.read().decode()

    def primary(self):
        """Who says so; of two the one in the later epoch: the other one stood still, and has not heard of it yet."""
        said = {site: self.group(site) for site in SITES if site in self.procs}
        epochs = {site: g["epoch"] for site, g in said.items() if g and g["role"] == "primary"}
        return max(epochs, key=epochs.get, default=None)

    def uri(self, site, volume="pg/db"):
        return f"nbd+unix:///{volume}?socket={self.path(site, 'nbd')}"

    def create(self, size="256MiB", primary="east"):
        """The volume pg/db, in sync between east and west."""
        other = "west" if primary == "east" else "east"
        expect("create() has the sites east and west", {primary, other} <= set(self.sites), self.sites)
        wait_for("a group can be created", 60, lambda: self._try_create(primary, other))
        self.ctl(primary, "volume", "create", "pg/db", "--size", size)
        return self.wait_state(primary, "in-sync", role="primary")

    def _try_create(self, primary, other):
        try:
            self.ctl(primary, "group", "create", "pg", "--sync", other)
            return True
        except Failed:
            return False

    def run(self, site, *args):
        """The exit code and the JSON document of a command."""
        p = subprocess.run([self.bin("twinshore"), "--admin", self.path(site, "admin"), "--json", *args],
                           capture_output=True, text=True, timeout=stretch(90), check=False)
        return p.returncode, json.loads(p.stdout)

    def refuses(self, site, cause, *args):
        rc, doc = self.run(site, *args)
        expect(f"{' '.join(args)} is refused: {cause}", rc != 0 and cause in doc["error"]["message"], doc)

    def await_release(self, site, export="pg/db"):
        """After a plain client has closed. A failure before the end of its claim is recorded would displace it."""
        group, _, name = export.partition("/")
        for attempt in range(200):
            volumes = [v for v in (self.group(site, group) or {}).get("volumes", []) if v["name"] == name]
            if not volumes or not volumes[0].get("writer") or (volumes[0]["clients"] and attempt > 2):
                return
            time.sleep(0.02)

    def io_error(self, site, commands, volume):
        """None if all qemu-io commands succeed, and otherwise its output."""
        args = ["qemu-io", "-f", "raw"] + (["-r"] if "@" in volume else [])
        args += [word for command in commands for word in ("-c", command)]
        p = subprocess.run(args + [self.uri(site, volume)], capture_output=True, text=True,
                           timeout=stretch(120), check=False)
        output = p.stdout + p.stderr
        if p.returncode == 0 and not all(command.startswith("read") for command in commands):
            self.await_release(site, volume)
        return None if p.returncode == 0 and "failed" not in output else output

    def try_io(self, site, *commands, volume="pg/db"):
        return self.io_error(site, commands, volume) is None

    def do_io(self, site, *commands, volume="pg/db"):
        error = self.io_error(site, commands, volume)
        expect(f"I/O on {volume} at {site}", error is None, f"{commands[:4]}: {str(error)[-500:]}")

    def snapshot(self, site, name, group="pg"):
        self.ctl(site, "snapshot", "create", group, "--name", name)

    def create_local(self, size="8MiB"):
        """Group pg with volume db at east only."""
        wait_for("a group can be created", 60, lambda: self.run("east", "group", "create", "pg", "--copies", "off")[0] == 0)
        self.ctl("east", "volume", "create", "pg/db", "--size", size)

    def in_sync(self):
        """The primary, once the pair is in sync."""
        def check():
            site = self.primary()
            g = self.group(site) if site else None
            return site if g and g["state"] == "in-sync" and g["peers"][0]["state"] == "streaming" else None
        return wait_for("the pair is in sync", 60, check)

    def outrun_journal(self, site):
        """Write more than the journal of a 64 MiB store holds, between 4 and 8 MiB of pg/db."""
        self.do_io(site, *["write -P 99 4M 4M"] * 7)

    def checks_clean(self, site):
        for path in self.store_paths(site):
            status, report = self.run(site, "store", "check", path)
            if status != 0:
                print(f"store check of {path} exited with {status}: {report}")
                return False
        return True
