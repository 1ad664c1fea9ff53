# SPDX-License-Identifier: Apache-2.0
"""gRPC channels of python3-grpcio, which runs in a process of its own.

A process that starts daemons must not load that library. Version 1.51 restarts its threads in every forked
child, whatever GRPC_ENABLE_FORK_SUPPORT says, and they can abort or hang the child before it reaches exec.
"""
import functools
import multiprocessing
import socket
import subprocess
import sys
import threading
from pathlib import Path
from typing import NamedTuple

GRACE_S = 120
STARTING = threading.Lock()  # a second process would end at once, because the cache keeps only one socket


class Answer(NamedTuple):
    code: str
    details: str
    messages: list


def packet_sockets():
    return socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)


@functools.cache
def grpc_process():
    ours, theirs = packet_sockets()
    with theirs:
        return ours, subprocess.Popen([sys.executable, "-B", Path(__file__).with_name("grpc_process.py")], stdin=theirs)


def receive(connection, seconds):
    if not connection.poll(seconds):
        raise TimeoutError(f"the gRPC process did not answer within {seconds} s")
    return connection.recv()


class Channel:
    def __init__(self, target):
        self.socket, theirs = packet_sockets()
        with theirs, STARTING:
            self.socket.send(target.encode())
            socket.send_fds(grpc_process()[0], [b"."], [theirs.fileno()])

    def close(self):
        self.socket.close()

    __del__ = close

    def begin(self, path, request, streams=False, timeout=300, gzip=False):
        """Start a call with one encoded message, or a list to be streamed. The result is a function that waits for the
        Answer. `streams` says whether the method returns a stream.
        """
        ours, theirs = multiprocessing.Pipe()
        with theirs:
            socket.send_fds(self.socket, [b"."], [theirs.fileno()])
        ours.send((path, request, streams, timeout, gzip))
        receive(ours, GRACE_S)

        def finish():
            with ours:
                return Answer(*receive(ours, timeout + GRACE_S))
        return finish

    def call(self, path, request, **options):
        return self.begin(path, request, **options)()
