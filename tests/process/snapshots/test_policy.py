#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Policies and hooks on real sites.  tests/unit/protect/year_test.c covers the calendar."""
import http.client
import os
import signal
import subprocess

from cases import MIB
from cluster import wait_for
from protection import Protected, is_running
from scenes import expect
from volume_data import volume_data

ON_REQUEST = ("--every", "366d")


def health(c, site, group="pg"):
    connection = http.client.HTTPConnection("127.0.0.1", c.metrics_port(site), timeout=30)
    connection.request("GET", f"/healthz/{group}")
    return connection.getresponse().status


def run(c, site="east"):
    return c.ctl(site, "policy", "run", "pg", "p")["snapshot"]


def own(c, site):
    return [name for name in c.snapshots(site) if name.startswith("p-")]


def test_a_policy_and_its_backups_continue_after_a_failover():
    with Protected() as c:
        c.create("8MiB")
        c.in_sync()
        c.write("east", volume_data(MIB))
        expect("no agent runs without work", c.agent("east") is None)
        c.add_target("east")
        c.ctl("east", "policy", "set", "pg", "p", "--every", "1s", "--keep", "500", "--backup", "t")
        c.wait_task("west", "snapshot", "failing", "not defined at this site")
        c.add_target("west")
        c.wait_task("west", "backup", "ok")
        c.refuses("west", "policy p", "backup", "target", "remove", "t")
        agent, before = c.agent("east"), own(c, "west")
        c.kill("east")
        wait_for("the agent ends with its daemon", 60, lambda: not is_running(agent))
        c.wait_serving("west")
        c.write("west", volume_data(8192))
        count = len(own(c, "west"))
        wait_for("west continues", 60, lambda: len(c.backups("west")) > count)
        backups = c.ctl("west", "backup", "list")["backups"]
        expect("each snapshot is backed up once", [b["name"] for b in backups] == own(c, "west")[:len(backups)])
        expect("the chain continues", [b["name"] for b in backups if not b["incremental"]] == before[:1], backups)
        expect("metrics show it", 'policy_last_success_seconds{group="pg",policy="p"} 1' in c.metrics("west"))

        c.ctl("west", "policy", "set", "pg", "p", *ON_REQUEST, "--keep", "1", "--backup", "t", "--keep-backups", "2",
              "--yes")
        last = run(c, "west")
        wait_for("retention", 60, lambda: own(c, "west") == [last] and len(os.listdir(c.repo / "points/pg")) == 2)
        c.ctl("west", "backup", "restore", "pg", "--as", "copy")
        expect("the backup is current", c.content("west", "copy") == c.content("west"))
        expect("the copy has no policy", [p["group"] for p in c.ctl("west", "policy", "list")["policies"]] == ["pg"])
        c.ctl("west", "policy", "delete", "pg", "p")
        wait_for("status keeps only its last backup", 60,
                 lambda: [(t["kind"], t["policy"] or "") for t in c.group("west")["protection"]] == [("backup", "")])


def test_a_run_just_after_a_schedule_change_takes_a_new_snapshot():
    with Protected(alone=True) as c:
        c.create_local()
        for _ in range(2):
            c.ctl("east", "policy", "set", "pg", "p", "--every", "1s", "--keep", "500")
            count = len(own(c, "east"))
            wait_for("a scheduled snapshot", 60, lambda: len(own(c, "east")) > count)
            c.ctl("east", "policy", "set", "pg", "p", *ON_REQUEST, "--keep", "500")
            before = own(c, "east")
            expect("the snapshot is new", run(c) not in before, before)


def test_snapshots_wait_for_an_unavailable_target():
    with Protected(alone=True) as c:
        c.create_local()
        c.add_target("east")
        c.ctl("east", "policy", "set", "pg", "p", *ON_REQUEST, "--keep", "1", "--backup", "t", "--keep-backups", "9",
              "--yes")
        c.repo.rename(c.root / "away")
        names = [run(c) for _ in range(3)]
        (c.root / "away").rename(c.repo)
        c.restart("east")
        wait_for("it catches up", 60, lambda: own(c, "east") == names[-1:] and names[-1] in c.backups("east"))
        expect("none was skipped", c.backups("east") == names)


