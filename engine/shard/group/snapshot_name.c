/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Generated snapshot names, and wall-clock times as text.
 *
 * Dates are computed here because the core may not call gmtime.
 */

#include "engine/shard/group/features.h"
#include "engine/store/snapshot.h"
#include <stdio.h>

/* Days since 1970-01-01 as a date (Howard Hinnant, "chrono-compatible low-level date algorithms"). */
static void civil_from_days(uint64_t days, unsigned *year, unsigned *month, unsigned *day)
{
	uint64_t z = days + 719468, era = z / 146097, doe = z - era * 146097;
	uint64_t yoe = (doe - doe / 1460 + doe / 36524 - doe / 146096) / 365;
	uint64_t doy = doe - (365 * yoe + yoe / 4 - yoe / 100), mp = (5 * doy + 2) / 153;

	*day = (unsigned)(doy - (153 * mp + 2) / 5 + 1);
	*month = (unsigned)(mp < 10 ? mp + 3 : mp - 9);
	*year = (unsigned)(yoe + era * 400 + (*month <= 2));
}

void wall_format_up(struct wall_ns wall, char ret[WALL_TEXT_BYTES])
{
	uint64_t ms = wall.v / MS_NS + (wall.v % MS_NS != 0), seconds = ms / 1000;
	uint64_t today = seconds % 86400;
	unsigned year, month, day;

	civil_from_days(seconds / 86400, &year, &month, &day);
	snprintf(ret, WALL_TEXT_BYTES, "%04u-%02u-%02uT%02u:%02u:%02u.%03uZ", year % 10000, month,
		 day, (unsigned)(today / 3600), (unsigned)(today / 60 % 60), (unsigned)(today % 60),
		 (unsigned)(ms % 1000));
}

/* PREFIX-20261127T053900Z or PREFIX-LSN, and -2, -3... while that is taken. */
void request_snapshot_name(struct group *g, const struct snapshot_name_spec *spec,
			   char ret[NAME_BYTES_MAX + 1])
{
	struct replica *replica = replica_find(g->c->store, &g->uuid);
	uint64_t seconds = spec->wall.v / SEC_NS, today = seconds % 86400;
	struct snapshot_info info;
	unsigned year, month, day;
	int n;

	civil_from_days(seconds / 86400, &year, &month, &day);
	if (spec->lsn.v != 0)
		n = snprintf(ret, NAME_BYTES_MAX + 1, "%s-%llu", spec->prefix,
			     (unsigned long long)spec->lsn.v);
	else
		n = snprintf(ret, NAME_BYTES_MAX + 1, "%s-%04u%02u%02uT%02u%02u%02uZ", spec->prefix,
			     year % 10000, month, day, (unsigned)(today / 3600),
			     (unsigned)(today / 60 % 60), (unsigned)(today % 60));
	assert(n > 0 && (uint32_t)n + 8 <= NAME_BYTES_MAX);
	for (uint32_t i = 2; replica_snapshot_by_name(replica, ret, &info) == 0; i++)
		snprintf(ret + n, NAME_BYTES_MAX + 1 - (uint32_t)n, "-%u", i);
}
