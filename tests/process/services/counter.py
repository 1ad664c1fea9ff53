#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The application of service_bed.py: it counts on a volume, and tells whoever connects on which machine it runs.

usage: counter.py SOCKET LOG

Each line of LOG is a JSON object.  A failed write does not end the program, so that only the runner stops it.
"""
import contextlib
import json
import os
import socket
import sys
import threading
import time

import nbd

PORT, CHECK_PORT = 5000, 5001


def answer(listener):
    while True:
        with contextlib.suppress(OSError), listener.accept()[0] as peer:
            peer.sendall(socket.gethostname().encode())


def confirm(listener, written):
    while True:
        with contextlib.suppress(OSError), listener.accept()[0] as peer:
            written.clear()
            written.wait()
            peer.sendall(b"written\n")


def main(path, log):
    run = f"{socket.gethostname()}/{os.urandom(4).hex()}"
    out = os.open(log, os.O_WRONLY | os.O_APPEND | os.O_CREAT)

    def note(kind, value, began):
        os.write(out, json.dumps({"run": run, "kind": kind, "value": value, "began": began,
                                  "ended": time.monotonic()}).encode() + b"\n")

    threading.Thread(target=answer, args=[socket.create_server(("::", PORT), family=socket.AF_INET6,
                                                               dualstack_ipv6=True)], daemon=True).start()
    written = threading.Event()
    threading.Thread(target=confirm, args=[socket.create_server(("127.0.0.1", CHECK_PORT)), written],
                     daemon=True).start()
    volume = nbd.NBD()
    volume.connect_unix(path)
    began = time.monotonic()
    value = int.from_bytes(volume.pread(4096, 0)[:8], "big")
    note("start", value, began)
    while not os.path.exists("/etc/crash"):
        began = time.monotonic()
        with contextlib.suppress(nbd.Error):
            if not volume.aio_is_ready():  # as a kernel device gets a new socket from a restarted helper
                volume = nbd.NBD()
                volume.connect_unix(path)
            volume.pwrite((value + 1).to_bytes(8, "big").ljust(4096, b"\0"), 0, nbd.CMD_FLAG_FUA)
            value += 1
            note("write", value, began)
            written.set()
        time.sleep(0.2)
    sys.exit("crashed")


if __name__ == "__main__":
    main(*sys.argv[1:])
