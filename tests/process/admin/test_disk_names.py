# SPDX-License-Identifier: Apache-2.0
"""Disks that get other names, on simulated machines with a /dev of their own."""
import contextlib
import os
import re

import pytest

from cluster import Cluster, wait_for
from marks import needs_root
from releases import PREVIOUS, release_build
from test_machine import CONFIG, EAST, OTHER, SPARE, VOLUME, WEST, WITNESS
from test_machine import bed_fixture, machines, namespaces  # noqa: F401

pytestmark = [pytest.mark.may_skip, needs_root("/dev/loop-control")]
FILE, BY_ID = "/var/lib/twinshore/store", "/dev/disk/by-id"
OWN_DEV = f"""mkdir /run/dev; mount -t tmpfs -o mode=755 dev /run/dev
    cd /dev; cp -a null zero random urandom fd std* /run/dev
    mkdir /run/dev/shm; mount --rbind shm /run/dev/shm; mount --rbind /run/dev /dev; mkdir -p {BY_ID} /dev/mapper"""
IN_SYNC = "twinshore wait pg --for in-sync --timeout 2m"


class Disks:
    """The kernel and udev of the machines.  A disk with a serial number in lowercase has no link."""

    def __init__(self, bed, stack):
        self.bed, self.stack, self.minors, self.machines = bed, stack, {}, set()

    def minor(self, serial):
        if serial not in self.minors:
            image = self.bed.work / f"disk-{serial}"
            Cluster.sh(["truncate", "--size=64M", str(image)])
            device = Cluster.sh(["losetup", "--find", "--show", str(image)]).strip()
            self.stack.callback(Cluster.sh, ["losetup", "--detach", device])
            self.minors[serial] = os.minor(os.stat(device).st_rdev)
        return self.minors[serial]

    def name(self, address, **serials):
        script = f"rm -f /dev/sd* {BY_ID}/*" if address in self.machines else OWN_DEV
        self.machines.add(address)
        for name, serial in serials.items():
            script += f"\nmknod /dev/{name} b 7 {self.minor(serial)}"
            if serial.isupper():
                script += f"\nln -s ../../{name} {BY_ID}/ata-{serial}"
        self.bed.on(address, f"set -e; {script}")

    def reboot(self, address, **serials):
        self.bed.on(address, "systemctl stop twinshored")
        self.name(address, **serials)
        self.bed.on(address, "systemctl start --no-block twinshored")


@pytest.fixture(name="disks")
def disks_fixture(bed):
    with contextlib.ExitStack() as stack:
        yield Disks(bed, stack)


def listed(bed, address):
    return re.findall(r"/dev/[\w/-]+", bed.on(address, f"grep -v '^#' {CONFIG}"))


def expect_copy_at_west(bed):
    wait_for("west has the group", 60, lambda: bed.try_to("twinshore switchover pg --to west").returncode == 0)
    bed.expect_data()


def follow_advice(bed, command):
    said = bed.run(f"twinshore {command}", 1)
    assert "erase" not in said and "format" not in said, said
    new, old, file = re.search(r"put (\S+) in place of (\S+) in (\S+) there", said).groups()
    bed.on(WEST, f"sed -i 's|{old}|{new}|' {file}; systemctl restart twinshored")
    expect_copy_at_west(bed)


@pytest.mark.full
def test_a_new_disk_is_listed_by_a_link_that_follows_it(bed, disks):
    disks.name(WEST, sdb="A", sdc="B", sdd="C")
    bed.start()
    bed.run(f"twinshore store replace cluster west {FILE} --store /dev/sdc")
    assert listed(bed, WEST) == [f"{BY_ID}/ata-B"]
    assert not bed.ask(f"store replace cluster west {FILE} --store /dev/sdc")["changed"]
    disks.reboot(WEST, sdb="B", sdc="C")
    expect_copy_at_west(bed)
    bed.run("twinshore group create new --store /dev/sdb --on west")
    assert "no other store" in bed.run("twinshore store drain /dev/sdb --on west --dry-run", 1)
    bed.refuses("has no store /dev/sdc", "store drain /dev/sdc --on west --dry-run", 4)
    bed.refuses("by itself", f"store replace cluster west /dev/sdb --store {BY_ID}/ata-B")


