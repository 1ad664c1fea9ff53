# SPDX-License-Identifier: Apache-2.0
"""The part of a release that is made from its Debian packages: two repositories, their script, and source packages.

The RPMs contain the files of the Debian packages, moved to the directories of RHEL, so both have the same programs.
Only portable packages have RPMs, and those are recognized by twinshore-libs.
"""
import contextlib
import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

from libraries import BUNDLED

HERE = Path(__file__).resolve().parent
SCRIPT = HERE.parent / "install.sh"
RPM_ARCHITECTURES = {"amd64": "x86_64", "arm64": "aarch64"}
LICENSES = ("Apache-2.0", "GPL-2", "GPL-3", "LGPL-2.1", "LGPL-3")  # Debian's copyright files only refer to them
KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg"


class Failure(Exception):
    pass


def run(*words: object, cwd: Path | None = None, capture: bool = False) -> bytes:
    command = list(map(str, words))
    result = subprocess.run(command, cwd=cwd, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE if capture else None,
                            check=False)
    if result.returncode != 0:
        raise Failure(f"'{' '.join(command)}' has failed with status {result.returncode}")
    return result.stdout


def sign(key: str, *words: object) -> None:
    run("gpg", "--batch", "--armor", "--local-user", key, *words)


def export_key(key: str, directory: Path) -> None:
    (directory / "key.asc").write_bytes(run("gpg", "--batch", "--armor", "--export", key, capture=True))


def field(package: Path, name: str) -> str:
    return run("dpkg-deb", "--field", package, name, capture=True).decode().strip()


def index_debs(apt: Path, suite: str, key: str | None) -> None:
    (apt / "Packages").write_bytes(run("apt-ftparchive", "packages", ".", cwd=apt, capture=True))
    fields = {"Origin": "Twinshore", "Codename": suite,
              "Architectures": field(next(apt.glob("twinshore_*.deb")), "Architecture")}
    options = [f"-oAPT::FTPArchive::Release::{name}={value}" for name, value in fields.items()]
    (apt / "Release").write_bytes(run("apt-ftparchive", *options, "release", ".", cwd=apt, capture=True))
    if key is not None:
        sign(key, "--output", apt / "InRelease", "--clearsign", apt / "Release")
        export_key(key, apt)


def in_rhel(text: str) -> str:
    """A path, or a pkg-config file, with the directories of RHEL."""
    return re.sub(r"/lib/\w+-linux-gnu\b", "/lib64", re.sub(r"^/lib/", "/usr/lib/", text))


def stage_package(package: Path, stage: Path) -> None:
    """Move the files into stage/root, and list them for the spec."""
    name, lines = field(package, "Package"), []
    unpacked = stage / name
    run("dpkg-deb", "--extract", package, unpacked)
    shutil.rmtree(unpacked / "usr/share/lintian", ignore_errors=True)
    licenses = unpacked / "usr/share/licenses" / name
    licenses.mkdir(parents=True)
    for text in LICENSES:
        shutil.copy(f"/usr/share/common-licenses/{text}", licenses)
    for file in sorted(unpacked.rglob("*")):
        path = in_rhel(f"/{file.relative_to(unpacked)}")
        target = stage / f"root{path}"
        if file.is_dir() and not file.is_symlink():
            target.mkdir(parents=True, exist_ok=True)
            if "twinshore" in path:  # the others belong to the system
                lines.append(f'%dir "{path}"\n')
            continue
        if file.suffix == ".pc":
            file.write_text(in_rhel(file.read_text()))
        file.rename(target)
        kind = ("%config(noreplace) " if path.startswith("/etc/") else
                "%license " if file.name == "copyright" or file.parent == licenses else "")
        lines.append(f'{kind}"{path}"\n')
    (stage / f"{name}.files").write_text("".join(lines))


