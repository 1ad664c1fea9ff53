/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Placeholders for unreadable blocks (proto/store.md).
 *
 * A placeholder travels with the checksum of the lost data and never matches it.  Every reader of every
 * version therefore fails on it, digests stay equal, and a later repair knows what to ask for.  User data
 * cannot be mistaken for a placeholder, because it does match its checksum.
 */
#include "engine/base/placeholder.h"

#include <string.h>

#include "engine/base/types.h"

static const char magic[] = "TWS UNREADABLE1";

enum { CHECKSUM_OFFSET = sizeof(magic), KIND_OFFSET = CHECKSUM_OFFSET + 4, COUNTER_OFFSET };

void placeholder_fill(void *block, uint32_t checksum, enum checksum_kind kind)
{
	uint8_t *bytes = memset(block, 0, BLOCK_BYTES);

	memcpy(bytes, magic, sizeof(magic));
	memcpy(bytes + CHECKSUM_OFFSET, &checksum, sizeof(checksum));
	bytes[KIND_OFFSET] = kind == CHECKSUM_XXH3;
	while (block_has_checksum(block, checksum))
		bytes[COUNTER_OFFSET]++;
}

bool block_is_placeholder(const void *block, uint32_t checksum, enum checksum_kind *ret_kind)
{
	uint8_t expected[BLOCK_BYTES];
	enum checksum_kind kind;

	if (memcmp(block, magic, sizeof(magic)) != 0)
		return false;
	kind = ((const uint8_t *)block)[KIND_OFFSET] != 0 ? CHECKSUM_XXH3 : CHECKSUM_CRC32C;
	placeholder_fill(expected, checksum, kind);
	if (memcmp(block, expected, BLOCK_BYTES) != 0)
		return false;
	if (ret_kind != NULL)
		*ret_kind = kind;
	return true;
}
