#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A released version replicates with the first store of a sharded site, and with all of them once it is upgraded.

usage: upgrade_shards_test.py BUILD
"""
import functools
import sys

from cluster import wait_for
from previous_test import Mixed, build_of
from scenes import count, expect
from stores_test import Stores


class MixedStores(Stores, Mixed):
    pass


def rolling_upgrade(release):
    with MixedStores(east="a", west="", older=release) as c:
        c.add_group("one")
        c.serve_at("west")
        c.write("one")
        c.format_store(c.path("east", "b"), "64MiB")
        c.configure("east", "ab")
        wait_for("status warns", 60, lambda: "upgrade all sites" in str(c.status("east")))
        c.add_group("two")
        c.restart("east")
        c.serve_at("east")
        c.update()
        wait_for("the warning ends", 60, lambda: "upgrade all sites" not in str(c.wait_admin("east")))
        c.add_group("three")
        c.serve_at("west")
        expect("the second store is used after the upgrade",
               c.placement("east") == {"one": "a", "two": "a", "three": "b"}, c.placement("east"))
    return 1


if __name__ == "__main__":
    releases = [build_of(sys.argv[1], commit) for commit in ("b1dfeab", "2e4d3ed")]
    if None in releases:
        print("skipped: the repository has no history")
        sys.exit(77)
    sys.exit(count(*[functools.partial(rolling_upgrade, release) for release in releases]))
