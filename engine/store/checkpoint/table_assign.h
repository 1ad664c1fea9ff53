/* SPDX-License-Identifier: Apache-2.0 */
/* New addresses for the changed pages of the allocation tables; see table_assign.c. */
#ifndef TS_STORE_TABLE_ASSIGN_H
#define TS_STORE_TABLE_ASSIGN_H

#include "engine/store/space/table.h"

/* Zero-filled before the first step of a checkpoint. */
struct table_assign {
	uint32_t table, page;
	uint32_t refs_pages; /* it shrinks only in the first round, so that the rounds end */
	bool resized;	     /* this table */
	bool changed;	     /* anything, in this round */
};

/* Returns 0 when done, 1 to be called again, or -ERR_FULL or -ERR_NOMEM. */
MUST_CHECK int table_assign_step(struct table_assign *a, struct table tables[TABLE_COUNT],
				 struct space *sp);

#endif