@pytest.mark.full
def test_the_typed_name_serves_for_a_dead_disk_and_for_another_machine(bed, disks):
    disks.name(EAST, sdb="A")
    disks.name(WEST, sdb="B")
    disks.name(SPARE, sdb="C", sdc="D")
    sites = f"--site east={EAST} --site west={WEST} --witness {WITNESS}"
    bed.run(f"""twinshore machine create cluster {sites} --store /dev/sdb
        twinshore group create pg --primary east --sync west; twinshore volume create pg/db --size 8MiB; {IN_SYNC}
        twinshore attach pg/db --socket /run/db.sock &> attach.log; qemu-io -f raw -c 'write -P 7 0 1M' {VOLUME}""")
    add = f"twinshore machine add cluster --release release --site north={SPARE}"
    bed.run(f"{add}; {add} --store /dev/sdb")
    assert [listed(bed, address) for address in (EAST, WEST, SPARE)] == [[f"{BY_ID}/ata-{s}"] for s in "ABC"]

    bed.on(SPARE, "ln -s ../sdc /dev/mapper/data")
    bed.run("twinshore store replace cluster north --store /dev/mapper/data")
    assert listed(bed, SPARE) == [f"{BY_ID}/ata-C", "/dev/mapper/data"]
    bed.on(SPARE, "ln -sf ../sdb /dev/mapper/data")
    disks.name(SPARE, sdb="D")
    bed.refuses("that was the name of", "store replace cluster north /dev/sdb --store /dev/sdz")

    disks.reboot(WEST, sdb="E")
    wait_for("west is down", 60, lambda: bed.sites()["west"]["state"] == "down")
    bed.run("twinshore store replace cluster west /dev/sdb --store /dev/sdb")
    assert listed(bed, WEST) == [f"{BY_ID}/ata-E"]
    expect_copy_at_west(bed)


@pytest.mark.full
def test_a_renamed_store_is_found_and_never_offered_for_erasure(bed, disks):
    disks.name(WEST, sdc="a")
    bed.start()
    bed.run(f"twinshore store replace cluster west {FILE} --store /dev/sdc; {IN_SYNC}")
    assert listed(bed, WEST) == ["/dev/sdc"]
    disks.reboot(WEST, sdb="a", sdd="b")
    expect_pointer(bed, "/dev/sdb")
    wait_for("explain points there", 60, lambda: "doctor on its machine" in bed.try_to("twinshore explain pg").stdout)
    elsewhere = "store replace cluster west /dev/sdc --store /dev/sdd"
    bed.refuses("/dev/sdb has a store with groups such as pg", elsewhere)
    bed.run(f"twinshore {elsewhere} --force --dry-run")
    follow_advice(bed, "store replace cluster west /dev/sdc --store /dev/sdb --force")


def expect_pointer(bed, place):
    wait_for("the log says where it is", 60, lambda: f"there is a store on {place};" in bed.on(WEST, "cat ~/log"))
    assert f"there is a store on {place};" in bed.on(WEST, "twinshore doctor || true")


@pytest.mark.full
def test_a_store_is_found_after_a_blank_disk_has_taken_its_name(bed, disks):
    disks.name(WEST, sdb="a", sdc="b")
    bed.start()
    bed.run(f"twinshore store replace cluster west {FILE} --store /dev/sdb; {IN_SYNC}")
    for stop in "true", "systemctl stop twinshored":
        assert "/dev/sdb is a block device" in bed.on(WEST, f"{stop}; twinshore doctor || true")
    disks.reboot(WEST, sdb="b", sdc="a")
    expect_pointer(bed, "/dev/sdc")
    follow_advice(bed, "store replace cluster west /dev/sdb --store /dev/sdb")


@pytest.mark.full
def test_a_store_is_found_after_its_link_has_changed(bed, disks):
    disks.name(WEST, sdb="A", sdc="B")
    bed.start()
    bed.run(f"twinshore store replace cluster west {FILE} --store /dev/sdb; {IN_SYNC}")
    bed.on(WEST, f"mv {BY_ID}/ata-A {BY_ID}/scsi-A; systemctl stop twinshored; systemctl start --no-block twinshored")
    expect_pointer(bed, f"/dev/sdb = {BY_ID}/scsi-A")
    elsewhere = f"store replace cluster west {BY_ID}/ata-A --store /dev/sdc"
    bed.run(f"twinshore {elsewhere} --force --dry-run")
    follow_advice(bed, elsewhere)


