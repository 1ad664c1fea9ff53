# SPDX-License-Identifier: Apache-2.0
"""Containers with systemd on one switch, for services that fail over.  This needs root.

A machine has this one's /usr, but its own /etc and /var, and boots without the usual units.  It has no nbd driver, so
the service uses a socket.  eth0 leads to the storage, and eth1 to the clients.  The switch is also the workstation, and
the client of the service's address.

Two observers do not rely on what Twinshore reports: a thread that reads the kernels' addresses, and the log of the
application, services/counter.py.
"""
import contextlib
import ctypes
import fcntl
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import threading
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from cluster import BUILD, ROOT, Cluster, Failed, expect, find_bin, wait_for
from container_cgroups import own_cgroups, remove_cgroup
from daemons import Daemon, die_with_parent

HERE = Path(__file__).resolve().parents[1] / "services"
HOSTS = {"east": 1, "west": 2, "witness": 3, "south": 4}
ADDRESS, ADDRESS6, SOCKET, UNIT = "10.79.0.50", "fd79::50", "/run/db.sock", "counter.service"
RUNNER = "twinshore-service@pg:db.service"
OPTIONS = ("--socket", SOCKET, "--address", f"{ADDRESS}/24", "--start", UNIT)
CLONE_NEWNET = 0x40000000
HEALTH_PORT = 8008
CHECK = ("--check", f"test ! -e /etc/sick && {HERE}/ask")
INHERITED = ("TS_CRASH_LOG", "ASAN_OPTIONS", "UBSAN_OPTIONS", "TSAN_OPTIONS")
DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))
LOGGING = "[Service]\nStandardOutput=append:/var/lib/journal\nStandardError=inherit\n"


def address_of(name):
    return f"10.78.0.{HOSTS[name]}"


def processes_in(namespace):
    found = []
    for link in Path("/proc").glob("[0-9]*/ns/net"):
        with contextlib.suppress(OSError):
            found += [int(link.parts[2])] if os.readlink(link) == namespace else []
    return found


