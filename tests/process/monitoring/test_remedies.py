# SPDX-License-Identifier: Apache-2.0
"""When machines or disks are lost or full, the command in a cause's advice ends it, and the data is served again.

A story is a list of steps, each either "VERB MEMBER..." or "SITE: COMMAND". It begins with pg/db in sync at east.
"""
import base64
import os
import shutil
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from uuid import UUID

import pytest

from advice import find, follow, wait_gone
from cluster import serves, wait_for
from machine_image import restore_image, take_image
from positions import wait_destaged
from reloading import reload

ALONE = "kill west; degraded east; write east"
REMOVED = "east: group set pg --remove west; released west"
PAIR, DISTANT, ETCD = {"south": "pair"}, {"south": "distant"}, {"quorum": "etcd"}

# cause, where it is reported, a word of the advised command, the story, and the options of the cluster
STORIES = [
    ("primary-unreachable", "west", "failover", f"{ALONE}; kill east; start west", {}),
    ("last-store-replaced", "west", "failover", f"{ALONE}; erase east; start east west", {}),
    ("peer-store-replaced", "west", "failover", "freeze east west; reboot west; erase east; start east west", {}),
    ("no-watermark", "west", "failover", "freeze east west; reboot east west; start west", {}),
    ("peer-wait", "west", "failover", "freeze east west; kill east west; start west",
     {"timers": "default, peer_wait: 10m"}),
    ("no-quorum", "east", "failover", "kill witness west", {}),
    ("role-unconfirmed", "west", "failover", "kill witness east west; start west", {}),
    ("demoted-primary-lost", "south", "failover",
     "kill south; write east; east: demote pg; freeze east west; kill east; erase west; start west south",
     {"south": "member"}),
    ("last-copy", "west", "failover", f"{REMOVED}; kill east", {}),
    ("only-former-copy", "west --cluster", "failover", f"{REMOVED}; kill east", {}),
    ("copy-elsewhere", "east", "failover", "freeze east west; erase east west; start east west", DISTANT),
    ("source-unreachable", "south", "failover", "kill east", PAIR),
    ("source-idle", "south", "failover", "erase east; start east", PAIR),
    ("replica-ahead", "east", "failover", "save east; write east; ship south; restore east; start east", PAIR),
    ("primary-outdated", "east", "failover",
     "save east; write east; ship south; kill south; restore east; start east; serving east; start south", PAIR),
    ("replica-unreachable", "east", "group set", "kill south", DISTANT),
    ("member-state-lost", "east", "quorum replace", "forget witness; start witness", {}),
    ("quorum-lost", "east", "quorum recover", "kill west; degraded east; kill witness", {}),
    ("unregistered-waiting", "east", "failover",
     "east: group set pg --remove west; forget witness west east; unmount west; start witness west east", {}),
    ("recovery-needs-consent", "west", "quorum recover", "kill witness east; recover west", {}),
    ("site-fenced", "west --cluster", "quorum recover", "kill witness east; recover west", {}),
    ("store-restored", "west", "failover",
     "save west; write east; freeze east west; reboot east; rewind west; start west", {}),
    ("store-low", "east", "store grow", "fill east", {"sizes": {"east": "64MiB"}, "stores": 1}),
    ("store-full", "east", "store grow", "fill east", {"sizes": {"east": "64MiB"}, "stores": 1}),
    ("site-full", "west --cluster", "store grow", "fill east", {"sizes": {"east": "64MiB"}, "stores": 1}),
    ("replica-needs-space", "east", "store grow", "fill east", {"sizes": {"west": "64MiB"}, "stores": 1}),
    ("replica-full", "east", "store grow", "fill east", {"sizes": {"south": "64MiB"}, "stores": 1, **PAIR}),
    ("replica-store-full", "south", "store grow", "crowd south", {"sizes": {"south": "64MiB"}, "stores": 1, **PAIR}),
    ("unique-data", "east", "group set",
     f"{ALONE}; kill east; start west; blocked west; west: failover pg --to west --accept-loss unknown --fenced east;"
     " start east; synced west; west: group set pg --remove east", {}),
    ("superseded", "south", "failover",
     "kill south; reinstall east; start east; east: group create pg --async south; start south", PAIR),
    ("removed", "west", "group delete-copy", REMOVED, {}),
    ("all-stores-replaced", "east", "group delete", "freeze east west; erase east west; start east west", {}),
    ("only-store-stale", "east", "failover", f"{REMOVED}; save east; write east; revert east; start east", {}),
    ("last-store-stale", "east", "failover", f"{ALONE}; save east; write east; rewind east; start east west", {}),
    ("primary-store-replaced", "east", "failover", f"{REMOVED}; kill south; erase east; start east", DISTANT),
    ("name-conflict", "south", "group delete",
     "kill south; east: group create twin --async south; kill east; start south;"
     " south: group create twin --async east; start east", PAIR),
    ("unregistered-conflict", "east", "failover",
     f"{REMOVED}; west: group delete pg --force; kill east; outlived west; west: group delete pg --lost --force;"
     " west: group create pg --copies off; recorded west; forget witness west east; start witness west east", {}),
    ("orphan", "east", "group adopt", "forget witness west east; unlearn east west; start witness west east", {}),
    ("state-unknown", "east", "group adopt", "forget witness west east; unlearn east; start east", {}),
    ("starting-alone", "south", "failover",
     "recorded south; save south; east: group set pg --rpo 1h; east: demote pg; east: promote pg; write east;"
     " ship south; kill east; backdate south; start south", PAIR),
    ("lost-by-etcd", "east", "failover", "unregister pg", ETCD),
    ("suspended-by-etcd", "east", "failover", "unregister pg; kill west", ETCD),
    ("all-sites-fenced", "west --cluster", "group delete",
     "east: switchover pg --to west; east: group create single --copies off; kill east; degraded west;"
     " kill witness; recover west", {}),
]

