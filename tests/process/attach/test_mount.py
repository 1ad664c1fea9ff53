#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""What needs real mounts: 'twinshore mount', and a backup directory on a full filesystem."""
import contextlib
import os
import random
import shutil
import subprocess
from pathlib import Path

import pytest

from attach.test_attach_tls import Sealed
from backup.test_backup_directory import scatter
from backup_readers import content_of, run_offline, serving
from cases import MIB
from cluster import wait_for
from marks import needs_root
from protection import Protected
from scenes import expect
from volume_data import volume_data

rng = random.Random(4)

pytestmark = [pytest.mark.may_skip, needs_root("/dev/fuse", "/dev/loop-control")]


def run(*command, **options):
    return subprocess.run(list(map(str, command)), check=True, capture_output=True, timeout=120, **options)


@contextlib.contextmanager
def mount_point(path):
    path.mkdir(exist_ok=True)
    try:
        yield path
    finally:
        subprocess.run(["umount", "-R", path], check=False, capture_output=True)


def crashed_filesystem(c, kind, mib):
    """An image in which the file 'letter' exists only in the journal.  The original is left mounted."""
    original, image = c.root / f"{kind}.original", c.root / f"{kind}.image"
    run("truncate", "-s", f"{mib}M", original)
    run(f"mkfs.{kind}", "-q", original)
    directory = c.mounts.enter_context(mount_point(c.root / f"{kind}.live"))
    run("mount", "-o", "loop", original, directory)
    with open(directory / "letter", "w") as letter:
        letter.write(kind)
        letter.flush()
        os.fsync(letter.fileno())
    run("cp", "--sparse=always", original, image)
    with mount_point(c.root / "check") as check:
        run("mount", "-o", "loop,ro,norecovery" + (",nouuid" if kind == "xfs" else ""), image, check)
        expect("the journal needs replay", "letter" not in os.listdir(check))
    return image


@contextlib.contextmanager
def site(size):
    with Protected(alone=True, size="256MiB") as c, contextlib.ExitStack() as c.mounts:
        c.create_local(size)
        c.add_target("east")
        yield c


def helpers(c):
    """The processes that serve mounts below the test's directory."""
    def command_line(path):
        with contextlib.suppress(OSError):
            return path.read_bytes()
        return b""
    return [p for p in Path("/proc").glob("[0-9]*/cmdline")
            if b"\0mount\0" in (line := command_line(p)) and c.dir.encode() in line]


def test_a_file_comes_from_a_snapshot_or_backup_with_an_unreplayed_journal():
    with site("16MiB") as c:
        run("nbdcopy", crashed_filesystem(c, "ext4", 16), c.uri("east"))
        c.back_up("monday")
        content = c.content("east")
        for args in (("pg/db@monday",), ("pg", "--backup"),
                     ("pg/db@monday", "--site", f"unix:{c.path('east', 'nbd')}")):
            with mount_point(c.root / "files") as files:
                c.ctl("east", "mount", args[0], str(files), *args[1:])
                expect("the file is there", (files / "letter").read_text() == "ext4")
                expect("it is read-only", os.statvfs(files).f_flag & os.ST_RDONLY)
                if "--backup" in args:
                    c.refuses("east", "already a mount point", "mount", "pg/db@monday", str(files))
                    c.refuses("east", "in use by a reader", "backup", "prune", "pg@monday")
            wait_for("umount ends the helper", 60, lambda: not helpers(c))
        expect("the snapshot is unchanged", content_of({"db": c.uri("east", "pg/db@monday")}) == content)
        c.ctl("east", "volume", "create", "pg/empty", "--size", "1MiB")
        c.snapshot("east", "tuesday")
        for cause, *args in [("has no filesystem", "pg/empty@tuesday", files), ("cannot mount", "pg/db@none", files),
                             ("partition 2", "pg/db@monday", files, "--partition", "2"),
                             ("no backup", "pg/db@tuesday", files, "--backup"), ("GROUP/VOLUME@", "pg/db", files),
                             ("not a directory", "pg/db@monday", c.key)]:
            c.refuses("east", cause, "mount", *map(str, args))
        wait_for("no helper remains", 60, lambda: not helpers(c))
        expect("no lease remains", not list((c.repo / "leases/pg").iterdir()))
        c.stop("east")
        with mount_point(files):
            run_offline(c.bin("twinshore"), "mount", "pg", files, "--location", c.repo, "--key-file", c.key)
            expect("no daemon is needed", (files / "letter").read_text() == "ext4")
        wait_for("umount ends the helper", 60, lambda: not helpers(c))


def test_a_boot_partition_is_not_the_whole_disk_and_cannot_panic_the_host():
    with site("32MiB") as c, mount_point(c.root / "files") as files:
        disk = c.root / "disk"
        disk.write_bytes((bytes(16 * MIB) + b"LUKS\xba\xbe\0\1").ljust(32 * MIB, b"\0"))
        run("sfdisk", "--wipe-partitions=never", disk, input=b"1M,8M\n16M,8M\n")
        run("mkfs.ext4", "-qF", "-e", "panic", "-E", f"offset={MIB},nodiscard", disk, "8M")
        run("nbdcopy", disk, c.uri("east"))
        c.snapshot("east", "monday")
        result = run(c.bin("twinshore"), "--admin", c.path("east", "admin"), "mount", "pg/db@monday", files)
        assert b"another partition holds crypto_LUKS" in result.stderr
        assert b"errors=remount-ro" in run("findmnt", "-no", "OPTIONS", files).stdout
        run("umount", files)
        wait_for("umount ends the helper", 60, lambda: not helpers(c))


