# SPDX-License-Identifier: Apache-2.0
"""The cases of bench/fio with random overwrites of a full volume on disks that limit operations.

Each server process may read and write 3,000 times and 125 MiB a second, which needs root.

In `capped-disk`, the volume is large for the memory, as 16 GiB is for the default. Every write is flushed, so that
the QEMU pair is as durable as Twinshore, whose time also includes the destaging of what it has accepted.

`capped-sustained` has the same volume beside the floor, and measures after the first two minutes: random writes, and a
database's log at depth 1 beside its pages of 8 KiB.

In `capped-snapshot`, a writer runs alone, beside a database's log in another group, and after a snapshot. The
phases follow each other without a pause, so each inherits the backlog of the one before.

In `capped-aged`, a volume is scanned after 20 backups, which each replace the snapshot of the one before.
"""
import contextlib
import itertools
import os
import statistics
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from contenders import Failed, Floor, QemuPair, Sync, wait_for
from job_costs import counts

IOPS, BYTES_PER_SECOND = 3000, 125 << 20
IDLE_GROUPS, BACKUPS, AGED_VOLUME_BYTES = 16, 20, 256 << 20
VOLUME_BYTES, SECONDS, WARM_SECONDS = 2 << 30, 60, 120
PHASE_VOLUME_BYTES, LOG_BYTES, PHASE_SECONDS = 1 << 30, 64 << 20, 15


@contextlib.contextmanager
def slow_disk(pid: int, directory: str, per_second: int, unit: str = "bps",
              kinds: tuple[str, ...] = ("write",), bytes_per_second: int = 0) -> Iterator[None]:
    """Limits the I/O of a process to the device of `directory`."""
    device = os.stat(directory).st_dev
    root = next(path for path in (Path("/sys/fs/cgroup/blkio"), Path("/sys/fs/cgroup")) if path.is_dir())
    group = root / f"twinshore-bench-{pid}"
    group.mkdir()
    try:
        limits = {unit: per_second, **({"bps": bytes_per_second} if bytes_per_second else {})}
        for kind, (unit, per_second) in itertools.product(kinds, limits.items()):
            name, key = ((f"blkio.throttle.{kind}_{unit}_device", "") if root.name == "blkio"
                         else ("io.max", f"{kind[0]}{unit}="))
            (group / name).write_text(f"{os.major(device)}:{os.minor(device)} {key}{per_second}")
        (group / "cgroup.procs").write_text(str(pid))
        yield
    finally:
        for member in (group / "cgroup.procs").read_text().split():  # also the children that it has started
            with contextlib.suppress(OSError):
                (root / "cgroup.procs").write_text(member)
        group.rmdir()


@contextlib.contextmanager
def capped(contender: Any) -> Iterator[None]:
    with contextlib.ExitStack() as limits:
        for pid in contender.pids():
            limits.enter_context(slow_disk(pid, contender.dir, IOPS, "iops", ("read", "write"), BYTES_PER_SECOND))
        yield


class SmallSync(Sync):
    memory, journal_percent = "64MiB", 25


class RoomySync(Sync):
    """The default journal, in a store with room for a second version of every block."""
    tls, journal_percent, store_factor = True, 25, 4


def measure(contender: Any, fio: Callable[..., Any], seconds: float) -> float:
    """Writes per second."""
    with capped(contender):
        job = fio(contender, contender.bytes, ["--rw=randwrite", "--bs=4k", "--iodepth=32", "--fsync=1", "--time_based",
                                               f"--runtime={int(seconds * 1000)}ms"])["write"]
        ended = time.monotonic()
        wait_for("everything is destaged", 900, lambda: all(g["head_lsn"] == g["fold_lsn"] for g in contender.groups()))
        destaging_seconds = time.monotonic() - ended
    return float(job["total_ios"] / (job["runtime"] / 1000 + destaging_seconds))


