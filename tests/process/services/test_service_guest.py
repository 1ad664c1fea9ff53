# SPDX-License-Identifier: Apache-2.0
"""The tutorial of a highly available libvirt guest, without --live. tests/install/live_guest_test.py has the rest."""
import platform
import re
import shutil
import struct

import pytest

from cluster import ROOT, find_bin, wait_for
from manual import blocks, read, run_block
from marks import needs_root
from releases import PREVIOUS, release_build
from service_bed import HERE, RUNNER, Bed

pytestmark = needs_root("/usr/bin/systemd-nspawn")
PAGE = read("docs/start/ha-guest.md")
DISK = re.search(r"```xml\n(.*?)```", PAGE, re.S)[1]
(ADD,), (CHECK, _) = (blocks(read("docs/start/ha-guest.md", title)) for title in ("Add the service", "Move it"))
DOMAIN = f"""<domain type='qemu'><name>wiki</name><memory unit='MiB'>16</memory>
<os><type arch='x86_64' machine='pc'>hvm</type></os><devices>{DISK}
<serial type='file'><source path='/var/log/numbers' append='on'/></serial>
<controller type='usb' model='none'/><memballoon model='none'/></devices></domain>"""
QEMU_CONF = """security_driver = "none"
cgroup_controllers = []
namespaces = []
stdio_handler = "file"
remember_owner = 0
"""
GUEST, UNIT = "twinshore-guest@.service", "twinshore-guest@wiki.service"


def install_libvirt(m):
    m.write("/etc/passwd", "root:x:0:0::/root:/bin/sh\nlibvirt-qemu:x:64055:64055::/:/bin/false\n")
    m.write("/etc/group", "root:x:0:\nlibvirt-qemu:x:64055:\nkvm:x:64056:\n")
    m.write("/etc/hosts", f"127.0.0.1 localhost {m.name}\n")
    m.write("/etc/libvirt/qemu.conf", QEMU_CONF)
    m.write("/etc/libvirt/libvirtd.conf", 'auth_unix_rw = "none"\nauth_unix_ro = "none"\n')
    m.write("/root/wiki.xml", DOMAIN)
    m.write("/var/log/numbers", "")
    m.write_unit("libvirtd.service", "Type=notify", "ExecStart=libvirtd", "[Install]", "WantedBy=multi-user.target")
    shutil.copy(ROOT / "tools/deploy/systemd" / GUEST, m.path("/etc/systemd/system"))
    m.extend_unit(GUEST, "TimeoutStopSec=10")  # a boot sector ignores the power button
    m.sh("systemctl enable --now libvirtd")


def numbers(m):
    data = m.path("/var/log/numbers").read_bytes()
    return struct.unpack_from(f"<{len(data) // 4}I", data)


def await_writes(m):
    seen = len(numbers(m))
    wait_for(f"the guest writes on {m.name}", 180, lambda: len(numbers(m)) > seen + 20)


def reach_the_quota_for_a_moment(bed, m, on_full):
    def service():
        return bed.ok("service", "list")["services"][0]
    pid = m.sh("cat /run/libvirt/qemu/wiki.pid")
    bed.ok("group", "set", "vms", "--on-full", on_full, "--quota", "1MiB")
    if on_full == "enospc":
        wait_for("the pause is reported", 180, lambda: "is paused" in str(service()))
        assert service()["state"] != "running"
    else:
        wait_for("the write waits", 180, lambda: "quota" in m.sh(f"{bed.twinshore} attached"))
    bed.ok("group", "set", "vms", "--quota", "off")
    await_writes(m)
    wait_for("it is running", 180, lambda: service()["state"] == "running")
    assert m.sh("cat /run/libvirt/qemu/wiki.pid") == pid


