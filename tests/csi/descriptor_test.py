#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""descriptor_test.py BUILD: our csi.proto agrees with the descriptor that is compiled into kubelet.

A client generated from our file would share its mistakes. kubelet is only read here, never run.
"""
import contextlib
import mmap
import re
import sys
import zlib

from google.protobuf import descriptor_pb2, message

from csi_client import ROOT, descriptor
from machine import outcome
from scenes import expect

sys.path.append(f"{ROOT}/tests/kubernetes")
from bed_images import KUBELET, install, tool  # noqa: E402

# Newer than the CSI 1.9 of kubelet, and our copies of well-known types.
ADDITIONS = re.compile(r"GetSnapshot|GET_SNAPSHOT|Metadata|SNAPSHOT_METADATA|^(BoolValue|Int64Value|Timestamp)\b")


def compressed_descriptor(program, package):
    for header in re.finditer(rb"\x1f\x8b\x08\0\0\0\0\0", program):
        with contextlib.suppress(zlib.error, message.DecodeError):
            data = zlib.decompressobj(31).decompress(program[header.start():header.start() + 65536])
            file = descriptor_pb2.FileDescriptorProto.FromString(data)
            if file.package == package:
                return file
    return None


def facts(file):
    """Everything in a file that affects the wire or a name."""
    def short(type_name):
        return re.sub(r"^\.(csi\.v1|google\.protobuf)\.", "", type_name)

    def of_scope(prefix, messages, enums):
        for enum in enums:
            yield from (f"{prefix}{enum.name}.{value.name} = {value.number}" for value in enum.value)
        for m in messages:
            for f in m.field:
                oneof = m.oneof_decl[f.oneof_index].name if f.HasField("oneof_index") else ""
                yield f"{prefix}{m.name}.{f.name} = {f.number} {f.label} {f.type} {short(f.type_name)} {oneof}"
            yield from of_scope(f"{prefix}{m.name}.", m.nested_type, m.enum_type)
    calls = {f"{s.name}/{m.name} {m.input_type} {m.output_type} {m.client_streaming} {m.server_streaming}"
             for s in file.service for m in s.method}
    return calls | set(of_scope("", file.message_type, file.enum_type))


def run(_):
    install(KUBELET)
    with open(tool("kubelet"), "rb") as f, mmap.mmap(f.fileno(), 0, prot=mmap.PROT_READ) as program:
        reference = compressed_descriptor(program, "csi.v1")
    expect("kubelet contains the descriptor", reference)
    ours, theirs = facts(descriptor()), facts(reference)
    expect("we have all that kubelet has", len(theirs) > 250 and theirs <= ours, theirs - ours)
    invented = [fact for fact in ours - theirs if not ADDITIONS.search(fact)]
    expect("and nothing else", not invented, invented)
    return 1


if __name__ == "__main__":
    sys.exit(outcome(run, sys.argv[1:]))
