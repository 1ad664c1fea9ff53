#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""An administrator who does only what he is advised gets every writer going and every group in sync.

This is tests/sim/obedient.c on real processes. A pair with default settings has one writer behind a helper, and one on
plain TCP. A storm draws copies that fill the stores, their interruption and deletion, killed helpers, first audits, a
stalled link and reboots. One site may also lose map pages or its disk.

The administrator then reads the `remedies` of problems and refusals, and no sentence. He deletes only scratch volumes,
and grows a store only if the other volumes do not fit. In the end, both copies must have every acknowledged write.
"""
import argparse
import concurrent.futures
import contextlib
import fcntl
import functools
import os
import random
import shutil
import subprocess
import sys
import threading
import time
from pathlib import Path

import nbd

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / folder) for folder in ("lib", "")]
from attach.test_follow import Attachment  # noqa: E402
from cases import MIB  # noqa: E402
from cluster import Cluster, Failed, expect, serves, wait_for  # noqa: E402
from daemons import DaemonFailed, die_with_parent  # noqa: E402
from starvation import stretch  # noqa: E402
from stores.test_damage import lose_leaf  # noqa: E402
from stores.test_dead_ends import distrust_counts  # noqa: E402

GROUPS, STORE_BYTES, CHUNK = ("pg", "app"), 96 * MIB, 256 << 10
STEADY_S, PATIENCE_S, COMMANDS_MAX = 4, 150, 40  # a full replica retries once a minute
HARMLESS = {"cpu-starved", "event-loop-blocked", "access-open", "access-local-only", "store-low"}


def content(version):
    return random.Random(version).randbytes(4096) * (CHUNK // 4096) if version else bytes(CHUNK)


def tcp(c, site, volume):
    return f"nbd://127.0.0.1:{c.nbd_port(site)}/{volume}"


class Writer(threading.Thread):
    """Writes a chunk now and then, and all of them on request. It repeats a write until that is acknowledged."""

    def __init__(self, size, uris):
        super().__init__(daemon=True)
        self.uris, self.versions, self.due = uris, [0] * (size // CHUNK), []
        self.handle, self.acknowledged_at, self.ends, self.is_abandoned = None, 0, False, False

    def rewrite(self):
        self.due = list(range(len(self.versions)))

    def attempt(self, chunk, version):
        for uri in () if self.handle else self.uris():
            with contextlib.suppress(nbd.Error):
                handle = nbd.NBD()
                handle.connect_uri(uri)
                self.handle = handle
                break
        try:
            if self.handle:
                cookie = self.handle.aio_pwrite(nbd.Buffer.from_bytearray(bytearray(content(version))), chunk * CHUNK)
                while not self.handle.aio_command_completed(cookie) and not self.is_abandoned:
                    self.handle.poll(200)
                return True
        except nbd.Error:
            self.handle = None
        time.sleep(0.3)
        return False

    def run(self):
        for version in range(1, sys.maxsize):
            if not self.due:
                time.sleep(0.2)
            chunk = self.due.pop() if self.due else version * 7 % len(self.versions)
            while not self.attempt(chunk, version) and not self.is_abandoned:
                pass
            self.versions[chunk], self.acknowledged_at = version, time.monotonic()
            if self.ends or self.is_abandoned:
                self.handle = None
                return

    def check(self, uri):
        handle = nbd.NBD()
        handle.connect_uri(uri)
        for chunk, version in enumerate(self.versions):
            expect(f"chunk {chunk} of {uri} has its last write", handle.pread(CHUNK, chunk * CHUNK) == content(version))
        handle.shutdown()


class Scene:
    def __init__(self, c, seed):
        self.c, self.seed, self.rng, self.journal = c, seed, random.Random(f"obedient {seed}"), []
        self.scratch, self.copies, self.writers, self.damaged, self.is_stalled = [], {}, {}, None, False
        self.helper = Attachment(c, *(word for site in c.sites for word in ("--site", f"127.0.0.1:{c.nbd_port(site)}")))
        self.room, self.live, self.dead_disk = 0, 0, None

    def note(self, text):
        self.journal.append(f"{time.strftime('%T', time.gmtime())} {text}")

    def primary(self, group):
        return next((site for site in self.c.sites if site in self.c.procs and serves(self.c.group(site, group))), None)

    def command(self, site, *words):
        """Returns the refusal, or None."""
        status, answer = self.c.run(site, *words) if site else (1, {"error": "no site serves the group"})
        self.note(f"{' '.join(words)} at {site}: {answer['error'] if status else 'ok'}")
        return answer if status else None

    def helper_uris(self):
        """As its unit would, this starts a helper that has died."""
        self.helper.attach("--timeout", "10m")
        return [f"nbd+unix:///pg/db?socket={self.helper.socket}"]

    def set_up(self):
        c, sizes = self.c, [4 * MIB]
        for group in GROUPS:
            wait_for("a group can be created", 60, lambda: not self.command("east", "group", "create", group))
        self.room = c.status("east")["store"]["free"]
        sizes.insert(self.rng.randrange(2), self.share(110 if self.seed % 6 == 0 else self.rng.randint(35, 70)))
        self.live = sum(sizes)
        for group, size, uris in zip(GROUPS, sizes, (self.helper_uris, lambda: [tcp(c, s, "app/db") for s in c.sites])):
            c.ctl(wait_for(f"{group} is served", 60, lambda: self.primary(group)),
                  "volume", "create", f"{group}/db", "--size", str(size))
            self.writers[group] = Writer(size, uris)
            if size == min(sizes) or self.rng.random() < 0.5:
                self.writers[group].rewrite()
            self.writers[group].start()

    def share(self, percent):
        return self.room * percent // 100 // MIB * MIB

    def close(self):
        for volume in list(self.copies):
            self.interrupt(volume)
        for writer in self.writers.values():
            writer.is_abandoned = True
        for member in list(self.c.procs) if any(writer.is_alive() for writer in self.writers.values()) else ():
            self.c.kill(member)
        for writer in self.writers.values():
            writer.join(stretch(5))
        self.helper.close()

    # --- the storm ---
    def copy(self, _):
        group = self.rng.choice(GROUPS)
        volume, size = f"{group}/scratch{len(self.journal)}", str(self.share(self.rng.randint(20, 120)))
        if not self.command(site := self.primary(group), "volume", "create", volume, "--size", size):
            self.scratch.append(volume)
            self.copies[volume] = subprocess.Popen(
                ["nbdcopy", "--", "[", "nbdkit", "--exit-with-parent", "random", size, "]", tcp(self.c, site, volume)],
                stderr=subprocess.DEVNULL, preexec_fn=die_with_parent)

    def interrupt(self, volume):
        if copy := self.copies.pop(volume, None):
            copy.terminate()
            copy.wait()

    def delete(self, volume):
        refusal = self.command(self.primary(volume.split("/")[0]), "volume", "delete", volume)
        if not refusal or "not_found" in str(refusal):
            self.scratch.remove(volume)
        return refusal

    def end_copy(self, _):
        for volume in self.rng.sample(self.scratch, min(1, len(self.scratch))):
            self.interrupt(volume)
            if self.rng.random() < 0.5:
                self.delete(volume)

    def rewrite(self, _):
        self.writers[self.rng.choice(GROUPS)].rewrite()

    def kill_helper(self, _):
        for attached in self.helper.command("attached")[1]["attached"]:
            if attached["pid"]:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(attached["pid"], 9)

    def stall(self, _):
        self.is_stalled = not self.is_stalled
        self.c.link.say("hold" if self.is_stalled else "go")

    def reboot(self, site):
        (self.c.reboot if site in self.c.procs else self.c.start)(site)

    def audit(self, site):
        if site in self.c.procs and not self.c.wait_admin(site)["store"]["audit_percent"]:
            self.c.stop(site)
            distrust_counts(self.c.path(site, "store"))
            self.c.start(site)

    def miss_a_deletion(self, site):
        self.c.reboot(site)
        time.sleep(3)
        for volume in list(self.scratch):
            self.interrupt(volume)
            self.delete(volume)
        for writer in self.writers.values():
            writer.rewrite()
        time.sleep(4)
        self.c.start(site)

    def is_in_sync(self):
        return all(site in self.c.procs and [g["state"] for g in (self.c.status(site) or {}).get("groups", [])]
                   == ["in-sync"] * len(GROUPS) for site in self.c.sites)

    def lose_disk(self, site):
        """The store moves into a memory file, which is then sealed against writes."""
        path, disk = self.c.path(site, "store"), os.memfd_create("store", os.MFD_ALLOW_SEALING | os.MFD_CLOEXEC)
        self.c.cleanup.callback(os.close, disk)
        self.c.stop(site)
        shutil.copyfile(path, f"/proc/self/fd/{disk}")
        os.unlink(path)
        os.symlink(f"/proc/{os.getpid()}/fd/{disk}", path)
        self.c.start(site)
        self.give_roles(site)
        if self.is_in_sync():
            fcntl.fcntl(disk, fcntl.F_ADD_SEALS, fcntl.F_SEAL_WRITE)
            self.dead_disk = site

    def give_roles(self, site):
        self.c.wait_admin(site)
        for group in GROUPS:
            self.c.run(site, "wait", group, "--for", "in-sync", "--timeout", "10s")
            if self.rng.random() < 0.7:
                self.command(self.primary(group), "switchover", group, "--to", site)

    def lose_pages(self, site):
        self.c.stop(site)
        lose_leaf(self.c, site, 1)
        self.c.start(site)
        self.give_roles(site)
        self.command(site, "scrub")

    def storm(self, events):
        """After a loss, the other site stays up: the damaged one would otherwise get the only copy of some writes."""
        loss, loss_from = {0: self.lose_disk, 1: self.lose_pages}.get(self.seed % 5), self.rng.randrange(events // 2)
        faults = (self.stall, self.reboot, self.audit, self.miss_a_deletion)
        for index in range(events):
            time.sleep(self.rng.uniform(0.3, 2))
            event = self.rng.choice((*faults, *[self.copy] * 3, *[self.end_copy] * 2, self.rewrite, self.kill_helper))
            site = self.rng.choice(self.c.sites)
            if loss and not self.damaged and index >= loss_from and not self.is_stalled and self.is_in_sync():
                event, self.damaged = loss, site
            if not (self.damaged and event in faults):
                self.note(f"{event.__name__} {site}")
                event(site)
        for volume in list(self.copies):
            self.interrupt(volume)
        self.c.link.say("go")
        for site in set(self.c.sites) - set(self.c.procs):
            self.c.start(site)
        for writer in self.writers.values():
            writer.rewrite()
        self.note("the faults have stopped")

    # --- the administrator ---
    def problems(self):
        """With the site that reports each, and its group or None."""
        for site in self.c.sites:
            status = self.c.wait_admin(site)
            yield from ((site, None, problem) for problem in status["problems"])
            for group in GROUPS:
                yield from ((site, group, p) for p in self.c.run(site, "explain", group)[1].get("problems", []))

    def is_allowed(self, remedy, site):
        if remedy == "grow-store":  # capacity.md says to leave an eighth free
            size = os.path.getsize(self.c.path(site, "store"))
            return self.live + size // 8 > self.room + (size - STORE_BYTES) * 7 // 8
        if remedy == "replace-store":
            return site == self.dead_disk
        return remedy != "delete-data" or self.scratch

    def delete_data(self):
        for volume in self.rng.sample(self.scratch, len(self.scratch)):
            if (refusal := self.delete(volume)) and "disconnect-clients" in refusal.get("remedies", ()):
                site = self.primary(volume.split("/")[0])
                refusal = (self.command(site, "holder", "set", volume, "nobody", "--force")
                           or self.command(site, "holder", "release", volume) or self.delete(volume))
            if not refusal:
                return None
        return "every deletion is refused"

    def apply(self, reporter, group, remedy, site, missing):
        if remedy == "replace-store":  # what `store replace` does on a machine
            self.c.kill(site)
            os.unlink(self.c.path(site, "store"))
            self.c.format_stores(site)
            self.dead_disk = None
            return self.c.start(site)
        if remedy == "delete-data":
            return self.delete_data()
        if remedy == "grow-store":
            size = os.path.getsize(self.c.path(site, "store")) // MIB + max(missing // MIB + 1, 16)
            return self.command(site, "store", "grow", "--size", f"{size}MiB")
        return self.command(*{"resync-in-place": (site, "resync", "--in-place", group),
                              "switchover": (reporter, "switchover", group, "--to", site),
                              "readmit": (reporter, "volume", "readmit", f"{group}/db")}[remedy])

    def obey(self):
        """Advice counts once it has stood for a moment, so that the engine's own remedies come first."""
        since, acted_at, commands = {}, time.monotonic(), 0
        while True:
            problems, now = [p for p in self.problems() if p[2]["cause"] not in HARMLESS], time.monotonic()
            if not problems and self.is_in_sync() and all(
                    not writer.due and writer.acknowledged_at > now - 1 for writer in self.writers.values()):
                return
            offers = {(reporter, group, remedy, p["remedy_site"]): p["remedy_bytes"] for reporter, group, p in problems
                      for remedy in [r for r in p["remedies"] if self.is_allowed(r, p["remedy_site"])][:1]}
            since = {offer: since.get(offer, now) for offer in offers}
            if steady := [offer for offer, first in since.items() if now - first > STEADY_S]:
                self.note(f"advice: {(offer := self.rng.choice(steady))}")
                del since[offer]
                if not self.apply(*offer, offers[offer]):
                    since, acted_at, commands = {}, time.monotonic(), commands + 1
            if commands > COMMANDS_MAX or now > acted_at + stretch(PATIENCE_S):
                raise Failed("the advice is a dead end:" + "".join(
                    f"\n  {group} at {site}: {p['text']}; {p['advice']}" for site, group, p in problems) + "".join(
                    f"\n  {group} last wrote {now - w.acknowledged_at:.0f} s ago" for group, w in self.writers.items()))
            time.sleep(1)

    def check(self):
        for group, writer in self.writers.items():
            writer.ends = True
            wait_for(f"the last write to {group} is acknowledged", 60, lambda: not writer.is_alive())
        self.helper.close()
        for group, writer in self.writers.items():
            for site in self.c.sites:
                wait_for(f"{site} takes {group}", 90, lambda: self.primary(group) == site or
                         self.command(self.primary(group), "switchover", group, "--to", site) and None)
                writer.check(self.c.uri(site, f"{group}/db"))


