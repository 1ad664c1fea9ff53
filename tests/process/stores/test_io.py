# SPDX-License-Identifier: Apache-2.0
"""Sites that serve without io_uring: east by `io: libaio`, west because a seccomp filter forbids io_uring, as
container runtimes do.

Each is killed once as the primary, under a writer; every acknowledged write must be at the other one.
"""
import ctypes
import os
import struct
import subprocess

from cluster import BUILD, Cluster
from failover.failover_test import Rounds
from scenes import expect

IO_URING_SETUP = 425  # on every architecture
EPERM = 1
PR_SET_SECCOMP, SECCOMP_MODE_FILTER, PR_SET_NO_NEW_PRIVS = 22, 2, 38


def forbid_io_uring():
    """In the child: io_uring_setup answers EPERM from now on."""
    code = [(0x20, 0, 0, 0),  # load the number of the call
            (0x15, 0, 1, IO_URING_SETUP),  # another one: skip a line
            (0x06, 0, 0, 0x00050000 | EPERM),
            (0x06, 0, 0, 0x7fff0000)]  # allowed
    lines = ctypes.create_string_buffer(b"".join(struct.pack("=HBBI", *c) for c in code))
    program = ctypes.create_string_buffer(struct.pack("@HP", len(code), ctypes.addressof(lines)))
    prctl = ctypes.CDLL(None, use_errno=True).prctl
    if prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0 or prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, program) != 0:
        raise OSError(ctypes.get_errno(), "seccomp")


def log_of(c, m):
    with open(c.path(m, "log"), encoding="utf-8") as f:
        return f.read()


def insists(c):
    """`io: io_uring` where it is forbidden: the site does not start, and says why."""
    path = c.path("west", "insists")
    with open(c.path("west", "config"), encoding="utf-8") as f, open(path, "w", encoding="utf-8") as to:
        to.write(f.read() + "io: io_uring\n")
    r = subprocess.run([c.bin("twinshored"), "--config", path], preexec_fn=forbid_io_uring, capture_output=True,
                       text=True, timeout=60, check=False)
    expect("io: io_uring fails where it is forbidden", r.returncode != 0 and "it is disabled by" in r.stderr, r)


def test_libaio_replaces_io_uring():
    with Cluster(BUILD, io={"east": "libaio"}, before_exec={"west": forbid_io_uring}) as c:
        c.create()
        rounds = Rounds(c, os.path.join(BUILD, "tests/process/ack_writer"))
        for site in ("east", "west"):
            expect(f"{site} says what it uses", "using libaio" in log_of(c, site), c.dir)
            report = rounds.round("kill")
            print(f"{site} killed: {report['acknowledged']} acknowledged, none lost, "
                  f"gap {report['longest_gap_seconds']:.2f} s", flush=True)
        starts, why = (log_of(c, "west").count(s) for s in ("is serving", "it is disabled by"))
        expect("west says why, once at each start", why == starts > 0, c.dir)
        rounds.digests()
        insists(c)
