# SPDX-License-Identifier: Apache-2.0
"""Events survive restarts, and the event file never holds up the site."""
import json
import os
import socket
import subprocess
from pathlib import Path

import pytest

from admin.test_admin_values import answers
from cases import Sites
from cluster import wait_for
from scenes import expect


class Events(Sites):
    @property
    def file(self):
        return Path(self.path("east", "store.events"))

    def events(self):
        return self.ctl("east", "events")["events"]

    def saved(self):
        events = self.events()
        last = f'"seq":{events[-1]["seq"]},'.encode()
        wait_for("the events are saved", 30, lambda: self.file.is_file() and last in self.file.read_bytes())
        return events

    def start_east(self):
        self.start("east")
        self.wait_serving("east")

    def continues(self, old):
        wait_for("the old events come first", 30, lambda: self.events()[:len(old)] == old)
        numbers = [e["seq"] for e in self.events()[len(old) - 1:]]
        expect("the numbers continue", len(numbers) > 1 and numbers == list(range(numbers[0], numbers[-1] + 1)),
               numbers)

    def logs(self, text):
        wait_for(f"the log has '{text}'", 30, lambda: text in Path(self.path("east", "log")).read_text())


def test_events_survive_a_stop_a_kill_and_damage():
    with Events() as c:
        c.create_local()
        old = c.events()
        c.stop("east")
        c.start_east()
        c.continues(old)
        expect("the file is private", c.file.stat().st_mode & 0o077 == 0)

        old = c.saved()
        c.kill("east")
        lines = c.file.read_bytes().splitlines(keepends=True)[:len(old)]
        lines[1] = lines[1].replace(b'"seq":2', b'"seq":9')
        lines[2] = bytes(20000) + b"\xff\n"
        c.file.write_bytes(b"".join(lines)[:-20])
        c.start_east()
        c.continues(old[:1] + old[3:-1])

        old = c.saved()
        c.kill("east")
        c.start_east()
        c.continues(old)


def test_a_stalled_or_unwritable_file_blocks_nothing():
    with Events() as c:
        c.create_local()
        old = c.events()
        c.stop("east")
        content = c.file.read_bytes()
        c.file.unlink()
        os.mkfifo(c.file)  # opening it blocks, as on a stalled disk
        c.start_east()
        c.stop("east")
        c.start_east()
        c.do_io("east", "write 0 4k")

        obstacle = Path(f"{c.file}.new")
        obstacle.mkdir()
        c.file.write_bytes(content + b"torn")
        c.continues(old)
        c.logs("File exists; retrying")
        c.do_io("east", "write 0 4k")
        obstacle.rmdir()
        expect("nothing was lost meanwhile", len(c.saved()) <= c.file.read_bytes().count(b"\n"))

        full = c.file.with_name("full")
        full.symlink_to("/dev/full")
        full.rename(c.file)
        c.snapshot("east", "s")
        c.logs("No space left on device; retrying")
        expect("the file is written again", len(c.saved()) <= c.file.read_bytes().count(b"\n"))


def test_a_listing_that_breaks_off_is_one_json_document():
    def forward(source, to):
        head = source.recv(4, socket.MSG_WAITALL)
        to.sendall(head + source.recv(int.from_bytes(head, "little"), socket.MSG_WAITALL))

    with Events() as c, socket.create_server(c.path("east", "proxy"), family=socket.AF_UNIX) as proxy:
        for _ in range(600):
            answers(c.path("east", "admin"), "group_delete", {"name": "none"})
        command = [c.bin("twinshore"), "--admin", c.path("east", "proxy"), "--json", "events"]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as ctl:
            with proxy.accept()[0] as client, socket.socket(socket.AF_UNIX) as daemon:
                daemon.connect(c.path("east", "admin"))
                for _ in ("hello", "the first part"):
                    forward(client, daemon)
                    forward(daemon, client)
            document = json.loads(ctl.stdout.read())
        expect("it has the first events and the error",
               ctl.returncode == 1 and document["events"] and document["error"]["code"] == "closed", list(document))


@pytest.mark.full
def test_audit_events_do_not_displace_a_failover():
    with Events() as c:
        c.create("8MiB", primary="west")
        c.in_sync()
        c.kill("west")
        c.wait_serving("east")
        failover = [e for e in c.events() if e["kind"] != "audit"]
        expect("the failover is an event", any(e["kind"] == "epoch" and e["from"] != "0" for e in failover), failover)
        for _ in range(9000):
            answers(c.path("east", "admin"), "group_delete", {"name": "none"})
        c.restart("east")
        wait_for("the history is restored", 30, lambda: c.events()[-1]["seq"] > 9000)
        events = c.events()
        expect("the failover is kept", events[:len(failover)] == failover)
        expect("the history is bounded", sum(e["kind"] == "audit" for e in events) == 1024)
        expect("the file is bounded", c.file.read_bytes().count(b"\n") <= 8192)
