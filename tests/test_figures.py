# SPDX-License-Identifier: Apache-2.0
"""The manual's measured figures are those that bench/figures prints, and the README repeats them faithfully."""
import json
import re
import subprocess
import sys

import pytest

from cluster import BUILD, ROOT

MEASURED = (ROOT / "docs/performance.md").read_text().split("\n## Sizing\n")[0]
README = (ROOT / "README.md").read_text()

OUTAGE = "Recovery time", "Outage"
RATE = "Throughput and latency", "Per second"
REQUEST = "Throughput and latency", "Per request"
DISTANT = "A distant site", "PostgreSQL over 10 Mbit/s"
WRITES, READS = "4 KiB random writes, depth 32", "4 KiB random reads, depth 32"
# The README's words around its figures, and the cell of the manual for each {}.
QUOTED = (
    ("| A volume | {}, measured by killing its primary", (*OUTAGE, "A volume, when its primary is killed", "Median")),
    ("ha-postgres.md) | {}, or {} with `--after 5s`",
     (*OUTAGE, "A service, after a power cut", "Median"), (*OUTAGE, "The same with `--after 5s`", "Median")),
    ("node-failover.md) | {}, of which Kubernetes waits {}; {} with `nodeFailover.fast`",
     (*OUTAGE, "PostgreSQL in a pod, after a power cut", "Median"),
     (*OUTAGE, "Of that, until Kubernetes marks the node", "Median"),
     (*OUTAGE, "The pod with `nodeFailover.fast`", "Median")),
    ("`twinshore attach` gets {} durable random writes of 4 KiB a second, or {} reads, and a single write takes {} ms",
     (*RATE, WRITES, "Local path"), (*RATE, READS, "Local path"),
     (*REQUEST, "Median time of a 4 KiB write at depth 1, in ms", "Local path")),
    ("Over TLS it gets {} writes or {} reads", (*RATE, WRITES, "TLS"), (*RATE, READS, "TLS")),
    ("pgbench sent {} bytes to a [distant site]", (*DISTANT, "Bytes on the link for each byte written", "Result")),
    ("Over 10 Mbit/s, its recovery point was at most {} old", (*DISTANT, "Its greatest age", "Result")),
)


def lines(text):
    return [line.strip("| ").split(" | ") for line in text.splitlines() if line.startswith("| ")]


def rows(text):
    return {label: values for label, *values in lines(text)}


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


def cells(manual):
    """Each cell by its section, the first heading of its table, its row and its column."""
    found = {}
    for section, text in re.findall(r"(?ms)^#+ (.*?)$(.*?)(?=^#|\Z)", manual):
        for table in re.findall(r"(?m)(?:^\|.*\n)+", text):
            (name, *columns), *body = lines(table)
            for label, *values in body:
                for column, value in zip(columns, values, strict=True):
                    assert (section, name, label, column) not in found
                    found[section, name, label, column] = value
    return found


def quotation(sentence):
    """The pattern for a sentence of QUOTED, in which a line may break at any space."""
    return re.escape(sentence).replace(r"\ ", r"\s+").replace(r"\{\}", r"([\d.,]+(?: s)?)")


def misquoted(readme, measured):
    """The sentences that lack the figures of their cells, and the figures that are in no known sentence."""
    text = re.sub(r"(?s)```.*?```|\n## Limits\n.*?(?=\n## )", "", readme)
    wrong = [sentence for sentence, *places in QUOTED
             if [match.groups() for match in re.finditer(quotation(sentence), text)] !=
             [tuple(measured[place] for place in places)]]
    for sentence, *_ in QUOTED:
        text = re.sub(quotation(sentence), "", text)
    return wrong + re.findall(r"\b\d+,\d{3}|\b[\d.]+ (?:s|ms|µs|bytes)\b", text)


def test_the_readme_repeats_figures_of_the_manual():
    assert misquoted(README, cells(MEASURED)) == []


@pytest.mark.parametrize("sentence, places", [(sentence, places) for sentence, *places in QUOTED],
                         ids=range(len(QUOTED)))
def test_the_figure_of_another_cell_is_refused(sentence, places):
    measured = cells(MEASURED)
    match = re.search(quotation(sentence), README)
    for group, place in enumerate(places, 1):
        for other in set(measured.values()) - {measured[place]}:
            assert sentence in misquoted(README[:match.start(group)] + other + README[match.end(group):], measured)
            assert misquoted(README, {**measured, place: other}) == [sentence]


def test_a_figure_without_a_cell_is_refused():
    measured = cells(MEASURED)
    figure = measured[*OUTAGE, "A volume, in a switchover", "Median"]
    assert misquoted(f"{README}\nA switchover takes {figure}.", measured) == [figure]
