# SPDX-License-Identifier: Apache-2.0
"""The fixtures and options of the Python tests; README.md shows their use."""
import contextlib
import os

import pytest

from cluster import ROOT, Cluster, Failed
from daemons import take_problems

FAILED = pytest.StashKey[bool]()


def pytest_configure(config):
    os.environ["TS_BUILD"] = os.path.abspath(os.environ.get("TS_BUILD", ROOT / "build/gcc"))


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item):
    if (yield).get_result().failed:
        item.stash[FAILED] = True


@pytest.fixture
def build():
    return os.environ["TS_BUILD"]


@pytest.fixture(autouse=True)
def no_crashes(monkeypatch, tmp_path_factory):
    """Sanitizers report to files, because tests discard the output of many programs."""
    reports = tmp_path_factory.mktemp("sanitizers")
    for name in ("ASAN_OPTIONS", "UBSAN_OPTIONS", "TSAN_OPTIONS"):
        monkeypatch.setenv(name, f"{os.environ.get(name, '')}:log_path={reports}/report")
    yield
    problems = take_problems() + "".join(report.read_text(errors="replace") for report in reports.iterdir())
    if problems:
        pytest.fail(problems, pytrace=False)


@pytest.fixture
def cluster(request, build):
    """A function that starts a Cluster, which runs until the test ends."""
    with contextlib.ExitStack() as running:
        def start(**options):
            c = Cluster(build, **{"tls": True, "stores": 2, **options}).__enter__()
            running.callback(lambda: c.__exit__(Failed if FAILED in request.node.stash else None, None, None))
            return c
        yield start
