/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The frames of a store's shared log.
 *
 * A frame carries blocks and their addresses, and knows nothing of what they mean.  The header of a
 * small journal record is nearly all zeroes, so it takes a sixteenth of a block here.
 *
 * Recovery searches the log for frames, and so also looks at old data of clients.  The secret salt
 * keeps them from writing anything that passes for a frame.
 */
#include "proto/shared_log.h"

#include <string.h>

#include "engine/base/assert.h"
#include "engine/base/crc.h"
#include "engine/base/saturate.h"

constexpr uint32_t TAIL_AT = BLOCK_BYTES - LOG_COMPACT_TAIL_BYTES;
constexpr uint32_t ZERO_BYTES = BLOCK_BYTES - LOG_COMPACT_BYTES;

uint32_t log_half_blocks(uint64_t segment_bytes)
{
	return (uint32_t)min_u64((segment_bytes - SUPER_REGION_BYTES) / 2 / BLOCK_BYTES,
				 LOG_HALF_BLOCKS_MAX);
}

uint64_t log_half_address(uint64_t segment_bytes, uint32_t half)
{
	return SUPER_REGION_BYTES + (uint64_t)half * log_half_blocks(segment_bytes) * BLOCK_BYTES;
}

uint32_t log_frame_blocks(const struct log_frame *f)
{
	return 1 + f->entry_count - f->compact_count;
}

static bool fits(const struct log_frame *f, uint64_t entries, uint64_t compact)
{
	return entries * sizeof(f->entries[0]) + compact * LOG_COMPACT_BYTES <= sizeof(f->entries);
}

bool log_frame_has_room(const struct log_frame *f)
{
	return fits(f, f->entry_count + 1, f->compact_count + 1);
}

static size_t content_offset(bool is_compact, size_t n)
{
	return is_compact ? BLOCK_BYTES - (n + 1) * LOG_COMPACT_BYTES : (n + 1) * BLOCK_BYTES;
}

void log_frame_add(struct log_frame *f, uint64_t address, const uint8_t *block)
{
	static const uint8_t zeroes[ZERO_BYTES];
	const bool is_compact = memcmp(block + LOG_COMPACT_HEAD_BYTES, zeroes, ZERO_BYTES) == 0;
	uint8_t *to =
		(uint8_t *)f +
		content_offset(is_compact, is_compact ? f->compact_count : log_frame_blocks(f) - 1);

	assert(log_frame_has_room(f) && address % BLOCK_BYTES == 0);
	f->entries[f->entry_count++] = address | (is_compact ? LOG_ENTRY_COMPACT : 0);
	f->compact_count += is_compact;
	memcpy(to, block, is_compact ? LOG_COMPACT_HEAD_BYTES : BLOCK_BYTES);
	if (is_compact)
		memcpy(to + LOG_COMPACT_HEAD_BYTES, block + TAIL_AT, LOG_COMPACT_TAIL_BYTES);
}

const uint8_t *log_frame_content(const struct log_frame *f, bool is_compact, uint32_t n)
{
	return (const uint8_t *)f + content_offset(is_compact, n);
}

void log_block_expand(uint8_t *block, const uint8_t *content, bool is_compact)
{
	memcpy(block, content, is_compact ? LOG_COMPACT_HEAD_BYTES : BLOCK_BYTES);
	if (!is_compact)
		return;
	memset(block + LOG_COMPACT_HEAD_BYTES, 0, ZERO_BYTES);
	memcpy(block + TAIL_AT, content + LOG_COMPACT_HEAD_BYTES, LOG_COMPACT_TAIL_BYTES);
}

static uint64_t crc_of(const struct log_frame *f, uint64_t salt)
{
	constexpr size_t skipped = offsetof(struct log_frame, address);

	return crc64(salt, (const uint8_t *)f + skipped,
		     (size_t)log_frame_blocks(f) * BLOCK_BYTES - skipped);
}

void log_frame_seal(struct log_frame *f, uint64_t salt)
{
	f->magic = LOG_FRAME_MAGIC;
	f->crc = crc_of(f, salt);
}

bool log_frame_is_valid(const struct log_frame *f, uint32_t blocks, uint64_t address,
			const struct disk_super *super)
{
	uint32_t compact = 0;

	if (f->magic != LOG_FRAME_MAGIC || f->address != address || f->durable > f->position ||
	    f->compact_count > f->entry_count || !fits(f, f->entry_count, f->compact_count) ||
	    log_frame_blocks(f) > blocks || f->crc != crc_of(f, super->log_salt))
		return false;
	for (uint32_t i = 0; i < f->entry_count; i++) {
		const uint64_t target = f->entries[i] & ~LOG_ENTRY_COMPACT;

		if (target % BLOCK_BYTES != 0 || target < super->segment_bytes ||
		    target >= super_disk_bytes(super))
			return false;
		compact += target != f->entries[i];
	}
	return compact == f->compact_count;
}