def run_seed(args, seed):
    try:
        with Cluster(args.build, size=str(STORE_BYTES), stores={"east": ["store"], "west": ["store"]}, nbd_tcp=True,
                     link={"delay_us": 0}) as c, contextlib.closing(Scene(c, seed)) as scene:
            try:
                scene.set_up()
                scene.storm(args.events)
                scene.obey()
                scene.check()
            except Failed as error:
                raise Failed("\n".join([str(error), *scene.journal])) from None
    except (Failed, DaemonFailed) as error:
        print(f"FAILED seed {seed}: {error}", flush=True)
        return False
    print(f"ok seed {seed}:", *[line.split("'")[-4] for line in scene.journal if " advice: " in line], flush=True)
    return True


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build")
    parser.add_argument("--seeds", default="1..3", metavar="FIRST..LAST")
    parser.add_argument("--events", type=int, default=12, help="of the storm; at least 2")
    parser.add_argument("--jobs", type=int, default=1, help="seeds that run at the same time")
    args = parser.parse_args()
    first, _, last = args.seeds.partition("..")
    with concurrent.futures.ProcessPoolExecutor(args.jobs) as pool:
        results = list(pool.map(functools.partial(run_seed, args), range(int(first), int(last or first) + 1)))
    print(f"{results.count(True)} passed, {results.count(False)} failed, 0 skipped")
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
