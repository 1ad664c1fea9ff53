# SPDX-License-Identifier: Apache-2.0
"""Changes of placement that overlap are carried out or refused."""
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
        assert rc == 0 or move("a2")[0] == 0
        fleet.settled()
        assert set(sync_sites(fleet.placement()["g"])) == {"a1", "b1", "a3"}
