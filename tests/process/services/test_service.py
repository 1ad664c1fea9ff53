# SPDX-License-Identifier: Apache-2.0
"""A service runs where the hold is: it leaves a machine that fails, and stays through whatever the storage does."""
import contextlib
import json
import shutil
import signal
import socket
import ssl
from concurrent.futures import ThreadPoolExecutor

import pytest

from alerting import alerts_for
from cluster import wait_for
from marks import needs_root
from service_bed import ADDRESS, ADDRESS6, OPTIONS, RUNNER, SOCKET, UNIT, Bed, address_of

pytestmark = needs_root("/usr/bin/systemd-nspawn")
QUICK = ("--after", "5s")


def await_problem(bed, cause):
    problem = wait_for(f"status reports {cause}", 90, lambda: bed.problems().get(cause))
    primary = bed.group()["primary"]
    if problem["severity"] != "notice" and shutil.which("promtool"):
        assert alerts_for(cause, primary, bed.page(primary, "/metrics"))
    return problem


def refused(result, cause):
    status, document = result
    assert status != 0 and cause in document["error"]["message"], document
    return document["error"]


def test_it_leaves_a_machine_that_loses_power_and_that_one_stands_by_again():
    with Bed() as bed:
        bed.add("east", "west", options=(*QUICK, "--address", ADDRESS6))
        assert bed.await_settled(2) == bed.responder(ADDRESS6) == "east"
        bed["east"].power_off()
        assert bed.await_service() == "west"
        wait_for("the neighbors have learned the IPv6 address", 10, lambda: bed.responder(ADDRESS6) == "west")
        await_problem(bed, "service-no-standby")
        assert any(e["kind"] == "service" and (e["from"], e["to"]) == ("east", "west")
                   for e in bed.ok("events", "--on", "west")["events"])
        bed["east"].boot()
        assert bed.await_settled(2) == "west" and "service-no-standby" not in bed.problems()
        assert bed.ok("status")["groups"][0]["services"][0]["machine"] == "west"
        assert 'twinshore_service_running{group="pg",service="db",machine="west"} 1' in bed.page("west", "/metrics")
        assert {"check": "service", "result": "ok", "detail": "db is running on west; machines that stand by: 1"} \
            in bed.ctl("assess", "pg")[1]["groups"][0]["checks"]
        wait_for("the secondary's page says where it runs", 60,
                 lambda: '"running on west"' in bed.page("east", "/cluster.json"))
        bed.check_safety()


def test_the_storage_only_pauses_it_and_commands_move_and_stop_it():
    with Bed() as bed:
        bed.add("witness", "west")
        assert bed.await_settled(2) == "witness"
        bed.ok("switchover", "pg", "--to", "west")
        bed["west"].stop_server(signal.SIGKILL)
        bed.await_service()
        bed["east"].stop_server()
        wait_for("the address lapses while no site serves", 60, lambda: not bed["witness"].has_address())
        assert bed["west"].ok("service", "list")["services"][0]["state"] == "unknown"
        for site in "east", "west":
            bed[site].start_server()
        bed.await_service()
        bed["witness"].signal_unit(RUNNER, signal.SIGKILL)
        wait_for("the runner has adopted it", 60, lambda: "resuming" in bed["witness"].journal())
        assert bed.await_settled(2) == "witness" and len(bed.starts()) == 1

        refused(bed.ctl("service", "move", "pg/db", "--to", "east"), "east is not one of its machines")
        assert bed["witness"].ok("service", "move", "pg/db", "--to", "west")["service"]["machine"] == "west"
        assert bed.ok("service", "stop", "pg/db")["service"]["state"] == "stopped"
        assert not bed["west"].is_active() and not bed["west"].has_address()
        assert bed.ok("holder", "list")["objects"] == [] and "service-stopped" in bed.problems()
        assert bed["west"].run("systemctl", "start", UNIT).returncode != 0, "it cannot start without its volume"
        for what, name, new in ("volume", "pg/db", "other"), ("group", "pg", "other"):
            refused(bed.ctl(what, "rename", name, new), "service pg/db depends on its name")
        owner = bed.ok("service", "start", "pg/db")["service"]["machine"]
        other, = {"west", "witness"} - {owner}
        refused(bed.ctl("service", "remove", "pg/db", "--machine", owner), f"it runs on {owner}")
        bed[owner].ok("service", "remove", "pg/db")
        assert bed.await_settled(1) == other
        assert bed[other].ok("service", "remove", "pg/db")["service"] is None
        assert bed.ok("service", "list")["services"] == [] == bed.ok("holder", "list")["objects"]
        assert bed[other].sh("find /etc/twinshore/services /etc/systemd/system -name '*pg:db*' -o -name "
                             "twinshore-service.conf") == ""
        bed.ok("volume", "rename", "pg/db", "other")
        bed.check_safety()


