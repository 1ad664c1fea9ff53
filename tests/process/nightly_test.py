#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The test runner itself: .ci/nightly resumes, and checks that are not evaluated count as skipped.

usage: nightly_test.py BUILD [CASE...]
"""
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

from cases import main
from scenes import expect

ROOT = pathlib.Path(__file__).resolve().parents[2]
RUNNER = """#!/bin/bash
[ "$1" != --list ] || exec printf '%s\\n' 10-first 20-second 30-third
echo "${*: -1} $TS_SEED" >>build/calls
[ ! -e "build/kill-${*: -1}" ] || { kill $PPID; exec sleep 60; }
[ ! -e "build/fail-${*: -1}" ] || { echo "0 passed, 1 failed, 0 skipped"; exit 1; }
echo "1 passed, 0 failed, 0 skipped"
"""


def nightly_continues_where_it_stopped():
    with tempfile.TemporaryDirectory() as folder:
        tree = pathlib.Path(folder)
        for name in (".ci", "tools", "build"):
            (tree / name).mkdir()
        shutil.copy(ROOT / ".ci/nightly", tree / ".ci")
        (tree / "tools/test").write_text(RUNNER)
        (tree / "tools/test").chmod(0o755)
        (tree / ".gitignore").write_text("build\n")
        for args in (["init"], ["add", "."], ["-c", "user.name=test", "-c", "user.email=test@test", "commit", "-m."]):
            subprocess.run(["git", *args], cwd=tree, capture_output=True, check=True)

        def nightly(*args, seed="7"):
            (tree / "build/calls").write_text("")
            p = subprocess.run(["bash", tree / ".ci/nightly", *args], env={**os.environ, "TS_SEED": seed},
                               capture_output=True, timeout=90, check=False)
            return p.returncode, (tree / "build/calls").read_text().splitlines()
        (tree / "build/kill-20-second").touch()
        expect("an interruption ends the run", nightly() == (1, ["10-first 7", "20-second 7"]))
        (tree / "build/kill-20-second").rename(tree / "build/fail-20-second")
        expect("it resumes with its seed, also past a failure", nightly(seed="8") == (1, ["20-second 7", "30-third 7"]))
        expect("the status runs nothing", nightly("--status") == (1, []))
        (tree / "build/fail-20-second").unlink()
        expect("only the failed step is repeated", nightly() == (0, ["20-second 7"]))
        expect("nothing is left", nightly() == (0, []))
        expect("an unknown step is refused", nightly("fourth") == (2, []))
        (tree / "new.c").write_text("int x;\n")
        expect("a changed tree starts over", nightly("third", seed="9") == (0, ["30-third 9"]))


def unevaluated_checks_are_skipped():
    script = ("from scenes import count, expect_timing, unless_sampled\n"
              "count(lambda: expect_timing('fast', False) or 1, *unless_sampled(print))")
    p = subprocess.run([sys.executable, "-c", script], cwd=ROOT / "tests/process", capture_output=True, text=True,
                       env={**os.environ, "TS_FULL": "0", "TS_TIMING": ""}, check=True)
    expect("both are counted", p.stdout.endswith("1 passed, 0 failed, 2 skipped\n"), p.stdout)


if __name__ == "__main__":
    sys.exit(main(nightly_continues_where_it_stopped, unevaluated_checks_are_skipped))
