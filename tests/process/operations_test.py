#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Random administration on real processes, under unthrottled I/O, signals and restarts, checked against a model.

A seed fixes the topology, the stores, the memory, whether the link flaps, and the random choices. Timing is the
machine's, so a failure may need several runs of its seed.
A failed run keeps its directory; `sort DIRECTORY/*/log` merges the test's actions with the
logs of the daemons.
"""
import argparse
import collections
import concurrent.futures
import functools
import random
import subprocess
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().with_name("lib")))
import topology  # noqa: E402
from cluster import Failed  # noqa: E402
from operations.audit import audit  # noqa: E402
from operations.client import Disconnected  # noqa: E402
from operations.commands import OPERATIONS, group_create, pick  # noqa: E402
from operations.faults import Faults  # noqa: E402
from operations.pool import run_pool_seed  # noqa: E402
from operations.run import Run  # noqa: E402
from operations.sparse import sparse_clones  # noqa: E402
from operations import sites  # noqa: E402, F401 (it registers its operations)

TOPOLOGIES = (topology.STANDALONE, topology.SYNC_PAIR, topology.ASYNC_PAIR, topology.SYNC_DISTANT, topology.SYNC_PAIR,
              topology.ASYNC_WITNESS, topology.SYNC_PAIR, topology.ASYNC_PAIR, topology.SYNC_DISTANT,
              topology.SYNC_PAIR)


def operate(run, steps):
    sparse_clones(run)
    for _ in range(steps):
        if run.groups:
            operation = run.rng.choices(list(OPERATIONS), OPERATIONS.values())[0]
            operation(run, run.groups[pick(run, run.groups)])
        else:
            group_create(run, None)
        run.steps_done += 1


def run_seed(build, seed, steps, store_count):
    rng = random.Random(f"cluster {seed}")
    sizes = {site: f"{rng.choice((96, 128, 192))}MiB" for site in ("east", "west", "south")}
    shape = TOPOLOGIES[seed % len(TOPOLOGIES)]
    link = {} if len(shape.sites) > 1 and seed % 3 == 1 else None
    if store_count is None:
        store_count = 2 if seed % 7 in (2, 5) else 0
    stores = {site: [f"store{n or ''}" for n in range(store_count)] for site in sizes if store_count}
    memory = rng.choice(("64MiB", "128MiB"))
    far = {"firewall": True, "config": {"replication.bandwidth": "32MiB/s"}} if seed % 3 == 2 else {}
    far["config"] = {**far.get("config", {}), "io_threads": 2 * (seed % 2)}
    with topology.TopologyCluster(build, shape, link=link, sizes=sizes, stores=stores, memory=memory, **far) as cluster:
        run = Run(cluster, seed)
        run.counts.update([f"seeds with {memory} of memory", f"seeds with {max(store_count, 1)} stores per site"])
        group_create(run, None)
        run.faults = Faults(run, seed)
        try:
            operate(run, steps)
            run.faults.stop()
            audit(run)
        except Failed as e:
            run.note(f"FAILED: {e}")
            raise
        finally:
            run.over = True
            run.faults.stop()
            run.faults.released.set()
    return run.counts


def report_seed(args, seed):
    began = time.monotonic()
    try:
        counts = (run_pool_seed(args.build, seed, args.steps) if args.pool
                  else run_seed(args.build, seed, args.steps, args.stores))
    except (Failed, Disconnected, subprocess.SubprocessError) as e:
        print(f"FAILED seed {seed}: {e}", flush=True)
        return None
    print(f"ok seed {seed} ({time.monotonic() - began:.0f} s)", flush=True)
    return counts


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build")
    parser.add_argument("--seeds", default="1..3", metavar="FIRST..LAST")
    parser.add_argument("--steps", type=int, default=60, help="operations per seed")
    parser.add_argument("--jobs", type=int, default=1, help="seeds that run at the same time")
    parser.add_argument("--stores", type=int, help="per site, listed under stores:; by default the seed decides")
    parser.add_argument("--pool", action="store_true",
                        help="six sites that are moved, drained and replaced; odd seeds use etcd")
    args = parser.parse_args()
    first, _, last = args.seeds.partition("..")
    seeds = range(int(first), int(last or first) + 1)
    with concurrent.futures.ProcessPoolExecutor(args.jobs) as pool:
        results = list(pool.map(functools.partial(report_seed, args), seeds))
    failed, counts = results.count(None), sum(filter(None, results), collections.Counter())
    print(", ".join(f"{name}: {count}" for name, count in sorted(counts.items())))
    print(f"{len(seeds) - failed} passed, {failed} failed, 0 skipped")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
