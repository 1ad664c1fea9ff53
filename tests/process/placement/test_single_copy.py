# SPDX-License-Identifier: Apache-2.0
"""`status` says so if a group has one copy where there could be two."""
from advice import find, problems, wait_gone


def test_a_single_copy_is_reported_with_a_command_that_adds_one(cluster):
    c = cluster(size="64MiB")
    c.create_local("1MiB")
    assert "'twinshore group set pg --copies 2 --on east'" in find(c, "east", "single-copy")["advice"]
    c.ctl("east", "group", "set", "pg", "--copies", "2", "--on", "east")
    c.wait("east", "in-sync")
    wait_gone(c, "east", "single-copy")


def test_a_standalone_site_has_no_such_warning(cluster):
    c = cluster(size="64MiB", sites=("east",))
    c.ctl("east", "group", "create", "pg")
    c.wait_serving("east")
    assert "single-copy" not in problems(c, "east")
