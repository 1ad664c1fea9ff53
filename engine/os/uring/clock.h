/* SPDX-License-Identifier: Apache-2.0 */
/* engine/os/uring/clock.h: CLOCK_BOOTTIME, CLOCK_REALTIME, CLOCK_MONOTONIC_RAW and a heap of timers. */
#ifndef TS_URING_CLOCK_H
#define TS_URING_CLOCK_H

#include <stdbool.h>
#include <stdint.h>

#include "engine/base/attr.h"

struct clock;
struct uring_clock;

MUST_CHECK int uring_clock_open(struct uring_clock **ret_clock); /* -ERR_NOMEM */
void uring_clock_close(struct uring_clock **clock);
struct clock *uring_clock_port(struct uring_clock *clock);

/*
 * Let many calls of clock_now share one reading, until this is called again.  Call it after receiving
 * anything from the kernel or another thread, so that the time is never earlier than what has arrived.
 */
void uring_clock_hold(struct uring_clock *clock, bool hold);

/* Nanoseconds until the earliest timer; UINT64_MAX: none is armed. */
uint64_t uring_clock_wait_ns(struct uring_clock *clock);

/* Fire every timer whose deadline has come, earliest first. */
void uring_clock_expire(struct uring_clock *clock);

#endif
