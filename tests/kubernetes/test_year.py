# SPDX-License-Identifier: Apache-2.0
"""A year of a pool in a managed cluster, under a database that commits rows throughout. Pods are host processes."""
from pathlib import Path

import pytest

from node_changes import empty_cluster, values
from bed_images import write
from deployment import IMAGE
from releases import release_build
from scenes import play
from testbed import is_ready, wait

OLD_IMAGE = {**IMAGE, "tag": "old"}


def install_the_previous_release(s):
    build = release_build("8049b25", "tools/csi/twinshore-csi", "tools/operator/twinshore-operator")
    s.kubelets.add_image("{repository}:{tag}".format(**OLD_IMAGE), build)
    s.add_nodes(3)
    s.helm_install({**values(), "image": OLD_IMAGE}, Path(build).parent)
    s.start_database("twinshore-sync")


def upgrade(s):
    s.helm_upgrade("-f", write(f"{s.plane.dir}/values.json", {**values(rollingUpdate=True), "image": IMAGE}))

    def all_are_new():
        pods = [pod for pod in s.site_pods() if "deletionTimestamp" not in pod["metadata"]]
        assert len(pods) >= 2, "one site restarts at a time"
        return sum(is_ready(pod) and not pod["spec"]["containers"][0]["image"].endswith(":old") for pod in pods) == 3
    wait("the sites are updated", all_are_new, 300)
    return s.keeps_every_row()


@pytest.mark.pool
def test_a_pool_outlives_its_nodes():
    with empty_cluster() as s:
        play([("install", lambda: install_the_previous_release(s)), ("upgrade", lambda: upgrade(s)),
              ("surge", s.surge), ("pool swap", s.swap_pool), ("reimaging", s.reimage),
              ("renewal", s.a_certificate_is_renewed), ("rows", s.keeps_every_row)])
        wait("every node votes", lambda: s.voters() == set(s.running_nodes()), 60)
