# SPDX-License-Identifier: Apache-2.0
"""A pair that returns after its distant site has taken over acknowledges nothing on its old data."""
import contextlib
import shutil
import threading

import pytest

from admin.test_labels import connect
from cluster import MEMBERS, Cluster, Line, wait_for
from operations.client import WRITE, Disconnected
from stores.test_stores import PATIENT


class LongLink(Cluster):
    """Only the link to south has a delay."""

    def advertised_address(self, site):
        return self.address(site, 3 if site == "south" else 0)

    def connect_south(self, round_trip_ms):
        place = f"{self.advertised_address('south')}={self.address('south', 0)}"
        return Line(self.bin("wan_relay"), f"--delay-us {round_trip_ms * 500}", [place], None)

    def lose_quorum_state(self, member):
        self.reboot(member)
        shutil.rmtree(self.path(member, "quorum"))

    def replicate(self):
        if "west" in self.sites:
            self.create("8MiB")
        else:
            self.create_local()
        self.ctl("east", "group", "set", "pg", "--async", "south")
        self.do_io("east", "write -P 1 0 64k")
        wait_for("south has the write", 60,
                 lambda: (self.group("south") or {}).get("commit_lsn") == self.group("east")["head_lsn"])


@contextlib.contextmanager
def impatient_writers(c, sites):
    """Yields the sites that have acknowledged a write."""
    acknowledged, stop = set(), threading.Event()

    def write(site):
        while not stop.wait(0.02):
            with contextlib.suppress(Disconnected, OSError), contextlib.closing(connect(c, site, "pg/db")) as client:
                client.send(WRITE, 0, 1, [9])
                client.reply()
                acknowledged.add(site)

    threads = [threading.Thread(target=write, args=(site,)) for site in sites]
    for thread in threads:
        thread.start()
    try:
        yield acknowledged
    finally:
        stop.set()
        for thread in threads:
            thread.join()


@pytest.mark.parametrize("shape, failure, round_trip_ms", [
    ("distant", "kill", 400), ("pair", "reboot", 600), ("distant", "lose_quorum_state", 900),
    *(pytest.param("distant", failure, ms, marks=pytest.mark.full)
      for failure in ("kill", "reboot") for ms in (150, 250, 600))])
def test_a_cold_start_hears_the_distant_site_before_it_serves(shape, failure, round_trip_ms):
    with LongLink(south=shape, timers=PATIENT) as c:
        link = c.connect_south(0)
        c.cleanup.callback(link.end)
        c.replicate()
        home = [member for member in c.all if member != "south"]
        sites = [site for site in c.sites if site != "south"]
        c.stop("south")
        c.do_io("east", "write -P 2 0 4M")  # so that the old history is the longer one
        for member in home:
            c.freeze(member)
        for member in home:
            getattr(c, failure)(member)
        c.start("south")
        fenced = [word for site in sites for word in ("--fenced", site)]
        wait_for("south takes over", 60, lambda: c.run("south", "failover", "pg", "--to", "south", "--without-quorum",
                                                       "--accept-loss", "unknown", *fenced)[0] == 0)
        c.do_io("south", "write -P 3 0 4k")
        link.say(f"--delay-us {round_trip_ms * 500}")
        with impatient_writers(c, sites) as acknowledged:
            for member in home:
                c.start(member)
            for site in sites:
                wait_for(f"{site} follows south", 90, lambda s=site: (c.group(s) or {}).get("primary") == "south")
        assert not acknowledged
        c.do_io("south", "read -P 3 0 4k")


def test_a_cold_start_serves_when_the_distant_site_stays_silent():
    with LongLink(south="distant", timers=PATIENT) as c:
        c.cleanup.callback(c.connect_south(0).end)
        c.replicate()
        wait_for("south names the successor", 30, lambda: "west will take over" in str(c.ctl("south", "explain", "pg")))
        c.freeze("south")
        for member in MEMBERS:
            c.reboot(member)
        for member in MEMBERS:
            c.start(member)
        wait_for("the pair serves", 60, lambda: any(c.try_io(site, "read -P 1 0 64k") for site in ("east", "west")))
