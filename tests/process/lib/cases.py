# SPDX-License-Identifier: Apache-2.0
"""Helpers for tests that consist of independent cases, each on its own small cluster."""
from cluster import Cluster

MIB = 1 << 20


class Sites(Cluster):
    """A cluster with small stores."""

    def __init__(self, size="64MiB", **options):
        super().__init__(size=size, **options)
