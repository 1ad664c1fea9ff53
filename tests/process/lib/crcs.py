# SPDX-License-Identifier: Apache-2.0
"""The checksums of engine/base/crc.h, for tests that forge stores and archives."""


def table(poly):
    t = []
    for i in range(256):
        for _ in range(8):
            i = i >> 1 ^ (poly if i & 1 else 0)
        t.append(i)
    return t


CRC32C, CRC64 = table(0x82f63b78), table(0xc96c5795d7870f42)


def crc(t, mask, seed, data):
    c = seed ^ mask
    for b in data:
        c = t[(c ^ b) & 255] ^ c >> 8
    return c ^ mask


def crc32c(data):
    return crc(CRC32C, 0xffffffff, 0, data)


def crc64(seed, data):
    return crc(CRC64, (1 << 64) - 1, seed, data)
