# SPDX-License-Identifier: Apache-2.0
"""The one-writer rule locks out no QEMU that has no living rival, and a displaced one is reported.

Each host is a network namespace. It loses power when its link goes down before its processes are killed.
"""
import contextlib
import os
import re
import select
import shlex
import signal
import subprocess
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor

import pytest

from advice import find, problems, wait_gone
from attach.test_holders import PATIENT
from attach.test_one_writer import expect_failed, helper, is_refused, notes, pair, plain, volume
from attach.test_replaced_writer import NEW, OLD, switch_over, write
from cluster import wait_for
from distro_clients import SUITES, with_clients
from marks import needs_root
from operations.client import WRITE
from releases import PREVIOUS

DONE = rb"wrote \d+/|read \d+/|failed"


class Qemu:
    """A qemu-io that keeps running, and reconnects as the QEMU of a guest does."""

    def __init__(self, server, prefix=(), export="pg/db"):
        self.process = subprocess.Popen(
            [*prefix, *self.command(f"driver=nbd,export={export},reconnect-delay=120,{server}")],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, bufsize=0)

    def command(self, options):
        return "qemu-io", "--image-opts", options

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.communicate()

    def say(self, line):
        self.process.stdin.write(f"{line}\n".encode())

    def send(self, command):
        self.say(command)

    def expect(self, pattern, seconds=60):
        """None if the output does not come in time."""
        said, end = b"", time.monotonic() + seconds
        while not (found := re.search(pattern, said)):
            if not select.select([self.process.stdout], [], [], max(0, end - time.monotonic()))[0]:
                return None
            said += (part := os.read(self.process.stdout.fileno(), 4096))
            assert part, said
        return found[0]

    def succeeds(self):
        said = self.expect(DONE)
        assert said, "QEMU gets no answer"
        return said != b"failed"

    def waits(self, seconds=2):
        return self.expect(DONE, seconds) is None

    def does(self, command):
        self.send(command)
        return self.succeeds()


class Machine(Qemu):
    """A virtual machine without an operating system. The monitor writes to its disk."""

    def __init__(self, server, prefix, *more):
        self.more = more
        super().__init__(server, prefix)

    def command(self, options):
        return ("qemu-system-x86_64", "-nodefaults", "-display", "none", "-m", "16", "-monitor", "stdio",
                "-drive", f"if=virtio,id=disk,{options}", *self.more)

    def send(self, command):
        self.say(f'qemu-io disk "{command}"')

    def status(self):
        self.say("info status")
        return self.expect(rb"VM status: [^\r\n]*[\r\n]").strip()


class Host:
    def __init__(self, c, number):
        self.c, self.address, self.port = c, f"10.99.0.{100 + number}", f"h{number}"
        self.hub, ns = f"tsh{c.tag}", f"tsq{number}{c.tag}"
        c.sh(["ip", "netns", "add", ns])
        c.links.append(ns)
        c.sh(["ip", "-n", self.hub, "link", "add", self.port, "type", "veth", "peer", "name", "eth0", "netns", ns])
        c.sh(["ip", "-n", self.hub, "link", "set", self.port, "master", "br0", "up"])
        c.sh(["ip", "-n", ns, "addr", "add", f"{self.address}/24", "dev", "eth0"])
        c.sh(["ip", "-n", ns, "link", "set", "eth0", "up"])
        self.prefix = "ip", "netns", "exec", ns
        self.server = f"server.type=inet,server.host=10.99.0.1,server.port={c.nbd_port('east')}"

    def qemu(self, **options):
        return Qemu(self.server, self.prefix, **options)

    def plug(self, is_plugged):
        bridge = ("master", "br0") if is_plugged else ("nomaster",)
        self.c.sh(["ip", "-n", self.hub, "link", "set", self.port, *bridge])

    def keepalive_s(self):
        """Until the site's next keepalive to this host."""
        said = self.c.sh(["ip", "netns", "exec", self.c.ns("east"), "ss", "-tno", "dst", self.address])
        timer = re.search(r"keepalive,(\d+)sec", said)
        return int(timer[1]) if timer else 0


