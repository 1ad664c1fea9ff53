# SPDX-License-Identifier: Apache-2.0
"""Helpers for tests that consist of independent cases, each on its own small cluster."""
import sys

from cluster import Cluster
from scenes import count, play, unless_sampled

MIB = 1 << 20


class Sites(Cluster):
    """A cluster with small stores."""

    def __init__(self, size="64MiB", **options):
        super().__init__(sys.argv[1], size=size, **options)


def main(*cases, on_request=(), slow=()):
    """Run the cases named after BUILD on the command line, or `cases` and `slow`; returns the exit status."""
    def part(case):
        play([(case.__name__, case)])
        return 1
    known = {case.__name__: case for case in cases + on_request + slow}
    if not sys.argv[2:]:
        cases += unless_sampled(*slow)
    return count(*[lambda case=case: part(case) for case in [known[name] for name in sys.argv[2:]] or cases])
