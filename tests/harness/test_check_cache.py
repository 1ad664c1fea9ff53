# SPDX-License-Identifier: Apache-2.0
"""The linters and the model checker reuse a pass only while its inputs are unchanged."""
import json
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest

from cluster import ROOT


@pytest.fixture
def tree(build, monkeypatch):
    with tempfile.TemporaryDirectory(dir=build) as name:
        subprocess.run(["cp", "-r", "--parents", ".clang-format", ".clang-tidy", "tools/dev/format", "tools/dev/lint",
                        "tests/process/lib/conda_forge.py",
                        "tests/harness/check_cache.py", "tests/model", name], cwd=ROOT, check=True)
        monkeypatch.setenv("TS_CHECK_CACHE", f"{name}/cache")
        monkeypatch.chdir(name)
        yield Path(name)


@pytest.mark.lint
def test_a_changed_header_is_linted_again(tree, monkeypatch):
    def lint(divisor):
        Path("a.h").write_text(f"#define DIVISOR {divisor}\n")
        return subprocess.call(["tools/dev/lint", "--build", ".", "a.c"]), Path("calls").read_text().count("a.c")

    Path("clang-tidy-22").write_text(f'#!/bin/sh\necho "$@" >>calls\nexec {shutil.which("clang-tidy-22")} "$@"')
    Path("clang-tidy-22").chmod(0o755)
    monkeypatch.setenv("PATH", str(tree), prepend=os.pathsep)
    Path("a.c").write_text('#include "a.h"\nint f(int n)\n{\n\treturn n / DIVISOR;\n}\n')
    Path("compile_commands.json").write_text(
        json.dumps([{"directory": str(tree), "file": "a.c", "command": "gcc -I. -MD -c a.c"}]))
    assert [lint(2), lint(2), lint(0), lint(0)] == [(0, 1), (0, 1), (1, 2), (1, 3)]


@pytest.mark.model
def test_only_a_changed_model_is_searched_again(tree):
    def is_cached_after_editing(name):
        with open(f"tests/model/{name}.pml", "a", encoding="utf-8") as model:
            model.write("\n")
        return b"(cached)" in subprocess.check_output(["tests/model/check", "R15_BEHIND"])

    assert [is_cached_after_editing(name) for name in ("three", "three", "exchange")] == [False, True, False]
