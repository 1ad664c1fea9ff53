# SPDX-License-Identifier: Apache-2.0
"""install.sh on machines that are in use, with the real apt and dnf.

A machine is a chroot without a network. It sees this machine's /usr read-only, and has its own /etc, /var and
/usr/local, and thus its own sources, locks and package database. The packages are empty.
"""
import fcntl
import shutil
import subprocess

import pytest

from cluster import ROOT, Cluster, wait_for
from marks import needs_root

pytestmark = [pytest.mark.install, needs_root()]
sh = Cluster.sh
CLIENT = "twinshore-client"
ENTER = """mount --bind -o ro /usr usr; mount --bind local usr/local; mount --rbind /dev dev; mount -t proc proc proc
exec chroot . sh -ec "$0" """


class System:
    def __init__(self, root):
        self.root = root
        for name in "usr", "local", "dev", "proc", "tmp", "run", "root", "var/tmp", "var/log", *self.DIRECTORIES:
            (root / name).mkdir(parents=True)
        for name in "bin", "sbin", "lib", "lib64":
            (root / name).symlink_to(f"usr/{name}")
        self.write("etc/passwd", "root:x:0:0::/root:/bin/sh\n")
        self.write("etc/group", "root:x:0:\n")
        for name, text in self.FILES.items():
            self.write(name, text)

    def write(self, name, text):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)

    def start(self, script):
        with open(self.root / "output", "wb") as output:
            return subprocess.Popen(["unshare", "--mount", "--net", "--pid", "--kill-child", "sh", "-ec", ENTER,
                                     script], cwd=self.root, env={"PATH": "/usr/sbin:/usr/bin", "HOME": "/root"},
                                    stdin=subprocess.DEVNULL, stdout=output, stderr=output)

    def output(self):
        return (self.root / "output").read_text()

    def run(self, script, succeeds=True):
        assert (self.start(script).wait() == 0) == succeeds, self.output()
        return self.output()

    def release(self, version):
        """Creates a release, and returns the command that installs it."""
        directory = self.root / f"release{version}"
        directory.mkdir()
        self.build_repository(directory, version)
        shutil.copy(ROOT / "tools/deploy/install.sh", directory)
        return f"sh /{directory.name}/install.sh"

    def installed(self):
        return self.run(self.LIST).split()


class Apt(System):
    DIRECTORIES = ("etc/apt/sources.list.d", "etc/apt/preferences.d", "var/lib/dpkg/updates", "var/lib/apt/lists",
                   "var/cache/apt/archives", "var/log/apt")
    FILES = {"etc/os-release": "ID=debian\n", "var/lib/dpkg/status": "",
             "etc/apt/apt.conf.d/test": 'APT::Sandbox::User "root";\n'}
    LIST = "dpkg-query -W -f '${Package}=${Version} '"
    INDEX = "Packages"
    FAILING_SOURCE = "etc/apt/sources.list", "deb file:/missing stable main\n"
    PIN = "etc/apt/preferences", f"Package: {CLIENT}\nPin: version 1\nPin-Priority: 1001\n"

    def build_repository(self, directory, version):
        architecture = sh(["dpkg", "--print-architecture"]).strip()
        for name in "twinshore", CLIENT:
            self.write("tmp/deb/DEBIAN/control", f"Package: {name}\nVersion: {version}\nArchitecture: {architecture}\n"
                       "Maintainer: -\nDescription: -\n")
            sh(["dpkg-deb", "--build", str(self.root / "tmp/deb"), str(directory)])
        (directory / "Packages").write_text(sh(["apt-ftparchive", "packages", "."], cwd=directory))
        (directory / "Release").write_text(f"Codename: bookworm\nArchitectures: {architecture}\n" +
                                           sh(["apt-ftparchive", "release", "."], cwd=directory))


