# SPDX-License-Identifier: Apache-2.0
"""A cluster whose sites lie apart: every byte between two of them goes through a line of its own making.

Each site has a network namespace and, joined to it by a veth pair, a gateway namespace that owns the addresses
of all others. wan_relay listens there and connects from the gateway of the site that was meant: the sites know
nothing of it. Two lines: `metro` joins all but south, `far` joins south with the others.

    with Wan(build, south="distant", metro="--delay-us 500", far="--delay-us 40000 --rate 12500000 --loss 0.1",
             rate="1gbit") as c:
        c.metro.say("--delay-us 2500")
        c.far.say("stats")              # bytes each way, and what the relay itself added

rate is that of each site's own wire, by tbf. cut() and mend() take that wire down and up.
"""
import json
import os
import subprocess

from cluster import Cluster, Line, die_with_parent

PING = 2  # the third port of each address: wan_relay echo


def missing():
    """Why no namespaces can be made here; "" when they can."""
    name = f"tsprobe{os.getpid()}"
    try:
        for args in (["ip", "netns", "add", name], ["ip", "-n", name, "link", "add", "tsa", "type", "veth", "peer", "name", "tsb"],
                     ["tc", "-n", name, "qdisc", "add", "dev", "tsa", "root", "tbf", "rate", "1gbit", "burst", "128k",
                      "latency", "20ms"]):
            r = subprocess.run(args, capture_output=True, text=True, check=False)
            if r.returncode != 0:
                return f"{' '.join(args)}: {r.stderr.strip()}"
    except OSError as e:
        return str(e)
    finally:
        subprocess.run(["ip", "netns", "del", name], capture_output=True, check=False) if os.path.exists(
            f"/run/netns/{name}") else None
    return ""


class Wan(Cluster):
    def __init__(self, build, metro="", far="", rate=None, **kw):
        self.options = {"metro": metro, "far": far}
        self.rate = rate
        self.metro = self.far = None
        super().__init__(build, netns=True, **kw)

    def program(self):
        return os.path.join(self.build, "tests/process/wan_relay")

    def gateway(self, m):
        return f"tsg{self.all.index(m)}{self.tag}"

    def _make_netns(self):
        for i, m in enumerate(self.all):
            ns, gate = self.ns(m), self.gateway(m)
            for name in (ns, gate):
                self.sh(["ip", "netns", "add", name])
                self.links.append(name)
                self.sh(["ip", "-n", name, "link", "set", "lo", "up"])
            self.sh(["ip", "-n", gate, "link", "add", "site", "type", "veth", "peer", "name", "eth0", "netns", ns])
            self.sh(["ip", "-n", ns, "addr", "add", f"10.99.0.{i + 1}/24", "dev", "eth0"])
            self.sh(["ip", "-n", ns, "link", "set", "eth0", "up"])
            self.sh(["ip", "-n", gate, "addr", "add", "10.99.0.100/24", "dev", "site"])
            for j in range(len(self.all)):
                if j != i:
                    self.sh(["ip", "-n", gate, "addr", "add", f"10.99.0.{j + 1}/32", "dev", "site"])
            self.sh(["ip", "-n", gate, "link", "set", "site", "up"])
            if self.rate:
                for name, dev in ((ns, "eth0"), (gate, "site")):
                    self.sh(["tc", "-n", name, "qdisc", "add", "dev", dev, "root", "tbf", "rate", self.rate,
                             "burst", "256k", "latency", "20ms"])
        if self.south != "pair":
            self.metro = self._line("metro", [(a, b) for a in self.all for b in self.all if a != b and "south" not in (a, b)])
        if self.south:
            self.far = self._line("far", [(a, b) for a in self.all for b in self.all if a != b and "south" in (a, b)])

    def _line(self, name, pairs):
        places = [f"{self.gateway(a)}/{self.address(b, kind)}={self.gateway(b)}/{self.address(b, kind)}"
                  for a, b in pairs for kind in (0, 1, PING) if kind != 0 or "witness" not in (a, b)]
        with open(self.path("lines", name), "ab") as log:
            return Line(self.program(), self.options[name], places, log)

    def __exit__(self, kind, value, trace):
        try:
            super().__exit__(kind, value, trace)
        finally:
            for line in (self.metro, self.far):
                if line:
                    line.end()

    def cut(self, m):
        self.sh(["ip", "-n", self.gateway(m), "link", "set", "site", "down"])

    def mend(self, m):
        self.sh(["ip", "-n", self.gateway(m), "link", "set", "site", "up"])

    def metro_cut(self, a, b, on):
        """Nothing passes between a and b; both still see the others."""
        for x, y in ((a, b), (b, a)):
            address = self.address(y, 0).split(":")[0]
            self.sh(["ip", "-n", self.ns(x), "route", "add" if on else "del", "blackhole", f"{address}/32"])

    def ping(self, a, b, count=200):
        """Round trips of 4 KiB and a header from a to b, microseconds: {"count", "p50", "p99", "max"}."""
        with subprocess.Popen(["ip", "netns", "exec", self.ns(b), self.program(), "echo", self.address(b, PING)],
                              preexec_fn=die_with_parent, stderr=subprocess.DEVNULL) as p:
            try:
                return json.loads(self.sh([self.program(), "ping", f"{self.ns(a)}/{self.address(b, PING)}", "--count",
                                           str(count)], timeout=120))["us"]
            finally:
                p.kill()
