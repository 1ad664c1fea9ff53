# SPDX-License-Identifier: Apache-2.0
"""The command line as people use it: values, typos, help, completion and progress."""
import os
import re
import subprocess
import time
from datetime import datetime
from pathlib import Path

from cases import MIB, Sites
from cluster import BUILD, wait_for
from scenes import expect

ROOT = Path(__file__).resolve().parents[3]
PROGRAM = str(Path(BUILD, "tools/cmd/ctl/twinshore").resolve())


def typed(*args, admin="/nonexistent", want=0):
    p = subprocess.run([PROGRAM, "--admin", admin, *args], capture_output=True, text=True, timeout=90, check=False)
    expect(f"{args} exits with {want}", p.returncode == want, p)
    return p


def test_mistakes_name_their_cause():
    for line, cause in (("stauts", "did you mean 'status'"), ("volume ls", "did you mean 'volume list'"),
                        ("group delete pg --forc", "did you mean '--force'"), ("status -watch", "'--watch'"),
                        ("group set pg --ack recieved", "did you mean 'received'"),
                        ("group set pg --allow 127.0.0.300", "not a valid IP address"),
                        ("group set pg --bandwidth 100Mb/s", "bits or bytes"),
                        ("volume create pg/db --size 1,5G", "comma"), ("volume create pg/db --size 10", "unit"),
                        ("volume create pg/db --size", "requires a value"), ("status -- --json", "group name"),
                        ("snapshot create pg --at 01/02/2026", "day and month"), ("status a\x1b[2J", r"a\x1b[2J")):
        error = typed(*line.split(), want=2).stderr
        expect(f"'{line}' explains itself", cause in error, error)


def test_help_covers_every_command_and_option():
    pages = [typed("--help").stdout, typed("--help", "all").stdout]
    tables = "".join(path.read_text() for path in ROOT.glob("tools/lib/cli/commands*.tbl"))
    for command in re.findall(r'^COMMAND\("(.*?)"', tables, re.M):
        pages.append(typed(*command.split(), "-h").stdout)
        expect(f"{command} has an example", f"\n  twinshore {command}" in pages[-1], pages[-1])
        for option in re.findall(r"^  (--[a-z-]+)", pages[-1], re.M):
            error = typed(*command.split(), f"{option}=1", "--end-of-test", want=2).stderr
            expect(f"{command} accepts {option}", "'--end-of-test'" in error, error)
    text = "".join(pages)
    expect("help fits in 80 columns", max(map(len, text.splitlines())) <= 80, max(text.splitlines(), key=len))
    source = "".join(f.read_text() for f in (ROOT / "tools/cmd/ctl").glob("cmd_*.c"))
    for option in set(re.findall(r'\{"(--[a-z-]+)", (?:&|NULL)[^{}]*\}', source)):
        expect(f"{option} is documented", f"\n  {option} " in text)


def test_help_opens_with_the_everyday_commands():
    everyday, rest = typed("--help").stdout.split("Everyday commands:\n")[1].split("\n\n", 1)
    assert 35 <= len(re.findall(r"(?m)^  [a-z]", everyday)) <= 45 and everyday.startswith("  status ")
    everything = typed("--help", "all").stdout
    assert set(everyday.splitlines()) <= set(everything.splitlines())
    assert "quorum recover" in everything and "quorum recover" not in rest


def test_limits_are_named():
    with Sites() as c:
        c.create_local()
        addresses = [f"10.0.{i // 250}.{i % 250 + 1}" for i in range(2000)]
        c.refuses("east", "the largest size of a store", "store", "grow", "--size", "1EiB",
                  "--store", c.path("east", "store"))
        c.refuses("east", "at most 1024 entries", "deny", "add", "pg", *addresses)
        c.refuses("east", "not a valid deny list entry", "deny", "add", "pg", *addresses[:500], "alice")
        c.refuses("east", "too many arguments", "label", "set", "pg", *[f"k{i}=v" for i in range(200)])
        expect("the refusals changed nothing", "10.0.0.1" not in str(c.ctl("east", "deny", "list")))
        c.ctl("east", "deny", "add", "pg", *addresses[:1024])
        expect("a full list can be added at once", str(c.ctl("east", "deny", "list")).count("10.0.") == 1024)
        c.refuses("east", "the limit is 1024 entries", "deny", "add", "pg", addresses[-1])
        c.ctl("east", "deny", "remove", "--all", *addresses)
        expect("and removed at once", "10.0." not in str(c.ctl("east", "deny", "list")))


def test_manual_pages_have_the_version():
    version = typed("--version").stdout.split()[1]
    pages = list(Path(BUILD, "tools/deploy/man").glob("twinshore*.[0-9]"))
    expect("every page has the version", len(pages) == 11 and
           all(f'"Twinshore {version}"' in p.read_text() for p in pages))


