/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The charges of a journal or a connection.
 *
 * A stream remembers each request until its position is acknowledged.  Its memory is fixed: when it is
 * full, the two smallest neighbors become one entry, which only makes the measurements coarser.
 */
#include "engine/sched/stream.h"

#include <string.h>

static void remove_entries(struct sched_stream *s, uint32_t first, uint32_t count)
{
	assert(first + count <= s->count);
	s->count -= count;
	memmove(s->entries + first, s->entries + first + count,
		(s->count - first) * sizeof(s->entries[0]));
}

static uint64_t pair_bytes(const struct sched_stream *s, uint32_t first)
{
	return (uint64_t)s->entries[first].charge.bytes + s->entries[first + 1].charge.bytes;
}

static void merge_smallest(struct sched_stream *s)
{
	uint32_t best = 0;

	for (uint32_t i = 1; i + 1 < s->count; i++)
		if (pair_bytes(s, i) <= pair_bytes(s, best))
			best = i;
	sched_merge(s->budget, &s->entries[best].charge, &s->entries[best + 1].charge);
	remove_entries(s, best, 1);
}

void sched_stream_charge(struct sched_stream *s, enum sched_class class, uint32_t bytes,
			 uint64_t end, struct mono_ns now)
{
	assert(end > s->end);
	if (s->count == SCHED_STREAM_CHARGES)
		merge_smallest(s);
	s->entries[s->count++] =
		(struct sched_stream_entry){end, sched_charge(s->budget, class, bytes, now)};
	s->end = end;
}

struct mono_ns sched_stream_acknowledge(struct sched_stream *s, uint64_t position,
					struct mono_ns now)
{
	struct mono_ns sent = {0};
	uint32_t done = 0;

	for (; done < s->count && s->entries[done].end <= position; done++) {
		sent = s->entries[done].charge.sent;
		sched_complete(s->budget, &s->entries[done].charge, now);
	}
	if (done > 0)
		remove_entries(s, 0, done);
	return sent;
}

void sched_stream_reset(struct sched_stream *s)
{
	for (uint32_t i = 0; i < s->count; i++)
		sched_cancel(s->budget, &s->entries[i].charge);
	s->count = 0;
	s->end = 0;
}