def test_a_failing_backup_is_loud_and_keeps_its_base():
    with Protected(alone=True) as c:
        c.create_local()
        c.add_target("east")
        c.snapshot("east", "p-20200101T000000Z")
        c.ctl("east", "policy", "set", "pg", "p", *ON_REQUEST, "--keep", "1", "--backup", "t")
        base = run(c)
        c.wait_task("east", "backup", "ok")
        c.key.rename(c.root / "away")
        pending, held = run(c), run(c)
        c.ctl("east", "snapshot", "hold", f"pg@{held}", "--until", "2100-01-01T00:00:00Z", "--yes")
        skipped, last = run(c), run(c)
        wait_for("retention", 60, lambda: own(c, "east") == ["p-20200101T000000Z", base, pending, held, last])
        c.wait_task("east", "backup", "failing", "key file")
        expect("a metric shows it", 'kind="backup"} 1' in c.metrics("east"))
        expect("an event shows it", "key file" in str(c.ctl("east", "events")))
        wait_for("the gap is reported", 60, lambda: f"{skipped} expired before" in str(c.ctl("east", "events")))
        expect("the list shows it", c.ctl("east", "policy", "list", "pg")["policies"][0]["state"] == "failing")
        (c.root / "away").rename(c.key)
        c.restart("east")
        wait_for("it catches up", 60, lambda: own(c, "east")[1:] == [held, last])
        c.wait_task("east", "backup", "ok")

        for cause, options in [("exactly one", "--keep 1"), ("--keep is required", "--every 1h"),
                               ("invalid schedule", "--daily 24:00 --keep 1"),
                               ("invalid schedule", "--monthly 32@02:00 --keep 1"),
                               ("invalid schedule", "--weekly s@02:00 --keep 1"),
                               ("invalid schedule", "--every 0 --keep 1"),
                               ("time zone", "--daily 02:00 --timezone Europe --keep 1"),
                               ("not a site", "--every 1h --keep 1 --ship north"),
                               ("not defined", "--every 1h --keep 1 --backup u"),
                               ("invalid hook name", "--every 1h --keep 1 --hook ../x"),
                               ("no hook directory", "--every 1h --keep 1 --hook x")]:
            c.refuses("east", cause, "policy", "set", "pg", "q", *options.split())
        expect("an unknown policy is not found", c.run("east", "policy", "delete", "pg", "q")[0] == 4)


def test_snapshots_are_shipped_and_expire_at_a_snapshot_mode_replica():
    with Protected(south="pair") as c:
        c.create_local()
        c.ctl("east", "group", "set", "pg", "--async", "south", "--mode", "snapshot", "--every", "1h")
        wait_for("the first shipment", 60, lambda: (c.group("south") or {}).get("snapshots"))
        c.ctl("east", "policy", "set", "pg", "p", *ON_REQUEST, "--keep", "1", "--ship", "south")
        names = []
        for pattern in 1, 2, 3:
            c.do_io("east", f"write -P {pattern} 0 1M")
            names.append(run(c))
            wait_for("south has it", 60, lambda: names[-1] in own(c, "south"))
            c.wait_task("east", "shipment", "ok")
            c.do_io("south", f"read -P {pattern} 0 1M", volume=f"pg/db@{names[-1]}")
        run(c)
        wait_for("south deletes the oldest", 60, lambda: names[0] not in own(c, "south"))
        expect("south can drill it", c.ctl("south", "drill", "pg", "--at", "south")["snapshot"].startswith("p-"))
        c.kill("south")
        run(c)
        c.wait_task("east", "shipment", "failing")


