# SPDX-License-Identifier: Apache-2.0
"""ext4 on a full store, and PostgreSQL under rotating snapshots. Needs root, FUSE and loop devices."""
import contextlib
import glob
import os
import shutil
import subprocess

import pytest

from cases import MIB, Sites
from cluster import wait_for
from scenes import expect

ROUNDS, KEEP = 30, 10

pytestmark = pytest.mark.space


@contextlib.contextmanager
def ext4(c):
    """Mount a new filesystem on a new volume, and check it afterwards."""
    folder, mount = c.path("east", "fuse"), c.path("east", "mnt")
    device = f"{folder}/nbd"
    c.ctl("east", "volume", "create", "pg/fs", "--size", "1GiB", "--block-size", "512")
    os.mkdir(folder)
    os.mkdir(mount)
    with subprocess.Popen(["nbdfuse", device, c.uri("east", "pg/fs")]):
        try:
            wait_for("nbdfuse serves", 30, lambda: os.path.exists(device))
            # Zeroes are written as data, as on a kernel NBD device.
            c.sh(["env", "UNIX_IO_NOZEROOUT=1", "mkfs.ext4", "-q", "-b", "4096", "-E", "nodiscard", device])
            c.sh(["mount", "-o", "loop,noinit_itable", device, mount])  # the loop device goes with the mount
            try:
                yield mount
            finally:
                c.sh(["umount", mount])
            c.sh(["e2fsck", "-fn", device])
        finally:
            c.sh(["fusermount3", "-uz", folder])


def write_file(path, data):
    with open(path, "wb") as f:
        f.write(data)
        f.flush()
        os.fsync(f.fileno())


def test_ext4_deletes_trims_and_carries_on():
    data = os.urandom(4 * MIB)
    with Sites("256MiB") as c:
        c.create()
        c.ctl("east", "group", "set", "pg", "--on-full", "enospc")
        with ext4(c) as mount:
            with contextlib.suppress(OSError):
                for count in range(200):
                    write_file(f"{mount}/{count}", data)
            expect("the files filled the store", 30 < count < 64 and c.status("east")["store"]["room"] == "full", count)
            expect("not one block is left", not c.try_io("east", *[f"write -P 1 {4 * i}k 4k" for i in range(600)]))
            subprocess.run(["sync", "-f", mount], capture_output=True, check=False)  # reports the failed writes
            for i in range(count, 19, -1):
                os.unlink(f"{mount}/{i}")
            c.sh(["sync", mount])
            c.sh(["fstrim", mount])
            for i in range(20, 30):
                write_file(f"{mount}/{i}", data)
        c.in_sync()
        c.ctl("east", "verify", "pg")


def test_pgbench_with_rotating_snapshots_reaches_a_flat_curve():
    programs, curve = sorted(glob.glob("/usr/lib/postgresql/*/bin"))[-1], []
    with Sites("2GiB", memory="512MiB") as c:
        def pg(program, *args):
            c.sh(["runuser", "-u", "postgres", "--", f"{programs}/{program}", *args], cwd="/")

        os.chmod(c.dir, 0o755)
        c.create()
        with ext4(c) as mount:
            shutil.chown(mount, "postgres")
            pg("initdb", f"{mount}/db")
            pg("pg_ctl", "start", "-D", f"{mount}/db", "-l", f"{mount}/log", "-o",
               f"-k {mount} -h '' -c max_wal_size=64MB -c checkpoint_timeout=30s")
            try:
                pg("pgbench", "-h", mount, "-i", "-s", "10", "postgres")
                for i in range(ROUNDS):
                    pg("pgbench", "-h", mount, "-n", "-c", "4", "-R", "200", "-t", "500", "postgres")  # 10 s
                    c.snapshot("east", f"s{i}")
                    if i >= KEEP:
                        c.ctl("east", "snapshot", "delete", f"pg@s{i - KEEP}")
                    c.sh(["sync", "-f", mount])
                    df = c.ctl("east", "df")
                    curve.append((df["live"] + df["snapshots"] + df["metadata"]) // MIB)
            finally:
                pg("pg_ctl", "stop", "-D", f"{mount}/db", "-m", "fast")
        print("MiB stored:", *curve)
        expect("the last third needs at most 5% more than the second",
               max(curve[-KEEP:]) <= 1.05 * max(curve[KEEP:-KEEP]), curve)
        c.ctl("east", "verify", "pg")
