# SPDX-License-Identifier: Apache-2.0
"""The manual's measured figures are those that bench/figures prints, and the README repeats them faithfully."""
import json
import re
import subprocess
import sys

import pytest

from cluster import BUILD, ROOT

MEASURED = (ROOT / "docs/performance.md").read_text().split("\n## Sizing\n")[0]


def lines(text):
    return [line.strip("| ").split(" | ") for line in text.splitlines() if line.startswith("| ")]


def rows(text):
    return {label: cells for label, *cells in lines(text)}


def figures(results):
    return subprocess.run([sys.executable, ROOT / "bench/figures", BUILD, results, "--only", "failover"],
                          capture_output=True, text=True, check=False)


@pytest.fixture
def printed(tmp_path):
    """The tables of a result directory in which only the outages of a volume have been measured."""
    (tmp_path / "failover.json").write_text(json.dumps([{"kind": "kill", "gaps": [0.914, 0.85, 0.996]},
                                                        {"kind": "switch", "gaps": [1234]}]))
    done = figures(tmp_path)
    assert done.returncode == 1, done.stderr
    return done.stdout


def test_the_command_prints_every_row_of_the_manual(printed):
    assert [(row[0], len(row)) for row in lines(printed)] == [(row[0], len(row)) for row in lines(MEASURED)]
    assert "not measured" not in MEASURED


def test_figures_are_rounded_and_missing_ones_named(printed):
    assert rows(printed)["A volume, when its primary is killed"] == ["0.91 s", "1.0 s"]
    assert rows(printed)["A volume, in a switchover"] == ["1,200 s", "1,200 s"]
    assert rows(printed)["Full backup"] == ["not measured"] * 2


def test_unusable_results_are_named(tmp_path):
    result = tmp_path / "failover.json"
    result.write_text("")
    assert figures(tmp_path).stderr.startswith(f"figures: cannot read {result}: ")
    assert f"cannot create the directory {result}: " in figures(result).stderr
    result.write_text("null")
    assert rows(figures(tmp_path).stdout)["A volume, in a switchover"] == ["not measured"] * 2


def test_a_missing_restic_is_reported_before_anything_is_measured(tmp_path):
    done = subprocess.run([sys.executable, ROOT / "bench/figures", BUILD, tmp_path], env={"PATH": str(tmp_path)},
                          capture_output=True, text=True, check=False)
    assert done.returncode == 2 and "restic is not installed" in done.stderr
    assert not list(tmp_path.iterdir())


def test_the_readme_repeats_figures_of_the_manual():
    lead = re.sub(r"(?s)```.*?```", "", (ROOT / "README.md").read_text().split("\n## ")[0])
    repeated = set(re.findall(r"\b(\d+,\d{3}|[\d.]+ s\b|[\d.]+(?= ms| bytes))", lead))
    assert repeated and repeated <= {cell for cells in lines(MEASURED) for cell in cells}
