/* SPDX-License-Identifier: Apache-2.0 */
/* An array of 256 16-bit values that is small while neighbors are equal; see run_array.c. */
#ifndef TS_STORE_RUN_ARRAY_H
#define TS_STORE_RUN_ARRAY_H

#include <stdint.h>

#include "engine/base/attr.h"

#define RUN_ARRAY_COUNT 256u

/* A zero-filled structure is an array of zeroes. */
struct run_array {
	void *data;
	uint16_t bytes; /* allocated */
	uint16_t steps; /* values that differ from the previous one, which is zero for the first */
};

uint16_t run_array_get(const struct run_array *a, uint32_t index);
void run_array_read(const struct run_array *a, uint16_t ret[RUN_ARRAY_COUNT]);

/* These keep *heap_bytes, the owner's total, up to date.  -ERR_NOMEM leaves the array unchanged. */
MUST_CHECK int run_array_set(struct run_array *a, uint32_t index, uint16_t value,
			     uint64_t *heap_bytes);
MUST_CHECK int run_array_write(struct run_array *a, const uint16_t values[RUN_ARRAY_COUNT],
			       uint64_t *heap_bytes);
void run_array_clear(struct run_array *a, uint64_t *heap_bytes);

#endif
