# SPDX-License-Identifier: Apache-2.0
"""The daemon under a memory limit.  A private mount namespace shows it a cgroup tree that the test has written."""
import ctypes
import re
import subprocess
from pathlib import Path

import pytest

from advice import problems
from cluster import wait_for
from marks import needs_root
from name_service import CLONE_NEWNS, LIBC, MS_BIND, MS_PRIVATE, MS_REC
from reloading import reload

pytestmark = needs_root()


def limited_to(tree, mib):
    """A function for preexec_fn.  The limit is at the root of both versions of the hierarchy, as in a container."""
    (tree / "memory").mkdir(exist_ok=True)
    (tree / "memory.max").write_text(f"{mib << 20}\n" if mib else "max\n")
    (tree / "memory/memory.limit_in_bytes").write_text(f"{mib << 20 or 9223372036854771712}\n")

    def enter():
        if (LIBC.unshare(CLONE_NEWNS) or LIBC.mount(None, b"/", None, MS_REC | MS_PRIVATE, None) or
                LIBC.mount(bytes(tree), b"/sys/fs/cgroup", None, MS_BIND, None)):
            raise OSError(ctypes.get_errno(), "cannot replace /sys/fs/cgroup in a mount namespace")
    return enter


def test_the_default_is_lowered_to_fit_the_limit(cluster, tmp_path):
    c = cluster(memory=None, stores={"west": ["spare", "store"]}, before_exec={"east": limited_to(tmp_path, 256)})
    c.create("8MiB")
    assert "lowered 'memory' to 192" in Path(c.path("east", "log")).read_text()
    assert reload(c.bin("twinshored"), c.procs["east"].pid) == (0, ["reloaded the configuration; no key has changed"])
    assert not {"config-pending", "memory-over-limit"} & set(problems(c, "east"))
    for site, mib, expected, warns in (("east", 0, 512, False), ("east", 768, 512, False), ("east", 256, 192, False),
                                       ("east", 64, 64, True), ("west", 768, 336, False)):
        check = subprocess.run([c.bin("twinshored"), "--config", c.path(site, "config"), "--check"], text=True,
                               capture_output=True, check=True, preexec_fn=limited_to(tmp_path, mib))
        assert re.search(rf"^memory: {expected} ?MiB", check.stdout, re.MULTILINE), check.stdout
        assert ("memory limit" in check.stderr) == warns, check.stderr


def test_the_default_also_fits_the_limit_at_which_the_kernel_throttles(cluster, tmp_path):
    c = cluster(sites=["east"], memory=None, stores=1)
    (tmp_path / "memory.high").write_text(f"{160 << 20}\n")
    check = subprocess.run([c.bin("twinshored"), "--config", c.path("east", "config"), "--check"], text=True,
                           capture_output=True, check=True, preexec_fn=limited_to(tmp_path, 768))
    assert re.search(r"^memory: 96 ?MiB", check.stdout, re.MULTILINE), check.stdout


@pytest.mark.parametrize("mib, warns", [(256, True), (1024, False)])
def test_a_configured_size_is_kept_and_reported_if_it_exceeds_the_limit(cluster, tmp_path, mib, warns):
    c = cluster(memory="512MiB", stores=1, before_exec={"east": limited_to(tmp_path, mib)})
    c.wait_admin("east")
    assert ("memory-over-limit" in problems(c, "east")) == warns
    assert ("set 'memory: 192MiB'" in Path(c.path("east", "log")).read_text()) == warns


def test_doctor_reports_a_map_cache_that_misses(cluster):
    c = cluster(sites=("east",), size="1GiB", memory="64MiB", stores=1)
    c.create_local("16GiB")

    def touch_each_leaf(rw):
        c.sh(["fio", "--name=leaves", "--ioengine=nbd", f"--uri={c.uri('east')}", f"--rw={rw}:2044k", "--bs=4k",
              "--offset=4k", "--size=15g", "--io_size=30m", "--iodepth=32"])
        wait_for("destaging", 120, lambda: (g := c.group("east"))["fold_lsn"] == g["commit_lsn"])
        return str(c.run("east", "doctor", "--config", c.path("east", "config")))
    assert "do not fit their cache" not in touch_each_leaf("write")
    assert "do not fit their cache" in touch_each_leaf("read")
