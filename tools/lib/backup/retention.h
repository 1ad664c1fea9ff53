/* SPDX-License-Identifier: Apache-2.0 */
/* Which restore points a retention rule keeps.  Snapshots and backups share these functions. */
#ifndef TS_BACKUP_RETENTION_H
#define TS_BACKUP_RETENTION_H

#include <jansson.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/protect.h"

#define RETAIN_DELETED_S_DEFAULT PROTECT_KEEP_DELETED_S_DEFAULT

enum retention_period {
	RETAIN_HOURLY,
	RETAIN_DAILY,
	RETAIN_WEEKLY,
	RETAIN_MONTHLY,
	RETAIN_YEARLY,
	RETAIN_PERIODS
};

/* "hourly", "daily" and so on. */
extern const char *const retention_period_names[RETAIN_PERIODS];

/* A point stays if any part of the rule keeps it. */
struct retention_rule {
	uint32_t last;			  /* the newest points; at least one is kept */
	int64_t within_s;		  /* those at most this much older than the newest */
	uint32_t periods[RETAIN_PERIODS]; /* the newest point of each of so many periods */
	int64_t deleted_s; /* the last point with a deleted volume, for so long after the deletion */
};

struct retention_item {
	int64_t time_s;
	bool broken;	      /* it cannot be restored, so it does not count */
	bool keep;	      /* the result */
	bool lacks_blocks;    /* it counts, but the newest point that lacks none is always kept */
	bool last_copy;	      /* it has a volume that no later point has */
	int64_t deleted_at_s; /* the result of the previous selection, or 0; then that of this one */
	int64_t until_s;      /* the result, if the point stays only as a last copy; otherwise 0 */
};

/* `items` is in the order of the group's history, oldest first.  Periods are those of the time
 * zone that tzset() has last selected. */
void retention_select(const struct retention_rule *rule, struct retention_item *items, size_t count,
		      int64_t now_s);
/* For finding last copies: pass the points' volumes, as the keys of an object, from the newest point
 * to the oldest.  `seen` starts as an empty object.  Only a `whole` point replaces earlier ones. */
bool retention_is_last_copy(json_t *seen, json_t *volumes, bool whole);
bool retention_has_periods(const uint32_t periods[RETAIN_PERIODS]);
/* Whether `a` keeps every point that `b` keeps. */
bool retention_covers(const struct retention_rule *a, const struct retention_rule *b);

#endif
