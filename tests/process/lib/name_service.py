# SPDX-License-Identifier: Apache-2.0
"""Name servers on loopback addresses, which programs use through a private /etc/resolv.conf. Needs root."""
import contextlib
import ctypes
import random
import socket
import struct
import threading

DOMAIN = "twinshore.test"
TYPE_A, TYPE_AAAA = 1, 28
CLONE_NEWNS, MS_BIND, MS_REC, MS_PRIVATE = 0x20000, 0x1000, 0x4000, 0x40000
LIBC = ctypes.CDLL(None, use_errno=True)


class NameServer(threading.Thread):
    """Every name has the `addresses`. While `silent` is set, queries are dropped."""

    def __init__(self, silent=False, addresses=("127.0.0.1",)):
        super().__init__(daemon=True)
        self.silent, self.closed, self.answered = silent, False, set()
        self.records = [socket.inet_pton(socket.AF_INET6 if ":" in a else socket.AF_INET, a) for a in addresses]
        self.address = "127." + ".".join(str(random.SystemRandom().randrange(2, 255)) for _ in range(3))
        self.socket = socket.socket(type=socket.SOCK_DGRAM)
        self.socket.bind((self.address, 53))
        self.socket.settimeout(0.2)
        self.start()

    def run(self):
        with self.socket:
            while not self.closed:
                with contextlib.suppress(TimeoutError):
                    query, client = self.socket.recvfrom(512)
                    if not self.silent:
                        self.socket.sendto(self.answer(query), client)

    def answer(self, query):
        end = query.index(b"\0", 12) + 5
        kind = struct.unpack_from(">H", query, end - 4)[0]
        records = [struct.pack(">HHHIH", 0xc00c, kind, 1, 0, len(data)) + data for data in self.records
                   if len(data) == {TYPE_A: 4, TYPE_AAAA: 16}.get(kind)]
        self.answered.add(query[13:13 + query[12]].decode())
        return query[:2] + struct.pack(">5H", 0x8180, 1, len(records), 0, 0) + query[12:end] + b"".join(records)

    def close(self):
        self.closed = True
        self.join()


def resolving_with(path, *servers):
    """A function for preexec_fn. The program then asks these servers, with the default timeouts of the C library."""
    with open(path, "w", encoding="utf-8") as file:
        file.write("".join(f"nameserver {server.address}\n" for server in servers) + "search .\n")

    def enter():
        if (LIBC.unshare(CLONE_NEWNS) or LIBC.mount(None, b"/", None, MS_REC | MS_PRIVATE, None) or
                LIBC.mount(path.encode(), b"/etc/resolv.conf", None, MS_BIND, None)):
            raise OSError(ctypes.get_errno(), "cannot replace /etc/resolv.conf in a mount namespace")
    return enter