# cause, where it is reported, the story, words of the advice, the steps that they ask for, and the cluster's options
REPAIRS = [
    ("awaiting-peer", "east --cluster", "kill witness west", "restart west", "start west", {}),
    ("store-replaced", "west", "freeze east west; kill east; erase west; start west", "restart east", "start east", {}),
    ("store-failed", "west", "truncate west", "replace the disk, and restart", "erase west; start west", {}),
    ("peer-store-down", "east", "kill west; unmount west; start west", "repair or mount its disk and reload",
     "mount west; reload west", {}),
    ("link-down", "east", "hold link", "restore the connection", "go link", {"link": {"delay_us": 0}}),
    ("etcd-unreachable", "east", "stop_etcd all", "restore the etcd cluster", "start_etcd all", ETCD),
]


class Story:
    def __init__(self, c):
        self.c, self.images, self.uuid = c, {}, c.group("east")["uuid"]
        self.kill, self.start, self.freeze, self.reboot = c.kill, c.start, c.freeze, c.reboot
        self.serving = c.wait_serving

    def play(self, steps):
        for verb, *words in map(str.split, steps.split(";")):
            if verb.endswith(":"):
                self.c.wait_admin(verb[:-1])
                self.c.ctl(verb[:-1], *words)
            else:
                for member in words:
                    getattr(self, verb)(member)

    def write(self, site):
        self.c.do_io(site, "write -P 2 1M 64k")

    def ship(self, site):
        head = self.c.group("east")["commit_lsn"]
        wait_for(f"{site} has every write", 60, lambda: (self.c.group(site) or {}).get("commit_lsn", 0) >= head)

    def degraded(self, site):
        self.c.wait_state(site, "degraded")

    def released(self, site):
        self.c.wait_state(site, "removed")

    def blocked(self, site):
        self.c.wait_state(site, "blocked")

    def synced(self, site):
        self.c.wait_state(site, "in-sync")

    def outlived(self, site):
        find(self.c, site, "site-down", "--cluster")

    def fill(self, site, group="pg"):
        self.c.ctl(site, "volume", "create", f"{group}/filler", "--size", "80MiB")
        self.c.ctl(site, "group", "set", group, "--on-full", "enospc")
        self.c.try_io(site, "write -P 3 0 80M", volume=f"{group}/filler")

    def crowd(self, site):
        self.c.ctl(site, "group", "create", "neighbor", "--copies", "off")
        self.fill(site, "neighbor")

    def unregister(self, _):
        key = f"/twinshore/east,west/groups/{self.uuid}"
        self.c.etcd.ask(0, "/v3/kv/deleterange", key=base64.b64encode(key.encode()).decode())

    def erase(self, site):
        self.c.reboot(site)
        self.c.sh(["rm", *self.c.store_paths(site)])
        self.c.format_stores(site)

    def reinstall(self, site):
        self.c.reboot(site)
        self.c.sh(["find", self.c.path(site, ""), "-type", "f", "!", "-name", "log", "!", "-name", "config", "-delete"])
        self.c.format_stores(site)

    def unmount(self, site):
        os.rename(path := self.c.store_paths(site)[-1], f"{path}.unmounted")

    def mount(self, site):
        os.rename(f"{(path := self.c.store_paths(site)[-1])}.unmounted", path)

    def reload(self, site):
        reload(self.c.bin("twinshored"), self.c.procs[site].pid)

    def truncate(self, site):
        wait_destaged(self.c, site)  # a write would extend the file again
        os.truncate(self.c.store_of(site), 0)

    def stop_etcd(self, _):
        for index in range(3):
            self.c.etcd.kill(index)

    def start_etcd(self, _):
        for index in range(3):
            self.c.etcd.start(index)

    def hold(self, _):
        self.c.link.say("hold")

    def go(self, _):
        self.c.link.say("go")

    def forget(self, member):
        self.c.kill(member)
        shutil.rmtree(self.c.path(member, "quorum"))

    def unlearn(self, site):
        """Remove the site's own record of its groups."""
        self.c.kill(site)
        for path in Path(self.c.path(site, "")).glob("*.taken"):
            path.unlink()

    def backdate(self, site):
        """Restore only that record."""
        self.c.kill(site)
        for path in self.images[site].glob("*.taken"):
            shutil.copy(path, self.c.path(site, ""))

    def recorded(self, site):
        uuid = UUID(self.c.group(site)["uuid"]).bytes
        wait_for(f"{site} has recorded pg", 30,
                 lambda: any(uuid in path.read_bytes() for path in Path(self.c.path(site, "")).glob("*.taken")))

    def save(self, site):
        self.c.stop(site)
        self.images[site] = take_image(self.c, site)
        self.c.start(site)
        self.c.wait_serving("east")
        if site == "west":
            self.c.wait_state(site, "in-sync")

    def restore(self, site):
        restore_image(self.c, site, self.images[site])

    def rewind(self, site):
        """Restore only the stores."""
        self.c.reboot(site)
        self.revert(site)

    def revert(self, site):
        """The same without a reboot, so that the watermark remains."""
        self.c.kill(site)
        self.c.sh(["cp", *(str(self.images[site] / name) for name in ("store", "spare")), self.c.path(site, "")])

    def recover(self, site):
        find(self.c, site, "quorum-lost")
        assert self.c.run(site, "quorum", "recover", "--fenced", "east", "--fenced", "witness")[0] == 3


