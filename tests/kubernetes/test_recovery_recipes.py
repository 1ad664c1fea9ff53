# SPDX-License-Identifier: Apache-2.0
"""The recipes of docs/kubernetes/kubernetes-dr.md for paired clusters, pasted into a shell as they are printed.

The data is read as soon as a recipe returns, so one that returns early fails. The control planes have no nodes: the
agents and the Recovery controllers are processes of this machine, and the test stands in for the pod of a drill's Job.
"""
import concurrent.futures
import contextlib
import datetime
import os
import pathlib
import re
import signal
import subprocess
import time

import pytest

from app_bed import until
from bed_images import ROOT, tool
from cluster import BUILD
from deployment import SYSTEM, secret
from paired_bed import PairedBed, fill, io, new_application

PAGE = pathlib.Path(ROOT, "docs/kubernetes/kubernetes-dr.md").read_text()
PATIENCE_S = 300


def recipe(words):
    """The first block of commands after these words."""
    fenced, indented = re.search(r"\n```sh\n(.*?)```|\n\n((?:    [^\n]*\n)+)", PAGE[PAGE.index(words):], re.S).groups()
    return fenced or indented


class RecipeBed(PairedBed):
    names, target, values = ("production", "recovery"), "offsite", {"recovery": {"enabled": True}}
    size = "256MiB"

    def deploy(self, side):
        super().deploy(side)
        side.create(SYSTEM, {**secret(side.pool, "root"), "metadata": {"name": "twinshore-operator"}})
        side.agent_process = self.enter_context(side.agent("--protections"))
        side.controller = self.enter_context(
            side.service("recovery", "controller", "--interval=5s", *self.as_admin(side.name)))

    def shell(self, script, seconds=PATIENCE_S):
        path = ":".join([*map(os.path.dirname, (tool("kubectl"), self.twinshore)), os.environ["PATH"]])
        return subprocess.run(["sh", "-ec", script.replace("--timeout 30m", f"--timeout {seconds}s")], cwd=self.a.dir,
                              env={**os.environ, "PATH": path, "KUBECONFIG": self.kubeconfig, "HOME": self.a.dir},
                              capture_output=True, text=True, check=False)

    def paste(self, words):
        p = self.shell(recipe(words))
        assert p.returncode == 0, "\n".join([words, p.stdout, p.stderr, *(
            side.kubectl("get", "protections,recoveries", "-owide") for side in (self.a, self.b))])

    def waits_in_vain(self, words):
        """Without a controller, nothing that an object has had before may end the wait."""
        with frozen(self.b.controller):
            p = self.shell(recipe(words), seconds=3)
        assert p.returncode != 0 and "timed out" in p.stderr, p

    @contextlib.contextmanager
    def production_lost(self):
        pool = self.a.pool
        with frozen(self.a.agent_process), frozen(self.a.controller):
            for site in pool.sites:
                pool.kill(site)
            for lease in pathlib.Path(self.bucket).glob("leases/**/prune-*"):
                lease.unlink(missing_ok=True)  # the next backup would wait ten minutes for it to expire
            yield
            for site in pool.sites:
                pool.start(site)


@contextlib.contextmanager
def frozen(process):
    process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        process.send_signal(signal.SIGCONT)


@pytest.fixture(name="bed")
def bed_with_shop():
    with RecipeBed(BUILD, standbys=()) as bed:
        bed.start()
        new_application(bed.a, "paired", name="shop")
        yield bed


def serves(side, byte, namespace="shop"):
    return io(side, f"read -P {byte} 0 64k", side.volume(namespace)["spec"]["csi"]["volumeHandle"])


def write(side, byte, standby=None):
    """With `standby`, also wait until that cluster could recover the write."""
    fill(side, side.handle("shop"), byte)
    written = time.time()

    def is_recoverable():
        point = standby.app("failover", "shop", "--dry-run")["loss"]["recovery_point"]
        return point and datetime.datetime.fromisoformat(point).timestamp() > written
    if standby:
        until("a later recovery point", is_recoverable)


def fail_over(bed, byte):
    write(bed.a, byte, standby=bed.b)
    with bed.production_lost():
        bed.paste("**Fail over**")
        assert serves(bed.b, byte)
        write(bed.b, byte + 100)
        bed.paste("**Fail over**")
        assert serves(bed.b, byte + 100), "a second run keeps the later writes"


def drill(bed, byte):
    pods = "/api/v1/namespaces/shop-drill/pods"
    write(bed.a, byte, standby=bed.b)
    with concurrent.futures.ThreadPoolExecutor() as threads:
        pasted = threads.submit(bed.paste, "**Drill**")
        until("the pod of the check", lambda: pasted.done() or bed.b.items(pods))
        assert not pasted.done(), pasted.exception()
        phase = "Succeeded" if serves(bed.b, byte, "shop-drill") else "Failed"
        bed.b.patch(f"{pods}/{bed.b.items(pods)[0]['metadata']['name']}/status", status={"phase": phase})
        pasted.result()
    assert not bed.b.read("default", "namespace/shop-drill")


@pytest.mark.controllers
def test_the_failover_with_kubectl_returns_with_the_data(bed):
    bed.paste("**Protect**")
    bed.paste("**Plan**")
    assert bed.shell(recipe("**Fail over**").splitlines()[-1], seconds=0).returncode != 0, "an idle plan has succeeded"
    fail_over(bed, 2)


@pytest.mark.applications
def test_the_recipes_with_kubectl_work_twice(bed):
    for byte in 10, 20:
        bed.paste("**Protect**")
        bed.paste("**Plan**")
        drill(bed, byte)
        fail_over(bed, byte + 1)
        write(bed.b, byte + 2, standby=bed.a)
        write(bed.b, byte + 3)
        bed.paste("**Fail back**")
        assert serves(bed.a, byte + 3) and "run" not in bed.b.read("default", "recovery/from-production")["spec"]
    write(bed.a, 30, standby=bed.b)
    bed.paste("**Restore**")
    assert serves(bed.b, 30, "shop-restored")
    bed.waits_in_vain("**Drill**")


@pytest.mark.applications
def test_the_commands_for_paired_clusters_fail_over_and_back(bed):
    protect, dry_run = recipe("a dry run shows the recovery point").splitlines()
    assert bed.shell(protect).returncode == 0
    write(bed.a, 2, standby=bed.b)
    assert bed.shell(dry_run).returncode == 0 and not bed.b.read("default", "namespace/shop")
    with bed.production_lost():
        bed.paste("Secret `twinshore-operator` of `recovery`")
        assert serves(bed.b, 2)
    write(bed.b, 3, standby=bed.a)
    write(bed.b, 4)
    bed.paste("recovery point, fail back without loss")
    assert serves(bed.a, 4)
