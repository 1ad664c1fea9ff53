/* SPDX-License-Identifier: Apache-2.0 */
/* Dates in UTC. */
#ifndef TS_BASE_CALENDAR_H
#define TS_BASE_CALENDAR_H

#include "engine/base/types.h"

#define WALL_TEXT_BYTES 40

void civil_from_days(uint64_t days, unsigned *year, unsigned *month, unsigned *day);
/* RFC 3339 in UTC with milliseconds, rounded up: going back to what was printed is not too early. */
void wall_format_up(struct wall_ns wall, char ret[WALL_TEXT_BYTES]);

#endif
