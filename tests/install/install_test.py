#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""What a user installs is hardened, has no seeded bugs and survives a failover outside the checkout.

usage: install_test.py TEST_BUILD source|package|built

The sources are copied as a clone would have them, built, installed under a temporary root and then deleted.
'source' runs meson install on a release build. 'package' builds the Debian packages, runs lintian and unpacks them.
'built' saves the compilation by installing TEST_BUILD itself, which has seeded bugs and needs the prefix /usr.
"""
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests/process/lib"))
from cluster import Cluster  # noqa: E402
from scenes import Checks, Writer, Writes, count  # noqa: E402

PROGRAMS = {"twinshore": "usr/bin", "twinshored": "usr/sbin", "twinshore-witness": "usr/sbin",
            "twinshore-csi": "usr/sbin"}
SEEDED_BUG_MARKER = b"seeded bug: "
SIX_SITES = "tests/process/admin/test_cluster_settings.py::test_six_sites_from_one_machine"
sh = Cluster.sh


class Installed(Cluster):
    def bin(self, name):
        return os.path.join(self.build, PROGRAMS[name], name)


def copy_sources(to):
    """The files that git tracks, with uncommitted changes; from a tarball, everything but the builds."""
    listed = subprocess.run(["git", "-C", ROOT, "ls-files"], capture_output=True, text=True, check=False).stdout
    if not listed:
        shutil.copytree(ROOT, to, ignore=shutil.ignore_patterns("build", ".git"))
    for name in listed.splitlines():
        if (ROOT / name).exists():
            (to / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, to / name)


def install_source(source, root):
    sh(["meson", "setup", "build", "--prefix=/usr", "--buildtype=release", "--werror"], cwd=source)
    sh(["ninja", "-C", "build", f"-j{os.cpu_count()}"], cwd=source)
    sh(["meson", "install", "-C", "build", f"--destdir={root}"], cwd=source)


def install_package(source, root):
    sh(["dpkg-buildpackage", "--no-sign", "--build=binary"], cwd=source)
    packages = [str(p) for p in source.parent.glob("*.deb") if "dbgsym" not in p.name]
    print(sh(["lintian", "--fail-on", "error", *packages]))
    for package in packages:
        sh(["dpkg", "--extract", package, str(root)])


def install(method, test_build, work):
    source, root = work / "source", work / "root"
    if method == "built":
        sh(["meson", "install", "-C", str(test_build), "--no-rebuild", f"--destdir={root}"])
    else:
        copy_sources(source)
        (install_source if method == "source" else install_package)(source, root)
        shutil.rmtree(source)
    return root


def inspect(t, root, test_build, is_release):
    t.check("test builds mark seeded bugs",
            SEEDED_BUG_MARKER in (test_build / "engine/daemon/node/twinshored").read_bytes())
    # _FORTIFY_SOURCE needs optimization, which the build for coverage turns off.
    fortified = () if os.environ.get("TS_COVERAGE") and not is_release else ("printf_chk",)
    for name in PROGRAMS:
        if is_release:
            t.check(f"{name} has no seeded bugs", SEEDED_BUG_MARKER not in Path(t.c.bin(name)).read_bytes())
        elf = sh(["readelf", "--wide", "--segments", "--dynamic", "--dyn-syms", t.c.bin(name)])
        for feature in ("GNU_RELRO", "BIND_NOW", " PIE", "__stack_chk_fail", *fortified):
            t.check(f"{name} has {feature}", feature in elf)
        version = sh([t.c.bin(name), "--version"]).split()[1]
        t.check(f"{name} reports the release", (ROOT / "debian/changelog").read_text().split()[1] == f"({version})",
                version)
        t.check(f"{name} has a man page", any(root.glob(f"usr/share/man/man?/{name}.[18]*")))
    for unit in ("twinshored", "twinshore-witness", "twinshore-attach@"):
        text = next(root.glob(f"**/systemd/system/{unit}.service")).read_text()
        program = text.split("\nExecStart=/")[1].split()[0]
        t.check(f"{unit}.service starts an installed program", os.access(root / program, os.X_OK), program)
    rule = (root / "usr/lib/udev/rules.d/60-twinshore.rules").read_text()
    t.check("the udev rule runs an installed program",
            os.access(root / rule.split('PROGRAM="/')[1].split()[0], os.X_OK))


def fail_over(c, test_build):
    writes = Writes(c, str(test_build / "tests/process/ack_writer"))
    c.create("32MiB")
    writer = Writer(writes, "east")
    c.kill("east")
    c.wait_serving("west")
    writer.some()
    c.start("east")
    writes.in_sync_under(writer)


def use_library(t, root):
    libdir = next(root.glob("usr/lib*/**/libtwinshore.so")).parent
    flags = sh(["pkg-config", f"--define-variable=prefix={root}/usr", "--cflags", "--libs",
                f"{libdir}/pkgconfig/twinshore.pc"]).split()
    sh(["cc", "-Wall", "-Werror", "-pthread", f"{ROOT}/tests/process/lib/library_user.c", "-o", f"{root}/user", *flags])
    out = sh([f"{root}/user", ",".join(t.c.path(site, "admin") for site in t.c.sites)], input="\n",
             env={"LD_LIBRARY_PATH": libdir})
    t.check("a program built with pkg-config finds the primary", out == "west 5\n", out)
    symbols = sh(["nm", "--dynamic", "--defined-only", "--format=just-symbols", f"{libdir}/libtwinshore.so"]).split()
    t.check("the library exports only its interface", all(s.startswith(("ts_", "adm__")) for s in symbols), symbols)


def administer_six_sites(root):
    subprocess.run([sys.executable, "-m", "pytest", "-q", "-rs", SIX_SITES], cwd=ROOT, check=True,
                   env={**os.environ, "TS_BUILD": str(root), "TS_FULL": "1", "TS_RESULTS": ""})


def run(test_build, method):
    with tempfile.TemporaryDirectory(prefix="ts-install-") as work:
        root = install(method, test_build, Path(work))
        os.chdir("/")
        with Installed(root, tls=True) as c:
            checks = Checks(c)
            inspect(checks, root, test_build, method != "built")
            fail_over(c, test_build)
            use_library(checks, root)
        if method == "package":
            administer_six_sites(root)
        return checks.checks + 1


if __name__ == "__main__":
    if len(sys.argv) != 3 or sys.argv[2] not in ("source", "package", "built"):
        sys.exit(__doc__)
    sys.exit(count(lambda: run(Path(sys.argv[1]).resolve(), sys.argv[2])))
