# SPDX-License-Identifier: Apache-2.0
"""The search of tools/test --search: fresh seeds and fuzzing, until a deadline.

Each core repeatedly runs one seed of the target that has had the least time so far. A seed that fails or hangs is added
to tests/found_seeds.txt, and an input that breaks a fuzzer to its corpus, so later runs replay both. A target stops
at its first find. A seed that is still running at the deadline has no verdict. One that only misses a bound on
speed is reported as SLOW, and is neither recorded nor counted as a failure.
"""
import collections
import itertools
import re
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor

OPERATIONS = "tests/process/operations_test.py"
SIMULATORS = ("store", "sites", "etcd", "operations", "stores", "pool", "copies", "roster", "store_moves", "cluster",
              "liveness", "recovery", "three", "bad_blocks", "load", "stop", "silence", "locality", "service",
              "wan", "availability", "sparse", "audit", "waiting", "shapes", "writers", "defaults", "replace")
TARGETS = {"seeds": [f"sim_{name}" for name in SIMULATORS], "authority": ["sim_authority"],
           "operations": [OPERATIONS, f"{OPERATIONS} --pool --steps 25", "tests/process/backup/recovery_model_test.py",
                          "tests/process/backup/history_model_test.py", "tests/process/monitoring/advice_model_test.py",
                          "tests/process/stores/kept_space_test.py", "tests/process/services/service_model_test.py",
                          "tests/process/admin/inventory_test.py", "tests/process/monitoring/obedient_test.py"]}
HANG_S, FUZZ_S = 1200, 10
SLOW = re.compile(r"FAILED: missed a bound on speed: (.*)")


class Search:
    def __init__(self, root, steps, first_seed, seconds):
        fuzzers = sorted(path.stem for path in root.glob("tests/fuzz/*_fuzz.c"))
        self.spent = {target: 0.0 for step in steps for target in {**TARGETS, "fuzz": fuzzers}[step]}
        self.root, self.seeds, self.deadline = root, itertools.count(first_seed), time.monotonic() + seconds
        self.counts, self.lock, self.running = collections.Counter(), threading.Lock(), set()

    def command(self, target, seed):
        if target.endswith("_fuzz"):
            grown, corpus = self.root / "build/corpus" / target, f"tests/fuzz/corpus/{target}/"
            grown.mkdir(parents=True, exist_ok=True)
            return [f"build/asan/tests/fuzz/{target}", f"-seed={seed % 2 ** 31}", f"-max_total_time={FUZZ_S}",
                    "-timeout=10", f"-artifact_prefix={corpus}", str(grown), corpus]
        program, *options = target.split()
        start = [f"build/gcc/tests/sim/{program}"] if program.startswith("sim_") else [program, "build/gcc"]
        return [*start, *options, "--seeds", str(seed)]

    def attempt(self, target, seed, limit_s):
        command, log, began = self.command(target, seed), self.root / f"build/logs/search-{seed}.log", time.monotonic()
        with open(log, "wb") as output:
            process = subprocess.Popen(["timeout", "--kill-after=30", str(limit_s), *command], cwd=self.root,
                                       stdin=subprocess.DEVNULL, stdout=output, stderr=output)
        self.running.add(process)
        status = process.wait()
        with self.lock:
            self.running.remove(process)
            if target in self.spent:
                self.spent[target] += time.monotonic() - began - FUZZ_S
            if status == 0 or time.monotonic() >= self.deadline:
                self.counts["passed"] += status == 0
                log.unlink()
                return
            if status == 1 and (slow := SLOW.search(log.read_text(errors="replace"))):
                print(f"SLOW {' '.join(command)}: {slow[1]}", flush=True)
                return
            self.counts["failed"] += 1
            self.spent.pop(target, None)
            print(f"FAILED {' '.join(command)}: see {log}", flush=True)
            if not target.endswith("_fuzz"):
                with open(self.root / "tests/found_seeds.txt", "a", encoding="utf-8") as found:
                    found.write(f"{target} --seeds {seed}\n")

    def work(self):
        while (left := self.deadline - time.monotonic()) > 0:
            with self.lock:
                if not self.spent:
                    return
                target, seed = min(self.spent, key=self.spent.get), next(self.seeds)
                self.spent[target] += FUZZ_S  # an estimate, so that the other cores choose other targets
            self.attempt(target, seed, min(left, HANG_S))

    def run(self, jobs):
        with ThreadPoolExecutor(jobs) as pool:
            try:
                for worker in [pool.submit(self.work) for _ in range(jobs)]:
                    worker.result()
            finally:
                self.deadline = 0
                for process in list(self.running):
                    process.terminate()
        return self.counts
