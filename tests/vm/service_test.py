#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The tutorial of highly available PostgreSQL, as printed, and what only systemd and a kernel device can show.

usage: service_test.py BUILD [--verbose]

east and west are guests with systemd, udev, sshd and PostgreSQL, and each runs its site.  This machine is the
workstation and the witness, in private network and mount namespaces.
"""
import contextlib
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import threading
from pathlib import Path

from boot_mount_test import CONSOLE, ROOT, as_root, base_system, setup_from_directories, trixie, until
from machine import Machine, Skipped, cached, initramfs, install_nbd_driver, kernel, outcome, put_libraries, sh
from cluster import die_with_parent, find_bin, wait_for
from manual import blocks, commands, follow, run_block
from scenes import expect, play
from starvation import PATIENT_TIMERS

GUESTS = {"east": "10.0.0.1", "west": "10.0.1.1"}
PROGRAMS = {"twinshore": "bin", "twinshored": "sbin"}
NETWORK = "[Match]\nMACAddress={mac}\n[Network]\nAddress={address}/16\nLinkLocalAddressing=no\n"
SSH = 'exec /usr/bin/ssh -i "$HOME/key" -o UserKnownHostsFile="$HOME/known_hosts" -o BatchMode=yes "$@"'
RUNNER, UNIT = "twinshore-service@pg:sql", "postgresql@15-ha"
VOLUME_GROUP = "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=vgchange -ay data\nExecStop=vgchange -an data\n"
MOUNT = "[Unit]\nAfter=data.service\n[Mount]\nWhat=/dev/data/files\nWhere=/srv/files\nOptions=_netdev\n"
SYSTEM = "postgresql", "postgresql openssh-server lvm2"
SECONDS = 900


def server_system(name, packages):
    def install(draft):
        sh(["cp", "-aT", str(base_system()), str(draft)])
        for proxy in re.findall(r"^Acquire::https?::Proxy .*", sh(["apt-config", "dump"]), re.M):
            (draft / "etc/apt/apt.conf.d/proxy").write_text(proxy + "\n")
        trixie.inside(draft, f"apt-get -q update; {trixie.INSTALL} install psmisc iproute2 {packages}; apt-get clean")
    return cached(f"{base_system().name}-{name}", install)


class Lab(contextlib.ExitStack):
    def __init__(self, build, work):
        super().__init__()
        self.build, self.work, self.linux, self.guests = build, work, kernel(), {}
        self.environment = {key: value for key, value in os.environ.items() if key != "TWINSHORE_CLIENT_CONFIG"}
        self.environment.update(HOME=str(work), PATH=f"{work}/bin:{os.environ['PATH']}", PGCONNECT_TIMEOUT="5")
        self.callback(lambda: [guest.end() for guest in self.guests.values()])

    def prepare_workstation(self):
        self.run("mkdir bin; for dir in etc var/lib; do mkdir -p upper/$dir work/$dir; mount -t overlay overlay "
                 "-o lowerdir=/$dir,upperdir=$PWD/upper/$dir,workdir=$PWD/work/$dir /$dir; done",
                 "mount -t tmpfs run /run",
                 "ip link set lo up; ip link add lan up type bridge; ip address add 10.0.2.1/16 dev lan",
                 *(f"ip tuntap add {name} mode tap; ip link set {name} up master lan" for name in GUESTS),
                 "ssh-keygen -q -t ed25519 -N '' -f key; ln -s /bin/true bin/systemctl")
        (self.work / "bin/ssh").write_text(f"#!/bin/sh\n{SSH}\n")
        (self.work / "bin/ssh").chmod(0o755)
        for program in "twinshore", "twinshore-witness":
            (self.work / "bin" / program).symlink_to(find_bin(self.build, program))

    def prepare_guests(self):
        root = self.work / "root"
        sh(["cp", "-a", str(server_system(*SYSTEM)), str(root)])
        for name, folder in PROGRAMS.items():
            program = find_bin(self.build, name)
            shutil.copy(program, root / "usr" / folder)
            put_libraries(root, program)
        for path in [*self.build.glob("tools/deploy/systemd/*.service"),
                     self.build / "tools/deploy/systemd/60-twinshore.rules"]:
            folder = "udev/rules.d" if path.suffix == ".rules" else "systemd/system"
            (root / "usr/lib" / folder / path.name).write_text(path.read_text().replace("/usr/local/", "/usr/"))
        install_nbd_driver(self.linux, root)
        shutil.copy(ROOT / "tests/distro/boot", root / "usr/local/bin")
        sh(["install", "-D", "-m", "600", str(self.work / "key.pub"), str(root / "root/.ssh/authorized_keys")])
        host_key = (root / "etc/ssh/ssh_host_ed25519_key.pub").read_text()
        (self.work / "known_hosts").write_text(f"{','.join(GUESTS.values())} {host_key}")
        for name, text in ("console.service", CONSOLE), ("data.service", VOLUME_GROUP), ("srv-files.mount", MOUNT):
            (root / "etc/systemd/system" / name).write_text(text)
        trixie.inside(root, "systemctl enable console systemd-networkd; systemctl disable postgresql; systemctl mask "
                            "serial-getty@ttyS0 getty@tty1 getty-static systemd-networkd-wait-online lvm2-monitor")
        for name, address in GUESTS.items():
            (root / "etc/hostname").write_text(name + "\n")
            (root / "etc/systemd/network/lan.network").write_text(NETWORK.format(mac=self.mac(name), address=address))
            sh(["mkfs.ext4", "-q", "-d", str(root), str(self.work / f"{name}.disk"), "2G"])
        shutil.rmtree(root)
        self.initrd = initramfs(self.linux, str(self.work / "initrd"), shutil.which("busybox"),
                                ("loop", "dm-mirror", "dm-log"), init=ROOT / "tests/distro/boot", without=("nbd",))

    @staticmethod
    def mac(name):
        return f"02:00:00:00:00:0{list(GUESTS).index(name) + 1}"

    def boot(self, *names):
        for name in names:
            self.guests[name] = Machine(self.linux, self.initrd, "--verbose" in sys.argv, [
                "-cpu", "qemu64", "-drive", f"file={self.work}/{name}.disk,if=virtio,format=raw,cache=unsafe",
                "-netdev", f"tap,id=lan,ifname={name},script=no,downscript=no",
                "-device", f"virtio-net-pci,netdev=lan,romfile=,mac={self.mac(name)}"], forward=",restrict=on")
        for name in names:
            self.guests[name].wait("up", SECONDS)
            self.run(until(f"ssh -o ConnectTimeout=20 {GUESTS[name]} true"))

    def allow_for_emulation(self):
        """A site shares one emulated CPU with PostgreSQL, and pauses for longer than the default timers allow."""
        for name in GUESTS:
            with open(self.work / "cluster" / name / "twinshored.yaml", "a", encoding="ascii") as config:
                config.write(f"busy_poll: false\ntimers: {json.dumps(PATIENT_TIMERS)}\n")
        quorum_timers = {key: PATIENT_TIMERS[key] for key in ("heartbeat", "election")}
        with open(self.work / "cluster/witness/witness.yaml", "a", encoding="ascii") as config:
            config.write(f"timers: {json.dumps(quorum_timers)}\n")

    def start_witness(self):
        witness = subprocess.Popen([self.work / "bin/twinshore-witness"], stderr=subprocess.DEVNULL,
                                   preexec_fn=die_with_parent)
        self.callback(witness.wait)
        self.callback(witness.kill)

    def run(self, *scripts):
        """In one shell, whose exported variables last.  Returns its output."""
        script = "\n".join(["[ ! -e variables ] || . ./variables", *scripts, "export -p > variables"])
        done = subprocess.run(["sh", "-ec", script], cwd=self.work, env=self.environment, stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=SECONDS, check=False)
        if "--verbose" in sys.argv:
            print(script, done.stdout, flush=True)
        for name, guest in self.guests.items() if done.returncode else ():
            guest.verbose = True
            guest.tell("run", f"echo; echo {name}; journalctl -b -n 60 --no-pager > /dev/ttyS0", seconds=120)
        expect(script, done.returncode == 0, done.stdout[-3000:])
        return done.stdout

    def tutorial(self, heading):
        return as_root(heading, "docs/start/ha-postgres.md")

    def on(self, name, *scripts):
        return self.run(*(f"ssh {GUESTS[name]} sh -e <<'END'\n{script}\nEND" for script in scripts))

    def await_service(self, machine, standby):
        self.run(until(f"twinshore service list | grep -E '^pg/sql +running +{machine} .* {standby}$'"),
                 until("psql -c 'TABLE notes'"))

    def await_sync(self):
        self.run(until("twinshore wait pg --for primary --for in-sync --timeout 20s"))

    def server_start(self):
        return self.run("psql -XAtc 'SELECT pg_postmaster_start_time()'")

    def sql(self, query):
        """The connection times out, because a dead server never closes it."""
        return subprocess.run(["sh", "-c", '. ./variables; exec psql -XAtc "$0" tcp_user_timeout=5000\\ '
                               'keepalives_idle=2\\ keepalives_interval=1', query], cwd=self.work,
                              capture_output=True, text=True, timeout=SECONDS, check=False)

    @contextlib.contextmanager
    def committing(self):
        """Afterwards, the database has each row whose commit was acknowledged."""
        committed, done = [], threading.Event()

        def commit():
            while not done.wait(0.2):
                answer = self.sql("INSERT INTO numbers DEFAULT VALUES RETURNING id")
                committed.extend(answer.stdout.split()[:1] if answer.returncode == 0 else [])

        def await_commits():
            count = len(committed)
            wait_for("the client commits", SECONDS, lambda: len(committed) > count + 3)

        self.run("psql -c 'CREATE TABLE IF NOT EXISTS numbers (id uuid DEFAULT gen_random_uuid())'")
        client = threading.Thread(target=commit)
        client.start()
        try:
            await_commits()
            yield
            await_commits()
        finally:
            done.set()
            client.join()
        missing = set(committed) - set(self.run("psql -XAtc 'TABLE numbers'").split())
        expect("no committed row is lost", not missing, missing)


def the_first_tutorial_sets_up_the_pair(lab):
    init, _, *create = setup_from_directories()
    lab.boot(*GUESTS)
    lab.run(init)
    lab.allow_for_emulation()
    lab.run("sh cluster/install.sh witness admin client")
    lab.start_witness()
    lab.run(until("twinshore wait --for sites-up --timeout 5s"), *create)
    lab.await_sync()


def the_tutorial_runs_postgresql_and_moves_it(lab):
    for heading in "Prepare the volume", "Create the database", "Add the service", "Use it":
        follow(lab.tutorial(heading), lab.run)
    expect("the row moves with it", "before" in follow(lab.tutorial("Move it"), lab.run))
    lab.await_service("east", "west")
    lab.on("west", f"if systemctl start {UNIT}; then exit 1; fi; test ! -e /srv/sql/data",
           "! ip address | grep 10.0.0.50")


def a_power_cut_loses_no_commit(lab):
    lab.await_sync()
    lab.run(until("twinshore switchover pg --to east"))
    lab.await_sync()
    query, listing, after_the_return = blocks(lab.tutorial("Cut the power"))
    with lab.committing():
        lab.guests.pop("east").end()
        run_block(query, lab.run)
    run_block(listing, lab.run)
    lab.run(until("twinshore status pg | grep 'no machine stands by'"))
    lab.boot("east")
    run_block(after_the_return, lab.run)
    lab.await_service("west", "east")


def the_storage_and_the_runner_only_pause_it(lab):
    started = lab.server_start()
    lab.await_sync()
    with lab.committing():
        lab.on("west", "systemctl restart twinshored")
        lab.await_sync()
        lab.on("west", f"kill -KILL $(systemctl show -P MainPID {RUNNER})",
               until(f"journalctl -u {RUNNER} -n 1 -o cat | grep -x 'pg/sql: running' && "
                     f"test $(systemctl show -P NRestarts {RUNNER}) = 1"))
    expect("PostgreSQL was not restarted", lab.server_start() == started)


def a_machine_that_was_cut_off_cleans_up(lab):
    lab.await_sync()
    with lab.committing():
        lab.run("ip link set west nomaster")
        lab.await_service("east", "west .silent.")
    lab.run("ip link set west master lan")
    lab.await_service("east", "west")
    lab.on("west", f"! systemctl -q is-active {UNIT} && ! findmnt /srv/sql && ! twinshore attached | grep pg/sql")


def a_stray_shell_does_not_block_a_move(lab):
    lab.on("east", "systemd-run --unit stray --working-directory /srv/sql sleep infinity")
    lab.run("twinshore service move pg/sql --to west")
    lab.on("east", "! findmnt /srv/sql && ! systemctl -q is-active stray")


def a_shutdown_hands_it_over(lab):
    lab.await_sync()
    with lab.committing():
        west = lab.guests.pop("west")
        west.send("run", "systemctl poweroff")
        west.p.communicate(timeout=SECONDS)
        lab.await_service("east", "west .*")
    log = lab.on("east", "tac /var/log/postgresql/postgresql-15-ha.log | sed '/starting PostgreSQL/q'")
    expect("the check leaves no errors in the log", "authentication failed" not in log, log)
    expect("PostgreSQL needed no recovery", "was shut down" in log and "not properly" not in log, log)
    expect("the shutdown is no failure", "last failure" not in lab.run("twinshore service list"))
    lab.boot("west")
    lab.await_service("east", "west")


def a_rollback_restarts_it(lab):
    lab.await_sync()
    lab.run("twinshore snapshot create pg@good", "psql -c \"INSERT INTO notes VALUES ('mistake')\"",
            "twinshore rollback pg@good --force", until("psql -c 'TABLE notes' > notes && ! grep mistake notes"))


def mistakes_are_refused(lab):
    add = "twinshore service add pg/db --mount /srv/x"
    lab.on("west", *(f"if {command} 2> /run/said; then exit 1; fi; cat /run/said; grep -q '{cause}' /run/said"
                     for command, cause in ((f"{add} --start postgresql", "only wraps others"),
                                            (f"{add} --start postgresql@15-main", "is enabled"),
                                            ("twinshore service add pg/db --mount /etc", "is not empty"),
                                            (add, "have a filesystem"))),
           "test ! -e /etc/twinshore/services/pg:db.json")


def a_damaged_filesystem_moves_nothing(lab):
    attach = "twinshore attach pg/db --device auto"
    device, refusals = "/dev/twinshore/pg/db", "journalctl -u twinshore-service@pg:db | grep -c 'stopping.*by hand'"
    lab.on("east", f"{attach}; mkfs.ext4 -q {device} 8M; twinshore detach pg/db")
    for name in GUESTS:
        lab.on(name, "twinshore service add pg/db --mount /srv/x")
    lab.on("east", f"twinshore service stop pg/db; {attach}",
           f"printf 'clri <2>\\nssv state 2\\n' | debugfs -w -f - {device}; twinshore detach pg/db",
           "! twinshore service start pg/db")

    def counts():
        return sorted(int(lab.on(name, f"{refusals} || true")) for name in GUESTS)
    wait_for("one machine keeps trying", SECONDS, lambda: counts()[1] > 2)
    expect("the other never gets it", counts()[0] == 0)
    lab.run("twinshore service stop pg/db")


def lvm_moves_data_in_and_becomes_a_service(lab):
    """The page for users of DRBD.  A loop device stands for /dev/drbd0."""
    steps = commands(as_root("Move the data in", "docs/start/from-drbd.md"))
    create, move = steps.replace("100GiB", "32MiB").replace("/dev/drbd0", "/dev/loop0").split("\n", 1)
    lab.on("east", "truncate -s 24M /run/old; losetup /dev/loop0 /run/old; vgcreate data /dev/loop0",
           "lvcreate -n files -L 16M data; mkfs.ext4 -q /dev/data/files; systemctl start srv-files.mount",
           "echo kept > /srv/files/note")
    lab.run(create)
    lab.on("east", move, "umount /srv/files; vgchange --setautoactivation n data; vgchange -an data",
           "twinshore detach pg/lvm")
    for name in GUESTS:
        lab.on(name, "twinshore service add pg/lvm --start data.service --start srv-files.mount")
    lab.run("twinshore service move pg/lvm --to west")
    lab.on("west", "grep kept /srv/files/note")


def remove_undoes_add(lab):
    for name in GUESTS:
        lab.on(name, "twinshore service remove pg/sql", f"cd /etc/systemd/system; test ! -e {UNIT}.service.d; "
               "test ! -e srv-sql.mount",
               f"! systemctl -q is-enabled {RUNNER} && ! findmnt /srv/sql")
    lab.run("twinshore volume delete pg/sql")


SCENES = (the_first_tutorial_sets_up_the_pair, the_tutorial_runs_postgresql_and_moves_it, a_power_cut_loses_no_commit,
          the_storage_and_the_runner_only_pause_it, a_machine_that_was_cut_off_cleans_up,
          a_stray_shell_does_not_block_a_move, a_shutdown_hands_it_over, a_rollback_restarts_it, mistakes_are_refused,
          a_damaged_filesystem_moves_nothing, lvm_moves_data_in_and_becomes_a_service, remove_undoes_add)


def run(build):
    if not all(map(shutil.which, ("ssh", "psql"))) or not os.path.exists("/dev/net/tun"):
        raise Skipped("needs ssh, psql and /dev/net/tun")
    kernel()
    server_system(*SYSTEM)
    if "--inside" not in sys.argv:
        os.execvp("unshare", ["unshare", "--net", "--mount", sys.executable, *sys.argv, "--inside"])
    with tempfile.TemporaryDirectory(prefix="ts-service-") as work, Lab(build, Path(work)) as lab:
        lab.callback(subprocess.run, ["umount", "--lazy", "/etc", "/var/lib"])
        lab.prepare_workstation()
        lab.prepare_guests()
        play([(scene.__name__, lambda scene=scene: scene(lab)) for scene in SCENES])
    return len(SCENES)


if __name__ == "__main__":
    sys.exit(outcome(run, Path(sys.argv[1]).resolve()))
