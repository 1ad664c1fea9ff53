# SPDX-License-Identifier: Apache-2.0
"""Operations on whole sites and on the loss policies."""
import glob
import os
import shutil
import signal
import threading

from cluster import Failed, wait_for

from .audit import SPARE_MIB, check_snapshots, wait_in_sync
from .commands import grow, move_primary, operation, pick, resume_service, snapshot_create, volume_create
from .objects import change_holders, count_in_label
from .run import TRANSIENT

POLICIES = (("--on-peer-loss", "stop"), ("--min-isr", "2"))


def relax(run, group):
    """Runs beside the main thread, so it leaves the run's last error alone."""
    def at_any_site():
        for site in run.cluster.sites:
            try:
                return run.cluster.ctl(site, "--timeout", "3s", "group", "set", group.name, "--on-peer-loss",
                                       "continue", "--min-isr", "1")
            except Failed:
                continue
        return run.over
    wait_for(f"the policy of {group.name} to be relaxed", 120, at_any_site)
    run.note(f"relaxed the policy of {group.name}")


@operation(4)
def require_the_peer(run, group):
    """A full or absent peer suspends the group, so an administrator relaxes the policy after a while."""
    if "west" not in run.cluster.sites:
        return
    policy = run.rng.choice(POLICIES)
    run.command(group, "group", "set", group.name, *policy)
    run.counts[" ".join(policy)] += 1
    administrator = threading.Timer(run.rng.uniform(1, 4), run.guarded, [lambda: relax(run, group)])
    administrator.daemon = True
    administrator.start()
    for _ in range(2):
        run.rng.choice((snapshot_create, volume_create, count_in_label, change_holders, move_primary))(run, group)
    administrator.join()


@operation(2)
def reload(run, _group):
    with run.faults.busy:
        site = pick(run, run.cluster.sites)
        run.command(site, "ping")  # it has taken over the signal
        run.note(f"SIGHUP to {site}")
        run.cluster.procs[site].send_signal(signal.SIGHUP)
        run.counts["reload"] += 1


@operation(6)
def move_to_another_store(run, group):
    """The move runs beside the operations that follow."""
    site = pick(run, run.cluster.sites)
    stores = run.cluster.store_paths(site)
    if len(stores) > 1:
        run.command(site, "group", "move", group.name, "--store", run.rng.choice(stores),
                    refusals=TRANSIENT | {"full", "in_use", "invalid", "not_found", "refused", "unsupported"})


@operation(1)
def reinstall(run, _group):
    """Replace every store of a site that has nothing which the others lack."""
    cluster = run.cluster
    if len(cluster.sites) < 2:
        return
    victim, heir = cluster.sites[-1], cluster.sites[0]
    with run.faults.busy:
        for site in cluster.sites:
            grow(run, site, SPARE_MIB)  # a peer that the load fills cannot be in sync
        for group in run.groups.values():
            group.load.stop()
            resume_service(run, group)
        wait_in_sync(run)
        for group in run.groups.values():
            run.command(group, "switchover", group.name, "--to", heir)
            check_snapshots(run, group)
        run.note(f"reinstall {victim}")
        sizes = {path: os.path.getsize(path) for path in cluster.store_paths(victim)}
        cluster.reboot(victim)
        for path in sizes:
            for name in [path, *glob.glob(glob.escape(path) + ".*")]:
                (shutil.rmtree if os.path.isdir(name) else os.unlink)(name)
            cluster.format_store(path, str(max(sizes.values()) + (64 << 20)))
        cluster.start(victim)
        for group in run.groups.values():
            group.load.start()
            check_snapshots(run, group)
            wait_for(f"{victim} has {group.name}", 120, lambda g=group: is_complete(cluster.group(victim, g.name)))
        wait_in_sync(run)
        run.counts["reinstall"] += 1


def is_complete(status):
    return status and status["head_lsn"] and status["state"] in ("in-sync", "async")
