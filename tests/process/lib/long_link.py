# SPDX-License-Identifier: Apache-2.0
"""Firewalls, address translation and lossy paths between the namespaces of a cluster. They need root.

Unlike wan_relay, the lossy path forwards IP packets, so the congestion control of the sites' sockets meets its loss.
"""
import collections
import fcntl
import os
import random
import select
import struct
import threading
import time

from cluster import inside

TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454ca, 0x1, 0x1000
NO_INCOMING = ("table ip firewall { chain input { type filter hook input priority 0; "
               "iifname != lo tcp flags & (syn | ack) == syn drop; }; }")


def host(c, member):
    return c.address(member, 0).partition(":")[0]


def nft(c, member, rules):
    c.sh(["ip", "netns", "exec", c.ns(member), "nft", rules])


def translate(c, member, public):
    """The others reach the member at an address that it does not have."""
    nft(c, member, "table ip cloud { "
        f"chain in {{ type filter hook prerouting priority -300; ip daddr {public} ip daddr set {host(c, member)}; }}; "
        f"chain out {{ type filter hook postrouting priority 0; oifname eth0 ip saddr set {public}; }}; }}")
    for other in set(c.all) - {member}:
        c.sh(["ip", "-n", c.ns(other), "route", "add", public, "via", host(c, member)])


class LossyPath:
    """Routes the packets between two members through TUN devices. Their sockets default to CUBIC."""

    def __init__(self, c, ends, bytes_s, round_trip_s, loss):
        self.bytes_s, self.round_trip_s, self.loss = bytes_s, round_trip_s, loss
        self.devices = [self._open(c, *ends), self._open(c, *reversed(ends))]
        self.running = True
        self.thread = threading.Thread(target=self._forward)
        self.thread.start()
        c.cleanup.callback(self._close)

    @staticmethod
    def _open(c, member, other):
        with inside(c.ns(member)):
            fd = os.open("/dev/net/tun", os.O_RDWR)
            fcntl.ioctl(fd, TUNSETIFF, struct.pack("16sH22x", b"wan0", IFF_TUN | IFF_NO_PI))
        ip = ["ip", "-n", c.ns(member)]
        c.sh([*ip, "link", "set", "wan0", "up"])
        c.sh([*ip, "route", "add", host(c, other), "dev", "wan0", "src", host(c, member), "congctl", "cubic"])
        return fd

    def _forward(self):
        chance, queues, free_at = random.Random(1), (collections.deque(), collections.deque()), [0, 0]
        while self.running:
            wait = min((queue[0][0] - time.monotonic() for queue in queues if queue), default=0.1)
            readable = select.select(self.devices, [], [], max(wait, 0.001))[0]
            now = time.monotonic()
            for way, queue in enumerate(queues):
                packet = os.read(self.devices[way], 2048) if self.devices[way] in readable else None
                if packet and chance.random() >= self.loss and free_at[way] < now + self.round_trip_s:
                    free_at[way] = max(free_at[way], now) + len(packet) / self.bytes_s
                    queue.append((free_at[way] + self.round_trip_s / 2, packet))
                while queue and queue[0][0] <= now:
                    os.write(self.devices[1 - way], queue.popleft()[1])

    def _close(self):
        self.running = False
        self.thread.join()
        for fd in self.devices:
            os.close(fd)
