/* SPDX-License-Identifier: Apache-2.0 */
/*
 * One half of the shared log in memory: its image, and an index of the blocks in it.
 *
 * Every request of the store asks whether it overlaps one of them, and nearly none does.  A hashed word
 * for each chunk answers that, and only a hit searches the entries.  The word has a bit for each block,
 * because a journal's next write lies in the same chunk as its last.  No address has two entries.
 */
#include <stdlib.h>
#include <string.h>

#include "engine/store/log/log_state.h"

static uint32_t filter_word(uint64_t chunk)
{
	constexpr uint64_t golden_ratio = 0x9e3779b97f4a7c15;

	return (uint32_t)(chunk * golden_ratio >> 32) % LOG_FILTER_WORDS;
}

void log_half_reset(struct log_half *h, uint64_t begin)
{
	assert(h->state == HALF_FREE && h->readers == 0);
	h->begin = begin;
	h->blocks = h->entry_count = 0;
	memset(h->filter, 0, sizeof(h->filter));
}

void log_half_index(struct log_half *h, const struct log_frame *f)
{
	const uint32_t block = (uint32_t)(((const uint8_t *)f - h->image) / BLOCK_BYTES);
	uint32_t seen[2] = {};

	assert(block >= h->blocks && h->entry_count + f->entry_count <= LOG_HALF_ENTRIES_MAX);
	for (uint32_t i = 0; i < f->entry_count; i++) {
		const bool is_compact = (f->entries[i] & LOG_ENTRY_COMPACT) != 0;
		const uint8_t *content = log_frame_content(f, is_compact, seen[is_compact]++);
		const uint64_t place = f->entries[i] / BLOCK_BYTES;

		h->entries[h->entry_count++] =
			(struct log_entry){f->entries[i] & ~LOG_ENTRY_COMPACT,
					   (uint32_t)(content - h->image), is_compact};
		h->filter[filter_word(place / CHUNK_BLOCKS)] |= 1U << place % CHUNK_BLOCKS;
	}
	h->blocks = block + log_frame_blocks(f);
}

static bool covers(const struct disk_req *req, const struct log_entry *e)
{
	return e->address >= req->off && e->address - req->off < req->bytes;
}

bool log_half_overlaps(const struct log_half *h, const struct disk_req *req)
{
	bool is_near = false;

	for (uint64_t b = req->off / BLOCK_BYTES; b * BLOCK_BYTES < req->off + req->bytes; b++)
		is_near |= (h->filter[filter_word(b / CHUNK_BLOCKS)] >> b % CHUNK_BLOCKS & 1) != 0;
	for (uint32_t i = 0; is_near && i < h->entry_count; i++)
		if (covers(req, &h->entries[i]))
			return true;
	return false;
}

void log_half_patch(const struct log_half *h, const struct disk_req *read)
{
	for (const struct log_entry *e = h->entries; e < h->entries + h->entry_count; e++) {
		const struct iovec *iov = read->iov;
		uint64_t at = e->address - read->off;

		if (!covers(read, e))
			continue;
		for (; at >= iov->iov_len; iov++)
			at -= iov->iov_len;
		log_block_expand((uint8_t *)iov->iov_base + at, h->image + e->at, e->is_compact);
	}
}

static int by_address(const void *left, const void *right)
{
	const struct log_entry *a = left, *b = right;

	return (a->address > b->address) - (a->address < b->address);
}

void log_half_sort(struct log_half *h)
{
	qsort(h->entries, h->entry_count, sizeof(h->entries[0]), by_address);
}

uint32_t log_half_take_run(const struct log_half *h, uint32_t *next, uint8_t *run)
{
	const uint64_t address = h->entries[*next].address;
	uint32_t bytes = 0;

	for (; *next < h->entry_count && bytes < LOG_RUN_BYTES; ++*next, bytes += BLOCK_BYTES) {
		const struct log_entry *e = &h->entries[*next];

		if (e->address != address + bytes)
			break;
		log_block_expand(run + bytes, h->image + e->at, e->is_compact);
	}
	assert(bytes > 0);
	return bytes;
}
