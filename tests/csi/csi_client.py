# SPDX-License-Identifier: Apache-2.0
"""A CSI client on python3-grpcio, which shares no transport or protobuf code with the driver.

Every call is a method that takes the request's fields: client.DeleteVolume(volume_id="pg/db").
"""
import functools
import os
import subprocess
import sys
import tempfile

from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

from grpc_channel import Channel

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
sys.path += [f"{ROOT}/tests/process/lib", f"{ROOT}/tests/vm"]
from cluster import Failed, wait_for  # noqa: E402
from scenes import expect  # noqa: E402

MIB = 1 << 20
NAMESPACE = "csi.storage.k8s.io/pvc/namespace"
ADDONS = ("identity", "replication", "volumegroup", "fence", "reclaimspace", "encryptionkeyrotation")
RETRYABLE = ("ABORTED", "UNAVAILABLE", "DEADLINE_EXCEEDED")


def capability(kind="ext4", mode="SINGLE_NODE_WRITER", flags=()):
    access = {"block": {}} if kind == "block" else {"mount": {"fs_type": kind, "mount_flags": flags}}
    return {**access, "access_mode": {"mode": mode}}


def volume_request(name, size=16 * MIB, kind="ext4", source=None, **more):
    """The fields of a CreateVolume request. `source` is a volume or snapshot id."""
    if source:
        origin = "snapshot" if "@" in source else "volume"
        more["volume_content_source"] = {origin: {f"{origin}_id": source}}
    return {"name": name, "capacity_range": {"required_bytes": size}, "volume_capabilities": [capability(kind)], **more}


@functools.cache
def descriptor(name="csi"):
    with tempfile.NamedTemporaryFile() as out:
        subprocess.run(["protoc-c", f"-I{ROOT}/tools/cmd/csi", f"-o{out.name}", f"{name}.proto"], check=True)
        return descriptor_pb2.FileDescriptorSet.FromString(out.read()).file[0]


@functools.cache
def methods(*names):
    """The path, request class, response class and streaming flag of each method of some .proto files."""
    pool = descriptor_pool.DescriptorPool()
    for name in dict.fromkeys(("csi", *names)):
        pool.Add(descriptor(name))
    build = getattr(message_factory, "GetMessageClass", None) or message_factory.MessageFactory(pool).GetPrototype

    def message(type_name):
        return build(pool.FindMessageTypeByName(type_name[1:]))
    return {m.name: (f"/{file.package}.{s.name}/{m.name}", message(m.input_type), message(m.output_type),
                     m.server_streaming) for file in map(descriptor, names) for s in file.service for m in s.method}


class Refused(Failed):
    def __init__(self, method, answer):
        self.code = answer.code
        super().__init__(f"{method}: {self.code}: {answer.details}")


class Client:
    def __init__(self, target, *protos):
        self.target, self.methods, self.channel = target, methods(*protos or ["csi"]), None
        self.reconnect()

    def reconnect(self):
        if self.channel:
            self.channel.close()
        self.channel = Channel(self.target)

    def wait_ready(self):
        wait_for("the driver answers", 120, lambda: self.reconnect() or self.code("Probe") == "OK")

    def begin(self, method, **fields):
        """Start a call. The result is a function that waits for the response, or for a stream's list of them."""
        path, request, response, streams = self.methods[method]
        pending = self.channel.begin(path, request(**fields).SerializeToString(), streams)

        def finish():
            answer = pending()
            if answer.code != "OK":
                raise Refused(method, answer)
            responses = [response.FromString(message) for message in answer.messages]
            return responses if streams else responses[0]
        return finish

    def call(self, method, **fields):
        return self.begin(method, **fields)()

    def __getattr__(self, method):
        return functools.partial(self.call, method)

    def code(self, method, **fields):
        try:
            self.call(method, **fields)
            return "OK"
        except Refused as e:
            return e.code

    def refuses(self, code, method, cause="", **fields):
        try:
            self.call(method, **fields)
        except Refused as e:
            return expect(f"{method} fails with {code} {cause}", e.code == code and cause in str(e), (e, fields))
        raise Failed(f"{method} succeeds instead of failing with {code}: {fields}")

    def retry(self, method, **fields):
        """Repeat a call while its error is not final, as the sidecars do."""
        def attempt():
            try:
                return [self.call(method, **fields)]
            except Refused as e:
                expect("the error allows a retry", e.code in RETRYABLE, e)
                return None
        return wait_for(f"{method} succeeds", 120, attempt)[0]

    def race(self, method, **fields):
        """Make a call several times at once, then again. Each must give the same response or be ABORTED."""
        responses = []
        for finish in [self.begin(method, **fields) for _ in range(4)]:
            try:
                responses.append(finish())
            except Refused as e:
                expect("a concurrent call is aborted", e.code == "ABORTED", e)
        expect(f"one concurrent {method} succeeds", responses)
        again = self.call(method, **fields)
        measures = method in ("GetCapacity", "NodeGetVolumeStats", "NodeReclaimSpace", "GetVolumeReplicationInfo",
                              "ResyncVolume")  # these results change in the background
        expect(f"{method} is idempotent", measures or all(r == again for r in responses), (responses, again))
        return again

    def create(self, name, *args, **options):
        return self.CreateVolume(**volume_request(name, *args, **options)).volume.volume_id

    def snapshot(self, name, volume):
        return self.CreateSnapshot(name=name, source_volume_id=volume).snapshot.snapshot_id

    def publish(self, volume, node, kind="ext4", **more):
        return dict(self.ControllerPublishVolume(volume_id=volume, node_id=node, volume_capability=capability(kind),
                                                 **more).publish_context)

    def volumes(self):
        return [e.volume.volume_id for e in self.ListVolumes().entries]