def with_hosts(cluster):
    c = cluster(timers=PATIENT, netns=True, nbd_tcp=True)
    c.create("8MiB")
    return c, Host(c, 1), Host(c, 2)


def local_qemu(c, site="east", **options):
    return Qemu(f"server.type=unix,server.path={c.path(site, 'nbd')}", **options)


def advised_command(text):
    return shlex.split(re.search(r"'twinshore (volume readmit [^']*)'", text)[1])


@needs_root()
@with_clients(*SUITES)
def test_a_guest_starts_on_another_host_after_a_power_loss_and_is_readmitted_at_the_first(cluster, clients):
    c, first, second = with_hosts(cluster)
    with first.qemu() as guest:
        assert guest.does("write -P 1 0 4k")
        first.plug(False)
    with second.qemu() as guest:
        assert guest.does("read -P 1 0 4k") and guest.does("write -P 2 0 4k")
    assert "client-displaced" not in problems(c, "east"), "it has not come back"

    first.plug(True)
    with first.qemu() as guest:
        assert guest.does("read -P 2 0 4k") and not guest.does("write -P 3 0 4k")
        problem = find(c, "east", "client-displaced")
        assert first.address in problem["text"]
        assert problem["advice"] in [p["advice"] for p in c.run("east", "explain", "pg")[1]["problems"]]
    assert "client-displaced" in problems(c, "east"), "the report outlasts a client that exits"
    command = advised_command(problem["advice"])
    wait_for("the advice works", 30, lambda: c.run("east", *command[:command.index("--on")])[0] == 0)
    wait_gone(c, "east", "client-displaced")
    with first.qemu() as guest:
        assert guest.does("write -P 3 0 4k")


@needs_root()
@with_clients(*SUITES)
def test_a_live_migration_gives_the_guest_no_error(cluster, clients):
    c, first, second = with_hosts(cluster)
    channel = c.path("east", "migration")
    with Machine(first.server, first.prefix) as source, \
            Machine(second.server, second.prefix, "-incoming", f"unix:{channel}") as target:
        assert source.does("write -P 1 0 4k")
        wait_for("the target listens", 60, lambda: os.path.exists(channel))
        source.say(f"migrate unix:{channel}")
        wait_for("the guest runs at the target", 120, lambda: target.status() == b"VM status: running")
        target.send("write -P 2 0 4k")
        assert target.waits()
        source.say("quit")
        assert target.succeeds()
    assert not volume(c, "east")["displaced"]


@needs_root()
def test_a_rival_of_a_living_writer_is_refused_once_and_then_without_waiting(cluster):
    c, first, second = with_hosts(cluster)
    with first.qemu() as writer:
        assert writer.does("write -P 1 0 4k")
        with second.qemu() as rival:
            rival.send("write -P 2 0 4M")
            wait_for("the writer is probed", 15, lambda: first.keepalive_s() <= 1)
            assert writer.does("read -P 1 0 4k") and rival.waits()
            with plain(c, "east") as reader:
                reader.read(1, 1)
            assert writer.does("write -P 1 0 4k") and rival.expect(DONE, 10) == b"failed"
            wait_for("the keepalives are as before", 15, lambda: first.keepalive_s() > 4)
        with second.qemu() as rival:
            rival.send("write -P 2 0 4k")
            assert rival.waits(15) and not rival.succeeds()
            rival.send("write -P 2 0 4k")
            assert rival.expect(DONE, 10) == b"failed"
        assert writer.does("read -P 1 0 4k") and writer.does("write -P 1 0 4k")
    assert "client-displaced" not in problems(c, "east")


