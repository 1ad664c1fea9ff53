/* SPDX-License-Identifier: Apache-2.0 */
/* Memory and other resources that are released together, so that their users need no cleanup code. */
#ifndef TS_COMMON_REGION_H
#define TS_COMMON_REGION_H

#include <stdarg.h>
#include <stddef.h>

#include "engine/base/attr.h"

#define NOT_NULL __attribute__((returns_nonnull))

/* Start with zeroes.  One thread uses it at a time. */
struct region {
	struct region_item *items;
	size_t height;
};

/* Zeroed memory.  All of these end the process if there is none; every operation survives a kill. */
void *allocate(size_t bytes) NOT_NULL; /* to be freed */
void *region_allocate(struct region *r, size_t bytes) NOT_NULL;
PRINTF_LIKE(2, 0) char *region_vformat(struct region *r, const char *fmt, va_list ap) NOT_NULL;
PRINTF_LIKE(2, 3) char *region_format(struct region *r, const char *fmt, ...) NOT_NULL;
void *region_own(struct region *r, void *item, void (*release)(void *item)); /* accepts NULL */
/* Release what was added above this height, newest first.  0 releases everything. */
void region_release(struct region *r, size_t height);

#endif
