# SPDX-License-Identifier: Apache-2.0
"""Whatever a store accepts can be reopened, replicated and archived."""
import glob
import os
import subprocess
import tempfile

import pytest

from alone import find_bin
from cases import MIB, Sites
from cluster import BUILD, wait_for
from scenes import expect

EIB = 1 << 60


def test_grown_store_reopens_with_snapshots():
    with Sites(south="pair", stores=1) as c:
        c.create_local("1TiB")
        c.ctl("east", "store", "grow", "--size", "192MiB")
        c.do_io("east", "write -P 1 0 70M", *[f"write -P 2 {i}G 4k" for i in range(1, 400)])
        c.snapshot("east", "one")
        c.do_io("east", "read -P 2 399G 4k", volume="pg/db@one")
        c.restart("east")
        c.wait_serving("east")
        c.do_io("east", "read -P 1 0 70M", "read -P 2 399G 4k", volume="pg/db@one")


def test_journal_of_a_grown_store_exceeds_the_original_size():
    with Sites(south="pair", segment="4MiB", journal="75%", stores=1) as c:
        c.create_local()
        c.ctl("east", "store", "grow", "--size", "544MiB", timeout=200)
        c.ctl("east", "group", "set", "pg", "--history", "1GiB")
        c.do_io("east", *["write -P 1 0 60k"] * 2400, "read -P 1 0 60k")  # larger writes bypass the journal
        c.stop("east")


