# SPDX-License-Identifier: Apache-2.0
"""The change from CRC32C to XXH3 block checksums, beside releases that know only CRC32C."""
import subprocess

import pytest

from cluster import Failed, die_with_parent, wait_for
from marks import full
from releases import RELEASES, release_build
from volume_data import (BLOCK, offsets_in_store, read_blocks, replace_in_store, self_checksummed, volume_data,
                         write_blocks)

OLD = "8049b25"
COUNT = 256
ROTTEN = b"\xa5" * BLOCK


def downgrade(c, site):
    c.builds[site] = release_build(OLD)
    c.restart(site)


def checksum(c, site, group="pg"):
    status = c.group(site, group)
    return status["checksum"], status["checksum_held_by"]


def overwrite_some(c, site, image):
    """Leaves old and new blocks in the same chunks."""
    for block in range(0, COUNT, 12):
        image[block * BLOCK:(block + 1) * BLOCK] = data = self_checksummed()
        write_blocks(c, site, block, data)


def filled(c):
    image = bytearray(volume_data(COUNT * BLOCK))
    write_blocks(c, "east", 0, image)
    return image


def is_refused(c, site, group="pg"):
    return any(p["site"] == site and "older version" in (p.get("reason") or "")
               for p in c.group("east", group)["peers"])


@pytest.mark.parametrize("release", [r if r == OLD else full(r) for r in RELEASES[:RELEASES.index(OLD) + 1]])
def test_a_rolling_upgrade_switches_after_the_last_site(cluster, release):
    c = cluster(stores=1, size="128MiB", versions={"east": release, "west": release})
    c.create("8MiB")
    image = filled(c)
    c.upgrade("west")
    c.ctl(c.in_sync(), "switchover", "pg", "--to", "west")
    overwrite_some(c, c.in_sync(), image)
    assert checksum(c, "west") == ("crc32c", "east")
    c.upgrade("east")
    overwrite_some(c, c.in_sync(), image)
    c.ctl("west", "verify", "pg")
    c.kill("west")
    c.wait_serving("east")
    c.restart("east")
    c.wait_serving("east")
    assert checksum(c, "east") == ("xxh3", None)
    assert read_blocks(c, "east", 0, COUNT) == image
    c.stop("east")
    assert c.checks_clean("east") and c.checks_clean("west")
    for site in c.sites:
        c.builds[site] = release_build(release)
        with pytest.raises(Failed, match="version"):
            c.sh([c.bin_of(site, "twinshore"), "store", "check", c.path(site, "store")])


def test_an_absent_site_delays_the_switch_and_returns_with_its_old_version(cluster):
    c = cluster(south="pair", size="64MiB", versions={"south": OLD})
    wait_for("a group can be created", 60, lambda: c.run("east", "group", "create", "pg", "--async", "south")[0] == 0)
    c.ctl("east", "volume", "create", "pg/db", "--size", "8MiB")
    c.stop("south")
    c.restart("east")
    c.wait_serving("east")
    c.ctl("east", "group", "create", "local")
    wait_for("a group without south can switch", 60, lambda: checksum(c, "east", "local") == ("xxh3", None))
    image = filled(c)
    assert checksum(c, "east") == ("crc32c", "south")
    c.start("south")
    c.snapshot("east", "s")
    wait_for("south has the snapshot", 60, lambda: c.group("south") and "s" in c.snapshots("south"))
    assert read_blocks(c, "south", 0, COUNT, "pg/db@s") == image


def test_the_setting_at_one_site_keeps_a_downgrade_possible(cluster):
    c = cluster(size="64MiB", member_config={"west": {"xxh3": False}})
    c.create("8MiB")
    image = filled(c)
    assert checksum(c, "east") == ("crc32c", "west")
    downgrade(c, "east")
    c.ctl(c.in_sync(), "switchover", "pg", "--to", "east")
    c.wait_serving("east")
    assert read_blocks(c, "east", 0, COUNT) == image


def test_an_old_site_gets_no_xxh3_blocks_until_it_is_upgraded(cluster):
    c = cluster(south="pair", stores=1, size="128MiB", versions={"south": OLD})
    c.stop("south")
    c.restart("east")
    c.create_local()
    wait_for("east stops waiting for south", 60, lambda: checksum(c, "east") == ("xxh3", None))
    image = filled(c)
    c.snapshot("east", "s")
    c.ctl("east", "clone", "pg@s", "copy")
    c.start("south")
    for group in "pg", "copy":
        c.ctl("east", "group", "set", group, "--async", "south")
        wait_for("status names the cause", 60, lambda: is_refused(c, "south", group))
    c.ctl("east", "group", "create", "other", "--async", "south")
    c.refuses("east", "older version", "volume", "clone", "pg/db@s", "other/db")
    c.upgrade("south")
    wait_for("south has the snapshot", 60, lambda: "s" in c.snapshots("south"))
    assert read_blocks(c, "south", 0, COUNT, "pg/db@s") == image


