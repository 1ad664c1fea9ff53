# SPDX-License-Identifier: Apache-2.0
"""Many groups with one volume each, and a fio that writes to all of them at once."""
from cluster import Cluster, wait_for


def create_volumes(c: Cluster, count: int, volume_bytes: int) -> list[str]:
    """Returns their names, once they are in sync between east and west."""
    groups = [f"g{i}" for i in range(count)]
    for group in groups:
        c.ctl("east", "group", "create", group, "--sync", "west")
        c.ctl("east", "volume", "create", f"{group}/v", "--size", str(volume_bytes))
    wait_for("they are in sync", 120, lambda: {g["state"] for g in c.status("east")["groups"]} == {"in-sync"})
    return [f"{group}/v" for group in groups]


def fio_command(uris: list[str], volume_bytes: int, *options: str) -> list[str]:
    """With one job for each."""
    return ["fio", "--output-format=json", "--group_reporting", "--thread", "--ioengine=nbd", f"--size={volume_bytes}",
            *options, *(word for i, uri in enumerate(uris) for word in (f"--name=v{i}", f"--uri={uri}"))]
