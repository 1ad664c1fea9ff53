# SPDX-License-Identifier: Apache-2.0
"""A cluster that this version has created goes back to the previous release under load, and forward again."""
from cluster import find_bin, wait_for
from releases import PREVIOUS, release_build
from scenes import Checks, Writer, Writes


def test_members_return_to_the_previous_release_one_at_a_time(cluster, tmp_path):
    c = cluster(size="256MiB", stores=1)
    release = release_build(PREVIOUS)
    writes, checks = Writes(c, f"{c.build}/tests/process/ack_writer"), Checks(c)

    def old_command(*args):
        return c.sh([find_bin(release, "twinshore"), "--admin", c.path(c.in_sync(), "admin"), *args])

    def replace(member, end, build):
        writer = Writer(writes, c.in_sync())
        end(member)
        writer.some()
        c.builds[member] = build
        c.start(member)
        writes.in_sync_under(writer)

    c.create("32MiB")
    c.ctl("east", "group", "set", "pg", "--locality", "client", "--keep-deleted", "1d")
    c.ctl("east", "volume", "create", "pg/gone", "--size", "1MiB")
    c.ctl("east", "volume", "delete", "pg/gone")
    Writer(writes, "east").join()
    c.snapshot("east", "new")
    image = checks.read("east", "pg/db@new")
    c.ctl("east", "backup", "target", "add", "t", str(tmp_path / "backups"), "--key-file", str(tmp_path / "key"),
          "--generate-key")
    c.ctl("east", "backup", "create", "pg@new")

    replace("west", c.stop, release)
    replace("witness", c.stop, release)
    replace("east", c.kill, release)  # the release replays this version's journal
    old_command("volume", "undelete", "pg/gone")
    old_command("switchover", "pg", "--to", "east")
    old_command("backup", "restore", "pg@new", "--as", "restored")
    for site, volume in ("east", "pg/db@new"), ("west", "pg/db@new"), ("east", "restored/db"):
        checks.same("the release reads this version's data", site, volume, image)

    for member in "witness", "west", "east":
        replace(member, c.stop, c.build)
    wait_for("the option has survived", 30,
             lambda: c.ctl(c.in_sync(), "group", "show", "pg")["groups"][0]["locality"] == "client")
    for site in c.sites:
        c.stop(site)
        assert c.checks_clean(site)