def test_largest_volume_is_usable_to_its_last_block():
    places = (0, EIB // 8 - 4096, EIB // 8, EIB // 2, EIB - 4096)

    def each(verb, value):
        return [f"{verb} -P {value} {at} 4k" for at in places]

    with Sites(south="distant", stores=1) as c:
        c.create_local(str(EIB))
        c.refuses("east", "1 EiB", "volume", "resize", "pg/db", "--size", str(EIB + 4096))
        c.do_io("east", *each("write", 1))
        c.snapshot("east", "one")
        c.ctl("east", "snapshot", "export", "pg@one", c.path("east", "one"))
        c.ctl("south", "snapshot", "import", c.path("east", "one"))
        c.outrun_journal("east")
        c.ctl("east", "group", "set", "pg", "--sync", "west")  # a full copy
        c.in_sync()
        wait_for("the snapshot reaches west", 30, lambda: "one" in c.snapshots("west"))
        c.do_io("west", *each("read", 1), volume="pg/db@one")
        c.ctl("east", "verify", "pg")
        c.stop("west")
        c.do_io("east", *each("write", 2))
        c.outrun_journal("east")
        c.start("west")  # a comparison
        c.in_sync()
        c.ctl("east", "scrub", "pg")
        c.ctl("east", "switchover", "pg", "--to", "west")
        c.do_io("west", *each("read", 2), *[f"discard {at} 4k" for at in places[2:]])
        c.snapshot("west", "two")
        c.ctl("west", "snapshot", "export", "pg@two", c.path("west", "two"))
        c.ctl("south", "group", "delete", "pg", "--purge", "--force")
        c.ctl("south", "snapshot", "import", c.path("west", "two"))  # the same digest from a lower tree
        c.do_io("west", *each("write", 3))
        for site in ("west", "east"):
            c.kill(site)
        expect("equal digests", c.ctl_offline("east") == c.ctl_offline("west"))


def test_largest_group_reopens():
    with Sites(south="pair", stores=1) as c:
        c.create_local()
        names = [f"pg/{i:063}" for i in range(255)]
        for name in names:
            c.ctl("east", "volume", "create", name, "--size", str(EIB))
        c.refuses("east", "256", "volume", "create", "pg/more", "--size", "1MiB")
        c.do_io("east", f"write -P 1 {EIB - 4096} 4k", volume=names[-1])
        c.snapshot("east", "s" * 63)
        c.ctl("east", "snapshot", "export", "pg@" + "s" * 63, c.path("east", "all"))
        c.ctl("south", "snapshot", "import", c.path("east", "all"))
        c.ctl("east", "clone", "pg@" + "s" * 63, "c" * 63)
        c.ctl("east", "rollback", "pg@" + "s" * 63)
        c.restart("east")
        c.wait_serving("east")
        c.do_io("east", f"read -P 1 {EIB - 4096} 4k", volume=names[-1])


def test_too_many_groups_are_refused_before_writes_fail():
    with Sites(south="pair", size="64MiB", stores=1) as c:
        c.create_local()
        c.snapshot("east", "one")
        for i in range(256):  # each takes at least 256 KiB
            if c.run("east", "group", "create", f"g{i}")[0] != 0:
                break
        c.refuses("east", "no space", "group", "create", "more")
        c.refuses("east", "no space", "clone", "pg@one", "more")
        c.restart("east")
        c.wait_serving("east")
        c.do_io("east", "write 0 1M")


def test_incremental_archive_of_a_shrunken_volume_imports():
    with Sites(south="pair", stores=1) as c:
        c.create_local("3MiB")
        c.do_io("east", "write -P 1 0 3M")
        c.snapshot("east", "small")
        c.ctl("east", "volume", "resize", "pg/db", "--size", "1TiB")
        c.do_io("east", "write -P 2 2M 3M", *[f"write -P 2 {(1 << 39) + i * 8192} 4k" for i in range(150)])
        c.snapshot("east", "large")
        c.ctl("east", "rollback", "pg@small")
        c.ctl("east", "volume", "create", "pg/new", "--size", "1MiB")
        c.snapshot("east", "back")
        c.ctl("east", "volume", "resize", "pg/db", "--size", "8MiB")
        c.snapshot("east", "again")
        for name, since in (("large", []), ("back", ["--since", "large"]), ("again", ["--since", "back"])):
            c.ctl("east", "snapshot", "export", f"pg@{name}", c.path("east", name), *since)
            c.ctl("south", "snapshot", "import", c.path("east", name))
        c.do_io("south", "read -P 1 0 3M", "read -P 0 3M 5M", volume="pg/db@again")


def test_two_groups_never_share_a_name():
    with Sites(south="pair", stores=1) as c:
        archive = c.path("east", "archive")
        c.create_local()
        c.snapshot("east", "one")
        c.ctl("east", "snapshot", "export", "pg@one", archive)
        c.ctl("east", "group", "delete", "pg", "--force")
        c.refuses("east", "it is deleted, but still kept", "snapshot", "import", archive)
        c.ctl("east", "deleted", "purge", "pg")
        c.create_local()
        wait_for("it is purged", 60, lambda: "still kept" not in str(c.run("east", "snapshot", "import", archive)))
        c.refuses("east", "a different group", "snapshot", "import", archive)
        c.ctl("east", "group", "delete", "pg", "--purge", "--force")
        c.ctl("east", "snapshot", "import", archive)
        c.create_local()
        c.do_io("east", "write -P 1 0 4k")
        c.restart("east")
        c.wait_serving("east")
        names = [g["name"] for g in c.status("east")["groups"]]
        expect("the import has a name of its own", len(set(names)) == 2 and names[0] == "pg", names)
        expect("it keeps its snapshot", "one" in c.snapshots("east", names[1]))
        c.ctl("east", "group", "delete", names[1], "--purge", "--force")
        c.do_io("east", "read -P 1 0 4k")


def test_export_never_overwrites_a_store_or_its_state():
    with Sites(south="pair", stores=1) as c:
        c.create_local()
        c.snapshot("east", "one")
        c.stop("south")
        os.symlink(c.path("south", "store"), c.path("east", "link.part"))
        for path in glob.glob(c.path("east", "store*")) + [c.path("south", "store"), c.path("east", "link")]:
            c.refuses("east", "Twinshore", "snapshot", "export", "pg@one", path, "--force")
        os.link(c.path("east", "store.authority"), c.path("east", "device.authority"))
        for name in "store.settings", "store.sites", "store.crl", "device.settings":
            c.refuses("east", "Twinshore", "snapshot", "export", "pg@one", c.path("east", name))
        for _ in range(2):
            c.ctl("east", "snapshot", "export", "pg@one", c.path("east", "archive"), "--force")
        c.stop("east")
        expect("both stores are intact", c.checks_clean("east") and c.checks_clean("south"))


def store_format(*args):
    return subprocess.run([find_bin(BUILD, "twinshore"), "store", "format", *args],
                          capture_output=True, text=True, timeout=120, check=False)


def test_sparse_file_is_allocated_and_tmpfs_is_reported():
    with tempfile.NamedTemporaryFile(dir="/dev/shm") as f:
        f.truncate(64 * MIB)
        p = store_format(f.name)
        expect("a warning", p.returncode == 0 and "tmpfs" in p.stderr, p.stderr)
        expect("allocated", os.stat(f.name).st_blocks * 512 >= 64 * MIB)


@pytest.mark.full
def test_mistyped_device_is_refused():
    """Needs a mount namespace, so it runs only when named."""
    script = 'mount -t tmpfs none /dev && ! "$0" store format /dev/sdbb --size 64MiB && ! test -e /dev/sdbb'
    p = subprocess.run(["unshare", "--map-root-user", "--mount", "sh", "-c", script,
                        find_bin(BUILD, "twinshore")], capture_output=True, text=True, timeout=120, check=False)
    expect("no file is created", p.returncode == 0 and "no such block device" in p.stderr, p.stdout + p.stderr)


@pytest.mark.full
def test_btrfs_files_are_not_copied_on_write():
    """Needs root, so it runs only when named.  The loop device goes away with the mount namespace."""
    script = ('truncate -s 400M image && mkfs.btrfs -q image && mkdir fs && mount -o loop image fs && '
              '"$0" store format fs/new --size 64MiB && fallocate -l 64M fs/old && "$0" store format fs/old && '
              'lsattr -l fs/new fs/old')
    with tempfile.TemporaryDirectory() as where:
        p = subprocess.run(["unshare", "--mount", "sh", "-c", script,
                            os.path.abspath(find_bin(BUILD, "twinshore"))],
                           cwd=where, capture_output=True, text=True, timeout=120, check=False)
    expect("both files have the attribute", p.stdout.count("No_COW") == 2, p.stdout + p.stderr)
