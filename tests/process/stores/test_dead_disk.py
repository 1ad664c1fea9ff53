# SPDX-License-Identifier: Apache-2.0
"""What the administrator is told about a dead disk with several groups."""
import fcntl
import os
import re
import shutil
import subprocess

import pytest

from cluster import wait_for
from test_stores import PATIENT, Stores
from workstation import Workstation

GROUPS = "g1", "g2", "g3"


def problem_lines(c, site, *words):
    files = c.make_admin_cert("root", "admin") if site is None else ()
    certificate = [f"--admin-{kind}={file}" for kind, file in zip(("ca", "cert", "key"), files)]
    address = ",".join(map(c.admin_address, c.sites)) if site is None else c.path(site, "admin")
    out = subprocess.run([c.bin("twinshore"), "--admin", address, *certificate, *words], capture_output=True, text=True,
                         check=False).stdout
    assert "no-space" not in out and "replication port" not in out, out
    return [line for line in out.splitlines() if line.startswith(("  ! ", "warning ", "error ")) and
            "NBD" not in line and "for a CPU" not in line and "stalls" not in line]


def causes(c, site):
    return [[problem["cause"] for problem in c.group(site, name)["problems"]] for name in GROUPS]


@pytest.mark.parametrize("site,is_gone,stores", [("west", True, "ab"), ("east", False, "ab"), ("west", False, "a")])
def test_a_dead_disk_is_one_problem_that_names_store_replace(site, is_gone, stores):
    other = "west" if site == "east" else "east"
    with Stores(**{other: "b", site: stores}, timers=PATIENT, admin_tcp=True) as c, \
            open(os.memfd_create("store", os.MFD_ALLOW_SEALING | os.MFD_CLOEXEC), "rb") as disk:
        path = c.path(site, "a")
        c.stop(site)
        shutil.copyfile(path, f"/proc/self/fd/{disk.fileno()}")
        os.unlink(path)
        os.symlink(f"/proc/{os.getpid()}/fd/{disk.fileno()}", path)
        c.start(site)
        c.wait_admin(site)
        for name in GROUPS:
            c.ctl(site, "group", "create", name, "--sync", other, "--store", path)
            c.ctl(site, "volume", "create", f"{name}/v", "--size", "4MiB")
            c.settled(name)
            c.ctl(site, "switchover", name, "--to", "east")
        if is_gone:
            c.stop(site)
            os.unlink(path)
            c.start(site)
        else:
            fcntl.fcntl(disk, fcntl.F_ADD_SEALS, fcntl.F_SEAL_WRITE)
        c.write("g1")
        wait_for("each group has one cause", 20, lambda: causes(c, other) == [["peer-store-down"]] * len(GROUPS))
        wait_for("the site knows the new primary", 60, lambda: all(
            (c.group(site, name) or {}).get("primary") == other for name in GROUPS))

        for at in c.sites:
            assert f"store replace DIR {site}" in str(c.ctl(at, "explain", "g2")["advice"])
            assert problem_lines(c, at, "explain", "g2") == []
            assert len([line for line in problem_lines(c, at, "status") if "warning: store" not in line]) == 1
            states = {s["name"]: s["state"] for s in c.ctl(at, "status", "--cluster")["sites"]}
            assert states[site] == ("store-failed" if stores == "a" else "up"), states
        for at, *words in ((site, "doctor", "--on", site), (other, "doctor", "--on", other),
                           (None, "doctor", "--cluster"), (None, "status", "--cluster")):
            lines = problem_lines(c, at, *words)
            assert len(lines) == 1 and f"store replace DIR {site}" in lines[0], (words, lines)
        c.stop(site)


@pytest.fixture(name="stranded")
def stranded_fixture():
    """East has lost the store with the only copies of solo and of a deleted group, but not its other store."""
    with Stores(timers=PATIENT, admin_tcp=True) as c:
        for name, store in ("solo", "a"), ("gone", "a"), ("here", "b"):
            words = "group", "create", name, "--copies", "1", "--primary", "east", "--store", c.path("east", store)
            wait_for(name, 60, lambda create=words: c.run("east", *create)[0] == 0)
            c.ctl("east", "volume", "create", f"{name}/v", "--size", "4MiB")
        c.ctl("east", "group", "delete", "gone", "--force", "--cluster")
        c.stop("east")
        os.rename(c.path("east", "a"), c.path("east", "away"))
        c.start("east")
        c.wait_serving("east", "here")
        yield c


def test_a_group_on_a_missing_store_is_not_served_and_a_deleted_one_is_no_error(stranded):
    c = stranded
    for site in c.sites:
        wait_for(f"{site} knows which group is served", 30, lambda at=site: {
            g["name"]: (g["blocked"], g["in_sync"]) for g in c.ctl(at, "status", "--cluster")["groups"]
        } == {"solo": (True, 0), "here": (False, 1)})
    assert [g["name"] for g in c.status("east")["groups"]] == ["here", "solo"]
    assert 'group="solo"' in c.metrics("east") and "gone.deleted" not in c.metrics("east")


def test_no_answer_passes_over_a_group_on_a_missing_store(stranded):
    c, w = stranded, Workstation.of(stranded)
    note = "left out 1 group whose store is out of service: solo"
    for command in "volume list", "label list", "assess":
        answer = w.run(*command.split())
        assert note in answer.stderr and answer.doc["omitted_groups"] == ["solo"], answer
    assert not answer.doc["ok"]
    assert "left out group solo" in w.run(*w.at("east"), "--no-cluster", "volume", "list").stderr
    assert re.search(r"\nsolo +unknown,", c.sh([c.bin("twinshore"), "--admin", c.path("east", "admin"), "df"]))
    assert "omitted_groups" not in w.ok("group", "list")
    for scope in [], [*w.at("east"), "--no-cluster"]:
        assert "at east keeps, which is out of service" in w.run(*scope, "deleted", "list").stderr
    w.refuses("solo", "config")
    c.refuses("east", "solo", "config")

    os.rename(c.path("east", "away"), c.path("east", "a"))
    c.restart("east")
    for name in "solo", "here":
        c.wait_serving("east", name)
    assert "left out" not in w.run("volume", "list").stderr + w.run("deleted", "list").stderr
    assert "solo" in str(w.ok("config"))
