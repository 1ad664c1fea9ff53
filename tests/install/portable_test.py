#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""The packages of one release install with apt and dnf, and their programs work on older and newer systems.

usage: portable_test.py TEST_BUILD [DIR] [--only SCENE...]

DIR is by default TEST_BUILD/release, which release_test.py makes. io_uring is disabled throughout, as on RHEL.
old_system.py describes what stands in for RHEL's libraries. dnf is Debian's, and runs in a Debian system that calls
itself AlmaLinux. There, one package declares what RHEL would provide, and systemctl only records its arguments.
"""
import argparse
import functools
import os
import platform
import re
import shutil
import ssl
import sys
import tempfile
from pathlib import Path

from release_test import ROOT, blank_system
from trixie import inside
from admin.test_app_commands import Api, kubeconfigs
from cases import MIB, Sites
from cluster import Failed, wait_for
from etcd import EtcdCluster
from install_test import fail_over
from machine import Skipped, outcome, sh
from old_system import PROGRAMS, launchers, old_system
from pool import AttachedWriter
from protection import Protected
from releases import PREVIOUS, release_packages
from s3_mock import MockS3
from scenes import expect, play
from stores.test_io import forbid_io_uring
from volume_data import volume_data
from webhook_endpoint import Endpoint

sys.path.insert(0, str(ROOT / "tools/deploy/package"))
from libraries import BUNDLED, PRIVATE_DIRECTORY, check  # noqa: E402
from repositories import build_rpms, index_rpms  # noqa: E402

LOADER = "/lib64/ld-linux-x86-64.so.2"
ALMALINUX = 'ID="almalinux"\nID_LIKE="rhel centos fedora"\nPRETTY_NAME="AlmaLinux 9"\n'
RHEL_PROVIDES = ("system-release(releasever) = 9", "/bin/sh", "rtld(GNU_HASH)", "systemd", "tzdata", "ca-certificates",
                 "psmisc", "protobuf-c(x86-64) = 1.3.3", "protobuf-c-devel")
DAEMONS = "twinshored.service twinshore-witness.service"


class SecureS3(MockS3):
    def __init__(self, cluster):
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.tls.load_cert_chain(cluster.path("pki", "east.pem"), cluster.path("pki", "east.key"))
        super().__init__()
        self.endpoint = self.endpoint.replace("http:", "https:")

    def get_request(self):
        connection, address = super().get_request()
        return self.tls.wrap_socket(connection, server_side=True, do_handshake_on_connect=False), address


def script(path, text):
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)


def record_systemctl(root):
    """Returns a function that gives the calls since it was last called, except those that only ask."""
    (root / "run/systemd/system").mkdir(parents=True, exist_ok=True)
    script(root / "usr/bin/systemctl", 'echo "$*" >>/calls')

    def calls():
        lines = (root / "calls").read_text().splitlines()
        (root / "calls").unlink()
        return {line.removeprefix("--system ") for line in lines if not re.search(r"\bis-|--root", line)}
    return calls


def refusal(root, command):
    try:
        inside(root, command)
    except Failed as e:
        return str(e)
    raise Failed(f"'{command}' has succeeded")


def expect_libraries(root, bundled):
    """The loader says nothing else, such as a warning about symbol versions."""
    for program in PROGRAMS:
        lines = inside(root, f"{LOADER} --list /{program} 2>&1").splitlines()
        expect(f"{program} finds its libraries", all(re.search(r" \(0x\w+\)$", line) for line in lines), lines)
        for name, path in re.findall(r"(\S+) => (\S+)", "\n".join(lines)):
            expect(f"{program} takes {name} from the right place",
                   path.startswith(PRIVATE_DIRECTORY) == (bundled and name in BUNDLED), path)


class Portable:
    def __init__(self, build, release, work):
        self.build, self.release, self.work = build, release, work
        self.shared = work / "shared"
        self.shared.mkdir()
        tempfile.tempdir = str(self.shared)

    @functools.cached_property
    def debian(self):
        """The files of the Debian packages, whose programs run on this machine."""
        for package in self.release.glob("apt/*.deb"):
            if "-dbgsym_" not in package.name:
                sh(["dpkg-deb", "--extract", str(package), str(self.work / "debian")])
        return self.work / "debian"

    @functools.cached_property
    def rhel_root(self):
        root = old_system(self.work / "rhel")
        for package in self.release.glob("rpm/*.rpm"):
            sh(["sh", "-c", 'rpm2cpio "$0" | cpio --quiet --extract --make-directories', str(package)], cwd=root)
        return root

    @functools.cached_property
    def rhel(self):
        return launchers(self.rhel_root, self.work / "rhel-programs", self.shared, self.build)

    def machine(self, name, *options):
        root = blank_system(self.build, Path(tempfile.mkdtemp(dir=self.work), "root"), name, *options)
        shutil.copytree(self.release, root / "release", ignore=shutil.ignore_patterns("*.tar*", "sources"))
        return root

    def both_kinds_have_the_same_portable_programs(self):
        expect("the lint passes", (problems := check([self.debian])) is None, problems)
        for program in PROGRAMS:
            expect(f"{program} is the same",
                   (self.debian / program).read_bytes() == (self.rhel_root / program).read_bytes())
        expect_libraries(self.rhel_root, bundled=True)
        expect("pkg-config names RHEL's directory",
               "libdir=${prefix}/lib64\n" in (self.rhel_root / "usr/lib64/pkgconfig/twinshore.pc").read_text())
        expect("each bundled library has its license",
               len(list(self.rhel_root.glob("usr/share/doc/twinshore-libs/*/copyright"))) == len(BUNDLED))

    def rhel_and_debian_fail_over_under_attach(self):
        with Sites(build=self.rhel, versions={"west": self.debian}) as c:
            c.writers = []
            c.create("8MiB")
            writer = AttachedWriter(c, "pg")
            try:
                for old, new in ("east", "west"), ("west", "east"):
                    expect(f"{old} uses libaio", "using libaio" in c.log(old))
                    c.kill(old)
                    c.wait_serving(new)
                    writer.some()
                    c.start(old)
                    c.wait(new, "in-sync")
                writer.finish()
                writer.verify()
            finally:
                writer.kill()

    def rhel_backs_up_over_https(self):
        with Protected(build=self.rhel, alone=True, size="128MiB") as c, SecureS3(c) as s3:
            target = s3.target(c.root / "credentials")
            c.sh([c.bin("twinshore"), "pki", "init", c.path("other", "")])
            c.refuses("east", "certificate", "backup", "target", "add", "t", *target, "--generate-key",
                      "--key-file", str(c.key), "--ca-file", c.path("other", "ca.pem"))
            expect("a server of another CA gets no request", not s3.requests)
            c.create_local()
            for site in c.sites:
                c.add_target(site, *target, "--ca-file", c.path("pki", "ca.pem"))
            c.write("east", volume_data(4 * MIB))
            c.back_up("first")
            c.ctl("east", "backup", "verify", "pg@first")
            c.expect_restore("pg", c.content("east"))

    def rhel_and_debian_fail_over_with_etcd(self):
        with EtcdCluster(self.rhel, secure=True, versions={"east": self.debian}) as c:
            fail_over(c, self.build)

    def rhel_calls_kubernetes_and_a_webhook(self):
        for plugin in "printenv", "false":
            shutil.copy(shutil.which(plugin), self.rhel_root / "bin")
        with Sites(build=self.rhel, sites=("east",)) as c:
            kubeconfigs(Api(c, "a", "east"))
            endpoint = Endpoint({"tls.cert": c.path("pki", "east.pem"), "tls.key": c.path("pki", "east.key")})
            c.write_config("east", {"webhook.url": endpoint.url, "webhook.ca": c.path("pki", "ca.pem")})
            c.restart("east")
            c.create_local()
            c.snapshot("east", "first")
            wait_for("the webhook is called", 60, endpoint.events)

    def almalinux(self):
        root = self.machine("bookworm-dnf", "--include=dnf,rpm,systemd,gpg,gpg-agent")
        (root / "usr/lib/os-release").write_text(ALMALINUX)
        libraries = [str(path) for path in self.rhel_root.glob("usr/lib64/*.so.*") if "twinshore" not in path.name]
        provides = {*RHEL_PROVIDES, *sh(["/usr/lib/rpm/elfdeps", "--provides", *libraries]).splitlines()}
        (root / "system.spec").write_text(
            "Name: system\nVersion: 9\nRelease: 1\nSummary: -\nLicense: MIT\n" +
            "".join(f"Provides: {name}\n" for name in provides) + "%description\n%files\n")
        sh(["rpmbuild", "-bb", f"--define=_topdir {root}/system", f"--define=_dbpath {root}/system/db",
            str(root / "system.spec")])
        inside(root, "rpm --install /system/RPMS/*/*.rpm")
        return root

    def dnf_installs_upgrades_and_removes(self):
        def installed():
            return set(inside(root, "rpm -qa --queryformat '%{NAME}/%{RELEASE} ' '*twinshore*'").split())
        root = self.almalinux()
        calls = record_systemctl(root)
        expect("apt's directory is refused", "needs the directory rpm" in refusal(root, "sh /release/apt/install.sh"))
        if (root / "release/rpm/key.asc").exists():
            said = refusal(root, "cp -a /release/rpm /other; echo >>/other/repodata/repomd.xml; sh /other/install.sh")
            expect("a damaged repository installs nothing", "signature" in said and not installed(), said)
        inside(root, "sh /release/install.sh twinshore-client")
        expect("a client has no daemon", installed() == {"twinshore-client/1", "twinshore-libs/1"}, installed())
        script(root / "usr/bin/firewall-cmd", '[ "$1" = --state ]')
        said = inside(root, "sh /release/rpm/install.sh twinshore libtwinshore-dev")
        expect("the firewall's command is shown", "--permanent --add-service=twinshore" in said, said)
        expect("its service is installed", "7780" in (root / "usr/lib/firewalld/services/twinshore.xml").read_text())
        expect("an installation starts nothing", (called := calls()) == {"daemon-reload"}, called)
        inside(root, "test $(stat -c %U:%a /var/lib/twinshore) = twinshore:700; test -d /etc/twinshore/attach; "
                     "grep User=twinshore /usr/lib/systemd/system/twinshored.service.d/*; twinshore --version; "
                     "touch /var/lib/twinshore/store /etc/twinshore/site.key")
        before = installed()
        shutil.rmtree(root / "release/rpm")
        build_rpms(self.release / "apt", root / "release/rpm", release=2)
        index_rpms(root / "release/rpm", None)
        inside(root, "sh /release/install.sh; rm -r /release; dnf check; rpm --verify --all")
        expect("all are upgraded", installed() == {name.replace("/1", "/2") for name in before}, installed())
        expect("an upgrade restarts nothing", (called := calls()) == {"daemon-reload"}, called)
        inside(root, "dnf -y remove '*twinshore*'")
        expect("a removal stops the daemons",
               (called := calls()) == {"daemon-reload", f"stop {DAEMONS}", f"--no-reload disable {DAEMONS}"}, called)
        inside(root, "test -e /var/lib/twinshore/store; test -e /etc/twinshore/site.key; test ! -e /usr/lib/twinshore")

    def debian_12_upgrades_and_keeps_its_libraries(self):
        root = self.machine("bookworm")
        for package in release_packages(PREVIOUS):
            if re.match("twinshore(-client)?_", package.name):
                shutil.copy(package, root)
        inside(root, "apt-get -q update; apt-get -qy --no-install-recommends install /*.deb systemd")
        calls = record_systemctl(root)
        inside(root, "sh /release/install.sh; apt-get check; test -z \"$(dpkg --audit)\"")
        for program in PROGRAMS:
            expect(f"{program} is new", (root / program).read_bytes() == (self.debian / program).read_bytes())
        expect("an upgrade restarts nothing", (called := calls()) == {"daemon-reload"}, called)
        expect_libraries(root, bundled=False)

    def debian_13_installs_and_fails_over(self):
        root = self.machine("trixie")
        expect("dnf's directory is refused", "needs the directory apt" in refusal(root, "sh /release/rpm/install.sh"))
        inside(root, "sh /release/install.sh; test $(stat -c %U /var/lib/twinshore) = twinshore; "
                     "sh /release/apt/install.sh twinshore-csi libtwinshore-stable1; twinshore-csi --version")
        expect_libraries(root, bundled=True)
        with Sites(build=launchers(root, self.work / "trixie-programs", self.shared, self.build), size="256MiB") as c:
            fail_over(c, self.build)
        inside(root, "apt-get -qy purge '*twinshore*'; test -d /var/lib/twinshore; test -L /lib")


SCENES = ("both_kinds_have_the_same_portable_programs", "rhel_and_debian_fail_over_under_attach",
          "rhel_backs_up_over_https", "rhel_and_debian_fail_over_with_etcd", "rhel_calls_kubernetes_and_a_webhook",
          "dnf_installs_upgrades_and_removes", "debian_12_upgrades_and_keeps_its_libraries",
          "debian_13_installs_and_fails_over")


def run(args):
    programs = "debootstrap", "micromamba", "rpmbuild", "createrepo_c", "cpio", "busybox", "etcd"
    if os.geteuid() != 0 or not all(map(shutil.which, programs)) or platform.machine() != "x86_64" or \
            platform.freedesktop_os_release().get("VERSION_CODENAME") != "bookworm":
        raise Skipped(f"needs root on Debian 12 for x86-64, and {', '.join(programs)}")
    release = (args.directory or args.build / "release").resolve()
    expect("release_test.py has made a release", (release / "rpm").exists(), release)
    forbid_io_uring()
    with tempfile.TemporaryDirectory(prefix="ts-portable-", dir="/var/tmp") as work:
        portable = Portable(args.build.resolve(), release, Path(work))
        play([(name, getattr(portable, name)) for name in args.only])
    return len(args.only)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("build", type=Path)
    parser.add_argument("directory", type=Path, nargs="?")
    parser.add_argument("--only", nargs="+", choices=SCENES, default=SCENES, metavar="SCENE")
    sys.exit(outcome(run, parser.parse_args()))
