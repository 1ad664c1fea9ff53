# SPDX-License-Identifier: Apache-2.0
"""The fingerprint of what a test reads.

Each step declares its files in steps.READS. A test adds the files on its command line or in its parameters, the Python
files that those import, and the scripts and documents that they name. Environment variables that steer tests count too.
"""
import functools
import hashlib
import os
import re
from pathlib import Path

import steps

ROOT = Path(__file__).resolve().parents[2]
STEERING = re.compile(r"(TS|CK)_.*|.*SAN_OPTIONS|MALLOC_PERTURB_")
# These cannot excuse a failure, so a pass with other values still makes a test flaky.
INCIDENTAL = {"TS_JOBS", "TS_TEST_LOG", "TS_DISK_TMPDIR", "TS_RELEASE_CACHE", "TS_KUBERNETES_CACHE", "TS_CHECK_CACHE",
              "TS_CRASH_LOG", "TS_FULL", "TS_QUICK", "CK_VERBOSITY"}
MAN_PAGES = ROOT / "tools/deploy/man"  # documents, although they lie among the data of tests
DOCUMENT = re.compile(r"""(?<=["'/])(?:docs|bench|tools/deploy/man|README\.md)\b[\w./-]*""")


def environment():
    return sorted(item for item in os.environ.items() if STEERING.fullmatch(item[0]) and item[0] not in INCIDENTAL)


def _files(path):
    return [p for p in (path, *path.rglob("*")) if p.is_file() and p.suffix != ".pyc"]


@functools.cache
def digest(path):
    if path.is_dir():
        return fingerprint("", _files(path))
    with open(path, "rb") as f:
        return hashlib.file_digest(f, "sha256").hexdigest()


def fingerprint(facts, paths):
    return hashlib.sha256(repr([facts, sorted((str(p), digest(p)) for p in paths)]).encode()).hexdigest()


@functools.cache
def _python_files():
    return list((ROOT / "tests").rglob("*.py"))


@functools.cache
def _references(path):
    if path.suffix != ".py" or path.parent == Path(__file__).parent and not path.name.startswith("test_"):
        return set()
    text = re.sub(r'(?ms)^ *""".*?"""', "", path.read_text())
    statements = re.findall(r"(?m)^\s*(?:from \S+ )?import (?:\([^)]*|.*)", text)
    words = {*re.findall(r"\w+", " ".join(statements)), *re.findall(r"(\w+)\.py[\"']", text)}
    documents = {ROOT / name if (ROOT / name).exists() else (ROOT / name).parent for name in DOCUMENT.findall(text)}
    return {p for p in _python_files() if p.stem in words} | {p for p in documents - {ROOT} if p.exists()}


def with_references(paths):
    found = set(paths)
    while more := {q for p in found for q in _references(p)} - found:
        found |= more
    return found


@functools.cache
def of_step(step, build):
    reads = steps.READS[step]
    programs = [p for name in reads.programs for p in _files(Path(build, name)) if p.stat().st_mode & 0o100]
    data = [p for name in reads.data for p in _files(ROOT / name)
            if p.suffix not in (".c", ".h", ".py", ".md") and p.name != "meson.build" and p.parent != MAN_PAGES]
    sources = [p for name in (*reads.sources, "tests/harness/steps.py") for p in _files(ROOT / name)]
    return fingerprint("", [*programs, *data, *sources])
