# SPDX-License-Identifier: Apache-2.0
"""A release without labels is kept away from groups, stores and archives that have them."""
import json
import subprocess

from cluster import BUILD, find_bin, wait_for
from admin.test_labels import objects
from releases import release_build
from upgrade.test_previous import Mixed
from scenes import Checks
from upgrade.test_upgrade import RELEASE


def mixed_versions(release):
    with Mixed(BUILD, release) as c:
        t = Checks(c)
        c.create("8MiB")
        c.ctl("east", "snapshot", "create", "pg@a")
        for command in ("label set pg a=b", "holder set pg/db n", "deny add pg 10.0.0.1", "volume clone pg/db@a pg/c",
                        "snapshot hold pg@a --until 1d", "snapshot create pg@b --volume db"):
            t.check(f"{command} is refused", "west runs an older" in t.refused("east", *command.split())["message"])
        t.check("an older daemon refuses", t.refused("west", "label", "list")["code"] == "unsupported")
        c.ctl("east", "group", "create", "new", "--label", "a=b")
        c.ctl("east", "snapshot", "create", "new@a")
        c.ctl("east", "snapshot", "export", "new@a", t.path("archive"))
        t.check("so does its import", t.refused("west", "snapshot", "import", t.path("archive"))["code"] == "version")
        c.ctl("east", "group", "set", "new", "--sync", "west")
        wait_for("status names the cause", 60, lambda: "older version" in json.dumps(c.group("east", "new")))
        c.ctl("east", "label", "set", "new", "c=d")
        c.update()
        wait_for("the upgraded site follows", 60, lambda: c.group("east", "new")["state"] == "in-sync")
        t.check("it has the labels", objects(c, "west", "new")[0]["labels"] == {"a": "b", "c": "d"})
        c.kill("west")
        old = subprocess.run([find_bin(release, "twinshore"), "--json", "store", "check", c.path("west", "store")],
                             capture_output=True, text=True, check=False)
        t.check("the release refuses the store", json.loads(old.stdout)["error"]["code"] == "version", old)
        return t.checks


def test_labels_with_mixed_versions():
    mixed_versions(release_build(RELEASE))
