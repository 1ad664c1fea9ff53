# SPDX-License-Identifier: Apache-2.0
"""A deleted claim comes back as docs/operate/undelete.md describes, on the test bed of pool_test.py."""
import json

import pytest

from node_changes import empty_cluster, values
from bed_images import write
from deployment import IMAGE, claim
from testbed import wait


@pytest.mark.pool
def test_a_deleted_claim_comes_back_with_its_rows():
    with empty_cluster() as bed:
        def execute(*words):
            p = bed.kubelets.pod("operator").execute(*words)
            assert p.returncode == 0, (words, p.stdout, p.stderr)
            return json.loads(p.stdout)

        def deleted():
            return execute("twinshore", "--json", "deleted", "list")["deleted"]

        def volumes():
            return bed.plane.items("/api/v1/persistentvolumes")

        bed.add_nodes(3)
        bed.helm_install({**values(), "backup": {"keepDeleted": "1d"}})
        bed.event("BackupConfigured", "applied backup.keepDeleted")
        bed.start_database("twinshore-sync")
        bed.plane.kubectl("create", "namespace", "other")
        bed.plane.apply({**claim("unwanted", "16Mi", storageClassName="twinshore-sync"),
                         "metadata": {"name": "unwanted", "namespace": "other"}})
        wait("the second volume", lambda: len(volumes()) == 2, 120)
        bed.stop_database()
        bed.plane.kubectl("delete", "pvc/data-db-0", "namespace/other")
        wait("the volumes and their groups are deleted", lambda: not volumes() and len(deleted()) == 4, 120)
        assert execute("twinshore-operator", "volumes")["items"] == []

        group, = (e["name"] for e in deleted() if e["labels"].get("csi/namespace") == "default")
        execute("twinshore", "--json", "group", "undelete", group, "--volumes")
        manifest, = execute("twinshore-operator", "volumes")["items"]
        bed.plane.apply(manifest)
        bed.plane.kubectl("scale", "statefulset/db", "--replicas=1")
        bed.keeps_every_row()

        bed.helm_upgrade("-f", write(f"{bed.plane.dir}/values.json", {**values(), "image": IMAGE}))
        bed.event("BackupConfigured", "the default of 3 days applies")
        bed.stop_database()
        execute("twinshore", "--json", "group", "delete", group, "--force")
        assert len(deleted()) == 3
