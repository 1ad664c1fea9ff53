# SPDX-License-Identifier: Apache-2.0
"""`twinshore machine` and the part of `pki publish` that uses SSH, on the simulated machines of the tutorials.

The daemons are real.  A release directory has a script that copies the programs into a machine's own directory.
tests/install/machine_test.py covers real packages, sshd, sudo and systemd.
"""
import contextlib
import json
import os
import re
import shlex
import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest

from cluster import BUILD, find_bin, wait_for
from releases import PREVIOUS, relabelled_program, release_build
from scenes import expect
from test_tutorial import HERE, PRIVATE_MOUNTS, UNSHARE, namespaces  # noqa: F401

PROGRAMS = ("twinshored", "twinshore-witness", "twinshore")
EAST, WEST, WITNESS, SPARE, OTHER = ADDRESSES = "10.0.0.1", "10.0.1.1", "10.0.2.1", "10.0.0.2", "10.0.3.1"
CONFIG = "/etc/twinshore/twinshored.yaml"
INSTALLER = 'for f in "$(dirname "$0")"/apt/bin/*; do install -C -t "$HOME/../bin" "$f"; done\n'
VOLUME = "'nbd+unix:///pg/db?socket=/run/db.sock'"


class Bed:
    def __init__(self, work, holder):
        self.work, self.holder = work, holder

    def try_to(self, script):
        return subprocess.run(["nsenter", "--target", self.holder, "--net", "--mount", "--pid", "env", "-C", self.work,
                               "bash", "-ec", script], env=environment(self.work), stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=280, check=False)

    def run(self, script, code=0):
        p = self.try_to(script)
        logs = "".join(f"\n{log}:\n{log.read_text()[-1000:]}" for log in self.work.glob("*/home/log"))
        expect(f"{script} exits with {code}", p.returncode == code, f"{p.returncode}: {p.stdout[-3000:]}{logs}")
        return p.stdout

    def on(self, address, script):
        return self.run(f"ssh {address} {shlex.quote(script)}")

    def ask(self, words):
        return json.loads(self.run(f"twinshore --json {words} 2> /dev/null"))

    def sites(self):
        return {site["name"]: site for site in self.ask("status --cluster")["sites"]}

    def refuses(self, cause, words, code=1):
        said = self.run(f"twinshore {words}", code)
        expect(f"{words} is refused: {cause}", cause in said, said)

    def confirms(self, words):
        """Runs the command, and again with --yes if it asks for that."""
        p = self.try_to(f"twinshore {words}")
        if p.returncode == 3 and "add --yes" in p.stdout:
            return p.stdout + self.run(f"twinshore {words} --yes")
        expect(f"{words} succeeds", p.returncode == 0, p.stdout)
        return p.stdout

    def await_report(self, site, text):
        """Until the other sites have it."""
        def has_spread(other):
            p = self.try_to(f"twinshore settings list --records --on {other} 2> /dev/null")
            return any(record["name"] == f"site.{site}" and text in record["document"]
                       for record in json.loads(p.stdout or "{}").get("records", []))
        others = [name for name, facts in self.sites().items() if facts["state"] != "down"]
        wait_for(f"{site} reports {text}", 60, lambda: all(map(has_spread, others)))

    def interrupted(self, words, least):
        """Kills the command, and in a full run also its script on a machine, before and after each change."""
        record = self.work / "interruptions"
        record.write_text("")
        while True:
            before = record.read_text()
            p = self.try_to(f"export INTERRUPTING=$PWD/interrupting; PATH=$INTERRUPTING:$PATH; twinshore {words}")
            if record.read_text() == before or p.returncode == 0:
                break
        expect(f"{words} succeeds in the end", p.returncode == 0, before + p.stdout)
        expect("it was interrupted", len(before.splitlines()) >= least, before)
        return p.stdout

    def start(self, options="--cluster --cluster-allow", program="twinshore"):
        self.run(f"""{program} init cluster {options} --site east={EAST} --site west={WEST} --witness {WITNESS} \\
            --store-size 64MiB; sh cluster/install.sh {'admin' if '--cluster ' in options + ' ' else ''} client""")
        self.on(EAST, """twinshore wait --for sites-up --timeout 1m && twinshore group create pg --sync west &&
            twinshore volume create pg/db --size 8MiB && twinshore wait pg --for in-sync --timeout 1m""")
        self.on(EAST, "twinshore volume set pg/db --exclusive off")  # each new client proves its access by attaching it
        if "--cluster-allow" in options:
            self.run("twinshore allow add client")
        self.run("twinshore attach pg/db --socket /run/db.sock &> attach.log")
        self.run(f"qemu-io -f raw -c 'write -P 7 0 1M' {VOLUME}")

    def expect_data(self):
        self.run(f"qemu-io -f raw -c 'read -P 7 0 1M' {VOLUME}")

    def wipe(self, address, service="twinshored"):
        self.on(address, f"systemctl stop {service}; rm -rf /etc/twinshore/* /var/lib/twinshore* $HOME/../bin/*")

    def state(self):
        """All that a refused or dry run must leave alone."""
        files = "find /etc/twinshore /var/lib $HOME/../bin -regex '.*\\(pem\\|key\\|yaml\\|/store\\|/bin/.*\\)'"
        return ([self.on(a, f"ls -li $({files}) /dev/null") for a in ADDRESSES], sorted(self.sites()),
                {path: path.read_bytes() for path in self.work.glob("cluster/ca/*.pem")})


