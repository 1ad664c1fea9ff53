# SPDX-License-Identifier: Apache-2.0
"""Our units under systemd, in the machine of vm_test.py: install() before it boots, then the scenes."""
import glob
import os
import re
import shutil

from machine import put

MANAGER = "/lib/systemd/systemd"
UNITS = "/usr/lib/systemd/system"
PROGRAMS = ("twinshored", "twinshore-witness")
CONFIGS = {"twinshored": "site: east\nstore: /var/lib/twinshore/store\nmemory: 64MiB\n",
           "witness": "name: witness\nstate: /var/lib/twinshore-witness\nquorum:\n  members:\n"
                      + "".join(f"    - {{name: {name}, address: 127.0.0.1:{7781 + i}}}\n" for i, name in enumerate(("east", "west", "witness")))}


def install(root, build):
    """The service manager and what it manages; False: there is none here."""
    if shutil.which("systemctl") is None or not os.path.exists(MANAGER):
        return False
    os.makedirs(root + UNITS)
    os.makedirs(root + "/etc/twinshore")
    for path in (MANAGER, "/usr/lib/systemd/systemd-executor"):  # the latter in newer versions
        if os.path.exists(path):
            put(root, path)
            shutil.copy(path, root + "/usr/lib/systemd")
    put(root, shutil.which("systemctl"))
    for path in glob.glob("/lib/systemd/system/*.target") + glob.glob("/lib/systemd/system/modprobe@.service"):
        if not os.path.islink(path):
            shutil.copy(path, root + UNITS)
    for path in glob.glob(os.path.join(build, "tools/deploy/systemd/*.service")):
        with open(path, encoding="utf-8") as f:
            text = re.sub(r"/[\w/]*bin/(twinshore)", r"/bin/\1", f.read())
        with open(os.path.join(root + UNITS, os.path.basename(path)), "w", encoding="utf-8") as f:
            f.write(text)
    for name in PROGRAMS:
        put(root, os.path.join(build, "engine/daemon/node", name))
    for name, text in CONFIGS.items():
        with open(f"{root}/etc/twinshore/{name}.yaml", "w", encoding="utf-8") as f:
            f.write(text)
    return True


def attached(s):
    """A volume: started; its helper is killed and started again, for which its user waits; stopped, which detaches.  s: Scenes."""
    s.m.send("manage", s.sites)
    s.m.wait("up")
    for command in ("systemctl start twinshore-attach@db", "killall -9 twinshore", "mount /dev/nbd0 /mnt",
                    "systemctl is-active twinshore-attach@db", "umount /mnt", "systemctl stop twinshore-attach@db",
                    "test ! -e /sys/block/nbd0/pid"):
        s.m.do("run", command)


def clock_set_back(machine):
    """Each daemon goes on telling that it lives: within WatchdogSec, or it would have been started again."""
    machine.do("run", "mkdir -p /var/lib/twinshore && twinshore store format /var/lib/twinshore/store --size 64MiB")
    for name in PROGRAMS:
        drop_in = f"/run/systemd/system/{name}.service.d"
        machine.do("run", f"mkdir -p {drop_in} && printf '[Service]\\nWatchdogSec=6\\n' > {drop_in}/test.conf")
    machine.do("run", "systemctl daemon-reload")
    for name in PROGRAMS:
        machine.do("run", f"systemctl --no-ask-password start {name}")
    machine.do("run", "date -s @$(($(date +%s) - 3600))")
    for name in PROGRAMS:
        told = f"$(systemctl show -p WatchdogTimestampMonotonic --value {name})"
        machine.do("run", f"last={told}; until [ {told} != $last ]; do sleep 0.2; done")
        machine.do("run", f"systemctl is-active {name} && test $(systemctl show -p NRestarts --value {name}) = 0")