def test_the_address_stays_unique_when_the_hold_is_revoked_by_hand():
    with Bed() as bed:
        bed.add("witness", "west")
        assert bed.await_settled(2) == "witness"
        bed["witness"].cut()
        bed.ok("holder", "release", "pg/db")
        assert bed.await_service() == "west"
        assert bed["witness"].is_active(), "it cannot know yet"
        bed["witness"].cut(False)
        assert bed.await_settled(2) == "west" and bed.service()["failures"] == 0
        bed.check_safety()


@pytest.mark.full
@pytest.mark.skipif(not shutil.which("nft"), reason="needs nft")
def test_a_command_outlasts_the_loss_of_the_primary_that_it_has_found():
    """A command finds the primary with one connection, and sends its request over a second one."""
    with Bed() as bed:
        bed.add("witness")
        assert bed.await_settled(1) == "witness"
        machine = bed["witness"]
        for verb, state in ("stop", "stopped"), ("start", "running"):
            primary = bed.group()["primary"]
            machine.block(None)
            machine.sh(f"nft add rule inet t c ip daddr {address_of(primary)} tcp dport 7782 tcp flags == syn "
                       "numgen inc mod 1000 != 0 counter reject with tcp reset")
            with ThreadPoolExecutor() as pool:
                command = pool.submit(machine.ok, "service", verb, "pg/db", "--timeout", "2m")
                wait_for("it is refused", 60, lambda: "packets 0 " not in machine.sh("nft list chain inet t c"))
                bed.await_copies()
                bed.ok("switchover", "pg", "--to", "west" if primary == "east" else "east")
                assert command.result()["service"]["state"] == state
        bed.check_safety()


@pytest.mark.full
@pytest.mark.skipif(not shutil.which("strace"), reason="needs strace")
def test_a_machine_whose_handshakes_take_seconds_finds_the_primary():
    with Bed() as bed:
        bed.add("witness")
        assert bed.await_settled(1) == "witness"
        bed["witness"].sh("strace -f -o /dev/null -e trace=getsockopt -e inject=getsockopt:delay_exit=3s "
                          f"{bed['witness'].twinshore} service stop pg/db --timeout 1m")
        assert bed.service()["state"] == "stopped"


@pytest.mark.full
@pytest.mark.skipif(not shutil.which("nft"), reason="needs nft")
def test_it_leaves_a_machine_that_reaches_only_one_of_the_ports():
    with Bed() as bed:
        bed.add("witness", options=QUICK)
        bed["west"].block(10809)
        refused(bed["west"].ctl("service", "add", "pg/db", *OPTIONS, *QUICK), "cannot reach the NBD port")
        bed["west"].block(None)
        bed.add("west", options=QUICK)
        assert bed.await_settled(2) == "witness"
        bed["witness"].block(7782)
        assert bed.await_service(["west"]) == "west"
        wait_for("the fenced machine has stopped it", 60, lambda: not bed["witness"].is_active())
        bed["witness"].block(None)
        assert bed.await_settled(2) == "west"
        bed["west"].block(10809)
        assert bed.await_service(["witness"]) == "witness"
        bed.check_safety()


@pytest.mark.full
def test_a_runner_finds_a_site_that_was_down_when_it_last_asked():
    with Bed() as bed:
        bed.add("witness", options=("--site", "10.78.0.1"))
        bed["west"].stop_server()
        bed["east"].stop_server()
        wait_for("the address lapses while no site serves", 60, lambda: not bed["witness"].has_address())
        bed["east"].start_server()
        bed.await_service()
        bed["west"].start_server()
        bed.await_copies()
        bed["east"].power_off()
        wait_for("it reports to the new primary", 90,
                 lambda: bed.service().get("state") == "running" and bed.group()["primary"] == "west")
        assert bed.await_service() == "witness" and len(bed.starts()) == 1


