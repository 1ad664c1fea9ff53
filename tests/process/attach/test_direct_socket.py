# SPDX-License-Identifier: Apache-2.0
"""With `--direct --socket`, clients bypass the helper but get no more than it would give them."""
import contextlib
import errno
import json
import os
import signal
import subprocess
from pathlib import Path

import pytest

from admin.test_labels import is_closed
from attach.test_follow import Attachment
from attach.test_holder_silence import REQUIRED_S, expect_heard_throughout, hold, release, silence
from attach.test_holders import PATIENT
from attach.test_local_path import clients, expect_path, helper
from attach.test_replaced_writer import NEW, OLD, write
from cluster import die_with_parent, wait_for
from operations.client import TRIM, WRITE, Client, Disconnected
from stores.test_io import forbid_io_uring
from volume_data import volume_data

HANDOFFS_MAX = 16  # tools/lib/attach/handoff.h


def context_switches(pid):
    lines = (line for task in Path(f"/proc/{pid}/task").iterdir() for line in (task / "status").read_text().split("\n"))
    return sum(int(line.split()[1]) for line in lines if "ctxt_switches" in line)


def standalone(cluster, **options):
    c = cluster(sites=("east",), **options)
    c.create_local()
    return c


def plain_client(a, export="pg/db"):
    return contextlib.closing(Client(a.socket, export))


@pytest.mark.parametrize("io", ["auto", "libaio"])
def test_the_helper_sleeps_while_a_client_works(cluster, io):
    c, requests, per_request = standalone(cluster, io={"east": io}), 2000, {}
    for path in "local", "direct":
        with helper(c, path, "--no-busy-poll") as a:
            a.before_exec = forbid_io_uring if io == "libaio" else None
            write(a.start().client, NEW)
            pid = a.listed()["pid"]
            before = context_switches(pid)
            for _ in range(requests):
                assert a.client.read(0, 1) == [NEW]
            per_request[path] = (context_switches(pid) - before) / requests
    assert per_request["direct"] <= 0.25 < per_request["local"], per_request


def test_a_client_gets_one_export_in_its_mode_and_content_generation(cluster):
    c = standalone(cluster)
    c.ctl("east", "volume", "create", "pg/other", "--size", "1MiB")
    c.snapshot("east", "s")
    with helper(c, "direct", "--read-only") as a:
        a.start().client.close()
        for export in "pg/other", "pg/db@s":
            with pytest.raises(Disconnected, match="no such export"):
                Client(a.socket, export)
        with plain_client(a, "") as client:
            for command, tags in (WRITE, [OLD]), (TRIM, []):
                client.send(command, 0, 1, tags)
                assert client.reply(tolerated=errno.EPERM) == (0, False)
            assert ("direct", True) in [(row["path"], row["read_only"]) for row in clients(c)]
            c.ctl("east", "rollback", "pg@s", "--force")
            assert is_closed(client)
        with contextlib.suppress(Disconnected), plain_client(a) as client:
            client.send(0, 0, 1)
            assert client.reply(tolerated=errno.EIO) == (0, False)
        wait_for("the attachment has failed", 30, lambda: a.listed()["state"] == "failed")


def test_clients_keep_the_options_that_they_have_negotiated(cluster):
    """Over the site's own socket, which needs no certificate.  These clients cannot reconnect."""
    c = standalone(cluster)
    with contextlib.closing(Attachment(c, "--direct", "--site", f"unix:{c.path('east', 'nbd')}")) as a:
        uri, image, back = f"nbd+unix:///?socket={a.start().socket}", c.path("client", "in"), c.path("client", "out")
        Path(image).write_bytes(volume_data(3 << 20))
        os.truncate(image, 8 << 20)
        c.sh(["nbdcopy", "--flush", "--connections=4", "--threads=4", image, uri], timeout=120)
        c.sh(["qemu-img", "convert", "-f", "raw", uri, back], timeout=120)
        c.sh(["cmp", image, back])
        ranges = json.loads(c.sh(["nbdinfo", "--map", "--json", uri], timeout=60))
        assert ranges[0]["type"] == 0 and ranges[-1]["type"] != 0
        c.ctl("east", "volume", "resize", "pg/db", "--size", "9MiB")
        wait_for("the helper knows the new size", 30, lambda: a.listed()["size"] == 9 << 20)
        write(a.client, NEW)
        assert a.listed()["path"] == "direct"
        assert [row["written_bytes"] for row in clients(c) if row["path"] == "unix"] == [0]


