# SPDX-License-Identifier: Apache-2.0
"""A released version replicates with the first store of a sharded site, and with all of them once it is upgraded."""
import pytest

from cluster import wait_for
from releases import release_build
from upgrade.test_previous import Mixed
from scenes import expect
from stores.test_stores import Stores

pytestmark = pytest.mark.full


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


@pytest.mark.parametrize("release", ["b1dfeab", "2e4d3ed"])
def test_rolling_upgrade_to_several_stores(release):
    rolling_upgrade(release_build(release))
