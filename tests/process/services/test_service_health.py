# SPDX-License-Identifier: Apache-2.0
"""A service leaves a sick machine for a fit one, and for no other reason."""
import os
import re
import signal
import time

import pytest

from cluster import ROOT, wait_for
from marks import needs_root
from service_bed import ADDRESS, CHECK, HEALTH_PORT, HOSTS, OPTIONS, RUNNER, SOCKET, UNIT, Bed
from test_service import await_problem, refused

pytestmark = needs_root("/usr/bin/systemd-nspawn")
PAIR = "east", "west"
BEYOND_GRACE_S = 22


@pytest.fixture
def bed():
    with Bed() as machines:
        yield machines
        for m in machines.machines.values():
            print(f"--- the journal of {m.name}\n{m.journal()[-3000:]}")
        machines.check_safety()


def start(bed, *options):
    bed.add(*PAIR, options=options)
    assert bed.await_settled(2) == "east"
    return bed["east"], bed["west"]


def last_failure(bed):
    return bed.service()["last_failure"]["reason"]


def assessment(bed):
    return next(c for c in bed.ctl("assess", "pg")[1]["groups"][0]["checks"] if c["check"] == "service")


@pytest.mark.full
def test_a_crash_loop_moves_it_once_even_if_every_machine_has_it(bed):
    for name in PAIR:
        bed[name].extend_unit(UNIT, "Restart=always", "RestartSec=5")
    east, west = start(bed)
    east.signal_unit(UNIT, signal.SIGKILL)
    wait_for("systemd restarts it", 60, lambda: len(bed.starts()) == 2)
    assert bed.await_settled(2) == "east"
    for m in east, west:
        m.write("/etc/crash", "")
    bed.await_state("west", "failing", "keeps crashing")
    assert last_failure(bed) == f"{UNIT} keeps crashing"
    bed.expect_no_start(BEYOND_GRACE_S)
    await_problem(bed, "service-down")
    for m in east, west:
        m.sh("rm /etc/crash")
    assert bed.await_settled(2) == "west"
    bed.await_state("east", "standby")


@pytest.mark.full
@pytest.mark.parametrize("status, pause", [(0, "RestartSec=10ms"), (0, "RestartSec=2"), (0, "ExecStopPost=sleep 2"),
                                           (1, "RestartSec=10ms")])
def test_a_worker_that_has_itself_restarted_moves_it_only_if_it_fails(bed, status, pause):
    for name in PAIR:
        bed[name].write_unit("worker.service", f"ExecStart=sh -c 'sleep 4; exit {status}'", "Restart=always", pause)
    east, _ = start(bed, "--start", "worker.service", "--health-listen", f"0.0.0.0:{HEALTH_PORT}")
    if status != 0:
        bed.await_service(["west"])
        return
    answers = []
    wait_for("it has restarted five times", 120, lambda: answers.append(east.is_healthy()) or int(
        east.sh("systemctl show -P NRestarts worker.service")) >= 5)
    assert all(answers) and len(bed.starts()) == 1


@pytest.mark.full
def test_a_shared_crash_that_exhausts_the_start_limit_moves_it_only_once(bed):
    for name in PAIR:
        bed[name].extend_unit(UNIT, "Restart=always", "[Unit]", "StartLimitIntervalSec=1h")
    east, west = start(bed)
    bed.expect_no_start(BEYOND_GRACE_S)  # a machine on which it never worked would wait anyway
    for m in west, east:
        m.write("/etc/crash", "")
    wait_for("west keeps trying", 180, lambda: west.journal().count(": starting\n") > 3)
    await_problem(bed, "service-down")
    assert east.journal().count(": starting\n") == 1


@pytest.mark.full
def test_a_start_that_fails_everywhere_is_retried_in_place(bed):
    east, west = start(bed)
    for m in east, west:
        m.write(f"/etc/refuse-{UNIT}", "")
    east.signal_unit(UNIT, signal.SIGKILL)
    owner = wait_for("one machine keeps trying", 120,
                     lambda: next((m for m in (east, west) if m.journal().count(": starting") > 4), None))
    other, = {east, west} - {owner}
    failures = bed.service()["failures"]
    bed.expect_no_start(BEYOND_GRACE_S, [other.name])
    assert bed.service()["failures"] == failures, "the retries write no records"
    other.sh(f"rm /etc/refuse-{UNIT}")
    owner.power_off()
    assert bed.await_service() == other.name, "a machine in backoff still replaces a dead one"


