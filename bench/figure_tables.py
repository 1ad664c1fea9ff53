# SPDX-License-Identifier: Apache-2.0
"""The tables of docs/performance.md, computed from the JSON files of the benchmarks that bench/figures runs.

A row is a label and a function that returns its other cells. The functions get the results by the name of their run.
"""
import math
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from statistics import geometric_mean, median
from typing import Any

Results = dict[str, Any]
Row = Callable[[Results], list[str]]
NOT_MEASURED = "not measured"
LOADS = {"randwrite-1": "4 KiB random writes, depth 1", "randwrite-32": "4 KiB random writes, depth 32",
         "randread-1": "4 KiB random reads, depth 1", "randread-32": "4 KiB random reads, depth 32",
         "write-1m": "1 MiB sequential writes, depth 8", "read-1m": "1 MiB sequential reads, depth 8"}
DURABLE_LOADS = {"randwrite-flush-1": "4 KiB random writes, each flushed, depth 1",
                 "randwrite-flush-32": "4 KiB random writes, each flushed, depth 32",
                 "pgbench": "pgbench transactions, 4 clients"}
SOCKET = "sync-tls"
OPENSSL = "3.0", "3.5"  # the system's, and the image's
PATHS = {"attach-local": "Local path", "attach-direct": "`--direct`", "attach-tls": "TLS", SOCKET: "Socket",
         "sync-libaio": "Socket, libaio"}


@dataclass
class Table:
    heading: list[str]
    rows: dict[str, Row]

    def lines(self, results: Results) -> Iterator[str]:
        """In Markdown. A row whose run has no usable result says so."""
        yield f"| {' | '.join(self.heading)} |"
        yield "|---" * len(self.heading) + "|"
        for label, row in self.rows.items():
            try:
                cells = row(results)
            except (LookupError, TypeError, ValueError):
                cells = [NOT_MEASURED] * (len(self.heading) - 1)
            yield f"| {' | '.join([label, *cells])} |"


def rounded(value: float) -> str:
    """To two significant digits."""
    places = 1 - math.floor(math.log10(float(f"{value:.2g}") or 1))
    return f"{round(value, places):,.{max(places, 0)}f}"


def turns(run: Any, case: str, contender: str, key: str = "iops") -> list[float]:
    return [r[key] for r in run["results"] if (r["case"], r["contender"]) == (case, contender)]


def ratio(ours: list[float], theirs: list[float]) -> float:
    """The median of the turns' ratios."""
    return median(a / b for a, b in zip(ours, theirs, strict=True))


def spread(seconds: list[float]) -> list[str]:
    return [f"{rounded(median(seconds))} s", f"{rounded(max(seconds))} s"]


def pause(kind: str, results: Results) -> list[str]:
    return spread({r["kind"]: r["gaps"] for r in results["failover"]}[kind])


def path_rates(case: str, results: Results) -> list[str]:
    return [rounded(median(turns(results["paths"], case, path))) for path in PATHS]


def path_cost(case: str, key: str, scale: float, results: Results) -> list[str]:
    return [rounded(median(turns(results["paths"], case, path, key)) * scale) for path in PATHS]


def path_ratios(results: Results) -> list[str]:
    def over_socket(case: str, path: str) -> float:
        return ratio(turns(results["paths"], case, path), turns(results["paths"], case, SOCKET))
    return [f"{geometric_mean([over_socket(case, path) for case in LOADS]):.2f}" for path in PATHS]


def floor_shares(case: str, results: Results) -> list[str]:
    floor = turns(results["paths"], case, "floor")
    return [rounded(median(floor)), *(f"{ratio(turns(results['paths'], case, path), floor):.2f}" for path in PATHS)]


def cipher_rates(case: str, results: Results) -> list[str]:
    """The heading names the releases, so others give no figure."""
    run = results["paths"]
    if [run["openssl"][key].rpartition(".")[0] for key in ("system", "other")] != list(OPENSSL):
        raise ValueError(run["openssl"])
    older, newer = (turns(run, case, name) for name in ("attach-tls", "attach-tls-openssl"))
    return [rounded(median(older)), rounded(median(newer)), f"{ratio(newer, older):.2f}"]


def device_rates(case: str, results: Results) -> list[str]:
    default, direct = (turns(results["device"], case, mode) for mode in ("default", "direct"))
    return [rounded(median(default)), rounded(median(direct)), f"{ratio(direct, default):.2f}"]


