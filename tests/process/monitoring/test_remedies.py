# SPDX-License-Identifier: Apache-2.0
"""When machines or disks are lost or full, the command in a cause's advice ends it, and the data is served again.

A story is a list of steps, each either "VERB MEMBER..." or "SITE: COMMAND". It begins with pg/db in sync at east.
"""
import re
import shutil

import pytest

from cluster import serves, wait_for
from machine_image import restore_image, take_image
from monitoring.test_problems import find, problems

CONSENT = r"--fenced \w+|--accept-loss \w+|--force"
ALONE = "kill west; degraded east; write east"
REMOVED = "east: group set pg --remove west; released west"
PAIR, DISTANT = {"south": "pair"}, {"south": "distant"}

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
     "kill south; write east; east: demote pg; kill east; start south", {"south": "member"}),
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
]


class Story:
    def __init__(self, c):
        self.c, self.images = c, {}
        self.kill, self.start, self.freeze, self.reboot = c.kill, c.start, c.freeze, c.reboot
        self.serving = c.wait_serving

    def play(self, steps):
        for verb, *words in map(str.split, steps.split(";")):
            if verb.endswith(":"):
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

    def fill(self, site):
        self.c.ctl(site, "volume", "create", "pg/filler", "--size", "80MiB")
        self.c.try_io(site, "write -P 3 0 80M", volume="pg/filler")

    def erase(self, site):
        self.c.reboot(site)
        self.c.sh(["rm", *self.c.store_paths(site)])
        self.c.format_stores(site)

    def unmount(self, site):
        self.c.sh(["rm", self.c.store_paths(site)[-1]])

    def forget(self, member):
        self.c.kill(member)
        shutil.rmtree(self.c.path(member, "quorum"))

    def save(self, site):
        self.c.stop(site)
        self.images[site] = take_image(self.c, site)
        self.c.start(site)
        self.c.wait_serving("east")
        if site != "east":
            self.c.wait_state(site, "in-sync")

    def restore(self, site):
        restore_image(self.c, site, self.images[site])

    def rewind(self, site):
        """Restore only the stores."""
        self.c.reboot(site)
        self.c.sh(["cp", *(str(self.images[site] / name) for name in ("store", "spare")), self.c.path(site, "")])

    def recover(self, site):
        find(self.c, site, "quorum-lost")
        assert self.c.run(site, "quorum", "recover", "--fenced", "east", "--fenced", "witness")[0] == 3

    def insist(self, site, *command):
        """Run a command, and repeat it with the options that its refusal asks for."""
        status, answer = wait_for(f"{site} has heard from the other sites", 30,
                                  lambda: "'busy'" not in str(result := self.c.run(site, *command)) and result)
        assert status in (0, 3), (command, answer)
        if status == 3:
            self.c.ctl(site, *command, *" ".join(dict.fromkeys(re.findall(CONSENT, str(answer)))).split())


@pytest.mark.full
@pytest.mark.parametrize("cause, where, word, steps, options", STORIES, ids=[story[0] for story in STORIES])
def test_the_advised_command_helps(cluster, cause, where, word, steps, options):
    c = cluster(**options)
    story, (site, *scope) = Story(c), where.split()
    (c.create if "west" in c.sites else c.create_local)("8MiB")
    c.do_io("east", "write -P 1 0 64k")
    if "south" in c.sites:
        story.play("east: group set pg --async south; ship south")
    story.play(steps)
    advice = find(c, site, cause, *scope)["advice"]
    command, at = re.search(rf"'twinshore ({word}[^']*)'(?: on ({'|'.join(c.sites)}))?", advice).groups()
    if word == "store grow":
        c.sh(["truncate", "--size=256M", c.path(at, "store")])
    story.insist(at or site, *command.split())
    wait_for(f"'{command}' ends {cause}", 90, lambda: c.status(site) and cause not in problems(c, site, *scope))
    primary = wait_for("a site serves pg", 60, lambda: next((s for s in c.sites if serves(c.group(s))), None))
    c.do_io(primary, "read -P 1 0 64k", "write 2M 4k")
