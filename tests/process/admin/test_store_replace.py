# SPDX-License-Identifier: Apache-2.0
"""`store replace` on the simulated machines of test_machine.py."""
import pytest

from cluster import wait_for
from test_machine import CONFIG, EAST, WEST, bed_fixture  # noqa: F401

OLD, NEW, THIRD = (f"/var/lib/twinshore/{name}" for name in ("store", "new", "third"))


def stores(bed, site):
    return {store["path"]: store["groups"] for store in bed.ask(f"status --on {site}")["stores"]}


def test_a_working_disk_is_drained_and_left_as_it_is(bed):
    bed.start()
    bed.on(EAST, f"head -c 70M /dev/urandom > {THIRD}")
    bed.refuses("other data", f"store replace cluster east {OLD} --store {THIRD}")
    bed.refuses("has no store /typo", f"store replace cluster east /typo --store {NEW}", 4)
    command, before = f"store replace cluster east {OLD} --store {NEW}", bed.on(EAST, f"cat {CONFIG}")
    assert "take /var/lib/twinshore/store out of service" in bed.run(f"twinshore {command} --dry-run")
    assert bed.on(EAST, f"cat {CONFIG}") == before
    assert bed.ask(command)["changed"] and not bed.ask(command)["changed"]
    assert stores(bed, "east") == {NEW: 1}
    bed.expect_data()
    bed.await_report("east", NEW)
    bed.on(EAST, f"twinshore store inspect {OLD} superblock; systemctl restart twinshored")
    bed.run("twinshore wait pg --for in-sync --timeout 2m")


@pytest.mark.full
@pytest.mark.parametrize("has_another", [False, True])
def test_a_dead_disk_is_given_up_only_with_what_it_alone_has(bed, has_another):
    bed.start()
    bed.run("twinshore group create solo --primary west --copies 1")
    if has_another:
        bed.run(f"twinshore store replace cluster west --store {THIRD}")
    bed.on(WEST, f"systemctl stop twinshored; mv {OLD} {OLD}.gone; systemctl start --no-block twinshored")
    if has_another:
        wait_for("explain names the way out", 60, lambda: "store replace" in bed.try_to("twinshore explain pg").stdout)
    command = f"store replace cluster west {OLD} --store {NEW}"
    bed.refuses("the only current copy of group solo\n", command, 3)
    assert bed.ask(f"{command} --accept-loss")["lost"] == ["group solo"]
    bed.run("twinshore wait pg --for in-sync --timeout 2m; twinshore switchover pg --to west")
    assert OLD not in stores(bed, "west")
    bed.expect_data()
