# SPDX-License-Identifier: Apache-2.0
"""Labels, holders, deny lists, holds, and clones and snapshots of single volumes, on real processes."""
import os

from cases import MIB, Sites
from cluster import BACK_SOON, wait_for
from operations.client import READ, Client, Disconnected
from scenes import expect
from volume_data import volume_data, write_blocks


def objects(c, site, *args):
    return c.ctl(site, "label", "list", *args)["objects"]


def state(c, site, group="pg"):
    """What must be equal at all sites, for the group and its volumes."""
    listed = c.run(site, "label", "list", group)[1].get("objects", [])
    for o in listed:
        (o.get("holder") or {}).pop("silent_seconds", None)  # only the primary measures it
    return {o["name"]: [o.get(key) for key in ("labels", "holder", "origin", "denied")]
            for o in listed if o["kind"] != "snapshot"}


def converges(c, site, want):
    wait_for(f"{site} has the same labels", 60, lambda: state(c, site) == want)


def connect(c, site, export):
    return Client(c.path(site, "nbd"), export)


def refusal(c, site, export):
    try:
        connect(c, site, export).close()
    except Disconnected as e:
        return str(e)
    return ""


def is_closed(client):
    try:
        client.read(0, 1)
    except Disconnected:
        return True
    return False


def hold(c, site, node, *options):
    return "pg/db+" + c.ctl(site, "holder", "set", "pg/db", node, *options)["holder"]["token"]


def test_labels_are_atomic_and_checked():
    with Sites(south="pair") as c:
        for _ in range(2):
            c.ctl("east", "group", "create", "pg", "--label", "app=shop")
            c.ctl("east", "volume", "create", "pg/db", "--size", "1MiB", "--label", "tier=gold", "--label", "e=")
            c.ctl("east", "snapshot", "create", "pg@a", "--if-not-exists", "--label", "tier=gold")
        c.refuses("east", "label app differs", "group", "create", "pg", "--label", "app=mail")
        c.refuses("east", "label tier differs", "volume", "create", "pg/db", "--size", "1MiB", "--label", "tier=tin")
        c.refuses("east", "different volumes", "snapshot", "create", "pg@a", "--if-not-exists", "--volume", "db")
        c.refuses("east", "already exists", "snapshot", "create", "pg@a", "--label", "tier=gold")
        for selector, names in (("tier=gold", "db a"), ("tier!=gold", "pg"), ("e", "db"), ("!e", "pg a"), ("x", "")):
            found = [o["name"] for o in objects(c, "east", "--selector", selector)]
            expect(f"selector {selector}", found == names.split(), found)
        c.refuses("east", "condition on tier", "label", "set", "pg/db", "a=1", "b=2", "--if", "tier=tin")
        text = 'Zürich "a=b", \\ <i>'
        c.ctl("east", "label", "set", "pg/db", f"tier={text}", "big=" + "x" * 1024, "--if", "tier=gold", "--if", "!a")
        left = c.ctl("east", "label", "delete", "pg/db", "big", "e", "unknown")["labels"]
        expect("only the accepted changes were made", left == {"tier": text}, left)
        for cause, *labels in (("label key", ".holder=x"), ("KEY=VALUE", "a"), ("not valid", "a=" + "x" * 1025),
                               ("not valid", "a=\n"), ("two different ways", "a=1", "a=2"),
                               ("exceeds", "a=" + "x" * 1000, "b=" + "x" * 1000)):
            c.refuses("east", cause, "label", "set", "pg/db", *labels)
        c.refuses("east", "label key", "label", "delete", "pg@a", ".hold")
        c.refuses("east", "no volume", "label", "set", "pg/none", "a=1")


