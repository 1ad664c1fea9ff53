# SPDX-License-Identifier: Apache-2.0
"""An archive with a hole that would take hours to import."""
import struct
import subprocess
from pathlib import Path

from cluster import wait_for
from crcs import crc32c, crc64

HEADER, HOLE, END, HOLE_BLOCKS = 40, 3, 4, 1 << 37


def with_huge_hole(archive):
    """Frames are described in proto/archive.md."""
    at, chain, extra = 0, 0, 0
    while at < len(archive):
        kind, head, payload = struct.unpack_from("<HII", archive, at + 6)
        body = at + HEADER
        if kind == HOLE:
            extra += HOLE_BLOCKS
            struct.pack_into("<Q", archive, body + 16, struct.unpack_from("<Q", archive, body + 16)[0] + HOLE_BLOCKS)
        if kind == END:
            struct.pack_into("<Q", archive, body + 8, struct.unpack_from("<Q", archive, body + 8)[0] + extra)
        chain = crc64(chain, archive[body:body + head + payload])
        struct.pack_into("<Q", archive, at + 24, chain)
        struct.pack_into("<I", archive, at + 32, crc32c(archive[at:at + 32]))
        at = body + head + payload
    assert extra != 0
    return archive


def test_the_import_of_a_huge_hole_stops_when_its_command_is_killed(cluster):
    c = cluster(south="pair", stores=1)
    c.create_local("1024TiB")
    full, delta, huge = (Path(c.dir, name) for name in ("full", "delta", "huge"))
    for command, name, options in ("write -P 7 0 64k", "a", [full]), ("discard 0 64k", "b", [delta, "--since", "a"]):
        c.do_io("east", command)
        c.snapshot("east", name)
        c.ctl("east", "snapshot", "export", f"pg@{name}", *map(str, options))
    huge.write_bytes(with_huge_hole(bytearray(delta.read_bytes())))
    c.ctl("south", "snapshot", "import", str(full))
    command = [c.bin("twinshore"), "--admin", c.path("south", "admin"), "snapshot", "import", str(huge)]
    with subprocess.Popen(command) as importing:
        try:
            importing.wait(3)
        except subprocess.TimeoutExpired:
            status, refusal = c.run("south", "snapshot", "import", str(delta))
            importing.kill()
    assert importing.returncode == -9 and status != 0, refusal
    wait_for("the group takes another import", 20, lambda: c.run("south", "snapshot", "import", str(delta))[0] == 0)
    c.do_io("south", "read -P 0 0 64k", volume="pg/db@b")
