# SPDX-License-Identifier: Apache-2.0
"""An admin socket that reports a fixed state of one group, for states that a real site passes through too quickly."""
import contextlib
import functools
import socketserver
import subprocess
import tempfile
import threading

from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

from releases import ROOT


@functools.cache
def messages():
    pool = descriptor_pool.DescriptorPool()
    with tempfile.NamedTemporaryFile() as out:
        subprocess.run(["protoc-c", f"-I{ROOT}/proto", "--include_imports", f"-o{out.name}", "admin.proto"], check=True)
        for file in descriptor_pb2.FileDescriptorSet.FromString(out.read()).file:
            pool.Add(file)
    build = getattr(message_factory, "GetMessageClass", None) or message_factory.MessageFactory(pool).GetPrototype
    return [build(pool.FindMessageTypeByName(f"adm.{name}")) for name in ("Hello", "Request", "Response")]


@contextlib.contextmanager
def scripted_site(path, name, group, program=""):
    """Yields the names of the other requests than `status`, all of which it confirms."""
    hello, request, response = messages()
    received = []

    class Session(socketserver.StreamRequestHandler):
        def read(self):
            return self.rfile.read(int.from_bytes(self.rfile.read(4), "little"))

        def write(self, message):
            self.wfile.write(message.ByteSize().to_bytes(4, "little") + message.SerializeToString())

        def handle(self):
            self.read()
            self.write(hello(version_min=1, version_max=1, site=name, program=program))
            while frame := self.read():
                asked = request.FromString(frame)
                if asked.WhichOneof("command") == "status":
                    body = {"status": {"first": True, "last": True, "site": name, "quorum": {}, "groups": [group]}}
                else:
                    received.append(asked.WhichOneof("command"))
                    body = {"done": {}}
                self.write(response(id=asked.id, **body))

    with socketserver.ThreadingUnixStreamServer(str(path), Session) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield received
        finally:
            server.shutdown()