def device_pause(kind: str, mode: str, results: Results) -> list[str]:
    return spread(turns(results["device"], kind, mode, "seconds"))


def against_qemu(ours: list[float], theirs: list[float]) -> list[str]:
    return [rounded(median(ours)), rounded(median(theirs)), rounded(ratio(ours, theirs))]


def durable_rates(case: str, results: Results) -> list[str]:
    return against_qemu(turns(results["durable"], case, SOCKET), turns(results["durable"], case, "qemu-pair"))


def large(results: Results, run: str) -> Any:
    """The result of a run of bench/fio with a single case on large volumes, and one turn."""
    return results[run]["large"][0]


def beside_floor(run: str, load: str, results: Results) -> list[str]:
    measured = large(results, run)["iops"][load]
    return [rounded(measured["iops"]), f"{measured['share']:.2f}", f"{measured['requests']:.2f}"]


def capped_rates(results: Results) -> list[str]:
    rates = large(results, "capped")["iops"]
    return against_qemu(rates["sync"], rates["qemu-pair"])


def phases(first: str, second: str, results: Results) -> list[str]:
    rates = large(results, "snapshot")["iops"]["sync"][0]
    return [f"{rounded(rates[first])} and {rounded(rates[second])} a second"]


def aged_scan(key: str, results: Results) -> list[str]:
    return [rounded(large(results, "aged")["iops"]["sync"][key]), "-"]


def latency(beside: str, results: Results) -> list[str]:
    measured = results["load"][f"database {beside}"]
    return [f"{rounded(measured['median_ms'])} ms; 99th percentile {rounded(measured['p99_ms'])} ms"]


def three_copies(measure: str, unit: str, results: Results) -> list[str]:
    measured = results["load"][measure]
    return [f"{rounded(measured['three'])} {unit}, against {rounded(measured['two'])} {unit} for a pair"]


def distant(measure: str, results: Results) -> Any:
    return {row["case"]: row for row in results["distant"]["rows"]}[f"postgres-build-{measure}"]


def first_copy(results: Results) -> list[str]:
    copy = distant("first-copy", results)
    return [f"{rounded(copy['value'])} MiB for {rounded(copy['data_mib'])} MiB of data, "
            f"in {rounded(copy['seconds'])} s"]


def against_restic(run: str, results: Results) -> list[str]:
    """A restore is durable when it ends, so restic's includes the flush of its file."""
    runs = results["backup"]["runs"]
    theirs = runs[f"restic {run}"]["seconds"] + (runs["flush after restic"]["seconds"] if run == "restore" else 0)
    return [f"{rounded(runs[f'twinshore {run}']['seconds'])} s", f"{rounded(theirs)} s"]


