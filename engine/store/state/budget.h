/* SPDX-License-Identifier: Apache-2.0 */
/* The division of store_opts.memory_bytes; see budget.c. */
#ifndef TS_STORE_BUDGET_H
#define TS_STORE_BUDGET_H

#include <stdint.h>

struct store;

struct store_budget {
	uint64_t index_bytes, map_bytes, write_bytes; /* initial sizes */
	uint64_t map_growth_bytes;
	uint64_t table_bytes;	/* what groups and space tables can take before the caches shrink */
	uint64_t advised_bytes; /* the budget that the last warning named */
	uint64_t released_pages; /* by both caches */
};

/* Set the initial sizes.  s->space must be open. */
void budget_divide(struct store *s, uint64_t disk_bytes);
/* Shrink the caches by what groups and space tables have grown.  Not during a destage batch. */
void budget_enforce(struct store *s);
/* What snapshots and labels can take before the caches would fall below their minimum. */
uint64_t budget_snapshot_bytes(const struct store *s);

#endif
