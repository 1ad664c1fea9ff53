# SPDX-License-Identifier: Apache-2.0
"""A group that acknowledges from memory (--ack received), on real processes.

Either site is killed under a writer: every acknowledged write is there.  Both are killed at once: what was flushed is
there, and the content generation tells that the rest may not be.  The guarantee is changed online, both ways.
"""
import json
import os
import subprocess
import time

from cluster import BUILD, Cluster, Failed, die_with_parent, wait_for
from scenes import Writer, Writes, play


class Received(Writes):
    def set_ack(self, site, how):
        self.c.ctl(site, "group", "set", "pg", "--ack", how)
        wait_for(f"acknowledgements are {how}", 10, lambda: (self.c.group(site) or {}).get("ack") == how)

    def on(self):
        primary, _ = self.sides()
        w = Writer(self, primary, rate=0)
        self.set_ack(primary, "received")
        g = wait_for("status says so in words", 5, lambda: (lambda g: g if g and "memory" in g["guarantee"] else None)(self.c.group(primary)))
        self.expect("stable is never beyond committed", g["stable_lsn"] <= g["commit_lsn"], g)
        w.join()
        self.in_sync()
        return g["guarantee"]

    def killed(self, which):
        """Process killed, not the power: what it had given to its kernel is written, the rest of its memory is gone."""
        primary, other = self.sides()
        w = Writer(self, primary, rate=0)
        w.some(20)
        victim = primary if which == "primary" else other
        self.c.kill(victim)
        report = w.join()
        self.verify(other if which == "primary" else primary)
        self.c.start(victim)
        self.in_sync()
        return f"gap {report['longest_gap_seconds']:.2f} s"

    def both_killed(self):
        primary, other = self.sides()
        before = self.c.group(primary)["content_generation"]
        r = subprocess.run(["qemu-io", "-f", "raw", "-c", "write -P 77 200M 1M", "-c", "flush", self.c.uri(primary)],
                           capture_output=True, text=True, check=False, timeout=60)
        self.expect("it is written and flushed", r.returncode == 0 and "rror" not in r.stdout + r.stderr, r.stdout + r.stderr)
        self.c.kill(primary)
        self.c.kill(other)
        self.c.start(other)
        g = wait_for(f"{other} waits for {primary}", 20,
                     lambda: (lambda g: g if g and "memory" in g["reason"] else None)(self.c.group(other)))
        self.expect("it does not serve alone", g["role"] != "primary", g)
        self.c.start(primary)
        site = wait_for("a primary", 60, self.c.primary)
        self.c.wait_serving(site)
        r = subprocess.run(["qemu-io", "-r", "-f", "raw", "-c", "read -P 77 200M 1M", self.c.uri(site)], capture_output=True,
                           text=True, check=False, timeout=60)
        self.expect("what was flushed is there", r.returncode == 0 and "ailed" not in r.stdout + r.stderr, r.stdout + r.stderr)
        after = self.c.group(site)["content_generation"]
        self.expect("the generation tells", after > before, f"{before} {after}")
        self.in_sync()
        return f"generation {before} -> {after}"

    def journal_end(self, site):
        """Of a stopped site: where its history ends in its store."""
        out = self.c.sh([self.c.bin("twinshore"), "--json", "store", "inspect", self.c.path(site, "store"), "journal"], timeout=60)
        return next(j["tail"] for j in json.loads(out)["journal"] if j["group"] == "pg")

    def given_up(self):
        """Both are killed and one does not come back: the other serves only when the loss is accepted."""
        primary, other = self.sides()
        before, head = self.c.branches(primary), self.c.group(primary)["head_lsn"]
        w = subprocess.Popen(["qemu-io", "-f", "raw", *[x for i in range(20000) for x in ("-c", f"write -P 5 {220000 + i % 2000 * 4}k 4k")],
                              self.c.uri(primary)], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, preexec_fn=die_with_parent)
        wait_for("it writes", 30, lambda: self.c.group(primary)["head_lsn"] > head + (1 << 20))
        self.c.freeze(other)
        time.sleep(0.1)  # how long it is frozen, far less than peer_drop: what the primary journals meanwhile is only there
        frozen = self.c.procs.pop(other)
        frozen.kill()  # as it is: it reads nothing more
        frozen.wait()
        self.c.kill(primary)
        w.kill()
        w.wait()
        ends = {site: self.journal_end(site) for site in (primary, other)}
        self.c.start(other)
        wait_for(f"{other} waits for {primary}", 20, lambda: "memory" in (self.c.group(other) or {}).get("reason", ""))
        try:
            self.c.ctl(other, "failover", "pg", "--to", other)
        except Failed as e:
            self.expect("the refusal says what to do", "--accept-loss unknown" in str(e), e)
        else:
            raise Failed("a loss was not refused")
        self.c.ctl(other, "failover", "pg", "--to", other, "--accept-loss", "unknown")
        wait_for(f"{other} serves", 10, lambda: self.c.primary() == other)
        self.c.start(primary)
        self.in_sync()
        kept = set(self.c.branches(primary)) - set(before)
        more = ends[primary] - ends[other]
        self.expect("a branch is there exactly if the lost site's journal ended later", len(kept) == (more > 0), f"{kept} {ends}")
        return f"{other} went on alone; {max(more, 0)} bytes that only {primary} had are kept there"

    def off(self):
        primary, _ = self.sides()
        w = Writer(self, primary, rate=0)
        self.set_ack(primary, "journaled")
        self.expect("status says so", "memory" not in self.c.group(primary)["guarantee"], self.c.group(primary))
        w.join()
        self.in_sync()
        return "journaled again"


def test_acknowledgement_on_receipt():
    with Cluster(BUILD) as c:
        c.create()
        s = Received(c, os.path.join(BUILD, "tests/process/ack_writer"))
        play((("on", s.on), ("primary killed", lambda: s.killed("primary")), ("secondary killed", lambda: s.killed("secondary")),
              ("both killed", s.both_killed), ("discarded", s.given_up), ("off", s.off)))