def test_the_writer_does_not_wait_behind_rivals_and_only_some_of_them_wait(cluster):
    c = pair(cluster, nbd_tcp=True)
    with contextlib.ExitStack() as stack, ThreadPoolExecutor(20) as pool:
        with plain(c, "east") as writer:
            write(writer, OLD)
            server = f"server.type=inet,server.host=127.0.0.1,server.port={c.nbd_port('east')}"
            rivals = [stack.enter_context(Qemu(server)) for _ in range(20)]
            assert all(pool.map(lambda rival: rival.does("read 0 4k"), rivals))
            for rival in rivals:
                rival.send("write -P 7 4M 4M")
            answers = list(pool.map(lambda rival: rival.expect(DONE, 5), rivals))
            assert (answers.count(None), answers.count(b"failed")) == (16, 4)
            assert writer.read(0, 256)[0] == OLD
            with plain(c, "east") as reader:
                assert reader.read(0, 256)[0] == OLD
        assert all(rival.succeeds() for rival, answer in zip(rivals, answers) if answer is None)
        assert rivals[0].does("read -P 7 4M 4M")


@with_clients(*SUITES)
def test_after_a_failback_only_the_old_process_on_the_socket_is_refused(cluster, clients):
    c = pair(cluster)
    link = c.path("east", "current")
    os.symlink(c.path("east", "nbd"), link)

    def follow(site):
        os.unlink(link)
        os.symlink(c.path(site, "nbd"), link)

    with Qemu(f"server.type=unix,server.path={link}") as old:
        assert old.does("write -P 1 0 4k")
        follow(switch_over(c))
        assert old.does("write -P 2 0 4k")
        follow(switch_over(c))
        assert not old.does("write -P 3 0 4k")
        with local_qemu(c) as later:
            assert later.does("read -P 2 0 4k") and later.does("write -P 4 0 4k")
            for _ in range(20):
                with plain(c, "east") as older:  # this process
                    assert is_refused(older)
            assert c.log("east").count("refusing the writes") <= 10
            assert not old.does("write -P 3 0 4k")
            c.restart("east")
            if c.in_sync() == "west":
                switch_over(c)
            assert later.does("read -P 4 0 4k") and later.does("write -P 5 0 4k")
            assert not old.does("write -P 3 0 4k")
    c.await_release("east")
    c.ctl("east", "volume", "delete", "pg/db", "--purge")
    c.ctl("east", "volume", "create", "pg/db", "--size", "1MiB")
    c.do_io("east", "write 0 4k")


def test_a_process_is_new_if_it_starts_after_the_secondary_has_learned_of_the_displacement(cluster):
    c = pair(cluster)
    with plain(c, "east") as old:
        write(old, OLD)
        switch_over(c)
    with helper(c, "taker", "--force") as taker:
        write(taker.start().client, NEW)
    with subprocess.Popen(["sh", "-c", 'read go; exec "$@"', "-", "qemu-io", "-f", "raw", "-c", "write 0 4k",
                           c.uri("east")], stdin=subprocess.PIPE) as early:
        switch_over(c)
        early.communicate(b"\n", timeout=60)
    assert early.returncode == 0


@with_clients(*SUITES)
@pytest.mark.parametrize("target, mode", [("pg@before", "auto"), ("pg/db@before", "off")])
def test_a_rollback_displaces_a_qemu_that_has_only_read(cluster, clients, target, mode):
    c = pair(cluster)
    c.ctl("east", "volume", "set", "pg/db", "--exclusive", mode)
    c.snapshot("east", "before")
    c.do_io("east", "write -P 1 0 4k")
    with local_qemu(c) as guest:
        assert guest.does("read -P 1 0 4k")
        said = notes(c, "east", "rollback", target, "--force")
        assert advised_command(said) == ["volume", "readmit", "pg/db", f"uid {os.getuid()} at east"]
        assert not guest.does("write -P 2 0 4k")
        c.do_io("east", "read -P 0 0 4k", "write -P 3 0 4k")
        assert not guest.does("write -P 2 0 4k")


