# SPDX-License-Identifier: Apache-2.0
"""pgbench on ext4 on an NBD export, for bench/fio.

The export is mounted through nbdfuse and a loop device, so that no kernel NBD driver is needed. That detour costs
every contender the same. Needs root, FUSE and PostgreSQL.
"""
import contextlib
import glob
import os
import re
import shutil
import subprocess
import tempfile
from typing import Iterator

from contenders import Failed, wait_for

SERVERS = "/usr/lib/postgresql/*/bin/pgbench"


def unavailable() -> str:
    """Why pgbench cannot run here, or an empty string."""
    if os.geteuid() == 0 and os.path.exists("/dev/fuse") and shutil.which("nbdfuse") and glob.glob(SERVERS):
        return ""
    return "it needs root, FUSE, nbdfuse and PostgreSQL"


def run(*args: str) -> str:
    result = subprocess.run(args, cwd="/", capture_output=True, text=True, timeout=3600, check=False)
    if result.returncode != 0:
        raise Failed(f"{' '.join(args)}: {result.stderr.strip()}")
    return result.stdout


def postgres(program: str, *args: str) -> str:
    return run("runuser", "-u", "postgres", "--", f"{os.path.dirname(max(glob.glob(SERVERS)))}/{program}", *args)


def end_client(client: "subprocess.Popen[bytes]") -> None:
    """It exits once its file is unused, but another mount namespace can keep the filesystem."""
    try:
        client.wait(5)
    except subprocess.TimeoutExpired:
        client.terminate()


@contextlib.contextmanager
def server(uri: str, create: bool = True) -> Iterator[str]:
    """The socket directory of a server with the tables of pgbench: new ones, or those on the export."""
    with contextlib.ExitStack() as stack:
        fuse, mount = (stack.enter_context(tempfile.TemporaryDirectory()) for _ in range(2))
        device = f"{fuse}/nbd"
        client = stack.enter_context(subprocess.Popen(["nbdfuse", "-C", "1", device, uri]))
        stack.callback(end_client, client)
        stack.callback(run, "fusermount3", "-uz", fuse)
        wait_for("nbdfuse serves", 30, lambda: os.path.exists(device))
        if create:
            run("env", "UNIX_IO_NOZEROOUT=1", "mkfs.ext4", "-qF", "-b", "4096", "-E", "nodiscard", device)
        run("mount", "-o", "loop,noinit_itable", device, mount)
        stack.callback(run, "umount", mount)  # also releases the loop device
        shutil.chown(mount, "postgres")
        if create:
            postgres("initdb", "--no-sync", f"{mount}/db")
        else:  # the stopped server may not have been reaped yet
            run("rm", "-f", f"{mount}/db/postmaster.pid", *glob.glob(f"{mount}/.s.PGSQL.*"))
        try:
            postgres("pg_ctl", "start", "-D", f"{mount}/db", "-l", f"{mount}/log", "-o",
                     f"-k {mount} -h '' -c max_wal_size=128MB")
        except Failed:
            raise Failed("PostgreSQL does not start: " + run("tail", "-n", "4", f"{mount}/log")) from None
        stack.callback(postgres, "pg_ctl", "stop", "-D", f"{mount}/db", "-m", "immediate")
        if create:
            postgres("pgbench", "-h", mount, "-i", "-s", "4", "postgres")
        run("sync", "-f", mount)
        yield mount


def transactions_per_second(uri: str, seconds: int) -> float:
    with server(uri) as mount:
        report = postgres("pgbench", "-h", mount, "-n", "-c", "4", "-T", str(seconds), "postgres")
    return float(re.findall(r"tps = ([\d.]+)", report)[0])
