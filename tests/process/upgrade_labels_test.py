#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A release without labels is kept away from groups, stores and archives that have them.

usage: upgrade_labels_test.py BUILD [RELEASE_BUILD]
"""
import json
import subprocess
import sys

from cluster import wait_for
from labels_test import objects
from previous_test import Mixed, build_of
from scenes import Checks, count
from upgrade_test import RELEASE


def mixed_versions(release):
    with Mixed(sys.argv[1], release) as c:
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
        old = subprocess.run([f"{release}/tools/ctl/twinshore", "--json", "store", "check", c.path("west", "store")],
                             capture_output=True, text=True, check=False)
        t.check("the release refuses the store", json.loads(old.stdout)["error"]["code"] == "version", old)
        return t.checks


if __name__ == "__main__":
    OLDER = sys.argv[2] if len(sys.argv) > 2 else build_of(sys.argv[1], RELEASE)
    if OLDER is None:
        print(f"skipped: commit {RELEASE} is not in this clone")
    sys.exit(77 if OLDER is None else count(lambda: mixed_versions(OLDER)))
