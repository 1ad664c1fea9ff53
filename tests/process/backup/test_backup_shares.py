# SPDX-License-Identifier: Apache-2.0
"""Directory targets as they are on file servers and removable disks."""
import concurrent.futures
import contextlib
import os
import shutil
import subprocess
from pathlib import Path

import pytest

from cases import MIB
from marks import needs_root
from protection import Protected
from volume_data import volume_data
from workstation import Workstation

NOBODY = 65534


@contextlib.contextmanager
def site_with_data():
    with Protected(alone=True, sites=("east",), size="128MiB") as c:
        c.create_local("2MiB")
        data = volume_data(2 * MIB)
        c.write("east", data)
        yield c, data


@contextlib.contextmanager
def exfat(c):
    """FUSE supports neither hard links nor an exclusive rename here. All files belong to another user."""
    image, directory = c.root / "exfat.img", c.root / "exfat"
    directory.mkdir()
    c.sh(["truncate", "-s", "160M", str(image)])
    c.sh(["mkfs.exfat", str(image)])
    with contextlib.ExitStack() as stack:
        device = c.sh(["losetup", "--find", "--show", str(image)]).strip()
        stack.callback(c.sh, ["losetup", "--detach", device])
        c.sh(["mount.exfat-fuse", "-o", f"uid={NOBODY}", device, str(directory)])
        stack.callback(c.sh, ["umount", "--lazy", str(directory)])
        yield directory


@pytest.mark.may_skip
@pytest.mark.skipif(shutil.which("mount.exfat-fuse") is None, reason="needs exfat-fuse")
@needs_root("/dev/fuse", "/dev/loop-control")
def test_a_filesystem_without_hard_links_holds_backups_images_and_archives():
    with site_with_data() as (c, data), exfat(c) as disk:
        def add(name):
            return c.run("east", "backup", "target", "add", name, str(disk / "contested"), "--key-file",
                         str(c.root / f"{name}.key"), "--generate-key")[0]

        c.add_target("east", str(disk / "repo"))
        for name in "a", "b":
            c.back_up(name)
        c.ctl("east", "backup", "prune", "pg", "--keep", "1")
        (disk / "db.raw.restoring").write_bytes(b"of an interrupted restore")
        c.ctl("east", "backup", "restore", "pg/db", "--image", str(disk / "db.raw"))
        assert (disk / "db.raw").read_bytes() == data
        c.ctl("east", "snapshot", "export", "pg@b", str(disk / "archive"), "--no-clobber")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            assert list(pool.map(add, "wxyz")).count(0) == 1, "only one key initializes a repository"

        (disk / "repo/.twinshore-lock").mkdir()  # of a process that was killed
        (disk / "repo/.twinshore-lock/.part-abcdef").touch()
        c.ctl("east", "standby", "enable", "pg", "--target", "t", "--as", "a")
        assert not list(disk.rglob(".twinshore-lock")) and list(disk.glob("repo/owners/pg/*"))


def scatter_strays(repo):
    """What Synology, QNAP, macOS, Windows and synchronization programs leave behind."""
    strays = []
    for directory in [repo, *(p for p in repo.rglob("*") if p.is_dir())]:
        names = ["Thumbs.db", "desktop.ini", ".DS_Store", "README", "readme", "@eaDir/SYNO@.fileindexdb", ".nfs0001",
                 "#recycle/desktop.ini", "New folder/1", ".@__thumb/1"]
        for own in [p.name for p in directory.iterdir()]:
            names += [f"._{own}", f"@eaDir/{own}", f".AppleDouble/{own}", f"{own} - Copy", f"{own}~", f"@Recycle/{own}",
                      f"{own}.sync-conflict-20240101-120000"]
        strays += [directory / name for name in names]
    for path in strays:
        path.parent.mkdir(exist_ok=True)
        path.write_bytes(b"stray")
    return strays


def test_stray_files_are_neither_read_nor_deleted():
    with site_with_data() as (c, _):
        c.add_target("east")
        c.back_up("a")
        c.write("east", volume_data(MIB))
        c.back_up("b")
        strays = scatter_strays(c.repo)
        assert c.backups("east") == ["a", "b"]
        assert c.back_up("c")["backup"]["incremental"]
        c.ctl("east", "backup", "prune", "pg", "--keep", "1")
        assert c.backups("east") == ["c"] and c.ctl("east", "backup", "verify")["verified"] == 1
        c.expect_restore("pg", c.content("east"), "east")
        assert [path for path in strays if not path.exists()] == []


def test_a_restore_reports_a_lost_config():
    with site_with_data() as (c, _):
        c.add_target("east")
        c.back_up("a")
        for name in "config", "recovery/config":
            (c.repo / name).unlink()
        for subject, *options in (("pg/db", "--as", "pg/copy"), ("pg/db", "--image", str(c.root / "image")),
                                  ("pg", "--as", "copy"), ("pg", "--seed")):
            c.refuses("east", "object config is missing", "backup", "restore", subject, *options)


@needs_root()
def test_the_sites_check_a_directory_that_root_adds_from_the_workstation(cluster, monkeypatch):
    def become_nobody():
        os.setgroups([])
        os.setresgid(NOBODY, NOBODY, NOBODY)
        os.setresuid(NOBODY, NOBODY, NOBODY)

    c = cluster(size="64MiB", admin_tcp=True, stores=1)
    root = Path(c.dir)
    c.stop("west")
    root.chmod(0o755)
    for program in c.bin("twinshored"), Path(c.build, "tools/cmd/protect/twinshore-protect"):
        shutil.copy(program, c.path("programs", ""))
    subprocess.run(["chown", "-R", f"{NOBODY}:{NOBODY}", root / "west", root / "pki"], check=True)
    c.reboot("west")
    c.before_exec["west"] = become_nobody
    with monkeypatch.context() as patch:
        patch.setattr(c, "bin", lambda name: c.path("programs", name))
        c.start("west")
    w = Workstation.of(c)
    add = "backup", "target", "add", "nas", root / "nas", "--key-file", root / "key", "--generate-key"
    w.refuses("twinshored cannot use it at west: ", *add)
    subprocess.run(["chown", "-R", f"{NOBODY}:{NOBODY}", root / "nas"], check=True)
    assert w.ok(*add)["daemon_access"]
    assert not w.ok(*add)["changed"]
