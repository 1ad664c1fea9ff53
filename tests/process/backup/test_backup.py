# SPDX-License-Identifier: Apache-2.0
"""What backup tools need, of one real site: where a volume has data, and what has changed since a snapshot.
The changes since "monday", found by nbdinfo and read from the volume (and from a later snapshot), make a copy of monday
into a copy of today.
"""
import filecmp
import json
import os
import shutil
import subprocess
import tempfile

from alone import Alone
from cluster import BUILD, Failed
from volume_data import volume_data

MIB = 1 << 20
SIZE = 600 * MIB
ENV = dict(os.environ, PATH="/usr/bin:/bin:" + os.environ["PATH"])  # nbdsh takes the first python3


def run(*args, fail=False):
    p = subprocess.run(args, capture_output=True, text=True, timeout=120, check=False, env=ENV)
    if (p.returncode != 0) != fail:
        raise Failed(f"{' '.join(args)}: exit {p.returncode}: {p.stderr} {p.stdout[-300:]}")
    return p.stdout


def check(fact, ok, detail=""):
    print(("ok " if ok else "FAILED ") + fact, detail if not ok else "")
    if not ok:
        raise Failed(fact)


def extents(uri, context):
    found = json.loads(run("nbdinfo", "--json", f"--map={context}", uri))
    at = 0
    for e in found:
        check_quiet(e["offset"] == at and e["length"] > 0, f"{context}: {e} after {at}")
        at += e["length"]
    check_quiet(at == SIZE, f"{context} ends at {at}")
    return found


def check_quiet(ok, detail):
    if not ok:
        raise Failed(detail)


def write_at(path, off, data):
    with open(path, "r+b") as f:
        f.seek(off)
        f.write(data)


def apply_delta(uri, context, copy):
    """What a backup tool does; the bytes it had to read."""
    changed = 0
    with open(copy, "r+b") as out:
        for e in extents(uri, context):
            if e["type"] & 1 == 0:
                continue
            out.seek(e["offset"])
            if e["type"] & 2:
                out.write(bytes(e["length"]))
                continue
            changed += e["length"]
            code = (f"import sys\nfor at in range({e['offset']}, {e['offset'] + e['length']}, 1 << 20):\n"
                    f"    sys.stdout.buffer.write(h.pread(min(1 << 20, {e['offset'] + e['length']} - at), at))")
            p = subprocess.run(["nbdsh", "-u", uri, "-c", code], capture_output=True, timeout=120, check=True,
                               env=ENV)
            out.write(p.stdout)
    return changed


def scenario(site, folder):
    image, copy = os.path.join(folder, "image"), os.path.join(folder, "copy")
    uri = site.uri()
    with open(image, "wb") as f:
        f.truncate(SIZE)
    for at in (0, 100 * MIB, 599 * MIB):
        write_at(image, at, volume_data(MIB, dense=True))
    run("nbdcopy", "--flush", image, uri)
    data = sum(e["length"] for e in extents(uri, "base:allocation") if e["type"] == 0)
    check("the map tells three mebibytes of data", data == 3 * MIB, str(data))
    mapped = json.loads(run("qemu-img", "map", "--output=json", "-f", "raw", uri))
    check("qemu-img sees the same", sum(e["length"] for e in mapped if e["data"]) == 3 * MIB, str(mapped))
    site.ctl("snapshot", "create", "pg", "--name", "monday")
    shutil.copyfile(image, copy)
    check("nothing has changed yet", all(e["type"] == 0 for e in extents(uri, "twinshore:delta:monday")))
    for at in (MIB // 2, 300 * MIB):
        write_at(image, at, volume_data(MIB, dense=True))
    write_at(image, 599 * MIB, bytes(MIB))
    run("nbdsh", "-u", uri, "-c", f"h.trim({MIB}, {599 * MIB})", "-c", f"f = open('{image}', 'rb')",
        "-c", f"f.seek({MIB // 2}); h.pwrite(f.read({MIB}), {MIB // 2})",
        "-c", f"f.seek({300 * MIB}); h.pwrite(f.read({MIB}), {300 * MIB}); h.flush()")
    changed = apply_delta(uri, "twinshore:delta:monday", copy)
    check("a copy of monday with the delta is the volume", filecmp.cmp(image, copy, shallow=False))
    check("little more than what was written had to be read", 2 * MIB <= changed <= 3 * MIB, str(changed))
    site.ctl("snapshot", "create", "pg", "--name", "tuesday")
    run("nbdsh", "-u", uri, "-c", f"h.zero({50 * MIB}, {80 * MIB})")
    snapshot = uri.replace("pg/db", "pg/db@tuesday")
    check("the same between two snapshots", sum(e["length"] for e in extents(snapshot, "twinshore:delta:monday")
                                                if e["type"] == 1) == changed)
    run("nbdinfo", "--map=twinshore:delta:friday", uri, fail=True)
    listed = run("nbdinfo", "--json", uri)
    check("contexts are listed", "twinshore:delta:tuesday" in listed, listed)
    run("qemu-img", "compare", "-f", "raw", "-F", "raw", image, snapshot)
    check("qemu-img compares the snapshot", True)


def test_incremental_backup_over_nbd():
    with tempfile.TemporaryDirectory(prefix="ts-backup-") as folder:
        site = Alone(BUILD, os.path.join(folder, "site"), os.path.join(folder, "store"))
        try:
            site.format("512MiB")
            site.start()
            site.create(str(SIZE))
            scenario(site, folder)
            site.end(15)
        finally:
            site.end()
