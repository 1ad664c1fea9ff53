# SPDX-License-Identifier: Apache-2.0
"""A load balancer in front of the API server, whose connections can fall silent as if their server had lost power."""
import contextlib
import select
import socket
import socketserver
import threading


class Connection(socketserver.BaseRequestHandler):
    def handle(self) -> None:
        generation = self.server.generation
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.server.target)) as server:
            other = {self.request: server, server: self.request}
            while data := (source := select.select(list(other), [], [])[0][0]).recv(65536):
                if generation != self.server.generation:
                    while self.request.recv(65536):
                        pass
                    return
                other[source].sendall(data)


class ApiRelay(socketserver.ThreadingTCPServer):
    daemon_threads = True

    def __init__(self, port: int) -> None:
        super().__init__(("127.0.0.1", 0), Connection)
        self.target, self.generation, self.url = port, 0, f"https://127.0.0.1:{self.server_address[1]}"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()

    def silence(self) -> None:
        """Only new connections work from now on."""
        self.generation += 1