class Machine:
    def __init__(self, bed, name):
        self.bed, self.name, self.directory = bed, name, bed.work / "machines" / name
        self.init = self.pid = self.server = None
        self.cgroup = own_cgroups()[0] / f"{bed.work.name}-{name}"
        for folder in "usr", "var/lib/dpkg", "var/log", "root":
            self.path(f"/{folder}").mkdir(parents=True)
        for link in "bin", "sbin", "lib", "lib64":
            self.path(f"/{link}").symlink_to(f"usr/{link}")
        self.path("/var/run").symlink_to("../run")
        self.write("/etc/fstab", "")
        self.write("/etc/machine-id", f"{os.urandom(16).hex()}\n")  # a first boot would enable every unit
        for file in "passwd", "group", "os-release", "ld.so.cache":
            shutil.copy(f"/etc/{file}", self.path("/etc"))
        self.write("/etc/systemd/system.conf", "[Manager]\n" + "".join(
            f"DefaultEnvironment={key}={os.environ[key]}\n" for key in INHERITED if key in os.environ))
        self.write("/etc/systemd/system/service.d/log.conf", LOGGING)
        self.path("/etc/systemd/system/modprobe@.service").symlink_to("/dev/null")
        self.write_unit(UNIT, f"ExecStartPre=test ! -e /etc/refuse-{UNIT}", "ExecStartPre=flock /run/gate true",
                        f"ExecStart={HERE}/counter.py {SOCKET} {bed.work}/writes")
        self.install_runner(bed.twinshore)

    def install_runner(self, program):
        self.twinshore = program
        unit = (ROOT / "tools/deploy/systemd/twinshore-service@.service").read_text()
        self.write("/etc/systemd/system/twinshore-service@.service", unit.replace("@BINDIR@/twinshore", str(program)))

    def path(self, path):
        """Where the test finds a file of the machine."""
        return Path(f"/proc/{self.pid}/root{path}") if self.pid else self.directory / "root" / path[1:]

    def write(self, path, text):
        self.path(path).parent.mkdir(parents=True, exist_ok=True)
        self.path(path).write_text(text)

    def write_unit(self, name, *lines):
        self.write(f"/etc/systemd/system/{name}", "\n".join(("[Service]", *lines, "")))

    def extend_unit(self, name, *lines):
        self.write(f"/etc/systemd/system/{name}.d/test.conf", "\n".join(("[Service]", *lines, "")))
        self.sh("systemctl daemon-reload")

    def _start_container(self):
        def enter():
            die_with_parent()
            (self.cgroup / "cgroup.procs").write_text("0")

        def init():
            expect(f"{self.name} boots", self.init.poll() is None, (self.directory / "console").read_text())
            children = Path(f"/proc/{self.init.pid}/task/{self.init.pid}/children").read_text().split()
            return next((int(pid) for pid in children if os.path.exists(f"/proc/{pid}/root/run/systemd/private")
                         and os.path.exists(f"/proc/{pid}/root/etc/systemd/system/{UNIT}")), None)

        units = Path("/usr/lib/systemd")
        self.cgroup.mkdir()
        with open(self.directory / "console", "w", encoding="utf-8") as console:
            self.init = subprocess.Popen(
                ["unshare", "--mount", "sh", "-ec", 'mount -t tmpfs run /run; exec "$@"', "sh", "systemd-nspawn",
                 "--boot", "--directory", self.path("/"), "--machine", self.name, "--register=no", "--keep-unit",
                 "--private-network", "--resolv-conf=off", "--timezone=off", "--link-journal=no", "--console=read-only",
                 "--kill-signal=SIGKILL", "--bind-ro=/usr", "--bind-ro=/etc/alternatives",
                 *(f"--bind={path}" for path in self.bed.shared),
                 *(f"--tmpfs={path}" for path in [*units.glob("system/*.target.wants"), units / "system-generators"])],
                env={"PATH": os.environ["PATH"], "SYSTEMD_NSPAWN_UNIFIED_HIERARCHY": "1"}, stdin=subprocess.DEVNULL,
                stdout=console, stderr=console, preexec_fn=enter)
        self.pid = wait_for(f"{self.name} boots", 120, init)

    def boot(self):
        self._start_container()
        self.ports = {"lan": f"lan{self.pid}", "front": f"front{self.pid}"}
        host = HOSTS[self.name]
        for index, (bridge, port) in enumerate(self.ports.items()):
            self.bed.on_switch("ip", "link", "add", port, "up", "master", bridge, "type", "veth", "peer", f"eth{index}",
                               "address", f"02:00:00:00:0{index}:{host:02x}", "netns", str(self.pid))
        self.sh(f"ip address add {address_of(self.name)}/24 dev eth0; "
                f"test -e /etc/systemd/network/front.network || ip address add 10.79.0.{host}/24 dev eth1; "
                f"ip address add fd79::{host}/64 dev eth1 nodad; ip link set eth0 up; ip link set eth1 up")
        self.start_server()

    def use_networkd(self):
        """It removes all addresses of eth1 while that has no carrier."""
        self.write("/etc/systemd/network/front.network",
                   f"[Match]\nName=eth1\n[Network]\nAddress=10.79.0.{HOSTS[self.name]}/24\nIPv6AcceptRA=no\n")
        self.sh("ip -4 address flush eth1; systemctl add-wants multi-user.target systemd-networkd; "
                "systemctl start systemd-networkd")
        wait_for("networkd configures eth1", 60, lambda: self.has_address(f"10.79.0.{HOSTS[self.name]}"))

    def start_server(self, build=None):
        """It is only in the machine's network, so that the test remains its parent.

        Like a unit, it has its own session.  Linux shares the CPU among sessions, so the units would starve it.
        """
        program, config = ("twinshore-witness", "witness") if self.name == "witness" else ("twinshored", "twinshored")
        self.server = Daemon(["nsenter", "--net", "-t", str(self.pid), find_bin(str(build or self.bed.build), program),
                              "--config", self.bed.work / f"cluster/{self.name}/{config}.yaml"],
                             self.directory / "server.log", start_new_session=True)

    def stop_server(self, how=signal.SIGTERM):
        self.server.send_signal(how)
        self.server.wait(120)

    def power_off(self):
        if self.pid is None:
            return
        pid, self.pid = self.pid, None
        for port in self.ports.values():
            subprocess.run([*self.bed.enter_switch, "ip", "link", "delete", port], check=False, capture_output=True)
        if self.server:
            self.stop_server(signal.SIGKILL)
        if self.init.poll() is None:
            os.kill(pid, signal.SIGKILL)
        self.init.send_signal(signal.SIGCONT)
        self.init.communicate(timeout=120)
        remove_cgroup(self.cgroup.name)

    def shut_down(self):
        """Its server outlives the runner, as the packaged units arrange."""
        self.run("systemctl", "start", "--no-block", "--job-mode=replace-irreversibly", "poweroff.target")
        self.init.wait(180)
        self.stop_server()
        self.power_off()

    def signal_all(self, how):
        """Its kernel keeps running."""
        self.server.send_signal(how)
        for _ in range(2):  # a process may have forked meanwhile
            for pid in processes_in(os.readlink(f"/proc/{self.pid}/ns/net")):
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, how)

    def cut(self, cut=True, networks=("lan", "front")):
        """Its links keep their carriers."""
        for bridge in networks:
            self.bed.on_switch("ip", "link", "set", self.ports[bridge], *(["nomaster"] if cut else ["master", bridge]))

    def unplug(self, unplugged=True):
        """The cable to the clients."""
        self.bed.on_switch("ip", "link", "set", self.ports["front"], "down" if unplugged else "up")

    def block(self, port=None):
        """Its firewall drops what it sends to that TCP port, or with None nothing."""
        self.sh("nft add table inet t; nft 'add chain inet t c { type filter hook output priority 0; }'; "
                + (f"nft add rule inet t c tcp dport {port} drop" if port else "nft flush chain inet t c"))

    def run(self, *command):
        return subprocess.run(["nsenter", "--all", "-t", str(self.pid), *map(str, command)], env=self.bed.environment,
                              capture_output=True, text=True, stdin=subprocess.DEVNULL, timeout=600, check=False)

    def sh(self, script):
        done = self.run("sh", "-ec", script)
        expect(f"{self.name}: {script}", done.returncode == 0, done.stdout + done.stderr)
        return done.stdout.strip()

    def ctl(self, *args):
        """The exit status and the document of a command that has only the client's certificate."""
        done = self.run(self.twinshore, "--json", *args)
        expect(f"{args} prints a document", done.stdout, f"exit {done.returncode}: {done.stderr}")
        return done.returncode, json.loads(done.stdout)

    def ok(self, *args):
        status, document = self.ctl(*args)
        expect(f"{args} succeeds on {self.name}", status == 0, document)
        return document

    def has_address(self, address=ADDRESS):
        try:
            if ":" in address:
                table = Path(f"/proc/{self.pid}/net/if_inet6").read_text()
                return socket.inet_pton(socket.AF_INET6, address).hex() in table
            return f"-- {address}\n" in Path(f"/proc/{self.pid}/net/fib_trie").read_text()
        except OSError:
            return False

    def is_active(self, unit=UNIT):
        with contextlib.suppress(OSError):
            return bool(self.path(f"/sys/fs/cgroup/system.slice/{unit}/cgroup.procs").read_text())
        return False

    def signal_unit(self, unit, how):
        self.sh(f"systemctl kill --kill-who=main --signal={int(how)} {unit}")

    def is_healthy(self):
        """For a load balancer."""
        def ask():
            with contextlib.suppress(OSError):
                return DIRECT.open(f"http://10.79.0.{HOSTS[self.name]}:{HEALTH_PORT}/", timeout=5).status == 200
            return False
        return self.bed.in_network_of(self.bed.switch, ask)

    @contextlib.contextmanager
    def installing_packages(self):
        with open(self.path("/var/lib/dpkg/lock-frontend"), "wb") as lock:
            fcntl.lockf(lock, fcntl.LOCK_EX)
            yield

    @contextlib.contextmanager
    def restarting_slowly(self):
        with open(self.path("/run/gate"), "wb") as gate:
            fcntl.flock(gate, fcntl.LOCK_EX)
            self.sh(f"systemctl restart --no-block {UNIT}")
            yield
        self.sh(f"systemctl start {UNIT}")

    def journal(self):
        path = self.directory / "root/var/lib/journal"
        return path.read_text(errors="replace") if path.exists() else ""


