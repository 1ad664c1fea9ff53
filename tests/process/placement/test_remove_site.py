# SPDX-License-Identifier: Apache-2.0
"""The manual's procedures for removing and reinstalling a site (docs/operate/replicas.md)."""
import os
import re
import shutil
import signal
from pathlib import Path

from cases import Sites
from cluster import wait_for
from scenes import expect


class Trio(Sites):
    """East, west and south are the quorum, and each can be the primary."""

    def __init__(self):
        super().__init__(south="member", stores=1, tls=False)

    def primary(self):
        said = {site: self.group(site) for site in self.sites if site in self.procs}
        epochs = {site: g["epoch"] for site, g in said.items() if g and g["role"] == "primary"}
        return max(epochs, key=epochs.get, default=None)


def until_accepted(c, site, *args):
    """Changes of the quorum are refused while an earlier one is in progress."""
    wait_for(" ".join(args), 60, lambda: c.run(site, *args)[0] == 0)


def add_arbiter(c):
    """A new witness, whose file lists the members as they will be."""
    c.all += ("arbiter",)
    members = ", ".join(f"{{name: {m}, address: '{c.address(m, 1)}'}}" for m in c.members + ("arbiter",) if m != "west")
    Path(c.path("arbiter", "config")).write_text(
        f"name: arbiter\nstate: {c.path('arbiter', 'quorum')}\nquorum: {{members: [{members}]}}\n", encoding="utf-8")
    c.start("arbiter")
    until_accepted(c, "east", "quorum", "add", "arbiter", c.address("arbiter", 1))


def retire_west(c, site):
    config, log = Path(c.path(site, "config")), Path(c.path(site, "log"))
    text = re.sub(r"(sites:\n.*\n  - .name: west,)", r"\1 retired: true,", config.read_text("utf-8"))
    config.write_text(text, "utf-8")

    def reload():
        c.procs[site].send_signal(signal.SIGHUP)
        return "site west was removed from the configuration" in log.read_text("utf-8")
    wait_for(f"{site} drops west", 60, reload)


def complaints(c, site):
    checks = c.run(site, "doctor", "--config", c.path(site, "config"))[1]["checks"]
    return [check["message"] for check in checks if check["result"] != "ok" and "west" in check["message"]]


def remove(c):
    c.create("8MiB")
    c.do_io(c.in_sync(), "write -P 7 0 1M")
    c.ctl("east", "switchover", "pg", "--to", "west")
    c.in_sync()
    c.ctl("west", "switchover", "--all", "--to", "east")
    c.in_sync()
    c.ctl("east", "group", "set", "pg", "--remove", "west")
    g = c.wait_state("west", "removed")
    expect("west says what became of its copy", g["reason_code"] == "not-a-member" and "west" not in g["guarantee"], g)
    expect("explain says how to free it", "group delete" in str(c.ctl("west", "explain", "pg")["advice"]))
    if "south" in c.sites:
        c.ctl("east", "group", "set", "pg", "--sync", "south")
        c.in_sync()
    add_arbiter(c)
    until_accepted(c, "east", "quorum", "remove", "west")
    c.kill("west")
    remaining = [site for site in c.sites if site != "west"]
    wait_for("doctor misses a site that is not retired", 30, lambda: complaints(c, "east"))
    for site in remaining:
        retire_west(c, site)
    c.refuses("east", "no site named west", "group", "set", "pg", "--async", "west")
    for site in remaining:
        c.restart(site)
        wait_for(f"doctor is content at {site}", 60, lambda site=site: not complaints(c, site))
    wait_for("the data is served", 60,
             lambda: c.try_io(c.in_sync() if "south" in c.sites else "east", "read -P 7 0 1M", "write 1M 4k"))


def test_a_site_of_a_pair_is_removed():
    with Sites(stores=1, tls=False) as c:
        remove(c)


def test_a_site_in_the_middle_of_the_list_is_removed():
    with Trio() as c:
        remove(c)
        wait_for("three members vote", 60, lambda: [m["vote"] and m["reachable"] for m in c.ctl(
            "east", "quorum", "status")["quorum"]["members"]] == [True] * 3)
        primary = c.in_sync()
        survivor = "south" if primary == "east" else "east"
        c.kill(primary)
        wait_for("the new quorum fails over", 90, lambda: c.try_io(survivor, "read -P 7 0 1M"))


def test_a_site_is_reinstalled():
    with Sites(stores=1, tls=False) as c:
        c.create("8MiB")
        c.do_io(c.in_sync(), "write -P 7 0 1M")
        c.reboot("west")
        c.wait_state("east", "degraded")
        shutil.rmtree(c.path("west", "quorum"))
        for path in Path(c.path("west", "")).glob("store*"):
            (shutil.rmtree if path.is_dir() else os.unlink)(path)
        c.format_store(c.path("west", "store"), c.size)
        c.start("west")
        until_accepted(c, "east", "quorum", "replace", "west")
        c.in_sync()
        c.kill("east")
        wait_for("west serves the data", 90, lambda: c.try_io("west", "read -P 7 0 1M"))


def test_an_emptied_site_claims_no_writes():
    with Sites(stores=1, tls=False) as c:
        c.create("8MiB")
        c.do_io(c.in_sync(), "write -P 7 0 1M")
        for member in ("witness", "east", "west"):  # in this order, so that both stay in the in-sync set
            c.kill(member)
        os.unlink(c.path("east", "store"))
        c.format_store(c.path("east", "store"), c.size)
        for member in ("witness", "east"):
            c.start(member)
        wait_for("east knows the group", 60, lambda: (g := c.group("east")) and len(g["in_sync"]) == 2)
        told = str(c.ctl("east", "explain", "pg"))
        expect("only west has the writes", "storage at west" in told and "storage at east" not in told, told)
        expect("east does not promise to take over", "taking over" not in told and "will take over" not in told, told)
