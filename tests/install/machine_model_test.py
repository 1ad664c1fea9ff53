#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Loses machines that differ, and recovers with the manual's commands and the printed advice, as a user with sudo.

usage: machine_model_test.py TEST_BUILD [--seeds A..B] [--events N] [--hold] [--verbose]

A seed chooses each site's stores, networks and roles, and the events. Any command may get an old copy of the CA's
directory. After each event, every site must serve all data to the certificates that the living machines have, and to
none that a lost machine ever had. The containers and the package are those of machine_short_test.py. --hold keeps
the machines until standard input ends.
"""
import random
import re
import shlex
import shutil
import subprocess
import sys

import nbd

from acceptance_test import blocks
from machines import ROOT, SERVERS, argument_parser, inside, play_isolated
from cluster import wait_for
from machine import outcome, sh
from machine_short_test import IN_SYNC, Scenes
from machine_test import Containers
from scenes import expect

ADDRESSES = {"desk": "10.0.9.9", **SERVERS}
SITES = {"east": "10.0.8.1", "west": "10.0.8.2"}  # with their addresses for clients
STORES = ["/var/lib/twinshore/store"], ["/data/ts/store"], ["/var/lib/twinshore/store", "/data/ts/second"]
CERTS, BLOCK = "etc/twinshore/client", 4096


def manual(page, heading):
    return "\n".join(blocks((ROOT / "docs" / page).read_text(), heading)).splitlines()


class Seed:
    def __init__(self, scenes, m, seed):
        self.scenes, self.m, self.random = scenes, m, random.Random(seed)
        self.stores = dict(zip(SITES, self.random.sample(STORES, 2)))
        self.nbd = {site: self.random.choice([SERVERS[site], SITES[site]]) for site in SITES}
        self.roles = {site: self.random.choice(["none", "copy", "own"]) for site in SITES}
        self.clients = ["desk", *(site for site in SITES if self.roles[site] != "none")]
        self.data, self.admin, self.backups, self.serial = b"", "admin", [], 0
        self.held, self.lost, self.lost_servers = {name: [] for name in ADDRESSES}, [], []
        print(f"seed {seed}: {self.stores} {self.nbd} {self.roles}", flush=True)

    def type(self, *commands):
        return self.m.desk("runuser -l alice -c " + shlex.quote("\n".join(["set -e", *commands])))

    def follow(self, command):
        said = self.type(f"{command} || echo status $?")
        if "status 3" in said and "add --yes" in said:
            return self.type(f"{command} --yes")
        expect(f"{command} succeeds", not re.search(r"(?m)^status \d", said), said)
        return said

    def keep(self, path):
        self.serial += 1
        sh(["cp", "-a", str(self.m.work / path), str(self.m.work / f"kept-{self.serial}")])
        return self.m.work / f"kept-{self.serial}"

    def prepare(self, name):
        """A new system gives the service user another number."""
        root = self.m.work / name
        if self.nbd.get(name) in SITES.values():
            with open(root / "etc/systemd/network/10-lan.network", "a", encoding="utf-8") as network:
                network.write(f"Address={SITES[name]}/16\n")
        if name == "desk":
            self.scenes.make_release(root / "home/alice/release", self.scenes.version)
            shutil.copy(self.m.work / "key", root / "root/.ssh/id_ed25519")
            shutil.copy(self.m.work / "known_hosts", root / "root/.ssh")
            (root / "root/.ssh/config").write_text("ControlMaster auto\nControlPath ~/.ssh/%h\nControlPersist 5\n")
        inside(root, "cp -r /root/.ssh /home/alice; chown -R alice /home/alice" + (
            "; useradd --system other" if self.data else ""))

    def set_up(self):
        for name in ADDRESSES:
            self.prepare(name)
        self.m.start(*ADDRESSES)
        install, create, *rest = manual("start/metro-pair.md", "Set up the cluster")
        stores = "".join(f" --store {site}={path}" for site, paths in self.stores.items() for path in paths)
        self.type(install, create + stores, *rest, *manual("start/metro-pair.md", "Check the setup"))
        self.backups.append(self.keep("desk/home/alice/cluster/ca"))
        for site in SITES:
            host = SERVERS[site]
            if self.roles[site] == "own":
                self.type(f"twinshore machine add cluster --client sql-{site}={host}")
            elif self.roles[site] == "copy":
                self.type(f"tar -cf - -C cluster client | ssh {host} 'tar -xf - && sudo sh client/install.sh'")
            if self.nbd[site] != host:
                self.type(f"twinshore pki site cluster/ca {site} {host} {SITES[site]} --force",
                          f"twinshore machine renew cluster {site}")
                self.m.run(f"sed -i s/{host}:10809/{SITES[site]}/ /etc/twinshore/twinshored.yaml",
                           "systemctl reload twinshored", on=site)
            if len(self.stores[site]) == 2:
                self.move_the_quorum_state(site)
            if self.roles[site] != "none":
                wait_for("the role is listed", 60, lambda s=site: re.search(
                    rf"(?m)^{s} .*client:", self.type("twinshore machine list cluster")))

    def move_the_quorum_state(self, site):
        self.m.run("systemctl stop twinshored", "mv /var/lib/twinshore/quorum /opt",
                   "sed -i s,/var/lib/twinshore/quorum,/opt/quorum, /etc/twinshore/twinshored.yaml",
                   "echo ReadWritePaths=/opt/quorum >> /etc/systemd/system/twinshored.service.d/store.conf",
                   "systemctl daemon-reload", "systemctl start twinshored", on=site)
        self.type(IN_SYNC)

    def connect(self, site, certs):
        handle = nbd.NBD()
        handle.set_uri_allow_local_file(True)
        try:
            handle.connect_uri(f"nbds://{self.nbd[site]}/pg/db?tls-certificates={certs}")
        except nbd.Error:
            return None
        return handle

    def write(self, site, client="desk"):
        handle = wait_for(f"{site} serves {client}", 60, lambda: self.connect(site, self.m.work / client / CERTS))
        block = self.random.randbytes(BLOCK)
        handle.pwrite(block, len(self.data), nbd.CMD_FLAG_FUA)
        self.data += block
        expect(f"{site} has all data", handle.pread(len(self.data), 0) == self.data)
        handle.shutdown()

    def check(self):
        for site in SITES:
            self.type(IN_SYNC, f"twinshore switchover pg --to {site}", IN_SYNC)
            for client in self.clients:
                self.write(site, client)
            expect(f"{site} refuses the old clients", not [c for c in self.lost if self.connect(site, c)])
            expect(f"{site} refuses the machines that are no clients", not [
                n for n in SERVERS if n not in self.clients and self.connect(site, self.m.work / n / CERTS)])
            self.m.run(*(f"test -s {path}" for path in self.stores[site]), on=site)
            for cert in self.lost_servers:
                crl, = (p for d in ("var/lib/twinshore", "data/ts") for p in (self.m.work / site / d).glob("*.crl"))
                said = subprocess.run(["openssl", "verify", "-crl_check", "-CRLfile", crl, "-CAfile",
                                       self.backups[0] / "ca.pem", cert], capture_output=True, text=True, check=False)
                expect(f"{site} knows that an old server is revoked", "revoked" in said.stderr, said)
        for client in self.clients:
            self.held[client].append(self.keep(f"{client}/{CERTS}"))

    def reinstall(self, name, keeps=()):
        root = self.m.work / name
        self.m.power_off(name)
        self.lost += self.held[name]
        if name in SERVERS:
            self.lost_servers.append(self.keep(f"{name}/etc/twinshore/{name}.pem"))
        old = root.rename(self.m.work / "old")
        self.m.create(name)
        for path in keeps:
            if (old / path).exists():
                (root / path).parent.mkdir(parents=True, exist_ok=True)
                (old / path).rename(root / path)
        shutil.rmtree(old)
        self.prepare(name)
        self.m.start(name)

    def restore_a_backup(self):
        directory = self.m.work / "desk/home/alice/cluster"
        if directory.exists():
            self.backups.append(self.keep(directory / "ca"))
            shutil.rmtree(directory)
        directory.mkdir()
        sh(["cp", "-a", str(self.random.choice(self.backups)), str(directory / "ca")])

    def replace(self, name):
        for command in manual("recover/dead-machine.md", "Replace it"):
            self.follow(command.replace("west", name).replace("1h", "3m"))

    def lose_a_server(self):
        name = self.random.choice(list(SERVERS))
        self.reinstall(name, self.random.choice([[], ["data"]]))
        self.replace(name)

    def lose_the_system_of_the_only_copy(self):
        site, other = self.random.sample(list(SITES), 2)
        self.type(f"twinshore switchover pg --to {site}", IN_SYNC)
        self.m.run("systemctl stop twinshored", on=other)
        self.write(site)
        self.reinstall(site, ["data", "var/lib/twinshore/store"])
        self.m.run("systemctl start twinshored", on=other)
        wait_for("the advice names the command", 120,
                 lambda: "machine replace" in self.type(f"twinshore explain pg --on {other} || true"))
        self.replace(site)

    def lose_the_workstation(self):
        self.reinstall("desk")
        self.restore_a_backup()
        self.type(manual("start/metro-pair.md", "Set up the cluster")[0])
        former, self.admin = self.admin, f"carol{self.serial}"
        for command in manual("operate/machines.md", "Set up a workstation"):
            self.follow(command.replace("carol", self.admin).replace("admin", former))

    def move_a_client_and_lose_its_former_machine(self):
        site = max(SITES, key=lambda name: (self.roles[name] == "own", len(self.stores[name])))
        if self.roles[site] == "own" and "witness" not in self.clients:
            self.follow(f"twinshore machine renew cluster sql-{site}")
            self.follow(f"twinshore machine replace cluster sql-{site}={SERVERS['witness']}")
            self.roles[site], self.clients[self.clients.index(site)] = "none", "witness"
        self.reinstall(site)
        self.type(f"twinshore machine replace cluster {site} --release release --yes")

    def renew(self):
        self.follow("twinshore machine renew cluster")

    def play(self, count):
        self.set_up()
        self.check()
        events = [self.lose_a_server, self.lose_the_system_of_the_only_copy, self.lose_the_workstation, self.renew,
                  self.move_a_client_and_lose_its_former_machine]
        for event in self.random.sample(events * -(-count // len(events)), count):
            print(event.__name__, flush=True)
            self.restore_a_backup()
            event()
            self.check()


class Seeds(Scenes):
    def __init__(self, args, work):
        super().__init__(args, work)
        self.args = args
        sh(["apt-get", "download", "sudo"], cwd=self.system)
        inside(self.system, """dpkg --install /sudo_*.deb; useradd -m alice
            echo 'alice ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/alice""")

    def losses(self):
        first, _, last = self.args.seeds.partition("..")
        for seed in range(int(first), int(last or first) + 1):
            with Containers(self.system, self.work / "machines", ADDRESSES, self.verbose) as m:
                Seed(self, m, seed).play(self.args.events)
                if self.args.hold:
                    print(f"ssh -S {m.work}/desk.ssh -t desk su - alice", flush=True)
                    sys.stdin.read()


if __name__ == "__main__":
    parser = argument_parser(__doc__, ("losses",))
    parser.add_argument("--seeds", default="1")
    parser.add_argument("--events", type=int, default=5)
    parser.add_argument("--hold", action="store_true")
    sys.exit(outcome(lambda args: play_isolated(Seeds, args), parser.parse_args()))
