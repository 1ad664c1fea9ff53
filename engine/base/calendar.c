/* SPDX-License-Identifier: Apache-2.0 */
/* Dates in UTC, computed without the C library, which reads files and takes locks for them. */
#include "engine/base/calendar.h"

#include <stdio.h>

/* Days since 1970-01-01 as a date (Howard Hinnant, "chrono-compatible low-level date algorithms"). */
void civil_from_days(uint64_t days, unsigned *year, unsigned *month, unsigned *day)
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
