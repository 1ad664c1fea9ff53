# SPDX-License-Identifier: Apache-2.0
"""--cluster, --on and the client configuration: where commands run, and what partial answers and actions report."""
import json
import os
import subprocess
from pathlib import Path

import pytest

from cluster import BUILD, wait_for
from marks import needs_root
from workstation import Workstation

GROUPS = {"ab": ("a", "b"), "bc": ("b", "c"), "cb": ("c", "b"), "solo": ("c",)}


@pytest.fixture
def w(cluster):
    c = cluster(size="64MiB", sites=("a", "b", "c"), admin_tcp=True, memory="64MiB")
    w = Workstation.of(c)
    for group, (primary, *peer) in GROUPS.items():
        w.ok("group", "create", group, "--primary", primary, *(["--sync", *peer] if peer else ["--copies", "1"]))
        w.ok("volume", "create", f"{group}/db", "--size", "1MiB")
        if peer:
            w.ok("wait", group, "--for", "in-sync")
    return w


def primaries(w):
    return {g["name"]: g["primary"] for g in w.ok("group", "list")["groups"]}


def test_commands_run_where_the_group_is_and_listings_cover_all_sites(w):
    c = w.cluster
    assert c.run("a", "snapshot", "create", "cb@s")[0] == 4, "without the file, nothing is routed"
    for command in ("snapshot create cb@s", "snapshot list cb", "snapshot show cb@s",
                    "volume resize cb/db --size +1MiB",
                    "label set cb/db tier=gold", "volume clone cb/db@s cb/copy", "volume rename cb/copy twin",
                    "volume delete cb/twin", "group set cb --quota 32MiB", "group show cb", "explain cb",
                    "df cb", "verify cb",
                    "scrub cb", "status cb", "rollback cb@s", "holder set cb/db node", "holder release cb/db",
                    f"snapshot export cb@s {c.path('w', 'archive')}", "policy set cb hourly --every 1h --keep 2",
                    "policy run cb hourly", "site maintenance c --cancel"):
        w.ok(*w.at("a"), *command.split())
    assert os.path.getsize(c.path("w", "archive")) > 0
    assert any(e["from"] == "alice" for e in c.ctl("c", "events")["events"]), "the caller's own certificate is used"

    assert [v["group"] for v in w.ok("volume", "list")["volumes"]] == sorted(GROUPS)
    assert [v["group"] for v in w.ok(*w.at("a"), "--no-cluster", "volume", "list")["volumes"]] == ["ab"]
    assert [v["group"] for v in w.ok("--on", "b", "volume", "list")["volumes"]] == ["ab", "bc", "cb"]
    assert [(p["group"], p["name"]) for p in w.ok("policy", "list")["policies"]] == [("cb", "hourly")]
    assert sorted(s["site"] for s in w.ok("df")["sites"]) == ["a", "b", "c"]
    top = w.ok("top", "--count", "1", "--interval", "10ms")["volumes"]
    assert {v["group"]: v["site"] for v in top} == {g: sites[0] for g, sites in GROUPS.items()}
    events = w.ok("events")["events"]
    assert {e["recorded_by"] for e in events} == {"a", "b", "c"}
    assert [e["time"] for e in events] == sorted(e["time"] for e in events)
    assert {s["version"] for s in w.ok("status")["sites"]} == {c.status("a")["version"]}
    assert {x["site"] for x in w.ok("doctor")["checks"] if x["check"] == "daemon"} == {"a", "b", "c"}
    assert sorted(g["name"] for g in w.run("assess").doc["groups"]) == sorted(GROUPS)
    assert "bc, cb, solo" in Workstation(c.build, "").run(*w.at("a"), "assess").stderr

    w.refuses("acts on one site", "resync", "cb")
    w.refuses("cannot choose the primary", "--admin", f"{c.admin_address('a')},127.0.0.1:{c.port}",
              "group", "create", "new", "--sync", "a")
    w.refuses("has no site z", "--on", "z", "ping")
    assert w.run("volume", "list", "nothing").code == 4
    ca, cert, key = c.make_admin_cert("bob", "viewer")
    w.refuses("requires the role operator", *w.at("a"), "--admin-cert", cert, "--admin-key", key,
              "volume", "delete", "cb/db")
    c.refuses("a", "certificate is required", "--cluster", "volume", "delete", "cb/db")


