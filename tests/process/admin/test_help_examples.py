# SPDX-License-Identifier: Apache-2.0
"""The examples in the help of commands that act on one site work on a workstation, as printed."""
import subprocess

from cluster import wait_for
from workstation import Workstation


def test_examples_for_one_site_work_on_a_workstation(cluster):
    c = cluster(size="64MiB", stores=1, admin_tcp=True, memory="64MiB")
    c.create("1MiB")
    w = Workstation.of(c)

    def run_example(command, **replacements):
        page = subprocess.check_output([c.bin("twinshore"), *command.split(), "--help"], text=True)
        words = page.split("\nExample:\n")[1].splitlines()[0].split()[1:]
        w.ok(*(replacements.get(word, word) for word in words))

    run_example("store grow", **{"1.5TiB": "128MiB"})
    wait_for("only east has grown", 30, lambda: c.status("east")["store"]["size"] > c.status("west")["store"]["size"])
    for command in "scrub", "verify", "site safe-to-stop", "resync":
        run_example(command)
    c.in_sync()
    run_example("demote")
    run_example("promote", south="west")
    c.wait_serving("west")
