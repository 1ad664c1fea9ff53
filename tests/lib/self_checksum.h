/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Test data that ends in its own CRC32C, like the metadata of ext4 and PostgreSQL.
 *
 * All data of one size and seed has the same CRC32C.  The generators derive the seed from the address,
 * as ext4 does from the inode, and change it every few hundred writes.  Otherwise a torn CRC32C record
 * could match the stale content of a recycled journal segment, which CRC32C is known not to detect.
 */
#ifndef TS_TESTS_SELF_CHECKSUM_H
#define TS_TESTS_SELF_CHECKSUM_H

#include <string.h>

#include "engine/base/crc.h"

static inline void self_checksum(void *data, size_t bytes, uint64_t address, uint32_t period)
{
	uint64_t seed = (address << 20 ^ period) * 0x9e3779b97f4a7c15ull;
	uint32_t crc = crc32c(data, bytes - sizeof(crc)) ^ (uint32_t)(seed >> 32);

	memcpy((uint8_t *)data + bytes - sizeof(crc), &crc, sizeof(crc));
}

#endif
