# SPDX-License-Identifier: Apache-2.0
"""Crashes of our programs, whoever has started them.

The programs of a test build append a line to $TS_CRASH_LOG when they receive a fatal signal (tests/lib/crash_log.c).
The first Python process creates that file, and each pytest worker replaces it with its own. Only the creator reads it,
so a helper script whose exit status is ignored cannot consume a report.
"""
import atexit
import os
import signal
import tempfile

VARIABLE = "TS_CRASH_LOG"
_own_logs = []


def create():
    descriptor, os.environ[VARIABLE] = tempfile.mkstemp(prefix="ts-crashes-")
    os.fchmod(descriptor, 0o622)  # programs also run as other users
    _own_logs.append(open(descriptor, encoding="utf-8", errors="replace"))
    atexit.register(os.unlink, path())


def path():
    return os.environ[VARIABLE]


def qemu_options():
    """The guest's second serial port appends to the log. Its kernel needs GUEST_ARGUMENTS."""
    return ["-chardev", f"file,id=crashes,append=on,path={path()}", "-serial", "chardev:crashes"]


GUEST_ARGUMENTS = f"{VARIABLE}=/dev/ttyS1 systemd.setenv={VARIABLE}=/dev/ttyS1"


def take(expected=()):
    """Descriptions of the crashes since the last call, except for the expected pairs of process id and signal."""
    for line in [line for log in _own_logs for line in log.readlines()]:
        pid, number, program, *frames = line.split()
        if (int(pid), int(number)) not in expected:
            yield (f"{program} (pid {pid}) crashed with {signal.Signals(int(number)).name}; "
                   f"for its stack, run addr2line -fpe PROGRAM {' '.join(frames)}")


if VARIABLE not in os.environ:
    create()