@pytest.mark.full
def test_a_namesake_does_not_hide_the_owner_and_a_removed_machine_says_so():
    with Bed() as bed:
        bed.add("witness", "west")
        bed["east"].write("/etc/twinshore/services/pg:db.json",
                          bed["witness"].path("/etc/twinshore/services/pg:db.json").read_text())
        bed["east"].sh(f"systemctl start {RUNNER}")
        wait_for("the clone reports", 60, lambda: "standing by as witness" in bed["east"].journal())
        bed.ok("service", "remove", "pg/db", "--machine", "west")
        wait_for("west knows that it is out", 60, lambda: "west is not one of its machines" in bed["west"].journal())
        assert "silent" not in {bed.service()["state"] for _ in range(30)}
        bed.check_safety()


@pytest.mark.full
def test_a_machine_with_a_revoked_certificate_stops_it():
    with Bed() as bed:
        ca = bed.work / "cluster/ca"
        bed.add("witness", options=QUICK)
        bed.ok("pki", "admin", ca, "guest", "--role", "viewer")
        refused(bed.ctl("--admin-ca", ca / "ca.pem", "--admin-cert", ca / "guest.pem", "--admin-key", ca / "guest.key",
                        "service", "stop", "pg/db"), "it requires the role operator")
        bed.ok("pki", "revoke", ca, "client", "--offline")
        bed.ok("pki", "publish", ca)
        wait_for("it has stopped", 90, lambda: not bed["witness"].is_active())
        assert "no longer admitted" in bed["witness"].journal()


@pytest.mark.full
def test_a_takeover_at_a_later_primary_does_not_begin_as_silent():
    with Bed() as bed:
        bed.add("witness", "east", "west", options=QUICK)
        bed.ok("switchover", "pg", "--to", "west")
        assert bed.await_settled(3) == "witness"
        seen = len(bed.records())
        wait_for("west has served for longer than an attachment may be silent", 180,
                 lambda: len(bed.records()) > seen + 100)
        bed["witness"].cut()
        bed.await_service(["east", "west"])
        assert bed.service()["last_failure"] is None


@pytest.mark.full
def test_a_handover_needs_no_free_session():
    with Bed() as bed, contextlib.ExitStack() as sessions:
        bed.add("witness", "west", options=QUICK)
        assert bed.await_settled(2) == "witness"
        certs = bed["west"].path("/etc/twinshore/client")
        context = ssl.create_default_context(cafile=certs / "ca-cert.pem")
        context.load_cert_chain(certs / "client-cert.pem", certs / "client-key.pem")
        context.check_hostname = False

        def fill():
            for _ in range(65):
                session = sessions.enter_context(context.wrap_socket(socket.create_connection(("10.78.0.1", 7782), 60)))
                session.sendall(b"\4\0\0\0\x08\1\x10\1")  # a Hello of version 1
                answer = session.recv(4096)
            assert b"too many connections" in answer

        bed.in_network_of(bed.switch, fill)
        assert bed.ok("service", "move", "pg/db", "--to", "west", "--timeout", "45s")["service"]["machine"] == "west"
        bed.check_safety()


def test_a_failing_unit_goes_to_another_machine_and_is_reported():
    with Bed() as bed:
        bed.add("east", "west")
        assert bed.await_settled(2) == "east"
        bed["east"].signal_unit(UNIT, signal.SIGKILL)
        assert bed.await_service(["west"]) == "west"
        assert bed.service()["last_failure"]["reason"] == f"{UNIT} has failed"
        for name in "east", "west":
            bed[name].write(f"/etc/refuse-{UNIT}", "")
        bed["west"].signal_unit(UNIT, signal.SIGKILL)
        await_problem(bed, "service-failing")
        await_problem(bed, "service-down")
        refused(bed.ctl("service", "start", "pg/db"), f"cannot start {UNIT}")
        for name in "east", "west":
            bed[name].sh(f"rm /etc/refuse-{UNIT}")
        wait_for("it starts after the repair", 120, lambda: bed.ctl("service", "start", "pg/db")[0] == 0)
        bed.await_settled(2)
        assert not {"service-failing", "service-down"} & set(bed.problems())
        bed.check_safety()