def test_a_partial_action_fails_and_a_partial_answer_says_so(w):
    c = w.cluster
    c.refuses("a", "3 of 4 groups: bc, cb, solo", "deny", "add", "--all", "10.0.0.1")
    c.ctl("a", "--no-cluster", "deny", "add", "--all", "10.0.0.1")
    c.ctl("a", "--admin", ",".join(c.path(site, "admin") for site in c.sites), "deny", "add", "--all", "10.0.0.2")
    assert [o["group"] for o in w.ok("deny", "list")["objects"] if "10.0.0.2" in str(o["denied"])] == sorted(GROUPS)

    c.freeze("c")
    answer = w.run("--timeout", "30s", "--admin", f"{c.admin_address('c')},{c.admin_address('a')}", "volume", "list")
    assert answer.code == 0 and [v["group"] for v in answer.doc["volumes"]] == ["ab", "bc", "cb"]
    assert [s["site"] for s in answer.doc["omitted_sites"]] == ["c"] and answer.doc["omitted_groups"] == ["solo"]
    assert "left out site c" in answer.stderr and "solo" in answer.stderr
    c.kill("c")
    c.wait_serving("b", "cb")
    w.refuses("1 of 4 groups: solo", "deny", "add", "--all", "10.0.0.3")
    w.refuses("cannot reach c, the primary of group solo", "volume", "list", "solo")
    answer = w.run("assess")
    assert answer.code == 1 and answer.doc["omitted_groups"] == ["solo"]
    assert w.run("doctor").code == 1


def test_a_change_of_mode_does_not_choose_its_site(cluster):
    w = Workstation.of(cluster(size="64MiB", admin_tcp=True, memory="64MiB"))

    def modes():
        return {site["name"]: site["mode"] for site in w.ok("status", "--on", "west", "--cluster")["sites"]}

    for command in ("drain", "drain --dry-run", "drain --cancel", "maintenance --for 1h", "maintenance --cancel"):
        w.refuses("name the site", "site", *command.split())
    assert modes() == {"east": "normal", "west": "normal"}
    w.ok("site", "maintenance", "--for", "1h", "--on", "west")
    assert modes() == {"east": "normal", "west": "maintenance"}
    w.ok(*w.at("west"), "site", "maintenance", "--cancel")
    assert modes() == {"east": "normal", "west": "normal"}


def test_the_default_widens_neither_all_nor_a_deletion(w):
    c = w.cluster
    w.refuses("acts on one site", "switchover", "--all", "--to", "b")
    w.refuses("cannot promote another site", *w.at("a"), "failover", "--all", "--to", "b")
    w.ok(*w.at("a"), "switchover", "--all", "--to", "b")
    assert primaries(w) == {"ab": "b", "bc": "b", "cb": "c", "solo": "c"}
    done = w.ok("--cluster", "switchover", "--all", "--to", "b")
    assert done["promoted"] == ["cb"] and [g["group"] for g in done["left_out"]] == ["solo"]

    w.ok("group", "set", "ab", "--remove", "a")
    wait_for("a has left the group", 60, lambda: (c.group("a", "ab") or {"state": "removed"})["state"] == "removed")
    w.run(*w.at("a"), "group", "delete", "ab", "--force")
    wait_for("its copy is gone", 60, lambda: not c.group("a", "ab"))
    assert w.run(*w.at("a"), "group", "delete", "ab", "--force").code == 4
    assert "ab" in primaries(w)
    w.ok(*w.at("a"), "--cluster", "group", "delete", "ab", "--force")
    wait_for("the group is gone", 60, lambda: "ab" not in primaries(w))


@pytest.mark.full
def test_followed_events_include_a_site_that_returns(w):
    c = w.cluster
    c.stop("c")
    output = Path(c.path("w", "events"))
    with output.open("w") as out, subprocess.Popen(w.command("events", "--follow"), stdout=out) as p:
        try:
            wait_for("the first events", 60, output.read_text)
            c.start("c")
            c.wait_serving("c", "solo")
            c.snapshot("c", "marker", "solo")
            wait_for("an event of the site", 60, lambda: "marker" in output.read_text())
        finally:
            p.terminate()
    seen = [(e["recorded_by"], e["seq"]) for e in map(json.loads, output.read_text().splitlines()[:-1])]
    assert len(seen) == len(set(seen))


@pytest.mark.full
def test_groups_that_only_distant_sites_know_are_found_and_not_confused(cluster):
    c = cluster(size="64MiB", sites=("east", "west", "north", "south"), distant=("north", "south"), admin_tcp=True)
    w = Workstation.of(c)
    c.create("1MiB")
    w.ok("snapshot", "create", "pg@s")
    w.ok("snapshot", "export", "pg@s", c.path("w", "archive"))
    w.ok("--on", "north", "snapshot", "import", c.path("w", "archive"), "--as", "copy")
    w.ok(*w.at("east"), "snapshot", "create", "copy@found")
    w.ok("--on", "south", "snapshot", "import", c.path("w", "archive"), "--as", "copy")
    assert [g["name"] for g in w.ok("group", "list")["groups"]] == ["copy", "copy", "pg"]
    w.refuses("each have one named copy", *w.at("east"), "--cluster", "group", "delete", "copy", "--force")


@pytest.mark.parametrize("text, cause", [
    ("adresses: [a]", ":1: unknown key 'adresses'; did you mean 'addresses'"),
    ("cluster: maybe", "true or false"),
    ("addresses: []", "at least one"),
    ("addresses: ['a:b:c']", "invalid address"),
    ("ca: a\nca: b", ":2: duplicate key"),
    ("key: |\n  -----BEGIN\n  secret", "must be the path"),
    ("- a", "expected keys")])
