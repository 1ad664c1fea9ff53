#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""With --guard-claims, a claim whose data another cluster has gets no empty volume."""
from csi_client import NAMESPACE, volume_request
from csi_driver import Controller, Pool
from cluster import BUILD


def claim(namespace, name):
    return {NAMESPACE: namespace, "csi.storage.k8s.io/pvc/name": name}


def test_only_the_claims_of_another_cluster_are_refused():
    guard = "--guard-claims", "--unguarded=logs,monitoring"
    with (Pool(BUILD, size="128MiB") as pool,
          Controller(BUILD, pool.entry(), cluster="production") as production,
          Controller(BUILD, pool.entry(), cluster="recovery", options=guard) as recovery):
        for namespace in "shop", "monitoring", "log":
            production.create(f"{namespace}-1", parameters=claim(namespace, "data"))
        for namespace in "shop", "log":
            recovery.refuses("FAILED_PRECONDITION", "CreateVolume",
                             f"cluster production. Run a Recovery with {{action: failover, namespaces: [{namespace}]",
                             **volume_request("refused", parameters=claim(namespace, "data")))
        assert not recovery.volumes()
        recovery.create("exempt", parameters=claim("monitoring", "data"))
        recovery.create("other-namespace", parameters=claim("blog", "data"))
        recovery.create("other-claim", parameters=claim("shop", "cache"))
        recovery.create("own-claim-again", parameters=claim("shop", "cache"))
        production.create("unguarded", parameters=claim("shop", "cache"))
        recovery.create("other-claim", parameters=claim("shop", "cache"))  # a retry still finds its volume
