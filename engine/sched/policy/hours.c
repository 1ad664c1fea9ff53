/* SPDX-License-Identifier: Apache-2.0 */
/* engine/sched/policy/hours.c: 22:00 to 06:00 is night, and both ends of it are on different days. */
#include "engine/sched/policy/hours.h"

#include "engine/base/assert.h"

uint64_t hours_limit(const struct hours *h, uint32_t minute)
{
	bool in = minute >= h->from_min && minute < h->to_min;

	assert(minute < DAY_MINUTES);
	if (h->from_min > h->to_min)
		in = minute >= h->from_min || minute < h->to_min;
	return in || h->from_min == h->to_min ? h->bytes_s : 0;
}
