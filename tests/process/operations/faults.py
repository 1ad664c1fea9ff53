# SPDX-License-Identifier: Apache-2.0
"""Signals, restarts and a flapping link, from their own thread, so that they hit commands and I/O at any moment."""
import random
import signal
import threading

from cluster import Failed


class Faults:
    def __init__(self, run, seed):
        self.run, self.cluster, self.rng = run, run.cluster, random.Random(f"faults {seed}")
        self.stopping, self.released = threading.Event(), threading.Event()
        self.busy = threading.Lock()  # whoever holds it has all members running
        threading.Thread(target=self._main, daemon=True).start()

    def stop(self):
        with self.busy:
            self.stopping.set()

    def _main(self):
        while not self.stopping.is_set():
            # Counting operations keeps the number of faults independent of the machine's speed.
            due = self.run.steps_done + self.rng.randrange(10)
            while self.run.steps_done < due and not self.stopping.wait(0.01):
                pass
            self.stopping.wait(self.rng.choice((0.02, 0.1, 1)) * self.rng.random())
            with self.busy:
                if not self.stopping.is_set():
                    self.run.guarded(self._one)
        self.released.wait()  # the daemons die with the thread that started them

    def _handles_sigterm(self, member):
        """False until the program has been loaded and has taken over the signal."""
        with open(f"/proc/{self.cluster.procs[member].pid}/status", encoding="ascii") as status:
            masks = [int(line.split()[1], 16) for line in status if line.startswith(("SigBlk", "SigCgt"))]
        return any(mask >> (signal.SIGTERM - 1) & 1 for mask in masks)

    def _end(self, member, how):
        self.run.check()
        self.run.note(f"{how.name} to {member}")
        self.run.counts[how.name] += 1
        starting = not self._handles_sigterm(member)
        code = self.cluster.kill(member, how)
        expected = {-how} if how == signal.SIGKILL else {0, -how} if starting else {0}
        if code not in expected:
            raise Failed(f"{member} ended with {code} after {how.name}")

    def _flap(self):
        self.run.note("the link flaps")
        self.run.counts["link flaps"] += 1
        for _ in range(self.rng.randint(1, 3)):
            self.cluster.link.say("hold")
            self.stopping.wait(self.rng.uniform(0.2, 1.5))
            self.cluster.link.say("go")
            self.stopping.wait(self.rng.uniform(0, 0.5))

    def _congest(self):
        rate = self.rng.choice((2, 12)) * 10**6
        self.run.note(f"the link carries only {rate} bytes a second")
        self.run.counts["slow links"] += 1
        self.cluster.link.say(f"--rate {rate}")
        self.stopping.wait(self.rng.uniform(1, 3))
        self.cluster.link.say("--rate 0")

    def _one(self):
        rng, cluster = self.rng, self.cluster
        if getattr(cluster, "link", None) and rng.random() < 0.4:
            if rng.random() < 0.5:
                self._congest()
            self._flap()
            return
        victims = rng.choice([[m] for m in cluster.all + 2 * cluster.sites[:2]] + [cluster.sites, cluster.all])
        signals = (signal.SIGKILL, signal.SIGTERM)
        if rng.random() < 0.1:
            self.run.note(f"SIGSTOP to {victims[0]}")
            cluster.freeze(victims[0])
            self.stopping.wait(rng.uniform(0.2, 1.5))
            cluster.thaw(victims[0])
            return
        how = rng.choice(signals)
        for member in victims:
            self._end(member, how)
            if rng.random() < 0.3:
                self.run.note(f"reboot of {member}")
                cluster.reboot(member)
        for member in rng.sample(victims, len(victims)):
            self.stopping.wait(rng.choice((0, 0.3, 2.5)) / len(victims))
            while rng.random() < 0.25:
                cluster.start(member)
                self.stopping.wait(rng.choice((0.01, 0.05, 0.4)) * rng.random())
                self._end(member, rng.choice(signals))
            self.run.note(f"start {member}")
            cluster.start(member)
