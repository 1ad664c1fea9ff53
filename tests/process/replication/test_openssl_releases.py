# SPDX-License-Identifier: Apache-2.0
"""Members with the system's OpenSSL and with the image's 3.5 form one cluster.

The first message of 3.5 has a post-quantum key share, and so needs several packets on a link with a small MTU.
"""
from pathlib import Path

import pytest

from conda_forge import openssl_libraries, openssl_version
from gray_faults import set_mtu
from marks import needs_root

pytestmark = [pytest.mark.full, needs_root()]


@pytest.mark.parametrize("mtu", [1500, 576])
@pytest.mark.parametrize("newer", ["east", "west,witness", "east,west,witness"])
def test_members_with_different_releases_replicate_and_fail_over(cluster, monkeypatch, newer, mtu):
    libraries, members = openssl_libraries("3.5"), ("east", "west", "witness")
    assert openssl_version(libraries).startswith("3.5.")
    c = cluster(netns=True, stores=1)
    c.create("8MiB")
    for member in members:
        c.stop(member)
        set_mtu(c, member, mtu, mtu)
    for member in members:
        with monkeypatch.context() as patch:
            if member in newer:
                patch.setenv("LD_LIBRARY_PATH", libraries)
            c.start(member)
    primary = c.in_sync()
    for member in members:
        assert ("/openssl-3.5/" in Path(f"/proc/{c.procs[member].pid}/maps").read_text()) == (member in newer)
    c.do_io(primary, "write -P 7 0 4M")
    c.kill(primary)
    other = "west" if primary == "east" else "east"
    c.wait_serving(other)
    c.do_io(other, "read -P 7 0 4M")