def test_a_local_process_with_a_connection_for_each_job_is_reported(cluster):
    c = pair(cluster)
    c.snapshot("east", "before")
    with plain(c, "east"):
        c.ctl("east", "rollback", "pg@before", "--force")
    assert "client-displaced" not in problems(c, "east")
    with plain(c, "east") as job:
        assert is_refused(job)
    wait_for("it has left", 30, lambda: not volume(c, "east")["clients"])
    c.ctl("east", *advised_command(problems(c, "east")["client-displaced"]["advice"])[:4])
    wait_gone(c, "east", "client-displaced")


@pytest.mark.parametrize("event", ["rollback", "failover", pytest.param("upgrade", marks=pytest.mark.upgrade)])
def test_a_plain_holder_that_is_away_when_its_content_is_replaced_is_displaced(cluster, event):
    c = pair(cluster, versions={"east": PREVIOUS} if event == "upgrade" else {})
    c.ctl("east", "volume", "set", "pg/db", "--exclusive", "on")
    export = f"pg/db+{hold(c, 'host')[1]}"
    c.snapshot("east", "before")
    with contextlib.ExitStack() as stack:
        holder = stack.enter_context(plain(c, "east", export))
        write(holder, OLD)
        if event == "failover":
            c.stop("west")
            write(holder, NEW)
            c.kill("east")
            c.start("west")
            c.wait_state("west", "blocked")
            c.ctl("west", "failover", "pg", "--to", "west", "--accept-loss", "unknown", "--fenced", "east")
            c.start("east")
        else:
            if event == "upgrade":
                c.kill("east")
                del c.builds["east"]
                c.start("east")
                if c.in_sync() == "west":
                    switch_over(c)
                write(stack.enter_context(plain(c, "east", export)), OLD)
            c.ctl(switch_over(c), "rollback", "pg@before", "--force")
    with plain(c, switch_over(c), export) as holder:
        assert is_refused(holder)
        assert find(c, "east", "client-displaced")
    c.ctl("east", "holder", "release", "pg/db")
    with plain(c, "east", f"pg/db+{hold(c, 'host')[1]}") as holder:
        write(holder, NEW)


@pytest.mark.upgrade
def test_a_primary_of_the_previous_release_readmits_a_local_client(cluster):
    c = pair(cluster, versions={"west": PREVIOUS})
    c.snapshot("east", "before")
    with plain(c, "east"):
        line = advised_command(notes(c, "east", "rollback", "pg@before", "--force"))
    assert volume(c, switch_over(c))["displaced"] == line[-1]
    c.ctl("west", *line)
    with plain(c, switch_over(c)) as client:
        write(client, NEW)


@pytest.mark.upgrade
@pytest.mark.parametrize("readmits", [False, True])
def test_a_date_does_not_outlive_a_displacement_by_the_previous_release(cluster, readmits):
    c = pair(cluster, versions={"west": PREVIOUS})
    c.snapshot("east", "before")
    with plain(c, "east"):
        c.ctl("east", "rollback", "pg@before", "--force")
    c.do_io("east", "read 0 4k")  # the start of a process is known only to a clock tick
    with local_qemu(c) as guest:
        assert guest.does("write 0 4k")
        switch_over(c)
        if readmits:
            c.ctl("west", "volume", "readmit", "pg/db")
        with helper(c, "taker", "--force") as taker:
            write(taker.start().client, NEW)
        switch_over(c)
        assert not guest.does("write 0 4k")
        wait_for("a later process writes", 30, lambda: c.try_io("east", "write 0 4k"))


