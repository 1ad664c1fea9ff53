# SPDX-License-Identifier: Apache-2.0
"""The kernel's device where nothing is said to a site in clear: certify() before the machine boots, then the scene."""
import os
import shutil

from cluster import Failed, wait_for

HOST = "10.0.2.2"  # where the sites are, seen from the machine
FILES = {"ca.pem": "ca-cert.pem", "guest.pem": "client-cert.pem", "guest.key": "client-key.pem"}


def certify(cluster, root):
    """For the sites, which do not use them yet, and for their user in the machine."""
    folder = cluster.path("pki", "")
    cluster.sh([cluster.bin("twinshore"), "pki", "init", folder])
    for member in cluster.all:
        cluster.make_cert(member, HOST)
    cluster.sh([cluster.bin("twinshore"), "pki", "client", folder, "guest"])
    os.makedirs(root + "/certs")
    for made, wanted in FILES.items():
        shutil.copy(folder + made, f"{root}/certs/{wanted}")


def sealed(s):
    """Sites that demand TLS, one of which is killed.  s: Scenes of vm_test.py."""
    s.c.nbd_tcp = False  # it would keep TLS optional
    for site in ("east", "west"):
        s.c.reconfigure(site, "both")
        wait_for("a primary, in-sync", 90, lambda: (s.c.group(s.c.primary() or "east") or {}).get("state") == "in-sync")
    if s.m.tell("attach", "pg/db --device /dev/nbd0", s.sites) == "0":
        raise Failed("attached in clear to sites that demand TLS")
    s.m.do("attach", "pg/db --device /dev/nbd0 --tls-certs /certs", s.sites)
    s.m.do("run", "rm -f /tmp/stop /tmp/acked.*; mount /dev/nbd0 /mnt && rm -f /mnt/[1-4].*")
    s.m.do("write")
    s.killed()
    return s.verified()