def test_holder_fences_across_failover_and_rollback():
    with Sites(timers=BACK_SOON) as c:
        c.create("8MiB")
        anybody = connect(c, "east", "pg/db")
        first = hold(c, "east", "node1")
        expect("earlier clients are closed", is_closed(anybody))
        expect("a token is required", "held by node1" in refusal(c, "east", "pg/db"))
        frozen = connect(c, "east", first)
        expect("repeating changes nothing", hold(c, "east", "node1") == first and not is_closed(frozen))
        c.refuses("east", "held by node1", "holder", "set", "pg/db", "node2")
        c.refuses("east", "another mode", "holder", "set", "pg/db", "node1", "--read-only")
        c.refuses("east", "held by node1", "volume", "delete", "pg/db")
        c.snapshot("east", "old")
        for _ in range(8):
            frozen.send(READ, 0, 256)  # it never takes these replies
        second = hold(c, "east", "node2", "--force")
        expect("the frozen node is gone before the answer", c.group("east")["volumes"][0]["clients"] == 0)
        c.ctl("east", "holder", "release", "pg/db", "node1")
        c.ctl("east", "rollback", "pg@old")
        c.in_sync()
        c.kill("east")
        wait_for("the holder writes at west", 60, lambda: c.try_io("west", "write 0 4k", volume=second))
        expect("the old token stays revoked", "fenced: " in refusal(c, "west", first))
        reader = hold(c, "west", "node3", "--force", "--read-only")
        expect("read-only", not refusal(c, "west", reader) and not c.try_io("west", "write 0 4k", volume=reader))
        c.ctl("west", "holder", "release", "pg/db")
        expect("a release revokes the token", "fenced: " in refusal(c, "west", reader))
        c.do_io("west", "write 0 4k")


def test_deny_list_ends_sessions_at_every_site():
    with Sites(nbd_tcp=True) as c:
        c.create("8MiB")
        c.snapshot("east", "a")
        wait_for("the snapshot is at west", 60, lambda: "a" in c.snapshots("west"))
        writer, reader = connect(c, "east", "pg/db"), connect(c, "west", "pg/db@a")
        over_tcp = f"qemu-img info nbd://127.0.0.1:{c.nbd_port('east')}/pg/db 2>&1 || true"
        c.ctl("east", "deny", "add", "pg", "10.0.0.0/8", "fd00::/8")
        expect("other networks connect", "virtual size" in c.sh(["sh", "-c", over_tcp]))
        c.ctl("east", "deny", "add", "pg", "172.16.0.7/16", "fd01:0::1/128")
        c.ctl("east", "deny", "remove", "pg", "172.16.0.0/16", "FD01::1")
        listed = str(c.ctl("east", "deny", "list", "pg"))
        expect("any spelling removes an entry", "fd00" in listed and "172." not in listed and "fd01" not in listed)
        c.ctl("east", "deny", "add", "--all", "127.0.0.0/8")
        expect("the network is refused", "deny list" in c.sh(["sh", "-c", over_tcp]))
        expect("other sessions continue", not is_closed(writer))
        c.ctl("east", "deny", "add", "pg", f"uid:{os.getuid()}")
        expect("the session is closed", is_closed(writer))
        wait_for("the secondary closes its reader", 60, lambda: is_closed(reader))
        c.refuses("west", "1 of 1 groups", "deny", "add", "--all", "10.1.0.0/16")
        for entry in ("alice", "10.0.0.0/33", "10.0.0.1:ro"):
            c.refuses("east", "not a valid", "deny", "add", "pg", entry)
        c.ctl("east", "switchover", "pg", "--to", "west")
        wait_for("the new primary refuses", 60, lambda: "deny list" in refusal(c, "west", "pg/db"))
        c.ctl("west", "deny", "remove", "pg", f"uid:{os.getuid()}")
        c.do_io("west", "write 0 4k")


