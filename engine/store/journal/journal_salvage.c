/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Limiting what one bad block costs during the recovery of a journal.
 *
 * Recovery reads megabytes at a time, mostly of unused space.  If such a read fails, we repeat it block
 * by block, and recovery treats what stays unreadable as corrupt.  An outage of the device must not
 * shorten the journal, so a block counts as unreadable only if it fails both before and after a
 * successful read of the disk's first block.
 *
 * Only a segment's header leads to the later segments.  Each record therefore repeats the successor, and
 * the first record can stand in for the header.  For a segment of an earlier version we can still
 * correct damage to the padding and one wrong bit, which the header's CRC64 identifies.
 */
#include "engine/store/journal/journal_salvage.h"

#include <inttypes.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/port/env.h"

#define HEADER_LINK_OFFSET 56u
#define HEADER_FIELD_BYTES 108u

void salvage_prepare(struct journal_salvage *s, uint64_t off, uint8_t *data, uint64_t bytes)
{
	s->data = data;
	s->off = off;
	s->end = off + bytes;
	s->last_read = SALVAGE_NONE;
}

bool salvage_is_unreadable(const struct journal_salvage *s, uint64_t off, uint64_t bytes)
{
	for (uint32_t i = 0; i < s->unreadable_count; i++)
		if (s->unreadable[i] >= off && s->unreadable[i] < off + bytes)
			return true;
	return false;
}

int salvage_read(struct journal_salvage *s, const struct journal *j, struct op *op, uint32_t bit)
{
	for (; s->off < s->end; salvage_prepare(s, s->off + BLOCK_BYTES, s->data + BLOCK_BYTES,
						s->end - s->off - BLOCK_BYTES)) {
		if (s->last_read == SALVAGE_PROBE && s->req.done.rc < 0)
			return -ERR_IO;
		if ((s->last_read == SALVAGE_FIRST || s->last_read == SALVAGE_SECOND) &&
		    s->req.done.rc == 0)
			continue;
		memset(s->data, 0, BLOCK_BYTES);
		if (salvage_is_unreadable(s, s->off, BLOCK_BYTES))
			continue;
		if (s->last_read != SALVAGE_SECOND) {
			s->last_read++;
			completion_arm(&s->req.done, op, bit);
			disk_io(j->o.disk, &s->req, DISK_READ, 0,
				s->last_read == SALVAGE_PROBE ? 0 : s->off, s->data, BLOCK_BYTES);
			return 1;
		}
		if (s->unreadable_count == SALVAGE_BLOCKS_MAX)
			return -ERR_IO;
		if (s->unreadable_count == 0)
			log_warn(j->o.env->log, "store",
				 "cannot read the journal block at byte %" PRIu64
				 " of %s; treating it as corrupt",
				 s->off, j->o.disk->name);
		s->unreadable[s->unreadable_count++] = s->off;
	}
	return 0;
}

static bool header_from_record(const struct journal *j, const uint8_t *record,
			       struct segment_header *ret)
{
	struct record_local local;
	struct record_view view;

	if (record_decode(record, RECORD_LOGICAL_BYTES_MAX, &view) < 0 ||
	    record_decode_local(record, &local) < 0 || local.segment_block != 1 ||
	    local.next_link == 0 || (local.segment_salt ^ j->next_link) > JOURNAL_SALT_BITS ||
	    local.durable.v > view.begin.v)
		return false;
	*ret = (struct segment_header){.store = j->o.store,
				       .group = view.group,
				       .seq = local.segment_seq,
				       .link = j->next_link,
				       .salt = local.segment_salt,
				       .first = view.begin,
				       .chain_before = view.prev_chain,
				       .durable = local.durable,
				       .next = local.next_segment,
				       .next_link = local.next_link};
	return true;
}

static bool header_corrected(const struct journal *j, const uint8_t *damaged,
			     struct segment_header *ret)
{
	uint8_t block[BLOCK_BYTES] = {0};
	uint64_t link;

	memcpy(&link, damaged + HEADER_LINK_OFFSET, sizeof(link));
	if (__builtin_popcountll(link ^ j->next_link) > 1)
		return false; /* the usual case: the segment was never opened */
	memcpy(block, damaged, HEADER_FIELD_BYTES);
	for (uint32_t bit = 0; bit < 8 * HEADER_FIELD_BYTES; bit++) {
		block[bit / 8] ^= (uint8_t)(1u << bit % 8);
		if (segment_header_decode(block, ret) == 0)
			return true;
		block[bit / 8] = damaged[bit / 8];
	}
	return segment_header_decode(block, ret) == 0;
}

bool salvage_header(const struct journal *j, const uint8_t *blocks, struct segment_header *ret)
{
	return header_from_record(j, blocks + BLOCK_BYTES, ret) || header_corrected(j, blocks, ret);
}
