# SPDX-License-Identifier: Apache-2.0
"""A cluster of any size as real processes, set up and changed with the commands that an administrator uses.

`twinshore init --in-place` writes the files, so all links use TLS. Each machine has a loopback address of its own and
the default ports. A site's zone is the first letter of its name.
"""
import json
import os
import re
import shutil
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from cluster import Failed, die_with_parent, find_bin, own_ports, unwind_on_sigterm, wait_for, watermark_files
from daemons import Daemon, DaemonFailed, stop_sample, take_problems
from etcd import Etcd
from scenes import SOME, expect
from workstation import Workstation

SIX = ("a1", "b1", "a2", "b2", "a3", "b3")
BUSY_TIMERS = "default, hold_down: 100ms, peer_drop: 4s, lease: 5s"  # many daemons share a few cores
PATIENCE_S = 300


def sync_sites(group):
    """Of a group in `status --cluster`; the primary comes first."""
    return [group[key] for key in ("primary", "peer", "second_peer") if group[key]]


class Fleet:
    def __init__(self, build, sites=SIX, etcd=False, size="256MiB", memory="64MiB", timers=BUSY_TIMERS, base=None,
                 remote_admin=False):
        self.build, self.size, self.memory, self.timers = Path(build).resolve(), size, memory, timers
        self.dir = Path(tempfile.mkdtemp(prefix="ts-", dir=base))
        self.root = self.dir / "c"
        self.workstation = Workstation(self.build, self.root / "admin/client.yaml") if remote_admin else None
        self.first, self.uses_etcd, self.etcd = sites, etcd, None
        self.sites, self.hosts, self.procs, self.clients = list(sites), {}, {}, []
        self.port = own_ports()[0]
        unwind_on_sigterm()

    def __enter__(self):
        try:
            options = [] if self.uses_etcd else ["--witness", self.host("witness")]
            for site in self.first:
                options += ["--site", f"{site}={self.host(site)}", "--zone", f"{site}={site[0]}"]
            if self.uses_etcd:
                (self.dir / "etcd").mkdir()
                self.etcd = Etcd(str(self.dir / "etcd"), self.port)
            self.twinshore("init", self.root, "--in-place", *options, *(["--cluster"] if self.workstation else []))
            for site in self.first:
                self._prepare(site)
            for machine in [*self.first] + ([] if self.etcd else ["witness"]):
                self.start(machine)
            self.wait_connected()
            return self
        except BaseException as e:
            self.__exit__(type(e), e, None)
            raise

    def __exit__(self, kind, value, trace):
        for client in self.clients:
            client.kill()
        if kind is None:
            stop_sample(self.procs)
        for machine in list(self.procs):
            self.kill(machine)
        if self.etcd:
            self.etcd.stop()
        for name in watermark_files(str(self.dir)):
            Path(name).unlink()
        problems = take_problems(self.dir)
        if kind is None and not problems:
            shutil.rmtree(self.dir)
            return
        print(f"logs are kept in {self.dir}")
        shutil.rmtree(self.dir / "etcd", ignore_errors=True)
        for log in sorted(self.root.glob("*/log")):
            (log.parent / "store").unlink(missing_ok=True)
            for line in re.findall(r"(?im)^.*\b(?:error|assert).*$", log.read_text(errors="replace"))[-3:]:
                print(f"log of {log.parent.name}: {line[:300]}")
        if problems:
            raise DaemonFailed(problems)

    def host(self, machine):
        return self.hosts.setdefault(machine, f"127.{self.port >> 8}.{self.port & 255}.{len(self.hosts) + 1}")

    def _prepare(self, site):
        config = self.root / site / "twinshored.yaml"
        text = config.read_text()
        if self.etcd and site in self.first:
            section = f"quorum: {json.dumps({'etcd': {'endpoints': self.etcd.endpoints()}})}\n"
            text = re.sub(r"(?m)^quorum:\n(  .*\n)+", section, text)
        config.write_text(f"{text}memory: {self.memory}\ntimers: {{preset: {self.timers}}}\n")
        self.twinshore("store", "format", self.root / site / "store", "--size", self.size,
                       *os.environ.get("TS_FORMAT_OPTIONS", "").split())

    # --- processes ---
    def start(self, machine):
        program, config = ("twinshore-witness", "witness") if machine == "witness" else ("twinshored", "twinshored")
        args = [find_bin(self.build, program), "--config", self.root / machine / f"{config}.yaml"]
        self.procs[machine] = Daemon(args, self.root / machine / "log")

    def kill(self, machine):
        process = self.procs.pop(machine)
        process.kill()
        process.wait(30)

    def destroy(self, site):
        """Only its log remains."""
        self.kill(site)
        for name in [*watermark_files(str(self.root / site)), *(self.root / site).glob("store*")]:
            (shutil.rmtree if Path(name).is_dir() else Path.unlink)(Path(name))
        shutil.rmtree(self.root / site / "quorum", ignore_errors=True)

    def running(self):
        return [site for site in self.sites if site in self.procs]

    # --- commands ---
    def run(self, *args):
        """The exit code and the JSON document of a command."""
        p = subprocess.run([find_bin(self.build, "twinshore"), "--json", *args], capture_output=True, text=True,
                           timeout=2 * PATIENCE_S, check=False)
        return p.returncode, json.loads(p.stdout) if p.stdout else {"error": {"message": p.stderr}}

    def twinshore(self, *args):
        rc, doc = self.run(*args)
        expect(f"{' '.join(map(str, args))} succeeds", rc == 0, doc)
        return doc

    def admin(self, site):
        return "--admin", str(self.root / site / "admin.sock")

    def ctl(self, site, *args):
        return self.twinshore(*self.admin(site), *args)

    def at_primary(self, group, *args):
        """A command that can be repeated, for the site that serves the group."""
        last = {}

        def attempt():
            primary = self.placement()[group]["primary"]
            rc, last["doc"] = self.run(*self.admin(primary), *args)
            return rc == 0
        try:
            wait_for(" ".join(args), PATIENCE_S, attempt)
        except Failed as e:
            raise Failed(f"{e}: {last}") from e
        return last["doc"]

    def report(self, site=None):
        """The confirmed `status --cluster`."""
        def ask():
            rc, doc = self.run(*self.admin(site or self.running()[0]), "status", "--cluster")
            return doc if rc == 0 and doc["confirmed"] else None
        return wait_for("the quorum confirms the status", PATIENCE_S, ask)

    def placement(self):
        return {g["name"]: g for g in self.report()["groups"]}

    def groups_at(self, site):
        return [name for name, g in self.placement().items() if site in sync_sites(g)]

    def voters(self):
        members = self.ctl(self.running()[0], "quorum", "status")["quorum"]["members"]
        return {m["name"] for m in members if m["vote"]}

    def wait_voters(self, zones, without=()):
        """Wait until only running machines vote, whose initials in sorted order are `zones`."""
        def check():
            names = self.voters()
            return names <= set(self.procs) - set(without) and "".join(sorted(n[0] for n in names)) == zones
        wait_for(f"the votes are in {zones}", PATIENCE_S, check)

    def doctor(self, site):
        return json.dumps(self.run(*self.admin(site), "doctor", "--config", self.root / site / "twinshored.yaml")[1])

    def wait_connected(self):
        """Every running site knows exactly the sites of the cluster, and reaches those that run."""
        def sees_all(site):
            sites = {s["name"]: s["state"] for s in self.report(site)["sites"]}
            return set(sites) == set(self.sites) and all(sites[s] not in ("down", "unknown") for s in self.running())
        for site in self.running():
            wait_for(f"{site} sees all sites", PATIENCE_S, lambda site=site: sees_all(site))

    def settled(self, without=()):
        """Wait until every group has its copies in sync at running sites, which are not all in one zone."""
        def unsettled():
            usable = set(self.running()) - set(without)
            return [g for g in self.placement().values()
                    if g["move"] or not g["in_sync"] == len(sync_sites(g)) == (g["copies"] or 2)
                    or not set(sync_sites(g)) <= usable or g["same_zone"]]
        try:
            wait_for("all groups have their copies", PATIENCE_S, lambda: not unsettled())
        except Failed as e:
            raise Failed(f"{e}: {unsettled()[:4]}") from e

    def create(self, groups, *options, size="8MiB"):
        """Placed groups with one volume each."""
        for i, group in enumerate(groups):
            self.ctl(self.running()[i % len(self.running())], "group", "create", group, "--copies", "2", *options)
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(lambda g: self.at_primary(g, "volume", "create", f"{g}/db", "--size", size), groups))
        self.settled()

    def uri(self, site, group):
        return f"nbd+unix:///{group}/db?socket={self.root / site / 'nbd.sock'}"

    # --- changing the sites ---
    def add(self, site, *options, start_first=True):
        self.twinshore("init", self.root, "--add", f"{site}={self.host(site)}", "--zone", site[0])
        self._prepare(site)
        if start_first:
            self.start(site)
        self.ctl(self.running()[-1], "site", "add", site, self.host(site), *options)
        if not start_first:
            self.start(site)
        self.sites.append(site)
        self.wait_connected()

    def remove(self, site):
        self.ctl(next(s for s in self.running() if s != site), "site", "remove", site)
        self.sites.remove(site)
        if site in self.procs:
            self.procs[site].wait_exit(PATIENCE_S)
            self.destroy(site)
        self.wait_connected()

    def lose_quorum_state(self, machines):
        for machine in machines:
            self.kill(machine)
        for machine in machines:
            next((self.root / machine).rglob("quorum.log")).unlink()
            self.start(machine)
        for site in self.running():
            wait_for(f"{site} answers", PATIENCE_S, lambda site=site: self.run(*self.admin(site), "ping")[0] == 0)

    def recover_quorum(self, at=None):
        """At the site that the command asks for."""
        site = at or self.running()[0]
        for _ in self.running():
            rc, doc = self.run(*self.admin(site), "quorum", "recover", "--force")
            if not (later := re.search(r"(\w+) has a later state", str(doc))):
                break
            site = later[1]
        expect("the quorum is recovered with all groups", rc == 0, doc)
        self.wait_connected()

    def drain(self, site):
        self.ctl(site, "--timeout", f"{PATIENCE_S}s", "site", "drain", "--wait")
        expect(f"{site} has no replica after its drain", not self.groups_at(site), self.groups_at(site))