class Bed(contextlib.ExitStack):
    """The first tutorial's cluster with the volume pg/db.  With `distant`, south has an asynchronous replica."""

    def __init__(self, build=BUILD, distant=False, shared=()):
        super().__init__()
        self.build, self.distant = os.path.abspath(build), distant
        self.twinshore = find_bin(self.build, "twinshore")
        reports = re.findall(r"log_path=([^:]+)/", os.environ.get("ASAN_OPTIONS", ""))[-1:]
        self.shared = [ROOT, self.build, os.environ["TS_CRASH_LOG"], *reports, *shared]  # the machines see these
        self.machines, self.conflicts, self.done = {}, [], threading.Event()

    def __enter__(self):
        super().__enter__()
        try:
            self._set_up()
        except BaseException:
            self.__exit__(Failed, None, None)
            raise
        return self

    def __exit__(self, kind, value, trace):
        for m in self.machines.values() if kind else ():
            print(f"--- the journal of {m.name}\n{m.journal()[-3000:]}")
        return super().__exit__(kind, value, trace)

    def _set_up(self):
        self.work = Path(tempfile.mkdtemp(prefix="ts-service-"))
        self.callback(shutil.rmtree, self.work)
        self.shared.append(self.work)
        self.environment = {**os.environ, "HOME": str(self.work)}
        self.environment.pop("TWINSHORE_CLIENT_CONFIG", None)
        self._make_switch()
        names = [name for name in HOSTS if name != "south" or self.distant]
        Cluster.sh([self.twinshore, "init", "cluster", "--in-place", "--cluster", "--cluster-allow", "--witness",
                    address_of("witness"), *(f"--{'async' if name == 'south' else 'site'}={name}={address_of(name)}"
                                             for name in names if name != "witness")], cwd=self.work)
        for name in names:
            if name != "witness":
                Cluster.sh([self.twinshore, "store", "format", f"cluster/{name}/store", "--size", "128MiB",
                            *os.environ.get("TS_FORMAT_OPTIONS", "").split()], cwd=self.work)
                with open(self.work / f"cluster/{name}/twinshored.yaml", "a", encoding="utf-8") as config:
                    config.write("metrics: {listen: '127.0.0.1:9780'}\n")
            m = self.machines[name] = Machine(self, name)
            self.callback(m.power_off)
            m.boot()
            m.sh(f"sh {self.work}/cluster/client/install.sh")
        observer = threading.Thread(target=self._watch_addresses)
        observer.start()
        self.callback(observer.join)
        self.callback(self.done.set)
        for command in (("wait", "--for", "sites-up"), ("allow", "add", "client"),
                        ("group", "create", "pg", "--primary", "east", "--sync", "west", "--keep-deleted", "3d",
                         *(("--async", "south") if self.distant else ())),
                        ("volume", "create", "pg/db", "--size", "8MiB")):
            wait_for(" ".join(command), 120, lambda command=command: self.ctl(*command)[0] == 0)
        self.await_copies()

    def _make_switch(self):
        switch = subprocess.Popen(["unshare", "--net", "sh", "-ec", "ip link set lo up; ip link add lan up address "
                                   "02:00:00:00:00:fe type bridge; ip address add 10.78.0.254/24 dev lan; "
                                   "ip link add front up address 02:00:00:00:01:fe type bridge; "
                                   "ip address add 10.79.0.254/24 dev front; "
                                   "ip address add fd79::fe/64 dev front nodad; echo up; exec sleep infinity"],
                                  stdout=subprocess.PIPE, preexec_fn=die_with_parent)
        self.callback(switch.communicate)
        self.callback(switch.kill)
        expect("the switch starts", switch.stdout.readline() == b"up\n")
        self.switch, self.enter_switch = switch.pid, ["nsenter", "--net", "-t", str(switch.pid)]

    def _watch_addresses(self):
        """The machines are not read at one instant, so the first must still have the address after the second."""
        while not self.done.wait(0.05):
            for address in ADDRESS, ADDRESS6:
                having = [m for m in self.machines.values() if m.has_address(address)]
                if len(having) > 1 and having[0].has_address(address):
                    self.conflicts.append(f"{having[0].name} and {having[1].name} both have {address}")

    def __getitem__(self, name):
        return self.machines[name]

    def on_switch(self, *command):
        return Cluster.sh([*self.enter_switch, *command])

    def ctl(self, *args):
        """As the administrator, on the workstation."""
        done = subprocess.run([*self.enter_switch, self.twinshore, "--client-config",
                               self.work / "cluster/admin/client.yaml", "--json", *args], capture_output=True,
                              text=True, timeout=600, check=False)
        expect(f"{args} prints a document", done.stdout, f"exit {done.returncode}: {done.stderr}")
        return done.returncode, json.loads(done.stdout)

    def ok(self, *args):
        status, document = self.ctl(*args)
        expect(f"{args} succeeds", status == 0, document)
        return document

    def await_copies(self):
        wait_for("the group is in sync", 180, lambda: self.ctl("wait", "pg", "--for", "in-sync")[0] == 0)

    def group(self):
        return self.ok("group", "show", "pg")["groups"][0]

    def service(self):
        status, document = self.ctl("service", "list", "pg")
        return document["services"][0] if status == 0 and document["services"] else {}

    def await_state(self, name, state, reason=""):
        wait_for(f"{name} is {state} ({reason})", 90, lambda: any(
            (m["name"], m["state"]) == (name, state) and reason in (m.get("reason") or "")
            for m in self.service().get("machines", ())))

    def expect_no_start(self, seconds, among=None):
        """No event marks the end of a grace period, so this watches for longer than that."""
        def count():
            return [self[name].journal().count(": starting\n") for name in among or self.machines]
        before, end = count(), time.monotonic() + seconds
        wait_for("the time has passed", seconds + 60, lambda: count() != before or time.monotonic() > end)
        expect("no runner starts the service", count() == before)

    def problems(self):
        return {problem["cause"]: problem for problem in self.group()["problems"]}

    @staticmethod
    def in_network_of(pid, function):
        def call():
            with open(f"/proc/{pid}/ns/net", "rb") as namespace:
                expect("setns succeeds", ctypes.CDLL(None).setns(namespace.fileno(), CLONE_NEWNET) == 0)
            return function()
        with ThreadPoolExecutor(1) as thread:
            return thread.submit(call).result()

    def page(self, site, route):
        """A machine's runner can report before its server, which starts at the same time, has opened the port."""
        def listens():
            with contextlib.suppress(ConnectionRefusedError), socket.create_connection(("127.0.0.1", 9780), timeout=30):
                return True
            expect(f"the server of {site} is running", self[site].server.poll() is None)
            return False
        wait_for(f"the server of {site} listens", 60, lambda: self.in_network_of(self[site].pid, listens))
        return self.in_network_of(self[site].pid, lambda: DIRECT.open(f"http://127.0.0.1:9780{route}", timeout=30)
                                  .read().decode())

    def responder(self, address=ADDRESS):
        """The machine that a client of the address reaches, or None."""
        def ask():
            with contextlib.suppress(OSError), socket.create_connection((address, 5000), timeout=1) as peer:
                return peer.recv(64).decode()
            return None
        return self.in_network_of(self.switch, ask)

    def add(self, *names, options=()):
        for name in names:
            self[name].ok("service", "add", "pg/db", *OPTIONS, *options)

    def records(self):
        path = self.work / "writes"
        return [json.loads(line) for line in path.read_text().split("\n")[:-1]] if path.exists() else []

    def starts(self):
        return [record["run"] for record in self.records() if record["kind"] == "start"]

    def await_service(self, among=None, seconds=120):
        """Returns the machine on which a client of the address finds it, once that has made a new write."""
        seen = len(self.records())

        def writer():
            name = self.responder()
            return name in (among or self.machines) and any(
                r["kind"] == "write" and r["run"].startswith(f"{name}/") for r in self.records()[seen:]) and name
        return wait_for(f"the service runs on one of {among or 'its machines'}", seconds, writer)

    def await_settled(self, count):
        """One of so many machines runs it, and all others stand by and have nothing of it left."""
        def settled():
            service = self.service()
            owner = service.get("machine")
            return service.get("state") == "running" and not service["target"] and service["standbys"] == count - 1 \
                and [m.name for m in self.machines.values() if m.is_active() or m.has_address()] == [owner] \
                and self.responder() == owner and owner
        return self.await_service([wait_for("the service has settled", 180, settled)])

    def check_safety(self, discards=0):
        """`discards` is how often acknowledged writes were discarded on purpose."""
        expect("the address is never up at two machines", not self.conflicts, self.conflicts[:1])
        records, losses = self.records(), 0
        starts = sorted((r for r in records if r["kind"] == "start"), key=lambda r: r["ended"])
        for earlier, start in zip(starts, starts[1:]):
            writes = [r for r in records if r["run"] == earlier["run"]]
            late = [r for r in writes if r["kind"] == "write" and r["began"] > start["ended"]]
            expect("two machines never have writes acknowledged at once", not late, (start, late[:1]))
            losses += start["value"] < max(r["value"] for r in writes)
        expect("each start finds all acknowledged writes", losses <= discards, starts)
