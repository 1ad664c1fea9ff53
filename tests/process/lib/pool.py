# SPDX-License-Identifier: Apache-2.0
"""Three or four synchronous sites as real processes, and writers that reach their volumes through `attach`."""
import json
import os
import shutil
import signal
import subprocess

from cases import Sites
from cluster import Failed, die_with_parent, wait_for
from scenes import SOME, expect

NAMES = ("east", "west", "north", "south")
SITE_KEYS = ("primary", "peer", "second_peer")
TIMERS = "default, hold_down: 100ms, peer_drop: 2s, lease: 2500ms"  # five daemons share a busy machine


class Pool(Sites):
    """Four sites have a witness as the fifth member, and three need none.  With etcd, no site votes."""

    def __init__(self, count=3, etcd=False, builds=None, **options):
        super().__init__(**{"size": "128MiB", "memory": "64MiB", "timers": TIMERS, "sites": NAMES[:count],
                            "quorum": "etcd" if etcd else "witness", "versions": builds, **options})
        self.writers = []

    def __enter__(self):
        super().__enter__()
        for site in () if self.stopped else set(self.sites) - set(self.builds):
            wait_for(f"{site} sees all sites and members", 60, lambda site=site: self.sees_all(site))
        return self

    def __exit__(self, kind, value, trace):
        for w in self.writers:
            w.kill()
        super().__exit__(kind, value, trace)

    def sees_all(self, site):
        rc, doc = self.run(site, "status", "--cluster")
        return (rc == 0 and doc["confirmed"] and all(s["state"] not in ("down", "unknown") for s in doc["sites"])
                and (self.etcd or all(m["reachable"] for m in self.status(site)["quorum"]["members"])))

    def resume(self, site):
        self.start(site)
        self.wait_admin(site)

    def reload(self, site):
        self.write_config(site)
        self.procs[site].send_signal(signal.SIGHUP)

    def destroy(self, site):
        self.reboot(site)
        for path in self.store_paths(site):
            os.unlink(path)
        shutil.rmtree(self.path(site, "quorum"), ignore_errors=True)

    def running(self):
        return [site for site in self.sites if site in self.procs]

    def placement(self):
        """The groups of `status --cluster`, by name."""
        return {g["name"]: g for g in self.ctl(self.running()[0], "status", "--cluster")["groups"]}

    def sites_of(self, group):
        g = self.placement()[group]
        return g["primary"], g["peer"]

    def at_primary(self, group, *args):
        """A command that is repeated while the role moves."""
        admin = ",".join(self.path(site, "admin") for site in self.running())
        return json.loads(self.sh([self.bin("twinshore"), "--admin", admin, "--json", *args], timeout=60))

    def add(self, group, *options, at="east"):
        """A group with one volume, once it has all its copies; returns its sites."""
        self.ctl(at, "group", "create", group, *options)
        self.at_primary(group, "volume", "create", f"{group}/db", "--size", "8MiB")
        g = self.settled(group)[group]
        return g["primary"], g["peer"]

    def settled(self, *groups, without=()):
        """Wait until these groups, or all, are in sync at running sites and are not moving."""
        def check():
            now = self.placement()
            usable = set(self.running()) - set(without)
            return now if all(g["move"] is None and all(g.get(key) in usable | {None} for key in SITE_KEYS)
                              and g["in_sync"] == max(g["copies"] or 0, sum(bool(g.get(key)) for key in SITE_KEYS))
                              for name, g in now.items() if name in groups or not groups) else None
        try:
            return wait_for("the groups have all their copies", 120, check)
        except Failed as e:
            raise Failed(f"{e}: {self.placement()}") from e

    def wait_reason(self, site, group, text):
        return wait_for(f"{site} says of {group}: {text}", 90,
                        lambda: (lambda g: g if g and text in g["reason"] else None)(self.group(site, group)))

    def wait_released(self, site, *groups):
        def check():
            status = self.status(site)
            return status and not {g["name"] for g in status["groups"]} & set(groups)
        wait_for(f"{site} has deleted its replaced replicas", 90, check)

    def events(self, site, group):
        return [e for e in self.ctl(site, "events")["events"] if e["group"] == group]


class AttachedWriter:
    """ack_writer on one connection to an attach helper that knows all sites."""

    def __init__(self, pool, group):
        self.pool, self.group, self.writer = pool, group, None
        self.program = os.path.join(pool.build, "tests/process/ack_writer")
        self.record, socket = pool.path(group, "record"), pool.path(group, "socket")
        self.uri = f"nbd+unix:///{group}/db?socket={socket}"
        state = ["--state", pool.path(group, "state")]
        with open(pool.path(group, "attach.log"), "ab") as log:
            self.helper = subprocess.Popen(
                [pool.bin("twinshore"), "attach", f"{group}/db", "--socket", socket, "--foreground", *state,
                 *(f"--site=unix:{pool.path(site, 'nbd')}" for site in pool.sites)],
                stdout=log, stderr=log, preexec_fn=die_with_parent)
        pool.writers.append(self)
        wait_for(f"{group} is attached", 60, lambda: [a["state"] for a in json.loads(
            pool.sh([pool.bin("twinshore"), "--json", "attached", *state]))["attached"]] == ["served"])
        self.writer = subprocess.Popen(
            [self.program, "write", "--record", self.record, "--seconds", "900", "--rate", "30",
             "--window-mib", "4", self.uri], stdout=subprocess.PIPE, text=True, preexec_fn=die_with_parent)
        self.some()

    def _recorded(self):
        return os.path.getsize(self.record) if os.path.exists(self.record) else 0

    def some(self):
        size = self._recorded() + SOME // 4
        wait_for(f"writes to {self.group} are acknowledged", 90,
                 lambda: self._recorded() >= size or self.writer.poll() is not None)

    def finish(self):
        """The writer has seen no error and has kept its connection."""
        self.some()
        self.writer.terminate()
        out, _ = self.writer.communicate(timeout=120)
        expect(f"the writer of {self.group} ends well", self.writer.returncode == 0, out)
        report = json.loads(out)
        expect(f"the writer of {self.group} saw no error", report["connects"] == 1, report)

    def verify(self):
        r = subprocess.run([self.program, "verify", "--record", self.record, self.uri], capture_output=True, text=True,
                           timeout=120, check=False)
        expect(f"{self.group} has every acknowledged write", r.returncode == 0, r.stdout + r.stderr)

    def kill(self):
        for p in (self.writer, self.helper):
            if p is not None:
                p.kill()
                p.wait(30)