TABLES = [
    Table(["Load", "Writes a second", "Share of the floor", "Disk requests per write"], {
        "A database's pages and log, on 3,000 IOPS": partial(beside_floor, "sustained", "sync database"),
        "Sustained random writes to a large volume, on 3,000 IOPS": partial(beside_floor, "sustained", "sync random"),
        "100 volumes, on 3,000 IOPS": partial(beside_floor, "many-capped", "sync many"),
        "100 volumes, on an unlimited disk": partial(beside_floor, "many", "sync many"),
        "One volume at depth 100, on an unlimited disk": partial(beside_floor, "many", "sync")}),
    Table(["Outage", "Median", "Longest"], {
        "A volume, in a switchover": partial(pause, "switch"),
        "A volume, when its primary is killed": partial(pause, "kill"),
        "A kernel device beside its primary, in a switchover": partial(device_pause, "switch", "default"),
        "That device, when its primary is killed": partial(device_pause, "kill", "default"),
        "With `--direct`, in a switchover": partial(device_pause, "switch", "direct"),
        "With `--direct`, when its primary is killed": partial(device_pause, "kill", "direct"),
        "A service, after a power cut": lambda r: spread(r["service"]["default"]["first_write_s"]),
        "The same with `--after 5s`": lambda r: spread(r["service"]["--after 5s"]["first_write_s"]),
        "PostgreSQL in a pod, after a power cut": lambda r: spread([x["commit_s"] for x in r["pod"]]),
        "Of that, until Kubernetes marks the node": lambda r: spread([x["not_ready_s"] for x in r["pod"]]),
        "The pod with `nodeFailover.fast`": lambda r: spread([x["commit_s"] for x in r["fast"]])}),
    Table(["Per second", *PATHS.values()], {
        **{label: partial(path_rates, case) for case, label in LOADS.items()},
        "Relative to the socket, as a geometric mean": path_ratios}),
    Table(["Share of the floor", "The floor, per second", *PATHS.values()], {
        label: partial(floor_shares, case) for case, label in LOADS.items()}),
    Table(["Per request", *PATHS.values()], {
        "Median time of a 4 KiB write at depth 1, in ms": partial(path_cost, "randwrite-1", "p50_us", 1e-3),
        "Its 99th percentile": partial(path_cost, "randwrite-1", "p99_us", 1e-3),
        "CPU time of a 4 KiB write at depth 32, in µs": partial(path_cost, "randwrite-32", "cpu_us", 1),
        "CPU time of a 4 KiB read at depth 32, in µs": partial(path_cost, "randread-32", "cpu_us", 1)}),
    Table(["Per second, over TLS", *(f"OpenSSL {release}" for release in OPENSSL), "Ratio"], {
        LOADS[case]: partial(cipher_rates, case) for case in ("write-1m", "read-1m")}),
    Table(["Per second, in an emulated guest", "Default", "`--direct`", "Ratio"], {
        label: partial(device_rates, case) for case, label in LOADS.items()}),
    Table(["Per second", "Twinshore", "QEMU pair", "Ratio"], {
        **{label: partial(durable_rates, case) for case, label in DURABLE_LOADS.items()},
        "pgbench on `nbdkit-memory` in Twinshore's place": lambda r: against_qemu(
            *(turns(r["durable"], "pgbench", name) for name in ("nbdkit-memory", "qemu-pair"))),
        "Flushed random writes at depth 32, on disks of 3,000 IOPS": capped_rates}),
    Table(["4 KiB writes", "Result"], {
        "At random, to an empty volume of 256 GiB": lambda r: [
            f"{rounded(large(r, 'thin')['iops'])} a second, {large(r, 'thin')['ratio']:.2f} of the rate on 512 MiB"],
        "Bytes that the primary then writes for each byte": lambda r: [rounded(large(r, "thin")["amplification"])],
        "On 3,000 IOPS: at random, before and just after a snapshot":
            partial(phases, "writer alone", "writer after the snapshot"),
        "On 3,000 IOPS: a log at depth 1, alone and beside a random writer":
            partial(phases, "log alone", "log beside the writer")}),
    Table(["Load", "Twinshore", "QEMU pair"], {
        "Disk reads per MiB of a scan, after 20 backups": partial(aged_scan, "reads_per_mib"),
        "MiB a second of that scan, on 3,000 IOPS and 125 MiB/s": partial(aged_scan, "mib_s"),
        "pgbench transactions a second, with a round trip of 2 ms": lambda r: [
            rounded(median(turns(r["metro"], "pgbench", name))) for name in ("metro", "qemu-metro")]}),
    Table(["Measurement", "Result"], {
        "The database's write, alone": partial(latency, "alone"),
        "Beside 8 copiers that fill 1 Gbit/s": partial(latency, "beside 8 copiers"),
        "Beside a resync over 1 Gbit/s": partial(latency, "beside a resync"),
        "Rejoining after 5 s over 1 Gbit/s, while 8 copiers overwrite 1 GiB":
            lambda r: [f"{rounded(r['load']['rejoining under 8 copier(s)']['seconds'])} s"],
        "Three copies: a write, with a round trip of 2 ms":
            partial(three_copies, "ms per write at depth 1, 2 ms round trip", "ms"),
        "Three copies: CPU time of a write, at all sites":
            partial(three_copies, "us of CPU per write, all sites", "µs")}),
    Table(["PostgreSQL over 10 Mbit/s", "Result"], {
        "The first copy": first_copy,
        "Bytes on the link for each byte written": lambda r: [rounded(distant("bytes", r)["value"])],
        "Median age of the recovery point": lambda r: [f"{rounded(distant('recovery-point', r)['median'])} s"],
        "Its greatest age": lambda r: [f"{rounded(distant('recovery-point', r)['value'])} s"]}),
    Table(["An image of 1 GiB", "Twinshore", "restic"], {
        "Full backup": partial(against_restic, "full"),
        "Backup after 1% of the blocks have changed": partial(against_restic, "incremental"),
        "Restore, until it is on the disk": partial(against_restic, "restore"),
        "Peak memory of the command": lambda r: [
            f"{rounded(max(run['memory_mib'] for name, run in r['backup']['runs'].items() if name.startswith(who)))}"
            " MiB" for who in ("twinshore", "restic")]}),
]
