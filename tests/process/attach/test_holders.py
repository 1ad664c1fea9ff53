#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""Several holders of one volume, and several helpers for it on one machine.
"""
import contextlib
import json
import os
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor


from cases import Sites
from cluster import BACK_SOON, BUILD, wait_for
from admin.test_labels import connect, is_closed, refusal
from operations.client import READ
from scenes import expect

PATIENT = "far, lease: 8s, peer_drop: 6s, disk_stall: 60s, suspend_max: 60s"  # a busy machine causes no failover


def add(c, site, node, *options, volume="pg/db"):
    return f"{volume}+" + c.ctl(site, "holder", "add", volume, node, *options)["holder"]["token"]


def nodes(c, site):
    listed = c.run(site, "holder", "list", "pg")[1].get("objects", [])
    return sorted(holder["node"] for volume in listed for holder in volume["holders"])


def await_writes(c, site, export):
    wait_for(f"{export} writes at {site}", 60, lambda: c.try_io(site, "write 0 4k", volume=export))


def await_fenced(c, site, export):
    """Until its lease is confirmed, a primary refuses with another message."""
    def fenced():
        message = refusal(c, site, export)
        expect(f"{export} is refused at {site}", message)
        return "fenced: " in message
    wait_for(f"{export} is fenced at {site}", 60, fenced)


def test_each_holder_is_revoked_by_itself(**options):
    with Sites(timers=PATIENT, **options) as c:
        c.create("8MiB")
        anybody = connect(c, "east", "pg/db")
        first = add(c, "east", "a")
        expect("a client without a token is closed", is_closed(anybody))
        frozen = connect(c, "east", first)
        second, reader = add(c, "east", "b"), add(c, "east", "c", "--read-only")
        expect("adding disturbs nobody, and can be repeated", add(c, "east", "b") == second and not is_closed(frozen))
        c.do_io("east", "write -P 7 0 4k", volume=second)
        c.do_io("east", "read -P 7 0 4k", volume=first)
        expect("rights are per holder", not c.try_io("east", "write 0 4k", volume=reader))
        c.refuses("east", "another mode", "holder", "add", "pg/db", "c")
        c.refuses("east", "held by b", "holder", "set", "pg/db", "a")
        c.refuses("east", "held by", "volume", "delete", "pg/db")
        others = connect(c, "east", second), connect(c, "east", reader)
        for _ in range(8):
            frozen.send(READ, 0, 256)  # it never takes these replies
        for node in "typo", "a":
            p = subprocess.run([c.bin("twinshore"), "--admin", c.path("east", "admin"), "holder", "release", "pg/db",
                                node], capture_output=True, text=True, timeout=60, check=True)
            expect("a name that holds nothing gets a note", ("fences nobody" in p.stderr) == (node == "typo"), p)
        expect("only the others are connected", c.group("east")["volumes"][0]["clients"] == 2)
        expect("they continue", not any(map(is_closed, others)) and nodes(c, "east") == ["b", "c"])
        await_fenced(c, "east", first)
        expect("the node gets a new token", add(c, "east", "a") != first)
        await_fenced(c, "east", first)
        only = "pg/db+" + c.ctl("east", "holder", "set", "pg/db", "d", "--force")["holder"]["token"]
        expect("force revokes all", all(map(is_closed, others)) and nodes(c, "east") == ["d"])
        add(c, "east", "e")
        await_fenced(c, "east", reader)
        c.ctl("east", "holder", "release", "pg/db")
        await_fenced(c, "east", only)
        c.do_io("east", "write 0 4k")
        c.ctl("east", "holder", "set", "pg/db", "backup-restore")
        c.refuses("east", "does not share", "holder", "add", "pg/db", "a")


def test_the_same_with_several_stores():
    test_each_holder_is_revoked_by_itself(stores=dict.fromkeys(("east", "west"), ["spare", "store"]))


def test_holders_survive_failover_restart_rollback_and_resync():
    with Sites(timers=BACK_SOON) as c:
        c.create("8MiB")
        gone, kept = add(c, "east", "a"), add(c, "east", "b")
        c.snapshot("east", "old")
        c.ctl("east", "holder", "release", "pg/db", "a")
        late = add(c, "east", "c")
        c.ctl("east", "rollback", "pg@old")
        c.in_sync()
        c.kill("east")
        await_writes(c, "west", late)
        await_fenced(c, "west", gone)
        degraded = add(c, "west", "d")
        c.ctl("west", "holder", "release", "pg/db", "c")
        c.do_io("west", *["write -P 99 4M 4M"] * 7, volume=kept)  # more than the journal holds
        c.start("east")
        c.in_sync()
        c.ctl("west", "switchover", "pg", "--to", "east")
        await_writes(c, "east", degraded)
        for site in c.sites:
            c.kill(site)
            expect(f"the store of {site} is clean", c.checks_clean(site))
        for site in c.sites:
            c.start(site)
        site = c.in_sync()
        for export in kept, degraded:
            await_writes(c, site, export)
        for export in gone, late:
            await_fenced(c, site, export)
        c.ctl(site, "rollback", "pg/db@old", "--force")
        expect("the rollback of one volume revokes all", nodes(c, site) == [])
        await_fenced(c, site, degraded)


def test_only_the_primary_fences_the_holder_of_a_deleted_volume():
    with Sites(timers=PATIENT) as c:
        c.create("8MiB")
        export = add(c, "east", "a")
        c.ctl("east", "holder", "release", "pg/db", "a")
        c.ctl("east", "volume", "delete", "pg/db")
        wait_for("the holder is fenced", 60, lambda: "fenced: the volume does not exist" in refusal(c, "east", export))
        for site, name in ("west", export), ("east", export.replace("pg/", "other/")), ("east", "pg/db"):
            message = refusal(c, site, name)
            assert message and "fenced" not in message


def test_a_volume_has_up_to_32_holders():
    with Sites(timers=PATIENT) as c:
        c.create("8MiB")
        names = [f"{i:02}".ljust(256, "n") for i in range(33)]
        exports = [add(c, "east", name) for name in names[:32]]
        c.refuses("east", "limit is 32", "holder", "add", "pg/db", names[32])
        c.ctl("east", "holder", "release", "pg/db", names[0])
        exports.append(add(c, "east", names[32]))
        expect("all others are admitted", [bool(refusal(c, "east", e)) for e in exports] == [True] + [False] * 32)
        wait_for("the secondary has them", 60, lambda: nodes(c, "west") == names[1:])
        c.ctl("east", "holder", "set", "pg/db", names[0], "--force")
        expect("one record revokes them all", all(refusal(c, "east", export) for export in exports))


def test_the_library_adds_and_releases():
    def call(*args):
        addresses = ",".join(c.path(site, "admin") for site in ("west", "east"))
        return c.sh([f"{BUILD}/tests/process/library_typed_user", addresses, *args]).split()

    with Sites(timers=PATIENT) as c:
        c.create("8MiB")
        tokens = [call("hold", "pg", "db", node, flags)[0] for node, flags in (("a", "0"), ("b", "2"))]
        for flags, code in (("0", "in_use"), ("6", "invalid"), ("8", "invalid")):
            expect(f"flags {flags} give {code}", call("hold", "pg", "db", "c", flags) == ["error", code])
        expect("an empty name releases nobody", call("release", "pg", "db", "") == ["error", "invalid"])
        expect("one is released", call("release", "pg", "db", "a") == [] and nodes(c, "east") == ["b"])
        c.do_io("east", "write 0 4k", volume=f"pg/db+{tokens[1]}")
        expect("all are released", call("release", "pg", "db") == [] and nodes(c, "east") == [])


def test_two_helpers_share_a_machine():
    def run(*args):
        return json.loads(subprocess.run([c.bin("twinshore"), "--json", *args, "--state", f"{c.dir}/attached"],
                                         capture_output=True, timeout=90, check=False).stdout)

    def attach(name):
        answer = run("attach", exports[name], "--socket", f"{c.dir}/{name}", "--timeout", "60s",
                     *(f"--site=unix:{c.path(site, 'nbd')}" for site in c.sites))
        expect(f"{name} is attached", "error" not in answer, answer)

    def listed(key):
        return {os.path.basename(a["socket"]): a[key] for a in run("attached")["attached"]}

    def io(name, command):
        p = subprocess.run(["qemu-io", "-f", "raw", "-c", command, f"nbd+unix:///pg/db?socket={c.dir}/{name}"],
                           capture_output=True, text=True, timeout=120, check=False)
        return p.returncode == 0 and "failed" not in p.stdout

    def end_helpers():
        for pid in filter(None, listed("pid").values()):
            os.kill(pid, signal.SIGKILL)

    with Sites(timers=PATIENT) as c, contextlib.ExitStack() as stack:
        stack.callback(end_helpers)
        c.create("8MiB")
        exports = {name: add(c, "east", name) for name in ("one", "two")}
        with ThreadPoolExecutor() as pool:
            list(pool.map(attach, exports))
        expect("each sees the other's writes", io("one", "write -P 5 0 4k") and io("two", "read -P 5 0 4k"))
        pids = listed("pid")
        os.kill(pids["two"], signal.SIGKILL)
        wait_for("one helper has stopped", 30, lambda: listed("state")["two"] == "stopped")
        for name in exports:
            attach(name)
        expect("the command resumes its own", listed("pid").keys() == pids.keys() and
               listed("pid")["one"] == pids["one"])
        expect("the volume's name is ambiguous", "more than once" in run("detach", "pg/db")["error"]["message"])
        c.ctl("east", "holder", "release", "pg/db", "one")
        expect("only the revoked one fails", not io("one", "write -P 6 0 4k") and io("two", "read -P 5 0 4k"))
        answer = run("detach", f"{c.dir}/one")
        expect("the other remains", list(listed("state")) == ["two"] and io("two", "write 0 4k"), answer)
        run("detach", "pg/db")
        c.ctl("east", "holder", "release", "pg/db")
        c.ctl("east", "volume", "set", "pg/db", "--exclusive", "off")
        for name in exports:
            exports[name] = "pg/db"
            attach(name)
        expect("it works without holders too", io("one", "write -P 8 0 4k") and io("two", "read -P 8 0 4k"))
        for name in exports:
            run("detach", f"{c.dir}/{name}")
        expect("nothing is left", os.listdir(f"{c.dir}/attached") == [], os.listdir(f"{c.dir}/attached"))
