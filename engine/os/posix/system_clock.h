/* SPDX-License-Identifier: Apache-2.0 */
/* The system's clocks, for threads and programs that have no clock port. */
#ifndef TS_URING_SYSTEM_CLOCK_H
#define TS_URING_SYSTEM_CLOCK_H

#include <time.h>

#include "engine/base/types.h"

static inline uint64_t system_clock_ns(clockid_t id)
{
	struct timespec now = {0};

	clock_gettime(id, &now);
	return (uint64_t)now.tv_sec * SEC_NS + (uint64_t)now.tv_nsec;
}

static inline struct timespec system_deadline(clockid_t id, uint64_t delay_ns)
{
	uint64_t ns = system_clock_ns(id) + delay_ns;

	return (struct timespec){(time_t)(ns / SEC_NS), (long)(ns % SEC_NS)};
}

#endif