@pytest.mark.full
@pytest.mark.skipif(not shutil.which("libvirtd") or platform.machine() != "x86_64", reason="needs libvirt on x86")
def test_a_guest_boots_on_the_other_host_with_its_writes():
    with Bed() as bed:
        east, west = bed["east"], bed["west"]
        prelude = f"cd /root; PATH=$(dirname {bed.twinshore}):$PATH\n"
        bed.ok("group", "create", "vms", "--primary", "east", "--sync", "west")
        bed.ok("volume", "create", "vms/wiki", "--size", "1GiB")
        east.sh(f"""{prelude} as --32 -o guest.o {HERE}/guest.s
            ld -m elf_i386 -Ttext=0x7c00 -e 0x7c00 --oformat=binary -o guest guest.o; truncate -s 4096 guest
            twinshore attach vms/wiki --socket /run/image; nbdcopy --flush guest nbd+unix:///?socket=/run/image
            twinshore detach vms/wiki""")
        for m in east, west:
            install_libvirt(m)
            m.sh(prelude + ADD.commands.removesuffix(" --live"))
        run_block(CHECK, lambda script: west.sh(prelude + script))
        await_writes(east)
        for on_full in "enospc", "stop":
            reach_the_quota_for_a_moment(bed, east, on_full)
        bed.ok("wait", "vms", "--for", "in-sync")
        east.power_off()
        await_writes(west)
        assert numbers(west)[0] > numbers(east)[-1]
        west.sh("pid=$(cat /run/libvirt/qemu/wiki.pid); test $(stat -c %U /proc/$pid) = libvirt-qemu; kill -KILL $pid")
        await_writes(west)
        east.boot()
        wait_for("it moves back", 180, lambda: bed.ctl("service", "move", "vms/wiki", "--to", "east")[0] == 0)
        await_writes(east)
        assert west.sh("virsh domstate wiki") == "shut off"
        bed.ok("service", "maintenance", "vms/wiki")
        pid = east.sh(f"systemctl stop {UNIT}; virsh -q start wiki >&2; cat /run/libvirt/qemu/wiki.pid")
        bed.ok("service", "maintenance", "vms/wiki", "--cancel")
        wait_for("the unit adopts the guest", 180, lambda: east.is_active("system-twinshore\\x2dguest.slice/" + UNIT))
        await_writes(east)
        assert east.sh("cat /run/libvirt/qemu/wiki.pid") == pid


@pytest.mark.full
@pytest.mark.skipif(not shutil.which("libvirtd") or platform.machine() != "x86_64", reason="needs libvirt on x86")
def test_a_guest_named_1_is_not_taken_for_an_id_and_moves_if_it_keeps_dying():
    def running(m):
        return sorted(m.sh("virsh list --name").split())

    with Bed() as bed:
        east, west = bed["east"], bed["west"]
        for m in east, west:
            install_libvirt(m)
            for name in "other", "1":
                m.write(f"/root/{name}.xml", DOMAIN.replace(DISK, "").replace(">wiki<", f">{name}<"))
            m.sh("virsh create --paused /root/other.xml; test $(virsh domid other) = 1; virsh define /root/1.xml")
            m.ok("service", "add", "pg/db", "--socket", "/run/db.sock", "--start", "twinshore-guest@1.service")
        assert running(east) == ["1", "other"]
        bed.ok("service", "stop", "pg/db")
        wait_for("only the guest ends", 60, lambda: running(east) == ["other"])
        bed.ok("service", "start", "pg/db")
        first, second = (east, west) if bed.service()["machine"] == "east" else (west, east)

        def kill_until_it_moves():
            first.sh("pid=$(cat /run/libvirt/qemu/1.pid) && sleep 2 && kill -KILL $pid || true")
            return running(second) == ["1", "other"]
        wait_for("it moves", 180, kill_until_it_moves)
        assert running(first) == ["other"]


@pytest.mark.full
@pytest.mark.skipif(not shutil.which("libvirtd") or platform.machine() != "x86_64", reason="needs libvirt on x86")
def test_no_live_move_begins_beside_a_site_or_runner_of_the_last_release():
    def await_refusal(ask, cause):
        wait_for(f"the refusal says '{cause}'", 120, lambda: cause in ask()[1].get("error", {}).get("message", ""))

    def restart_site(build):
        west.stop_server()
        west.start_server(build)
        bed.await_copies()

    old = release_build(PREVIOUS)
    add = "service", "add", "pg/db", "--socket", "/run/db.sock", "--start", "twinshore-guest@wiki.service", "--live"
    move = "service", "move", "pg/db", "--to", "west"
    with Bed(shared=[old]) as bed:
        east, west = bed["east"], bed["west"]
        for m in east, west:
            install_libvirt(m)
            m.write("/root/wiki.xml", DOMAIN.replace(DISK, ""))
            m.sh("virsh define /root/wiki.xml")
            m.ok(*add)
        pid = east.sh("cat /run/libvirt/qemu/wiki.pid")
        restart_site(old)
        await_refusal(lambda: bed.ctl(*move), "site west runs 0.9.0")
        await_refusal(lambda: west.ctl(*add), "too old for --live")
        restart_site(None)
        west.install_runner(find_bin(str(old), "twinshore"))
        west.sh(f"systemctl daemon-reload; systemctl restart {RUNNER}")
        await_refusal(lambda: bed.ctl(*move), "west has it without --live, or its runner is from 0.9.0")
        assert east.sh("cat /run/libvirt/qemu/wiki.pid") == pid
        assert bed.ok(*move, "--cold")["service"]["machine"] == "west"
