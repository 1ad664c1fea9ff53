#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""A service on three machines, through random cuts, freezes, reboots, shutdowns, moves, sicknesses and storage events.

usage: service_model_test.py BUILD [--seeds A..B] [--steps N] [--events NAME,...] [--jobs N]

The seed chooses the events, their machines and their lengths.  Two machines must never have writes acknowledged or the
address at the same time, each start must find every acknowledged write, and a fenced machine must stop the unit.  The
events of the storage and of the runner's own processes must not restart it, and neither must a brief or shared fault of
the links.  A sick machine must lose it, and a load balancer must find only the machine that has it.
"""
import argparse
import os
import random
import shutil
import signal
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "lib"))
from cluster import expect, unwind_on_sigterm, wait_for  # noqa: E402
from scenes import count, play  # noqa: E402
from service_bed import CHECK, HEALTH_PORT, RUNNER, UNIT, Bed  # noqa: E402

MACHINES = ("east", "west", "witness")
AFTER_S = 5


class Run:
    def __init__(self, bed, rng):
        self.bed, self.rng, self.owner, self.discards = bed, rng, None, 0

    def victim(self):
        return self.bed[self.owner if self.rng.random() < 0.75 else self.rng.choice(MACHINES)]

    def outage(self, begin, end):
        """It ends at a random moment around the takeover, or after that.  Meanwhile a command may interfere."""
        m, rng = self.victim(), self.rng
        others = [name for name in MACHINES if name != m.name]
        begin(m)
        command = rng.choice([None, None, ("holder", "release", "pg/db"),
                              ("service", "move", "pg/db", "--to", rng.choice(MACHINES), "--timeout", "3s")])
        if command:
            self.bed.ctl(*command)
        if rng.random() < 0.5:
            time.sleep(rng.uniform(0, 1.6 * AFTER_S))
        else:
            self.bed.await_service(others)
        end(m)

    def cut(self):
        self.outage(lambda m: m.cut(), lambda m: m.cut(False))

    def freeze(self):
        self.outage(lambda m: m.signal_all(signal.SIGSTOP), lambda m: m.signal_all(signal.SIGCONT))

    def reboot(self):
        self.outage(lambda m: m.power_off(), lambda m: m.boot())

    def shut_down(self):
        m, failure = self.victim(), self.bed.service()["last_failure"]
        m.shut_down()
        self.bed.await_service([name for name in MACHINES if name != m.name])
        service = wait_for("the primary answers", 60, self.bed.service)
        expect("a shutdown is no failure", service["last_failure"] == failure, service)
        expect("the runner has finished its stop", m.name != self.owner or
               "pg/db: stopped" in m.journal().rpartition("told to exit")[2])
        m.boot()

    def move(self):
        target = self.rng.choice(MACHINES)
        self.rng.choice([self.bed, *self.bed.machines.values()]).ok("service", "move", "pg/db", "--to", target)
        self.bed.await_service([target])

    def stop(self):
        self.bed.ok("service", "stop", "pg/db")
        expect("it is stopped", not any(m.is_active() or m.has_address() for m in self.bed.machines.values()))
        self.bed.ok("service", "start", "pg/db")

    def restarts(self, action):
        starts = len(self.bed.starts())
        action()
        wait_for("it starts again", 180, lambda: len(self.bed.starts()) > starts)

    def crash(self):
        self.restarts(lambda: self.bed[self.owner].signal_unit(UNIT, signal.SIGKILL))

    def sicken(self, begin, end):
        """`service start` makes the machines forget the faults of earlier events."""
        m = self.bed[self.owner]
        others = [name for name in MACHINES if name != m.name]
        self.bed.ok("service", "start", "pg/db")
        unfit = self.bed[others.pop(self.rng.randrange(2))] if self.rng.random() < 0.5 else None
        if unfit:
            unfit.unplug()
            self.bed.await_state(unfit.name, "unfit")
        starts = len(self.bed.starts())
        begin(m)
        self.bed.await_service(others)
        expect("a load balancer avoids the sick machine", not m.is_healthy())
        end(m)
        if unfit:
            expect("it avoids an unfit machine", not any(r.startswith(unfit.name) for r in self.bed.starts()[starts:]))
            unfit.unplug(False)

    def pull_cable(self):
        self.sicken(lambda m: m.unplug(), lambda m: m.unplug(False))

    def cut_storage(self):
        self.sicken(lambda m: m.cut(networks=["lan"]), lambda m: m.cut(False))

    def hang(self):
        self.sicken(lambda m: m.signal_unit(UNIT, signal.SIGSTOP), lambda m: None)

    def crash_loop(self):
        m = self.bed[self.owner]
        m.extend_unit(UNIT, "Restart=always", f"RestartSec={self.rng.choice([0.1, 2.5, 5, 60])}")
        self.sicken(lambda m: m.write("/etc/crash", ""), lambda m: m.sh("rm /etc/crash"))
        m.extend_unit(UNIT)

    def shared_crash_loop(self):
        """Each machine may try it once."""
        machines = self.bed.machines.values()
        self.bed.ok("service", "start", "pg/db")
        for m in machines:
            m.extend_unit(UNIT, "Restart=always", "RestartSec=3")
        before = [m.journal().count(": starting\n") for m in machines]
        for m in machines:
            m.write("/etc/crash", "")
        wait_for("it stays on the last machine", 300, lambda: ["backoff", "backoff", "failing"] == sorted(
            m["state"] for m in self.bed.service().get("machines", ())))
        self.bed.expect_no_start(self.rng.uniform(10, 25))
        expect("it does not rotate", all(m.journal().count(": starting\n") - starts == (m.name != self.owner)
                                         for m, starts in zip(machines, before)))
        for m in machines:
            m.sh("rm /etc/crash")
        self.bed.await_service()
        for m in machines:
            m.extend_unit(UNIT)

    def links_down(self, names, seconds):
        for name in names:
            self.bed[name].unplug()
        self.bed.expect_no_start(seconds)
        for name in names:
            self.bed[name].unplug(False)

    def flap(self):
        self.links_down([self.victim().name], self.rng.uniform(0, 3))

    def reboot_switch(self):
        self.links_down(self.rng.sample(MACHINES, len(MACHINES)), self.rng.uniform(5, 25))

    def slow_restart(self):
        m = self.bed[self.owner]
        with m.restarting_slowly():
            self.bed.expect_no_start(self.rng.randrange(25))

    def stop_by_hand(self):
        self.bed[self.owner].sh(f"systemctl stop {UNIT}")
        self.bed.expect_no_start(self.rng.uniform(8, 25))

    def upgrade(self):
        with self.bed[self.owner].installing_packages():
            self.stop_by_hand()

    def maintain(self):
        self.bed.ok("service", "maintenance", "pg/db")
        self.stop_by_hand()
        self.bed.ok("service", "maintenance", "pg/db", "--cancel")

    def rollback(self):
        self.discards += 1
        self.bed.ok("snapshot", "create", f"pg@s{self.discards}")
        self.bed.await_service()
        name = self.rng.choice(["pg", "pg/db"])
        self.restarts(lambda: self.bed.ok("rollback", f"{name}@s{self.discards}", "--force"))

    def restart_site(self):
        m = self.bed[self.rng.choice(MACHINES)]
        m.stop_server(self.rng.choice([signal.SIGTERM, signal.SIGKILL]))
        time.sleep(self.rng.uniform(0, 1.6 * AFTER_S))
        m.start_server()

    def freeze_sites(self):
        servers = [self.bed[name].server for name in self.rng.sample(["east", "west"], self.rng.choice([1, 2]))]
        for server in servers:
            server.send_signal(signal.SIGSTOP)
        time.sleep(self.rng.uniform(0, 1.6 * AFTER_S))
        for server in servers:
            server.send_signal(signal.SIGCONT)

    def switchover(self):
        self.bed.ctl("switchover", "pg", "--to", "west" if self.bed.group()["primary"] == "east" else "east")

    def kill_runner(self):
        m = self.bed[self.owner]
        resumed = m.journal().count("resuming")
        m.signal_unit(RUNNER, signal.SIGKILL)
        wait_for("the runner is back", 60, lambda: m.journal().count("resuming") > resumed)

    def kill_helper(self):
        m = self.bed[self.owner]
        m.sh("pkill -KILL -f '[t]winshore attach'")
        wait_for("the attachment is resumed", 60, lambda: "served" in m.run(self.bed.twinshore, "attached").stdout)


PAUSES = ("restart_site", "freeze_sites", "switchover", "kill_runner", "kill_helper", "flap", "reboot_switch")
IN_PLACE = ("slow_restart", "upgrade", "maintain")
EVENTS = ("cut", "cut", "freeze", "freeze", "reboot", "reboot", "move", "move", "stop", "crash", "rollback",
          "pull_cable", "cut_storage", "hang", "crash_loop", "shared_crash_loop", "shut_down", "shut_down",
          *PAUSES, *IN_PLACE)


def run_seed(args, seed):
    def act():
        rng = random.Random(seed)
        events = args.events.split(",") if args.events else rng.choices(EVENTS, k=args.steps)
        with Bed(args.build) as bed:
            bed[rng.choice(MACHINES)].use_networkd()
            order = rng.choice([(), ("--address-last",)])
            bed.add(*rng.sample(MACHINES, len(MACHINES)),
                    options=("--after", f"{AFTER_S}s", *CHECK, "--health-listen", f"0.0.0.0:{HEALTH_PORT}", *order))
            run = Run(bed, rng)
            run.owner = bed.await_settled(len(MACHINES))
            for event in events:
                print(f"seed {seed}: {event}; the service is on {run.owner}", flush=True)
                starts, owner = bed.starts(), run.owner
                getattr(run, event)()
                bed.await_copies()
                run.owner = bed.await_settled(len(MACHINES))
                bed.check_safety(run.discards)
                expect(f"{event} is only a pause", event not in PAUSES or bed.starts() == starts, bed.starts())
                expect(f"{event} moves nothing", event not in IN_PLACE or run.owner == owner)
                wait_for("a load balancer finds it", 60,
                         lambda: [name for name in MACHINES if bed[name].is_healthy()] == [run.owner])
        return " ".join(events)
    play([(f"seed {seed}", act)])


def run_apart(seed):
    """Each seed is a process, because the harness attributes crashes to the whole process."""
    expect(f"seed {seed} passes",
           subprocess.run([sys.executable, *sys.argv, "--seeds", str(seed)], check=False).returncode == 0)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build")
    parser.add_argument("--seeds", default="1")
    parser.add_argument("--steps", type=int, default=5)
    parser.add_argument("--events")
    parser.add_argument("--jobs", type=int, default=1)
    args = parser.parse_args()
    if os.geteuid() != 0 or not shutil.which("systemd-nspawn"):
        print("skipped: needs root and systemd-nspawn")
        return 77
    first, _, last = args.seeds.partition("..")
    seeds = range(int(first), int(last or first) + 1)
    if len(seeds) == 1:
        unwind_on_sigterm()
        return count(lambda: run_seed(args, seeds[0]))
    with ThreadPoolExecutor(args.jobs) as pool:
        return count(*[pool.submit(run_apart, seed).result for seed in seeds])


if __name__ == "__main__":
    sys.exit(main())
