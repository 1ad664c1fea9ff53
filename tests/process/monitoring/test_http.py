# SPDX-License-Identifier: Apache-2.0
"""The HTTP server: request handling, idle clients, and scrapes of many volumes."""
import contextlib
import select
import socket
import time
import urllib.request

import pytest

from cases import Sites
from cluster import BUILD
from marks import full
from scenes import expect

USE_VOLUMES = """
import nbd, sys
for uri in sys.stdin.read().split():
    h = nbd.NBD()
    h.connect_uri(uri)
    h.pwrite(bytes(4096), 0)
    h.pread(4096, 0)
    h.trim(4096, 0)
    h.flush()
    h.shutdown()
"""


def connect(c):
    return socket.create_connection(("127.0.0.1", c.metrics_port("east")), 60)


def exchange(c, *pieces):
    """The response, up to the server's close."""
    response = b""
    with connect(c) as s, contextlib.suppress(ConnectionResetError):
        for piece in pieces:
            s.sendall(piece.encode("latin-1"))
        while data := s.recv(65536):
            response += data
    return response.decode()


def test_requests_get_the_status_that_says_why():
    statuses = {"GET /metrics?a=b HTTP/1.1\r\nHost: x": 200, "GET /healthz HTTP/1.0": 200, "GET /none HTTP/1.0": 404,
                "POST / HTTP/1.1": 405, "GETS / HTTP/1.1": 405, "GET / HTTP/2.0": 505, "GET x HTTP/1.1": 400,
                "GET http://h/ HTTP/1.1": 400, "GET / HTTP/1.1\r\nno colon": 400, f"GET /{'a' * 254} HTTP/1.1": 404,
                f"GET /{'a' * 255} HTTP/1.1": 414, f"GET / HTTP/1.1\r\nX: {'a' * 8192}": 431}
    malformed = ("nonsense", "GET", "GET /", "GET  HTTP/1.1", "G\x01T / HTTP/1.1", "GET /\x80 HTTP/1.1",
                 "GET / HTTP/1.1\r\n: no name", "GET / HTTP/1.1\r\nX: \x01", "GET / HTTP/1.1 ")
    with Sites(south="pair") as c:
        for request, status in statuses.items():
            response = exchange(c, request + "\r\n\r\n")
            expect(f"{request[:40]!r} gets {status}", response[9:12] == str(status), response[:80])
        for request in malformed:
            response = exchange(c, request + "\r\n\r\n")
            expect(f"{request!r} is refused or disconnected", response[9:10] in ("4", ""), response[:80])
        expect("bare line feeds and pieces work", exchange(c, *"GET /healthz HTTP/1.0\n\n").endswith("\r\n\r\nok\n"))
        expect("405 lists the methods", "\r\nAllow: GET, HEAD\r\n" in exchange(c, "PUT /metrics HTTP/1.1\r\n\r\n"))
        head = exchange(c, "HEAD /metrics HTTP/1.1\r\n\r\n")
        expect("HEAD has no body", head.startswith("HTTP/1.1 200") and head.endswith("\r\n\r\n"), head)


def test_idle_connections_delay_nobody():
    with Sites(south="pair") as c, contextlib.ExitStack() as stack:
        idle = [stack.enter_context(connect(c)) for _ in range(100)]
        expect("the check succeeds", exchange(c, "GET /healthz HTTP/1.1\r\n\r\n").endswith("ok\n"))
        expect("it did not wait for idle clients to time out", not select.select(idle, [], [], 0)[0])
        c.stop("east")


def test_a_slow_engine_does_not_make_the_client_idle(cluster, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setenv("LD_PRELOAD", f"{BUILD}/tests/process/libslow_answers.so")
        c = cluster(sites=("east",), size="512MiB", stores=1)
    c.ctl("east", "group", "create", "g")
    volumes = [f"g/{i:060}" for i in range(100)]
    for volume in volumes:
        c.ctl("east", "volume", "create", volume, "--size", "1MiB")
    c.sh(["/usr/bin/python3", "-c", USE_VOLUMES], input=" ".join(c.uri("east", v) for v in volumes))
    assert exchange(c, "GET /healthz HTTP/1.1\r\n\r\n").endswith("ok\n")
    assert exchange(c, "GET /metrics HTTP/1.1\r\n\r\n").endswith("\r\n0\r\n\r\n"), "the last of several chunks"


@pytest.mark.full
def test_an_idle_client_is_disconnected(cluster):
    with connect(cluster(sites=("east",))) as idle:
        assert idle.recv(1) == b""


@pytest.mark.parametrize("count", [1000, full(10000)])
def test_many_volumes_are_scraped(count):
    volumes = [f"g{i // 250}/a-volume-with-a-long-descriptive-name-{i}" for i in range(count)]
    with Sites(south="pair", sizes={"east": f"{256 + count // 4}MiB"}, memory="512MiB") as c:
        for volume in volumes[::250]:
            c.ctl("east", "group", "create", volume.split("/")[0])
        for volume in volumes:
            c.ctl("east", "volume", "create", volume, "--size", "1MiB")
        c.sh(["/usr/bin/python3", "-c", USE_VOLUMES], input=" ".join(c.uri("east", v) for v in volumes))
        began = time.monotonic()
        with urllib.request.urlopen(f"http://127.0.0.1:{c.metrics_port('east')}/metrics", timeout=60) as response:
            c.do_io("east", "write 0 4k", volume=volumes[0])  # while the scrape waits for its reader
            body = response.read()
        took = time.monotonic() - began
        series = [line.split()[0] for line in body.splitlines()
                  if line.startswith(b"twinshore_io_seconds_count") and b'op="write",stage="total"' in line]
        expect("every volume appears once", len(series) == len(set(series)) == count, len(series))
        expect("every group appears", body.count(b"\ntwinshore_group_epoch{") == -(-count // 250))
        return f"{len(body) >> 20} MiB in {took:.1f} s"
