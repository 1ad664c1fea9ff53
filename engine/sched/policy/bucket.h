/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/sched/policy/bucket.h: a limit of bytes, or of anything that is counted, per second, kept by asking before and telling
 * afterwards.
 *
 * What was taken puts the next moment off by its time at the rate; what was not used is kept for
 * BUCKET_CREDIT_NS at most, or as long as bucket_credit says.  All zero: no limit.
 */
#ifndef TS_POLICY_BUCKET_H
#define TS_POLICY_BUCKET_H

#include <stdbool.h>
#include <stdint.h>

#include "engine/base/types.h"

#define BUCKET_CREDIT_NS (20 * MS_NS)

struct bucket {
	/* fields are private */
	uint64_t bytes_s;   /* 0: no limit */
	uint64_t free_ns;   /* from then on more may be taken */
	uint64_t taken;	    /* bytes, ever */
	uint64_t credit_ns; /* 0: BUCKET_CREDIT_NS */
};

/* What is not used is kept for so long from now on. */
void bucket_credit(struct bucket *b, uint64_t ns);

/* Bytes per second from now on, 0: no limit.  What is owed is owed at the new rate. */
void bucket_limit(struct bucket *b, struct mono_ns now, uint64_t bytes_s);
/* 0: take as much as one piece is; else: ask again in so long. */
uint64_t bucket_wait_ns(const struct bucket *b, struct mono_ns now);
void bucket_take(struct bucket *b, struct mono_ns now, uint64_t bytes);
/* What was taken as `bytes` has turned out to be only `actual_bytes`. */
void bucket_correct(struct bucket *b, uint64_t bytes, uint64_t actual_bytes);
uint64_t bucket_taken(const struct bucket *b);
static inline bool bucket_limits(const struct bucket *b)
{
	return b->bytes_s != 0;
}

#endif