class Client:
    """An attach helper that is told about two sites, and optionally a checking writer on one connection to it."""

    def __init__(self, fleet, group):
        self.fleet, self.group, self.writer = fleet, group, None
        folder = fleet.dir / "clients" / group
        folder.mkdir(parents=True)
        self.program, self.record = fleet.build / "tests/process/ack_writer", folder / "record"
        self.uri = f"nbd+unix:///{group}/db?socket={folder / 'socket'}"
        state = ["--state", str(folder / "state")]
        with open(folder / "log", "ab") as log:
            self.helper = subprocess.Popen(
                [find_bin(fleet.build, "twinshore"), "attach", f"{group}/db", "--socket", folder / "socket",
                 "--foreground", *state, "--tls-certs", fleet.root / "client",
                 *(f"--site={fleet.host(site)}" for site in fleet.running()[:2])],
                stdout=log, stderr=log, preexec_fn=die_with_parent)
        fleet.clients.append(self)
        wait_for(f"{group} is attached", PATIENCE_S,
                 lambda: [a["state"] for a in fleet.twinshore("attached", *state)["attached"]] == ["served"])

    def write(self, rate=20):
        self.record.unlink(missing_ok=True)
        self.writer = subprocess.Popen(
            [self.program, "write", "--record", self.record, "--seconds", "7200", "--rate", str(rate),
             "--window-mib", "4", self.uri], stdout=subprocess.PIPE, text=True, preexec_fn=die_with_parent)
        return self

    def progress(self):
        def size():
            return self.record.stat().st_size if self.record.exists() else 0
        wanted = size() + SOME // 4
        wait_for(f"writes to {self.group} are acknowledged", PATIENCE_S,
                 lambda: size() >= wanted or self.writer.poll() is not None)
        expect(f"the writer of {self.group} still runs", self.writer.poll() is None)

    def finish(self):
        """The writer has seen no error, and the volume has all acknowledged writes. Returns the writer's report."""
        self.progress()
        self.writer.terminate()
        out, _ = self.writer.communicate(timeout=PATIENCE_S)
        expect(f"the writer of {self.group} saw no error",
               self.writer.returncode == 0 and json.loads(out)["connects"] == 1, out)
        r = subprocess.run([self.program, "verify", "--record", self.record, self.uri], capture_output=True, text=True,
                           timeout=PATIENCE_S, check=False)
        expect(f"{self.group} has every acknowledged write", r.returncode == 0, r.stdout + r.stderr)
        return json.loads(out)

    def kill(self):
        for process in (self.writer, self.helper):
            if process is not None:
                process.kill()
                process.wait(30)
