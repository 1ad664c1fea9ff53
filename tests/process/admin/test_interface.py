# SPDX-License-Identifier: Apache-2.0
"""Everything that a release offered is still there.

interface.txt lists the released commands, options, configuration keys, protocol fields, JSON keys and
metrics.  The test takes the same inventory of BUILD, from its help, its manual pages and a running pair,
and fails for each listed line that is missing.  After a release, add the inventory of its build and
source tree to the list.  Lines are never removed.

    PYTHONPATH=tests/process/lib TS_BUILD=BUILD python3 tests/process/admin/test_interface.py --record SOURCE
"""
import json
import re
import subprocess
import sys
from pathlib import Path

import cluster
from cluster import wait_for
from protection import Protected
from scenes import expect

BUILD = Path(cluster.BUILD)
LIST = Path(__file__).with_name("interface.txt")

# Run in this order at the primary, with DIR for a scratch directory.
SESSION = """\
ping
group set pg --history 1h --async south --rpo 5m --bandwidth 50MiB/s@08:00-18:00 --quota 1GiB
group create ship --async south --mode snapshot --every 1h
volume create pg/log --size 1MiB --label a=b
volume resize pg/log --size 2MiB
volume set pg/log --iops 100
snapshot create pg --name one --label a=b
snapshot create pg --name two
snapshot hold pg@one --until 1h
snapshot list pg
snapshot show pg@one
volume clone pg/log@one pg/copy
volume list
label set pg c=d
label list
label delete pg c
holder set pg/log node
holder list
holder release pg/log
deny add pg 10.0.0.1
deny list
deny remove pg 10.0.0.1
diff pg@one pg@two
diff pg/db@one pg/db@two
snapshot export pg@two DIR/archive
snapshot import DIR/archive --as imported
clone pg@one cloned
group delete cloned --force
rollback pg@two
volume delete pg/log
backup target add t DIR/repo --key-file DIR/key --generate-key
backup target list
backup create pg@two
backup list
backup verify
backup restore pg --as restored
backup prune pg --keep 1
policy set pg nightly --daily 02:00 --keep 2 --backup t
policy run pg nightly
policy pause pg nightly
policy resume pg nightly
policy list
drill pg --at east
assess pg --rto 1h
plan capacity --data 1GiB
pause pg south
resume pg south
scrub pg
verify pg
df
explain pg
events
quorum status
group list
group show pg
status
store grow --size +64MiB
snapshot delete pg@absent
policy delete pg nightly
switchover pg --to west"""


def twinshore(*args):
    p = subprocess.run([BUILD / "tools/cmd/ctl/twinshore", *args], capture_output=True, text=True, timeout=90,
                       check=False)
    return p.stdout + p.stderr


def command_line():
    """An option counts only if the parser accepts it."""
    overview = twinshore("--help", "all")
    commands = re.findall(r"^  ([a-z]+(?: [a-z]+)*)(?:  |$)", overview.split("\nOptions:")[0], re.M)
    yield from (f"option twinshore {option}" for option in re.findall(r"^  (--[a-z-]+)", overview, re.M))
    for command in commands:
        options = re.findall(r"^  (--[a-z-]+)", twinshore(*command.split(), "--help"), re.M)
        error = twinshore(*command.split(), *[option + "=1" for option in options], "--end-of-test")
        expect(f"{command} accepts its options", "'--end-of-test'" in error, error)
        yield f"command {command}"
        yield from (f"option {command} {option}" for option in options)


def manual_pages():
    for page, kind in (("twinshored.yaml.5", "config"), ("twinshore-witness.8", "witness"), ("twinshored.8", "daemon")):
        text = (BUILD / "tools/deploy/man" / page).read_text().replace("\\-", "-")
        yield from (f"{kind} {name}" for name in re.findall(r"^\.TP\n\.B[IR]? \"?([a-z-][\w.\[\]-]*)", text, re.M))


def protocol(source):
    text = re.sub(r"//.*", "", "".join(path.read_text() for path in source.glob("proto/admin*.proto")))
    for block in text.split("\nmessage ")[1:]:
        for kind, name, number in re.findall(r"((?:repeated )?\w+) (\w+) = (\d+);", block):
            yield f"field {block.split()[0]} {number} {kind} {name}"


def key_paths(value, path=""):
    if isinstance(value, list):
        for item in value:
            yield from key_paths(item, path + "[]")
    elif isinstance(value, dict):
        for key, item in value.items():
            yield f"{path}.{key}"
            yield from key_paths(item, f"{path}.{key}")


def documents(line, document):
    command = re.match(r"(?:(?!pg\b)[a-z]+ ?){1,3}", line).group().strip()
    return (f"json {command} {path}" for path in key_paths(document))


def running_pair():
    with Protected(size="128MiB", south="distant", stores=1) as c:
        c.create("8MiB")
        for line in SESSION.splitlines():
            if line.startswith("snapshot create"):
                c.do_io("east", f"write -P {len(line) + ord(line[-1])} 0 64k")
            if line.startswith(("verify", "switchover")):
                wait_for("both replicas stream", 60,
                         lambda: [p["state"] for p in c.group("east")["peers"]] == ["streaming"] * 2)
            if line == "group list":
                wait_for("the agent reports the drill", 60,
                         lambda: any("rto_seconds" in task for task in c.group("east")["protection"]))
            if line.startswith("policy delete"):
                for name, labels in re.findall(r"^(\w+)(\{.*\})? \S+$", c.metrics("east"), re.M):
                    yield f"metric {name}"
                    yield from (f"metric {name} {label}" for label in re.findall(r'(\w+)="', labels))
            rc, document = c.run("east", *line.replace("DIR", c.dir).split())
            if rc == 2 and "--record" in sys.argv:  # that release lacks the command
                continue
            expect(f"{line} has the usual result", ("error" in document) == ("absent" in line), (rc, document))
            yield from documents(line, document)
        c.stop("east")
        for command in ("store check", "store inspect"):
            yield from documents(command, json.loads(twinshore("--json", *command.split(), c.store_paths("east")[-1])))


def inventory(source):
    return {*command_line(), *manual_pages(), *protocol(source), *running_pair()}


def test_nothing_is_missing():
    released = LIST.read_text().splitlines()
    missing = sorted(set(released) - inventory(Path(__file__).resolve().parents[3]))
    expect("everything that was released is present", not missing, "\n" + "\n".join(missing))


if __name__ == "__main__" and sys.argv[1] == "--record":
    lines = inventory(Path(sys.argv[2])) | set(LIST.read_text().splitlines())
    LIST.write_text("".join(line + "\n" for line in sorted(lines)))
