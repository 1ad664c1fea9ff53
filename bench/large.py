# SPDX-License-Identifier: Apache-2.0
"""The cases of bench/fio that use volumes of real size.

Each case runs 4 KiB random writes at depth 32 on a synchronous pair with default settings, first on
a filled volume of 512 MiB and then on a large one.  A run is limited by the bytes that it writes, so
that a thin volume does not fill the store on a fast disk.  Its first third is a warm-up: destaging
must have reached its steady state, or the journal would hide its cost.  The soak instead repeats
its writes until its time is over, which takes no further space.
"""
import json
import os
import random
import re
import statistics
import subprocess
import time
from dataclasses import dataclass, replace
from typing import Any, Iterable

from contenders import SITES, Cluster, Failed, QemuNbd, Sync, aio, wait_for

KIB, MIB, GIB = 1 << 10, 1 << 20, 1 << 30
BLOCK, LEAF, SMALL = 4 * KIB, 2 * MIB, 512 * MIB
THIN, MAP, SNAPSHOT, SOAK, RESTART = "large-thin", "large-map", "after-snapshot", "large-soak", "restart"
CASES = [THIN, MAP, SNAPSHOT, RESTART]
RESTART_RATIO_MAX = 2
Result = dict[str, Any]


@dataclass
class Shape:
    memory: str
    store: int
    volume: int
    written: int  # by one run
    filled: int = 0  # bytes of every 2 MiB that hold data and are overwritten; 0: the volume is empty
    ratio_min: float = 0.7
    seconds_max: int = 120
    repeats: bool = False  # the same writes, until seconds_max
    sparse: bool = False  # the store

    def scaled(self, divisor: int) -> "Shape":
        return replace(self, store=max(self.store // divisor, 2 * GIB), written=self.written // divisor,
                       volume=max(self.volume // divisor // LEAF * LEAF, SMALL),
                       seconds_max=max(self.seconds_max // divisor, 20))


SHAPES = {THIN: Shape("512MiB", 320 * GIB, 256 * GIB, 3 * GIB, sparse=True),
          MAP: Shape("64MiB", 8 * GIB, 64 * GIB, 3 * GIB, filled=64 * KIB, ratio_min=0.8),
          SOAK: Shape("512MiB", 24 * GIB, 256 * GIB, 18 * GIB, seconds_max=600, repeats=True),
          RESTART: Shape("512MiB", 8 * GIB, 256 * GIB, 256 * MIB),
          SNAPSHOT: Shape("512MiB", 8 * GIB, 2 * GIB, 256 * MIB, filled=LEAF)}


class Pair(Sync):
    """A synchronous pair with the default journal."""

    def __init__(self, folder: str, name: str, build: str, shape: Shape) -> None:
        self.name, self.shape = name, shape
        super().__init__(folder, SMALL, build)

    def start(self) -> None:
        self.cluster = Cluster(self.build, size=str(self.shape.store), memory=self.shape.memory, base=self.dir,
                               stores=1, tls=False, sparse=self.shape.sparse)
        self.cluster.__enter__()
        self.cluster.create(size=str(SMALL))

    def counters(self) -> dict[str, float]:
        """The bytes that clients have written, and what that has cost the primary's disk."""
        values = dict(line.rsplit(" ", 1) for line in self.cluster.metrics("east").splitlines() if line[:1] == "t")
        return {"time": time.monotonic(), "client": float(values['twinshore_io_bytes_total{op="write"}']),
                "disk": sum(float(values[f"twinshore_{kind}_bytes_total"])
                            for kind in ("journal", "journal_chunk", "home", "map"))}

    def peer_drops(self) -> int:
        with open(self.cluster.path("east", "log"), encoding="utf-8", errors="replace") as log:
            return len(re.findall(r"degraded", log.read()))

    def peak_memory_mib(self) -> int:
        peaks = []
        for site in SITES:
            with open(f"/proc/{self.cluster.procs[site].pid}/status", encoding="utf-8") as status:
                peaks += [int(line.split()[1]) >> 10 for line in status if line.startswith("VmHWM")]
        return max(peaks)

    def restart_seconds(self) -> float:
        """Kill the secondary, and time how long it takes to open its store."""
        self.cluster.kill("west")
        began = time.monotonic()
        self.cluster.start("west")
        wait_for("west has opened its store", 300, lambda: self.cluster.group("west"), eager=True)
        return time.monotonic() - began

    def wait_destaged(self) -> None:
        deadline = time.monotonic() + 300
        while any(self.fold_lag()):
            if time.monotonic() > deadline:
                raise Failed(f"{self.name} has not finished destaging in 300 s")
            time.sleep(0.2)


def fio_start(uri: str, size: int, *args: str) -> "subprocess.Popen[str]":
    return subprocess.Popen(["fio", "--name=bench", "--ioengine=nbd", f"--uri={uri}", f"--size={size}",
                             "--output-format=json", "--randrepeat=0", "--norandommap", *args],
                            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)


def fio_wait(process: "subprocess.Popen[str]") -> Result:
    out = process.communicate()[0]
    if process.returncode != 0:
        raise Failed(f"fio: {out[:600]}")
    return json.loads(out[out.index("{"):])["jobs"][0]["write"]


def fill(uri: str, size: int, filled: int) -> None:
    pattern = ["--rw=write", "--bs=1m"] if filled == LEAF else [f"--rw=write:{LEAF - filled}", f"--bs={filled}"]
    fio_wait(fio_start(uri, size, *pattern, "--iodepth=8", f"--io_size={size // LEAF * filled}"))


def offsets_file(path: str, offsets: Iterable[int]) -> str:
    """fio cannot draw from a part of every 2 MiB, so it replays a log."""
    with open(path, "w", encoding="ascii") as log:
        log.write("fio version 2 iolog\nv add\nv open\n")
        log.writelines(f"v write {offset} {BLOCK}\n" for offset in offsets)
        log.write("v close\n")
    return path


def sampled_run(pair: Pair, volume: str, size: int, load: list[str], samples: list[dict[str, float]]) -> Result:
    process = fio_start(pair.cluster.uri("east", volume), size, "--bs=4k", "--iodepth=32", *load)
    try:
        while process.poll() is None:
            samples.append(pair.counters())
            time.sleep(0.25)
    except BaseException:
        process.kill()
        raise
    return fio_wait(process)


def random_writes(pair: Pair, volume: str, size: int, filled: int, written: int) -> Result:
    if pair.shape.filled:
        offsets = (random.randrange(size // LEAF) * LEAF + random.randrange(filled // BLOCK) * BLOCK
                   for _ in range(written // BLOCK))
        load = [f"--read_iolog={offsets_file(pair.path('offsets'), offsets)}", "--read_iolog_chunked=1"]
    else:
        load = ["--rw=randwrite", f"--io_size={written}", f"--randseed={random.randrange(1, 1 << 31)}"]
    drops, samples = pair.peer_drops(), [pair.counters()]
    jobs: list[Result] = []
    left_ms = pair.shape.seconds_max * 1000
    while not jobs or (pair.shape.repeats and volume == "pg/large" and left_ms > 0):
        jobs.append(sampled_run(pair, volume, size, [*load, f"--runtime={left_ms}ms"], samples))
        left_ms -= jobs[-1]["runtime"]
    busy = [sample for sample in samples if sample["client"] < samples[-1]["client"]]
    last = busy[-1]
    first = next(x for x in busy if 3 * x["client"] >= 2 * samples[0]["client"] + last["client"])
    steady = {key: last[key] - first[key] for key in last}
    if steady["client"] == 0:
        raise Failed(f"{pair.name}: the run was too short to measure")
    result = {"iops": steady["client"] / BLOCK / steady["time"], "amplification": steady["disk"] / steady["client"],
              "slowest_write_ms": max(job["clat_ns"]["max"] for job in jobs) / 1e6,
              "peer_drops": pair.peer_drops() - drops, "seconds": sum(job["runtime"] for job in jobs) / 1000,
              "first_pass_seconds": jobs[0]["runtime"] / 1000, "first_pass_iops": jobs[0]["iops"],
              "data_mib": pair.cluster.ctl("east", "df")["live"] >> 20, "memory_mib": pair.peak_memory_mib()}
    if volume == "pg/large":
        result["restart_seconds"] = pair.restart_seconds()
    pair.wait_destaged()
    pair.cluster.wait_state("east", "in-sync", seconds=600)
    return result


def delete_large(pair: Pair) -> None:
    pair.ctl("volume", "delete", "pg/large", "--purge")
    deadline = time.monotonic() + 300
    while any(pair.cluster.ctl(site, "df")["snapshots"] > 0 for site in SITES):
        if time.monotonic() > deadline:
            raise Failed(f"{pair.name} has not freed the volume in 300 s")
        time.sleep(0.5)


def restart_turn(pair: Pair, turn: int) -> Result:
    """Every build gets the same number of writes, and its secondary is killed as soon as they end."""
    if turn == 0:
        fill(pair.uri(), SMALL, LEAF)
    pair.ctl("volume", "create", "pg/large", "--size", str(pair.shape.volume))
    result = {}
    for key, volume, size in (("reference_restart_seconds", "pg/db", SMALL),
                              ("restart_seconds", "pg/large", pair.shape.volume)):
        pair.wait_destaged()
        pair.cluster.wait_state("east", "in-sync", seconds=600)
        fio_wait(fio_start(pair.cluster.uri("east", volume), size, "--rw=randwrite", "--bs=4k", "--iodepth=32",
                           f"--io_size={pair.shape.written}"))
        result[key] = pair.restart_seconds()
    pair.cluster.wait_state("east", "in-sync", seconds=600)
    delete_large(pair)
    return result


def sized_turn(pair: Pair, turn: int) -> Result:
    shape = pair.shape
    if turn == 0:
        fill(pair.uri(), SMALL, LEAF)
    if turn == 0 or not shape.filled:
        pair.ctl("volume", "create", "pg/large", "--size", str(shape.volume))
    if turn == 0 and shape.filled:
        fill(pair.cluster.uri("east", "pg/large"), shape.volume, shape.filled)
    pair.wait_destaged()
    small = random_writes(pair, "pg/db", SMALL, LEAF, min(2 * SMALL, shape.written))
    large = random_writes(pair, "pg/large", shape.volume, shape.filled, shape.written)
    if not shape.filled:
        delete_large(pair)
    return {**large, "reference_iops": small["iops"], "ratio": large["iops"] / small["iops"]}


class Qcow2(QemuNbd):
    name = "qcow2"

    def start(self) -> None:
        if not os.path.exists(self.path("disk")):
            Cluster.sh(["qemu-img", "create", "-f", "qcow2", self.path("disk"), str(self.bytes)])
        self.run(["qemu-nbd", "--format=qcow2", "--cache=none", f"--aio={aio()}", "--persistent",
                  f"--socket={self.path('nbd')}", self.path("disk")], self.path("nbd"))

    def snapshot(self, option: str) -> None:
        self.stop()
        Cluster.sh(["qemu-img", "snapshot", option, "s", self.path("disk")])
        self.start()


def snapshot_turn(server: Pair | Qcow2, shape: Shape, turn: int) -> Result:
    """The same writes before and just after a snapshot of a filled volume."""
    load = ["--rw=randwrite", "--bs=4k", "--iodepth=32", f"--io_size={shape.written}"]
    if turn == 0:
        if isinstance(server, Pair) and shape.volume > SMALL:
            server.ctl("volume", "resize", "pg/db", "--size", str(shape.volume))
        fill(server.uri(), shape.volume, LEAF)
    server.settle()
    before = fio_wait(fio_start(server.uri(), shape.volume, *load))
    server.settle()
    if isinstance(server, Pair):
        server.ctl("snapshot", "create", "pg", "--name", f"s{turn}")
    else:
        server.snapshot("-c")
    after = fio_wait(fio_start(server.uri(), shape.volume, *load))
    if isinstance(server, Pair):
        server.ctl("snapshot", "delete", f"pg@s{turn}")
    else:
        server.snapshot("-d")
    return {"iops": after["iops"], "reference_iops": before["iops"], "ratio": after["iops"] / before["iops"],
            "slowest_write_ms": after["clat_ns"]["max"] / 1e6}


def summary(case: str, name: str, turns: list[Result]) -> None:
    def median(key: str) -> float:
        return statistics.median(turn[key] for turn in turns)

    if case == RESTART:
        print(f"{case}: {name}: {median('reference_restart_seconds'):.2f} s after writes to 512 MiB, "
              f"{median('restart_seconds'):.2f} s after writes to the large volume")
        return
    ratios = [turn["ratio"] for turn in turns]
    slowest = max(turn["slowest_write_ms"] for turn in turns)
    print(f"{case}: {name}: {median('iops'):.0f} IOPS, {median('ratio'):.2f} "
          f"({min(ratios):.2f} to {max(ratios):.2f}) of "
          f"{median('reference_iops'):.0f} {'before the snapshot' if case == SNAPSHOT else 'on 512 MiB'}; "
          f"slowest write {slowest:.0f} ms")
    if case == SNAPSHOT:
        return
    drops = sum(turn["peer_drops"] for turn in turns)
    print(f"  {median('amplification'):.2f} bytes written per byte at the primary; {drops} peer drops; "
          f"runs of {median('seconds'):.0f} s; peak memory {turns[-1]['memory_mib']} MiB of {SHAPES[case].memory}; "
          f"restart after a kill {median('restart_seconds'):.2f} s")
    if SHAPES[case].repeats:
        print(f"  the first pass took {median('first_pass_seconds'):.0f} s at {median('first_pass_iops'):.0f} IOPS; "
              f"the volumes hold {median('data_mib'):.0f} MiB")
    met = median("ratio") >= SHAPES[case].ratio_min and (
        median("amplification") <= 2.8 if case == MAP else slowest <= 1000 and drops == 0) and (
        case != THIN or median("amplification") <= 3)
    if name == "sync":
        print(f"bar: {case}: at least {SHAPES[case].ratio_min} of 512 MiB, "
              f"{'at most 2.8 bytes per byte' if case == MAP else 'no write over 1 s, no peer drop'}"
              f"{', at most 3 bytes per byte' if case == THIN else ''}: "
              f"{'met' if met else 'NOT MET'}")


def compare_restarts(case: str, results: list[Result]) -> None:
    for key, what in (("reference_restart_seconds", "512 MiB"), ("restart_seconds", "the large volume")):
        new, old = ([r[key] for r in results if r["contender"] == name and key in r] for name in ("sync", "old-sync"))
        if new and old:
            ratio = statistics.median(new) / statistics.median(old)
            print(f"bar: {case}: a restart after writes to {what} and a kill takes {ratio:.2f} times as long as "
                  f"that of old-sync, at most {RESTART_RATIO_MAX}: "
                  f"{'met' if ratio <= RESTART_RATIO_MAX else 'NOT MET'}")


def run_turn(case: str, server: Pair | Qcow2, shape: Shape, turn: int) -> Result:
    if case == SNAPSHOT or not isinstance(server, Pair):
        return snapshot_turn(server, shape, turn)
    return restart_turn(server, turn) if case == RESTART else sized_turn(server, turn)


def run(case: str, folder: str, builds: dict[str, str], turns: int, scale: int) -> list[Result]:
    """Run one case on each build, one at a time because of the size of the stores."""
    shape = SHAPES[case].scaled(scale)
    servers: list[Pair | Qcow2] = [Pair(folder, name, build, shape) for name, build in builds.items()]
    if case == SNAPSHOT:
        servers.append(Qcow2(folder, shape.volume, ""))
    results = []
    for server in servers:
        try:
            server.start()
            own = [run_turn(case, server, shape, turn) for turn in range(1 if case == SOAK else turns)]
        finally:
            server.stop()
        summary(case, server.name, own)
        results += [{**result, "case": case, "contender": server.name, "turn": i} for i, result in enumerate(own)]
    compare_restarts(case, results)
    return results
