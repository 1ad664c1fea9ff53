/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Block checksums, computed by ISA-L and libxxhash.
 *
 * The XXH3 checksum is the low half of XXH3_64bits, XORed with a constant that gives a block of zeroes
 * the value that it has in CRC32C.  Holes thus count the same in digests, whichever kind surrounds them.
 */
#include "engine/base/checksum.h"

#include <string.h>
#include <xxhash.h>

#include "engine/base/crc.h"
#include "engine/base/types.h"
#include "engine/base/xxh3_avx2.h"

#define XXH3_ZERO_ADJUSTMENT 0xd03fc833u

static uint64_t hash_block(const void *block, uint64_t seed)
{
#ifdef __x86_64__
	if (__builtin_cpu_supports("avx2"))
		return xxh3_avx2(block, BLOCK_BYTES, seed);
#endif
	return XXH3_64bits_withSeed(block, BLOCK_BYTES, seed);
}

uint32_t block_checksum(enum checksum_kind kind, const void *block)
{
	if (kind == CHECKSUM_CRC32C)
		return crc32c(block, BLOCK_BYTES);
	return (uint32_t)hash_block(block, 0) ^ XXH3_ZERO_ADJUSTMENT;
}

bool block_checksum_identify(const void *block, uint32_t checksum, enum checksum_kind *kind)
{
	enum checksum_kind other = *kind == CHECKSUM_XXH3 ? CHECKSUM_CRC32C : CHECKSUM_XXH3;

	if (block_checksum(*kind, block) == checksum)
		return true;
	if (block_checksum(other, block) != checksum)
		return false;
	*kind = other;
	return true;
}

bool block_has_checksum(const void *block, uint32_t checksum)
{
	enum checksum_kind kind = CHECKSUM_XXH3;

	return block_checksum_identify(block, checksum, &kind);
}

bool block_is_zeroes(const uint8_t *block, uint32_t checksum)
{
	return checksum == crc32c_block_of_zeroes() && block[0] == 0 &&
	       memcmp(block, block + 1, BLOCK_BYTES - 1) == 0;
}

uint64_t block_hash(const void *block, uint64_t seed)
{
	return hash_block(block, seed);
}

const char *checksum_name(enum checksum_kind kind)
{
	return kind == CHECKSUM_XXH3 ? "xxh3" : "crc32c";
}