class Dnf(System):
    DIRECTORIES = ()
    FILES = {"etc/os-release": "ID=almalinux\n", "etc/dnf/dnf.conf": "[main]\n", "etc/dnf/vars/releasever": "9\n",
             "root/.rpmmacros": "%_dbpath /var/lib/rpm\n"}
    LIST = "rpm --query --all --queryformat '%{NAME}=%{VERSION} '"
    INDEX = "repodata/repomd.xml"
    FAILING_SOURCE = "etc/yum.repos.d/other.repo", "[other]\nbaseurl=file:///missing\nskip_if_unavailable=0\n"
    PIN = "etc/dnf/dnf.conf", f"[main]\nexcludepkgs={CLIENT}-2\n"

    def build_repository(self, directory, version):
        self.write("tmp/spec", f"Name: twinshore\nVersion: {version}\nRelease: 1\nSummary: -\nLicense: MIT\n"
                   "%description\n%files\n%package client\nSummary: -\n%description client\n%files client\n")
        self.run(f"rpmbuild -bb /tmp/spec; cd /{directory.name}; mv ~/rpmbuild/RPMS/*/* .; createrepo_c .")


both_systems = pytest.mark.parametrize("kind", [Apt, Dnf])


@pytest.fixture
def client(kind, tmp_path):
    system = kind(tmp_path)
    system.run(f"{system.release(1)} {CLIENT}")
    return system


@both_systems
def test_an_unrelated_source_may_fail(client):
    client.write(*client.FAILING_SOURCE)
    assert "/missing" in client.run(client.release(2))
    assert client.installed() == [f"{CLIENT}=2"]


@both_systems
def test_an_upgrade_after_the_clock_was_set_back(client):
    client.run("find /var -exec touch --no-dereference --date='+1 hour' {} +")
    client.run(client.release(2))
    assert client.installed() == [f"{CLIENT}=2"]


@both_systems
def test_a_damaged_release_is_not_skipped(client):
    install = client.release(2)
    client.write(f"release2/{client.INDEX}", "damaged\n")
    assert "stays at version" not in client.run(install, succeeds=False)
    assert client.installed() == [f"{CLIENT}=1"]


@pytest.mark.parametrize("kind, path", [(Apt, "var/lib/apt/lists/lock"), (Apt, "var/cache/apt/archives/lock"),
                                        (Apt, "var/lib/dpkg/lock-frontend"), (Dnf, "var/lib/rpm/.rpm.lock")])
def test_a_lock_is_waited_for(client, path):
    install = client.release(2)
    with open(client.root / path, "wb") as lock:
        fcntl.lockf(lock, fcntl.LOCK_EX)
        script = client.start(install)
        wait_for("the script meets the lock", 300, lambda: script.poll() is not None or "Waiting" in client.output())
        assert script.poll() is None, client.output()
    assert script.wait() == 0, client.output()
    assert client.installed() == [f"{CLIENT}=2"]


@pytest.mark.parametrize("kind", [Apt])
def test_a_client_on_hold_stays_a_client_on_hold(client):
    client.run(f"apt-mark hold {CLIENT}; sh /release1/install.sh")
    assert client.installed() == [f"{CLIENT}=1"]
    install = client.release(2)
    advice = client.run(install, succeeds=False).split("'")[1]
    assert client.installed() == [f"{CLIENT}=1"] and client.run("apt-mark showhold").split() == [CLIENT]
    client.run(f"{advice}; {install}")
    assert client.installed() == [f"{CLIENT}=2"]


@both_systems
def test_a_pinned_package_is_reported(client):
    client.write(*client.PIN)
    assert f"{CLIENT} stays at version 1" in client.run(client.release(2), succeeds=False)
    assert client.installed() == [f"{CLIENT}=1"]


@pytest.mark.parametrize("kind", [Apt])
def test_simultaneous_runs_take_turns(client):
    client.run(f"seq 4 | xargs -P4 -I@ {client.release(2)}")
    assert client.installed() == [f"{CLIENT}=2"]
