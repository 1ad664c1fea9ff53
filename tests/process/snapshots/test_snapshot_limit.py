# SPDX-License-Identifier: Apache-2.0
"""A store holds a million volume snapshots within its memory, and ships snapshots at the limit."""
import re
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from cases import Sites
from cluster import wait_for
from scenes import expect

LIMIT, VOLUMES, MEMORY_MIB = 1 << 20, 256, 512

pytestmark = pytest.mark.full


def expect_memory_is_kept(c):
    peak = int(re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{c.procs['east'].pid}/status").read_text())[0]) >> 10
    print(f"the daemon has used at most {peak} MiB")
    expect("the daemon stays within its memory setting", peak <= MEMORY_MIB, peak)


def test_a_million_volume_snapshots():
    with Sites(size="2GiB", memory=f"{MEMORY_MIB}MiB", south="pair", stores=1) as c, ThreadPoolExecutor(6) as pool:
        def count():
            return c.ctl("east", "status")["store"]["volume_snapshots"]

        def add_volume(number):
            c.ctl("east", "volume", "create", f"pg/v{number}", "--size", "1GiB")
            c.do_io("east", "write 0 4k", volume=f"pg/v{number}")

        c.create_local()
        c.ctl("east", "group", "create", "other")
        c.ctl("east", "volume", "create", "other/v", "--size", "8MiB")
        list(pool.map(add_volume, range(1, VOLUMES)))
        list(pool.map(lambda number: c.snapshot("east", f"s{number}"), range(LIMIT // VOLUMES)))
        expect("status counts them", count() == LIMIT, count())
        c.refuses("east", "snapshot limit of 4096", "snapshot", "create", "pg")
        c.refuses("east", f"limit of {LIMIT} volume snapshots", "snapshot", "create", "other")
        expect("status warns", "volume snapshots" in str(c.status("east")["warnings"]), c.status("east")["warnings"])
        for group in ("other", "pg"):
            c.ctl("east", "group", "set", group, "--async", "south", "--mode", "snapshot", "--every", "1h")
            wait_for(f"{group} is shipped from the reserve", 120, lambda group=group: c.snapshots("south", group))
        expect_memory_is_kept(c)
        c.kill("east")
        c.start("east")
        c.wait_serving("east", seconds=120)
        expect("a restart keeps them", count() == LIMIT + VOLUMES + 1, count())
        c.do_io("east", "read -P 0xcd 0 4k", volume="pg/v7@s2000")
        c.ctl("east", "group", "delete", "pg", "--purge", "--force", "--timeout", "600s", timeout=600)
        wait_for("deleting the group frees them", 600, lambda: count() == 1)
        c.snapshot("east", "again", "other")
        expect_memory_is_kept(c)
        c.stop("east")
        expect("the store is clean", c.checks_clean("east"))


def test_shipping_says_when_the_reserve_is_used_up():
    with Sites(size="512MiB", memory=f"{MEMORY_MIB}MiB", south="pair", stores=1) as c, ThreadPoolExecutor(4) as pool:
        held = set()

        def write_until(text):
            """Holds keep the engine from freeing the reserve by itself."""
            c.do_io("east", "write 0 4k")
            log = Path(c.path("east", "log")).read_text(encoding="utf-8")
            for name in set(re.findall(r"pg@ship-\w+", log)) - held:
                c.run("east", "snapshot", "hold", name, "--until", "1d")
                held.add(name)
            return text in log

        c.create_local()
        list(pool.map(lambda number: c.snapshot("east", f"s{number}"), range(LIMIT // VOLUMES)))
        c.ctl("east", "group", "set", "pg", "--async", "south", "--mode", "snapshot", "--every", "1s",
              "--keep-shipped", "1000")
        wait_for("an event reports it", 900, lambda: write_until("cannot ship a snapshot to south"))
        expect("status names the limit", "snapshot limit" in c.group("east")["reason"], c.group("east"))
        c.ctl("east", "snapshot", "delete", "pg@s0")
        wait_for("shipping resumes", 60, lambda: write_until("snapshot shipping to south has resumed"))
