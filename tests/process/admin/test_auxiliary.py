# SPDX-License-Identifier: Apache-2.0
"""Logging, monitoring and late addresses stop neither I/O nor the start; listeners are set up as configured."""
import contextlib
import fcntl
import os
import signal
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from advice import find
from cases import Sites
from cluster import die_with_parent, inside, wait_for
from daemons import Daemon
from marks import needs_root
from scenes import expect


def edit_config(c, member, old, new):
    path = Path(c.path(member, "config"))
    expect("the setting exists", old in path.read_text(), old)
    path.write_text(path.read_text().replace(old, new))


def wait_log(c, member, text):
    wait_for(f"{member} logs '{text}'", 30, lambda: text in Path(c.path(member, "log")).read_text())


def has_metrics(c, member):
    try:
        return "twinshore_quorum" in c.metrics(member)
    except OSError:
        return False


def start_with_hosts(c, site, hosts):
    """Start a site in its network namespace with a private /etc/hosts."""
    Path(c.path(site, "hosts")).write_text(hosts)
    args = ["ip", "netns", "exec", c.ns(site), "unshare", "--mount", "sh", "-c",
            'mount --bind "$0" /etc/hosts && exec "$@"', c.path(site, "hosts"),
            c.bin("twinshored"), "--config", c.path(site, "config")]
    c.procs[site] = Daemon(args, c.path(site, "log"), env={**os.environ, "RESOLV_MULTI": "on"})


def test_a_full_stderr_pipe_stops_nothing():
    reader, writer = os.pipe()
    os.write(writer, b"\n" * fcntl.fcntl(writer, fcntl.F_GETPIPE_SZ))
    with Sites(before_exec=dict.fromkeys(("east", "west", "witness"), lambda: os.dup2(writer, 2))) as c:
        c.create("8MiB")
        c.do_io("east", "write -P 1 0 1M")
        c.stop("east")
        c.wait_serving("west")
        c.do_io("west", "read -P 1 0 1M")
        with open(reader, encoding="utf-8") as log:
            expect("queued lines arrive later", any("site west is serving" in line for line in log))


def test_a_busy_metrics_port_is_retried():
    with Sites() as c:
        c.stop("east")
        with socket.create_server(("127.0.0.1", c.metrics_port("east"))):
            c.start("east")
            c.create("8MiB")
            wait_log(c, "east", "for metrics")
        wait_for("metrics are served", 30, lambda: has_metrics(c, "east"))


def listener_warnings(c, site):
    return [text for text in c.wait_admin(site).get("warnings", []) if "cannot listen" in text]


def test_busy_ports_are_reported_and_retried():
    with Sites(tls=True, admin_tcp=True) as c:
        c.stop("west")
        ports = [int(address.split(":")[1]) for address in
                 (c.address("west", 0), c.address("west", 1), c.admin_address("west"))] + [c.nbd_port("west")]
        with contextlib.ExitStack() as stack:
            for port in ports:
                stack.enter_context(socket.create_server(("127.0.0.1", port)))
            c.start("west")
            warnings = listener_warnings(c, "west")
            expect("status names each port", all(f":{port}: in use" in str(warnings) for port in ports), warnings)
            c.restart("west")
        wait_for("the warnings end", 30, lambda: not listener_warnings(c, "west"))
        c.create("8MiB")
        with socket.create_connection(("127.0.0.1", c.nbd_port("west")), 30) as s:
            expect("NBD is served", s.recv(8) == b"NBDMAGIC")


def test_a_second_daemon_is_refused():
    def start(member, program):
        return subprocess.Popen([c.bin(program), "--config", c.path(member, "config")], stderr=subprocess.PIPE,
                                text=True, preexec_fn=die_with_parent)

    with Sites() as c:
        wait_log(c, "witness", "is ready")
        c.stop("west")
        edit_config(c, "west", c.path("west", "admin"), c.path("east", "admin"))
        for p in [start("east", "twinshored"), start("witness", "twinshore-witness"), start("west", "twinshored")]:
            log = p.communicate(timeout=60)[1]
            expect("a store, quorum state or socket has one owner", p.returncode == 1 and "in use" in log, log)
        expect("the first one is undisturbed", c.wait_admin("east")["site"] == "east")


@needs_root()
def test_an_unresolvable_listener_is_retried():
    with Sites(netns=True) as c:
        c.stop("west")
        edit_config(c, "west", "listen: 10.99.0.2:", "listen: late:")
        start_with_hosts(c, "west", "")
        expect("status has the cause", "does not resolve" in str(listener_warnings(c, "west")))
        find(c, "west", "network-not-listening")
        Path(c.path("west", "hosts")).write_text("10.99.0.2 late\n")
        c.create("8MiB")


