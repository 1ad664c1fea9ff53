# SPDX-License-Identifier: Apache-2.0
"""A drain and a claim's deletion while writes wait for space, with a real control plane and real sites.

The test plays kubelet: a pod is a write through `twinshore attach`, and its object goes when that write has ended.
tests/csi/node_test.py shows the same forced detach with a filesystem on a real kernel.
"""
import concurrent.futures
import contextlib
import subprocess
from collections.abc import Iterator

import pytest

from deployment import host_controller
from stand_in import claim_path
from test_failover_loop import PATIENCE_S, PODS, Bed, open_bed
from testbed import wait

pytestmark = [pytest.mark.pool, pytest.mark.timeout(900)]
MIB = 1 << 20


@pytest.fixture(scope="module", name="bed")
def make_bed() -> Iterator[Bed]:
    with open_bed(node_failover=False) as bed, \
            host_controller(bed.pool, bed.plane, "test", options=["--space-wait=5s"]):
        yield bed


@contextlib.contextmanager
def waiting_write(bed: Bed, claim: str, limit: str) -> Iterator[subprocess.Popen]:
    pool, volume = bed.pool, bed.handle(claim)
    group = volume.split("/")[0]
    site, socket, state = pool.groups()[group]["primary"], pool.path(claim, "socket"), pool.path(claim, "state")
    if limit == "quota":
        pool.ctl(site, "group", "set", group, "--quota", "1MiB")
    else:
        pool.ctl(site, "group", "create", "ballast", "--copies", "off")
        pool.ctl(site, "volume", "create", "ballast/all", "--reserve", "--size",
                 str((pool.ctl(site, "df")["writable"] // MIB - 4) * MIB))
    pool.sh([pool.bin("twinshore"), "attach", volume, "--socket", socket, "--state", state, "--holder-token",
             bed.token(claim), *(f"--site=unix:{pool.path(name, 'nbd')}" for name in pool.sites)])
    with subprocess.Popen(["qemu-io", "-f", "raw", "-c", "write 0 16M", f"nbd+unix:///?socket={socket}"]) as writer:
        try:
            yield writer
        finally:
            writer.kill()
            pool.sh([pool.bin("twinshore"), "detach", volume, "--force", "--state", state])
    if limit == "store":
        pool.ctl(site, "volume", "delete", "ballast/all", "--purge")


def end_pod(bed: Bed, node: str, pod: str) -> None:
    bed.plane.request("DELETE", f"{PODS}/{pod}?gracePeriodSeconds=0")
    bed.plane.patch(f"/api/v1/nodes/{node}/status", status={"volumesInUse": []})


@pytest.mark.parametrize("limit, remedy", [("quota", "--quota"), ("store", "store grow")])
def test_a_drain_and_the_deletion_of_the_claim_end(bed: Bed, limit: str, remedy: str) -> None:
    pod, claim = f"pod-{limit}", f"claim-{limit}"
    bed.add_node(limit, {pod: [claim]})
    volume = bed.handle(claim)
    with waiting_write(bed, claim, limit) as writer, concurrent.futures.ThreadPoolExecutor() as threads:
        for name in pod, claim:
            bed.wait_event(name, "WaitingForSpace", remedy)
        drain = threads.submit(bed.plane.kubectl, "drain", limit, "--grace-period=1", f"--timeout={PATIENCE_S}s")
        bed.plane.request("DELETE", claim_path("default", claim))
        bed.wait_event(claim, "WritesAbandoned", "unsynced data is lost")
        assert writer.wait(PATIENCE_S) != 0
        end_pod(bed, limit, pod)
        drain.result()
        wait("the volume is deleted", lambda: volume.split("/")[0] not in bed.pool.groups(), 2 * PATIENCE_S)


def test_a_pod_waits_while_it_runs_has_completed_or_is_in_its_grace_period(bed: Bed) -> None:
    """The pod `clock` shows that the controller has had enough rounds to give up on the others."""
    pods = "running", "completed", "graceful", "clock"
    bed.add_node("patient", {pod: [f"of-{pod}"] for pod in pods})
    bed.plane.patch(f"{PODS}/completed/status", status={"phase": "Succeeded"})
    bed.plane.request("DELETE", f"{PODS}/graceful?gracePeriodSeconds=3600")
    with contextlib.ExitStack() as stack:
        writers = {pod: stack.enter_context(waiting_write(bed, f"of-{pod}", "quota")) for pod in pods}
        for pod in pods:
            bed.wait_event(pod, "WaitingForSpace", "quota")
        bed.plane.request("DELETE", f"{PODS}/clock?gracePeriodSeconds=0")
        assert writers.pop("clock").wait(PATIENCE_S) != 0
        for pod, writer in writers.items():
            group = bed.handle(f"of-{pod}").split("/")[0]
            bed.pool.ctl(bed.pool.groups()[group]["primary"], "group", "set", group, "--quota", "off")
            assert writer.wait(PATIENCE_S) == 0
