# SPDX-License-Identifier: Apache-2.0
"""Changes of placement that overlap are carried out or refused."""
import subprocess

from cluster import BUILD, wait_for
from fleet import PATIENCE_S, SIX, Fleet, sync_sites


def test_both_lost_secondaries_are_moved_away():
    with Fleet(BUILD, sites=SIX[:2], size="128MiB") as fleet:
        for site in SIX[2:5]:
            fleet.add(site)
        fleet.ctl("a1", "group", "create", "g", "--copies", "3", "--primary", "a1", "--sync", "a2,b2")
        fleet.at_primary("g", "volume", "create", "g/db", "--size", "8MiB")
        fleet.settled()
        for site in ("a2", "b2"):
            fleet.destroy(site)
        wait_for("a1 is alone", PATIENCE_S, lambda: fleet.placement()["g"]["in_sync"] == 1)

        def move(site):
            return fleet.run(*fleet.admin("a1"), "group", "move", "--all", "--from", site)
        assert move("b2")[0] == 0
        rc, doc = move("a2")
        assert rc == 0 or "queued" in str(doc) or "in progress" in str(doc), doc
        wait_for("the first move ends", 60, lambda: (g := fleet.placement()["g"])["in_sync"] > 1 and not g["move"])
        assert "b2" not in sync_sites(fleet.placement()["g"]), "the first move was dropped"
        assert rc == 0 or move("a2")[0] == 0
        fleet.settled()
        assert set(sync_sites(fleet.placement()["g"])) == {"a1", "b1", "a3"}


def test_a_switchover_to_a_site_in_maintenance_succeeds_with_a_warning(cluster):
    c = cluster()
    c.create("8MiB")

    def switch_over(at, *arguments):
        return subprocess.run([c.bin("twinshore"), "--admin", c.path(at, "admin"), "switchover", *arguments],
                              capture_output=True, text=True, timeout=60, check=True).stderr
    c.ctl("west", "site", "maintenance", "--for", "1h")
    wait_for("east knows", 60,
             lambda: "maintenance" in [s["mode"] for s in c.ctl("east", "status", "--cluster")["sites"]])
    assert "west is in maintenance" in switch_over("east", "pg", "--to", "west")
    c.in_sync()
    assert switch_over("west", "pg", "--to", "east") == ""
    c.in_sync()
    assert "west is in maintenance" in switch_over("east", "--all", "--to", "west")
