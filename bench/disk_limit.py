# SPDX-License-Identifier: Apache-2.0
"""What the disk allows for the writes of a synchronous pair, for bench/fio.

fio issues only the disk I/O that both copies need, with no server, network or client. Commits are always full and
there are no checkpoints, so a pair on this disk can gain on these figures only where it merges writes.
"""
import json
import subprocess

from contenders import Contender, Failed

COPIES, DEPTH, LARGE_DEPTH, JOURNAL_BYTES = 2, 32, 8, 64 << 20


class DiskLimit(Contender):
    name = "disk-limit"
    cases = ("randwrite-32", "write-1m")

    def start(self) -> None:
        self.volume_bytes = self.bytes
        self.bytes = COPIES * (self.volume_bytes + JOURNAL_BYTES)
        self.run_fio(["--name=fill", f"--filename={self.disk('disk')}", "--rw=write", "--bs=1m", "--iodepth=8"])

    @staticmethod
    def run_fio(args: list[str]) -> list[dict]:
        done = subprocess.run(["fio", "--output-format=json", "--ioengine=io_uring", "--direct=1", *args],
                              capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise Failed(f"fio on disk-limit: {done.stderr.strip()}")
        return json.loads(done.stdout[done.stdout.index("{"):])["jobs"]

    def small_writes(self, begin: int) -> list[str]:
        """For every 32 writes, one sequential journal write with a flush and 32 random writes in place."""
        # fio's flow weights count the flush as an I/O.
        return ["--name=journal", f"--offset={begin}", f"--size={JOURNAL_BYTES}", "--rw=write",
                f"--bs={4 * (DEPTH + 1)}k", "--fdatasync=1", "--flow=2",
                "--name=data", f"--offset={begin + JOURNAL_BYTES}", f"--size={self.volume_bytes}",
                "--rw=randwrite", "--bs=4k", f"--iodepth={DEPTH}", f"--iodepth_batch_submit={DEPTH}",
                f"--flow={DEPTH}"]

    def large_writes(self, begin: int) -> list[str]:
        """All 8 outstanding writes as one, with one flush. A flush for each write would be slower."""
        return ["--name=data", f"--offset={begin + JOURNAL_BYTES}", f"--size={self.volume_bytes}", "--rw=write",
                f"--bs={LARGE_DEPTH}m", "--sync=dsync"]

    def writes_per_second(self, case: str, seconds: float) -> float:
        jobs, write_bytes = (self.large_writes, 1 << 20) if case == "write-1m" else (self.small_writes, 4096)
        args = [f"--filename={self.path('disk')}", "--time_based", f"--runtime={int(seconds * 1000)}ms",
                "--norandommap", "--randrepeat=0", "--flow_sleep=20"]
        for copy in range(COPIES):
            args += jobs(copy * (self.volume_bytes + JOURNAL_BYTES))
        rates = [job["write"]["bw_bytes"] for job in self.run_fio(args) if job["jobname"] == "data"]
        return sum(rates) / write_bytes / COPIES