def test_state_follows_every_kind_of_copy():
    with Sites(south="distant", timers=BACK_SOON) as c:
        c.create_local()
        for i in range(40):  # several frames and pages
            c.ctl("east", "label", "set", "pg", f"k{i}=" + "v" * 1000)
        for i in range(70):
            c.ctl("east", "volume", "create", f"pg/v{i}", "--size", "4KiB")
            c.ctl("east", "volume", "set", f"pg/v{i}", "--iops", "500")
        c.ctl("east", "holder", "set", "pg/v0", "node1")
        c.outrun_journal("east")
        c.ctl("east", "group", "set", "pg", "--sync", "west", "--async", "south", "--mode", "snapshot", "--every", "1s")
        c.wait_state("east", "in-sync")
        converges(c, "west", state(c, "east"))
        limited = [v for v in c.group("west")["volumes"] if v["iops"] == 500]
        expect("a full copy has all options", c.sent("east")["base"] > 0 and len(limited) == 70)
        c.stop("west")
        c.ctl("east", "label", "delete", "pg", "k1")
        c.ctl("east", "holder", "set", "pg/v0", "node2", "--force")
        c.ctl("east", "volume", "clone", "pg/db", "pg/copy", "--label", "a=b")
        c.ctl("east", "deny", "add", "pg", "10.0.0.0/8")
        c.outrun_journal("east")
        c.start("west")
        for site in ("west", "south"):
            converges(c, site, state(c, "east"))
        expect("west was compared", c.sent("east")["compare"] > 0)
        c.ctl("east", "group", "set", "pg", "--async", "south", "--mode", "stream")
        c.ctl("east", "label", "set", "pg/db", "streamed=yes")
        want = state(c, "east")
        converges(c, "south", want)
        c.wait_state("east", "in-sync")
        c.ctl("east", "switchover", "pg", "--to", "west")
        wait_for("the clone is at west", 60, lambda: c.try_io("west", "read -P 99 4M 4M", volume="pg/copy"))
        for site in c.sites:
            c.kill(site)
            expect(f"the store of {site} is clean", c.checks_clean(site))
        for site in c.sites:
            c.start(site)
        for site in c.sites:
            converges(c, site, want)


def test_single_volumes_are_snapshotted_and_cloned():
    with Sites(stores=1) as c:
        c.create("8MiB")
        c.ctl("east", "group", "create", "test", "--sync", "west", "--min-isr", "2")
        c.ctl("east", "volume", "create", "pg/log", "--size", "1MiB")
        c.do_io("east", "write -P 1 0 64k", "write -P 1 4M 64k")
        made = c.ctl("east", "snapshot", "create", "pg@a", "--volume", "db")
        expect("members", [(v["name"], v["size"]) for v in made["volumes"]] == [("db", 8 * MIB)], made)
        clone = c.ctl("east", "volume", "clone", "pg/db@a", "test/db", "--size", "1GiB")
        expect("the clone has its own UUID", clone["uuid"] != made["volumes"][0]["uuid"])
        c.do_io("east", "write -P 2 4k 4k", "write -P 2 6M 8k")
        c.snapshot("east", "b")
        for args, want in ((["pg/db@a"], [(0, 65536), (4 * MIB, 65536)]), (["pg/db@a", "--offset", "8MiB"], []),
                           (["pg/db@a", "pg/db@b", "--offset", str(6 * MIB + 5000)], [(6 * MIB + 4096, 4096)])):
            got = [(r["offset"], r["bytes"]) for r in c.ctl("east", "diff", *args)["ranges"]]
            expect(f"diff {args}", got == want, got)
        c.refuses("east", "outside the volume", "diff", "pg/db@a", "--offset", "9MiB")
        c.refuses("east", "no such", "diff", "pg/log@a", "pg/log@b")
        c.refuses("east", "only some", "rollback", "pg@a")
        c.refuses("east", "whole group", "snapshot", "export", "pg@b", c.path("east", "b.tsa"), "--since", "a")
        c.refuses("east", "no such volume", "volume", "clone", "pg/log@a", "test/log")
        c.refuses("east", "smaller", "volume", "clone", "pg/db", "test/small", "--size", "1MiB")
        c.refuses("east", "different origin", "volume", "clone", "pg/db@b", "test/db")
        wait_for("the failed clone leaves nothing", 60, lambda: set(c.snapshots("east")) == {"a", "b"})
        c.ctl("east", "group", "delete", "pg", "--purge", "--force")
        c.ctl("east", "volume", "clone", "pg/db@a", "test/db", "--size", "1GiB")
        c.do_io("east", "write -P 3 1000M 4k", volume="test/db")
        c.ctl("east", "switchover", "test", "--to", "west")
        reads = ("read -P 1 0 64k", "read -P 0 6M 8k", "read -P 3 1000M 4k")
        wait_for("the clone outlives its origin", 60, lambda: c.try_io("west", *reads, volume="test/db"))
        expect("no data was copied", c.sent("east")["base"] == 0, c.sent("east"))


