# SPDX-License-Identifier: Apache-2.0
"""More groups replay their journals at once than the primary has buffers or records for."""
from concurrent.futures import ThreadPoolExecutor

import nbd
import pytest

import load
from marks import full
from volume_data import volume_data

KIB = 1 << 10


def add_groups(c, count):
    def add(name):
        c.ctl("east", "group", "create", name, "--sync", "west")
        c.ctl("east", "volume", "create", f"{name}/v", "--size", "1MiB")
        return name
    with ThreadPoolExecutor(4) as pool:
        return list(pool.map(add, (f"g{i}" for i in range(count))))


def write_each(c, groups, size):
    data = volume_data(1024 * KIB)[:size]
    for group in groups:
        client = nbd.NBD()
        client.connect_uri(c.uri("east", f"{group}/v"))
        for _ in range(2):
            client.pwrite(data, 0)
        client.shutdown()


@pytest.mark.parametrize("count, size, memory", [(40, 512 * KIB, "64MiB"), full(1000, 4 * KIB, "512MiB")],
                         ids=["buffers", "records"])
def test_all_groups_rejoin(cluster, count, size, memory):
    c = cluster(size=f"{1 + count // 250}GiB", segment="2MiB", stores=1, memory=memory)
    c.create("1MiB")
    groups = add_groups(c, count)
    load.wait_in_sync(c)
    c.stop("west")
    write_each(c, groups, size)
    c.start("west")
    load.wait_in_sync(c, 60)
    c.ctl("east", "verify", groups[-1], "--deep")
