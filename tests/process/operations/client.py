# SPDX-License-Identifier: Apache-2.0
"""A pipelining NBD client whose blocks are tags: a block repeats one 64-bit number, and zeroes are tag 0."""
import errno
import itertools
import os
import select
import socket
import struct
import uuid

from cluster import Failed
from volume_data import crc32c

BLOCK = 4096
READ, WRITE, FLUSH, TRIM, WRITE_ZEROES = 0, 1, 3, 4, 6
NO_HOLE = 2
FUA = 1
OPT_INFO, OPT_GO, REP_ACK, REP_INFO = 6, 7, 1, 3
INFO_RESUME, INFO_WAITING = b"\x54\x54", b"\x54\x59"
REQUEST_BLOCKS_MAX = 256
PATIENCE_S = int(os.environ.get("TS_PATIENCE_S", "120"))  # the deadline of every wait


class Disconnected(Exception):
    """The site refused the export or closed the connection."""


class WaitsForSpace(Disconnected):
    """The client has given up on writes that wait for space, and the site has dropped them."""


def block_of(tag):
    if tag % 4 == 1:  # each copy of the tag is followed by its CRC32C, so all these blocks have the same CRC32C
        return struct.pack("<QQ", tag, crc32c(struct.pack("<Q", tag))) * (BLOCK // 16)
    return struct.pack("<Q", tag) * (BLOCK // 8)


class Client:
    def __init__(self, path, export, resumes=False, option=OPT_GO):
        self.path, self.export, self.waiting = path, export, False
        self.name, self.blocks = f"{export} at {path}", 0
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(PATIENCE_S)
        try:
            self._call(self.sock.connect, path)
            self._negotiate(export.encode(), option, INFO_WAITING if option == OPT_INFO else INFO_RESUME * resumes)
        except BaseException:
            self.close()
            raise

    def close(self):
        self.sock.close()

    def _call(self, function, argument):
        try:
            return function(argument)
        except TimeoutError as e:
            raise Failed(f"{self.name}: no answer in {PATIENCE_S} s") from e
        except OSError as e:
            raise Disconnected(f"{self.name}: {e}") from e

    def _receive(self, count):
        data = bytearray()
        while len(data) < count:
            if not (part := self._call(self.sock.recv, count - len(data))):
                raise Disconnected(f"{self.name}: closed")
            data += part
        return bytes(data)

    def give_up_if_waiting(self, after_s):
        """Call before `reply`. Ends the connection if nothing arrives while writes of the volume wait for space."""
        for _ in range(int(PATIENCE_S / after_s)):
            if select.select([self.sock], [], [], after_s)[0]:
                return
            probe = Client(self.path, self.export, option=OPT_INFO)
            probe.close()
            if probe.waiting:
                self._call(self.sock.shutdown, socket.SHUT_WR)
                while self._call(self.sock.recv, BLOCK):  # the site closes once each request is done or dropped
                    pass
                raise WaitsForSpace(f"{self.name}: writes wait for space")
        raise Failed(f"{self.name}: no answer in {PATIENCE_S} s")

    def _negotiate(self, export, option, infos):
        self._receive(18)
        data = struct.pack(">I", len(export)) + export + struct.pack(">H", len(infos) // 2) + infos
        self._call(self.sock.sendall, struct.pack(">I8sII", 3, b"IHAVEOPT", option, len(data)) + data)
        while True:
            kind, length = struct.unpack(">12xII", self._receive(20))
            body = self._receive(length)
            if kind == REP_ACK:
                return
            if kind != REP_INFO:
                raise Disconnected(f"{self.name}: {body.decode(errors='replace')}")
            self.waiting |= body[:2] == INFO_WAITING
            if body[:2] == b"\0\0":
                self.blocks = struct.unpack_from(">Q", body, 2)[0] // BLOCK

    def send(self, command, first=0, count=0, tags=(), flags=0):
        """The first block is also the request's cookie."""
        head = struct.pack(">IHHQQI", 0x25609513, flags, command, first, first * BLOCK, count * BLOCK)
        self._call(self.sock.sendall, b"".join([head, *map(block_of, tags)]))

    def reply(self, tolerated=None):
        """The cookie of the next reply, and whether the request succeeded."""
        error, cookie = struct.unpack(">4xIQ", self._receive(16))
        if error == errno.ESHUTDOWN:
            raise Disconnected(f"{self.name}: shutting down")
        if error not in (0, tolerated):
            raise Failed(f"{self.name}: the request at block {cookie} failed with {errno.errorcode[error]}")
        return cookie, error == 0

    def flush(self):
        self.send(FLUSH)
        self.reply()

    def read(self, first, count):
        self.send(READ, first, count)
        self.reply()
        data = self._receive(count * BLOCK)
        tags = memoryview(data).cast("Q")[::BLOCK // 8].tolist()
        if data != b"".join(map(block_of, tags)):
            raise Failed(f"{self.name}: blocks {first} to {first + count} hold data that was never written")
        return tags

    def read_all(self):
        starts = range(0, self.blocks, REQUEST_BLOCKS_MAX)
        return [tag for first in starts for tag in self.read(first, min(REQUEST_BLOCKS_MAX, self.blocks - first))]


class Session:
    """One writer at every site, as an attachment is. A plain client would be another one at each."""

    def __init__(self):
        self.uuid, self.generations = uuid.uuid4(), itertools.count(1)

    def connect(self, path, export):
        try:
            return Client(path, f"{export}?session={self.uuid}&gen={next(self.generations)}")
        except Disconnected as e:
            if "fenced: another client" in str(e):
                self.uuid = uuid.uuid4()
            raise


def read_export(path, export):
    client = Client(path, export)
    try:
        return client.read_all()
    finally:
        client.close()
