# SPDX-License-Identifier: Apache-2.0
"""A rolling upgrade of a whole cluster from an earlier release, under load.

The release creates the stores, the quorum state, a snapshot and an archive. The members are then upgraded one at a
time, with a failover in each direction between the versions.
"""
import pytest

from cases import Sites
from marks import full
from releases import RELEASES, release_build
from scenes import Checks, Writer, Writes, expect

RELEASE = RELEASES[0]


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


def rolling_upgrade(release):
    with Upgrading(release) as c:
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
        return checks.checks


@pytest.mark.parametrize("release", [*RELEASES, full("bfeeb35a"), full("e3b38c16")])
def test_rolling_upgrade(release):
    rolling_upgrade(release_build(release))