def test_add_refuses_what_would_fail_later_and_changes_nothing():
    with Bed() as bed:
        m = bed["west"]
        m.write_unit("wrapper.service", "Type=oneshot", "RemainAfterExit=yes", "ExecStart=/bin/true")
        m.write_unit("once.service", "Type=oneshot", "ExecStart=/bin/date")
        m.write_unit("enabled.service", "ExecStart=/bin/date", "[Install]", "WantedBy=multi-user.target")
        m.write_unit("broken.service", "ExecStartPre=/bin/false", "ExecStart=/bin/date")
        m.write_unit("twinshore-guest@.service", "ExecStart=sleep infinity")
        for name, part in (("uefi", "<os firmware='efi'><nvram>/var/vars.fd</nvram></os>"),
                           ("tpm", "<devices><tpm><backend type='emulator'/></tpm></devices>"),
                           ("pci", "<devices><hostdev mode='subsystem' type='pci'/></devices>")):
            m.write(f"/etc/libvirt/qemu/{name}.xml", f"<domain><uuid>7</uuid>{part}</domain>")
        m.sh("systemctl enable enabled.service")
        for volume in "listed", "attached", "held":
            bed.ok("volume", "create", f"pg/{volume}", "--size", "8MiB")
        bed.ok("holder", "set", "pg/held", "somebody")
        m.write("/etc/fstab", "/dev/twinshore/pg/listed /srv/x ext4 _netdev 0 2\n")
        m.write("/etc/twinshore/attach/pg:attached.conf", "VOLUME=pg/attached\nOPTIONS=--device auto\n")
        listing = "find /etc/twinshore /etc/systemd/system -type f | sort"
        before = m.sh(listing)
        for cause, name, *options in (
                ("cannot be loaded", "pg/db", "--start", "typo"), ("is enabled", "pg/db", "--start", "enabled"),
                ("only wraps others", "pg/db", "--start", "wrapper"), ("stay active", "pg/db", "--start", "once"),
                ("invalid unit", "pg/db", "--start=--root=/"), ("named twice", "pg/db", "--start=once", "--start=once"),
                ("/etc/fstab mounts", "pg/listed"), ("attaches pg/attached at boot", "pg/attached"),
                ("outside every network", "pg/db", "--address", "192.0.2.1/24"),
                ("already has the address", "pg/db", "--address", "10.78.0.2"),
                ("broadcast address", "pg/db", "--address", "10.78.0.255/24"),
                ("invalid address", "pg/db", "--address", "10.78.0.50/33"),
                ("another machine on eth1 has", "pg/db", "--address", "10.79.0.1"),
                ("another machine on eth1 has", "pg/db", "--address", "fd79::1"),
                ("UEFI variables of uefi are in /var/vars.fd", "pg/db", "--start", "twinshore-guest@uefi"),
                ("TPM state of tpm is in /var/lib/libvirt/swtpm/7", "pg/db", "--start", "twinshore-guest@tpm"),
                *((cause, "pg/db", "--live", "--start", f"twinshore-guest@{guest}") for guest, cause in (
                    ("uefi", "its UEFI variables are in the file"), ("tpm", "its TPM state needs a filesystem"),
                    ("pci", "a device of the host"), ("typo", "libvirt has no guest typo"))),
                ("no other unit", "pg/db", "--live", "--start", "once"), ("invalid --live", "pg/db", "--live=east"),
                ("a --socket for each volume", "pg/db", "--live", "--volume", "pg/listed:/srv/x"),
                ("combined with --address", "pg/db", "--live", "--address", ADDRESS),
                ("more sockets than volumes", "pg/db", "--socket", "/run/x"),
                ("named twice", "pg/db", "--volume", "pg/listed", "--socket", SOCKET),
                ("invalid --check", "pg/db", "--check", "a\nb"), ("requires --check", "pg/db", "--check-timeout", "3s"),
                ("invalid --check", "pg/db", "--check", "echo 'a"),
                ("pg_isredy is missing", "pg/db", "--check", "pg_isredy -q"),
                ("not executable", "pg/db", "--check", "/etc/passwd"),
                ("invalid --start-timeout", "pg/db", "--start-timeout", "0s"),
                ("invalid --health-listen", "pg/db", "--health-listen", "8008"),
                ("not configured", "pg/db", "--health-listen", "10.79.0.1:8008"),
                ("already in use", "pg/db", "--health-listen", "0.0.0.0:7782"),
                ("no such group", "pg/db", "--socket-group", "typo"), ("requires --address", "pg/db", "--address-last"),
                ("invalid --after", "pg/db", "--after", "4s"),
                ("same group", "pg/db", "--volume", "other/wal:/srv/wal"), ("no site typo", "pg/db", "--near", "typo"),
                ("cannot be combined", "pg/db", "--mount", "/srv/db"), ("has no volume typo", "pg/typo"),
                ("no group named typo", "typo/db"), ("is held by somebody", "pg/held"),
                ("cannot start broken.service", "pg/db", "--start", "broken")):
            refused(m.ctl("service", "add", name, "--socket", SOCKET, *options), cause)
        error = refused(m.ctl("service", "add", "pg/db", *OPTIONS, "--site", "10.79.0.3"), "10.79.0.3:7782")
        assert "--admin" in error["hint"]
        bed.ok("group", "set", "pg", "--allow", "client:ro")
        refused(m.ctl("service", "add", "pg/db", *OPTIONS), "the certificate 'client' may not write to group pg")
        assert m.sh(listing) == before and bed.ok("service", "list")["services"] == []
        bed.ok("group", "set", "pg", "--allow", "off")
        bed.add("west", "west")
        refused(m.ctl("service", "add", "pg/db", "--socket", "/run/x"), "with other options: --socket")
        refused(m.ctl("service", "add", "pg/held", "--socket", "/run/x", "--address", ADDRESS), "belongs to service")
        refused(bed["east"].ctl("service", "add", "pg/db", *OPTIONS, "--machine", "west"), "already named west")
        assert len(bed.starts()) <= 1
        definition = m.path("/etc/twinshore/services/pg:db.json")
        definition.write_text(json.dumps({**json.loads(definition.read_text()), "addresses": ADDRESS}))
        assert "Correct the file" in refused(m.ctl("service", "run", "pg/db"), "addresses must be a list")["hint"]


