# SPDX-License-Identifier: Apache-2.0
"""A year of a pool in a managed cluster, under a database that commits rows throughout. Pods are host processes."""
import json
from pathlib import Path

import pytest

from node_changes import empty_cluster, values
from bed_images import write
from deployment import IMAGE, SYSTEM
from pool_test import OURS
from releases import PREVIOUS, release_build
from scenes import play
from testbed import is_ready, wait

OLD_IMAGE = {**IMAGE, "tag": "old"}


def install_the_previous_release(s):
    build = release_build(PREVIOUS, "twinshore-csi", "twinshore-operator", "twinshore-app")
    s.kubelets.add_image("{repository}:{tag}".format(**OLD_IMAGE), build)
    s.add_nodes(3)
    s.helm_install({**values(), "image": OLD_IMAGE}, Path(build).parent)
    s.start_database("twinshore-sync")


def backups_still_run(s):
    """Of two more backups, at least one has begun after now."""
    group = s.copies()[0]

    def count():
        p = s.kubelets.pod("operator").execute("twinshore", "--json", "backup", "list", "--target=offsite", group)
        return len(json.loads(p.stdout)["backups"]) if p.returncode == 0 else 0
    before = wait("a backup", count, 180)
    wait("further backups", lambda: count() >= before + 2, 180)
    return f"{before + 2} backups"


def upgrade(s, minio):
    """Backups begin with the upgrade."""
    minio.create_bucket("backups")
    s.plane.apply({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "offsite", "namespace": SYSTEM},
                   "stringData": {"key": "k" * 32, **minio.environment}})
    backup = {"targets": {"offsite": {"location": "s3://backups/a", "endpoint": minio.endpoint, "secret": "offsite"}},
              "schedules": {"often": {"every": "20s", "keep": 1, "keepBackups": 200, "backup": "offsite",
                                      "selector": "csi/owner"}}}
    s.helm_upgrade("-f", write(f"{s.plane.dir}/values.json",
                               {**values(rollingUpdate=True), "image": IMAGE, "backup": backup}))

    def all_are_new():
        pods = [pod for pod in s.site_pods() if "deletionTimestamp" not in pod["metadata"]]
        assert len(pods) >= 2, "one site restarts at a time"
        return sum(is_ready(pod) and not pod["spec"]["containers"][0]["image"].endswith(":old") for pod in pods) == 3
    wait("the sites are updated", all_are_new, 300)
    s.event("BackupConfigured", "backup.schedules.often")
    return s.keeps_every_row()


@pytest.mark.pool
def test_a_pool_outlives_its_nodes(minio):
    with empty_cluster() as s:
        play([("install", lambda: install_the_previous_release(s)), ("upgrade", lambda: upgrade(s, minio)),
              ("surge", s.surge), ("pool swap", s.swap_pool), ("reimaging", s.reimage),
              ("renewal", s.a_certificate_is_renewed), ("backups", lambda: backups_still_run(s)),
              ("rows", s.keeps_every_row)])
        wait("every node votes", lambda: s.voters() == set(s.running_nodes()), 60)
        roster = s.plane.get(f"{OURS}/configmaps/{SYSTEM}-roster")["data"]
        assert sum(key.endswith(".formatted") for key in roster) == 3, "the new stores are guarded like the first"
