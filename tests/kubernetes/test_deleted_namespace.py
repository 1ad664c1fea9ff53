# SPDX-License-Identifier: Apache-2.0
"""A protected namespace with PostgreSQL is deleted by mistake, and restored after several retention periods."""
import pytest

from cluster import BUILD
from pairing_test import paired_clusters, the_application_reaches_the_standby
from testbed import wait

KEEP, PERIODS = 2, 3


@pytest.mark.pool
@pytest.mark.timeout(1800)
def test_a_deleted_namespace_is_restored_in_either_cluster():
    with paired_clusters(BUILD, every="10s", keep=KEEP) as (s3, production, recovery):
        def backups():
            return {path for path, _ in s3.versions("pair", "points/")}

        the_application_reaches_the_standby(production, recovery)
        production.plane.kubectl("delete", "namespace", "shop", "--wait=false")
        production.wait_stopped()
        wait("the volume is deleted", lambda: not production.plane.items("/api/v1/persistentvolumes"), 300)
        before, seen = backups(), set()
        wait("several retention periods", lambda: seen.update(backups() - before) or len(seen) > KEEP * PERIODS, 600)
        assert len(backups() & before) == 1

        recovery.app("restore", "--backup=dr", "--as=rescued", *recovery.as_admin())
        recovery.has_rows(1000)
        refusal = production.app("restore", "--backup=dr", *production.as_admin(), code=1)
        assert "app unprotect shop" in refusal["error"]["hint"]
        production.app("unprotect")
        production.app("restore", "--backup=dr", *production.as_admin())
        production.has_rows(1000)
        production.commit(1001, 2000)
