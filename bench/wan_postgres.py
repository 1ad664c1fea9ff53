# SPDX-License-Identifier: Apache-2.0
"""PostgreSQL behind a slow link, for bench/wan.

Each contender gets the same database at east and the same link, whose relay counts the bytes. A copy at south is
described by the journal position that it holds, and its age is the time since east was last seen at that position.
"""
import contextlib
import os
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Callable, Iterable, Iterator

import database
from cluster import Failed, die_with_parent, wait_for
from releases import PREVIOUS
from wan import PING, Wan

MIB = 1 << 20
LINK = "--delay-us 50000 --rate 1250000"
CONTENDERS = ("build", "previous", "rsync")
WRITTEN = r'twinshore_io_bytes_total\{op="write"\}'

Position = Callable[[], int]
Report = Callable[..., None]


def commit_lsn(c: Wan, site: str) -> int:
    return int((c.group(site) or {}).get("commit_lsn", 0))


def sql(host: str, query: str) -> str:
    return database.postgres("psql", "-h", host, "-XAtc", query)


def pgbench(host: str, seconds: int) -> None:
    database.postgres("pgbench", "-h", host, "-nc", "4", "-R", "300", "-T", str(seconds), "postgres")


@contextlib.contextmanager
def repeating(step: Callable[[], None]) -> Iterator[Callable[[], None]]:
    """Run a step again and again in the background. Yields a function that raises the step's failure."""
    stop = threading.Event()

    def loop() -> None:
        while not stop.is_set():
            step()
    with ThreadPoolExecutor() as pool:
        job = pool.submit(loop)
        try:
            yield lambda: job.result() if job.done() else None
        finally:
            stop.set()
        job.result()


@contextlib.contextmanager
def replication(c: Wan) -> Iterator[Position]:
    c.ctl("east", "group", "set", "pg", "--async", "south")
    yield lambda: commit_lsn(c, "south")


@contextlib.contextmanager
def rsync(c: Wan) -> Iterator[Position]:
    c.stop("south")
    host, port = c.address("south", PING).split(":")
    config, image, copied = c.path("south", "rsyncd.conf"), c.path("east", "image"), [0]
    with open(config, "w", encoding="utf-8") as file:
        file.write(f"reverse lookup = no\n[copy]\npath = {c.path('south', '')}\nread only = no\nuid = 0\n")

    def copy() -> None:
        c.snapshot("east", "image")
        lsn = c.snapshots("east")["image"]["lsn"]
        c.sh(["nbdcopy", c.uri("east", "pg/db@image"), image])
        c.sh(["ip", "netns", "exec", c.ns("east"), "rsync", "-zIS", image, f"rsync://{host}:{port}/copy/"])
        copied.append(lsn)
        c.ctl("east", "snapshot", "delete", "pg@image")

    def position() -> int:
        check()
        return copied[-1]
    with contextlib.ExitStack() as stack:
        server = stack.enter_context(subprocess.Popen(
            ["ip", "netns", "exec", c.ns("south"), "rsync", "--daemon", "--no-detach", f"--config={config}",
             f"--address={host}", f"--port={port}"], stdin=subprocess.DEVNULL, preexec_fn=die_with_parent))
        stack.callback(server.terminate)
        wait_for("rsync listens", 30, lambda: c.sh(["ss", "-N", c.ns("south"), "-Hltn", f"sport = {port}"]))
        check = stack.enter_context(repeating(copy))
        yield position


def bytes_until_current(c: Wan, position: Position) -> int:
    lsn = commit_lsn(c, "east")
    wait_for("the copy is current", 1800, lambda: position() >= lsn)
    return sum(c.far.say("stats")["bytes"])


def measure(c: Wan, host: str, name: str, seconds: int, report: Report) -> None:
    history = [(0.0, 0)]
    ages: list[float] = []

    def sample() -> None:
        history.append((time.monotonic(), commit_lsn(c, "east")))
        held = position()
        ages.append(history[-1][0] - max(began, *(at for at, lsn in history if lsn <= held)))
        time.sleep(0.2)
    c.far.say("stats")
    data_mib, began = c.ctl("east", "df")["live"] / MIB, time.monotonic()
    with (rsync if name == "rsync" else replication)(c) as position:
        report(f"postgres-{name}-first-copy", bytes_until_current(c, position) / MIB, None, "MiB",
               seconds=time.monotonic() - began, data_mib=data_mib)
        began, before = time.monotonic(), c.metric("east", WRITTEN)
        with repeating(sample):
            pgbench(host, seconds)
            sql(host, "checkpoint")
        written = c.metric("east", WRITTEN) - before
        report(f"postgres-{name}-bytes", bytes_until_current(c, position) / written, 0.3 if name == "build" else None,
               "per byte written", written_mib=written / MIB)
        report(f"postgres-{name}-recovery-point", max(ages), None, "s at most", median=sorted(ages)[len(ages) // 2])


def cut_in_mid_round(c: Wan, host: str) -> None:
    """A file that does not compress is rewritten beside the database, faster than the link can follow."""
    def overload() -> None:
        with os.fdopen(os.open(f"{host}/ballast", os.O_WRONLY | os.O_CREAT), "wb") as file:
            file.write(os.urandom(8 * MIB))
            os.fsync(file)
        pgbench(host, 1)
    with repeating(overload):
        wait_for("a round is complete", 600, lambda: c.group("east")["peers"][0].get("rounds", {}).get("completed"))
        held, sent = commit_lsn(c, "south"), c.sent("east")["ship"]
        wait_for("the next round is under way", 600, lambda: c.sent("east")["ship"] > sent + 2 * MIB, eager=True)
        c.cut("south")
        if commit_lsn(c, "south") != held:
            raise Failed("the round ended before the link was cut")


def check_promoted_copy(c: Wan, report: Report) -> None:
    c.kill("east")
    wait_for("south notices", 60, lambda: c.group("south")["peers"][0]["state"] == "down")
    c.ctl("south", "failover", "pg", "--to", "south", "--without-quorum", "--accept-loss", "unknown",
          "--fenced", "east")
    with database.server(c.uri("south"), create=False) as host:
        database.postgres("pg_amcheck", "-h", host, "--install-missing", "--heapallindexed", "--parent-check",
                          "postgres")
        balance = sql(host, "select sum(abalance) from pgbench_accounts")
        if balance != sql(host, "select sum(delta) from pgbench_history"):
            raise Failed("the promoted database has partial transactions")
        report("postgres-failover", int(sql(host, "select count(*) from pgbench_history")), None,
               "transactions; pg_amcheck passed")


def run(build: str, directory: str, seconds: int, contenders: Iterable[str], report: Report) -> None:
    if why := database.unavailable():
        raise Failed(f"cannot run PostgreSQL: {why}")
    for name in contenders:
        versions = dict.fromkeys(("east", "south"), PREVIOUS) if name == "previous" else None
        with Wan(build, size="2GiB", south="pair", far=LINK, stores=1, base=directory, versions=versions) as c:
            c.ctl("east", "group", "create", "pg", "--copies", "off")
            c.ctl("east", "volume", "create", "pg/db", "--size", "768MiB", "--block-size", "512")
            with database.server(c.uri("east")) as host:
                sql(host, "update pgbench_accounts set filler = md5(aid::text)")
                sql(host, "vacuum")
                sql(host, "checkpoint")
                measure(c, host, name, seconds, report)
                if name == "build":
                    cut_in_mid_round(c, host)
            if name == "build":
                check_promoted_copy(c, report)
