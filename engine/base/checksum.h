/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The checksum of a 4 KiB data block.
 *
 * A block that ends in its own CRC32C, such as an ext4 extent block, has the same CRC32C in every
 * version.  New blocks therefore use XXH3.  A block keeps the checksum that its first writer computed
 * through every copy, so that digests agree between sites, archives and backups.
 *
 * A store records each block's kind.  Resync frames, archives and backups carry only the value, and
 * their reader identifies the kind while it verifies the block.
 */
#ifndef TS_BASE_CHECKSUM_H
#define TS_BASE_CHECKSUM_H

#include <stdint.h>

enum __attribute__((packed)) checksum_kind { CHECKSUM_CRC32C, CHECKSUM_XXH3 };

/* A block of zeroes has the value crc32c_block_of_zeroes() in both kinds. */
uint32_t block_checksum(enum checksum_kind kind, const void *block);
/*
 * Whether the block has this checksum in either kind; *kind is then set to it.  *kind is tried first,
 * so a caller that keeps it from block to block hashes twice only where the kind changes.
 */
bool block_checksum_identify(const void *block, uint32_t checksum, enum checksum_kind *kind);
/* The same for a single block whose kind does not matter. */
bool block_has_checksum(const void *block, uint32_t checksum);
/* Whether a block with this checksum consists of zeroes. */
bool block_is_zeroes(const uint8_t *block, uint32_t checksum);
/* A 64-bit hash, for comparing the bytes at two sites. */
uint64_t block_hash(const void *block, uint64_t seed);
const char *checksum_name(enum checksum_kind kind);

#endif
