# SPDX-License-Identifier: Apache-2.0
"""Snapshots carried as files to a distant site that does not know their group yet; then replication goes on from them.
"""
import os
import signal
import stat
import subprocess

import pytest

from cluster import BUILD, Cluster, wait_for
from scenes import Checks, play
from volume_data import volume_data

MIB = 1 << 20
SIZE = 32 * MIB

pytestmark = pytest.mark.asan_full


class Test(Checks):
    def write(self, *commands):
        args = [a for c in commands for a in ("-c", c)]
        self.c.sh(["qemu-io", "-f", "raw", *args, self.c.uri("east")], timeout=60)

    def same_at_south(self, name):
        self.same(f"{name} at south is that of east", "south", f"pg/db@{name}", self.read("east", f"pg/db@{name}"))

    def carried(self):
        """A full archive and two that go on from it; one through a pipe."""
        with open(self.path("image"), "wb") as f:
            f.write(volume_data(SIZE // 2, dense=True))
            f.truncate(SIZE)
        self.fill("east", self.path("image"))
        self.ctl("east", "snapshot", "create", "pg", "--name", "one")
        self.write("write -P 7 1M 64k", "write -z 2M 1M", "discard 4M 1M", "write -P 8 20M 4k")
        self.ctl("east", "snapshot", "create", "pg", "--name", "two")
        self.write("write -P 9 1M 64k", "write -P 10 31M 1M")
        self.ctl("east", "snapshot", "create", "pg", "--name", "three")
        doc = self.ctl("east", "snapshot", "export", "pg@one", self.path("one"))
        self.check("its size is told", doc["bytes"] == os.path.getsize(self.path("one")) and doc["digest"], doc)
        self.check("random data is stored, holes are not", SIZE // 2 < doc["bytes"] < SIZE // 2 * 1.02, doc)
        doc = self.ctl("west", "snapshot", "export", "pg@two", self.path("two"), "--since", "one")
        self.check("only what changed", doc["bytes"] < 8192, doc)
        e = self.refused("south", "snapshot", "import", self.path("two"), want=4)
        self.check("the missing base is named", "pg@one" in e["message"], e)
        self.check("nothing came of it", not self.c.status("south")["groups"])
        self.check("where it came from", self.ctl("south", "snapshot", "import", self.path("one"))["name"] == "one")
        self.check("again is no error", self.ctl("south", "snapshot", "import", self.path("one"))["existed"])
        self.ctl("south", "snapshot", "import", self.path("two"))
        twinshore, admin = self.c.bin("twinshore"), self.c.path("south", "admin")
        p = subprocess.run(f"{twinshore} --admin {self.c.path('east', 'admin')} snapshot export pg@three - --since two | "
                           f"{twinshore} --admin {admin} snapshot import -", shell=True, capture_output=True, text=True,
                           timeout=60, check=False)
        self.check("through a pipe", p.returncode == 0 and p.stdout == "pg@three\n", f"{p.stdout} {p.stderr}")
        self.to_a_pipe()
        for name in ("one", "two", "three"):
            self.same_at_south(name)
        e = self.refused("west", "snapshot", "export", "pg@four", self.path("four"), want=4)
        self.check("what is not there is named", "four" in e["message"], e)
        self.check("no file is left of it", not os.path.exists(self.path("four.part")))

    def to_a_pipe(self):
        """As to /dev/null or a tape: what has a name and is no file stays what it is."""
        os.mkfifo(self.path("pipe"))
        with subprocess.Popen(["cat", self.path("pipe")], stdout=subprocess.PIPE) as reader:
            doc = self.ctl("east", "snapshot", "export", "pg@two", self.path("pipe"), "--since", "one")
            self.check("a pipe is not replaced", stat.S_ISFIFO(os.stat(self.path("pipe")).st_mode))
            self.check("and gets it all", len(reader.stdout.read()) == doc["bytes"], doc)

    def damaged(self):
        """Cut, and changed in one byte: refused with the place, and nothing more is listed."""
        with open(self.path("one"), "rb") as f:
            data = bytearray(f.read())
        self.ctl("south", "group", "delete", "pg", "--force")
        with open(self.path("bad"), "wb") as f:
            f.write(data[:len(data) // 2])
        e = self.refused("south", "snapshot", "import", self.path("bad"))
        self.check("the cut is named", "truncated" in e["message"] and "byte" in e["message"], e)
        data[len(data) // 3] ^= 1
        with open(self.path("bad"), "wb") as f:
            f.write(data)
        e = self.refused("south", "snapshot", "import", self.path("bad"))
        self.check("the place is named", "damaged" in e["message"] and "byte" in e["message"], e)
        self.check("nothing is left", not self.c.status("south")["groups"])

    def seeds(self, how):
        """The group gets the site: what was carried is not sent again."""
        self.write("write -P 11 5M 256k")
        wait_for("the store is quiet", 20, lambda: self.c.group("east")["commit_lsn"] == self.c.group("east")["fold_lsn"])
        before = self.c.sent("east")
        self.ctl("east", "group", "set", "pg", "--async", "south")
        wait_for("south follows", 30, lambda: [p for p in self.c.group("east")["peers"]
                                               if p["site"] == "south" and p["state"] == "streaming" and p["lag_bytes"] == 0])
        sent = {k: n - before[k] for k, n in self.c.sent("east").items()}
        self.check(f"little is sent ({how})", sum(sent.values()) < 3 * MIB, sent)
        self.ctl("east", "snapshot", "create", "pg", "--name", f"after-{how}")
        wait_for("its snapshot at south", 20, lambda: f"after-{how}" in self.c.snapshots("south"))
        self.same_at_south(f"after-{how}")
        self.same_at_south("one")
        e = self.ctl("east", "snapshot", "export", "pg@one", self.path("again"), "--force")
        self.check("exported again", e["bytes"])
        return f"{sum(sent.values()) >> 10} KiB were sent"

    def journal(self):
        self.ctl("south", "snapshot", "import", self.path("one"))
        return self.seeds("journal")

    def compared(self):
        """An archive of a daemon that was restarted does not know the history's checksum: what differs is looked for."""
        self.ctl("east", "group", "set", "pg", "--remove", "south")
        self.c.stop("south")
        self.c.sh([self.c.bin("twinshore"), "store", "format", self.c.path("south", "store"), "--force"])
        self.c.start("south")
        self.c.wait_admin("south")
        self.c.stop("west")
        self.c.start("west")
        # What west knew when it stopped may still name south, and west tells that until the quorum has answered it.
        wait_for("west knows that south has left", 30, lambda: (g := self.c.group("west")) and g["role"] == "secondary" and
                 all(p["site"] != "south" for p in g["peers"]))
        wait_for("south knows it, too", 30, lambda: (s := self.c.status("south")) and all(
            g["role"] == "none" for g in s["groups"]))
        self.ctl("west", "snapshot", "export", "pg@one", self.path("one"), "--force")
        self.ctl("south", "snapshot", "import", self.path("one"))
        return self.seeds("compared")


def test_archives_are_exported_and_imported():
    with Cluster(BUILD, south="distant") as c:
        t = Test(c)
        c.create(size=f"{SIZE // MIB}MiB")
        play((("carried", t.carried), ("damaged", t.damaged), ("seeding by the journal", t.journal),
              ("seeding by comparison", t.compared)))


def test_an_interrupted_export_leaves_no_file(cluster, tmp_path):
    c = cluster(sites=("east",), stores=1)
    c.create_local()
    c.snapshot("east", "one")
    c.freeze("east")
    with subprocess.Popen([c.bin("twinshore"), "--admin", c.path("east", "admin"), "snapshot", "export", "pg@one",
                           tmp_path / "one"]) as export:
        wait_for("it has begun", 30, (tmp_path / "one.part").exists)
        export.terminate()
    c.kill("east")
    assert export.returncode == -signal.SIGTERM and not list(tmp_path.glob("one*"))
