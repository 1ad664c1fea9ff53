/* SPDX-License-Identifier: Apache-2.0 */
/* The changed pages of a table, as of one capture. */
#ifndef TS_STORE_TABLE_CAPTURE_H
#define TS_STORE_TABLE_CAPTURE_H

#include "engine/store/space/table.h"

struct table_capture {
	uint32_t count; /* of changed pages */
	uint32_t capacity;
	struct captured_page *pages;
};

/* A zeroed image for a page that has not been added yet, or NULL.  Valid until the next call. */
void *table_capture_add(struct table_capture *c, uint32_t page);
/*
 * Make the table `pages` long and give a new address to each added page whose content differs.
 * Every page that is new to the table must have been added.  Returns 0, -ERR_NOMEM or -ERR_FULL.
 */
MUST_CHECK int table_capture_assign(struct table_capture *c, struct table *t, struct space *sp,
				    uint32_t pages);
/* The image of a page that got a new address. */
const void *table_capture_page(const struct table_capture *c, uint32_t page);
void table_capture_free(struct table_capture *c);

#endif
