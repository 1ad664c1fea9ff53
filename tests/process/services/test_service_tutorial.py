# SPDX-License-Identifier: Apache-2.0
"""What `twinshore` prints in the PostgreSQL tutorial, with an idle unit. tests/vm/service_test.py has the database."""
import pytest

from manual import Block, blocks, read, run_block
from marks import needs_root
from service_bed import Bed

pytestmark = needs_root("/usr/bin/systemd-nspawn")


@pytest.mark.full
def test_the_tutorial_shows_where_the_service_runs():
    def on_the_workstation(command):
        return bed.on_switch(bed.twinshore, "--client-config", f"{bed.work}/cluster/admin/client.yaml",
                             *command.split()[1:])

    added, moved, _, cut, returned = (Block(block.split()[1], block.output)
                                      for block in blocks(read("docs/start/ha-postgres.md")) if block.output)
    with Bed() as bed:
        bed.ok("volume", "create", "pg/sql", "--size", "8MiB")
        for m in bed["east"], bed["west"]:
            m.write_unit("idle.service", "ExecStart=sleep infinity")
            m.ok("service", "add", "pg/sql", "--socket", "/run/sql.sock", "--start", "idle.service")
        run_block(added, on_the_workstation)
        for name in "west", "east":
            bed.ok("service", "move", "pg/sql", "--to", name)
        run_block(moved, on_the_workstation)
        bed.await_copies()
        bed["east"].power_off()
        bed.await_state("west", "running")
        run_block(cut, on_the_workstation)
        bed["east"].boot()
        bed.await_state("east", "standby")
        run_block(returned, on_the_workstation)
