# SPDX-License-Identifier: Apache-2.0
"""The case `capped-disk` of bench/fio: random overwrites of a full volume on disks that limit operations.

The volume is large for the memory, as 16 GiB is for the default. Each server process may read and write 3,000
times a second. Every write is flushed, so that the QEMU pair is as durable as Twinshore, whose time also
includes the destaging of what it has accepted. It needs root.
"""
import contextlib
import os
import statistics
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from contenders import Failed, QemuPair, Sync, wait_for

CASE = "capped-disk"
VOLUME_BYTES, IOPS, SECONDS = 2 << 30, 3000, 60


@contextlib.contextmanager
def slow_disk(pid: int, directory: str, per_second: int, unit: str = "bps",
              kinds: tuple[str, ...] = ("write",)) -> Iterator[None]:
    """Limits the I/O of a process to the device of `directory`."""
    device = os.stat(directory).st_dev
    root = next(path for path in (Path("/sys/fs/cgroup/blkio"), Path("/sys/fs/cgroup")) if path.is_dir())
    group = root / f"twinshore-bench-{pid}"
    group.mkdir()
    try:
        for kind in kinds:
            name, key = ((f"blkio.throttle.{kind}_{unit}_device", "") if root.name == "blkio"
                         else ("io.max", f"{kind[0]}{unit}="))
            (group / name).write_text(f"{os.major(device)}:{os.minor(device)} {key}{per_second}")
        (group / "cgroup.procs").write_text(str(pid))
        yield
    finally:
        with contextlib.suppress(OSError):
            (root / "cgroup.procs").write_text(str(pid))
        group.rmdir()


class SmallSync(Sync):
    memory, journal_percent = "64MiB", 25


def measure(contender: Any, fio: Callable[..., Any], seconds: float) -> float:
    """Writes per second."""
    with contextlib.ExitStack() as limits:
        for pid in contender.pids():
            limits.enter_context(slow_disk(pid, contender.dir, IOPS, "iops", ("read", "write")))
        job = fio(contender, contender.bytes, ["--rw=randwrite", "--bs=4k", "--iodepth=32", "--fsync=1", "--time_based",
                                               f"--runtime={int(seconds * 1000)}ms"])["write"]
        ended = time.monotonic()
        wait_for("everything is destaged", 900, lambda: all(g["head_lsn"] == g["fold_lsn"] for g in contender.groups()))
        destaging_seconds = time.monotonic() - ended
    return float(job["total_ios"] / (job["runtime"] / 1000 + destaging_seconds))


def run(folder: str, builds: dict[str, str], turns: int, scale: int, fio: Callable[..., Any]) -> dict[str, Any]:
    if os.geteuid() != 0 or os.major(os.stat(folder).st_dev) == 0:
        raise Failed(f"cannot run {CASE}: it needs root, and --dir on a block device")
    kinds = [(QemuPair, ""), *((type(name, (SmallSync,), {"name": name}), build) for name, build in builds.items())]
    contenders = [kind(os.path.join(folder, CASE), VOLUME_BYTES // scale, build) for kind, build in kinds]
    rates: dict[str, list[float]] = {c.name: [] for c in contenders}
    with contextlib.ExitStack() as running:
        for c in contenders:
            running.callback(c.stop)
            c.start()
            fio(c, c.bytes, ["--rw=write", "--bs=1m", "--iodepth=8"])
            c.settle()
        for turn in range(turns):
            for c in contenders[turn % len(contenders):] + contenders[:turn % len(contenders)]:
                rates[c.name].append(measure(c, fio, SECONDS / scale))
    for name in builds:
        ratio = statistics.median(ours / theirs for ours, theirs in zip(rates[name], rates[QemuPair.name]))
        print(f"{CASE}: {name}: {statistics.median(rates[name]):.0f} flushed writes a second, {ratio:.2f} times the "
              f"{statistics.median(rates[QemuPair.name]):.0f} of {QemuPair.name}", flush=True)
    return {"case": CASE, "iops": rates}
