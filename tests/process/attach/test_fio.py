# SPDX-License-Identifier: Apache-2.0
"""fio drives a replicated volume through its nbd engine."""
import pytest


@pytest.mark.quick
def test_fio_verifies_its_writes_at_the_other_site(cluster):
    def fio(site, option):
        c.sh(["fio", "--name=job", "--thread", "--ioengine=nbd", f"--uri={c.uri(site)}", "--rw=randwrite", "--bs=8k",
              "--iodepth=16", "--verify=crc32c", "--verify_state_save=0", option], timeout=300)

    c = cluster()
    c.create("8MiB")
    fio("east", "--do_verify=0")
    c.in_sync()
    c.ctl("east", "switchover", "pg", "--to", "west")
    fio("west", "--verify_only")
