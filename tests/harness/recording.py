# SPDX-License-Identifier: Apache-2.0
"""The pytest plugin with which tools/test records results, and skips what --full has already passed.

A worker computes the fingerprints before its first test runs, and attaches them to its reports. The controlling process
records the verdicts, so that a test that takes its worker down is recorded too.
"""
import os
from pathlib import Path

import pytest

import inputs
from results import Result
from steps import MARKERS, REUSED


def pytest_addoption(parser):
    parser.addoption("--settings", help="a fingerprint of the run and its environment")
    parser.addoption("--case-list", type=Path, help="write the names of the selected cases to this file")
    parser.addoption("--resume", action="store_true", help="skip the tests whose pass is recorded")


def pytest_configure(config):
    if not hasattr(config, "workerinput"):
        config.pluginmanager.register(Recorder())


def fingerprint(item):
    """A parameter that starts with the name of a program adds that program to the test's inputs."""
    build = os.environ["TS_BUILD"]
    values = item.callspec.params.values() if hasattr(item, "callspec") else ()
    names = [value.partition(" ")[0] for value in values if isinstance(value, str)]
    places = (inputs.ROOT, Path(build, "tests/sim"), Path(build, "tests/fuzz"))
    programs = [place / name for place in places for name in names if os.path.isfile(place / name)]
    declared = [inputs.of_step(mark.name, build) for mark in item.iter_markers() if mark.name in MARKERS]
    return inputs.fingerprint([item.nodeid, item.config.option.settings, declared],
                              inputs.with_references([item.path, inputs.ROOT / "tests/conftest.py", *programs]))


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config, items):
    if config.option.case_list and getattr(config, "workerinput", {}).get("workerid", "gw0") == "gw0":
        # Not the node ID, to which xdist appends the group.
        config.option.case_list.write_text("".join(f"{item.parent.nodeid}::{item.name}\n" for item in items))
    for item in items:
        if config.option.collectonly or item.get_closest_marker("skip"):
            continue
        item.user_properties.append(("fingerprint", key := fingerprint(item)))
        if config.option.resume and Result(item.nodeid, key, True).reusable_cases():
            item.add_marker(pytest.mark.skip(REUSED))


class Recorder:
    def __init__(self):
        self.running = {}

    def pytest_runtest_logreport(self, report):
        if report.when == "setup" and (key := dict(report.user_properties).get("fingerprint")):
            self.running[report.nodeid] = Result(report.nodeid, key, os.environ["TS_FULL"] == "1")
        if report.nodeid not in self.running or report.passed and report.when != "teardown":
            return
        result = self.running.pop(report.nodeid)
        if report.failed:
            result.record_failure(report.capstdout + report.capstderr + report.longreprtext)
        elif report.passed:
            result.record_pass()
