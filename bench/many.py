# SPDX-License-Identifier: Apache-2.0
"""The cases of bench/fio in which many volumes share a store.

Each volume has a group of its own, and a writer of 4 KiB at depth 1. They are compared with one volume of their joint
size at their joint depth on the same pair, and with the floor at that depth. Time, CPU time and requests include the
destaging that is left when the writers stop.
"""
import contextlib
import json
import os
import statistics
import subprocess
import time
from collections import defaultdict
from pathlib import Path
from typing import Any

from capped import capped
from contenders import Floor, Sync
from job_costs import counts, settle
from many_volumes import create_volumes, fio_command

TOTAL_BYTES, SECONDS, CAPPED_SECONDS = 800 << 20, 6, 20
# The number of volumes, and whether the disks are limited to 3,000 IOPS.
CASES = {"many-32": (32, False), "many-100": (100, False), "many-100-capped": (100, True)}


class Pair(Sync):
    store_factor, journal_percent = 10, 25


def write(uris: list[str], *options: str) -> int:
    """Returns the number of requests."""
    out = subprocess.check_output(fio_command(uris, TOTAL_BYTES // len(uris), *options), text=True)
    return int(json.loads(out[out.index("{"):])["jobs"][0]["write"]["total_ios"])


def cpu_seconds(pids: list[int]) -> float:
    return sum(int(ticks) for pid in pids for ticks in
               Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:13]) / os.sysconf("SC_CLK_TCK")


def measure(server: Any, uris: list[str], depth: int, seconds: float) -> dict[str, float]:
    cluster = getattr(server, "cluster", None)
    before, cpu, began = cluster and counts(cluster, "east"), cpu_seconds(server.pids()), time.monotonic()
    writes = write(uris, "--rw=randwrite", "--bs=4k", f"--iodepth={depth // len(uris)}", "--randrepeat=0",
                   "--norandommap", "--time_based", f"--runtime={int(seconds * 1000)}ms")
    result = {}
    if cluster:
        settle(cluster)
        cost = counts(cluster, "east") - before
        result = {"requests": (cost["reads"] + cost["writes"]) / writes,
                  "written_kib": cost["written_bytes"] / 1024 / writes}
    return {"iops": writes / (time.monotonic() - began), "cpu_us": (cpu_seconds(server.pids()) - cpu) * 1e6 / writes,
            **result}


def run(case: str, folder: str, builds: dict[str, str], turns: int, scale: int) -> dict[str, Any]:
    count, is_capped = CASES[case]
    loads: dict[str, tuple[Any, list[str]]] = {}
    found: dict[str, list[dict[str, float]]] = defaultdict(list)
    with contextlib.ExitStack() as stack:
        for name, build in [("floor", builds["sync"]), *builds.items()]:
            server: Any = (Floor if name == "floor" else Pair)(os.path.join(folder, case, name), TOTAL_BYTES, build)
            stack.callback(server.stop)
            server.start()
            loads[name] = server, [server.uri()]
            if name != "floor":
                volumes = create_volumes(server.cluster, count, TOTAL_BYTES // count)
                loads[f"{name} many"] = server, [server.cluster.uri("east", volume) for volume in volumes]
        for _, uris in loads.values():
            write(uris, "--rw=write", "--bs=1m", f"--iodepth={max(8 // len(uris), 1)}")
        for _ in range(turns):
            for name, (server, uris) in loads.items():
                with capped(server) if is_capped else contextlib.nullcontext():
                    found[name].append(measure(server, uris, count, (CAPPED_SECONDS if is_capped else SECONDS) / scale))
                found[name][-1]["share"] = found[name][-1]["iops"] / found["floor"][-1]["iops"]
    medians = {name: {key: statistics.median(turn[key] for turn in results) for key in results[0]}
               for name, results in found.items()}
    for name, values in medians.items():
        print(f"{case}: {name:14}", ", ".join(f"{key} {value:.2f}" for key, value in values.items()), flush=True)
    return {"case": case, "iops": medians}
