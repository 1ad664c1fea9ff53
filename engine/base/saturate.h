/* SPDX-License-Identifier: Apache-2.0 */
/* Unsigned arithmetic that stops at the bounds instead of wrapping around. */
#ifndef TS_BASE_SATURATE_H
#define TS_BASE_SATURATE_H

#include <stdint.h>

static inline uint64_t sub_or_zero(uint64_t a, uint64_t b)
{
	return a > b ? a - b : 0;
}

static inline uint64_t add_or_max(uint64_t a, uint64_t b)
{
	return b < UINT64_MAX - a ? a + b : UINT64_MAX;
}

static inline uint64_t min_u64(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

static inline uint64_t max_u64(uint64_t a, uint64_t b)
{
	return a > b ? a : b;
}

#endif
