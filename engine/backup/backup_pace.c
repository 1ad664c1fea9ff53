/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Pacing a backup by the clients' latency.
 *
 * Most of a backup's load arises outside the daemon, in compression, encryption and the upload, so
 * the duration of our own reads says little about it.  We watch the clients instead.  Each cycle
 * begins with two intervals of rest: in the first the uploads drain, and the second measures the
 * undisturbed 99th percentile.  After each further interval, the rate halves if reads or writes were
 * more than a third slower than that, and otherwise grows by a quarter.  It starts at the floor and
 * never falls below it, so a backup always ends.
 *
 * With a deadline, the floor rises to the rate that reads the rest in three quarters of the time,
 * which leaves a margin for the upload and the prune.  The size of an incremental backup is unknown
 * in advance: at first we extrapolate it, and after half of the time we assume the worst.
 */
#include "engine/backup/backup_pace.h"

#include <stdbool.h>

#include "engine/base/types.h"

#define DRAIN_NS (100 * MS_NS)
#define INTERVAL_NS (500 * MS_NS)
#define REST_FACTOR 3u /* time in a socket's queue is invisible, so leave the thread mostly free */

enum { INTERVAL_DRAIN = 1, INTERVAL_BASELINE, INTERVAL_LAST = 40 };

#define RATE_BYTES_S_MAX (UINT64_C(1) << 40)

void backup_pace_begin(struct backup_pace *p, uint64_t now_ns, uint32_t within_s)
{
	uint64_t span_ns = within_s * SEC_NS / 4 * 3;

	p->halfway_ns = within_s != 0 ? now_ns + span_ns / 2 : 0;
	p->deadline_ns = within_s != 0 ? now_ns + span_ns : 0;
}

void backup_pace_plan(struct backup_pace *p, uint64_t now_ns,
		      const struct backup_progress *progress)
{
	const struct backup_progress *x = progress;
	uint64_t ahead = x->total > x->done ? x->total - x->done : 0;
	uint64_t unread =
		x->allocated_bytes > x->read_bytes ? x->allocated_bytes - x->read_bytes : 0;
	double left_bytes = (double)(unread < ahead ? unread : ahead), rate;

	if (p->deadline_ns == 0)
		return;
	if (now_ns < p->halfway_ns && x->done != 0) {
		double likely_bytes = (double)x->read_bytes / (double)x->done * (double)ahead;

		left_bytes = likely_bytes < left_bytes ? likely_bytes : left_bytes;
	}
	rate = now_ns < p->deadline_ns ? left_bytes * SEC_NS / (double)(p->deadline_ns - now_ns)
				       : RATE_BYTES_S_MAX;
	p->needed_bytes_s = rate < RATE_BYTES_S_MAX ? (uint64_t)rate : RATE_BYTES_S_MAX;
}

static uint64_t floor_rate(const struct backup_pace *p)
{
	return p->needed_bytes_s > BACKUP_PACE_FLOOR_BYTES_S ? p->needed_bytes_s
							     : BACKUP_PACE_FLOOR_BYTES_S;
}

static uint64_t next_rate(const struct backup_pace *p, uint64_t now_ns, const uint64_t *p99_ns)
{
	uint64_t achieved = p->bytes * 1000 / ((now_ns - p->begun_ns) / MS_NS + 1);
	bool slow = false;

	for (uint32_t i = 0; i < BACKUP_PACE_KINDS; i++)
		slow |= p->baseline_ns[i] != 0 && 3 * p99_ns[i] > 4 * p->baseline_ns[i];
	if (slow)
		return (achieved < p->bytes_s ? achieved : p->bytes_s) / 2;
	return achieved < p->bytes_s / 2 ? p->bytes_s : p->bytes_s + p->bytes_s / 4;
}

void backup_pace_advance(struct backup_pace *p, uint64_t now_ns,
			 const uint64_t p99_ns[BACKUP_PACE_KINDS])
{
	for (uint32_t i = 0; p->interval == INTERVAL_BASELINE && i < BACKUP_PACE_KINDS; i++)
		p->baseline_ns[i] = p99_ns[i];
	if (p->interval > INTERVAL_BASELINE)
		p->bytes_s = next_rate(p, now_ns, p99_ns);
	if (p->bytes_s < BACKUP_PACE_FLOOR_BYTES_S)
		p->bytes_s = BACKUP_PACE_FLOOR_BYTES_S;
	p->interval = p->interval % INTERVAL_LAST + 1;
	p->begun_ns = now_ns;
	p->due_ns = now_ns + (p->interval == INTERVAL_DRAIN ? DRAIN_NS : INTERVAL_NS);
	p->bytes = 0;
}

uint64_t backup_pace_rest_ns(struct backup_pace *p, uint64_t now_ns, uint64_t bytes,
			     uint64_t took_ns)
{
	uint64_t turn_ns = bytes * SEC_NS / p->bytes_s;
	uint64_t floor_ns = bytes * SEC_NS / floor_rate(p);

	if (p->interval <= INTERVAL_BASELINE)
		return p->due_ns - now_ns;
	p->bytes += bytes;
	if (turn_ns < (1 + REST_FACTOR) * took_ns)
		turn_ns = (1 + REST_FACTOR) * took_ns;
	if (turn_ns > floor_ns)
		turn_ns = floor_ns;
	return turn_ns > took_ns ? turn_ns - took_ns : 0;
}