def test_replicas_without_the_origin_copy_a_clone():
    with Sites(south="distant", timers=BACK_SOON, stores=1) as c:
        c.create("8MiB")
        c.outrun_journal("east")
        write_blocks(c, "east", 1024, volume_data(4 << 20))
        c.ctl("east", "group", "create", "local", "--copies", "off")
        c.ctl("east", "volume", "create", "local/v", "--size", "1MiB")
        c.do_io("east", "write -P 5 0 64k", volume="local/v")
        c.ctl("east", "group", "set", "pg", "--min-isr", "2")
        c.refuses("east", "may not run without", "volume", "clone", "local/v", "pg/copy")
        c.ctl("east", "group", "set", "pg", "--min-isr", "1", "--async", "south", "--bandwidth", "64KiB/s")
        wait_for("the first copy is under way", 60, lambda: c.sent("east")["base"] > 0)
        c.ctl("east", "volume", "clone", "local/v", "pg/copy")
        wait_for("it continues as a comparison", 60,
                 lambda: any(p["site"] == "south" and p["resync"].get("rung") == "compare"
                             for p in c.group("east")["peers"]))
        c.ctl("east", "group", "set", "pg", "--bandwidth", "off")
        c.wait_state("east", "in-sync")
        wait_for("all sites match", 60, lambda: c.run("east", "verify", "pg")[0] == 0)


def test_holds_and_deferred_deletion():
    with Sites(south="pair") as c:
        c.create_local()
        c.ctl("east", "group", "set", "pg", "--async", "south")
        for name in ("held", "base"):
            c.snapshot("east", name)
        c.ctl("east", "snapshot", "hold", "pg@held", "--until", "30d")
        c.refuses("east", "cannot shorten", "snapshot", "hold", "pg@held", "--until", "1d")
        c.refuses("east", "next 100 years", "snapshot", "hold", "pg@held", "--until", "2001-01-01")
        c.ctl("east", "clone", "pg@base", "test", "--local")
        for name in ("held", "base"):
            c.ctl("east", "snapshot", "delete", f"pg@{name}", "--defer")
        c.restart("east")
        c.ctl("east", "snapshot", "hold", "pg@base", "--until", "2s")
        expect("the base waits for its clone", "deferred" in c.snapshots("east")["base"]["flags"])
        c.ctl("east", "group", "delete", "test", "--force", "--purge")
        for site in c.sites:
            wait_for(f"only the held snapshot is at {site}", 60, lambda site=site: set(c.snapshots(site)) == {"held"})
        c.ctl("east", "group", "set", "pg", "--remove", "south")
        for site in c.sites:
            c.refuses(site, "held until", "snapshot", "delete", "pg@held")
            c.refuses(site, "held until", "group", "delete", "pg", "--force")


def test_archives_carry_labels():
    with Sites(south="pair") as c:
        c.create_local()
        c.ctl("east", "label", "set", "pg/db", "tier=gold")
        hold(c, "east", "node1")
        c.ctl("east", "snapshot", "create", "pg@a", "--label", "why=seed")
        c.ctl("east", "snapshot", "hold", "pg@a", "--until", "1d")
        archive = c.path("east", "a.tsa")
        c.ctl("east", "snapshot", "export", "pg@a", archive)
        c.ctl("south", "snapshot", "import", archive)
        converges(c, "south", state(c, "east"))
        c.ctl("east", "snapshot", "import", archive, "--as", "copy")
        labels = [o["labels"] for o in objects(c, "east", "copy")]
        expect("a restored group has the labels", labels == [{}, {"tier": "gold"}, {"why": "seed"}], labels)
        c.do_io("east", "write 0 4k", volume="copy/db")
        c.ctl("east", "group", "delete", "copy", "--force")
