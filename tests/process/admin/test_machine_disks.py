# SPDX-License-Identifier: Apache-2.0
"""`store format`, `machine add` and the operator agree on which disks are blank, and their advice works."""
import glob
import json
import os

import pytest

from cluster import BUILD, Cluster, Failed, find_bin
from marks import needs_root
from test_machine import SPARE, WEST, bed_fixture, namespaces  # noqa: F401

MIB = 1 << 20
SIZE = 64 * MIB
ADD = f"machine add cluster --release release --site north={SPARE} --store"
# The offset and length of data without a known signature.
CONTENTS = {"a new dm-crypt device": (0, SIZE), "a partition whose table is gone": (MIB, 4096),
            "the place of an MD 0.90 label": (SIZE - 128 * 1024, 4096), "the limit of the start": (8 * MIB - 1, 1),
            "the limit of the end": (SIZE - 8 * MIB, 1)}


def fill(disk, offset=0, length=0):
    content = (bytes(offset) + os.urandom(length).replace(b"\0", b"x")).ljust(SIZE, b"\0")
    with open(disk, "r+b") as file:
        file.write(content)
        os.fsync(file)
    return content


def read(disk):
    with open(disk, "rb") as file:
        return file.read()


@pytest.fixture
def device(tmp_path):
    Cluster.sh(["truncate", f"--size={SIZE}", str(tmp_path / "disk")])
    path = Cluster.sh(["losetup", "--find", "--partscan", "--show", str(tmp_path / "disk")]).strip()
    (tmp_path / "disk").unlink()
    yield path
    Cluster.sh(["losetup", "--detach", path])


@pytest.mark.may_skip
@needs_root("/dev/loop-control")
def test_unknown_data_is_refused_until_the_advice_is_followed(device, bed):
    bed.start()
    bed.run(f"twinshore {ADD} {device} --dry-run; twinshore store format {device}")
    for name, place in CONTENTS.items():
        content = fill(device, *place)
        bed.refuses("contains other data", f"{ADD} {device} --dry-run")
        bed.refuses("contains other data", f"store format {device}", 3)
        assert read(device) == content, name

    content = fill(device, 0, SIZE)
    advice = bed.run(f"twinshore {ADD} {device}", 1).partition(" run: ")[2]
    uuid = bed.run(advice).split()[-1]
    formatted = read(device)
    for label in 64 * 1024, MIB, SIZE - MIB, SIZE - 8192:
        assert formatted[label:label + 512] != content[label:label + 512], "no old label survives"
    bed.run(f"twinshore {ADD} {device}")
    assert bed.ask("status --on north")["store"]["uuid"] == uuid


@pytest.mark.may_skip
@needs_root("/dev/loop-control")
def test_the_operator_admits_no_node_whose_disk_would_be_refused(device, tmp_path):
    pod = """mount -t tmpfs pod "$0"; cd "$0"; mkdir data; cp "$@" .
             for d in dev proc usr lib lib64; do [ ! -e /$d ] || { mkdir $d; mount --rbind /$d $d; }; done"""
    programs = [find_bin(BUILD, name) for name in ("twinshore", "twinshore-operator")]

    def problem():
        script = f"{pod}; PATH=/:$PATH chroot . twinshore-operator inspect 1GiB '' {device} >&2; cat report"
        return json.loads(Cluster.sh(["unshare", "--mount", "sh", "-ec", script, str(tmp_path), *programs]))["problem"]
    assert problem() == ""
    for name, place in CONTENTS.items():
        fill(device, *place)
        assert "contains other data" in problem(), name


@pytest.mark.may_skip
@needs_root("/dev/loop-control")
def test_a_forced_format_spares_a_held_disk_and_leaves_no_partitions(device):
    erase = [find_bin(BUILD, "twinshore"), "store", "format", "--force", device]
    partitions = f"/sys/block/{os.path.basename(device)}/*/partition"
    content = fill(device, 0, 512)
    with open(os.open(device, os.O_RDONLY | os.O_EXCL), "rb"), pytest.raises(Failed, match="Check with lsblk"):
        Cluster.sh(erase)
    assert read(device) == content
    Cluster.sh(["addpart", device, "1", "32768", "32768"])
    Cluster.sh(erase)
    assert not glob.glob(partitions)


def test_a_used_store_is_refused_and_a_blank_file_is_formatted(bed):
    bed.start()
    bed.on(WEST, "systemctl stop twinshored; cp /var/lib/twinshore/store $MACHINES/used; systemctl start twinshored")
    bed.on(SPARE, "mkdir /var/lib/old; cp $MACHINES/used /var/lib/old; truncate -s 80M /var/lib/old/blank")
    bed.run("twinshore wait pg --for in-sync --timeout 1m")
    for _ in "without packages", "after the first attempt":
        bed.refuses("has been used", f"{ADD} /var/lib/old/used")
    bed.on(SPARE, "cmp $MACHINES/used /var/lib/old/used")
    bed.run(f"twinshore {ADD} /var/lib/old/blank")
    assert bed.ask("status --on north")["store"]["size"] == 80 * MIB
