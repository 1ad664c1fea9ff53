/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Ranking the copies of a group (rule R21).
 *
 * Claims, registrations, recoveries, forced promotions and advice all compare copies here, so they
 * name the same one at every site.  A later epoch outranks any length of an earlier one, because its
 * primary either had every acknowledged write or was forced.  Within an epoch, the shorter journal is
 * a prefix of the longer one (J1).  Neither the kind of a site nor its distance matters unless two
 * copies have the same writes.
 */
#ifndef TS_QUORUM_COPY_RANK_H
#define TS_QUORUM_COPY_RANK_H

#include <stdint.h>

/* The fields are in the order of their weight.  A caller that compares only data sets the first two. */
struct copy_rank {
	uint64_t epoch;	 /* in which the journal ends; 0: there is no complete copy */
	uint64_t end;	 /* an LSN */
	bool eligible;	 /* an intact synchronous replica */
	uint32_t traits; /* the greater value is preferred */
	uint64_t cfg;	 /* of the newest view that the site has seen */
	uint32_t site;	 /* the lower id is preferred */
};

enum copy_order {
	COPY_BEHIND = -2,
	COPY_SECOND = -1, /* it has the same writes, and loses the tie */
	COPY_SAME = 0,
	COPY_PREFERRED = 1, /* it has the same writes, and wins the tie */
	COPY_AHEAD = 2,
};

static inline int copy_sign(uint64_t a, uint64_t b)
{
	return (a > b) - (a < b);
}

/* The rank of `a` relative to `b`.  The order is total. */
static inline enum copy_order copy_compare(struct copy_rank a, struct copy_rank b)
{
	int data = a.epoch != b.epoch ? copy_sign(a.epoch, b.epoch) : copy_sign(a.end, b.end);
	const int ties[] = {copy_sign(a.eligible, b.eligible), copy_sign(a.traits, b.traits),
			    copy_sign(a.cfg, b.cfg), copy_sign(b.site, a.site)};

	if (data != 0)
		return data > 0 ? COPY_AHEAD : COPY_BEHIND;
	for (unsigned i = 0; i < sizeof(ties) / sizeof(ties[0]); i++)
		if (ties[i] != 0)
			return ties[i] > 0 ? COPY_PREFERRED : COPY_SECOND;
	return COPY_SAME;
}

#endif
