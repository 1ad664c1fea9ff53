# SPDX-License-Identifier: Apache-2.0
"""Test data that has the regularities of real volumes, and helpers that damage it in a store.

Random bytes hide faults that depend on content. Filesystems and databases also write blocks that end in their own
CRC32C, all of which have the same CRC32C, as well as repeated blocks and zeroes.
"""
import contextlib
import os
import random

import nbd

BLOCK = 4096
_POLYNOMIAL = 0x105ec76f1  # of CRC32C, least significant bit first
_TERMS = [bit for bit in range(33) if _POLYNOMIAL >> bit & 1]


def _shift_out_byte(crc):
    for _ in range(8):
        crc = (crc ^ _POLYNOMIAL * (crc & 1)) >> 1
    return crc


_TABLE = [_shift_out_byte(byte) for byte in range(256)]


def crc32c(data):
    crc = 0xffffffff
    for byte in data:
        crc = _TABLE[crc & 255 ^ byte] ^ crc >> 8
    return crc ^ 0xffffffff


_SEALED_ZEROES = crc32c(bytes(BLOCK - 4)) << 8 * (BLOCK - 4)
REPEATED = random.Random(0).randbytes(BLOCK)


def self_checksummed(rng=random):
    """A random block that ends in its own CRC32C. Adding a multiple of the polynomial keeps that property."""
    factor, block = rng.getrandbits(8 * (BLOCK - 4)), _SEALED_ZEROES
    for bit in _TERMS:
        block ^= factor << bit
    return block.to_bytes(BLOCK, "little")


def volume_data(size, rng=random, dense=False):
    """Every fourth block is self-checksummed. A few are repeated or zero, unless `dense` is set."""
    def block(number):
        if number % 4 == 0:
            return self_checksummed(rng)
        if number % 64 == 63 and not dense:
            return rng.choice((bytes(BLOCK), REPEATED))
        return rng.randbytes(BLOCK)
    return b"".join(map(block, range(-(-size // BLOCK))))[:size]


@contextlib.contextmanager
def _connect(c, site, volume):
    handle = nbd.NBD()
    handle.connect_uri(c.uri(site, volume))
    try:
        yield handle
    finally:
        handle.shutdown()


def write_blocks(c, site, block, data, volume="pg/db"):
    with _connect(c, site, volume) as handle:
        handle.pwrite(data, block * BLOCK)
    c.await_release(site, volume)


def read_blocks(c, site, block, count=1, volume="pg/db"):
    """The data, or None after an I/O error."""
    with _connect(c, site, volume) as handle:
        try:
            return bytes(handle.pread(count * BLOCK, block * BLOCK))
        except nbd.Error as e:
            if e.errno != "EIO":
                raise
            return None


def offsets_in_store(path, block):
    with open(path, "rb") as store:
        return [number * BLOCK for number, found in enumerate(iter(lambda: store.read(BLOCK), b"")) if found == block]


def replace_in_store(path, block, replacement):
    """Overwrite every copy of a block in a store's file, as a faulty disk would."""
    offsets = offsets_in_store(path, block)
    assert offsets, f"{path} does not contain the block"
    with open(path, "r+b") as store:
        for offset in offsets:
            os.pwrite(store.fileno(), replacement, offset)
        os.fsync(store.fileno())