@pytest.mark.full
def test_a_target_does_not_hide_a_dead_member(bed):
    for name in PAIR:
        bed[name].write("/etc/systemd/system/app.target", f"[Unit]\nWants={UNIT} a\\x2db.service once.service\n")
        bed[name].write_unit("once.service", "Type=oneshot", "ExecStart=true")
        bed[name].write_unit("a\\x2db.service", "ExecStart=sleep infinity", "[Unit]", "PartOf=app.target")
        bed[name].extend_unit(UNIT, "[Unit]", "PartOf=app.target")
        bed[name].ok("service", "add", "pg/db", *OPTIONS[:-1], "app.target")
    assert bed.await_settled(2) == "east"
    bed["east"].signal_unit("'a\\x2db.service'", signal.SIGKILL)
    bed.await_service(["west"])
    assert bed.await_settled(2) == "west" and last_failure(bed).endswith("x2db.service has failed")
    bed["east"].sh(f"systemctl stop {RUNNER}")
    bed["west"].signal_unit(UNIT, signal.SIGKILL)
    wait_for("the member starts again", 60, lambda: len(bed.starts()) == 3)


def test_it_leaves_a_machine_without_its_cable_and_does_not_return_there(bed):
    east, _ = start(bed)
    bed.ok("site", "safe-to-stop", "west")
    east.unplug()
    bed.await_service(["west"])
    bed.await_state("east", "unfit", "eth1 has no carrier")
    await_problem(bed, "service-unfit")
    assert assessment(bed)["result"] == "warning"
    refused(bed.ctl("service", "move", "pg/db", "--to", "east"), "east is unfit")
    refused(bed.ctl("site", "safe-to-stop", "west"), "pg/db (no other machine is fit)")
    east.unplug(False)
    assert bed.await_settled(2) == "west" and assessment(bed)["result"] == "ok"


@pytest.mark.full
def test_a_flap_and_a_reboot_of_the_switch_move_nothing(bed):
    for name in PAIR:
        bed[name].use_networkd()
    east, west = start(bed, "--address", "10.79.0.51")
    east.unplug()
    wait_for("networkd removes the addresses", 60, lambda: not east.has_address("10.79.0.1"))
    bed.expect_no_start(1.5)
    east.unplug(False)
    assert bed.await_settled(2) == "east"
    for m in east, west:
        m.unplug()
    bed.expect_no_start(BEYOND_GRACE_S)
    assert "is failing on east: the link" in assessment(bed)["detail"]
    for m in west, east:
        m.unplug(False)
    assert bed.await_settled(2) == "east" and len(bed.starts()) == 1


@pytest.mark.full
def test_it_leaves_a_link_that_keeps_flapping(bed):
    east, west = start(bed)

    def flap():
        returns, end = east.journal().count(": running"), time.monotonic() + 7
        east.unplug()
        wait_for("the flap is over", 60, lambda: west.is_active() or time.monotonic() > end)
        east.unplug(False)
        wait_for("east sees its link", 60, lambda: west.is_active() or east.journal().count(": running") > returns)
        return west.is_active()
    wait_for("it moves", 90, flap)


def test_it_leaves_an_application_that_hangs_also_in_its_stop(bed):
    bed["east"].extend_unit(UNIT, "ExecStop=sleep infinity", "TimeoutStopSec=1h", "Restart=always")
    east, _ = start(bed, *CHECK)
    east.signal_unit(UNIT, signal.SIGSTOP)
    bed.await_service(["west"])
    assert bed.await_settled(2) == "west" and last_failure(bed) == "the check fails: it did not finish in time"


