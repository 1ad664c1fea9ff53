# SPDX-License-Identifier: Apache-2.0
"""The reported recovery point is the one that is restored, and a change that ends backups says so."""
import os

import pytest

from cluster import wait_for
from paired import Side

ALONE = {"alone": True, "sites": ("east",), "stores": 1}


def change_and_back_up(c, group):
    c.write("east", os.urandom(4096), volume=f"{group}/db")
    return c.ctl("east", "backup", "create", group)["backup"]["name"], c.content("east", group)


@pytest.mark.parametrize("predecessor", [True, False], ids=["onto a predecessor", "and back"])
def test_a_renamed_group_is_not_restored_from_older_backups_of_its_name(predecessor):
    with Side("a", **ALONE) as c:
        c.create_local("1MiB")
        c.add_target("east")
        c.back_up("monday")
        old = c.data()
        if predecessor:
            c.do("backup", "restore", "pg", "--as", "new")
            c.do("group", "delete", "pg", "--force")
            wait_for("the group is gone", 60, lambda: not c.group("east"))
        else:
            c.do("group", "rename", "pg", "new")
        name, content = change_and_back_up(c, "new")
        c.ctl("east", "group", "rename", "new", "pg")
        c.expect_restore("pg", content, "east")
        c.expect_restore(f"pg@{name}", content, "east")
        c.expect_restore("pg@monday", old, "east")
        c.do("backup", "restore", "pg/db", "--image", str(c.root / "image"))
        with c.volume("east") as v:
            assert (c.root / "image").read_bytes() == v.pread(v.get_size(), 0)
        assert "backup list new" in c.notes("east", "backup", "list", "pg")
        c.expect_restore("pg", change_and_back_up(c, "pg")[1], "east")


def test_a_change_that_ends_backups_names_the_group():
    with Side("a", **ALONE) as c:
        def select():
            assert not c.notes("east", "label", "set", "pg", "tier=gold")
            wait_for("the policy", 60, lambda: c.do("policy", "list", "pg")["policies"])

        schedule = "--every", "300d", "--keep", "1"
        default = "policy", "default", "set", "nightly", *schedule, "--selector", "tier=gold"
        c.create_local("1MiB")
        c.add_target("east", str(c.repo), "--cluster")
        c.do(*default, "--backup", "t")
        for change in ("set", "pg", "tier=glod"), ("delete", "pg", "tier"):
            select()
            assert not c.notes("east", "label", "set", "pg", "team=shop")
            assert "nightly no longer protects pg" in c.notes("east", "label", *change)
            wait_for("the policy is gone", 60, lambda: not c.do("policy", "list", "pg")["policies"])
        select()
        assert "no longer make backups of pg" in c.notes("east", *default)
        wait_for("no backups", 60, lambda: not c.do("policy", "list", "pg")["policies"][0]["backup"])
        for name in "one", "two":
            c.do("policy", "set", "pg", name, *schedule, "--backup", "t")
        assert not c.notes("east", "policy", "delete", "pg", "one")
        assert "no other policy backs up pg" in c.notes("east", "policy", "delete", "pg", "two")
