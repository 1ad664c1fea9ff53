#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Guests that move live and fail over, with Debian's own systemd, sshd, libvirt and QEMU.

usage: live_guest_test.py TEST_BUILD [--suite trixie] [--only SCENE] [--verbose]

The hosts are containers with the package of machine_short_test.py, and are also the sites. The guest is numbers.s,
under TCG. It is judged by its disk and its serial port alone: a second or stale copy would report a number twice.
A wrapper of virsh holds a move at a step. TS_CASES=STEP:FAULT,... selects cases of the scene `faults`.

`--only bed` sets up the tutorial's guest, prints how to log in, and waits for Ctrl-C.
"""
import contextlib
import json
import os
import re
import shlex
import shutil
import signal
import statistics
import struct
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from machines import SERVERS, argument_parser, inside, play_isolated, server_system
from cluster import wait_for
from machine import cached, outcome, sh
from machine_short_test import Package
from machine_test import Containers
from manual import commands, follow, read
from scenes import expect
from trixie import INSTALL

PAGE, HOSTS, ADDRESSES = "docs/start/ha-guest.md", ("east", "west"), {"desk": "10.0.9.9", **SERVERS}
DISK, NVRAM = re.findall(r"```xml\n(.*?)```", read(PAGE), re.S)
MOVE, SECONDS = "twinshore service move vms/wiki --to", 240
RUNNER = "twinshore-service@vms:wiki"
# The ballast makes a migration at 1 MiB/s last for a minute.
DOMAIN = f"""<domain type='qemu' xmlns:qemu='http://libvirt.org/schemas/domain/qemu/1.0'><name>wiki</name>
<uuid>00000000-0000-4000-8000-000000000001</uuid><memory unit='MiB'>96</memory>
<os><type arch='x86_64' machine='pc'>hvm</type></os><devices><emulator>EMULATOR</emulator>{DISK}
<serial type='file'><source path='/var/log/numbers' append='on'/></serial>
<controller type='usb' model='none'/><memballoon model='none'/></devices><qemu:commandline><qemu:arg value='-device'/>
<qemu:arg value='loader,file=/ballast,addr=0x1000000,force-raw=on'/></qemu:commandline></domain>"""
UEFI_DOMAIN = f"""<domain type='qemu'><name>wiki</name><uuid>00000000-0000-4000-8000-000000000002</uuid>
<memory unit='MiB'>128</memory><os><type arch='x86_64' machine='q35'>hvm</type>{NVRAM}</os><features><acpi/></features>
<devices>{DISK}<controller type='usb' model='none'/><memballoon model='none'/></devices></domain>"""
FILES = {
    "etc/libvirt/qemu.conf": 'security_driver = "none"\ncgroup_controllers = []\nnamespaces = []\n'
                             'stdio_handler = "file"\nremember_owner = 0\n',
    "etc/libvirt/libvirtd.conf": 'host_uuid_source = "machine-id"\n',
    # A boot sector ignores the power button.
    "etc/systemd/system/twinshore-guest@.service.d/test.conf": "[Service]\nTimeoutStopSec=5\n",
    "usr/local/bin/virsh": """#!/bin/sh
gate() { if test -e /run/gate.$1; then touch /run/reached; while test -e /run/gate.$1; do sleep 0.1; done; fi; }
case " $* " in
*' domstate '*) gate invited ;;
*' migrate '*) gate receiving; test ! -e /run/gate.left || { /usr/bin/virsh "$@" && gate left; exit; } ;;
*' resume '*) gate committed ;;
esac
exec /usr/bin/virsh "$@"
""",
    # Drops the connection in place of the reply to REMOTE_PROC_DOMAIN_MIGRATE_FINISH3_PARAMS.
    "usr/local/bin/virt-ssh-helper": """#!/bin/sh
test -e /run/lose-reply || exec /usr/bin/virt-ssh-helper "$@"
/usr/bin/virt-ssh-helper "$@" | perl -e '$| = 1; while (read STDIN, $head, 16) {
    ($bytes, $procedure) = unpack "N x8 N", $head; read STDIN, $rest, $bytes - 16;
    if ($procedure == 306) { unlink "/run/lose-reply"; kill KILL => 0 } print $head, $rest }'
""",
    # What <reconnect> does since libvirt 9.2.
    "usr/local/bin/qemu-reconnect": """#!/bin/bash