@pytest.mark.full
@pytest.mark.skipif(not os.path.exists("/usr/lib/postgresql/15"), reason="needs PostgreSQL 15")
def test_the_check_of_the_tutorial_finds_a_postgresql_that_hangs(bed):
    """Like ssh, eval removes one level of quotes."""
    check, = re.findall(r"--check .*", (ROOT / "docs/start/ha-postgres.md").read_text())
    for name in PAIR:
        bed[name].sh("cd /; mkdir /etc/postgresql-common; install -d -o postgres /run/postgresql; LC_ALL=C "
                     "pg_createcluster --port 5433 --start-conf manual --pgoption listen_addresses=\\* 15 ha; "
                     f"eval {bed.twinshore} service add pg/db --socket {SOCKET} --start postgresql@15-ha {check}")
    bed["east"].sh("systemctl kill --signal=STOP postgresql@15-ha")
    bed.await_state("west", "running")
    assert "no response" in last_failure(bed)


@pytest.mark.full
def test_a_pause_of_the_storage_is_no_failed_check(bed):
    bed.add("witness", "east", options=CHECK)
    for name in PAIR:
        bed[name].server.send_signal(signal.SIGSTOP)
    bed.expect_no_start(BEYOND_GRACE_S)
    for name in PAIR:
        bed[name].server.send_signal(signal.SIGCONT)
    bed.await_copies()
    bed.await_settled(2)
    bed.ok("group", "set", "pg", "--on-peer-loss", "stop")
    peer, = set(PAIR) - {bed.group()["primary"]}
    bed[peer].stop_server()
    bed.expect_no_start(BEYOND_GRACE_S)
    bed[peer].start_server()
    assert bed.await_settled(2) == "witness" and len(bed.starts()) == 1 and "unfit" not in bed["witness"].journal()


@pytest.mark.full
def test_a_unit_that_gives_up_during_a_pause_starts_again_in_place(bed):
    bed.add("witness", "east")
    for name in PAIR:
        bed[name].server.send_signal(signal.SIGSTOP)
    wait_for("the runner has lost the primary", 60, lambda: "no primary answers" in bed["witness"].journal())
    bed["witness"].signal_unit(UNIT, signal.SIGKILL)
    wait_for("it has seen the unit", 60, lambda: "has failed" in bed["witness"].journal())
    for name in PAIR:
        bed[name].server.send_signal(signal.SIGCONT)
    assert bed.await_settled(2) == "witness" and bed.service()["last_failure"] is None


@pytest.mark.full
def test_a_busy_reader_is_no_pause_of_the_storage(bed):
    """The limit keeps reads in flight at all times, as a slow disk does."""
    bed.ok("volume", "set", "pg/db", "--iops", "100")
    east, _ = start(bed, *CHECK)
    east.write_unit("reader.service",
                    f"ExecStart=stdbuf -oL qemu-img bench -f raw -c 1000000 -d 16 nbd+unix:///?socket={SOCKET}")
    east.sh("systemctl start reader")
    wait_for("the reader runs", 60, lambda: "Sending 1000000 read requests" in east.journal())
    east.signal_unit(UNIT, signal.SIGSTOP)
    bed.await_service(["west"])


@pytest.mark.full
def test_the_check_may_do_what_the_clients_of_applications_do(bed):
    """mysqladmin reads ~/.my.cnf, `podman exec` enters namespaces, and mongosh compiles at run time."""
    start(bed, "--timeout", "1m", "--check",
          "test ~ = /root && nsenter -t 1 --uts python3 -c 'import mmap; mmap.mmap(-1, 1, mmap.MAP_PRIVATE, 7)'")


@pytest.mark.full
def test_a_load_balancer_keeps_an_application_whose_systemd_hangs(bed):
    east, _ = start(bed, *CHECK, "--health-listen", f"0.0.0.0:{HEALTH_PORT}")
    os.kill(east.pid, signal.SIGSTOP)
    bed.await_state("east", "failing", "systemd does not answer")
    assert east.is_healthy()
    os.kill(east.pid, signal.SIGCONT)
    assert bed.await_settled(2) == "east" and len(bed.starts()) == 1


