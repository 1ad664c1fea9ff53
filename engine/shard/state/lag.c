/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/state/lag.c
 * Purpose.     Samples of a primary's commit LSN, so that lag can be told in seconds.
 * Invariants.  L1 Samples are in order of LSN and of time.
 *              L2 A write is never told younger than it is: a sample has the time of its first part.
 *              L3 A position that had a time keeps one until lag_forget passes it.
 * Limits.      LAG_SAMPLES; when they are used up, two become one.  Recent samples stay fine, so a distant
 *              replica that is hours behind does not blur the lag of the other peers.
 */
#include "engine/shard/state/lag.h"

#include <string.h>

#include "engine/base/assert.h"
#include "engine/base/saturate.h"

#define RECENT_PART 8u /* of the time that the samples cover */

static void lag_thin(struct lag *l, struct mono_ns now);

void lag_note(struct lag *l, struct lsn commit, struct mono_ns now, struct wall_ns wall)
{
	struct lag_sample *last = l->count > 0 ? &l->samples[l->count - 1] : NULL;

	if (last == NULL)
		l->base = (struct lag_sample){.end = commit, .at = now, .wall = wall};
	if (last != NULL && commit.v <= last->end.v)
		return;
	if (last != NULL && now.v < last->at.v + LAG_EVERY_NS) {
		last->end = commit;
		last->wall = wall;
		return;
	}
	if (l->count == LAG_SAMPLES)
		lag_thin(l, now);
	l->samples[l->count++] = (struct lag_sample){.end = commit, .at = now, .wall = wall};
	assert(l->count < 2 || l->samples[l->count - 2].end.v < commit.v); /* L1 */
}

/* Merge the neighbors that cover the least time for their age.  The slowest peer is at the first. */
static void lag_thin(struct lag *l, struct mono_ns now)
{
	struct lag_sample *s = l->samples;
	uint64_t recent_ns = (now.v - s[1].at.v) / RECENT_PART;
	uint32_t best = 0;
	double least = 0;

	for (uint32_t i = 1; i + 2 < l->count; i++) {
		double error = (double)(s[i + 2].at.v - s[i].at.v) /
			       (double)min_u64(now.v - s[i + 2].at.v, recent_ns);

		if (best == 0 || error < least) {
			best = i;
			least = error;
		}
	}
	s[best + 1].at = s[best].at; /* L2 */
	memmove(s + best, s + best + 1, (--l->count - best) * sizeof(*s));
}

/* The newest sample that is wholly below stays: lag_time asks for it. */
void lag_forget(struct lag *l, struct lsn lsn)
{
	uint32_t n = 0;

	while (n + 1 < l->count && l->samples[n + 1].end.v <= lsn.v)
		n++;
	if (n > 0)
		memmove(l->samples, l->samples + n, (l->count - n) * sizeof(l->samples[0]));
	l->count -= n;
	if (l->count > 0 && l->samples[0].end.v <= lsn.v)
		l->base = l->samples[0];
}

uint64_t lag_age_ns(const struct lag *l, struct lsn durable, struct mono_ns now)
{
	for (uint32_t i = 0; i < l->count; i++)
		if (l->samples[i].end.v > durable.v)
			return now.v - l->samples[i].at.v;
	return 0;
}

struct wall_ns lag_time(const struct lag *l, struct lsn durable)
{
	struct wall_ns t = {l->base.end.v <= durable.v ? l->base.wall.v : 0}; /* L3 */

	for (uint32_t i = 0; i < l->count && l->samples[i].end.v <= durable.v; i++)
		t = l->samples[i].wall;
	return t;
}
