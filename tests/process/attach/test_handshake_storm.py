# SPDX-License-Identifier: Apache-2.0
"""All clients connect at once, as after a power cut."""
import contextlib
import resource
import socket
import ssl
import struct

import pytest

from attach.test_follow import client_certs
from marks import full
from operations.client import OPT_GO, PATIENCE_S, REP_ACK, REP_INFO

OPT_STARTTLS = 5


class TlsClient:
    """Each method is one step, so that all clients can take it together."""

    def __init__(self, context):
        self.incoming, self.outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self.tls = context.wrap_bio(self.incoming, self.outgoing, server_hostname="localhost")
        with contextlib.suppress(ssl.SSLWantReadError):
            self.tls.do_handshake()
        self.sock = socket.socket()
        self.sock.settimeout(PATIENCE_S)

    def connect(self, port):
        self.sock.connect(("127.0.0.1", port))
        self.sock.sendall(struct.pack(">I8sII", 3, b"IHAVEOPT", OPT_STARTTLS, 0))

    def await_ack(self):
        with self.sock.makefile("rb") as stream:
            assert struct.unpack(">30xI4x", stream.read(38)) == (REP_ACK,)

    def flush(self):
        self.sock.sendall(self.outgoing.read())

    def retry(self, step, *args):
        while True:
            with contextlib.suppress(ssl.SSLWantReadError):
                return step(*args)
            data = self.sock.recv(65536)
            assert data, "the site has closed the connection"
            self.incoming.write(data)

    def finish_handshake(self):
        self.retry(self.tls.do_handshake)
        self.tls.write(struct.pack(">8sIII5sH", b"IHAVEOPT", OPT_GO, 11, 5, b"pg/db", 0))
        self.flush()

    def await_export(self):
        kind = REP_INFO
        while kind == REP_INFO:
            kind, length = struct.unpack(">12xII", self.retry(self.tls.read, 20))
            body = self.retry(self.tls.read, length) if length else b""
        assert kind == REP_ACK, body


@pytest.mark.parametrize("count, stores", [(300, 1), full(1000, 1), full(1000, 2)])
def test_simultaneous_handshakes_succeed_without_a_change_of_role(cluster, count, stores):
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    c = cluster(stores=stores)
    c.create("8MiB")
    certs = client_certs(c)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE  # one process plays all clients
    context.load_cert_chain(certs + "client-cert.pem", certs + "client-key.pem")
    epoch = c.group("east")["epoch"]
    with contextlib.ExitStack() as stack:
        clients = [TlsClient(context) for _ in range(count)]
        for client in clients:
            stack.callback(client.sock.close)
            client.connect(c.nbd_port("east"))
        for step in (TlsClient.await_ack, TlsClient.flush, TlsClient.finish_handshake, TlsClient.await_export):
            for client in clients:
                step(client)
        assert c.metric("east", "twinshore_longest_step_seconds") < 0.25  # CPU time, not real time
        assert (c.group("east")["role"], c.group("east")["epoch"]) == ("primary", epoch)
