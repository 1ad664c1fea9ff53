# SPDX-License-Identifier: Apache-2.0
"""The passes that tools/test --full remembers, so that it can resume.

A pass is a file whose name is a hash of the test's name and of its inputs. The inputs of a C test are the files on its
command line. Those of a Python test are the built programs, the scripts and data of the source tree, and the Python
files that it imports, directly or not. When an input changes, the file is no longer found.
"""
import functools
import hashlib
import re
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
DATA = ("debian", "docs/recover", "docs/start", "proto", "tests", "tools")


@functools.cache
def digest(path):
    if path.is_dir():
        return fingerprint("", path.iterdir())
    with open(path, "rb") as f:
        return hashlib.file_digest(f, "sha256").hexdigest()


def fingerprint(name, paths):
    return hashlib.sha256(repr([name, sorted((str(p), digest(p)) for p in paths)]).encode()).hexdigest()


@functools.cache
def _python_files():
    return list((ROOT / "tests").rglob("*.py"))


@functools.cache
def _imports(path):
    statements = re.findall(r"(?m)^\s*(?:from \S+ )?import (?:\([^)]*|.*)", path.read_text())
    words = set(re.findall(r"\w+", " ".join(statements)))
    return {p for p in _python_files() if p.stem in words}


def with_imports(paths):
    found = set(paths)
    while more := {q for p in found if p.suffix == ".py" for q in _imports(p)} - found:
        found |= more
    return found


@functools.cache
def shared_inputs(build):
    """The fingerprint of what any Python test may use."""
    programs = [p for name in ("engine", "tools", "tests/process") for p in Path(build, name).rglob("*")
                if p.is_file() and p.stat().st_mode & 0o100]
    data = [p for name in DATA for p in (ROOT / name).rglob("*")
            if p.is_file() and p.suffix not in (".c", ".h", ".py", ".pyc") and p.name != "README.md"]
    return fingerprint("", [*programs, *data, *with_imports([ROOT / "tests/conftest.py"])])
