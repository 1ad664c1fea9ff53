# SPDX-License-Identifier: Apache-2.0
"""`group create` says so if it makes one copy where there could be two."""
from cluster import wait_for
from protection import Protected


def test_a_single_copy_is_noted_with_a_command_that_adds_one():
    with Protected() as c:
        c.create("1MiB")
        assert "'twinshore group set one --copies 2'" in c.notes("east", "group", "create", "one")
        c.ctl("east", "group", "set", "one", "--copies", "2")
        wait_for("the second copy", 60, lambda: c.group("east", "one")["state"] == "in-sync")
        for name, *options in ("two", "--sync", "west"), ("chosen", "--copies", "1"):
            assert "single copy" not in c.notes("east", "group", "create", name, *options)


def test_a_standalone_site_has_no_such_note():
    with Protected(alone=True, sites=("east",)) as c:
        assert not c.notes("east", "group", "create", "one")