def complete(admin, line):
    script = '. "$0"; COMP_LINE=$1 COMP_POINT=${#1}; _twinshore twinshore "${1##*[ =]}"; echo "${COMPREPLY[@]}"'
    return subprocess.check_output(["bash", "-c", script, ROOT / "tools/deploy/completion/twinshore",
                                    f"{PROGRAM} {line}"],
                                   env=dict(os.environ, TWINSHORE_ADMIN=admin), text=True).strip()


def test_values_take_effect():
    with Sites() as c:
        c.create_local()
        east = c.path("east", "admin")
        expect("rounding is reported", "10000003072" in
               typed("volume", "create", "pg/big", "--size", "10GB", "--timeout", "30", admin=east).stderr)
        c.ctl("east", "volume", "set", "pg/big", "--bandwidth", "200MiB/s", "--iops", "5k", "--exclusive", "yes")
        big = c.group("east")["volumes"][1]
        expect("the volume's settings", [big[key] for key in ("size", "bandwidth", "iops", "exclusive")] ==
               [10000003072, 200 * MIB, 5000, True], big)
        expect("bytes are reported", "3600 bytes" in typed("group", "set", "pg", "--history=3600", admin=east).stderr)
        c.ctl("east", "group", "set", "pg", "--history", "1h30m", "--keep-branches", "2 weeks")
        shown = typed("group", "show", "pg", admin=east).stdout
        expect("group show lists settings", re.search(r"history +90m.*keep-branches +14d.*pg/big", shown, re.S), shown)
        expect("UTC is reported", "2020-12-24T10:00:00" in
               typed("snapshot", "create", "pg", "--at", "2020-12-24 10:00", admin=east, want=1).stderr)
        for reason, recorded in (("-h", "-h"), ("--json", "--json"), ("Zürich\n", r"Zürich\n"), ("ü" * 200, "ü" * 127)):
            p = typed("failover", "pg", "--reason", reason, "--to", "east", admin=east)
            events = c.ctl("east", "events")["events"]
            expect("the reason is recorded", any(e["reason"].endswith(": " + recorded) for e in events), events)
            expect("only a long reason is cut", p.stdout == "done\n" and ("too long" in p.stderr) == (len(reason) > 99))
        c.ctl("east", "snapshot", "create", "pg@monday")
        for line, words in (("sw", "switchover"), ("--json group sh", "show"), ("group set pg --ac", "--ack"),
                            ("group set pg --ack ", "journaled received"), ("group set pg --on-full=e", "enospc"),
                            ("volume resize ", "pg/big pg/db"), ("rollback --force pg@", "pg@monday"),
                            ("mount pg/db@", "pg/db@monday")):
            wait_for(f"'{line}' completes to {words}", 20, lambda: complete(east, line) == words)


def test_a_partial_last_block_survives_everything():
    size = MIB + 512
    last, added = f"-P 7 {size - 1024} 1024", f"-P 0 {size} 1024"
    with Sites() as c:
        c.create(size="1MiB")
        site = c.in_sync()
        other = "west" if site == "east" else "east"
        c.ctl(site, "volume", "create", "pg/odd", "--size", str(size), "--block-size", "512")
        expect("the size is exact", int(c.sh(["nbdinfo", "--size", c.uri(site, "pg/odd")])) == size)
        c.do_io(site, f"write {last}", volume="pg/odd")
        c.snapshot(site, "small")
        c.ctl(site, "volume", "resize", "pg/odd", "--size", "+1k")
        c.ctl(other, "resync", "pg", "--wait")
        c.ctl(c.in_sync(), "verify", "pg")
        c.ctl(site, "snapshot", "export", "pg@small", c.path(site, "archive"))
        c.in_sync()
        c.kill(site)
        c.wait_state(other, "degraded", role="primary")
        c.do_io(other, f"read {last}", f"read {added}", volume="pg/odd")
        expect("the store is clean", c.checks_clean(site))
        archive = Path(c.path(site, "archive")).read_bytes()
    with Sites() as c:
        Path(c.path("east", "archive")).write_bytes(archive)
        c.ctl("east", "snapshot", "import", c.path("east", "archive"))
        c.do_io("east", f"read {last}", volume="pg/odd@small")


def test_long_commands_report_progress():
    with Sites(stores=1) as c:
        with open(c.path("east", "config"), "a", encoding="utf-8") as config:
            config.write("\nscrub: {bandwidth: 4MiB/s}\n")
        c.create_local()
        c.do_io("east", "write 0 8M")
        c.snapshot("east", "full")
        c.restart("east")
        c.wait_state("east", "single", role="primary")
        east, archive = c.path("east", "admin"), c.path("east", "archive")
        for args, pattern in ((["scrub"], r"scrub: .* of 8 MiB \(\d+%\)"),
                              (["snapshot", "export", "pg@full", archive], r"export: .* of 8 MiB")):
            progress = typed(*args, "--progress", admin=east).stderr
            expect(f"{args} reports progress", re.search(pattern, progress), progress)
        expect("scripts get no progress", typed("store", "grow", "--size", "+8M", admin=east).stderr ==
               "twinshore: note: the size of the store is now 72MiB\n")
        expect("the store has grown", c.status("east")["store"]["size"] == 72 * MIB)