def test_add_can_be_repeated_after_the_cluster_has_gained_a_site():
    with Bed() as bed:
        bed.add("east")
        m = bed["east"]
        m.sh(r"sed -i '/^nbd_sites/s/]/, 10.78.0.9]/' /etc/twinshore/client.yaml; grep 0.9] /etc/twinshore/*.yaml")
        for options in OPTIONS, ("--socket", SOCKET):
            assert m.ok("service", "add", "pg/db", *options)["changed"] is False
        assert UNIT in m.path("/etc/twinshore/services/pg:db.json").read_text()
        refused(m.ctl("service", "add", "pg/db", *OPTIONS, "--after", "20s"), "other options: --after")


@pytest.mark.full
def test_add_and_doctor_name_a_guest_disk_that_cannot_wait_for_space():
    def define(*disks):
        m.write("/etc/libvirt/qemu/wiki.xml", "<domain><uuid>7</uuid><devices>" + "".join(
            f"<disk device='{device}'><target dev='{name}' bus='{bus}'/></disk>" for device, name, bus in disks)
            + "</devices></domain>")

    def warnings():
        return str([check for check in m.ctl("doctor")[1]["checks"] if check["result"] == "warning"])
    with Bed() as bed:
        m, cdrom = bed["east"], ("cdrom", "sda", "sata")
        m.write_unit("twinshore-guest@.service", "ExecStart=sleep infinity")
        define(cdrom, ("disk", "sdb", "sata"))
        done = m.run(m.twinshore, "service", "add", "pg/db", "--socket", SOCKET, "--start", "twinshore-guest@wiki")
        assert done.returncode == 0, done.stderr
        for text in done.stderr, warnings():
            assert "SATA disk sdb of wiki" in text and "virtio" in text and "group set pg --on-full enospc" in text
        define(("disk", "hda", "ide"))
        assert "IDE disk hda of wiki" in warnings()
        define(cdrom, ("disk", "vda", "virtio"))
        assert "wiki" not in warnings()