@needs_root()
def test_every_listener_waits_for_its_address():
    with Sites(netns=True, nbd_tcp=True) as c:
        c.stop("east")
        edit_config(c, "east", "127.0.0.1", "10.99.0.1")
        c.sh(["ip", "-n", c.ns("east"), "addr", "del", "10.99.0.1/24", "dev", "eth0"])
        c.start("east")
        c.wait_admin("east")
        wait_log(c, "east", "no interface has the address 10.99.0.1")
        c.sh(["ip", "-n", c.ns("east"), "addr", "add", "10.99.0.1/24", "dev", "eth0"])
        c.create("8MiB")
        with inside(c.ns("west")):
            for port in (c.metrics_port("east"), c.nbd_port("east")):
                socket.create_connection(("10.99.0.1", port), 30).close()


@needs_root()
def test_a_reload_to_an_address_that_clients_cannot_reach_is_reported():
    with Sites(netns=True, nbd_tcp=True) as c:
        c.wait_admin("east")
        edit_config(c, "east", f"10.99.0.1:{c.nbd_port('east')}", f"10.99.0.9:{c.nbd_port('east')}")
        c.sh([c.bin("twinshored"), "--reload", str(c.procs["east"].pid)])
        find(c, "east", "network-address-missing")
        assert "10.99.0.9 of nbd.listen" in str(c.ctl("east", "status"))
        c.sh(["ip", "-n", c.ns("east"), "addr", "add", "10.99.0.9/24", "dev", "eth0"])
        assert "network-address-missing" not in str(c.ctl("east", "status"))


@needs_root()
def test_a_reload_is_answered_across_network_namespaces(cluster):
    c = cluster(netns=True)
    c.wait_admin("east")
    c.sh([c.bin("twinshored"), "--reload", str(c.procs["east"].pid)])


@needs_root()
def test_a_silent_first_address_is_passed_over():
    with Sites(netns=True) as c:
        silent = "10.99.0.0"  # the resolver sorts by common prefix, which keeps this address first
        for site, peer in (("east", "10.99.0.2"), ("west", "10.99.0.1")):
            c.stop(site)
            edit_config(c, site, f"{peer}:7780", "peer:7780")
            c.sh(["ip", "-n", c.ns(site), "neigh", "add", silent, "lladdr", "02:00:00:00:00:09", "dev", "eth0"])
            start_with_hosts(c, site, f"{silent} peer\n{peer} peer\n")
        c.create("8MiB")


@needs_root()
def test_a_name_that_resolves_to_loopback_is_reported_or_passed_over():
    with Sites(netns=True) as c:
        c.stop("east")
        edit_config(c, "east", "listen: 10.99.0.1:", "listen: east:")
        start_with_hosts(c, "east", "127.0.1.1 east\n")
        wait_log(c, "east", "east resolves to the loopback address 127.0.1.1")
        c.kill("east")
        start_with_hosts(c, "east", "127.0.1.1 east\n10.99.0.1 east\n")
        c.wait_admin("east")
        with inside(c.ns("west")):
            socket.create_connection(("10.99.0.1", 7780), 30).close()


def test_sockets_get_their_group_and_mode():
    def access(name):
        st = os.stat(c.path("east", name))
        return st.st_gid, st.st_mode & 0o777

    gid = 4321 if os.geteuid() == 0 else os.getgid()
    with Sites() as c:
        expect("the default is 0660", access("admin") == access("nbd") == (os.getgid(), 0o660))
        edit_config(c, "east", "nbd:\n", f"admin_mode: 0600\nnbd:\n  socket_group: {gid}\n  socket_mode: 664\n")
        c.restart("east")
        expect("each has its own", (access("admin"), access("nbd")) == ((os.getgid(), 0o600), (gid, 0o664)))
        for old, new, cause in (("mode: 664", "mode: 668", "octal"), (f"group: {gid}", "group: absent", "not exist")):
            edit_config(c, "east", old, new)
            p = subprocess.run([c.bin("twinshored"), "--check", "--config", c.path("east", "config")],
                               capture_output=True, text=True, check=False)
            expect(f"'{new}' is refused", p.returncode == 2 and cause in p.stderr, p.stderr)


@pytest.mark.asan
@pytest.mark.tsan
def test_threads_work_together_and_stop_cleanly():
    """Exercises the engine, quorum, resolver, disk, log and HTTP threads, also for ThreadSanitizer."""
    with Sites(tls=True, io={"west": "libaio"}) as c, ThreadPoolExecutor(4) as pool:
        edit_config(c, "witness", "timers:", f"metrics: {{listen: '127.0.0.1:{c.metrics_port('witness')}'}}\ntimers:")
        edit_config(c, "east", f"address: {c.address('west', 0)}", f"address: localhost:{c.port_of('west', 0)}")
        c.restart("east")
        wait_log(c, "witness", "is ready")
        c.stop("witness")
        c.start("witness")
        c.create("8MiB")
        wait_for("the witness serves metrics", 30, lambda: has_metrics(c, "witness"))
        scrapes = pool.map(lambda m: has_metrics(c, m), c.all * 10)
        for process in c.procs.values():
            process.send_signal(signal.SIGHUP)
        c.do_io(c.in_sync(), "write -P 1 0 4M", "read -P 1 0 4M")
        expect("every scrape succeeds", all(scrapes))
        for member in c.all:
            wait_log(c, member, "reloaded")
            pool.map(lambda m: has_metrics(c, m), [member] * 20)
            c.stop(member)