def build_rpms(apt: Path, rpm: Path, release: int = 1) -> None:
    main, = apt.glob("twinshore_*.deb")
    with tempfile.TemporaryDirectory(prefix="twinshore-rpm-") as work:
        stage = Path(work)
        for package in sorted(apt.glob("*.deb")):
            if not re.search("-(dbgsym|csi)_", package.name):
                stage_package(package, stage)
        macros = {"ts_version": field(main, "Version"), "ts_release": release, "ts_stage": stage,
                  "ts_bundled": "|".join(soname.replace(".", "[.]") for soname in BUNDLED),
                  "_topdir": stage / "top", "_dbpath": stage / "db", "_buildhost": "twinshore",
                  "_rpmdir": rpm.resolve(), "_rpmfilename": "%%{NAME}-%%{VERSION}-%%{RELEASE}.%%{ARCH}.rpm"}
        run("rpmbuild", "--quiet", "-bb", "--target", RPM_ARCHITECTURES[field(main, "Architecture")],
            *(f"--define={name} {value}" for name, value in macros.items()), HERE / "twinshore.spec")


def index_rpms(rpm: Path, key: str | None) -> None:
    if key is not None:
        run("rpmsign", "--addsign", f"--define=_gpg_name {key}", f"--define=__gpg {shutil.which('gpg')}",
            "--digest-algo=sha256", *rpm.glob("*.rpm"), capture=True)
    run("createrepo_c", "--quiet", "--no-database", rpm)
    if key is not None:
        sign(key, "--detach-sign", rpm / "repodata/repomd.xml")
        export_key(key, rpm)


def write_repositories(out: Path, suite: str, key: str | None) -> None:
    """out/apt has the Debian packages."""
    apt, rpm = out / "apt", out / "rpm"
    shutil.copy(SCRIPT, out)
    shutil.copy(SCRIPT, apt)
    index_debs(apt, suite, key)
    if any(apt.glob("twinshore-libs_*.deb")) and field(next(apt.glob("*.deb")), "Architecture") in RPM_ARCHITECTURES:
        rpm.mkdir()
        shutil.copy(SCRIPT, rpm)
        build_rpms(apt, rpm)
        index_rpms(rpm, key)


def fetch_sources(out: Path, suite: str, mirror: str, security: str) -> list[str]:
    """Download into out/sources what the packages name in Built-Using, which the licenses of some require.

    A mirror may carry only binaries, so what it lacks is returned, and listed in the file MISSING.
    """
    wanted = {f"{name}={version}" for package in (out / "apt").glob("*.deb")
              for name, version in re.findall(r"(\S+) \(= (\S+)\)", field(package, "Built-Using"))}
    archives = (mirror, suite), (mirror, f"{suite}-updates"), (mirror, f"{suite}-backports"), \
        (security, f"{suite}-security")
    sources, missing = out / "sources", []
    sources.mkdir()
    with tempfile.TemporaryDirectory(prefix="twinshore-apt-") as work:
        os.makedirs(f"{work}/lists/partial")
        Path(work, "sources.list").write_text(
            "".join(f"deb-src [signed-by={KEYRING}] {url} {name} main\n" for url, name in archives))
        apt = ("apt-get", "-qq", f"-oDir::Etc::sourcelist={work}/sources.list", "-oDir::Etc::sourceparts=-",
               f"-oDir::State::lists={work}/lists", f"-oDir::Cache={work}",
               f"-oDir::Cache::srcpkgcache={work}/sources.bin", f"-oDir::Cache::pkgcache={work}/packages.bin")
        with contextlib.suppress(Failure):
            run(*apt, "update")
        for source in sorted(wanted):
            directory = sources / source.partition("=")[0]
            directory.mkdir()
            try:
                run(*apt, "source", "--download-only", "--only-source", source, cwd=directory, capture=True)
            except Failure:
                shutil.rmtree(directory)
                missing.append(source)
    if missing:
        (sources / "MISSING").write_text("".join(f"{source}\n" for source in missing))
    return missing
