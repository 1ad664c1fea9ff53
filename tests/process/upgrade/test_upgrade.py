# SPDX-License-Identifier: Apache-2.0
"""A rolling upgrade of a whole cluster from the previous release, under load.

The release creates the stores, the quorum state, a snapshot and an archive. The members are then upgraded one at a
time, with a failover in each direction between the versions.
"""
import signal

from cases import Sites
from cluster import BUILD, find_bin, wait_for
from marks import needs_root
from releases import PREVIOUS, release_build
from scenes import Checks, Writer, Writes, expect
from service_bed import RUNNER, Bed


class Upgrading(Sites):
    """Each member runs the release until it is upgraded. Commands use the release's CLI throughout."""

    def __init__(self, release):
        super().__init__(size="256MiB", stores=1)
        self.current, self.build, self.upgraded = self.build, release, set()

    def start(self, m):
        release = self.build
        self.build = self.current if m in self.upgraded else release
        super().start(m)
        self.build = release


def test_rolling_upgrade():
    with Upgrading(release_build(PREVIOUS)) as c:
        writes, checks = Writes(c, f"{c.current}/tests/process/ack_writer"), Checks(c)

        def interrupt(member, end):
            writer = Writer(writes, c.in_sync())
            end(member)
            writer.some()
            c.start(member)
            writes.in_sync_under(writer)

        def upgrade(member):
            c.upgraded.add(member)
            interrupt(member, c.stop)

        c.create("32MiB")
        Writer(writes, "east").join()
        c.snapshot("east", "before")
        image = checks.read("east", "pg/db@before")
        c.ctl("east", "snapshot", "export", "pg@before", checks.path("archive"))
        upgrade("west")
        for _ in range(2):
            interrupt(c.in_sync(), c.kill)
        upgrade("witness")
        upgrade("east")
        interrupt(c.in_sync(), c.kill)
        c.build = c.current
        for site in c.sites:
            checks.same("the snapshot survived the upgrade", site, "pg/db@before", image)
        for site in c.sites:
            c.stop(site)
            expect("the store is clean", c.checks_clean(site))
        with Sites(size="256MiB", south="pair") as other:
            other.ctl("east", "snapshot", "import", checks.path("archive"))
            Checks(other).same("the release's archive imports", "east", "pg/db@before", image)


@needs_root("/usr/bin/systemd-nspawn")
def test_rolling_upgrade_with_a_distant_site_and_a_service():
    """The service is the writer. It restarts only when it is moved to the other machine."""
    def upgrade(name):
        bed[name].stop_server()
        bed[name].start_server(BUILD)
        bed.await_copies()
        bed.await_service()

    def upgrade_runner(name):
        bed[name].install_runner(find_bin(BUILD, "twinshore"))
        bed[name].sh(f"systemctl daemon-reload; systemctl restart {RUNNER}")

    with Bed(release_build(PREVIOUS), distant=True, shared=[BUILD]) as bed:
        bed.add("east", "west")
        assert bed.await_settled(2) == "east"
        for name in "witness", "south", "west":
            upgrade(name)
        bed.ok("switchover", "pg", "--to", "west")
        upgrade("east")
        upgrade_runner("west")
        assert bed.await_settled(2) == "east" and len(bed.starts()) == 1

        bed.twinshore = find_bin(BUILD, "twinshore")
        bed.ok("service", "move", "pg/db", "--to", "west")
        upgrade_runner("east")
        assert bed.await_settled(2) == "west" and len(bed.starts()) == 2
        bed.await_copies()
        wait_for("south has the same data", 120, lambda: ("south", "same") in [
            (site["site"], site["state"]) for site in bed.ctl("verify", "pg")[1].get("sites", ())])
        bed[bed.group()["primary"]].stop_server(signal.SIGKILL)
        bed.await_service()
        bed.check_safety()
