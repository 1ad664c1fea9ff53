#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""PostgreSQL under load is backed up on a schedule, with the example hooks.  All sites are then destroyed and every
object is deleted.  A restore on a new site must pass pg_amcheck and contain the commits made before its snapshot."""
import shutil
from pathlib import Path

import pytest

from cluster import wait_for
from postgres import NEEDS_POSTGRESQL, Database
from protection import Protected
from s3_server import Minio
from scenes import expect

EXAMPLES = Path(__file__).resolve().parents[3] / "tools/protect/hooks"
BALANCED = """select (select sum(abalance) from pgbench_accounts) = sum(delta)
              and (select sum(bbalance) from pgbench_branches) = sum(delta) from pgbench_history"""

pytestmark = [pytest.mark.restore, *NEEDS_POSTGRESQL]


def back_up_under_load(c, db, hook):
    """The name of a scheduled backup, and a number of commits that precede it."""
    shutil.copy(EXAMPLES / hook, c.hooks)
    (c.hooks / f"{hook}.pg.conf").write_text(f"MOUNTS={db.mount} PGHOST={db.sockets} PGUSER=postgres\n")
    c.ctl("east", "policy", "set", "pg", hook, "--every", "4s", "--keep", "2", "--backup", "t", "--hook", hook)

    def backups():
        return [name for name in c.backups("east") if name.startswith(hook)]

    wait_for("two backups", 300, lambda: len(backups()) >= 2)
    commits = db.commits()
    later = c.ctl("east", "policy", "run", "pg", hook)["snapshot"]
    wait_for("a later one", 300, lambda: backups()[-1] > later)
    c.ctl("east", "policy", "delete", "pg", hook)
    return backups()[-1], commits


def test_postgresql_survives_the_loss_of_all_sites_and_objects():
    with Minio() as minio:
        minio.create_bucket("vault", locking=True)
        with Protected(size="1GiB", hook_timeout="120s") as c, Database(c) as db:
            c.create("1MiB")
            c.ctl("east", "volume", "create", "pg/data", "--size", "512MiB", "--block-size", "512")
            c.in_sync()
            c.add_target("east", *minio.target("vault"), "--lock", "1d")
            db.start("pg/data", new=True)
            db.start_load()
            points = {hook: back_up_under_load(c, db, hook) for hook in ("fsfreeze", "postgresql")}
            expect("the hook ran checkpoints", (db.sockets / "log").read_text().count("checkpoint starting") >= 3)
            key = c.key.read_bytes()
        minio.delete_everything("vault")

        with Protected(alone=True, sizes={"east": "1GiB"}) as c:
            c.key.write_bytes(key)
            c.add_target("east", *minio.target("vault"))
            for hook, (name, commits) in points.items():
                c.ctl("east", "backup", "restore", f"pg@{name}", "--as", hook, timeout=300)
                with Database(c) as db:
                    db.start(f"{hook}/data")
                    expect("only a frozen filesystem needs no recovery", db.was_clean == (hook == "fsfreeze"))
                    db.run("pg_amcheck", "--all", "--install-missing", "--heapallindexed", "--parent-check")
                    expect("no commit is lost or torn", db.commits() >= commits and db.sql(BALANCED) == "t")