@pytest.mark.parametrize("io", ["auto", "libaio"])
def test_a_client_loses_the_volume_with_its_helper(cluster, io):
    c = standalone(cluster)
    with helper(c, "direct") as a:
        a.before_exec = forbid_io_uring if io == "libaio" else None
        for end in a.kill, a.kill, a.kill, a.close:
            with plain_client(a.start()) as busy, plain_client(a):
                write(busy, NEW)
                Client(a.socket, "pg/db").close()  # the helper has now run, so it has completed that handoff
                end()
                with pytest.raises(Disconnected):
                    write(busy, OLD)
                wait_for("the idle client is gone too", 30, lambda: not clients(c))
        assert a.start().client.read(0, 1) == [NEW]


def test_clients_that_have_left_make_room_for_other_handoffs(cluster):
    c = standalone(cluster)
    with helper(c, "direct") as a:
        write(a.start().client, NEW)
        descriptors = f"/proc/{a.listed()['pid']}/fd"
        before = len(os.listdir(descriptors))
        for _ in range(3):
            with contextlib.ExitStack() as stack:
                for _ in range(HANDOFFS_MAX - 1):
                    write(stack.enter_context(plain_client(a)), NEW)
                assert [row["path"] for row in clients(c)].count("direct") == HANDOFFS_MAX
            wait_for("only the helper and its first client are left", 30, lambda: len(clients(c)) == 2)
        a.client.close()
        wait_for("the helper has closed their sockets", 30, lambda: len(os.listdir(descriptors)) < before)


def test_a_holder_is_silent_only_if_its_helper_and_its_clients_are(cluster):
    c = standalone(cluster)
    with helper(c, "direct", "--holder-token", hold(c)) as a:
        expect_path(c, a.start(), "direct")
        expect_heard_throughout(c)
        pid = a.listed()["pid"]
        os.kill(pid, signal.SIGSTOP)
        try:
            wait_for("it is silent", 60, lambda: silence(c) >= REQUIRED_S)
            write(a.client, NEW)
            assert release(c)[1]["error"]["code"] == "in_use"
            wait_for("it is released", 60, lambda: release(c)[0] == 0)
            assert a.client.sock.recv(1) == b""
        finally:
            os.kill(pid, signal.SIGCONT)


@pytest.mark.parametrize("path, west", [
    ("local", {}), ("direct", {"member_config": {"west": {"nbd.local_path": False}}})])
def test_qemu_follows_the_primary_away_and_back(cluster, path, west):
    c = cluster(timers=PATIENT, **west)
    c.create("8MiB")
    with helper(c, path) as a:
        a.start().client.close()
        options = f"driver=nbd,server.type=unix,server.path={a.socket},export=pg/db,reconnect-delay=60"
        with subprocess.Popen(["qemu-io", "--image-opts", options], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                              text=True, preexec_fn=die_with_parent) as qemu:
            def succeeds(command):
                print(command, file=qemu.stdin, flush=True)
                said = qemu.stdout.readline()
                assert "bytes at offset" in said and "ops" in qemu.stdout.readline(), said
                return True

            try:
                for step, site in enumerate(("east", "west", "east"), 1):
                    if step > 1:
                        c.ctl(c.in_sync(), "switchover", "pg", "--to", site)
                        succeeds(f"read -P {step - 1} 0 1M")
                    wanted = "tls" if site == "west" and west else path
                    wait_for(f"QEMU's path is {wanted}", 60, lambda step=step, site=site, wanted=wanted: (
                        succeeds(f"write -P {step} 0 1M") and a.listed()["path"] == wanted and
                        any(row["written_bytes"] and (row["path"] or "tls") == wanted for row in clients(c, site))))
            finally:
                qemu.kill()
