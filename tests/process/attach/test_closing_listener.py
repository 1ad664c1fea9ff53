# SPDX-License-Identifier: Apache-2.0
"""io_uring closes the listener of a killed helper only after the process has ended. Its successor waits for that."""
import concurrent.futures
import contextlib
import os
import socket
import subprocess
import sys

import pytest

from attach.test_replaced_writer import NEW, Helper, write


@pytest.mark.parametrize("flags", [0, os.WNOWAIT], ids=["reaped", "zombie"])
def test_a_helper_replaces_the_listener_of_an_ended_process(cluster, flags):
    c = cluster()
    c.create("8MiB")
    with contextlib.closing(Helper(c, "first")) as helper, socket.socket(socket.AF_UNIX) as listener:
        listener.bind(helper.socket)
        listener.settimeout(60)
        listen = [sys.executable, "-c", "import socket; socket.socket(fileno=0).listen()"]
        with subprocess.Popen(listen, stdin=listener) as owner, concurrent.futures.ThreadPoolExecutor() as threads:
            os.waitid(os.P_PID, owner.pid, os.WEXITED | flags)
            started = threads.submit(helper.start)
            listener.accept()[0].close()  # the helper's probe
            listener.close()
            write(started.result().client, NEW)