def test_the_post_hook_runs_after_any_failure():
    with Protected(alone=True, hook_timeout="60s") as c:
        c.create_local()
        pid = c.root / "pid"
        c.hook("pre", f"qemu-io -f raw -c 'write -P 1 0 4k' '{c.uri('east')}'")
        c.hook("post", f"qemu-io -f raw -c 'write -P 2 0 4k' '{c.uri('east')}'")
        policy = ("policy", "set", "pg", "p", *ON_REQUEST, "--keep", "9", "--pre-hook", "pre", "--post-hook", "post")
        c.ctl("east", *policy)
        c.do_io("east", "read -P 1 0 4k", volume=f"pg/db@{run(c)}")
        expect("both ran once", c.called() == ["east pre-snapshot pg", "east post-snapshot pg ok"], c.called())

        c.hook("post")
        c.hook("pre", f"sleep 600 & echo $! > {pid}; wait")
        c.run("east", "--timeout", "1s", "policy", "run", "pg", "p")
        for n, victims in enumerate((["agent"], ["daemon"], ["agent", "daemon"]), 1):
            sleeper = int(wait_for("the pre hook hangs", 60, lambda: pid.exists() and pid.read_text()))
            pid.unlink()
            if "agent" in victims:
                os.kill(c.agent("east"), signal.SIGKILL)
            if "daemon" in victims:
                c.kill("east")
            if victims == ["daemon"]:
                c.wait_call("east post-snapshot pg unknown", n)
            if n == 3:
                c.config["hooks.timeout"] = "1s"
                c.write_config("east")
            if "daemon" in victims:
                c.start("east")
            c.wait_call("east post-snapshot pg unknown", n)
            wait_for("the pre hook's processes end", 60, lambda: not is_running(sleeper))
        c.wait_task("east", "snapshot", "failing", "did not finish within 1s")
        c.wait_call("east post-snapshot pg failed")
        expect("no snapshot is taken", len(own(c, "east")) == 1)
        c.hook("pre", r"printf 'no \377 database'; exit 3")
        c.ctl("east", *policy, "--on-hook-failure", "continue")
        wait_for("the snapshot is taken anyway", 60, lambda: len(own(c, "east")) == 2)
        c.wait_task("east", "snapshot", "failing", "hook pre")
        (c.hooks / "pre").chmod(0o777)
        c.refuses("east", "writable by all", *policy)


def test_role_hooks_and_health_follow_the_primary():
    with Protected(south="distant", hook_timeout="30s") as c:
        for name in "promote", "demote", "degrade", "rpo-breach":
            c.hook(name)
        c.create("8MiB")
        c.in_sync()
        c.wait_call("east promote pg")
        expect("only the primary is healthy",
               [health(c, "east"), health(c, "west"), health(c, "east", "none")] == [200, 503, 404])
        c.ctl("east", "switchover", "pg", "--to", "west")
        c.wait_call("east demote pg")
        c.wait_call("west promote pg")
        expect("health has moved", [health(c, "east"), health(c, "west")] == [503, 200])
        c.in_sync()
        c.ctl("west", "group", "set", "pg", "--async", "south", "--rpo", "2s")
        c.kill("south")
        c.kill("west")
        c.wait_call("west demote pg")
        c.wait_call("east promote pg", 2)
        c.wait_call("east degrade pg")
        c.wait_call("east rpo-breach pg")
        expect("a degraded primary is healthy", health(c, "east") == 200)
        c.start("west")
        c.wait_state("east", "in-sync")
        c.kill("witness")
        c.kill("west")
        wait_for("an isolated primary is not", 60, lambda: health(c, "east") == 503)


def test_remote_commands_state_their_limits():
    with Protected(tls=True, admin_tcp=True) as c:
        c.create_local()
        for role, line, message in [("operator", "policy set pg p --every 1h --keep 1 --backup typo", "be checked"),
                                    ("viewer", "policy delete pg p", "cannot run 'policy delete'"),
                                    ("admin", "backup list", "remotely")]:
            files = [f"--admin-{k}={v}" for k, v in zip(("ca", "cert", "key"), c.make_admin_cert(role, role))]
            p = subprocess.run([c.bin("twinshore"), "--admin", c.admin_address("east"), *files, *line.split()],
                               capture_output=True, text=True, timeout=90, check=False)
            expect(line, message in p.stderr, p.stderr)
        c.wait_task("east", "snapshot", "failing", "typo is not defined")