def environment(work):
    kept = {key: value for key, value in os.environ.items() if not re.match("TWINSHORE_|XDG_CONFIG_HOME", key)}
    return {**kept, "PATH": f"{work}/bin:{os.environ['PATH']}", "MACHINES": str(work), "HOME": f"{work}/home"}


@contextlib.contextmanager
def machines(build):
    """The first three machines have the programs of `build`, and the others none."""
    with tempfile.TemporaryDirectory(prefix="ts-machine-") as name:
        work = Path(name)
        shutil.copytree(HERE / "tutorial", work / "bin")
        for folder in "system", "interrupting", "release/apt/bin", *(f"{address}/bin" for address in ADDRESSES):
            (work / folder).mkdir(parents=True)
        (work / "system/systemctl").symlink_to("../bin/systemctl")
        for program in "ssh", "sh", *(("mv", "systemctl") if os.environ.get("TS_FULL") == "1" else ()):
            (work / "interrupting" / program).symlink_to("../bin/interrupt")
        for program in PROGRAMS:
            for folder in "bin", "release/apt/bin":
                (work / folder / program).symlink_to(Path(find_bin(BUILD, program)).resolve())
            for address in EAST, WEST, WITNESS:
                (work / address / "bin" / program).symlink_to(Path(find_bin(build, program)).resolve())
        version = subprocess.check_output([work / "bin/twinshore", "--version"], text=True).split()[1]
        for packaged in "0.1.0", version, "0.9.0":  # the newest is neither the first nor the last by name
            (work / f"release/apt/twinshore_{packaged}_all.deb").touch()
        (work / "release/install.sh").write_text(INSTALLER)
        script = f"{PRIVATE_MOUNTS}\nmachines {' '.join(ADDRESSES)}\necho ready\nread -r"
        with subprocess.Popen([*UNSHARE, "bash", "-ec", script], cwd=work, env=environment(work), text=True,
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
            expect("the machines start", holder.stdout.readline() == "ready\n")
            yield Bed(work, Path(f"/proc/{holder.pid}/task/{holder.pid}/children").read_text().strip())


@pytest.fixture(name="bed")
def bed_fixture():
    with machines(BUILD) as bed:
        yield bed


def test_a_site_is_added_with_the_present_settings(bed):
    bed.start("--cluster --zone east=a --zone west=b")
    for address in EAST, WEST:
        bed.on(address, f"""mkdir /etc/twinshore/hooks; sed -i 's/^    - client$/    - later/' {CONFIG}
            printf 'overcommit: 300%%\\nhooks: {{directory: /etc/twinshore/hooks}}\\n' >> {CONFIG}
            systemctl reload twinshored && twinshore store grow --size 96MiB""")
    add = f"machine add cluster --site north={SPARE} --release release"
    before = bed.state()
    said = bed.run(f"twinshore {add} --dry-run")
    expect("a dry run names the steps", "north: install the packages" in said and "north: admit it" in said, said)
    expect("it changes nothing", bed.state() == before)

    said = bed.interrupted(add, 8)
    expect("the missing zone and the hooks are named", "north has no zone" in said and "hooks" in said, said)
    config = bed.on(SPARE, f"cat {CONFIG}")
    expect("it has today's settings", "300%" in config and "- later" in config and "- client" not in config, config)
    expect("it has no hooks", "hooks" not in config, config)
    expect("it has today's store size", bed.ask("status --on north")["store"]["size"] == 96 << 20)
    for command in "doctor", "status --cluster":
        expect(f"{command} warns", "no zone is set at north" in bed.run(f"twinshore {command}"))
    expect("a repetition succeeds", "a member already" in bed.run(f"twinshore {add}"))
    bed.on(SPARE, f"echo 'zone: c' >> {CONFIG}; systemctl reload twinshored")
    wait_for("the warning ends", 60, lambda: "no zone" not in bed.run("twinshore doctor"))
    log, key = (bed.work / "ssh.log").read_text(), (bed.work / "cluster/ca/north.key").read_text().splitlines()[1]
    expect("no key is on a command line, and host keys are checked", key not in log and "KeyChecking=yes" in log)
    bed.on(SPARE, "test ! -e /etc/twinshore/ca.key && test $(stat -c %a /etc/twinshore/north.key) = 640")


def test_a_machine_is_checked_before_anything_changes(bed):
    bed.start()
    add = f"machine add cluster --release release --site north={SPARE}"
    bed.on(SPARE, "mkdir /var/lib/old; echo data > /var/lib/old/store")
    bed.run(f"""ssh {SPARE} 'exec python3 -m http.server 10829' &> /dev/null &
        until ssh {SPARE} grep -q :2A4D /proc/net/tcp /proc/net/tcp6; do sleep 0.1; done""")
    before = bed.state()
    bed.refuses("not installed", f"machine add cluster --site north={SPARE}")
    bed.refuses("never erased", f"{add} --store /var/lib/old/store")
    bed.refuses("not a block device", f"{add} --store /dev/missing")
    bed.refuses("MiB free", f"{add} --store-size 900TiB")
    bed.refuses("port 10829 is in use", f"{add}:7800")
    bed.refuses("does not have the address", f"{add} --ssh north={OTHER}")
    bed.refuses("cannot log in to far", f"{add} --site far=10.0.8.8")
    bed.refuses("the address of east", f"machine add cluster --site north={EAST}")
    bed.refuses("twinshored.yaml exists", f"machine add cluster --site north={EAST}:7800")
    bed.refuses("a member already", f"machine add cluster --site west={SPARE}")
    bed.refuses("another role", f"machine add cluster --site admin={SPARE}")
    bed.refuses("another role", "machine add cluster --client east")
    bed.refuses("invalid --ssh", f"{add} --ssh north=-x", 2)
    for words in add, "machine replace cluster west", "machine renew cluster", "machine upgrade cluster":
        bed.refuses("nroth is no member", f"{words} --ssh nroth={SPARE}", 2)
    bed.refuses("invalid name", "machine add cluster --client ../x", 2)
    bed.refuses("no packages", f"{add} --release home", 4)
    bed.refuses("it is connected", "machine replace cluster west")
    bed.refuses("it is connected", "machine replace cluster witness")
    bed.refuses("it is connected", "machine replace cluster client")
    bed.refuses("not a site", "machine replace cluster nobody", 4)
    for program, output, cause in ("date", "1000", "its clock differs"), ("twinshored", "twinshored 0.1.0", "0.1.0"):
        fake = bed.work / SPARE / "bin" / program
        fake.write_text(f"#!/bin/sh\necho {output}\n")
        fake.chmod(0o755)
        bed.refuses(cause, f"machine add cluster --site north={SPARE}")
        fake.unlink()
    assert bed.state() == before


def test_a_site_that_does_not_connect_is_removed_again(bed):
    bed.start()
    add = f"""machine add cluster --release release --site north={SPARE} --async --store "/var/lib/it's here/store" """
    bed.on(SPARE, "ip link set eth0 down")
    bed.refuses("it has not connected", f"{add} --timeout 2s")
    expect("it is no member", sorted(bed.sites()) == ["east", "west"])
    bed.on(SPARE, "! systemctl is-active twinshored && ip link set eth0 up")
    bed.run(f"twinshore {add}; twinshore group set pg --async north")
    bed.wipe(SPARE)
    wait_for("it is down", 60, lambda: bed.sites()["north"]["state"] == "down")
    bed.run("twinshore machine replace cluster north --release release")
    expect("it is distant, also after a replacement", bed.sites()["north"]["state"] == "async")


@pytest.mark.full
def test_a_distant_site_is_added_behind_a_router(bed):
    bed.start()
    bed.run(f"""twinshore machine add cluster --release release --site south=203.0.113.9 --async --ssh south={SPARE}
        twinshore group set pg --async south; twinshore snapshot create pg@s""")
    bed.on(SPARE, f"twinshore wait pg --for snapshot=s --timeout 1m && grep -q 0.0.0.0:7780 {CONFIG}")


def test_a_dead_site_is_replaced_and_its_certificate_revoked(bed):
    bed.start()
    for address, zone in (WEST, "a"), (EAST, "b"):
        bed.on(address, f"echo 'zone: {zone}' >> {CONFIG}; systemctl reload twinshored")
    wait_for("the zone is known", 60, lambda: bed.sites()["west"]["zone"] == "a")
    bed.run("twinshore switchover pg --to west")
    bed.wipe(WEST)
    bed.expect_data()
    bed.interrupted("machine replace cluster west --release release", 14)
    bed.run("twinshore wait pg --for in-sync --timeout 1m")
    expect("it has its zone", "zone: a" in bed.on(WEST, f"cat {CONFIG}"))
    for address in WITNESS, WEST:
        bed.on(address, "grep -q 'BEGIN X509 CRL' /etc/twinshore/ca*.pem")
    bed.on(EAST, "systemctl stop twinshored")
    bed.expect_data()

    # The first day's directory has the old certificate.
    bed.run("twinshore wait pg --for degraded --timeout 1m")
    bed.on(EAST, "systemctl start twinshored")
    bed.run("twinshore wait pg --for in-sync --timeout 1m")
    bed.on(WEST, "systemctl stop twinshored; cp $MACHINES/cluster/west/west.* /etc/twinshore; "
           f"sed -i /crl:/d {CONFIG}; systemctl start twinshored")
    for address in EAST, WITNESS:
        wait_for(f"{address} refuses it", 60, lambda a=address: "revoked" in (bed.work / a / "home/log").read_text())


@pytest.mark.parametrize("has_roster", [False, pytest.param(True, marks=pytest.mark.full)])
def test_a_successor_does_not_lose_a_zone_that_the_others_have_forgotten(bed, has_roster):
    bed.start("--cluster --zone east=frankfurt --zone west=offenbach")
    bed.await_report("west", "offenbach")
    if has_roster:
        bed.run(f"twinshore site add north {SPARE}; twinshore site remove north")
        wait_for("the roster has west's zone", 60,
                 lambda: bed.try_to(f"ssh {EAST} grep -rq offenbach /var/lib/twinshore/quorum").returncode == 0)
    bed.wipe(WEST)
    bed.run("twinshore wait pg --for degraded --timeout 1m")
    bed.on(EAST, "systemctl restart twinshored")
    wait_for("east is back", 60, lambda: bed.try_to("twinshore wait pg --for primary --timeout 5s").returncode == 0)
    replace = "machine replace cluster west --release release"
    if not has_roster:
        before = bed.state()
        bed.refuses("has reported that its zone is offenbach", replace, 3)
        bed.run("""echo '{"site.west": ""}' > forget; twinshore settings record forget""")
        bed.refuses("Name it with --zone", replace)
        expect("no zone can be chosen", "west has no zone" in bed.run(f"twinshore {replace} --zone '' --dry-run"))
        expect("nothing has changed", bed.state() == before)
        replace += " --zone offenbach"
    bed.run(f"twinshore {replace}")
    expect("it has its zone", "zone: offenbach" in bed.on(WEST, f"cat {CONFIG}"))


def test_the_only_current_copy_is_not_replaced_by_an_empty_store(bed):
    bed.start()
    bed.on(WEST, "systemctl stop twinshored")
    bed.run(f"qemu-io -f raw -c 'write 1M 4k' {VOLUME}")
    bed.on(EAST, "systemctl stop twinshored; rm /var/lib/twinshore/store")
    bed.on(WEST, "systemctl start twinshored")
    wait_for("there is a quorum", 60, lambda: bed.ask("status --cluster")["confirmed"])
    before = bed.state()
    bed.refuses("current copy of group pg", "machine replace cluster east", 3)
    expect("nothing has changed", bed.state() == before)


@pytest.mark.full
def test_members_move_to_new_addresses_without_remote_administration(bed):
    bed.start("")
    bed.wipe(WITNESS, "twinshore-witness")
    bed.interrupted(f"machine replace cluster witness={OTHER} --release release", 8)
    bed.wipe(WEST)
    bed.run(f"twinshore machine replace cluster west={SPARE} --release release")
    bed.on(EAST, "twinshore wait pg --for in-sync --timeout 1m && twinshore doctor")
    wait_for("the client learns the address", 90, lambda: SPARE in str(bed.ask("attached")))
    bed.on(EAST, "systemctl stop twinshored")
    bed.expect_data()


def test_a_witness_and_clients_are_added(bed):
    bed.start("--cluster")
    bed.wipe(WITNESS, "twinshore-witness")
    bed.run("twinshore quorum remove witness")
    bed.interrupted(f"machine add cluster --witness arbiter={OTHER} --release release", 8)
    bed.interrupted(f"machine add cluster --client db1={SPARE} --release release", 8)
    bed.refuses(f"the client at {SPARE}", f"machine add cluster --client db1={OTHER}")
    bed.refuses("another client", f"machine add cluster --client db2={SPARE}")
    bed.on(EAST, "systemctl stop twinshored")
    bed.on(SPARE, "twinshore attach pg/db --socket /run/db.sock > log 2>&1")
    bed.on(SPARE, f"qemu-io -f raw -c 'read -P 7 0 1M' {VOLUME}")


def test_without_ssh_a_directory_is_written(bed):
    bed.start()
    bed.run(f"ssh {EAST} cat {CONFIG} > east.yaml; for a in {SPARE} {OTHER}; do cp release/apt/bin/* $a/bin; done")
    commands = {"north": (SPARE, f"add cluster --site north={SPARE} --like east.yaml"),
                "db1": (OTHER, "add cluster --client db1"), "west": (WEST, "renew cluster west")}
    for name, (address, words) in commands.items():
        bed.run(f"rm ssh.log; twinshore machine {words} --output out; test ! -e ssh.log")
        bed.on(address, f"sh $MACHINES/out/{name}/install.sh")
    expect("the site is no member yet", "north" not in bed.sites())
    bed.run(f"twinshore machine {commands['north'][1]} --output out")
    bed.run(f"ssh {WEST} cat /etc/twinshore/west.pem | cmp - cluster/ca/west.pem")
    expect("the second run admits it", bed.sites()["north"]["state"] == "up")
    bed.on(OTHER, "twinshore attach pg/db --socket /run/db.sock > log 2>&1")


def test_certificates_are_renewed(bed):
    def installed():
        return [bed.on(address, "cat /etc/twinshore/[ew]*.pem") for address in (EAST, WEST, WITNESS)] + \
            [bed.run(f"cat {folder}/client-cert.pem") for folder in ("/etc/twinshore/client", "~/.config/twinshore")]
    bed.start()
    bed.run(f"""twinshore pki site cluster/ca removed {SPARE}; twinshore pki client cluster/ca unused
        twinshore pki client cluster/ca stolen; twinshore pki revoke cluster/ca stolen --publish""")
    first, skipped = installed(), bed.run("cat cluster/ca/{removed,stolen,unused}.pem")
    expect("nothing is due", bed.ask("machine renew cluster --due")["steps"] == [] and installed() == first)
    bed.run(f"""openssl x509 -x509toreq -in cluster/ca/west.pem -key cluster/west/west.key -copy_extensions copy |
        openssl x509 -req -CA cluster/ca/ca.pem -CAkey cluster/ca/ca.key -days 20 -copy_extensions copy > short.pem
        ssh {WEST} 'cat > /etc/twinshore/west.pem' < short.pem""")
    bed.interrupted("machine renew cluster --due", 4)
    expect("only west was due", [a == b for a, b in zip(first, installed())] == [True, False, True, True, True])
    bed.run(f"ssh {WEST} cat /etc/twinshore/west.pem | cmp - cluster/ca/west.pem")

    second = installed()
    said = bed.interrupted("machine renew cluster", 16)
    expect("the last run continues", "east: an interrupted run has renewed" in said, said)
    expect("all are new", not set(second) & set(installed()))
    expect("the others are skipped", bed.run("cat cluster/ca/{removed,stolen,unused}.pem") == skipped and
           all(name in said for name in ("removed", "stolen", "unused")), said)
    bed.refuses("revoked", "machine renew cluster stolen")
    bed.refuses("does not have that certificate", f"machine renew cluster west --ssh west={EAST}")
    for name in "east", "west", "witness", "client", "admin":
        bed.run(f"twinshore pki revoke cluster/ca {name} --offline --previous")
    wait_for("the daemons use the new ones", 60, lambda: bed.try_to("twinshore pki publish cluster/ca").returncode == 0)
    bed.run(f"mv {WITNESS}/pid pid")
    expect("a script without a login succeeds", "may lack the list" in bed.run("twinshore pki publish cluster/ca"))
    bed.refuses("the witness lacks it", f"pki publish cluster/ca --ssh witness={WITNESS}")
    bed.refuses("the witness lacks it", "pki revoke cluster/ca west --previous --publish")
    bed.run(f"mv pid {WITNESS}/pid; twinshore wait pg --for in-sync --timeout 1m")
    bed.expect_data()


def test_a_revoked_primary_loses_the_witness_too(bed):
    bed.start()
    bed.run(f"twinshore pki revoke cluster/ca east --offline; mv {WITNESS}/pid pid")
    bed.run("twinshore pki publish cluster/ca --ssh x", 2)
    bed.run(f"mv pid {WITNESS}/pid; twinshore pki revoke cluster/ca east --publish")
    bed.run("twinshore wait pg --for primary --on west --timeout 1m")
    bed.run(f"twinshore pki client cluster/ca x; twinshore pki revoke cluster/ca x --publish; mv {WITNESS}/pid pid")
    bed.refuses("cannot log in to witness", "pki publish cluster/ca")
    bed.run(f"mv pid {WITNESS}/pid")
    expect("the list replaces its predecessor", bed.on(WITNESS, "cat /etc/twinshore/ca.pem").count("X509 CRL") == 2)
    bed.expect_data()


@pytest.mark.parametrize("key", ["ca", pytest.param("crl", marks=pytest.mark.full)])
def test_a_withdrawal_reaches_the_witness(bed, key):
    bed.start()
    bed.run("twinshore pki revoke cluster/ca west --offline")
    if key == "crl":
        bed.on(WITNESS, "cp $MACHINES/cluster/ca/ca-crl.pem /etc/twinshore; "
               "sed -i 's|^tls:$|&\\n  crl: /etc/twinshore/ca-crl.pem|' /etc/twinshore/witness.yaml")
    bed.refuses("witnes is no member", f"pki publish cluster/ca --ssh witnes={WITNESS}", 2)
    bed.refuses("needs the directory", f"pki publish cluster/ca/ca-crl.pem --ssh witness={WITNESS}", 2)
    bed.run("twinshore pki publish cluster/ca; test -e /etc/twinshore/client/ca-crl.pem")
    bed.refuses("witnes is no member", f"pki withdraw cluster/ca --force --ssh witnes={WITNESS}", 2)
    bed.refuses("'west'", "pki withdraw cluster/ca", 3)
    bed.try_to("twinshore pki withdraw cluster/ca --force --no-ssh")  # fails if west is still down
    bed.on(WITNESS, "grep -q 'X509 CRL' /etc/twinshore/ca*.pem")

    bed.run(f"mv {WITNESS}/pid pid")
    said = bed.try_to(f"twinshore pki withdraw cluster/ca --force --ssh witness={WITNESS}")
    expect("an unreachable witness is reported", said.returncode == 1 and "may still have" in said.stdout, said)
    bed.run(f"mv pid {WITNESS}/pid")
    wait_for("it is withdrawn", 60, lambda: bed.try_to("twinshore pki withdraw cluster/ca --force").returncode == 0)
    bed.run("test ! -e /etc/twinshore/client/ca-crl.pem; twinshore wait pg --for in-sync --timeout 1m")
    bed.on(EAST, "systemctl stop twinshored")
    bed.expect_data()


@pytest.mark.parametrize("options", ["--cluster", pytest.param("", marks=pytest.mark.full)])
def test_the_last_release_is_upgraded_under_a_writer(options):
    old = release_build(PREVIOUS)
    with machines(old) as bed:
        bed.start(options, find_bin(old, "twinshore"))
        bed.run(f"twinshore machine add cluster --client db1={SPARE} --release release")
        bed.on(SPARE, f"""ln -sf {find_bin(old, 'twinshore')} $HOME/../bin
            twinshore attach pg/db --socket /run/db.sock > log 2>&1
            (n=1; until test -e stop; do n=$((n % 200 + 1)); qemu-io -f raw -c "write -P $n 2M 64k" \\
                -c "read -P $n 2M 64k" {VOLUME} || touch failed; sleep 0.3; done; touch stopped) > writer.log 2>&1 &""")
        # The workstation has no packages.
        upgrade = "machine upgrade cluster --release release --ssh client=nowhere"
        bed.on(EAST, "twinshore group set pg --min-isr 2")
        bed.refuses("it would interrupt group pg", f"{upgrade} --timeout 10s")
        status = json.loads(bed.on(EAST, "twinshore status --cluster --json"))
        expect("no site stays in maintenance", {site["mode"] for site in status["sites"]} == {"normal"}, status)
        primary = status["groups"][0]["primary"]
        bed.on(EAST if primary == "east" else WEST, "twinshore group set pg --min-isr 1")

        said = bed.interrupted(upgrade, 14)
        expect("the old helper is listed", "db1: the attachment of pg/db still runs the old program" in said, said)
        expect("so is the client that was not reached", "the client client at" in said, said)
        for address, service in (EAST, "twinshored"), (WEST, "twinshored"), (WITNESS, "twinshore-witness"):
            bed.on(address, f"cmp /proc/$(systemctl show {service})/exe $MACHINES/bin/{service}")
        status = json.loads(bed.on(EAST, "twinshore status --cluster --json"))
        expect("the modes and roles are as before", {site["mode"] for site in status["sites"]} == {"normal"} and
               (status["groups"][0]["primary"], status["groups"][0]["in_sync"]) == (primary, 2), status)
        bed.on(SPARE, "touch stop; until test -e stopped; do sleep 0.1; done")
        bed.on(SPARE, "! test -e failed && grep -q wrote writer.log")
        expect("nothing is left to restart", "restart" not in bed.run("twinshore machine upgrade cluster"))
        bed.expect_data()


def test_programs_from_before_the_last_release_stop_an_upgrade_before_it_changes_anything():
    old = release_build(PREVIOUS)
    with machines(old) as bed:
        def run_too_old(address, program, unit):
            relabelled_program(program, "0.8.0", bed.work / address / "bin")
            bed.on(address, f"systemctl restart {unit}")

        def is_refused(cause):
            def programs():
                return bed.run("ls -li */bin") + bed.on(EAST, "cat /run/twinshored.pid")
            before = programs()
            bed.refuses(cause, "machine upgrade cluster --release release --ssh client=nowhere")
            assert programs() == before

        bed.start(program=find_bin(old, "twinshore"))
        (bed.work / "old").mkdir()
        relabelled_program("twinshore", "0.8.0", bed.work / "old")
        bed.on(WEST, """mkdir /etc/twinshore/services; echo {} > /etc/twinshore/services/pg:db.json
            $MACHINES/old/twinshore events --follow > /dev/null 2>&1 &
            echo $! > /run/twinshore-service@pg:db.service.pid""")
        is_refused("twinshore-service@pg:db.service at west still runs version 0.8.0")
        bed.on(WEST, "systemctl stop twinshore-service@pg:db.service")

        run_too_old(WITNESS, "twinshore-witness", "twinshore-witness")
        bed.run(f"install release/apt/bin/twinshore-witness {WITNESS}/bin")  # it still runs the old one
        wait_for("the witness is back", 60,
                 lambda: all(m["reachable"] for m in bed.ask("quorum status")["quorum"]["members"]))
        is_refused("witness has version 0.8.0")

        for address in EAST, WEST:
            run_too_old(address, "twinshored", "twinshored")
        is_refused("Or stop all clients, sites and witnesses")
        bed.refuses("east runs twinshored 0.8.0, and version", "status --no-cluster")
        bed.run("rm -r home/.config")
        is_refused("east has version 0.8.0")


@pytest.mark.full
def test_a_pair_without_a_quorum_is_renewed_and_gets_a_client(bed):
    bed.run(f"""twinshore init cluster --cluster --cluster-allow --site east={EAST} --async south={WEST} \\
        --store-size 64MiB; sh cluster/install.sh admin
        twinshore group create pg --async south --on east; twinshore volume create pg/db --size 8MiB
        twinshore machine add cluster --client db1={SPARE} --release release; twinshore machine renew cluster""")
    bed.on(SPARE, "twinshore attach pg/db --socket /run/db.sock > log 2>&1")
    bed.refuses("no quorum", f"machine add cluster --site north={OTHER} --release release")
    bed.refuses("it would interrupt group pg", "machine upgrade cluster --release release --timeout 10s")
    bed.on(EAST, "systemctl restart twinshored")
    expect("both sites are upgraded", "restart" not in bed.run("twinshore machine upgrade cluster"))


@pytest.mark.full
def test_a_distant_founder_is_replaced_and_keeps_its_store(bed):
    bed.run(f"cp release/apt/bin/* {OTHER}/bin")
    bed.start(f"--cluster --async south={OTHER}")
    bed.run("twinshore group set pg --async south; twinshore snapshot create pg@s")
    bed.on(OTHER, "twinshore wait pg --for snapshot=s --timeout 1m")
    store = bed.ask("status --on south")["store"]["uuid"]
    bed.on(OTHER, "systemctl stop twinshored; rm /etc/twinshore/*")
    wait_for("it is down", 60, lambda: bed.sites()["south"]["state"] == "down")
    bed.run("twinshore machine replace cluster south; twinshore snapshot create pg@t")
    bed.on(OTHER, "twinshore wait pg --for snapshot=t --timeout 1m")
    expect("it has its store", bed.ask("status --on south")["store"]["uuid"] == store)


def test_an_upgrade_records_the_version_of_a_client_on_a_site():
    old = release_build(PREVIOUS)
    with machines(old) as bed:
        def versions():
            listed = {m["name"]: m["version"] for m in bed.ask("machine list cluster")["machines"]}
            return listed["east"], listed["sql"]

        bed.start(program=find_bin(old, "twinshore"))
        bed.run(f"twinshore machine add cluster --client sql={EAST}")
        upgrade, before = "twinshore machine upgrade cluster --release release --ssh client=nowhere", versions()
        bed.run(f"{upgrade} --dry-run")
        assert versions() == before
        bed.run(upgrade)
        site, client = versions()
        assert site == client != before[0]
