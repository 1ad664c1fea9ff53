# SPDX-License-Identifier: Apache-2.0
"""An attachment refers to one volume and one helper. tests/vm/identity_test.py covers kernel devices."""
import contextlib
import json
import os
import re
import subprocess
from pathlib import Path

from cases import Sites
from cluster import die_with_parent, wait_for
from scenes import expect

OTHER_PID_NAMESPACE = ["unshare", "--user", "--map-root-user", "--pid", "--fork"]


def command(c, *args):
    return [c.bin("twinshore"), "--json", *args, "--state", f"{c.dir}/attached"]


def states(c, prefix=()):
    return {a["volume"]: a["state"] for a in json.loads(c.sh([*prefix, *command(c, "attached")]))["attached"]}


@contextlib.contextmanager
def attached(c, volume, *options):
    """Yields the helper and its NBD URI."""
    path = f"{c.dir}/{volume.replace('/', '-')}"
    args = command(c, "attach", volume, "--foreground", "--socket", path, f"--site=unix:{c.path('east', 'nbd')}")
    with subprocess.Popen([*args, *options], stdout=subprocess.PIPE, preexec_fn=die_with_parent) as helper:
        try:
            helper.stdout.readline()
            wait_for(f"{volume} is served", 30, lambda: states(c).get(volume) == "served")
            yield helper, f"nbd+unix:///?socket={path}"
        finally:
            helper.kill()


def test_a_helper_is_seen_and_stopped_from_another_pid_namespace():
    with Sites() as c:
        c.create_local()
        with attached(c, "pg/db") as (helper, _):
            expect("it is running", states(c, OTHER_PID_NAMESPACE) == {"pg/db": "served"})
            c.sh(OTHER_PID_NAMESPACE + command(c, "detach", "pg/db"))
            expect("the helper exits cleanly", helper.wait(30) == 0)


def test_volume_names_do_not_collide_with_state_files():
    with Sites() as c, contextlib.ExitStack() as stack:
        c.create_local()
        names = ["pg/db.lock", "pg/db.new"]
        for name in names:
            c.ctl("east", "volume", "create", name, "--size", "1MiB")
            stack.enter_context(attached(c, name))
        with attached(c, "pg/db"):
            c.sh(command(c, "detach", "pg/db"))
        expect("the others are still attached", states(c) == dict.fromkeys(names, "served"), states(c))


def test_a_recreated_clone_is_not_the_attached_volume():
    with Sites() as c:
        c.create_local()
        c.snapshot("east", "base")
        c.ctl("east", "clone", "pg@base", "test")
        with attached(c, "test/db"):
            c.ctl("east", "group", "delete", "test", "--force")
            wait_for("the name is free", 30, lambda: c.run("east", "clone", "pg@base", "test")[0] == 0)
            wait_for("the attachment fails", 30, lambda: states(c) == {"test/db": "failed"})
            c.refuses("east", "has failed", "attach", "test/db", "--socket", f"{c.dir}/test-db",
                      "--state", f"{c.dir}/attached")
            c.sh(command(c, "detach", os.path.relpath(f"{c.dir}/test-db")))
            expect("a relative path detaches it", not states(c))


def test_a_read_only_attachment_refuses_writes():
    with Sites() as c:
        c.create_local()
        c.do_io("east", "write -P 7 0 4k")
        with attached(c, "pg/db", "--read-only") as (_, uri):
            c.sh(["nbdinfo", "--is", "read-only", uri])
            c.sh(["qemu-io", "-r", "-f", "raw", "-c", "read -P 7 0 4k", uri])


def test_the_socket_is_opened_to_a_group_on_request():
    def access(uri):
        status = os.stat(uri.partition("socket=")[2])
        return status.st_gid, status.st_mode & 0o777

    group = 4242 if os.geteuid() == 0 else os.getegid()
    with Sites() as c:
        c.create_local()
        for options, expected in (((), (os.getegid(), 0o660)), ((f"--socket-group={group}",), (group, 0o660)),
                                  ((f"--socket-group={group}", "--socket-mode=0o666"), (group, 0o666))):
            with attached(c, "pg/db", *options) as (_, uri):
                expect(f"the socket follows {options}", access(uri) == expected, access(uri))
        again = "attach", "pg/db", "--state", f"{c.dir}/attached", "--socket", f"{c.dir}/pg-db"
        with attached(c, "pg/db") as (_, uri):
            c.ctl("east", *again, "--socket-mode=640")
            expect("a repeated command changes a running attachment", access(uri)[1] == 0o640)
        c.refuses("east", "existing group", *again, "--socket-group=no such group")
        c.refuses("east", "octal", *again, "--socket-mode=rw")
        c.refuses("east", "require --socket", *again[:-2], "--device=auto", "--socket-mode=660")


def test_a_revoked_hold_fails_the_attachment():
    def writes(uri):
        return subprocess.run(["qemu-io", "-f", "raw", "-c", "write 0 4k", uri], capture_output=True, timeout=60,
                              check=False).returncode == 0

    with Sites() as c:
        c.create("8MiB")
        west = f"--site=unix:{c.path('west', 'nbd')}"
        token = c.ctl("east", "holder", "set", "pg/db", "one")["holder"]["token"]
        with attached(c, "pg/db", west, "--holder-token", token) as (_, uri):
            c.ctl("east", "switchover", "pg", "--to", "west")
            expect("the token is valid at the next primary", writes(uri))
            token = c.ctl("west", "holder", "set", "pg/db", "two", "--force")["holder"]["token"]
            expect("the former holder gets an error", not writes(uri))
            wait_for("the attachment fails", 30, lambda: states(c) == {"pg/db": "failed"})
        c.refuses("west", "another holder token", "attach", f"pg/db+{token}", west, "--socket", f"{c.dir}/pg-db",
                  "--state", f"{c.dir}/attached")


def test_an_idle_helper_returns_its_memory():
    limit_mib = 11 if os.environ.get("TS_COVERAGE") else 8  # gcov makes the program 2.5 MiB larger
    with Sites() as c:
        c.create_local("16MiB")
        with attached(c, "pg/db") as (helper, uri):
            def is_small():
                status = Path(f"/proc/{helper.pid}/status").read_text()
                return max(map(int, re.findall(r"Vm(?:RSS|Lck):\s*(\d+)", status))) <= limit_mib * 1024

            for command in ("write", "read"):
                c.sh(["qemu-io", "-f", "raw", "-c", f"{command} -P 7 0 16M", uri])
                wait_for(f"the helper has at most {limit_mib} MiB", 30, is_small)
