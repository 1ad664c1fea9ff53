/* SPDX-License-Identifier: Apache-2.0 */
/*
 * When a policy runs.  These functions never read the clock.
 *
 * A schedule is a fixed sequence of instants, called slots, in seconds since 1970.  Every site
 * computes the same slots, and a ledger records those that have run.
 */
#ifndef TS_PROTECT_SCHEDULE_H
#define TS_PROTECT_SCHEDULE_H

#include "tools/lib/common/util.h"

#define LEDGER_RANGES_MAX 16u

enum schedule_kind { SCHEDULE_EVERY, SCHEDULE_DAILY, SCHEDULE_WEEKLY, SCHEDULE_MONTHLY };

struct schedule {
	enum schedule_kind kind;
	int64_t period_s;      /* the interval, or the longest usual time between two slots */
	int day;	       /* of the week (0: Sunday) or of the month */
	int second;	       /* of the day, in local time */
	char text[NAME_BYTES]; /* the canonical form */
	char zone[NAME_BYTES];
};

struct ledger {
	int64_t last_s; /* the slot that ran most recently; after a clock step, not the greatest */
	size_t count;
	struct ledger_range {
		int64_t first_s, last_s;
	} ranges[LEDGER_RANGES_MAX + 1]; /* of consecutive slots, in ascending order */
};

/* "every 6h", "daily 02:00", "weekly sun@02:00" or "monthly 31@02:00", and an IANA time zone. */
MUST_CHECK int schedule_parse(const char *text, const char *zone, struct schedule *ret,
			      struct ts_error *error);
/* The last slot at or before a time, and the first one after it.  Not thread-safe: they use $TZ. */
int64_t schedule_previous(const struct schedule *s, int64_t time_s);
int64_t schedule_next(const struct schedule *s, int64_t time_s);
/* Make the schedule's time zone that of the process, for the periods of a retention rule. */
void schedule_select_zone(const struct schedule *s);

void ledger_add(struct ledger *l, const struct schedule *s, int64_t slot_s);
/* The slot to run now, or 0. */
int64_t ledger_due(const struct ledger *l, const struct schedule *s, int64_t now_s);
/* The first slot that is still to run; in the past if one is due. */
int64_t ledger_next(const struct ledger *l, const struct schedule *s, int64_t now_s);

#endif