def test_doctor_covers_the_attachments_and_services_of_a_client():
    with Bed() as bed:
        bed.add("east")
        bed.await_service()
        m = bed["east"]

        def findings():
            return {(c["check"], c["result"]) for c in m.ctl("doctor")[1]["checks"]}
        assert findings() == {("attachment", "ok"), ("service", "ok")}
        m.sh(f"systemctl stop {RUNNER}")
        assert findings() == {("service", "error")}


def test_a_clients_certificate_acts_only_on_the_services_of_its_groups():
    with Bed() as bed:
        bed.add("witness", "west")
        bed.await_settled(2)
        bed.ok("snapshot", "create", "pg@good")
        m, certs = bed["east"], "/etc/twinshore/client"
        as_client = ("--admin", "10.78.0.1:7782", "--admin-ca", f"{certs}/ca-cert.pem",
                     "--admin-cert", f"{certs}/client-cert.pem", "--admin-key", f"{certs}/client-key.pem")
        for command in ("status", "events", "group delete pg --force", "rollback pg@good --force",
                        "snapshot delete pg@good", "holder release pg/db", "label set pg a=b",
                        "switchover pg --to west"):
            refused(m.ctl(*as_client, *command.split()), "the certificate has no admin role")
        bed.ok("deny", "add", "pg", "10.78.0.1")
        refused(m.ctl(*as_client, "service", "stop", "pg/db"), "deny list")
        assert UNIT not in json.dumps([bed.ok("label", "list"), bed.group()]), "the cluster knows no programs"
        bed.ok("deny", "add", "pg", "10.78.0.3")
        assert bed.await_service(["west"]) == "west"
        wait_for("the denied machine has stopped it", 60, lambda: not bed["witness"].is_active())
        bed.check_safety()


def test_it_follows_its_volume_through_rollbacks_and_an_undelete():
    with Bed() as bed:
        bed.add("east", "west")
        bed.await_settled(2)
        bed.ok("snapshot", "create", "pg@good")
        for name in "pg@good", "pg/db@good":
            starts = len(bed.starts())
            bed.ok("rollback", name, "--force")
            wait_for("it has started again", 120, lambda starts=starts: len(bed.starts()) > starts)
            bed.await_settled(2)
        bed.ok("service", "stop", "pg/db")
        bed.ok("volume", "delete", "pg/db")
        refused(bed.ctl("service", "start", "pg/db"), "volume db does not exist")
        bed.ok("volume", "undelete", "pg/db")
        bed.await_settled(2)
        bed.ok("group", "delete", "pg", "--force")
        wait_for("it has stopped", 120,
                 lambda: not any(m.is_active() or m.has_address() for m in bed.machines.values()))
        bed.ok("group", "undelete", "pg")
        bed.await_settled(2)
        bed.check_safety(discards=2)


@pytest.mark.full
def test_a_distant_machine_takes_over_only_with_its_site():
    with Bed(distant=True) as bed:
        bed.add("witness", "south", options=QUICK)
        assert [m["state"] for m in bed.service()["machines"]] == ["running", "distant"]
        bed["witness"].power_off()
        await_problem(bed, "service-down")
        assert not bed["south"].is_active()
        bed["witness"].boot()
        bed.await_service(["witness"])
        bed.await_copies()
        bed.ok("switchover", "pg", "--to", "south")
        starts = len(bed.starts())
        assert bed.await_settled(2) == "witness" and len(bed.starts()) == starts
        bed.ok("switchover", "pg", "--to", "east")
        bed.await_copies()
        for name in "east", "west", "witness":
            bed[name].power_off()
        wait_for("south has lost east, and is promoted", 120, lambda: bed.ctl(
            "failover", "pg", "--to", "south", "--on", "south", "--without-quorum", "--accept-loss", "unknown",
            "--fenced", "east", "--fenced", "west")[0] == 0)
        assert bed.await_service() == "south"
        for name in "east", "west", "witness":
            bed[name].boot()
        assert bed.await_settled(2) == "south"
        bed.check_safety(discards=1)