def test_a_broken_file_is_reported_but_does_not_stop_offline_commands(tmp_path, text, cause):
    (tmp_path / "client.yaml").write_text(text)
    w = Workstation(BUILD, tmp_path / "client.yaml")
    w.refuses(cause, "--admin", tmp_path / "socket", "status")
    w.refuses(cause, "--admin", tmp_path / "socket", "policy", "list")
    w.ok("pki", "init", tmp_path / "pki")


@pytest.mark.full
def test_a_site_with_a_quorum_answers_for_the_cluster(cluster):
    c = cluster(admin_tcp=True)
    w = Workstation.of(c)
    c.kill("east")
    c.sh(["rm", "-r", c.path("east", "quorum")])
    c.start("east")
    c.wait_admin("east")
    wait_for("west has a quorum", 30, lambda: c.status("west")["quorum"]["state"] == "ok")
    assert w.ok("status", "--cluster")["confirmed"]


@pytest.mark.full
def test_a_verification_of_all_backups_is_recorded_at_each_primary(cluster, tmp_path):
    c = cluster(admin_tcp=True)
    c.create("8MiB", primary="west")
    c.do_io("west", "write -P 1 0 1M")
    w = Workstation.of(c)
    w.ok("backup", "target", "add", "nas", tmp_path / "nas", "--key-file", tmp_path / "key", "--generate-key")
    w.ok("backup", "create", "pg")
    next((tmp_path / "nas/data").rglob("0000000000")).write_bytes(b"damaged")
    w.refuses("is damaged", "backup", "verify")
    answer = w.run("assess", "pg")
    assert answer.code == 1 and "is damaged" in str(answer.doc)


def test_a_restore_that_cannot_write_keeps_the_remedy_and_leaves_no_volume(cluster, tmp_path):
    c = cluster(admin_tcp=True)
    c.create("8MiB")
    c.do_io("east", "write -P 7 0 64k")
    w = Workstation.of(c)
    w.ok("backup", "target", "add", "nas", tmp_path / "nas", "--key-file", tmp_path / "key", "--generate-key")
    w.ok("backup", "create", "pg")
    w.ok("group", "set", "pg", "--allow", "client", "--keep-deleted", "1d")
    assert "allow list" in w.run("backup", "restore", "pg/db", "--as", "pg/copy").doc["error"]["hint"]
    assert [v["name"] for v in c.group("east")["volumes"]] == ["db"] and "copy" not in str(w.ok("deleted", "list"))

    restore = "backup", "restore", "pg/db", "--as", "new/db", "--yes"
    unlisted = Workstation.configured(c, name="10.0.0.7")  # an allow list would take it for an address
    assert "group create new" in unlisted.run(*restore).doc["error"]["hint"]
    assert [g["name"] for g in w.ok("group", "list")["groups"]] == ["pg"] and not w.ok("deleted", "list")["deleted"]
    w.ok(*restore)
    c.do_io("east", "read -P 7 0 64k", volume="new/db")


@pytest.mark.full
def test_a_former_copy_explains_a_group_whose_sites_are_down(cluster):
    c = cluster(sites=("north", "east", "west"), admin_tcp=True)
    w = Workstation.of(c)
    w.ok("group", "create", "pg", "--primary", "east", "--sync", "west")
    w.ok("wait", "pg", "--for", "in-sync")
    w.ok("group", "set", "pg", "--remove", "west")
    c.wait_state("west", "removed")
    c.kill("east")
    wait_for("the copy is offered", 30, lambda: "failover pg --to west" in str(w.ok("explain", "pg")))


@pytest.mark.full
def test_a_change_of_the_witness_goes_to_a_voter(cluster):
    c = cluster(sites=("east", "west", "north"), quorum=("east", "west", "witness"), admin_tcp=True)
    w = Workstation.of(c)
    w.ok(*w.at("north"), "quorum", "remove", "witness")
    wait_for("the witness has left", 30, lambda: "witness" not in str(c.status("east")["quorum"]["members"]))


@needs_root()
def test_a_site_that_was_just_cut_off_does_not_describe_the_cluster(cluster):
    """It still reports a quorum when it is chosen, as does a site that was just removed."""
    c = cluster(size="64MiB", sites=("a", "b", "c"), memory="64MiB", netns=True)
    c.ctl("b", "group", "create", "pg", "--sync", "c")
    c.ctl("b", "wait", "pg", "--for", "in-sync")
    wait_for("a has a quorum", 30, lambda: c.ctl("a", "status", "--cluster")["confirmed"])
    c.cut("a")
    answer = c.ctl("a", "--admin", ",".join(c.path(site, "admin") for site in c.sites), "status", "--cluster")
    assert answer["confirmed"] and answer["site"] != "a"
    assert not c.ctl("a", "status", "--cluster")["confirmed"], "a site that the caller names answers for itself"
