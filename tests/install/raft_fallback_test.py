#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""On a system whose libraft is unsuitable, meson builds the pinned release, and daemons with it fail over.

usage: raft_fallback_test.py TEST_BUILD

A pkg-config file reports the version of Ubuntu 24.04. The archive of Debian's source package takes the place of the
download, and must have the checksum in the wrap file.
"""
import os
import sys
import tempfile
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "distro"))
from trixie import mirror  # noqa: E402
from cluster import Cluster  # noqa: E402
from install_test import copy_sources, fail_over  # noqa: E402
from machine import outcome, sh  # noqa: E402
from scenes import expect  # noqa: E402

DAEMONS = ("engine/daemon/node/twinshored", "engine/daemon/node/twinshore-witness")


def fetch_source(work, to):
    """apt keeps its lists for this in `work`."""
    for directory in work / "lists/partial", to:
        directory.mkdir(parents=True)
    (work / "sources.list").write_text(
        f"deb-src [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] {mirror()} bookworm-backports main\n")
    apt = ["apt-get", "-qq", f"-oDir::Etc::sourcelist={work}/sources.list", "-oDir::Etc::sourceparts=-",
           f"-oDir::State::lists={work}/lists", f"-oDir::Cache={work}"]
    sh([*apt, "update"])
    sh([*apt, "source", "--download-only", "--tar-only", "raft"], cwd=to)


def run(arguments):
    with tempfile.TemporaryDirectory(prefix="ts-raft-") as name:
        work = Path(name)
        source, build = work / "source", work / "source/build"
        copy_sources(source)
        fetch_source(work, source / "tools/subprojects/packagecache")
        (work / "raft.pc").write_text("Name: raft\nDescription: too old\nVersion: 0.22.0\nLibs: -lraft\n")
        sh(["meson", "setup", "build", "--wrap-mode=nodownload", "-Doptimization=0", "-Ddebug=false"],
           cwd=source, env={**os.environ, "PKG_CONFIG_PATH": name})
        for check in ("tidy", "lint --format-only"):  # they must leave out the unpacked source
            sh(f"tools/dev/{check}".split(), cwd=source)
        sh(["ninja", "-C", str(build), f"-j{os.cpu_count()}", *DAEMONS, "tools/cmd/ctl/twinshore"])
        for daemon in DAEMONS:
            expect(f"{daemon} needs no libraft", "libraft" not in sh(["readelf", "--dynamic", str(build / daemon)]))
        with Cluster(arguments[0], versions={"east": build, "witness": build}) as c:
            fail_over(c, Path(arguments[0]))
    return 1


if __name__ == "__main__":
    sys.exit(outcome(run, sys.argv[1:]))