@pytest.mark.full
@pytest.mark.parametrize("options, seen", [((), "with"), (("--address-last",), "without")])
def test_the_units_start_and_stop_with_the_address_unless_it_is_last(bed, options, seen):
    probe = f"sh -c 'ip address | grep -q {ADDRESS} && echo probe: with || echo probe: without'"
    for name in PAIR:
        bed[name].extend_unit(UNIT, f"ExecStartPost={probe}", f"ExecStop={probe}")
    east, west = start(bed, *options)
    bed.ok("service", "move", "pg/db", "--to", "west")
    west.signal_unit(RUNNER, signal.SIGKILL)
    wait_for("the new runner has adopted it", 60, lambda: west.journal().count(": running") == 2)
    assert bed.await_settled(2) == "west"
    west.sh(f"systemctl stop {RUNNER}")
    assert bed.await_service() == "east"
    assert re.findall(r"probe: (\w+)", east.journal() + west.journal()) == [seen] * 5


@pytest.mark.full
def test_a_write_that_waits_for_space_is_no_failed_check(bed):
    bed.ok("group", "set", "pg", "--quota", "2MiB")
    write = f"qemu-io -f raw -c 'write 1M 6M' 'nbd+unix:///?socket={SOCKET}' && touch /run/grown"
    east, _ = start(bed, "--check", f"test ! -e /run/grow || {{ {write}; }}")
    east.write("/run/grow", "")
    bed.expect_no_start(BEYOND_GRACE_S)
    assert not east.path("/run/grown").exists()
    bed.ok("group", "set", "pg", "--quota", "off")
    wait_for("the write ends", 60, east.path("/run/grown").exists)
    assert bed.await_settled(2) == "east" and "unfit" not in east.journal()


@pytest.mark.full
def test_a_start_that_times_out_while_it_waits_for_space_is_repeated_in_place(bed):
    write = f"qemu-io -f raw -c 'write 1M 6M' 'nbd+unix:///?socket={SOCKET}'"
    east, west = start(bed)
    bed.ok("service", "stop", "pg/db")
    bed.ok("group", "set", "pg", "--quota", "2MiB")
    for m in east, west:
        m.extend_unit(UNIT, "ExecStartPre=mktemp /run/attempt.XXXX", f"ExecStartPre={write}", "TimeoutStartSec=5")
    assert bed.ctl("service", "start", "pg/db", "--timeout", "3s")[0] != 0
    wait_for("systemd gives up twice", 120, lambda: len(list(east.path("/run").glob("attempt.*"))) > 2)
    bed.ok("group", "set", "pg", "--quota", "off")
    assert bed.await_settled(2) == "east" and ": starting\n" not in west.journal()


@pytest.mark.full
def test_the_check_waits_for_a_recovery_until_the_start_timeout(bed):
    east, _ = start(bed, *CHECK, "--start-timeout", "45s")
    east.sh(f"touch /etc/sick; systemctl restart {UNIT}")
    bed.await_state("east", "starting", "the check fails with status 1")
    bed.expect_no_start(BEYOND_GRACE_S)
    bed.await_service(["west"])


@pytest.mark.full
def test_a_slow_restart_moves_nothing_and_a_shutdown_keeps_the_order(bed):
    for name in PAIR:
        m = bed[name]
        m.write_unit("web.service", "ExecStart=sleep infinity", "[Unit]", f"Requires={UNIT}", f"After={UNIT}")
        m.write_unit("last.service", "ExecStart=sleep infinity",
                     f"ExecStop=sh -c 'echo last ends while the first is $(systemctl is-active {UNIT})'")
        m.write("/etc/systemd/system/last.socket", "[Socket]\nListenStream=/run/last\nService=idle.service\n")
        m.write_unit("idle.service", "ExecStart=sleep infinity")
        m.extend_unit(UNIT, "ExecStop=echo first ends")
    east, _ = start(bed, "--start", "web", "--start", "last", "--start", "last.socket")
    assert UNIT not in east.sh("systemctl show -P After last.socket"), "that would be a cycle"
    with east.restarting_slowly():
        bed.expect_no_start(BEYOND_GRACE_S)
    assert bed.await_settled(2) == "east"
    east.shut_down()
    assert east.journal().rindex("last ends while the first is active") < east.journal().rindex("first ends")
    assert bed.await_service() == "west" and bed.service()["last_failure"] is None


