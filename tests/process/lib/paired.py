# SPDX-License-Identifier: Apache-2.0
"""Two unrelated clusters that share the group pg through one backup target."""
import contextlib

from cluster import wait_for
from protection import Protected


class Side(Protected):
    def __init__(self, name, **options):
        super().__init__(**options)
        self.name = name

    def primary(self):
        groups = {site: g for site in self.sites if site in self.procs and (g := self.group(site))}
        epochs = {site: g["epoch"] for site, g in groups.items() if g["role"] == "primary"}
        return max(epochs, key=epochs.get, default=None)

    def head(self):
        return wait_for("a primary", 60, self.primary)

    def do(self, *args):
        return self.ctl(self.head(), *args, timeout=300)

    def standby(self, verb, *args):
        return self.do("standby", verb, "pg", *args)

    def pairing(self):
        return self.standby("list")["groups"][0]

    def take_from(self, owner, *args):
        return self.standby("failover", "--fenced", owner.name, "--accept-loss", "unknown", *args)

    def put(self, data, offset=0, volume="db"):
        self.write(self.head(), data, offset, f"pg/{volume}")

    def data(self):
        return self.content(self.head())

    def ship(self):
        """Returns what was backed up."""
        self.do("backup", "create", "pg")
        return self.data()

    def is_writable(self):
        with self.volume(self.head()) as v:
            return not v.is_read_only()


@contextlib.contextmanager
def paired(location=None, volume="16MiB", interval="1h", standby_sites=("east", "west"), **options):
    """The owner, with one copy, and the standby, with two that its cluster has placed."""
    with Side("a", **options) as a, Side("b", **{**options, "sites": standby_sites}) as b:
        a.location = b.location = location or [str(a.repo)]
        b.key = a.key
        a.create_local(volume)
        wait_for("the group", 60, lambda: b.run("east", "group", "create", "pg", "--copies", "2")[0] == 0)
        for c, verb in (a, "enable"), (b, "follow"):
            for site in c.sites:
                c.add_target(site, *c.location)
            c.standby(verb, "--target", "t", "--as", c.name, "--interval", interval)
        yield a, b
