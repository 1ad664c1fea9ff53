# SPDX-License-Identifier: Apache-2.0
"""Daemons whose exits are accounted for.

A Daemon notes which exits its test has asked for: death by a signal that the test sent, status 0 after SIGTERM, and
status 0 or 1 while the test waits for it to end. Any other exit is a problem, and so is a sanitizer's report in its
log, and a crash of any other program of ours (crash_log.py). Problems are raised when a cluster or a pytest case ends.
Those that remain make the program exit with status 1.
"""
import atexit
import contextlib
import ctypes
import glob
import os
import re
import signal
import subprocess
import sys
import time
import zlib
from pathlib import Path

import crash_log
from starvation import stretch

PR_SET_PDEATHSIG = 1
SANITIZER_REPORT = re.compile(rb"(?:ERROR|WARNING): \w+Sanitizer.*|: runtime error: .*")
UNCHECKED = []
STOP_S = 60


class DaemonFailed(Exception):
    """Not a cluster.Failed, which tests catch in order to retry."""


def die_with_parent():
    """Call in a child before exec, so that it cannot outlive the test."""
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL)


class Daemon(subprocess.Popen):
    def __init__(self, args, log, preexec_fn=die_with_parent, **options):
        self.log, self.expected, self.frozen = str(log), set(), False
        with open(log, "ab") as output:
            super().__init__(args, stdin=subprocess.DEVNULL, stdout=output, stderr=output, preexec_fn=preexec_fn,
                             **options)
        self.started, self.hung = time.monotonic(), False
        UNCHECKED.append(self)

    def _is_aborting(self):
        """Whether SIGABRT is pending or being handled. A thread that merely blocks all signals does not count."""
        abort, other = 1 << signal.SIGABRT - 1, 1 << signal.SIGILL - 1
        for status in map(Path, glob.glob(f"/proc/{self.pid}/task/*/status")):  # none if it has just been reaped
            with contextlib.suppress(OSError):
                masks = re.findall(r"(?:SigPnd|ShdPnd|SigBlk):\s(\w+)", status.read_text())
                if any(int(mask, 16) & (abort | other) == abort for mask in masks):
                    return True
        return False

    def send_signal(self, sig):
        # A daemon that aborts writes its log first. Killing it meanwhile would hide the abort.
        if sig == signal.SIGKILL and self.poll() is None and not self.frozen and self._is_aborting():
            with contextlib.suppress(subprocess.TimeoutExpired):
                self.wait(10)
        if self.poll() is None:
            if sig in (signal.SIGTERM, signal.SIGINT):
                self.expected |= {0, -sig}  # the signal may arrive before main() runs
            elif sig in (signal.SIGSTOP, signal.SIGCONT):
                self.frozen = sig == signal.SIGSTOP
            elif sig != signal.SIGHUP:
                self.expected.add(-sig)
            if sig == signal.SIGKILL and not self.frozen and os.environ.get("TS_COVERAGE"):  # see tests/lib/coverage.c
                self.send_signal(signal.SIGPROF)
                with contextlib.suppress(subprocess.TimeoutExpired):
                    self.wait(5)
        super().send_signal(sig)
        deadline = time.monotonic() + 30
        # The other threads run until the one that receives SIGSTOP has been scheduled.
        while sig == signal.SIGSTOP and self.poll() is None and not os.waitid(
                os.P_PID, self.pid, os.WSTOPPED | os.WEXITED | os.WNOHANG | os.WNOWAIT):
            if time.monotonic() > deadline:
                raise DaemonFailed(f"the daemon of {self.log} did not stop on SIGSTOP")
            time.sleep(0.001)

    def stop_if_sampled(self, name):
        """Call at the end of a test. One in $TS_STOP_EVERY daemons must shut down cleanly, which also reveals leaks.

        The names of the test and of the daemon decide, so that a failure can be repeated.
        """
        test = os.environ.get("PYTEST_CURRENT_TEST", os.path.basename(sys.argv[0])).split(" (")[0]
        if self.frozen or zlib.crc32(f"{test} {name}".encode()) % int(os.environ.get("TS_STOP_EVERY", 5)):
            return
        self.terminate()
        try:
            self.wait(stretch(STOP_S))
        except subprocess.TimeoutExpired:
            self.hung = True

    def may_exit(self):
        """Allow it to exit by itself, but not to crash. Returns its status, or None while it runs."""
        self.expected |= {0, 1, 3}  # 3: a removed site under a service manager
        return self.poll()

    def wait_exit(self, seconds=60):
        self.may_exit()
        return self.wait(stretch(seconds))

    def problem(self):
        try:
            with open(self.log, "rb") as f:
                text = f.read()
        except FileNotFoundError:
            text = b""
        if report := SANITIZER_REPORT.search(text):
            return f"{self.log} has a sanitizer report:\n{text[report.start():][:4000].decode(errors='replace')}"
        if self.hung:
            return f"the daemon of {self.log} did not exit within {stretch(STOP_S)} s of SIGTERM"
        if self.poll() is None or self.returncode in self.expected:
            return None
        how = signal.Signals(-self.returncode).name if self.returncode < 0 else f"status {self.returncode}"
        return f"a daemon exited unexpectedly with {how}; {self.log} ends with:\n" + \
            b"\n".join(text.splitlines()[-12:]).decode(errors="replace")


def check_crashes():
    """Fail at once after a crash, instead of waiting for an event that cannot happen."""
    for daemon in list(UNCHECKED):
        if (daemon.poll() or 0) < 0 and daemon.returncode not in daemon.expected:
            raise DaemonFailed(daemon.problem())


def stop_sample(processes):
    for name, process in processes.items():
        if isinstance(process, Daemon):
            process.stop_if_sampled(name)


def take_problems(directory=""):
    """All crashes, and the problems of the daemons that log below a directory, as text. Each is reported once."""
    crashes = list(crash_log.take({(daemon.pid, -status) for daemon in UNCHECKED for status in daemon.expected}))
    daemons = [daemon for daemon in UNCHECKED if daemon.log.startswith(str(directory))]
    for daemon in daemons:
        if daemon.poll() is not None:
            UNCHECKED.remove(daemon)
    return "\n".join(dict.fromkeys(filter(None, (*(daemon.problem() for daemon in daemons), *crashes))))


@atexit.register
def _fail_program():
    if problems := take_problems():
        sys.stdout.flush()
        print(f"FAILED: {problems}", file=sys.stderr, flush=True)
        os._exit(1)
