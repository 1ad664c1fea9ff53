/* SPDX-License-Identifier: Apache-2.0 */
/* The frames of a store's shared log (store.md).  A frame is a directory block and its data blocks. */
#ifndef TS_PROTO_SHARED_LOG_H
#define TS_PROTO_SHARED_LOG_H

#include "proto/store.h"

constexpr uint64_t LOG_FRAME_MAGIC = 0x31474f4c53535754; /* "TWSSLOG1" */
constexpr uint32_t LOG_HALF_BLOCKS_MAX = 1024;
constexpr uint32_t LOG_HALF_ENTRIES_MAX = 4096;
/* A block with only zeroes between these two parts is kept in the directory. */
constexpr uint32_t LOG_COMPACT_HEAD_BYTES = 192;
constexpr uint32_t LOG_COMPACT_TAIL_BYTES = 64;
constexpr uint32_t LOG_COMPACT_BYTES = LOG_COMPACT_HEAD_BYTES + LOG_COMPACT_TAIL_BYTES;
constexpr uint64_t LOG_ENTRY_COMPACT = 1;

struct log_frame {
	uint64_t magic;
	uint64_t crc;	   /* of all that follows, with the data blocks; seeded with the salt */
	uint64_t address;  /* its own */
	uint64_t position; /* in blocks; frames follow each other without a gap */
	uint64_t durable;  /* every frame below this position was durable before this was written */
	uint32_t entry_count;
	uint32_t compact_count;
	/* The address of each block, with its flag.  Compact blocks fill this from its end. */
	uint64_t entries[(BLOCK_BYTES - 48) / 8];
};
static_assert(sizeof(struct log_frame) == BLOCK_BYTES);

uint32_t log_half_blocks(uint64_t segment_bytes);
uint64_t log_half_address(uint64_t segment_bytes, uint32_t half);

uint32_t log_frame_blocks(const struct log_frame *f);
bool log_frame_has_room(const struct log_frame *f); /* for one more block of either kind */
/* There must be room, also for a data block behind the frame. */
void log_frame_add(struct log_frame *f, uint64_t address, const uint8_t *block);
/* Where the nth compact block, or the nth data block, is kept. */
const uint8_t *log_frame_content(const struct log_frame *f, bool is_compact, uint32_t n);
void log_block_expand(uint8_t *block, const uint8_t *content, bool is_compact);

void log_frame_seal(struct log_frame *f, uint64_t salt);
/* Whether a whole frame of this store lies in the `blocks` that were read from `address`. */
bool log_frame_is_valid(const struct log_frame *f, uint32_t blocks, uint64_t address,
			const struct disk_super *super);

#endif
