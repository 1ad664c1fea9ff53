# SPDX-License-Identifier: Apache-2.0
"""`clients`, `top`, errors that name clients, and the length of `status`."""
import contextlib
import re
import subprocess
import threading

import pytest

import nbd

from cases import MIB
from attach.test_client_access import client_uri
from cluster import wait_for
from protection import Protected
from scenes import expect


def text(c, *args):
    return c.sh([c.bin("twinshore"), "--admin", c.path("east", "admin"), *args])


@contextlib.contextmanager
def writing(handle):
    done = threading.Event()

    def write():
        while not done.is_set():
            handle.pwrite(bytes(8192), 0)
    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


def test_clients_are_listed_and_named():
    with Protected(south="pair", tls=True, stores={"east": ["store", "second"]}) as c:
        c.create_local()
        c.ctl("east", "group", "create", "other", "--store", c.path("east", "second"))
        c.ctl("east", "volume", "create", "other/v", "--size", "1MiB", "--exclusive")
        c.snapshot("east", "s")
        expect("an idle site has no clients", c.ctl("east", "clients") == {"clients": []})
        c.sh([c.bin("twinshore"), "pki", "client", c.path("pki", ""), "alice"])
        alice = nbd.NBD()
        alice.set_uri_allow_local_file(True)
        alice.connect_uri(client_uri(c, "alice"))
        with c.volume("east", "pg/db@s") as reader, c.volume("east", "other/v"):
            alice.pwrite(bytes(MIB), 0)
            reader.pread(4096, 0)
            got = [(x["group"], x["snapshot"], x["certificate"], x["read_only"], x["read_bytes"], x["written_bytes"])
                   for x in c.ctl("east", "clients", "--interval", "10ms")["clients"]]
            expect("each connection of each store is listed", got == [
                ("other", "", "", False, 0, 0), ("pg", "", "alice", False, 0, MIB), ("pg", "s", "", True, 4096, 0)],
                   got)
            expect("the metrics count a client that is still connected",
                   f'twinshore_io_bytes_total{{op="write"}} {MIB}\n' in c.metrics("east"))
            for command in ("volume delete pg/db", "rollback pg@s", "rollback pg/db@s", "group delete pg",
                            "volume rename pg/db x"):
                message = c.run("east", *command.split())[1]["error"]["message"]
                expect(f"{command} names the client", re.search(r"db is open at 127\S+ \(alice\) since 2", message),
                       message)
            c.refuses("east", "db@s is open at unix:pid=", "snapshot", "delete", "pg@s")
            c.refuses("east", "no group named", "clients", "absent")
            with writing(alice):
                busy = wait_for("top sees the writes", 60, lambda: [
                    v for v in c.ctl("east", "top", "--count", "1", "--interval", "200ms")["volumes"][:1]
                    if v["writes_per_second"]])[0]
                expect("with their size and latency", (busy["volume"], busy["read_latency_us"]) == ("db", None) and
                       busy["write_latency_us"] > 0 and
                       abs(busy["written_bytes_per_second"] / busy["writes_per_second"] - 8192) < 80, busy)
                shown = text(c, "clients", "pg/db") + text(c, "top", "pg", "--count", "2", "--interval", "50ms")
            expect("the tables have a row each", re.search(r"pg/db +127\S+ +alice +rw", shown) and
                   shown.count("WRITE MS") == 2, shown)
        alice.shutdown()
        wait_for("the clients are gone", 60, lambda: "no clients" in text(c, "clients"))
        typo = subprocess.run([c.bin("twinshore"), "--admin", c.path("east", "admin"), "top", "pg/bd", "--count", "1",
                               "--interval", "10ms"], capture_output=True, text=True, check=True)
        assert "pg/bd is not being served" in typo.stderr
        total = c.ctl("east", "top", "pg/db", "--count", "1", "--interval", "10ms")["volumes"][0]
        expect("their bytes stay counted, once", total["written_bytes"] == MIB + 8192 * (total["writes"] - 1) and
               f'twinshore_io_bytes_total{{op="write"}} {total["written_bytes"]}\n' in c.metrics("east"), total)


@pytest.mark.full
def test_many_clients_take_several_pages():
    with Protected(south="pair", size="256MiB", memory="512MiB") as c, contextlib.ExitStack() as stack:
        c.create_local()
        for _ in range(2100):
            stack.enter_context(c.volume("east"))
        expect("all are listed", len(c.ctl("east", "clients", "--interval", "10ms")["clients"]) == 2100)
        c.refuses("east", "more (see 'twinshore clients')", "volume", "delete", "pg/db")


def test_a_healthy_group_takes_one_line():
    with Protected(south="pair") as c:
        c.create_local()
        c.ctl("east", "group", "set", "pg", "--async", "south")
        c.ctl("east", "policy", "set", "pg", "p", "--every", "1h", "--keep", "1")
        c.ctl("east", "policy", "run", "pg", "p")
        wait_for("group show has the details", 60,
                 lambda: re.search(r"south: streaming, recovery point 2.*policy p, snapshot: ok",
                                   text(c, "group", "show", "pg"), re.S))
        wait_for("status has none", 60, lambda: text(c, "status").splitlines()[-1].startswith("pg "))
        c.ctl("east", "policy", "pause", "pg", "p")
        c.kill("south")
        wait_for("until something needs attention", 60,
                 lambda: re.search(r"south: disconnected.*! policy p, snapshot: paused", text(c, "status"), re.S))
