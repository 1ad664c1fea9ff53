# SPDX-License-Identifier: Apache-2.0
"""All sites of a group are compared.  A difference is planted at a distant site, by an archive whose blocks were changed and
whose sums were mended, and must be named to the block.
"""
import os
import re
import struct

from cluster import BUILD, Cluster, Failed, wait_for
from crcs import crc32c, crc64
from scenes import Checks, play

MIB = 1 << 20
BLOCK = 4096


def plant(archive, blocks, digest=None):
    """Change these blocks of the volume; proto/archive.md. The bytes of another, valid archive."""
    out, at, total, left = b"", 0, 0, set(blocks)
    while at < len(archive):
        magic, version, kind, head_bytes, payload_bytes, number, _, _, _ = struct.unpack_from("<IHHIIQQII", archive, at)
        body = bytearray(archive[at + 40:at + 40 + head_bytes + payload_bytes])
        if kind == 2:
            _, count, packed, _ = struct.unpack_from("<IIII", body)
            for i, block in enumerate(struct.unpack_from(f"<{count}Q", body, 16)):
                if block not in left or packed:
                    continue
                left.remove(block)
                begin = head_bytes + i * BLOCK
                body[begin + 100] ^= 1
                struct.pack_into("<I", body, 16 + count * 8 + i * 4, crc32c(body[begin:begin + BLOCK]))
        if kind == 4 and digest is not None:
            struct.pack_into("<Q", body, 16, digest)
        total = crc64(total, body)
        head = struct.pack("<IHHIIQQ", magic, version, kind, head_bytes, payload_bytes, number, total)
        out += head + struct.pack("<II", crc32c(head), 0) + bytes(body)
        at += 40 + head_bytes + payload_bytes
    if left:
        raise Failed(f"blocks {left} are not in the archive as they are")
    return out


class Test(Checks):
    def both(self):
        doc = self.ctl("east", "verify", "pg")
        self.check("both are the same", [(s["site"], s["state"]) for s in doc["sites"]] == [("east", "same"), ("west", "same")], doc)
        self.check("one digest", len({s["digest"] for s in doc["sites"]}) == 1 and not doc["ranges"], doc)
        self.check("it made a snapshot and took it away", doc["snapshot"].startswith("verify-") and not self.c.snapshots("east"), doc)
        wait_for("it goes at west, too", 20, lambda: not self.c.snapshots("west"))
        self.check("when it was", self.c.group("east")["peers"][0]["last_verified"])
        self.check("a metric", re.search(r'twinshore_last_verified_seconds\{group="pg",site="west"\} 1\d{9}', self.c.metrics("east")))
        e = self.refused("west", "verify", "pg")
        self.check("the primary is named", e["code"] == "not_primary" and "east" in e["message"], e)

    def planted(self):
        path = self.path("archive")
        self.ctl("east", "snapshot", "create", "pg", "--name", "one")
        self.ctl("east", "snapshot", "export", "pg@one", path)
        with open(path, "rb") as f:
            archive = f.read()
        blocks = (MIB // BLOCK + 7, MIB // BLOCK + 8, 3 * MIB // BLOCK - 1)
        with open(path, "wb") as f:
            f.write(plant(archive, blocks))
        e = self.refused("south", "snapshot", "import", path)
        digest = re.search(r"has digest (\w{16})", e["message"])
        self.check("the digest catches it", digest, e)
        with open(path, "wb") as f:
            f.write(plant(archive, blocks, int(digest.group(1), 16)))
        self.ctl("south", "snapshot", "import", path)
        self.ctl("east", "group", "set", "pg", "--async", "south")
        wait_for("south follows", 30, lambda: [p for p in self.c.group("east")["peers"]
                                               if p["site"] == "south" and p["state"] == "streaming"])
        self.ctl("east", "verify", "pg")  # a seed is compared with its primary, which repairs the volume
        doc = self.ctl("east", "verify", "pg@one", want=1)
        self.check("who differs", [s["state"] for s in doc["sites"]] == ["same", "same", "differs"], doc)
        self.check("where, exactly", [(r["site"], r["volume"], r["offset"], r["bytes"]) for r in doc["ranges"]] == [
            ("south", "db", blocks[0] * BLOCK, 2 * BLOCK), ("south", "db", blocks[2] * BLOCK, BLOCK)] and not doc["more"], doc)
        self.check("an event", any(e["to"] == "differs" for e in self.ctl("east", "events")["events"]))

    def away(self):
        self.c.stop("south")
        wait_for("south is away", 20, lambda: [p for p in self.c.group("east")["peers"] if p["state"] == "down"])
        doc = self.ctl("east", "verify", "pg", want=1)
        self.check("who was not compared", [s["state"] for s in doc["sites"]] == ["same", "same", "away"], doc)


def test_verify_compares_the_copies():
    with Cluster(BUILD, size="256MiB", south="distant") as c:
        t = Test(c)
        c.create(size="8MiB")
        with open(t.path("image"), "wb") as f:
            f.seek(MIB)
            f.write(os.urandom(2 * MIB))
            f.truncate(8 * MIB)
        t.fill("east", t.path("image"))
        play((("same", t.both), ("planted", t.planted), ("away", t.away)))
