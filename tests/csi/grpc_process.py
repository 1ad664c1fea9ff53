# SPDX-License-Identifier: Apache-2.0
"""The process that runs python3-grpcio for grpc_channel.py. It ends when its standard input is closed.

Standard input is a socket that delivers one socket per channel. A channel's first message is its target, and each later
one delivers a connection for one call. That carries the request, then a note that the call has begun, then the answer.
"""
import contextlib
import os
import signal
import socket
import threading
from multiprocessing.connection import Connection

import grpc

OPTIONS = [("grpc.enable_http_proxy", 0), ("grpc.enable_retries", 0), ("grpc.use_local_subchannel_pool", 1),
           ("grpc.max_reconnect_backoff_ms", 1000)]


def serve_each(source, serve, *args):
    while descriptors := socket.recv_fds(source, 1, 1)[1]:
        threading.Thread(target=serve, args=(descriptors[0], *args), daemon=True).start()


def serve_call(descriptor, channel):
    with contextlib.suppress(EOFError, ConnectionError), Connection(descriptor) as test:
        path, request, streams, timeout, gzip = test.recv()
        if isinstance(request, list):
            start, request = channel.stream_unary(path).future, iter(request)
        else:
            start = channel.unary_stream(path) if streams else channel.unary_unary(path).future
        call = start(request, timeout=timeout, compression=grpc.Compression.Gzip if gzip else None)
        test.send(None)
        messages = []
        with contextlib.suppress(grpc.RpcError):
            messages = list(call) if streams else [call.result()]
        test.send((call.code().name, call.details(), messages))


def serve_channel(descriptor):
    with socket.socket(fileno=descriptor) as test, grpc.insecure_channel(test.recv(4096).decode(), OPTIONS) as channel:
        serve_each(test, serve_call, channel)


if __name__ == "__main__":
    for number in (signal.SIGINT, signal.SIGTERM):  # an interrupted test may make calls while it cleans up
        signal.signal(number, signal.SIG_IGN)
    try:
        serve_each(socket.socket(fileno=0), serve_channel)
    finally:
        os._exit(0)
