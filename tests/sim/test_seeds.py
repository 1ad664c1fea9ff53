# SPDX-License-Identifier: Apache-2.0
"""The seeded bugs of mutants.txt, the longer runs of fixed seeds, and the seeds that a search has found."""
import os
import re
import subprocess

import pytest

from cluster import BUILD, ROOT
from marks import full

SAMPLE = {"unscheduled", "no-grants", "snapshot-in-split",
          "ack-alone", "unconfirmed-drop", "commit-alone", "open-before-commit", "no-grace", "no-tail", "no-branch",
          "memory-alone", "force-early", "no-floor", "fold-beyond-commit", "shared-in-place", "route-sticks",
          "no-peer-wait", "move-named", "release-early", "removal-unchecked", "lead-alone", "switch-behind",
          "register-empty", "steal-ungated", "growth-ungated", "trim-uncharged", "keep-displaced"}
# Each range is long enough for the simulator to require that every kind of fault has occurred.
RANGES = ["sim_store 13..72", "sim_sites 21..120", "sim_sites 121..260", "sim_operations 13..42", "sim_stores 7..36",
          "sim_pool 13..32", "sim_copies 3..22", "sim_roster 21..120", "sim_recovery 4..43"]


def rows(path):
    return [line for line in (ROOT / path).read_text().splitlines() if line and not line.startswith("#")]


def short(row):
    return "-".join(row.split()[:2])


MUTANTS = rows("tests/sim/mutants.txt")


@pytest.mark.mutants
@pytest.mark.parametrize("row", [row if row.split()[1] in SAMPLE else full(row) for row in MUTANTS], ids=short)
def test_seeded_bug_is_found(run_program, row):
    program, name, seeds, *scenario = row.split()
    seeds = seeds if ".." in seeds else f"1..{seeds}"
    run_program("nice", f"{BUILD}/tests/sim/{program}", "--mutant", name, "--seeds", seeds, *scenario)


@pytest.mark.mutants
def test_the_sample_names_seeded_bugs():
    assert SAMPLE <= {row.split()[1] for row in MUTANTS}


@pytest.mark.parametrize("row", [*(pytest.param(row, marks=pytest.mark.seeds) for row in RANGES),
                                 pytest.param("sim_authority 26..325", marks=pytest.mark.authority)], ids=short)
def test_fixed_seeds(run_program, row):
    program, seeds = row.split()
    run_program("nice", f"{BUILD}/tests/sim/{program}", "--seeds", seeds, "--twice", "2")


@pytest.mark.seeds
@pytest.mark.parametrize("program", ["sim_store", "sim_sites"])
def test_a_trace_does_not_depend_on_uninitialized_memory(program):
    def hashes(fill):
        return re.findall(rb" hash (\w+)", subprocess.check_output(
            ["nice", f"{BUILD}/tests/sim/{program}", "--seeds", "1..4", "--verbose"],
            env={**os.environ, "MALLOC_PERTURB_": fill}))
    assert hashes("0") == hashes("165") != []


if FOUND := rows("tests/found_seeds.txt"):
    @pytest.mark.parametrize("command", [row if row.startswith("sim_") else full(row) for row in FOUND])
    def test_found_seed(run_program, command):
        program, *options = command.split()
        run_program(*[f"{BUILD}/tests/sim/{program}"] if program.startswith("sim_") else [program, BUILD], *options)