@pytest.mark.full
@pytest.mark.parametrize("cause, where, word, steps, options", STORIES, ids=[story[0] for story in STORIES])
def test_the_advised_command_helps(cluster, cause, where, word, steps, options):
    c = cluster(admin_tcp=True, **options)
    (c.create if "west" in c.sites else c.create_local)("8MiB")
    story, (site, *scope) = Story(c), where.split()
    c.do_io("east", "write -P 1 0 64k")
    if "south" in c.sites:
        story.play("east: group set pg --async south; ship south")
    story.play(steps)
    command = follow(c, site, cause, word, *scope)
    if command.startswith("group delete pg"):
        c.create("8MiB")
        return
    name = command.split()[1] if word == "failover" else "pg"
    primary = wait_for("a site serves it", 60, lambda: next((s for s in c.sites if serves(c.group(s, name))), None))
    c.do_io(primary, "read -P 1 0 64k", "write 2M 4k", volume=f"{name}/db")


@pytest.mark.full
@pytest.mark.parametrize("cause, where, steps, words, repair, options", REPAIRS, ids=[row[0] for row in REPAIRS])
def test_the_advised_repair_helps(cluster, cause, where, steps, words, repair, options):
    c = cluster(**options)
    c.create("8MiB")
    story, (site, *scope) = Story(c), where.split()
    c.do_io("east", "write -P 1 0 64k")
    story.play(steps)
    assert words in find(c, site, cause, *scope)["advice"]
    story.play(repair)
    wait_gone(c, site, cause, *scope)
    c.do_io(c.in_sync(), "read -P 1 0 64k", "write 2M 4k")


@pytest.mark.full
@pytest.mark.parametrize("member, site", [("east", "west"), ("west", "east"), ("witness", "east")])
def test_a_member_of_a_recovered_quorum_is_known_to_have_lost_its_state(cluster, member, site):
    """A recovery gives the members other ids than those of their configuration files."""
    c = cluster(admin_tcp=True)
    c.create("8MiB")
    c.ctl("east", "quorum", "recover", "--force")
    c.in_sync()
    Story(c).play(f"forget {member}; start {member}")
    assert member in follow(c, site, "member-state-lost", "quorum replace").split()
    c.in_sync()


@pytest.mark.full
@pytest.mark.parametrize("cause, seconds", [("certificate-expiring", 200000), ("certificate-expired", 20)])
def test_a_renewal_helps(cluster, cause, seconds):
    c = cluster()
    c.create("8MiB")
    pki, end = c.path("pki", ""), time.strftime("%y%m%d%H%M%SZ", time.gmtime(time.time() + seconds))
    Path(pki, "index").touch()
    Path(pki, "cnf").write_text(
        "[ca]\ndatabase = index\nrand_serial = yes\ncopy_extensions = copy\n[names]\nCN = supplied\n")
    c.sh("openssl x509 -x509toreq -copy_extensions copy -in east.pem -key east.key -out request".split(), cwd=pki)
    c.sh("openssl ca -batch -config cnf -name ca -policy names -md sha256 -cert ca.pem -keyfile ca.key"
         f" -outdir .. -notext -in request -enddate {end} -out short".split(), cwd=pki)
    shutil.move(pki + "short", pki + "east.pem")
    assert "'twinshore pki renew CA-DIRECTORY east'" in find(c, "east", cause)["advice"]
    c.sh([c.bin("twinshore"), "pki", "renew", pki, "east"])
    wait_gone(c, "east", cause)
    c.restart("west")
    c.in_sync()


@pytest.mark.full
def test_a_promotion_ends_a_stalled_switchover(cluster):
    c = cluster(**PAIR)
    c.create_local("8MiB")
    Story(c).play("east: group set pg --async south; ship south; freeze south; write east")
    with ThreadPoolExecutor() as background:
        switchover = background.submit(c.run, "east", "switchover", "pg", "--to", "south")
        follow(c, "east", "switching-over", "promote")
        assert switchover.result()[0] != 0
    c.do_io("east", "read -P 2 1M 64k", "write 0 4k")