@pytest.mark.full
def test_the_installer_of_a_directory_lists_disks_by_their_links(bed, disks):
    disks.name(EAST, sdb="A", sdc="B")
    disks.name(WEST, sdb="c")
    disks.name(SPARE, sdb="D", sdc="E")
    disks.name(OTHER, sdb="F")
    bed.run(f"""twinshore init cluster --cluster --site east={EAST} --site west={WEST} --witness {WITNESS} \\
        --store /dev/sdb; sh cluster/install.sh admin; twinshore wait --for sites-up --timeout 1m""")
    assert [listed(bed, address) for address in (EAST, WEST)] == [[f"{BY_ID}/ata-A"], ["/dev/sdb"]]

    add = f"twinshore machine add cluster --site north={SPARE} --like east.yaml --store /dev/sdb --output out"
    bed.run(f"ssh {EAST} cat {CONFIG} > east.yaml; cp release/apt/bin/* {SPARE}/bin; {add}; cp -r out/north copy")
    bed.on(SPARE, "sh $MACHINES/out/north/install.sh")
    assert listed(bed, SPARE) == [f"{BY_ID}/ata-D"]
    bed.run(add)
    bed.await_report("north", "ata-D")
    bed.run(add)

    disks.name(EAST, sdb="B", sdc="A")
    disks.name(SPARE, sdb="E", sdc="D")
    bed.run("sh cluster/install.sh admin")
    bed.on(SPARE, "sh $MACHINES/out/north/install.sh; sh $MACHINES/copy/install.sh")
    assert [listed(bed, address) for address in (EAST, SPARE)] == [[f"{BY_ID}/ata-A"], [f"{BY_ID}/ata-D"]]
    for address in EAST, SPARE:
        bed.on(address, "cmp -n 8 /dev/sdb /dev/zero")

    add = f"machine add cluster --site south={OTHER} --release release --like east --dry-run"
    assert f"store {BY_ID}/ata-F" in bed.run(f"twinshore {add}")
    bed.refuses("named twice", f"{add} --store /dev/sdb --store {BY_ID}/ata-F", 2)
    disks.reboot(EAST, sdb="B")
    wait_for("east is down", 60, lambda: bed.sites()["east"]["state"] == "down")
    bed.run("twinshore store replace cluster east /dev/sdb --store /dev/sdb")
    assert listed(bed, EAST) == [f"{BY_ID}/ata-B"]


def swap_in_the_drained_disk(bed, disks):
    disks.name(WEST, sdb="a", sdc="b")
    bed.start()
    bed.run(f"twinshore store replace cluster west {FILE} --store /dev/sdb")
    bed.run(f"twinshore store replace cluster west /dev/sdb --store /dev/sdc; {IN_SYNC}")
    bed.refuses("store format --force", "store replace cluster west /dev/sdc --store /dev/sdb")  # nothing is missing
    disks.reboot(WEST, sdb="b", sdc="a")
    wait_for("a copy is missing", 60, lambda: "peer-store-down" in str(bed.ask("status --on east")["groups"]))


def test_a_drained_disk_under_the_name_of_its_successor_is_reported(bed, disks):
    swap_in_the_drained_disk(bed, disks)
    for command in "doctor", "status --cluster":
        said = bed.try_to(f"twinshore {command}").stdout
        assert said.count("only drained stores") == 1, said
    assert "only drained stores" in bed.on(WEST, "twinshore doctor || true")
    follow_advice(bed, "store replace cluster west /dev/sdc --store /dev/sdb")


@pytest.mark.full
def test_a_missing_store_is_reported_although_its_site_is_silent_about_it():
    """Up to 0.9.0, a site does not notice that it has only a drained store."""
    with machines(release_build(PREVIOUS)) as bed, contextlib.ExitStack() as stack:
        swap_in_the_drained_disk(bed, Disks(bed, stack))
        for command in "doctor", "status --cluster":
            said = bed.try_to(f"twinshore {command}").stdout
            assert "store replace DIR west" in said, said


@pytest.mark.full
def test_a_new_cluster_on_erased_disks_ignores_the_files_of_the_old_one(bed, disks):
    disks.name(EAST, sdb="A")
    disks.name(WEST, sdb="B")
    create = f"""--site east={EAST} --site west={WEST} --witness {WITNESS} --store /dev/sdb
        twinshore group create pg --primary east --sync west; twinshore volume create pg/db --size 8MiB; {IN_SYNC}"""
    bed.run(f"twinshore machine create old {create}; twinshore switchover pg --to west")
    for address, service in (EAST, "twinshored"), (WEST, "twinshored"), (WITNESS, "twinshore-witness"):
        bed.on(address, f"systemctl stop {service}; rm -r /etc/twinshore/*")
    for address in EAST, WEST:
        bed.on(address, "twinshore store format --force /dev/sdb")
    said = bed.run(f"rm -rf /etc/twinshore/* home/.config home/.cache; twinshore machine create new {create}")
    assert "has not signed it" not in said, said
    bed.run(f"twinshore machine create new {create}")  # a repetition sets nothing more aside
    bed.on(EAST, "cd /var/lib/twinshore; test -s quorum/quorum.log && test -s quorum.replaced.*/quorum.log")
