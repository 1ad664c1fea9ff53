/* SPDX-License-Identifier: Apache-2.0 */
/* The course of a recovery drill.  Drills of groups and of applications supply the steps. */
#ifndef TS_COMMON_REHEARSAL_H
#define TS_COMMON_REHEARSAL_H

#include "tools/lib/common/error.h"

/* Each step returns 0, or -1 and an error. */
struct rehearsal {
	/* Select a replica's snapshot, or have one taken; NULL for a backup.  This does not count
	 * toward the RTO, because a real recovery would use what has arrived. */
	int (*choose)(struct rehearsal *r, struct ts_error *error);
	int (*recover)(struct rehearsal *r, struct ts_error *error);
	int (*check)(struct rehearsal *r, struct ts_error *error);
	/* Reads all of the copy.  This does not count toward the RTO either. */
	int (*read)(struct rehearsal *r, struct ts_error *error);
	/* Always runs last, to remove the copy.  `cause` is NULL if the drill has passed. */
	int (*finish)(struct rehearsal *r, const struct ts_error *cause, struct ts_error *error);
	/* From `choose` or `recover`: the time of the recovered state, and the replica's lag if
	 * that state was sent for the drill. */
	int64_t point_s, lag_ms;
	int64_t rpo_ms, rto_ms; /* the results */
};

/* The error is that of the first step that failed. */
MUST_CHECK int rehearsal_run(struct rehearsal *r, struct ts_error *error);

#endif
