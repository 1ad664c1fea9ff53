/* SPDX-License-Identifier: Apache-2.0 */
/* Parsers for a rate that applies at some hours of the day, such as "50MiB/s@08:00-18:00". */
#ifndef TS_BASE_RATE_HOURS_H
#define TS_BASE_RATE_HOURS_H

#include "engine/base/quantity.h"

/* "@22:00-06:00", as two different minutes of the day.  -ERR_INVALID. */
MUST_CHECK int hours_parse(const char *text, uint16_t ret_minutes[2]);
/* Without hours, both minutes are 0.  -ERR_INVALID, -ERR_TOO_BIG. */
MUST_CHECK int rate_hours_parse(const char *text, uint64_t *ret_bytes_s, uint16_t ret_minutes[2]);

#endif
