#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""serve_test.py BUILD: tests/csi/serve supports a suite that handles mount points on the host, as csi-sanity does."""
import os
import sys

from csi_client import ROOT, Client, capability
from scenes import count, expect


def use_volume(options, kind):
    csi, mounts, staging = Client(options["--csi.endpoint"]), options["--csi.mountdir"], options["--csi.stagingdir"]
    os.mkdir(mounts)
    os.mkdir(staging)
    volume, target = csi.create("v" * 128, 10 << 30, kind), f"{mounts}/target"
    fields = dict(volume_id=volume, staging_target_path=staging, volume_capability=capability(kind),
                  publish_context=csi.publish(volume, csi.NodeGetInfo().node_id, kind))
    for _ in range(2):
        csi.NodeStageVolume(**fields)
        csi.NodePublishVolume(target_path=target, **fields)
    expect("the host sees the target", os.path.exists(target))
    expect("it is mounted", csi.NodeGetVolumeStats(volume_id=volume, volume_path=target).usage[0].total > 9 << 30)
    csi.NodeUnpublishVolume(volume_id=volume, target_path=target)
    expect("and its removal", not os.path.exists(target))
    csi.NodeUnstageVolume(volume_id=volume, staging_target_path=staging)
    csi.ControllerUnpublishVolume(volume_id=volume)
    csi.DeleteVolume(volume_id=volume)
    os.rmdir(mounts)
    os.rmdir(staging)
    return 1


if __name__ == "__main__":
    if not sys.argv[1].startswith("--csi."):
        os.execl(f"{ROOT}/tests/csi/serve", "serve", sys.argv[1], "--size=256MiB", "--", os.path.abspath(__file__))
    OPTIONS = dict(argument.split("=", 1) for argument in sys.argv[1:])
    sys.exit(count(*[lambda kind=kind: use_volume(OPTIONS, kind) for kind in ("", "block", "")]))