def test_archives_are_protected_and_verified():
    with Sites() as c:
        def snapshot(*args, want=0):
            return typed("snapshot", *args, admin=c.path("east", "admin"), want=want).stderr

        full, delta, bad = (Path(c.path("east", name)) for name in ("full.tsa", "delta.tsa", "bad.tsa"))
        c.create_local()
        bad.write_bytes(os.urandom(2 * MIB))  # incompressible, so the import takes several messages
        c.do_io("east", f"write -s {bad} 0 2M")
        c.snapshot("east", "one")
        c.do_io("east", "write -P 7 0 4k", "discard 1M 1M")
        c.snapshot("east", "two")
        expect("a new file needs no note", snapshot("export", "pg@two", full, "--no-clobber") == "")
        snapshot("export", "pg@one", full, "--force")
        good = full.read_bytes()
        snapshot("export", "pg@two", full, "--no-clobber", want=1)
        snapshot("export", "pg@absent", full, "--force", want=4)
        expect("failed exports keep the file", full.read_bytes() == good)
        snapshot("export", "pg@two", delta, "--since", "one")
        for intact in (full, delta):
            expect("an intact archive passes", c.ctl("east", "snapshot", "import", str(intact))["existed"])
        for damaged in (good[:-1], good + b"x", good[:MIB] + bytes(16) + good[MIB + 16:], delta.read_bytes()[:-1]):
            bad.write_bytes(damaged)
            expect("damage is found", "bad.tsa: the archive is" in snapshot("import", bad, want=1))
        for group in ("resumed", "adopted", "removed"):
            error = snapshot("import", full, bad, "--as", group, want=1)
            expect("the remainder is named", f"{group} remains with the archives up to {full}" in error, error)
        snapshot("import", full, delta, "--as", "resumed")
        c.do_io("east", "read -P 7 0 4k", volume="resumed/db")
        c.ctl("east", "group", "adopt", "adopted", "--force")
        c.ctl("east", "group", "delete", "removed", "--force")
        expect("a name in use", "choose another name" in snapshot("import", full, "--as", "pg", want=1))
        c.ctl("east", "clone", "pg@one", "test")
        c.ctl("east", "snapshot", "delete", "resumed@one")  # same UUID as pg@one, but it has no clone
        c.refuses("east", "base of test", "snapshot", "delete", "pg@one")


def test_commands_report_what_they_did():
    with Sites() as c:
        def east(line, want=0):
            p = typed(*line.split(), admin=c.path("east", "admin"), want=want)
            return p.stdout + p.stderr

        c.create("8MiB")
        east("group set pg --history 1h")
        c.refuses("west", "cannot verify", "verify", "pg")
        c.refuses("east", "known sites: east, west", "group", "create", "other", "--sync", "wset")
        with subprocess.Popen(["qemu-io", "-f", "raw", c.uri("east")],
                              stdin=subprocess.PIPE, stdout=subprocess.DEVNULL):
            wait_for("the refusal counts the client", 30, lambda:
                     "1 volume, 0 snapshots and 1 connected client;" in east("group delete pg", want=1))
        for word in ("all", "none", "any", "*"):
            expect(f"{word} gets a note", "--allow off" in east(f"group set pg --allow {word}"))
        east("group set pg --allow alice:rw,uid:root:ro")
        expect("entries are normalized", "alice,uid:0:ro\n" in east("group show pg"))
        east("group set pg --allow off")
        expect("the new size", "now 9MiB" in east("volume resize pg/db --size +1M"))
        expect("events by age", east("events --since 1h").startswith("1 "))
        expect("events by time", east("events --since 2200-01-01T00:00:00Z") == "")
        before = time.time()
        at = wait_for("a point in time", 30, lambda: c.run("east", "snapshot", "create", "pg", "--at=-1s")[1].get("at"))
        expect("the recovered time", before - 1.001 <= datetime.fromisoformat(at).timestamp() <= time.time() - 1, at)
        c.do_io("east", *["write 0 4M"] * 6)
        wait_for("a short history is shown", 30, lambda:
                 all("shorter than configured" in east(line) for line in ("status", "group show pg")))
        c.in_sync()
        east("switchover pg --to west")
        wait_for("only the takeover is counted", 30, lambda:
                 [c.metric(site, "twinshore_failovers_total") for site in ("east", "west")] == [0, 1])
