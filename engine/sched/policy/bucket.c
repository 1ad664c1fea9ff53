/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/sched/policy/bucket.c
 * Purpose.     A limit of bytes per second.
 * Invariants.  BK1 Over any time t at one rate at most rate * (t + the credit) and one piece are taken.
 *              BK2 Whoever waits as long as it is told may take something then: no rate is so low that
 *                  nothing goes for ever.
 */
#include "engine/sched/policy/bucket.h"

#include "engine/base/assert.h"
#include "engine/base/saturate.h"

#define OWED_NS_MAX (60 * SEC_NS) /* BK2 */

static uint64_t owed(const struct bucket *b, struct mono_ns now)
{
	return b->free_ns > now.v ? b->free_ns - now.v : 0;
}

static uint64_t time_of(uint64_t bytes, uint64_t bytes_s)
{
	double ns = (double)bytes * (double)SEC_NS / (double)bytes_s;

	return ns < (double)OWED_NS_MAX ? (uint64_t)ns : OWED_NS_MAX;
}

void bucket_credit(struct bucket *b, uint64_t ns)
{
	b->credit_ns = ns;
}

void bucket_limit(struct bucket *b, struct mono_ns now, uint64_t bytes_s)
{
	uint64_t ns = owed(b, now);

	if (bytes_s == b->bytes_s)
		return;
	if (ns > 0 && bytes_s != 0)
		ns = time_of((uint64_t)((double)ns * (double)b->bytes_s / (double)SEC_NS), bytes_s);
	b->free_ns = bytes_s != 0 ? now.v + ns : 0;
	b->bytes_s = bytes_s;
}

uint64_t bucket_wait_ns(const struct bucket *b, struct mono_ns now)
{
	return b->bytes_s != 0 ? owed(b, now) : 0;
}

void bucket_take(struct bucket *b, struct mono_ns now, uint64_t bytes)
{
	uint64_t credit = b->credit_ns != 0 ? b->credit_ns : BUCKET_CREDIT_NS;

	b->taken += bytes;
	if (b->bytes_s == 0)
		return;
	if (b->free_ns + credit < now.v)
		b->free_ns = now.v - credit; /* BK1 */
	b->free_ns += time_of(bytes, b->bytes_s);
	if (owed(b, now) > OWED_NS_MAX)
		b->free_ns = now.v + OWED_NS_MAX;
	assert(bucket_wait_ns(b, now) <= OWED_NS_MAX); /* BK2 */
}

void bucket_correct(struct bucket *b, uint64_t bytes, uint64_t actual_bytes)
{
	assert(actual_bytes <= bytes);
	b->taken = sub_or_zero(b->taken, bytes - actual_bytes);
	if (b->bytes_s != 0)
		b->free_ns = sub_or_zero(b->free_ns + time_of(actual_bytes, b->bytes_s),
					 time_of(bytes, b->bytes_s));
}

uint64_t bucket_taken(const struct bucket *b)
{
	return b->taken;
}