@needs_root()
def test_a_rollback_names_each_client_that_it_closes_and_no_other(cluster):
    c, first, second = with_hosts(cluster)
    token = c.ctl("east", "holder", "set", "pg/db", "host")["holder"]["token"]
    c.ctl("east", "volume", "create", "pg/free", "--size", "1MiB")
    c.snapshot("east", "before")
    with second.qemu(export="pg/free") as gone:
        assert gone.does("read 0 4k")
    wait_for("it has left", 30, lambda: not volume(c, "east", "free")["clients"])
    with first.qemu(export=f"pg/db+{token}") as holder, first.qemu(export="pg/free") as reader:
        assert holder.does("write 0 4k") and reader.does("read 0 4k")
        said = notes(c, "east", "rollback", "pg@before", "--force")
        lines = [line for line in said.splitlines() if "readmit" in line]
        assert len(lines) == 2 and all(first.address in line and token not in line for line in lines)
        assert not holder.does("write 0 4k") and not reader.does("write 0 4k")
        assert c.run("east", *advised_command(lines[0]))[1]["error"]["code"] == "in_use"
    with second.qemu(export="pg/free") as other:
        assert other.does("write 0 4k")
    for line in lines:
        wait_for("the line works", 30, lambda line=line: c.run("east", *advised_command(line))[0] == 0)
    with first.qemu(export=f"pg/db+{token}") as holder:
        assert holder.does("write 0 4k")


def test_the_web_page_names_a_displaced_client(cluster):
    c = pair(cluster)
    with plain(c, "east") as old:
        write(old, OLD)
        with helper(c, "new", "--force") as new:
            new.start()
        advice = find(c, "east", "client-displaced")["advice"]
        with urllib.request.urlopen(f"http://127.0.0.1:{c.metrics_port('east')}/dashboard.json") as page:
            assert advice.replace('"', '\\"') in page.read().decode()
    wait_gone(c, "east", "client-displaced")


def hold(c, node, verb="add"):
    return "--holder-token", c.ctl(c.primary(), "holder", verb, "pg/db", node)["holder"]["token"]


def test_a_token_has_one_writing_attachment(cluster):
    c = pair(cluster)
    one, two = hold(c, "one"), hold(c, "two")
    with helper(c, "first", *one) as first, helper(c, "clone", *one) as clone, helper(c, "other", *two) as other, \
            helper(c, "reader", "--read-only", *one) as reader:
        write(first.start().client, OLD)
        assert clone.attach()[1]["error"]["code"] == "in_use"
        write(other.start().client, OLD)
        assert reader.start().client.read(0, 1) == [OLD]
        with plain(c, "east", f"pg/db+{one[1]}") as client:
            write(client, OLD)
        first.kill()
        switch_over(c)
        write(first.start().client, OLD)
        assert clone.attach()[1]["error"]["code"] == "in_use"

        pid = first.listed()["pid"]
        os.kill(pid, signal.SIGSTOP)
        try:
            first.client.send(WRITE, 0, 1, [OLD])
            clone.options += ("--force",)
            write(clone.start().client, NEW)
            clone.close()
            switch_over(c)
        finally:
            os.kill(pid, signal.SIGCONT)
        expect_failed(first, "another client has opened")
        assert other.client.read(0, 1) == [NEW]
        write(other.client, NEW)
    with helper(c, "next", *one) as following:
        assert following.attach("--timeout", "8s")[0] == 0, "the detach has ended the claim"


@pytest.mark.full
@pytest.mark.parametrize("earlier", ["tokenless", "holder"])
def test_turning_on_keeps_a_holder_that_has_reconnected(cluster, earlier):
    """The volume's own claim names a writer from before the holder's time, which has not displaced it."""
    c = pair(cluster)
    if earlier == "holder":
        c.ctl("east", "volume", "set", "pg/db", "--exclusive", "on")
    one = hold(c, "one") if earlier == "holder" else ()
    with helper(c, "image", *one) as image:
        write(image.start().client, OLD)
    c.ctl("east", "volume", "set", "pg/db", "--exclusive", "auto")
    one = one or hold(c, "one")
    with helper(c, "guest", *one) as guest, helper(c, "clone", *one) as clone:
        write(guest.start().client, OLD)
        site = switch_over(c)
        write(guest.client, OLD)
        for mode in "on", "auto", "on":
            c.ctl(site, "volume", "set", "pg/db", "--exclusive", mode)
            write(guest.client, NEW)
        assert clone.attach()[1]["error"]["code"] == "in_use"


