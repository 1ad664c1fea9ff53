# SPDX-License-Identifier: Apache-2.0
"""The locks of a store on a block device admit udev, and keep out other daemons and offline commands."""
import fcntl
import subprocess
from pathlib import Path

import pytest

from cluster import BUILD, find_bin, wait_for
from marks import needs_root
from releases import PREVIOUS, release_build
from test_discard import OnDevices

pytestmark = [pytest.mark.may_skip, needs_root("/dev/loop-control")]


def expect_refusal(*command):
    result = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False)
    assert result.returncode != 0 and ("busy" in result.stderr or "in use" in result.stderr), result
    return result.stderr


def test_udev_can_lock_the_device_of_a_running_daemon():
    with OnDevices() as c:
        store = c.path("east", "store")
        with open(store, "rb") as device:
            fcntl.flock(device, fcntl.LOCK_SH | fcntl.LOCK_NB)  # udev postpones an event until this succeeds
        for words in ["check"], ["format", "--force"]:
            expect_refusal(c.bin("twinshore"), "store", *words, store)


def test_a_daemon_waits_for_a_reader_that_has_only_a_flock():
    with OnDevices() as c:
        c.stop("east")
        with open(c.path("east", "store"), "rb") as device:
            fcntl.flock(device, fcntl.LOCK_SH)
            c.start("east")
            wait_for("the daemon waits", 60, lambda: "in use by another process" in c.log("east"))
        c.wait_admin("east")


@pytest.mark.upgrade
@pytest.mark.parametrize("first, second", [("new", "new"), ("new", "old"), ("old", "new")])
def test_a_second_daemon_is_refused(first, second):
    builds = {"new": BUILD, "old": release_build(PREVIOUS)}
    with OnDevices() as c:
        c.builds["east"] = builds[first]
        c.restart("east")
        c.stop("south")
        store = Path(c.path("south", "store"))
        store.unlink()
        store.symlink_to(c.path("east", "store"))
        assert str(store) in expect_refusal(find_bin(builds[second], "twinshored"), "--config",
                                            c.path("south", "config"))
        expect_refusal(c.bin("twinshore"), "store", "inspect", store)
        assert c.status("east")
