# SPDX-License-Identifier: Apache-2.0
"""Contenders of bench/fio whose second copy is a round trip of 2 ms away."""
import os

from contenders import AttachLocal, QemuPair
from cluster import Line, own_ports

DELAY_US = 1000


class Metro(AttachLocal):
    name = "metro"
    link = {"delay_us": DELAY_US}


class QemuMetro(QemuPair):
    """QEMU leaves Nagle's algorithm enabled on TCP, so it reaches the relay through Unix sockets."""
    name = "qemu-metro"

    def route(self, far: str) -> str:
        near, port = self.path("link"), own_ports()[0]
        with open(self.path("log"), "ab") as log:
            self.procs.append(Line(os.path.join(self.build, "tests/process/wan_relay"), f"--delay-us {DELAY_US}",
                                   [f"127.0.0.1:{port}=127.0.0.1:{port + 1}"], log).p)
        bridge = ["socat", "-b", "1048576"]
        self.run([*bridge, f"TCP-LISTEN:{port + 1},bind=127.0.0.1,reuseaddr,nodelay", f"UNIX:{far}"], far)
        self.run([*bridge, f"UNIX-LISTEN:{near}", f"TCP:127.0.0.1:{port},nodelay"], near)
        return str(near)


CONTENDERS = [Metro, QemuMetro]
