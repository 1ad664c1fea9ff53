#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""input_test.py BUILD [CASE...]: the command line as people use it: values, typos, help, completion and progress."""
import os
import re
import subprocess
import sys
from pathlib import Path

from cases import MIB, Sites, main
from cluster import wait_for
from scenes import expect

ROOT = Path(__file__).resolve().parents[2]
PROGRAM = str(Path(sys.argv[1], "tools/ctl/twinshore").resolve())


def typed(*args, admin="/nonexistent", want=0):
    p = subprocess.run([PROGRAM, "--admin", admin, *args], capture_output=True, text=True, timeout=90, check=False)
    expect(f"{args} exits with {want}", p.returncode == want, p)
    return p


def mistakes_name_their_cause():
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


def help_covers_every_command_and_option():
    pages = [typed("--help").stdout]
    for command in re.findall(r'^COMMAND\("(.*?)"', (ROOT / "tools/ctl/commands.tbl").read_text(), re.M):
        pages.append(typed(*command.split(), "-h").stdout)
        expect(f"{command} has an example", f"\n  twinshore {command}" in pages[-1], pages[-1])
        for option in re.findall(r"^  (--[a-z-]+)", pages[-1], re.M):
            error = typed(*command.split(), f"{option}=1", "--end-of-test", want=2).stderr
            expect(f"{command} accepts {option}", "'--end-of-test'" in error, error)
    text = "".join(pages)
    expect("help fits in 80 columns", max(map(len, text.splitlines())) <= 80, max(text.splitlines(), key=len))
    source = "".join(f.read_text() for f in (ROOT / "tools/ctl").glob("cmd_*.c"))
    aliases = {"--space", "--branch-keep"}
    for option in set(re.findall(r'\{"(--[a-z-]+)", [^{}]*false\}', source)) - aliases:
        expect(f"{option} is documented", f"\n  {option} " in text)


def complete(admin, line):
    script = '. "$0"; COMP_LINE=$1 COMP_POINT=${#1}; _twinshore twinshore "${1##*[ =]}"; echo "${COMPREPLY[@]}"'
    return subprocess.check_output(["bash", "-c", script, ROOT / "tools/completion/twinshore", f"{PROGRAM} {line}"],
                                   env=dict(os.environ, TWINSHORE_ADMIN=admin), text=True).strip()


def values_take_effect():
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
                            ("volume resize ", "pg/big pg/db"), ("rollback --force pg@", "pg@monday")):
            wait_for(f"'{line}' completes to {words}", 20, lambda: complete(east, line) == words)


def a_partial_last_block_survives_everything():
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


def long_commands_report_progress():
    with Sites() as c:
        with open(c.path("east", "config"), "a", encoding="utf-8") as config:
            config.write("\nscrub: {bandwidth: 4MiB/s}\n")
        c.create_local()
        c.do_io("east", "write 0 8M")
        c.snapshot("east", "full")
        c.restart("east")
        c.wait_state("east", "single", role="primary")
        east, archive = c.path("east", "admin"), c.path("east", "archive")
        for args, pattern in ((["scrub"], r"scrub: .* of 16 MiB \(\d+%\)"),
                              (["snapshot", "export", "pg@full", archive], r"export: .* of 8 MiB")):
            progress = typed(*args, "--progress", admin=east).stderr
            expect(f"{args} reports progress", re.search(pattern, progress), progress)
        expect("scripts get no progress", typed("store", "grow", "--size", "+8M", admin=east).stderr == "")
        expect("the store has grown", c.status("east")["store"]["size"] == 72 * MIB)


if __name__ == "__main__":
    sys.exit(main(mistakes_name_their_cause, help_covers_every_command_and_option, values_take_effect,
                  a_partial_last_block_survives_everything, long_commands_report_progress))
