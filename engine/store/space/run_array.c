/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Run-length encoded arrays for the per-chunk values of a segment.
 *
 * Snapshots share long ranges of chunks, and light updates split only a few of them, so most
 * arrays consist of a few runs.  Such an array is a sorted list of steps, each the start of a run.
 * It becomes a plain array when the list would be half as large as that, and a list again when few
 * steps remain.
 */
#include "engine/store/space/run_array.h"

#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"

#define PLAIN_BYTES (RUN_ARRAY_COUNT * sizeof(uint16_t))
#define LIST_BYTES_MIN 32u
#define REPACK_STEPS 16u
#define MALLOC_OVERHEAD_BYTES 16u

struct step {
	uint16_t index, value;
};

/* The number of steps in a list that start below `end`. */
static uint32_t steps_below(const struct run_array *a, uint32_t end)
{
	const struct step *list = a->data;
	uint32_t low = 0, high = a->steps;

	while (low < high) {
		uint32_t middle = (low + high) / 2;

		if (list[middle].index < end)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

uint16_t run_array_get(const struct run_array *a, uint32_t index)
{
	uint32_t n;

	if (a->bytes == PLAIN_BYTES)
		return ((const uint16_t *)a->data)[index];
	n = steps_below(a, index + 1);
	return n == 0 ? 0 : ((const struct step *)a->data)[n - 1].value;
}

void run_array_read(const struct run_array *a, uint16_t ret[RUN_ARRAY_COUNT])
{
	const struct step *list = a->data;
	uint16_t value = 0;

	if (a->bytes == PLAIN_BYTES) {
		memcpy(ret, a->data, PLAIN_BYTES);
		return;
	}
	for (uint32_t i = 0, next = 0; i < RUN_ARRAY_COUNT; i++) {
		if (next < a->steps && list[next].index == i)
			value = list[next++].value;
		ret[i] = value;
	}
}

void run_array_clear(struct run_array *a, uint64_t *heap_bytes)
{
	if (a->data != NULL)
		*heap_bytes -= a->bytes + MALLOC_OVERHEAD_BYTES;
	free(a->data);
	*a = (struct run_array){0};
}

int run_array_write(struct run_array *a, const uint16_t values[RUN_ARRAY_COUNT],
		    uint64_t *heap_bytes)
{
	struct step list[RUN_ARRAY_COUNT];
	struct run_array next = {.bytes = LIST_BYTES_MIN};

	for (uint32_t i = 0; i < RUN_ARRAY_COUNT; i++)
		if (values[i] != (i == 0 ? 0 : values[i - 1]))
			list[next.steps++] = (struct step){(uint16_t)i, values[i]};
	while (next.bytes < PLAIN_BYTES && next.bytes < next.steps * sizeof(*list))
		next.bytes *= 2;
	next.data = malloc(next.bytes);
	if (next.data == NULL)
		return -ERR_NOMEM;
	if (next.bytes == PLAIN_BYTES)
		memcpy(next.data, values, PLAIN_BYTES);
	else
		memcpy(next.data, list, next.steps * sizeof(*list));
	run_array_clear(a, heap_bytes);
	*heap_bytes += next.bytes + MALLOC_OVERHEAD_BYTES;
	*a = next;
	return 0;
}

int run_array_set(struct run_array *a, uint32_t index, uint16_t value, uint64_t *heap_bytes)
{
	bool last = index == RUN_ARRAY_COUNT - 1;
	uint16_t old = run_array_get(a, index), before, after;
	uint32_t added = 0, removed, steps;
	struct step fresh[2];

	if (old == value)
		return 0;
	before = index == 0 ? 0 : run_array_get(a, index - 1);
	after = last ? 0 : run_array_get(a, index + 1);
	removed = (uint32_t)(old != before) + (uint32_t)(!last && old != after);
	if (value != before)
		fresh[added++] = (struct step){(uint16_t)index, value};
	if (!last && value != after)
		fresh[added++] = (struct step){(uint16_t)(index + 1), after};
	steps = a->steps + added - removed;

	if (a->bytes == PLAIN_BYTES ? steps <= REPACK_STEPS : steps * sizeof(*fresh) > a->bytes) {
		uint16_t values[RUN_ARRAY_COUNT];

		run_array_read(a, values);
		values[index] = value;
		return run_array_write(a, values, heap_bytes);
	}
	if (a->bytes == PLAIN_BYTES) {
		((uint16_t *)a->data)[index] = value;
	} else {
		uint32_t kept = steps_below(a, index);
		struct step *at = (struct step *)a->data + kept;

		memmove(at + added, at + removed, (a->steps - kept - removed) * sizeof(*at));
		memcpy(at, fresh, added * sizeof(*at));
	}
	a->steps = (uint16_t)steps;
	return 0;
}
