# SPDX-License-Identifier: Apache-2.0
"""A restarted site takes no decision from the old views that it replays, and access checks fail closed."""
import os
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster import BACK_SOON, BUILD, Cluster, die_with_parent, wait_for
from scenes import Checks
from volume_data import volume_data


class Views(Checks):
    def restart(self, site):
        self.c.stop(site)
        self.c.start(site)
        self.c.wait_admin(site)

    def background(self, site, *args):
        return subprocess.Popen([self.c.bin("twinshore"), "--admin", self.c.path(site, "admin"), *args],
                                stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, preexec_fn=die_with_parent)

    def state(self, site, group):
        return (self.c.group(site, group) or {}).get("state")

    def create(self, group):
        self.ctl("east", "group", "create", group, "--sync", "west")
        self.ctl("east", "volume", "create", f"{group}/db", "--size", "4MiB")
        wait_for(f"{group} is in sync", 60, lambda: self.state("west", group) == "in-sync")

    def snapshot(self, group):
        with open(self.path("image"), "wb") as f:
            f.write(volume_data(4 << 20))
        self.fill("east", self.path("image"), f"{group}/db")
        self.ctl("east", "snapshot", "create", group, "--name", "s")
        wait_for("west has the snapshot", 60, lambda: "s" in self.c.snapshots("west", group))

    def move_to_south(self):
        c = self.c
        self.ctl("east", "group", "set", "pg", "--async", "south")
        wait_for("south follows", 60, lambda: [p["state"] for p in c.group("east")["peers"]] == ["streaming"] * 2)
        self.ctl("east", "switchover", "pg", "--to", "south")
        wait_for("west follows south", 60, lambda: c.group("west")["primary"] == "south")

    def deleted_after_a_missed_move(self):
        """West last knew the distant site as the primary, which decides without the quorum."""
        c = self.c
        self.move_to_south()
        c.stop("west")
        self.ctl("south", "switchover", "pg", "--to", "east")
        wait_for("the quorum has the group again", 60, lambda: "quorum controls" in str(c.ctl("east", "events")))
        self.ctl("east", "group", "delete", "pg", "--purge", "--force")
        wait_for("south has deleted it", 60, lambda: not c.status("south")["groups"])
        c.start("west")
        c.wait_admin("west")
        self.create("later")
        wait_for("no site has the deleted group", 60, lambda: not any(c.group(site) for site in c.sites))
        self.create("pg")

    def returned_without_a_member(self):
        """The return does not wait for east, which has been down since before west started."""
        c = self.c
        self.move_to_south()
        c.stop("east")
        self.restart("west")
        wait_for("west streams", 60, lambda: any(
            (p["site"], p["state"]) == ("west", "streaming") for p in c.group("south")["peers"]))
        self.ctl("south", "switchover", "pg", "--to", "west")
        wait_for("the quorum has the group again", 60, lambda: "quorum controls" in str(c.ctl("west", "events")))
        c.start("east")
        c.wait_state("west", "in-sync")

    def log_entries(self, group):
        self.c.ctl("east", "group", "create", group, "--copies", "off")
        for hours in range(1, 32):
            self.c.ctl("east", "group", "set", group, "--keep-branches", f"{hours}h")

    def readable_over_tcp(self, site):
        return subprocess.run(["nbdinfo", "--size", f"nbd://127.0.0.1:{self.c.nbd_port(site)}/pg/db@s"],
                              capture_output=True, timeout=30, check=False).returncode == 0

    def deleted_groups(self):
        """Neither makes the store stale nor leaves a replica behind; an imported archive of one is kept."""
        c = self.c
        for group in ("archived", "missed"):
            self.create(group)
        self.snapshot("archived")
        self.ctl("east", "snapshot", "export", "archived@s", self.path("archive"))
        with ThreadPoolExecutor(16) as pool:  # the quorum takes a snapshot, which a restarted member sees first
            list(pool.map(self.log_entries, (f"filler{i}" for i in range(16))))
        self.ctl("east", "group", "delete", "archived", "--purge", "--force")
        wait_for("west deletes its replica", 60, lambda: not c.group("west", "archived"))
        self.ctl("west", "snapshot", "import", self.path("archive"))
        self.create("later")  # rewrites the floors without the deleted group
        c.kill("west")
        self.ctl("east", "group", "delete", "missed", "--purge", "--force")
        c.start("west")
        for _ in range(2):
            c.wait_state("west", "in-sync", 30)
            wait_for("west deletes the replica of the missed group", 30, lambda: not c.group("west", "missed"))
            self.check("the import is kept", "s" in c.snapshots("west", "archived"))
            self.restart("west")

    def unconfirmed_view(self):
        """A site that restarts alone does not know that it was dropped, or that access was restricted."""
        c = self.c
        self.snapshot("pg")
        self.check("a group without a list is readable", self.readable_over_tcp("west"))
        c.stop("west")
        self.ctl("east", "group", "set", "pg", "--allow", "alice")
        c.kill("east")
        c.kill("witness")
        c.start("west")
        g = wait_for("west remembers the group", 30, lambda: (g := c.group("west")) and g["primary"] and g)
        self.check("an unconfirmed view is not reported as in sync", g["state"] != "in-sync", g)
        self.check("the remembered list admits nobody", not self.readable_over_tcp("west"))
        c.stop("west")
        shutil.rmtree(c.path("west", "quorum"))
        c.start("west")
        c.wait_admin("west")
        self.check("an empty quorum directory admits nobody", not self.readable_over_tcp("west"))
        self.check("the local administrator can read", os.path.getsize(self.read("west", "pg/db@s")) == 4 << 20)

    def imported_group(self):
        self.snapshot("pg")
        self.ctl("east", "group", "set", "pg", "--allow", "alice")
        self.ctl("east", "snapshot", "export", "pg@s", self.path("archive"), "--force")
        self.ctl("south", "snapshot", "import", self.path("archive"))
        self.check("an import is not readable over TCP", not self.readable_over_tcp("south"))
        listing = self.c.sh(["qemu-nbd", "--list", "-b", "127.0.0.1", "-p", str(self.c.nbd_port("south"))])
        self.check("nor is it listed", "pg/db" not in listing, listing)

    def imported_group_without_its_primary(self):
        """A secondary's copy of the allow list may be out of date."""
        c = self.c
        self.snapshot("pg")
        self.ctl("east", "snapshot", "export", "pg@s", self.path("archive"), "--force")
        c.kill("witness")
        c.kill("east")
        self.ctl("south", "snapshot", "import", self.path("archive"))
        wait_for("west tells south of the group", 30, lambda: (c.group("south") or {}).get("primary") == "east")
        self.check("a secondary's word admits nobody", not self.readable_over_tcp("south"))
        c.start("east")
        wait_for("the primary confirms that there is no list", 60, lambda: self.readable_over_tcp("south"))

    def added_back_during_delete(self):
        """A stalled export delays `group delete --force` of a removed site's copy."""
        c = self.c
        self.snapshot("pg")
        self.ctl("east", "group", "set", "pg", "--remove", "west")
        wait_for("west is removed", 30, lambda: c.group("west")["role"] == "none")
        os.mkfifo(self.path("pipe"))
        export = self.background("west", "snapshot", "export", "pg@s", self.path("pipe"))
        with open(self.path("pipe"), "rb") as pipe:
            self.check("the export has begun", pipe.read(1))
            delete = self.background("west", "group", "delete", "pg", "--purge", "--force")
            wait_for("the deletion begins", 30, lambda: not self.readable_over_tcp("west"))
            self.ctl("east", "group", "set", "pg", "--sync", "west")
            wait_for("west hears of it", 30, lambda: c.status("west")["quorum"]["applied"] >=
                     c.status("east")["quorum"]["applied"])
        export.wait(60)
        self.check("the deletion completes", delete.wait(60) == 0)
        c.wait_state("west", "in-sync")
        wait_for("west serves the snapshot again", 30, lambda: self.readable_over_tcp("west"))


def run(case):
    with Cluster(BUILD, sizes={"east": "512MiB"}, segment="4MiB", timers=BACK_SOON, nbd_tcp=True,
                 south="distant" if case.startswith(("imported_", "deleted_after_", "returned_")) else None) as c:
        c.create(size="4MiB")
        test = Views(c)
        getattr(test, case)()
        return test.checks


@pytest.mark.parametrize("case", ["deleted_groups", "unconfirmed_view", "imported_group", "added_back_during_delete",
                                  "imported_group_without_its_primary", "deleted_after_a_missed_move",
                                  "returned_without_a_member"])
def test_views_agree(case):
    run(case)
