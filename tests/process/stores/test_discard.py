# SPDX-License-Identifier: Apache-2.0
"""A store on a block device gives its free space back to the device.

The device is a loop device, so a discard shows as a hole in its backing file.
"""
import os
import subprocess

import pytest

from cases import MIB, Sites
from cluster import wait_for
from marks import needs_root
from scenes import expect

DEVICE_MIB, KEPT_MIB, DELETED_MIB = 512, 32, 192

pytestmark = [pytest.mark.may_skip, needs_root("/dev/loop-control")]


class OnDevices(Sites):
    """Each site's store is a loop device."""

    def __init__(self, **settings):
        super().__init__(south="pair", stores={"east": ["store"], "south": ["store"]})
        self.devices = []
        for site in self.sites:  # without site_files, the files of a site on a device would go to /var/lib
            self.member_config[site] = {"site_files": self.path(site, "site"), **settings.get(site, {})}

    def format_store(self, path, size):
        with open(f"{path}.backing", "wb") as file:
            file.truncate(DEVICE_MIB * MIB)
        self.devices.append(self.sh(["losetup", "--find", "--show", f"{path}.backing"]).strip())
        os.symlink(self.devices[-1], path)
        self.sh([self.bin("twinshore"), "store", "format", path])

    def __exit__(self, kind, value, trace):
        for device in self.devices:  # takes effect when the daemon closes it
            subprocess.run(["losetup", "--detach", device], check=False)
        return super().__exit__(kind, value, trace)

    def allocated_mib(self, site="east"):
        return os.stat(self.path(site, "store.backing")).st_blocks * 512 / MIB

    def write_and_delete(self, site="east", group="pg"):
        wait_for("a group can be created", 60,
                 lambda: self.run(site, "group", "create", group, "--copies", "off")[0] == 0)
        for volume, mib in ((f"{group}/old", DELETED_MIB), (f"{group}/db", KEPT_MIB)):
            self.ctl(site, "volume", "create", volume, "--size", f"{mib}MiB")
            self.do_io(site, f"write -P 2 0 {mib}M", volume=volume)
        expect("the device holds the data", self.allocated_mib(site) >= KEPT_MIB + DELETED_MIB,
               self.allocated_mib(site))
        self.ctl(site, "volume", "delete", f"{group}/old", "--purge")


def test_freed_space_is_discarded_and_data_is_not():
    with OnDevices() as c:
        c.write_and_delete()
        c.snapshot("east", "kept")
        c.do_io("east", f"write -P 3 0 {KEPT_MIB // 2}M")
        wait_for("the device has the space back", 90, lambda: c.allocated_mib() < 2 * KEPT_MIB + 16)
        expect("a metric counts it",
               c.metric("east", "twinshore_store_discarded_bytes_total") >= DELETED_MIB * MIB // 2)
        c.kill("east")
        c.start("east")
        c.wait_serving("east")
        c.do_io("east", f"read -P 3 0 {KEPT_MIB // 2}M", f"read -P 2 {KEPT_MIB // 2}M {KEPT_MIB // 2}M")
        c.do_io("east", f"read -P 2 0 {KEPT_MIB}M", volume="pg/db@kept")
        c.stop("east")
        expect("the store is clean", c.checks_clean("east"))


@pytest.mark.full
def test_the_setting_turns_it_off():
    """A second site with the default shows when discards would have happened."""
    with OnDevices(east={"discard": "false"}) as c:
        c.write_and_delete()
        c.write_and_delete("south", "other")
        wait_for("the other device has the space back", 90, lambda: c.allocated_mib("south") < 2 * KEPT_MIB)
        expect("nothing is discarded", c.allocated_mib() >= KEPT_MIB + DELETED_MIB, c.allocated_mib())