exec /usr/bin/qemu-system-x86_64 "${@/\\"driver\\":\\"nbd\\"/\\"driver\\":\\"nbd\\",\\"reconnect-delay\\":60}"
"""}
SCENES = "tutorial", "failures", "uefi", "faults"
STEPS = "invited", "receiving", "sending", "left", "committed"
FAULTS = "source", "target", "source-runner", "target-runner", "primary", "source-link", "target-link"


def hypervisor_system(build, to, suite):
    def make(draft):
        inside(server_system(build, draft / "root", suite),
               f"apt-get -q update; {INSTALL} install libvirt-daemon-system qemu-system-x86 qemu-utils netcat-openbsd "
               "ovmf nftables; apt-get clean")
    sh(["cp", "-a", str(cached(f"hypervisor-{suite}", make) / "root"), str(to)])
    return to


def other(host):
    return HOSTS[1 - HOSTS.index(host)]


class Hosts(Containers):
    def shell(self, on):
        return lambda script: self.run(script, on=on, seconds=4 * SECONDS)

    def init_of(self, name):
        pid = self.running[name].pid
        return Path(f"/proc/{pid}/task/{pid}/children").read_text().split()[0]

    def service(self):
        status, output = self._ssh("desk", "twinshore --json --timeout 5s service list 2> /dev/null")
        return json.loads(output)["services"][0] if status == 0 and '"name"' in output else {}

    def primary(self):
        return json.loads(self.desk("twinshore --json group show vms 2> /dev/null"))["groups"][0]["primary"]

    def reports(self, host):
        """Pairs of a number and a count of boots. A migration can split one between the hosts."""
        data = (self.work / host / "var/log/numbers").read_bytes()
        return [struct.unpack("<II", pair) for pair in re.findall(rb"<<<<(.{8})>>>>", data, re.S)]

    def await_writes(self, *hosts):
        seen = {host: len(self.reports(host)) for host in hosts}
        return wait_for(f"the guest writes on one of {hosts}", SECONDS,
                        lambda: next((host for host in hosts if len(self.reports(host)) > seen[host] + 5), None))

    def await_settled(self):
        """Returns the only host that has a QEMU, once the other stands by."""
        def owner():
            service = self.service()
            having = [host for host in HOSTS if self._ssh(host, "pgrep -f '^[^ ]*qemu-system.*guest=wiki'")[0] == 0]
            return sorted(m["state"] for m in service.get("machines", ())) == ["running", "standby"] and \
                not service["target"] and having == [service["machine"]] and service["machine"]
        self.desk("twinshore wait vms --for primary --for in-sync --timeout 5m")
        host = wait_for("one copy runs, and the other host stands by", SECONDS, owner)
        wait_for("no marker is left", SECONDS,
                 lambda: all(self._ssh(name, "ls /run/twinshore-service/moving.*")[0] != 0 for name in HOSTS))
        return host

    def check(self):
        """Returns where the guest runs, and how often it has booted."""
        host = self.await_writes(self.await_settled())
        reports = sorted(report for name in HOSTS for report in self.reports(name))
        self.run("qemu-img convert -f raw nbd+unix:///vms/wiki?socket=/run/twinshore-vms/wiki.sock /copy", on=host)
        disk = (self.work / host / "copy").read_bytes()
        last, boots = reports[-1]
        sectors = [struct.unpack_from("<II", disk, 512 * (number + 1)) for number in range(1, last + 1)]
        expect("no sector is missing", [number for number, _ in sectors] == list(range(1, last + 1)))
        expect("no number was written twice", len(dict(reports)) == len(reports))
        expect("each sector is from the copy that reported it", set(reports) <= set(sectors))
        expect("no copy wrote after a later one", [n for _, n in sectors] == sorted(n for _, n in sectors))
        return host, boots

    def measure_pause(self, to):
        """The longest time without output from the guest during a move, in seconds."""
        def size():
            return sum((self.work / host / "var/log/numbers").stat().st_size for host in HOSTS)
        times, seen = [time.monotonic()], size()
        with ThreadPoolExecutor() as pool:
            moving = pool.submit(self.desk, f"{MOVE} {to}")
            while not moving.done():
                time.sleep(0.005)
                if seen != (seen := size()):
                    times.append(time.monotonic())
            moving.result()
        times.append(time.monotonic())
        return round(max(after - before for before, after in zip(times, times[1:])), 2)

    def throttle(self, host, on=True):
        self.run(f"virsh migrate-setspeed wiki {1 if on else 10000}", on=host)

    def await_sending(self):
        wait_for("the memory is on its way", SECONDS, lambda: self.service().get("sent_percent"))

    def refused(self, command, cause, on="desk"):
        said = self.run(f"if {command}; then exit 1; fi", on=on)
        expect(f"`{command}` fails with '{cause}'", cause in said, said)
        return said


class Scenes(Package):
    blank_system = staticmethod(hypervisor_system)

    def __init__(self, args, work):
        super().__init__(args, work)
        self.suite = args.suite
        self.make_release(self.system / "release", self.version)
        for name, text in FILES.items():
            (self.system / name).parent.mkdir(parents=True, exist_ok=True)
            (self.system / name).write_text(text)
        (self.system / "ballast").write_bytes(os.urandom(64 << 20))
        sh(["as", "--32", "-o", f"{work}/guest.o", str(Path(__file__).with_name("numbers.s"))])
        sh(["ld", "-m", "elf_i386", "-Ttext=0x7c00", "-e", "0x7c00", "--oformat=binary", "-o",
            f"{self.system}/root/wiki.img", f"{work}/guest.o"])
        inside(self.system, "dpkg --install /release/apt/*.deb; rm -r /release; chmod +x /usr/local/bin/*; "
                            "truncate -s 1M /root/wiki.img; install -o libvirt-qemu /dev/null /var/log/numbers")

    @contextlib.contextmanager
    def hosts(self, domain=DOMAIN, emulator="/usr/bin/qemu-system-x86_64", add=True):
        with Hosts(self.system, self.work / "machines", ADDRESSES, self.verbose) as m:
            for host in HOSTS:
                shutil.copy(m.work / "key", m.work / host / "root/.ssh/id_ed25519")
                shutil.copy(m.work / "known_hosts", m.work / host / "root/.ssh")
                (m.work / host / "root/wiki.xml").write_text(domain.replace("EMULATOR", emulator))
            m.start(*ADDRESSES)
            m.desk("twinshore machine create cluster --site east={east} --site west={west} --witness {witness} "
                   "--store-size 256MiB".format(**SERVERS),
                   commands(read(PAGE, "Prepare the hosts")).replace("20GiB", "64MiB"))
            follow(read(PAGE, "Copy the image"), m.shell("east"))
            for host in HOSTS if add else ():
                said = follow(read(PAGE, "Add the service"), m.shell(host))
                expect("it warns of nothing", "warning" not in said, said)
            try:
                yield m
            except Exception:
                for host in HOSTS:
                    print(f"--- {host}\n", m._ssh(host, "journalctl -n 60 -u 'twinshore-[sg]*' -u libvirtd")[1])
                raise

    def bed(self):
        with self.hosts() as m:
            m.check()
            for name in ADDRESSES:
                login = shlex.join(map(str, m.ssh_command(name, "")[3:-1]))
                print(f"{name}: nsenter --net --target {os.getpid()} {login}")
            print("The guest's serial port is /var/log/numbers. For `machine reboot`, send SIGUSR1 to", os.getpid(),
                  flush=True)
            signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
            while signal.sigwaitinfo([signal.SIGUSR1]):  # sigwait would not end at Ctrl-C
                print(m.desk_with_reboots("twinshore machine reboot cluster"), m.check(), flush=True)

    def tutorial(self):
        with self.hosts() as m:
            expect("the guest boots once", m.check() == ("east", 1))
            follow(read(PAGE, "Move it"), m.shell("desk"))
            expect("it has moved without a boot", m.check() == ("west", 1))
            pauses = [m.measure_pause(to) for to in ("east", "west") * 2 + ("east",)]
            print(f"ok pauses: median {statistics.median(pauses)} s, of {pauses}", flush=True)
            expect("it has moved there and back", m.check() == ("east", 1))
            before = m.boots()
            said = m.desk_with_reboots(commands(read(PAGE, "Reboot the hosts")))
            expect("the hosts have rebooted", all(m.boots()[host] != before[host] for host in HOSTS), said)
            expect("the guest has not", m.check() == ("east", 1) and "all machines have rebooted" in said, said)
            m.power_off("east")
            m.await_writes("west")
            m.start("east")
            expect("it has booted on the other host", m.check() == ("west", 2))
            m.desk(f"{MOVE} east --cold")
            expect("a cold move boots it", m.check() == ("east", 3))

    def locality(self):
        """A site that has been slow gets no role for five minutes.

        It needs Debian 13. In the sandbox of an earlier systemd, the daemon sees the kernel's boot ID instead of its
        container's, and so takes the clients of its own host for remote ones.
        """
        with self.hosts() as m:
            m.check()
            m.desk(f"{MOVE} west", "twinshore --on west wait vms --for primary --timeout 12m")
            expect("the primary has followed the guest", m.primary() == "west" and m.check() == ("west", 1))

    def failures(self):
        """Of the migration itself. Each leaves the guest running where it is."""
        with self.hosts() as m:
            def stays(cause, command=f"{MOVE} west"):
                said = m.refused(command, cause)
                expect(f"it stays after '{cause}'", m.check() == ("east", 1))
                return said
            m.check()
            m.run("touch /run/lose-reply", on="west")
            stays("the live move to west failed")
            m.run("test ! -e /run/lose-reply", on="west")
            m.run("systemctl stop libvirtd.service 'libvirtd*.socket'", on="west")
            said = m.refused(f"{MOVE} west", "failed to connect to the hypervisor")
            expect("it does not call the guest undefined", "has no guest" not in said, said)
            m.run("systemctl start libvirtd", on="west")
            expect("it stays without libvirtd at the target", m.check() == ("east", 1))
            m.run("mv .ssh/id_ed25519 key", on="east")
            stays("Permission denied")
            said = m.run("twinshore service add vms/wiki --socket /run/twinshore-vms/wiki.sock", on="east")
            expect("`add` tests the login", "warning: cannot reach libvirt at qemu+ssh://west/system" in said, said)
            before = m.boots()
            said = m.desk_with_reboots("twinshore machine reboot cluster east")
            expect("a failed move stops a reboot", "Permission denied" in said and m.boots() == before, said)
            m.desk("twinshore machine reboot cluster --cancel")
            m.run("mv key .ssh/id_ed25519; virsh suspend wiki", on="east")
            m.refused(f"{MOVE} west", "the guest is paused (user)")
            m.run("test $(virsh domstate wiki) = paused; virsh resume wiki", on="east")
            m.throttle("east")
            said = stays("did not finish within --timeout", f"{MOVE} west --timeout 8s --progress")
            expect("it shows its progress", "% of the guest's memory is at west" in said, said)
            with ThreadPoolExecutor() as pool:
                moving = pool.submit(subprocess.run, m.ssh_command("desk", f"echo $$ > pid; exec {MOVE} west"),
                                     capture_output=True, text=True)
                m.await_sending()
                m.refused(f"{MOVE} west --cold", "it is moving live to west")
                m.refused("twinshore service maintenance vms/wiki", "it is moving live to west")
                m.desk("kill -INT $(cat pid)")
                expect("an interruption cancels it", "it was canceled" in moving.result().stderr, moving.result())
                expect("it stays", m.check() == ("east", 1))
                moving = pool.submit(subprocess.run, m.ssh_command("desk", f"{MOVE} west"), capture_output=True)
                m.await_sending()
                m.run("twinshore service stop vms/wiki", on="west")
                expect("a stop cancels it", moving.result().returncode != 0)
                expect("no hold is left", "+" not in m.desk("twinshore holder list vms"))
            m.desk("twinshore volume set vms/wiki --exclusive on", "twinshore service start vms/wiki")
            host, boots = m.check()
            expect("it has booted once more", boots == 2)
            m.refused(f"{MOVE} {other(host)}", "--exclusive on")
            m.run("twinshore service remove vms/wiki; virsh undefine wiki; sed /uuid/s/0001/0009/ wiki.xml > other.xml",
                  on=other(host))
            add = commands(read(PAGE, "Add the service"))
            m.refused(f"{{ {add.replace('wiki.xml', 'other.xml')} }}", "has another UUID", on=other(host))
            m.run("virsh undefine wiki", add.replace(" --live", ""), on=other(host))
            m.refused(f"{MOVE} {other(host)}", f"{other(host)} has it without --live")

    def uefi(self):
        with self.hosts(UEFI_DOMAIN, add=False) as m:
            create, copy, add = read(PAGE, "More disks and UEFI").split("```sh\n")[1:]
            m.desk(create.split("```")[0])
            m.run(copy.split("```")[0], on="east")
            for host in HOSTS:
                m.run("virsh define wiki.xml", add.split("```")[0], on=host)
            wait_for("the firmware boots the guest", SECONDS, lambda: m._ssh(
                "east", "qemu-img compare -U /usr/share/OVMF/OVMF_VARS_4M.fd "
                        "nbd+unix:///vms/wiki-uefi?socket=/run/twinshore-vms/wiki-uefi.sock")[0] == 1)
            for host in "west", "east":
                m.desk(f"{MOVE} {host}")
                expect("it has moved", m.await_settled() == host)
                m.run("virsh domstate wiki | grep running; pgrep -f '^[^ ]*qemu-system.* -incoming'", on=host)
                holders = re.findall(r"(\w+)\+", m.desk("twinshore holder list vms"))
                expect("the source has lost both holds", holders == [host, host], holders)
            m.desk("twinshore volume resize vms/wiki --size 128MiB", f"{MOVE} west")
            m.run(commands(read(PAGE, "Change the guest")).replace("40GiB", "128MiB"), on="west")

    @staticmethod
    def strike(m, step, fault, source):
        """Returns whether the guest's only usable copy is lost."""
        target = other(source)
        gated, victim = target if step in ("invited", "committed") else source, target if "target" in fault else source
        m.run(f"rm -f /run/reached; touch /run/gate.{step}", on=gated)
        m.throttle(source, step == "sending")
        with subprocess.Popen(m.ssh_command("desk", f"{MOVE} {target}"), stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True) as moving:
            if step == "sending":
                m.await_sending()
            else:
                wait_for(f"the move reaches '{step}'", SECONDS, lambda: m._ssh(gated, "test -e /run/reached")[0] == 0)
            if step == "left":
                wait_for("the source's unit tries to boot the guest", SECONDS, lambda: m._ssh(
                    source, "systemctl is-active twinshore-guest@wiki")[1].strip() == "inactive")
            # A host that is cut off can no longer be told to go on.
            release = f"rm /run/gate.{step}" + "; virsh migrate-setspeed wiki 10000 || :" * (step == "sending")
            if fault in ("source", "target"):
                m.power_off(victim)
            elif fault == "primary":
                m.run("systemctl kill --signal KILL twinshored", on=m.primary())
            elif fault.endswith("runner"):
                m.run(f"systemctl kill --kill-who=main --signal KILL {RUNNER}", on=victim)
            else:
                sh(["ip", "link", "set", f"vb-{victim}", "nomaster"])
            if fault not in ("source", "target") or gated != victim:
                sh(["nsenter", "--all", "--target", m.init_of(gated), "sh", "-c", release])
            loses_host = fault != "primary" and not fault.endswith("runner")
            if loses_host:
                wait_for("the survivor has the service", SECONDS, lambda: m.service().items() >= {
                    "machine": other(victim), "state": "running", "live": False}.items())
                m.await_writes(other(victim))
                if fault.endswith("link"):
                    sh(["ip", "link", "set", f"vb-{victim}", "master", "lan"])
                else:
                    m.start(victim)
            said = moving.communicate()[0]
        if m.verbose:
            print(said)
        return loses_host and (step != "committed" if victim == source else step in ("left", "committed"))

    def faults(self):
        cases = os.environ.get("TS_CASES", ",".join(f"{step}:{fault}" for fault in FAULTS for step in STEPS))
        with self.hosts(**{"emulator": "/usr/local/bin/qemu-reconnect"} if self.suite == "bookworm" else {}) as m:
            host, boots = m.check()
            for case in cases.split(","):
                boots += self.strike(m, *case.split(":"), host)
                host, counted = m.check()
                expect(f"after {case}, the guest has booted {boots} times", counted == boots, counted)
                print(f"ok {case}: boot {boots} runs on {host}", flush=True)


if __name__ == "__main__":
    parser = argument_parser(__doc__, (*SCENES, "locality", "bed"))
    parser.set_defaults(scenes=SCENES)
    sys.exit(outcome(lambda args: play_isolated(Scenes, args), parser.parse_args()))
