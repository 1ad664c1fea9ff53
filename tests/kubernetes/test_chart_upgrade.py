# SPDX-License-Identifier: Apache-2.0
"""The chart of the previous release is upgraded under a database that commits rows. Pods are host processes."""
import json
from pathlib import Path

import pytest

from node_changes import empty_cluster, values
from deployment import IMAGE, SYSTEM
from pool_test import OURS
from releases import LOWER_VERSION, release_build
from scenes import play
from testbed import is_ready, wait

OLD_IMAGE = {**IMAGE, "tag": "old"}
NEW_TAG = "new"


def components(s, tag):
    """Of the ready pods that run the image with this tag."""
    return sorted(pod["metadata"]["labels"]["app.kubernetes.io/component"].split("-")[0]
                  for pod in s.plane.items(f"{OURS}/pods")
                  if is_ready(pod) and pod["spec"]["containers"][0]["image"].endswith(f":{tag}"))


def versions(s):
    return {site["version"] for site in s.cluster()["sites"]}


def install(s):
    build = release_build(LOWER_VERSION, "twinshore-csi", "twinshore-operator")
    s.kubelets.add_image("{repository}:{tag}".format(**OLD_IMAGE), build)
    s.add_nodes(3)
    s.helm_install({**values(rollingUpdate=True), "image": OLD_IMAGE}, Path(build).parent)
    s.start_database("twinshore-sync")
    return f"version {versions(s)}"


def upgrade(s):
    """With --reuse-values, the new templates get the old chart's defaults, which lack the new keys."""
    database, before = s.kubelets.pod("db-0"), versions(s)
    s.helm_upgrade("--reuse-values", f"--set=image.tag={NEW_TAG}")

    def all_but_the_supervisors_are_new():
        assert sum("deletionTimestamp" not in pod["metadata"] for pod in s.site_pods()) >= 2, "one site at a time"
        return components(s, NEW_TAG) == ["controller", *["node"] * 3, "operator", *["site"] * 3]
    wait("the pods are updated", all_but_the_supervisors_are_new, 600)
    assert components(s, "old") == ["supervisor"] * 3
    release, = json.loads(s.plane.run_tool("helm", "list", "-n", SYSTEM, "-ojson"))
    wait("every site reports the new version", lambda: versions(s) == {release["app_version"]} != before, 60)
    rows = s.keeps_every_row()
    assert s.kubelets.pod("db-0") is database
    return rows


def restart_the_supervisors(s):
    for count, node in enumerate(s.running_nodes(), 1):
        s.plane.request("DELETE", s.kubelets.pod("supervisor", node).path)
        wait("its successor", lambda: components(s, NEW_TAG).count("supervisor") == count, 120)
    return s.keeps_every_row()


def an_old_claim_leaves_a_lost_node(s):
    s.helm_upgrade("--reuse-values", "--set=nodeFailover.enabled=true")
    wait("two controllers", lambda: components(s, NEW_TAG).count("controller") == 2, 180)
    s.copies()
    lost = s.kubelets.pod("db-0").node
    lost.lose()
    lost.heartbeat()
    s.event("NodeFailover", lost.name, "Pod")
    wait("the database runs elsewhere", lambda: s.kubelets.pod("db-0").node is not lost, 180)
    return s.keeps_every_row()


@pytest.mark.pool
def test_the_previous_chart_upgrades_under_a_writer():
    with empty_cluster() as s:
        play([(scene.__name__, lambda scene=scene: scene(s))
              for scene in (install, upgrade, restart_the_supervisors, an_old_claim_leaves_a_lost_node)])
