#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""`machine add`, `upgrade` and `reboot` with the real sshd, systemd and apt, but without a release build.

usage: machine_short_test.py TEST_BUILD [--suite trixie|sid] [--verbose]

The release has install.sh and one package, with the programs of the test build and the packaged units. The containers
get this machine's copies of the libraries that they lack. machine_test.py covers the real packages.
"""
import json
import re
import shutil
import sys

from machines import ROOT, SERVERS, UNITS, argument_parser, inside, play_isolated, server_system
from cluster import find_bin
from machine import outcome, sh
from machine_test import Containers
from scenes import expect

PACKAGING = ROOT / "tools/deploy/package"
sys.path.insert(0, str(PACKAGING))
from repositories import write_repositories  # noqa: E402

ADDRESSES = {"desk": "10.0.9.9", **SERVERS, "north": "10.0.0.3"}
PROGRAMS = {"twinshore": "bin", "twinshored": "sbin", "twinshore-witness": "sbin"}
IN_SYNC = "twinshore wait pg --for primary --for in-sync --timeout 5m"


def stage_package(build, stage):
    files = {f"{directory}/{name}": find_bin(build, name) for name, directory in PROGRAMS.items()}
    for unit in set(UNITS.values()):
        files[f"lib/systemd/system/{unit}.service"] = build / f"tools/deploy/systemd/{unit}.service"
        files[f"lib/systemd/system/{unit}.service.d/service-user.conf"] = PACKAGING / "service-user.conf"
    files["lib/systemd/system/twinshored.service.d/site-user.conf"] = PACKAGING / "site-user.conf"
    for unit in "twinshore-service@.service", "twinshore-guest@.service":
        files[f"lib/systemd/system/{unit}"] = build / "tools/deploy/systemd" / unit
    files["lib/twinshore/prepare-service"] = PACKAGING / "prepare-service"
    for kind in "sysusers", "tmpfiles":
        files[f"lib/{kind}.d/twinshore.conf"] = PACKAGING / f"twinshore.{kind}"
    for name, source in files.items():
        (stage / "usr" / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(source, stage / "usr" / name)
    (stage / "DEBIAN").mkdir()
    (stage / "DEBIAN/postinst").write_text((ROOT / "debian/twinshore.postinst").read_text().replace(
        "#DEBHELPER#", "systemd-sysusers twinshore.conf; systemd-tmpfiles --create twinshore.conf"))
    (stage / "DEBIAN/postinst").chmod(0o755)


class Package:
    """A system without a mirror, on which `preparation` has run, and the files of the package."""
    blank_system = staticmethod(server_system)

    def __init__(self, args, work, preparation=":", more_programs=()):
        self.work, self.verbose, build = work, args.verbose, args.build.resolve()
        self.version = sh([find_bin(build, "twinshore"), "--version"]).split()[1]
        self.system = self.blank_system(build, work / "system", args.suite)
        inside(self.system, preparation)
        for name in more_programs:
            shutil.copy(find_bin(build, name), self.system / "usr/bin")
        programs = [find_bin(build, name) for name in (*PROGRAMS, *more_programs)]
        for library in set(re.findall(r"=> /(\S+)", sh(["ldd", *programs]))):
            if not (self.system / library).exists():
                shutil.copy(f"/{library}", self.system / "usr/local/lib")
        (self.system / "etc/apt/sources.list").write_text("deb file:/missing stable main\n")  # an unrelated failure
        inside(self.system, "ldconfig; apt-get clean; rm -r /var/lib/apt/lists/* /usr/share/doc /usr/share/locale")
        stage_package(build, work / "stage")

    def make_release(self, to, version):
        architecture = sh(["dpkg", "--print-architecture"]).strip()
        (self.work / "stage/DEBIAN/control").write_text(
            f"Package: twinshore\nVersion: {version}\nArchitecture: {architecture}\nMaintainer: -\nDescription: -\n")
        (to / "apt").mkdir(parents=True)
        sh(["dpkg-deb", "-Znone", "--build", str(self.work / "stage"), str(to / "apt")])
        write_repositories(to, "bookworm", None)


class Scenes(Package):
    @staticmethod
    def reboot(m):
        before = m.boots()
        command = "twinshore machine reboot cluster --run 'test ! -e /etc/bad; date >> /root/patched'"
        m.desk("twinshore site safe-to-stop witness", "twinshore volume create pg/loose --size 8MiB")
        m.run("twinshore attach pg/loose --socket /run/loose.sock", on="east")
        said = m.desk("! twinshore machine reboot cluster east")
        expect("an attachment stops it", "pg/loose is attached there outside a service" in said, said)
        m.run("twinshore detach pg/loose", on="east")
        m.run("touch /etc/bad", on="west")
        said = m.desk_with_reboots(command)
        expect("a failed patch stops it", "command at west" in said and m.boots()["west"] == before["west"], said)
        m.run("rm /etc/bad", on="west")
        said += m.desk_with_reboots(command)
        expect("it continues", "all machines have rebooted" in said, said)
        expect("only the others have not", m.boots().items() & before.items() == {
            (name, before[name]) for name in ("desk", "north")})
        for name in SERVERS:
            m.run("test $(wc -l < /root/patched) = 1", on=name)
        service, = json.loads(m.desk("twinshore --json service list 2> /dev/null"))["services"]
        expect("it has moved twice", service["machine"] == "east" and said.count("move the service") == 2, said)
        m.desk("twinshore --on east wait pg --for primary --timeout 1s")

    def upgrade_and_add(self):
        with Containers(self.system, self.work / "machines", ADDRESSES, self.verbose) as m:
            self.make_release(m.work / "desk/root/release", self.version)
            for name in "desk", *SERVERS:
                self.make_release(m.work / name / "old", f"{self.version}~old")
                inside(m.work / name, "dpkg --install /old/apt/*.deb")
            m.start(*ADDRESSES)
            m.desk("twinshore init cluster --cluster --cluster-allow --site east={east} --site west={west} "
                   "--witness {witness} --store-size 64MiB".format(**SERVERS), "sh cluster/install.sh admin",
                   "twinshore wait --for sites-up --timeout 5m", "twinshore group create pg --primary east --sync west",
                   "twinshore volume create pg/db --size 8MiB", IN_SYNC)

            m.desk("twinshore allow add client", f"tar -cf - -C cluster client | ssh {SERVERS['east']} 'tar -xf - && "
                   "sh client/install.sh && twinshore service add pg/db --socket /run/db.sock'")
            said = m.desk("twinshore machine upgrade cluster --release release", IN_SYNC)
            expect("it warns of the service's only machine", re.findall(r"do not reboot (\w+)", said) == ["east"], said)
            m.run("test $(journalctl -u twinshore-service@pg:db | grep -c 'pg/db: starting') = 1", on="east")
            expect("the active runner is listed", "east: the runner of pg/db still runs the old program" in said, said)
            m.desk(f"twinshore machine add cluster --client standby={SERVERS['west']}")
            m.run("twinshore service add pg/db --socket /run/db.sock",
                  "cd /usr/bin; cp twinshore new; mv new twinshore", on="west")
            m.desk("twinshore machine upgrade cluster")
            m.run("test /proc/$(systemctl show -P MainPID twinshore-service@pg:db)/exe -ef /usr/bin/twinshore",
                  on="west")
            self.reboot(m)
            # The unit's sandbox makes /data read-only, unless the command adds an exception.
            m.desk(f"twinshore machine add cluster --site north={ADDRESSES['north']} --release release "
                   "--store /data/twinshore/store")
            for name, unit in {**UNITS, "north": "twinshored"}.items():
                m.run(f"test $(dpkg-query -W -f '${{Version}}' twinshore) = {self.version}",
                      f"pid=$(systemctl show -P MainPID {unit})", f"test /proc/$pid/exe -ef /usr/sbin/{unit}",
                      "test $(ps -o user:20= $pid) = twinshore", f"systemctl is-enabled {unit}",
                      f"test $(systemctl show -P NRestarts {unit}) = 0", on=name)
            sites = json.loads(m.desk("twinshore --json status --cluster 2> /dev/null"))["sites"]
            expect("three sites are in service", [site["mode"] for site in sites] == ["normal"] * 3, sites)
            said = m.desk("! twinshore machine remove cluster west")
            expect("a service keeps its machine", "a machine of the service pg/db" in said, said)


if __name__ == "__main__":
    sys.exit(outcome(lambda args: play_isolated(Scenes, args),
                     argument_parser(__doc__, ("upgrade_and_add",)).parse_args()))
