/* SPDX-License-Identifier: Apache-2.0 */
/* Dates and times as date(1), systemd, PostgreSQL and RFC 3339 write them. */
#ifndef TS_CTL_TIMESTAMP_H
#define TS_CTL_TIMESTAMP_H

#include <stdint.h>
#include <time.h>

struct timestamp {
	uint64_t ns;  /* since 1970, UTC */
	bool assumed; /* the text left the zone or part of the date implicit */
};

/* Returns NULL, or the reason why the text is invalid.  `now` supplies a missing date or year. */
const char *timestamp_parse(const char *text, time_t now, struct timestamp *ret);

#endif