def test_a_shared_volume_admits_two_attachments_of_one_token(cluster):
    c = pair(cluster)
    c.ctl("east", "volume", "set", "pg/db", "--exclusive", "off")
    one = hold(c, "one")
    with helper(c, "first", *one) as first, helper(c, "second", *one) as second:
        for h in first.start(), second.start(), first:
            write(h.client, NEW)


@pytest.mark.upgrade
def test_two_attachments_of_one_token_survive_the_upgrade(cluster):
    c = pair(cluster, versions={"east": PREVIOUS})
    one = hold(c, "one")
    with helper(c, "first", *one) as first, helper(c, "second", *one) as second, helper(c, "third", *one) as third:
        for h in first.start(), second.start():
            write(h.client, OLD)
        for _ in range(3):
            switch_over(c)
            for h in first, second:
                write(h.client, NEW)
        assert third.attach()[1]["error"]["code"] == "in_use"


@pytest.mark.upgrade
def test_an_attachment_made_at_the_previous_release_keeps_out_a_clone(cluster):
    c = pair(cluster, versions={"west": PREVIOUS})
    one = hold(c, "one")
    with helper(c, "gone", *one) as gone:
        write(gone.start().client, OLD)
        switch_over(c)
        write(gone.client, OLD)
    with helper(c, "living", *one) as living, helper(c, "clone", *one) as clone:
        write(living.start().client, OLD)
        switch_over(c)
        write(living.client, OLD)
        assert clone.attach()[1]["error"]["code"] == "in_use"
        write(living.client, NEW)
        clone.options += ("--force",)
        write(clone.start().client, NEW)
        expect_failed(living, "another client has opened")


def test_a_hold_spares_a_plain_writer_that_has_not_reconnected_yet(cluster):
    c = pair(cluster)
    with local_qemu(c) as guest:
        assert guest.does("write 0 4k")
        switch_over(c)
        switch_over(c)
        time.sleep(10)  # longer than the silence after which a rival would displace it
        c.refuses("east", "without a token", "holder", "add", "pg/db", "host2")
        assert guest.does("write 0 4k")
        switch_over(c)
    c.ctl("west", "holder", "set", "pg/db", "host2", "--force")


def test_a_hold_spares_each_plain_client_of_a_shared_volume(cluster):
    c = pair(cluster)
    c.ctl("east", "volume", "set", "pg/db", "--exclusive", "off")
    with plain(c, "east") as client:
        c.refuses("east", "without a token", "holder", "add", "pg/db", "host2")
        write(client, NEW)
    wait_for("it has left", 30, lambda: not volume(c, "east")["clients"])
    hold(c, "host2")


@with_clients(*SUITES)
def test_a_hold_needs_force_beside_a_living_writer(cluster, clients):
    c = pair(cluster)
    with local_qemu(c) as guest:
        assert guest.does("read 0 4k")
        hold(c, "beside-a-reader", "set")
        c.ctl("east", "holder", "release", "pg/db")
        assert guest.does("write 0 4k")
        for verb, remedy in ("add", "start it with that token"), ("set", "--force"):
            error = c.run("east", "holder", verb, "pg/db", "host2")[1]["error"]
            assert error["code"] == "in_use" and "without a token" in error["message"] and remedy in error["hint"]
        assert guest.does("write 0 4k")
    c.await_release("east")
    hold(c, "host2")
    c.ctl("east", "holder", "release", "pg/db")
    with helper(c, "attached") as attached:
        write(attached.start().client, OLD)
        c.refuses("east", "without a token", "holder", "add", "pg/db", "host2")
        c.ctl("east", "holder", "set", "pg/db", "host2", "--force")
        wait_for("it is fenced", 60, lambda: attached.listed()["state"] == "failed")
