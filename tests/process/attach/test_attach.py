# SPDX-License-Identifier: Apache-2.0
"""A volume attached by `twinshore attach`, on real processes.

A client of the helper's socket keeps one connection and gets no error while the primary is killed, frozen and switched
over; every acknowledged write is there.  The helper itself is killed and started again; the volume grows, and is rolled back under
it, which must fail it for good; it is detached.
"""
import json
import os
import signal
import subprocess

from cluster import BUILD, Cluster, die_with_parent, wait_for
from scenes import SOME, Writes, play
from volume_data import volume_data


class Attached(Writes):
    def __init__(self, cluster, writer):
        super().__init__(cluster, writer)
        self.state, self.socket = os.path.join(cluster.dir, "attached"), os.path.join(cluster.dir, "a.sock")
        self.helper = None

    def run(self, *args, want=0, timeout=60):
        p = subprocess.run([self.c.bin("twinshore"), "--json", *args, "--state", self.state], capture_output=True, text=True,
                           check=False, timeout=timeout)
        self.expect(f"exit code of {' '.join(args)}", p.returncode == want, f"{p.returncode}, not {want}: {p.stdout} {p.stderr}")
        return json.loads(p.stdout)

    def command(self):
        return ["attach", "pg/db", "--socket", self.socket, *(f"--site=unix:{self.c.path(s, 'nbd')}" for s in ("east", "west"))]

    def start(self):
        """In the foreground, so that it ends with this test."""
        with open(os.path.join(self.c.dir, "attach.log"), "ab") as log:
            self.helper = subprocess.Popen([self.c.bin("twinshore"), *self.command(), "--foreground", "--state", self.state],
                                           stdout=log, stderr=log, preexec_fn=die_with_parent)
        return wait_for("the volume is attached", 30, lambda: self.shown()["state"] == "served")

    def end(self, sig=signal.SIGKILL):
        if self.helper is not None:
            self.helper.send_signal(sig)
            self.helper.wait(30)

    def shown(self):
        known = self.run("attached")["attached"]
        return known[0] if known else {"state": "none"}

    def uri(self):
        return f"nbd+unix:///pg/db?socket={self.socket}"

    def through(self, fault):
        """Write through the helper, do fault(primary, other) in the middle and go on; the writer's report."""
        self.runs += 1
        primary, other = self.sides()
        w = subprocess.Popen([self.writer, "write", "--record", self.record, "--seconds", "900", "--seed", str(self.runs),
                              "--first", str(self.issued), "--window-mib", "16", self.uri()], stdout=subprocess.PIPE, text=True,
                             preexec_fn=die_with_parent)

        def some():
            size = self.record_bytes() + 20 * SOME
            wait_for("the writer writes", 90, lambda: self.record_bytes() >= size or w.poll() is not None)
        some()
        fault(primary, other)
        some()
        w.terminate()
        out, _ = w.communicate(timeout=120)
        self.expect("no write got an error", w.returncode == 0, f"exit code {w.returncode}")
        report = json.loads(out)
        self.issued = report["issued"]
        return report

    def pause(self, fault, back):
        """The client keeps its connection; what was acknowledged is at the primary; the other site returns."""
        report = self.through(fault)
        self.expect("one connection", report["connects"] == 1, report)
        primary, _ = self.sides()
        self.verify(primary)
        back()
        self.in_sync()
        return f"{report['acknowledged']} acknowledged, longest pause {report['longest_gap_seconds']:.2f} s"

    def killed(self):
        gone = []
        return self.pause(lambda p, _: (gone.append(p), self.c.kill(p)), lambda: self.c.start(gone[0]))

    def frozen(self):
        gone = []
        return self.pause(lambda p, _: (gone.append(p), self.c.freeze(p)), lambda: self.c.thaw(gone[0]))

    def switched(self):
        return self.pause(lambda p, other: self.c.ctl(p, "switchover", "pg", "--to", other), lambda: None)

    def restarted(self):
        """Both sites stop and come back: nothing but a pause, too."""
        def fault(primary, other):
            self.c.kill(other)
            self.c.kill(primary)
            self.c.start(primary)
            self.c.start(other)
        return self.pause(fault, lambda: None)

    def helper_killed(self):
        """Its clients connect anew; the attachment is the same one."""
        def fault(_primary, _other):
            self.end()
            self.expect("it is known as stopped", self.shown()["state"] == "stopped", self.shown())
            self.start()
        before = self.shown()
        report = self.through(fault)
        self.expect("the writer has connected again", report["connects"] > 1, report)
        self.expect("the content is what was attached", self.shown()["content_generation"] == before["content_generation"])
        self.in_sync()

    def clients(self):
        """What a client can ask of a site it can ask of the helper."""
        said = self.c.sh(["nbdinfo", "--json", self.uri()], timeout=60)
        self.expect("the size is told", json.loads(said)["exports"][0]["export-size"] == 64 << 20, said)
        image, back = os.path.join(self.c.dir, "image"), os.path.join(self.c.dir, "back")
        with open(image, "wb") as f:
            f.write(volume_data(3 << 20))
            f.truncate(64 << 20)
        self.c.sh(["nbdcopy", "--flush", image, self.uri()], timeout=120)
        self.c.sh(["nbdcopy", self.uri(), back], timeout=120)
        self.c.sh(["cmp", image, back], timeout=60)
        ranges = json.loads(self.c.sh(["nbdinfo", "--map", "--json", self.uri()], timeout=60))
        self.expect("holes are told", ranges[0]["type"] == 0 and ranges[-1]["type"] == 3, ranges)

    def grown(self):
        """A client goes on meanwhile, and the next one is told."""
        def size():
            return int(self.c.sh(["nbdinfo", "--size", self.uri()], timeout=60))

        def fault(primary, _other):
            self.c.ctl(primary, "volume", "resize", "pg/db", "--size", "96MiB")
            wait_for("the new size is told", 30, lambda: size() == 96 << 20)
        report = self.through(fault)
        self.expect("one connection", report["connects"] == 1, report)
        self.c.sh(["nbdsh", "-u", self.uri(), "-c", "h.pwrite(b'x' * 4096, (96 << 20) - 4096); h.flush()"], timeout=60,
                  env=dict(os.environ, PATH="/usr/bin:/bin"))  # nbdsh takes the first python3

    def taken_back(self):
        """After a rollback the device answers errors, and says why; attaching anew is a new start."""
        primary, _ = self.sides()
        self.c.ctl(primary, "snapshot", "create", "pg", "--name", "s")
        self.c.ctl(primary, "rollback", "pg@s", "--force")
        a = wait_for("it has failed", 30, lambda: (lambda a: a if a["state"] == "failed" else None)(self.shown()))
        self.expect("it says why", "discarded" in a["reason"], a)
        r = subprocess.run(["nbdinfo", self.uri()], capture_output=True, text=True, check=False, timeout=60)
        self.expect("nobody opens it", r.returncode != 0, r.stdout)
        self.run("detach", "pg/db")
        self.expect("its process has ended well", self.helper.wait(30) == 0)
        self.expect("nothing is attached", self.shown()["state"] == "none")
        self.run("detach", "pg/db", want=4)

    def background(self):
        """As an operator does it: the command returns, the helper stays."""
        self.run(*self.command())
        try:
            self.run(*self.command())  # it is done already
            self.expect("it is served", self.shown()["state"] == "served", self.shown())
            self.run("attach", "pg/db", "--socket", self.socket + "2", want=1)
            self.expect("a client reaches it", b"96M" in subprocess.check_output(["nbdinfo", self.uri()], timeout=60))
        finally:
            self.run("detach", self.socket)
        self.run("attach", "pg/none", *self.command()[2:], want=4)
        self.run("attach", "pg/db", "--socket", self.socket, "--site", f"unix:{self.c.dir}/nobody", "--timeout", "1s", want=5)
        self.run("attach", "pg/db", "--direct", want=2)


def test_an_attachment_survives_failures():
    with Cluster(BUILD) as c:
        c.create("64MiB")
        t = Attached(c, os.path.join(BUILD, "tests/process/ack_writer"))
        scenes = (("attach", lambda: t.start() and None), ("the primary is killed", t.killed), ("a planned switchover", t.switched),
                  ("the primary is frozen", t.frozen), ("both sites are killed", t.restarted),
                  ("the helper is killed", t.helper_killed), ("other clients", t.clients), ("the volume grows", t.grown), ("a rollback", t.taken_back),
                  ("in the background", t.background))
        try:
            play(scenes)
        finally:
            t.end()
