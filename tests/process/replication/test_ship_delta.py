# SPDX-License-Identifier: Apache-2.0
"""Snapshot mode keeps sending deltas over a link with a long round trip."""
import pathlib

from cases import Sites
from cluster import wait_for
from scenes import expect


class Delayed(Sites):
    """East and south, 80 ms apart."""

    def __init__(self):
        super().__init__(south="pair", link={"delay_us": 40000})

    def logged(self, site, text):
        return pathlib.Path(self.path(site, "log")).read_text().count(text)


def test_local_snapshots_do_not_turn_shipments_into_comparisons():
    with Delayed() as c:
        c.create_local()
        c.do_io("east", "write -P 1 0 1M")
        c.snapshot("east", "local")
        c.ctl("east", "group", "set", "pg", "--async", "south", "--mode", "snapshot", "--every", "1s")
        for count in range(1, 5):
            c.do_io("east", f"write -P {count + 1} 0 64k")
            wait_for("the next shipment", 60, lambda count=count: c.logged("east", "is complete at south") >= count)
        started = {kind: c.logged("south", kind) for kind in ("backfill of", "comparison with")}
        expect("only deltas are sent", not any(started.values()), started)
        expect("each shipment is logged as a delta", c.logged("south", "snapshot transfer from") >= 4)
        c.ctl("east", "group", "set", "pg", "--async", "south", "--mode", "stream")
        wait_for("stream mode copies the snapshot", 60, lambda: "local" in c.snapshots("south"))
