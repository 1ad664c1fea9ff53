#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""The driver's metrics, volume conditions and replication status."""
import http.client
import subprocess
import tempfile

from csi_client import NAMESPACE
from csi_driver import Controller, Pool, program
from cluster import BUILD, die_with_parent, wait_for
from scenes import expect

HEALTHY, DEGRADED, ERROR = 1, 2, 3
PATIENT = "far, lease: 8s, peer_drop: 6s, disk_stall: 60s, suspend_max: 60s"  # a busy machine causes no failover


def fetch(port, path="/metrics"):
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=60)
    connection.request("GET", path)
    with connection.getresponse() as response:
        return response.status, response.read().decode()


def metrics(port):
    lines = (line.removeprefix("twinshore_csi_").split() for line in fetch(port)[1].splitlines() if line[0] != "#")
    return {name: float(value) for name, value in lines}


def test_calls_and_attachments_are_counted():
    with Pool(BUILD, size="128MiB", timers=PATIENT) as pool, tempfile.TemporaryDirectory() as state:
        port = pool.port + 30
        with Controller(pool.build, pool.entry(),
                        options=("--node", f"--state={state}", f"--metrics=[127.0.0.1]:{port}")) as csi:
            volume = csi.create("v")
            for _ in range(2):
                csi.refuses("NOT_FOUND", "ControllerGetVolume", volume_id=volume + "x")
            seen = metrics(port)
            for name, value in (('calls_total{method="CreateVolume",code="OK"}', 1),
                                ('calls_total{method="ControllerGetVolume",code="NotFound"}', 2),
                                ('call_duration_seconds_bucket{method="ControllerGetVolume",le="+Inf"}', 2),
                                ('calls_in_progress{method="CreateVolume"}', 0)):
                expect(f"{name} is {value}", seen.get(name) == value, seen)
            token = csi.publish(volume, "one@test")["token"]
            check_attachment(pool, csi, port,
                             [f"{volume}+{token}", f"--state={state}/attached", f"--socket={state}/socket"])
            page = fetch(port)[1]
            lint = subprocess.run(["promtool", "check", "metrics"], input=page, capture_output=True, text=True,
                                  timeout=60, check=False)
            expect("Prometheus accepts the page, and it has no token", lint.returncode == 0 and token not in page, lint)
            expect("other paths do not exist", fetch(port, "/")[0] == 404)
            for address, status, cause in ((f"127.0.0.1:{port}", 1, "already in use"), ("9770", 2, "ADDRESS:PORT"),
                                           ("127.0.0.1:0", 2, "ADDRESS:PORT"), ("127.0.0.1:65536", 2, "ADDRESS:PORT")):
                p = subprocess.run([program(pool.build), "--controller", f"--config={csi.dir}/csi.yaml",
                                    f"--endpoint={state}/other",
                                    f"--metrics={address}"], capture_output=True, text=True, timeout=60, check=False)
                expect(f"{address} is refused", p.returncode == status and cause in p.stderr, p)


def check_attachment(pool, csi, port, arguments):
    volume = arguments[0].split("+")[0]

    def shows(served, failed):
        wait_for(f"served is {served} and failed is {failed}", 60, lambda: [served, failed] == [
            metrics(port).get(f'attachment_{name}{{volume="{volume}"}}') for name in ("served", "failed")])
    with subprocess.Popen([pool.bin("twinshore"), "attach", *arguments, "--foreground", "--timeout=60s",
                           *(f"--site=unix:{pool.path(site, 'nbd')}" for site in pool.sites)],
                          stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, preexec_fn=die_with_parent) as helper:
        try:
            shows(1, 0)
            csi.ControllerUnpublishVolume(volume_id=volume)
            shows(0, 1)
        finally:
            helper.kill()


def test_faults_of_any_replica_are_reported():
    def shows(volume, status, cause):
        def check():
            if csi.addons.code("GetVolumeReplicationInfo", volume_id=volume) != "OK":
                return False
            info = csi.addons.retry("GetVolumeReplicationInfo", volume_id=volume)
            listed = [e.status.volume_condition for e in csi.retry("ListVolumes").entries
                      if e.volume.volume_id == volume]
            return info.status == status and cause in info.status_message and [
                (c.abnormal, cause in c.message) for c in listed] == [(status != HEALTHY, True)]
        wait_for(f"{volume} has status {status} ({cause})", 60, check)

    with Pool(BUILD, size="128MiB", south="distant", timers=PATIENT) as pool, Controller(pool.build,
                                                                                         pool.entry()) as csi:
        both = csi.create("both", parameters={"replication": "both"})
        shipped = csi.create("shipped",
                             parameters={NAMESPACE: "b", "replication": "async", "mode": "snapshot", "every": "1s"})
        shows(both, HEALTHY, "in-sync")
        shows(shipped, HEALTHY, "async")
        for command, status, cause in ("pause", DEGRADED, "south is paused"), ("resume", HEALTHY, "in-sync"):
            pool.ctl("east", command, both.split("/")[0], "south")
            shows(both, status, cause)
        pool.kill("witness")
        shows(both, DEGRADED, "automatic failover is unavailable")
        pool.start("witness")
        shows(both, HEALTHY, "in-sync")
        pool.kill("west")
        shows(both, DEGRADED, "west is not in the in-sync set")
        pool.kill("south")
        for volume in both, shipped:
            shows(volume, DEGRADED, "south is unreachable")
        pool.start("south")
        shows(shipped, HEALTHY, "async")
        pool.kill("east")
        shows(both, ERROR, "no reachable site serves")
