# SPDX-License-Identifier: Apache-2.0
"""A helper that cannot learn of other sites is reported before a move strands it."""
import subprocess

from cluster import die_with_parent, wait_for
from pool import AttachedWriter, Pool


def test_status_and_a_move_warn_about_a_helper_with_fixed_sites():
    with Pool() as c:
        primary, peer = c.add("pg", "--copies", "2")
        c.ctl(primary, "volume", "set", "pg/db", "--exclusive", "off")
        AttachedWriter(c, "pg")
        assert "attach helper" not in c.group(primary)["reason"]
        helper = subprocess.Popen([c.bin("twinshore"), "attach", "pg/db", "--foreground", "--no-follow",
                                   "--socket", c.path("old", "socket"), "--state", c.path("old", "state"),
                                   *(f"--site=unix:{c.path(site, 'nbd')}" for site in (primary, peer))],
                                  preexec_fn=die_with_parent)
        try:
            wait_for("the helper is reported", 30, lambda: "attach helper" in c.group(primary)["reason"])
            move = [c.bin("twinshore"), "--admin", c.path(primary, "admin"), "group", "move", "pg", "--from", peer]
            assert f"pid={helper.pid}," in subprocess.check_output(move, stderr=subprocess.STDOUT, text=True)
        finally:
            helper.kill()
            helper.wait()
        wait_for("the warning ends", 30, lambda: "attach helper" not in c.group(primary)["reason"])
