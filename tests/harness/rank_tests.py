# SPDX-License-Identifier: Apache-2.0
"""A pytest plugin that ranks tests by the coverage that they add per second, to choose those of default_tests.txt.

Each test writes its gcov counters to a directory of its own. The ranking starts from the counters in the build, which
are those of the last tools/test --coverage, and repeatedly takes the test that executes the most new branches for its
cost. Daemons that several tests share are not measured. tests/README.md has the command.
"""
import os
import shutil
import struct
import tempfile
from pathlib import Path

import pytest

HEADER_BYTES, FUNCTION_TAG, COUNTERS_TAG = 16, 0x01000000, 0x01a10000  # the .gcda format since GCC 12
WAITING_COST = 0.1  # of a second of waiting, relative to one of CPU time
MEASURED = {}


def executed_branches(build):
    for path in (path for top in ("engine", "proto", "tools") for path in Path(build, top).rglob("*.gcda")):
        data, at, function = path.read_bytes(), HEADER_BYTES, 0
        while at + 12 <= len(data):
            tag, size, first = struct.unpack_from("IiI", data, at)
            body = data[at + 8:at + 8 + max(size, 0)]  # a negative size stands for zeroes
            if tag == FUNCTION_TAG:
                function = first
            elif tag == COUNTERS_TAG and len(body) == size:
                yield from (function << 16 | i for i, count in enumerate(memoryview(body).cast("Q")) if count)
            at += 8 + len(body)


def cost_so_far():
    *cpu, elapsed = os.times()
    return sum(cpu) + WAITING_COST * elapsed


@pytest.fixture(autouse=True)
def own_counters(record_property):
    os.environ["GCOV_PREFIX"], began = tempfile.mkdtemp(), cost_so_far()
    yield
    record_property("cost", cost_so_far() - began)
    record_property("branches", list(executed_branches(os.environ["GCOV_PREFIX"] + os.environ["TS_BUILD"])))
    shutil.rmtree(os.environ["GCOV_PREFIX"], ignore_errors=True)


def pytest_runtest_logreport(report):
    if "branches" in (properties := dict(report.user_properties)):
        MEASURED[report.nodeid] = set(properties["branches"]), max(properties["cost"], 0.1)


def pytest_terminal_summary(terminalreporter):
    covered, total = set(executed_branches(os.environ["TS_BUILD"])), 0
    terminalreporter.section("new branches, cumulative seconds, test")
    while MEASURED:
        for branches, _ in MEASURED.values():
            branches -= covered
        name = max(MEASURED, key=lambda name: len(MEASURED[name][0]) / MEASURED[name][1])
        covered, cost = MEASURED.pop(name)
        total += cost
        terminalreporter.line(f"{len(covered):6} {total:6.0f} {name}")
