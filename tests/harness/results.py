# SPDX-License-Identifier: Apache-2.0
"""The results that tools/test remembers: passes, so that --full can resume, and failures, to expose flaky tests.

A result is a file in build/results that is named after a fingerprint of the test and its inputs (inputs.py), so it is
no longer found when an input changes. A test with both a pass and a failure under one fingerprint is flaky. That record
is filed under the test's name instead, and stays until somebody clears it with a reason.

Some tests do more under --full. A failure there does not contradict a pass of a shorter run.
"""
import hashlib
import json
import shutil
import time
from dataclasses import dataclass
from pathlib import Path

DIRECTORY = Path(__file__).resolve().parents[2] / "build/results"
OUTPUT_CHARACTERS_MAX = 20000


def _write(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.with_suffix(".new").write_text(text)
    path.with_suffix(".new").replace(path)


@dataclass
class Result:
    name: str
    fingerprint: str
    full: bool

    def _path(self, kind, full):
        return DIRECTORY / kind / f"{self.fingerprint}-{'full' if full else 'short'}"

    def reusable_cases(self):
        """The number of cases if the latest result of this test is a pass under --full, and otherwise 0."""
        path = self._path("reusable", True)
        return int(path.read_text()) if path.exists() else 0

    def record_pass(self, cases=1):
        _write(self._path("passed", self.full), "")
        self._detect_flakiness()
        if self.full:
            _write(self._path("reusable", True), str(cases))

    def record_failure(self, output):
        self._path("reusable", True).unlink(missing_ok=True)
        _write(self._path("failed", self.full),
               json.dumps({"name": self.name, "time": time.strftime("%F %T"),
                           "output": output[-OUTPUT_CHARACTERS_MAX:].splitlines()}, indent=1))
        self._detect_flakiness()

    def _detect_flakiness(self):
        for failed_in_full, passed_in_full in (False, False), (False, True), (True, True):
            failure = self._path("failed", failed_in_full)
            if failure.exists() and self._path("passed", passed_in_full).exists():
                _write(_flaky_path(self.name), failure.read_text())
                failure.unlink()


def _flaky_path(name):
    return DIRECTORY / "flaky" / f"{hashlib.sha256(name.encode()).hexdigest()[:16]}.json"


def flaky_tests():
    """The name of each, the time of its last failure, and the file with that failure's output."""
    records = {path: json.loads(path.read_text()) for path in DIRECTORY.glob("flaky/*.json")}
    return sorted((record["name"], record["time"], path) for path, record in records.items())


def clear_flaky(name, reason):
    with open(DIRECTORY / "cleared.log", "a", encoding="utf-8") as log:
        print(time.strftime("%F %T"), f"{name}:", *reason.split(), file=log)
    _flaky_path(name).unlink()


def restart():
    """Make --full run every test again."""
    shutil.rmtree(DIRECTORY / "reusable", ignore_errors=True)
