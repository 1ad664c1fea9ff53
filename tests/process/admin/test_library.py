#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The client library's typed interface, and what releases have promised.

library_abi.txt lists the stable library's symbols with their versions and types, its enum values and its struct
layouts, and the symbols of libtwinshore 0.3. For a release, running this file adds new lines. None is ever removed.
"""
import hashlib
import re
import subprocess
import tempfile
from pathlib import Path

import cluster
from cases import Sites
from cluster import wait_for
from scenes import expect

ROOT, BUILD = Path(__file__).resolve().parents[3], Path(cluster.BUILD)
LIST, LIBRARIES = Path(__file__).with_name("library_abi.txt"), BUILD / "tools/lib/client"
HEADER = re.sub(r"/\*.*?\*/", "", (ROOT / "tools/lib/client/twinshore_stable.h").read_text(), flags=re.S)
ENUMS = {name: re.findall(r"\w+", body) for name, body in re.findall(r"enum (\w+) \{(.*?)\}", HEADER, re.S)}
RELEASED_PROGRAM = "1e1171fdc94fc97ef920ceb0849423eb227cdccc5aa8ae9f279d9a85a7e5dabc"


def output(*command):
    return subprocess.run(list(map(str, command)), check=True, capture_output=True, text=True, timeout=120).stdout


def symbols(library):
    return output("nm", "--dynamic", "--defined-only", "--format=just-symbols", library).split()


def soname(library):
    return re.search(r"soname: \[(.*)\]", output("readelf", "--dynamic", library))[1]


def enum_values():
    """As the compiler sees them."""
    lines = "".join(f'printf("{name} %d\\n", {name});' for names in ENUMS.values() for name in names)
    with tempfile.TemporaryDirectory(dir=BUILD) as work:
        Path(work, "a.c").write_text(f"#include <stdio.h>\n#include <twinshore_stable.h>\nint main(void){{{lines}}}")
        output("cc", "-Wall", "-Werror", f"-I{ROOT}/tools/lib/client", f"{work}/a.c", "-o", f"{work}/a")
        return {name: int(value) for name, value in map(str.split, output(f"{work}/a").splitlines())}


def inventory():
    stable = LIBRARIES / "libtwinshore-stable.so"
    declarations = re.findall(r"^\w[^;{}#]*\bts_\w+\([^;]*\);|^struct \w+ \{.*?^\};", HEADER, re.S | re.M)
    return {f"soname {soname(stable)}", *(f"symbol {s}" for s in symbols(stable) if s.startswith("ts_")),
            *(" ".join(text.split()) for text in declarations),
            *(f"enum {name} {value}" for name, value in enum_values().items())}


def record():
    LIST.write_text("".join(sorted(f"{line}\n" for line in {*LIST.read_text().splitlines(), *inventory()})))


def test_the_released_interfaces_are_unchanged():
    present = {*inventory(), *(f"0.3 {s}" for s in symbols(LIBRARIES / "libtwinshore.so"))}
    missing = set(LIST.read_text().splitlines()) - present
    expect("nothing is missing", not missing, sorted(missing))
    declared = set(re.findall(r"\b(ts_\w+)\(", HEADER))
    exported = {s.partition("@@TWINSHORE_")[0] if "@@" in s else f"{s} (no version)"
                for s in symbols(LIBRARIES / "libtwinshore-stable.so") if not s.startswith("TWINSHORE_")}
    expect("exactly the header's functions are exported, with a version", declared == exported, declared ^ exported)
    # test_remote_admin.py and the installation test compile and run it.
    program = (ROOT / "tests/process/lib/library_user.c").read_bytes()
    expect("the program of 0.3.0 has not been adapted", hashlib.sha256(program).hexdigest() == RELEASED_PROGRAM)


def test_the_enums_have_the_numbers_of_the_protocol():
    values = enum_values()
    messages = re.findall(r"message (\w+) \{(.*?)\}", (ROOT / "proto/admin_codes.proto").read_text(), re.S)
    for message, body in messages:
        names = ENUMS["ts" + re.sub("[A-Z]", lambda m: "_" + m[0].lower(), message)]
        prefix = names[0].removesuffix("UNKNOWN")
        codes = {prefix + name: int(number) for name, number in re.findall(r"(\w+) = (\d+);", body)}
        expect(f"{message} agrees", codes == {name: values[name] for name in names}, codes)
    expect("the protocol has codes", len(messages) >= 8)


def test_each_soname_has_a_package_of_its_own():
    control = (ROOT / "debian/control").read_text()
    for library in "libtwinshore", "libtwinshore-stable":
        name = soname(LIBRARIES / f"{library}.so")
        package = name.replace(".so.", "")
        stanza = re.search(rf"^Package: {re.escape(package)}\n(.+\n)+", control, re.M)
        expect(f"{package} displaces no other", stanza and not re.search("Conflicts|Breaks|Replaces", stanza[0]))
        files = (ROOT / f"debian/{package}.install").read_text().split()
        expect(f"{package} has only files of its soname", files == [f"usr/lib/*/{name}*"], files)
    names = {(LIBRARIES / "libtwinshore.so").resolve().name, soname(LIBRARIES / "libtwinshore.so")}
    expect("no file has a name of the 0.3 package", not names & {"libtwinshore.so.0.3", "libtwinshore.so.0.3.0"})


def test_the_typed_functions_follow_a_group():
    values = enum_values()

    def call(*args):
        addresses = ",".join(c.path(site, "admin") for site in ("west", "east"))
        return output(BUILD / "tests/process/library_typed_user", addresses, *args).split()

    def shows(site, *names):
        expected = [site, "pg", *(str(values[f"TS_{name}"]) for name in names)]
        wait_for(f"the lookup gives {names} at {site}", 60, lambda: call("lookup", "pg")[:len(expected)] == expected)

    with Sites() as c:
        c.create("8MiB")
        shows("east", "ROLE_PRIMARY", "GROUP_IN_SYNC", "REASON_NONE", "MODE_SYNC", "PEER_STREAMING", "QUORUM_OK",
              "STORE_OK")
        expect("a list has the group", call("list")[:2] == ["west", "pg"])
        expect("an unknown group is not found", call("lookup", "none") == ["error", "not_found"])
        for label, ours, name in (("a=b", "a", "OWNED_BY_NOBODY"), ("csi/owner=a", "a", "OWNED_BY_US"),
                                  ("a=c", "b", "OWNED_BY_OTHER"), ("csi/released=true", "a", "RELEASED_BY_US")):
            c.ctl("east", "label", "set", "pg", label)
            expect(f"it is {name}", call("owner", "pg", ours) == [str(values[f"TS_{name}"])])
        for _ in range(2):
            expect("a switchover succeeds, and can be repeated", call("promote", "pg", "west") == [])
            shows("west", "ROLE_PRIMARY", "GROUP_IN_SYNC")
        c.ctl("west", "demote", "pg")
        wait_for("the JSON has the code", 60, lambda: c.group("west")["reason_code"] == "demoted")
        wait_for("a demoted group is promoted", 60, lambda: call("promote", "pg", "east") == [])
        shows("east", "ROLE_PRIMARY", "GROUP_IN_SYNC")
        c.stop("west")
        shows("east", "ROLE_PRIMARY", "GROUP_DEGRADED", "REASON_PEER_OUT_OF_SYNC", "MODE_SYNC", "PEER_DOWN")
        expect("absence is not claimed during an outage", call("lookup", "none") == ["error", "unreachable"])
        c.stop("east")
        c.start("west")
        shows("west", "ROLE_SECONDARY", "GROUP_BLOCKED", "REASON_PRIMARY_UNREACHABLE")
        expect("a failover that could lose data is refused", call("promote", "pg", "west")[0] == "error")
        expect("it has changed nothing", c.group("west")["primary"] == "east")
        c.start("east")
        site = c.in_sync()
        c.kill("witness")
        for member in c.sites:
            c.reboot(member)
        c.start("witness")
        c.start(site)
        wait_for("a reboot has its own code", 60,
                 lambda: call("lookup", "pg")[4:5] == [str(values["TS_REASON_NO_WATERMARK"])])


if __name__ == "__main__":
    record()