@pytest.mark.parametrize("old_site,new_site", [("west", "east"), ("east", "west")])
def test_an_old_peer_in_sync_repairs_under_load(cluster, old_site, new_site):
    c = cluster(size="128MiB", versions={old_site: OLD})
    c.create("8MiB")
    block = self_checksummed()
    write_blocks(c, "east", 0, block)
    commit = c.group("east")["commit_lsn"]
    wait_for("the block is destaged", 60, lambda: c.group(new_site)["fold_lsn"] >= commit)
    writes = ["-c", "write 1M 4k", "-c", "sleep 10"] * 6000
    with subprocess.Popen(["qemu-io", "-f", "raw", *writes, c.uri("east")], stdout=subprocess.DEVNULL,
                          preexec_fn=die_with_parent) as load:
        wait_for("the load runs", 60, lambda: c.group("east")["commit_lsn"] > commit)
        replace_in_store(c.store_of(new_site), block, ROTTEN)
        wait_for("a scrub repairs the block", 30,
                 lambda: c.run(new_site, "scrub", "pg")[0] == 0 and offsets_in_store(c.store_of(new_site), block))
        load.kill()


def test_an_old_peer_that_lags_does_not_repair(cluster):
    c = cluster(south="pair", size="64MiB", versions={"south": OLD}, member_config={"east": {"xxh3": False}})
    c.create_local()
    write_blocks(c, "east", 0, self_checksummed())
    c.ctl("east", "group", "set", "pg", "--async", "south", "--mode", "snapshot", "--every", "1h")
    wait_for("south has a snapshot", 60, lambda: c.snapshots("south"))
    new = self_checksummed()
    write_blocks(c, "east", 0, new)
    wait_for("the block is destaged", 60, lambda: (g := c.group("east"))["fold_lsn"] == g["commit_lsn"])
    replace_in_store(c.store_of("east"), new, ROTTEN)
    assert read_blocks(c, "east", 0) is None


def test_incremental_backups_and_archives_continue(cluster, tmp_path):
    c, other = (cluster(sites=("east",), size="128MiB", versions={"east": OLD}) for _ in range(2))
    old_cli = [c.bin_of("east", "twinshore"), "--admin", c.path("east", "admin")]
    repository, whole, delta = tmp_path / "repository", str(tmp_path / "full"), str(tmp_path / "delta")

    def stored_bytes():
        return sum(path.stat().st_size for path in repository.glob("data/*/*/*"))

    c.create_local()
    image = filled(c)
    c.snapshot("east", "a")
    c.sh([*old_cli, "backup", "target", "add", "t", str(repository), "--key-file", str(tmp_path / "key"),
          "--generate-key"])
    c.sh([*old_cli, "backup", "create", "pg@a"])
    c.ctl("east", "snapshot", "export", "pg@a", whole)
    before = stored_bytes()
    c.upgrade("east")
    c.wait_serving("east")
    overwrite_some(c, "east", image)
    write_blocks(c, "east", 1, image[BLOCK:2 * BLOCK])  # the same data gets another checksum
    assert checksum(c, "east") == ("xxh3", None)
    c.snapshot("east", "b")
    c.ctl("east", "backup", "create", "pg@b")
    assert before < stored_bytes() < before * 1.2
    with pytest.raises(Failed, match="checksum mismatch"):
        c.sh([*old_cli, "backup", "verify", "pg"])
    assert list(repository.glob("damaged/*/*"))
    c.ctl("east", "backup", "verify", "pg")
    assert not list(repository.glob("damaged/*/*"))
    c.ctl("east", "backup", "prune", "pg@a")
    c.ctl("east", "backup", "restore", "pg@b", "--as", "restored")
    assert read_blocks(c, "east", 0, COUNT, "restored/db") == image

    c.ctl("east", "snapshot", "export", "pg@b", delta, "--since", "a")
    other.ctl("east", "snapshot", "import", whole)
    other.refuses("east", "version", "snapshot", "import", delta)
    other.upgrade("east")
    other.ctl("east", "snapshot", "import", delta)
    assert read_blocks(other, "east", 0, COUNT, "pg/db@b") == image
