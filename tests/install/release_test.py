#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""What tools/release writes can be verified, installed on a blank Debian 12, and run under a real kubelet.

usage: release_test.py TEST_BUILD [DIR]

Without DIR, it first makes a signed release in TEST_BUILD/release. The blank system is a chroot without backports.
"""
import json
import fcntl
import os
import shutil
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path[:0] = [str(ROOT / "tests" / name) for name in ("distro", "kubernetes")]
from trixie import inside, mirror  # noqa: E402
import cluster_test  # noqa: E402
from bed_images import prepare  # noqa: E402
from cluster import Failed  # noqa: E402
from machine import Skipped, outcome, sh  # noqa: E402
from scenes import expect, play  # noqa: E402

KEY = "test@twinshore.example"


def make_release(directory, gpg):
    shutil.rmtree(directory, ignore_errors=True)
    command = [str(ROOT / "tools/release"), str(directory), "--mirror", mirror(), "--key", KEY]
    result = subprocess.run(command, env=gpg, capture_output=True, check=False)
    expect("an unknown key is refused", result.returncode == 1 and not directory.exists(), result)
    sh(["gpg", "--batch", "--passphrase", "", "--quick-generate-key", KEY, "rsa3072", "sign"], env=gpg)
    subprocess.run(command, env=gpg, check=True)


def blank_system(build, to, name="bookworm", *options):
    """`name` starts with the suite."""
    base, suite = build / name, name.partition("-")[0]
    with open(build / f"{name}.lock", "wb") as lock:  # tests that run side by side share the base
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (base / "ready").exists():
            shutil.rmtree(base, ignore_errors=True)
            sh(["unshare", "--mount", "debootstrap", "--variant=minbase", *options, suite, str(base), mirror()])
            (base / "ready").touch()
    sh(["cp", "-a", str(base), str(to)])
    (to / "etc/dpkg/dpkg.cfg.d/fast").write_text("force-unsafe-io\n")
    return to


class Release:
    def __init__(self, build, directory, work, gpg):
        self.build, self.directory, self.work, self.gpg = build, directory, work, gpg
        self.image, = directory.glob("twinshore-image-*.tar")
        self.version = self.image.stem.removeprefix("twinshore-image-")
        self.chart = directory / f"twinshore-chart-{self.version}.tgz"
        self.is_signed = (directory / "SHA256SUMS.asc").exists()

    def the_checksums_cover_every_file(self):
        checked = {line.partition(":")[0] for line in sh(["sha256sum", "--check", "SHA256SUMS"],
                                                         cwd=self.directory).splitlines()}
        files = {str(p.relative_to(self.directory)) for p in self.directory.rglob("*") if p.is_file()}
        expect("nothing is left out", files - checked <= {"SHA256SUMS", "SHA256SUMS.asc"}, files - checked)
        if self.is_signed:
            sh(["gpg", "--batch", "--import", "apt/key.asc"], cwd=self.directory, env=self.gpg)
            sh(["gpg", "--batch", "--verify", "SHA256SUMS.asc", "SHA256SUMS"], cwd=self.directory, env=self.gpg)

    def the_sources_of_other_projects_are_included(self):
        names = [path.parent.name for path in self.directory.glob("sources/*/*.dsc")]
        expect("some are there", names)
        for listed in self.directory.glob("sources/MISSING"):
            names += [line.partition("=")[0] for line in listed.read_text().split()]
        expect("libraft and ten bundled libraries are there or reported", "raft" in names and len(names) == 11, names)

    def a_release_is_not_overwritten(self):
        result = subprocess.run([ROOT / "tools/release", self.directory], capture_output=True, text=True, check=False)
        expect("it is refused", result.returncode == 1 and "not an empty directory" in result.stderr, result)

    def the_packages_install_without_backports(self):
        root = blank_system(self.build, self.work / "machine")
        shutil.copytree(self.directory / "apt", root / "root/apt")
        if self.is_signed:
            signed = (root / "root/apt/InRelease").read_text()
            (root / "root/apt/InRelease").write_text(signed.replace("Origin: Twinshore", "Origin: Changed"))
            try:
                inside(root, "sh /root/apt/install.sh")
            except Failed as e:
                expect("apt names the signature", "signature" in str(e) or "not signed" in str(e), e)
            expect("a damaged repository installs nothing", not (root / "usr/sbin/twinshored").exists())
            (root / "root/apt/InRelease").write_text(signed)
        inside(root, "sh /root/apt/install.sh && rm -r /root/apt && apt-get -q update")
        expect("Debian 12 keeps its own libraries", not list(root.glob("usr/lib/twinshore/*.so.*")))
        expect("libraft is not installed", not list(root.glob("usr/lib/*/libraft*")))
        for program in "twinshore", "twinshored", "twinshore-witness":
            expect(f"{program} runs", self.version in inside(root, f"{program} --version"))
        for daemon in "twinshored", "twinshore-witness":
            imported = sh(["nm", "--dynamic", "--undefined-only", str(root / "usr/sbin" / daemon)])
            expect("libraft does not replace libaio", "io_submit" in imported and "raft_" not in imported, imported)

    def the_image_can_be_copied(self):
        copy = self.work / "copy"
        sh(["skopeo", "copy", "--quiet", f"oci-archive:{self.image}", f"dir:{copy}"])
        config = json.loads(sh(["skopeo", "inspect", "--config", f"dir:{copy}"]))["config"]
        expect("it starts the driver", config["Entrypoint"] == ["twinshore-csi"], config)

    def the_source_archive_is_that_of_the_chart(self):
        with tarfile.open(self.directory / f"twinshore-{self.version}.tar.gz") as source, \
                tarfile.open(self.chart) as chart:
            for member in filter(tarfile.TarInfo.isfile, chart):
                twin = member.name.replace("twinshore", f"twinshore-{self.version}/tools/deploy/chart", 1)
                expect(f"it has {twin}", source.extractfile(twin).read() == chart.extractfile(member).read())

    def the_image_and_the_chart_run_under_a_kubelet(self):
        prepare()
        cluster_test.internal(str(self.build), self)


def run(arguments):
    if os.geteuid() != 0 or not all(map(shutil.which, ("buildah", "debootstrap", "apt-ftparchive", "skopeo", "gpg",
                                                       "rpmbuild", "createrepo_c"))):
        raise Skipped("needs root, buildah, debootstrap, apt-utils, skopeo, gpg, rpm and createrepo-c")
    build = Path(arguments[0]).resolve()
    directory = Path(arguments[1]).resolve() if arguments[1:] else build / "release"
    with tempfile.TemporaryDirectory(prefix="ts-release-", dir="/var/tmp") as work, \
            tempfile.TemporaryDirectory(prefix="ts-gpg-") as home:
        gpg = {**os.environ, "GNUPGHOME": home}
        if not arguments[1:]:
            make_release(directory, gpg)
        r = Release(build, directory, Path(work), gpg)
        scenes = (r.the_checksums_cover_every_file, r.a_release_is_not_overwritten, r.the_image_can_be_copied,
                  r.the_sources_of_other_projects_are_included,
                  r.the_source_archive_is_that_of_the_chart, r.the_packages_install_without_backports,
                  r.the_image_and_the_chart_run_under_a_kubelet)
        play([(scene.__name__, scene) for scene in scenes])
    return len(scenes)


if __name__ == "__main__":
    sys.exit(outcome(run, sys.argv[1:]))