@pytest.mark.full
def test_ntfs_is_mounted_by_its_helper():
    with site("16MiB") as c:
        image, letter = c.root / "ntfs.image", c.root / "letter"
        run("truncate", "-s", "16M", image)
        run("mkntfs", "--quiet", "--fast", "--force", image)
        letter.write_text("ntfs")
        run("ntfscp", image, letter, "letter")
        run("nbdcopy", image, c.uri("east"))
        c.snapshot("east", "monday")
        with mount_point(c.root / "files") as files:
            assert c.ctl("east", "mount", "pg/db@monday", str(files))["filesystems"][0]["type"] == "ntfs"
            assert (files / "letter").read_text() == "ntfs" and (files / "letter").stat().st_mode & 0o077 == 0
            flags = os.ST_RDONLY | os.ST_NOSUID | os.ST_NODEV
            assert os.statvfs(files).f_flag & flags == flags
        wait_for("the unmount ends the helper", 30, lambda: not helpers(c))


def test_partitions_are_mounted_side_by_side():
    with site("340MiB") as c:
        images = {1: crashed_filesystem(c, "ext4", 16), 20: crashed_filesystem(c, "xfs", 300)}
        for label, sector in ("gpt", 512), ("dos", 4096):
            disk, per_mib = c.root / label, MIB // sector
            run("truncate", "-s", "340M", disk)
            script = "g\n" if label == "gpt" else "o\n"
            for number, (start, mib) in enumerate(((1, 16), (17, 2), (20, 300)), 1):
                script += f"n\n{'p' if label == 'dos' else ''}\n".replace("\n\n", "\n")
                script += f"{number}\n{start * per_mib}\n{(start + mib) * per_mib - 1}\n"
            run("fdisk", "-b", sector, disk, input=f"{script}w\n".encode())
            for start, image in images.items():
                run("dd", f"if={image}", f"of={disk}", "bs=64K", f"seek={start * 16}", "conv=notrunc,sparse")
            run("nbdcopy", disk, c.uri("east"))
            c.back_up(label)
            with mount_point(c.root / "files") as files:
                c.ctl("east", "mount", f"pg/db@{label}", str(files), "--target", "t")
                found = {p.parent.name: p.read_text() for p in files.glob("*/letter")}
                expect("each filesystem is there", found == {"part1": "ext4", "part3": "xfs"}, found)
            with mount_point(files):
                c.ctl("east", "mount", f"pg/db@{label}", str(files), "--partition", "3")
                expect("one can be chosen", (files / "letter").read_text() == "xfs")
            wait_for("umount ends the helpers", 60, lambda: not helpers(c))


@pytest.mark.full
def test_a_snapshot_is_mounted_from_a_replica_over_tls():
    with Protected(tls=True) as c, contextlib.ExitStack() as c.mounts:
        c.create("16MiB")
        run("nbdcopy", crashed_filesystem(c, "ext4", 16), c.uri("east"))
        c.snapshot("east", "monday")
        wait_for("the replica has the snapshot", 60, lambda: c.try_io("west", "read 0 4k", volume="pg/db@monday"))
        with mount_point(c.root / "files") as files:
            command = "mount", "pg/db@monday", str(files), f"--site=unix:{c.root}/none", "--site", \
                f"127.0.0.1:{c.nbd_port('west')}"
            c.refuses("east", "TLS", *command)
            c.ctl("east", *command, "--tls-certs", Sealed(c, None).certs)
            expect("the file is there", (files / "letter").read_text() == "ext4")
        wait_for("umount ends the helper", 60, lambda: not helpers(c))


@pytest.mark.full
def test_prune_frees_space_in_a_full_directory():
    for has_reserve in True, False:
        with Protected(alone=True, size="256MiB") as c, mount_point(c.repo):
            run("mount", "-t", "tmpfs", "-o", "size=64m", "full", c.repo)
            c.create_local("24MiB")
            c.write("east", volume_data(24 * MIB, rng))
            c.add_target("east")
            for name in "abcd":
                scatter(c, 1200)
                if name == "d" and not has_reserve:
                    c.write("east", volume_data(5 * MIB, rng))  # all of the first pack, which omits zeroes
                c.back_up(name)
            content = c.content("east")
            if not has_reserve:  # as in a repository of an earlier version
                (c.repo / "reserve").unlink(missing_ok=True)
            with contextlib.suppress(OSError):
                (c.repo / "ballast").write_bytes(bytes(64 * MIB))
            expect("it is full", shutil.disk_usage(c.repo).free == 0)
            c.ctl("east", "backup", "prune", "pg", "--keep", "1")
            expect("the obsolete blocks are freed", (free := shutil.disk_usage(c.repo).free) > 9 * MIB, free)
            c.ctl("east", "backup", "verify")
            c.expect_restore("pg", content, "east")
            c.refuses("east", "parts of that remain", "backup", "create", "pg@b")
            scatter(c, 100)
            expect("backups continue", c.back_up("e")["backup"]["incremental"])
            with serving(c.bin("twinshore"), "pg", "--socket", c.root / "served", "--location", c.repo, "--key-file",
                         c.key) as uris:
                expect("a trimmed chain is served", content_of(uris) == c.content("east"))
            (c.repo / "ballast").unlink()
            c.ctl("east", "backup", "prune", "pg", "--keep", "1", "--compact")
            c.ctl("east", "backup", "create", "pg@e")
            c.expect_restore("pg", c.content("east"), "east")