@pytest.mark.full
def test_a_load_balancer_never_finds_two_machines(bed):
    old, new = bed["witness"], bed["west"]
    for m in old, new:
        m.ok("service", "add", "pg/db", "--socket", SOCKET, "--start", UNIT,
             "--health-listen", f"10.79.0.{HOSTS[m.name]}:{HEALTH_PORT}")
    assert old.is_healthy() and not new.is_healthy()
    old.cut(networks=["lan"])
    wait_for("the successor is healthy", 90, new.is_healthy)
    assert not old.is_healthy() and bed.responder("10.79.0.3") == "witness"
    old.cut(False)
    new.unplug()
    wait_for("it leaves the machine that the load balancer cannot reach", 120, old.is_healthy)


@pytest.mark.full
@pytest.mark.parametrize("status", [0, 143])
def test_an_upgrade_of_the_application_moves_nothing(bed, status):
    """Java answers SIGTERM with the status 143, which systemd takes for a failure."""
    for name in PAIR:
        bed[name].write_unit("java.service", f"ExecStart=sh -c 'trap \"exit {status}\" TERM; sleep infinity & wait'")
    east, _ = start(bed, "--start", "java")
    with east.installing_packages():
        east.sh(f"systemctl stop {UNIT} java")
        bed.expect_no_start(BEYOND_GRACE_S)
    assert bed.await_settled(2) == "east" and bed.service()["last_failure"] is None


def test_a_maintenance_leaves_the_units_alone_until_it_is_cancelled(bed):
    east, _ = start(bed, *CHECK)
    assert east.ok("service", "maintenance", "pg/db")["service"]["state"] == "maintenance"
    east.signal_unit(UNIT, signal.SIGKILL)
    await_problem(bed, "service-maintenance")
    refused(bed.ctl("service", "move", "pg/db", "--to", "west"), "it is in maintenance")
    refused(bed.ctl("site", "safe-to-stop", "east"), "it is in maintenance there")
    bed.ok("service", "maintenance", "pg/db", "--for", "1s")
    bed.ok("switchover", "pg", "--to", "west")
    east.signal_unit(RUNNER, signal.SIGKILL)
    wait_for("the new runner knows", 60, lambda: east.journal().count("in maintenance") == 2)
    await_problem(bed, "service-maintenance-overdue")
    assert east.has_address() and not east.is_active() and len(bed.starts()) == 1
    assert bed.ok("service", "maintenance", "pg/db", "--cancel")["service"]["state"] == "running"
    assert bed.await_settled(2) == "east" and bed.service()["last_failure"] is None


def test_commands_warn_before_the_service_is_left_without_a_machine(bed):
    bed.add("west", options=("--machine", "db1"))
    refused(bed.ctl("site", "safe-to-stop", "west"), "would interrupt service pg/db")
    local = next((bed.work / "cluster/west").rglob("admin.sock"))
    refused(bed["west"].ctl("--admin", local, "site", "safe-to-stop"), "interrupt service pg/db")
    bed.ok("site", "safe-to-stop", "east")
    said = bed["east"].run(bed.twinshore, "service", "add", "pg/db", *OPTIONS, *CHECK, "--after", "20s").stderr
    assert "the definition on db1 differs in --after, --check\n" in said
    bed.ok("site", "safe-to-stop", "west")
    bed["east"].sh(f"rm /etc/systemd/system/{UNIT}; systemctl daemon-reload")
    bed.await_state("east", "unfit", f"{UNIT} is missing")
    bed.ok("allow", "add", "10.78.0.2")
    said = bed["witness"].run(bed.twinshore, "--client-config", bed.work / "cluster/admin/client.yaml",
                              "allow", "remove", "client", "--force").stderr
    assert "excludes east, which can no longer run service pg/db" in said and "db1" not in said