def overwrite(folder: str, builds: dict[str, str], turns: int, scale: int, fio: Callable[..., Any]) -> dict[str, Any]:
    kinds = [(QemuPair, ""), *((type(name, (SmallSync,), {"name": name}), build) for name, build in builds.items())]
    contenders = [kind(folder, VOLUME_BYTES // scale, build) for kind, build in kinds]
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
        print(f"capped-disk: {name}: {statistics.median(rates[name]):.0f} flushed writes a second, "
              f"{ratio:.2f} times the {statistics.median(rates[QemuPair.name]):.0f} of {QemuPair.name}", flush=True)
    return rates


def written_bytes(contender: Any) -> int:
    return sum(int(line.split()[1]) for pid in contender.pids()
               for line in Path(f"/proc/{pid}/io").read_text().splitlines() if line.startswith("write_bytes:"))


def steady(contender: Any, fio: Callable[..., Any], scale: int, database: bool) -> dict[str, float]:
    """Writes per second, and the KiB and the requests that one site needs for each."""
    def load(seconds: float) -> Any:
        timed = "--time_based", f"--runtime={int(seconds * 1000)}ms"
        log = "--name=log", *contender.fio(), "--rw=write", "--bs=4k", "--iodepth=1", f"--size={LOG_BYTES}", *timed
        return fio(contender, contender.bytes, [*timed, "--rw=randwrite", "--iodepth=32",
                                                *(("--bs=8k", *log) if database else ("--bs=4k",))])["write"]

    def requests() -> int:
        cost = counts(contender.cluster, "east") if isinstance(contender, Sync) else Counter()
        return cost["reads"] + cost["writes"]

    with capped(contender):
        load(WARM_SECONDS / scale if isinstance(contender, Sync) else 1)
        bytes_before, requests_before = written_bytes(contender), requests()
        job = load(SECONDS / 2 / scale)
        return {"iops": job["iops"], "slowest_ms": job["clat_ns"]["max"] / 1e6,
                "written_kib": (written_bytes(contender) - bytes_before) / 2 / 1024 / job["total_ios"],
                "requests": (requests() - requests_before) / job["total_ios"]}


def sustained(folder: str, builds: dict[str, str], turns: int, scale: int, fio: Callable[..., Any]) -> dict[str, Any]:
    """The floor serves one client, but it needs one operation for any write, so its rate counts for both loads."""
    def run_load(kind: type, build: str, database: bool) -> dict[str, float]:
        c = kind(os.path.join(folder, f"{kind.__name__}-{database}"), VOLUME_BYTES // scale, build)
        try:
            c.start()
            fio(c, c.bytes, ["--rw=write", "--bs=1m", "--iodepth=8"])
            c.settle()
            return steady(c, fio, scale, database)
        finally:
            c.stop()

    floor = run_load(Floor, next(iter(builds.values())), False)
    print(f"capped-sustained: floor: {floor['iops']:.0f} writes a second, the slowest {floor['slowest_ms']:.0f} ms")
    results = {"floor": floor}
    for (name, build), load in itertools.product(builds.items(), ("random", "database")):
        r = results[f"{name} {load}"] = run_load(type(name, (SmallSync,), {"name": name}), build, load == "database")
        r["share"] = r["iops"] / floor["iops"]
        print(f"capped-sustained: {name}, {load}: {r['iops']:.0f} writes a second, {r['share']:.2f} of the floor, "
              f"{r['written_kib']:.1f} KiB and {r['requests']:.2f} requests for each, "
              f"the slowest {r['slowest_ms']:.0f} ms", flush=True)
    return results


def disk_reads(folder: str) -> int:
    device = os.stat(folder).st_dev
    return int(Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat").read_text().split()[0])


def phases(c: Sync, fio: Callable[..., Any], seconds: float) -> dict[str, float]:
    """Writes per second of each job, and each site's disk reads per second after the snapshot."""
    def job(*args: str) -> float:
        return float(fio(c, c.bytes, ["--bs=4k", "--time_based", f"--runtime={int(seconds * 1000)}ms",
                                      *args])["write"]["iops"])

    sizes = {"db": LOG_BYTES, **{f"idle{i}": LOG_BYTES // 4 for i in range(IDLE_GROUPS)}}
    for group, size in sizes.items():
        c.ctl("group", "create", group, "--sync", "west")
        c.ctl("volume", "create", f"{group}/log", "--size", str(size))
        fio(c, size, ["--rw=write", "--bs=1m", "--iodepth=8", f"--uri={c.cluster.uri('east', f'{group}/log')}"])
    wait_for("all groups are in sync", 60, lambda: all(
        g["state"] == "in-sync" for g in c.cluster.status("east")["groups"]))
    writer = "--rw=randwrite", "--iodepth=32"
    log = "--rw=write", "--iodepth=1", f"--size={LOG_BYTES}", f"--uri={c.cluster.uri('east', 'db/log')}"
    with capped(c), ThreadPoolExecutor() as pool:
        result = {"log alone": job(*log), "writer alone": statistics.mean(job(*writer) for _ in range(2))}
        beside = pool.submit(job, *log)
        result.update({"writer beside the log": job(*writer), "log beside the writer": beside.result()})
        c.ctl("snapshot", "create", "pg", "--name", "s")
        before = disk_reads(c.dir)
        result["writer after the snapshot"] = job(*writer)
        result["disk reads after the snapshot"] = (disk_reads(c.dir) - before) / seconds / 2
    return result


def snapshot(folder: str, builds: dict[str, str], turns: int, scale: int, fio: Callable[..., Any]) -> dict[str, Any]:
    results: dict[str, list[dict[str, float]]] = {name: [] for name in builds}
    for turn in range(turns):
        for name, build in builds.items():
            c = RoomySync(os.path.join(folder, f"{name}-{turn}"), PHASE_VOLUME_BYTES // scale, build)
            try:
                c.start()
                fio(c, c.bytes, ["--rw=write", "--bs=1m", "--iodepth=8"])
                c.settle()
                results[name].append(phases(c, fio, PHASE_SECONDS / scale))
            finally:
                c.stop()
    for name, rows in results.items():
        for row in rows:
            print(f"capped-snapshot: {name}, per second:", ", ".join(f"{key} {row[key]:.0f}" for key in row))
    return results


def aged(folder: str, builds: dict[str, str], turns: int, scale: int, fio: Callable[..., Any]) -> dict[str, Any]:
    """5% of the pages of 8 KiB change between backups, and the store then has a few seconds to itself."""
    pairs = {name: RoomySync(os.path.join(folder, name), AGED_VOLUME_BYTES // scale, build)
             for name, build in builds.items()}
    results = {}
    with contextlib.ExitStack() as running:
        for c in pairs.values():
            running.callback(c.stop)
            c.start()
            fio(c, c.bytes, ["--rw=write", "--bs=1m", "--iodepth=8"])
            c.ctl("snapshot", "create", "pg", "--name", "s0")
        for i in range(BACKUPS):
            for c in pairs.values():
                fio(c, c.bytes, ["--rw=randwrite", "--bs=8k", "--iodepth=32", f"--io_size={c.bytes // 20}"])
                c.ctl("snapshot", "create", "pg", "--name", f"s{i + 1}")
                c.ctl("snapshot", "delete", f"pg@s{i}")
            time.sleep(4)
        for name, c in pairs.items():
            with capped(c):
                before = disk_reads(c.dir)
                job = fio(c, c.bytes, ["--rw=read", "--bs=1m", "--iodepth=8", f"--loops={turns}"])["read"]
            reads = (disk_reads(c.dir) - before) / job["total_ios"]
            results[name] = {"mib_s": job["iops"], "reads_per_mib": reads}
            print(f"capped-aged: {name}: {job['iops']:.0f} MiB/s, {reads:.1f} disk reads per MiB", flush=True)
    return results


CASES = {"capped-disk": overwrite, "capped-sustained": sustained, "capped-snapshot": snapshot,
         "capped-aged": aged}


def run(case: str, folder: str, builds: dict[str, str], turns: int, scale: int,
        fio: Callable[..., Any]) -> dict[str, Any]:
    if os.geteuid() != 0 or os.major(os.stat(folder).st_dev) == 0:
        raise Failed(f"cannot run {case}: it needs root, and --dir on a block device")
    return {"case": case, "iops": CASES[case](os.path.join(folder, case), builds, turns, scale, fio)}
