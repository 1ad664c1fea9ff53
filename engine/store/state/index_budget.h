/* SPDX-License-Identifier: Apache-2.0 */
/* The division of index memory among the replicas of a store; see index_budget.c. */
#ifndef TS_STORE_INDEX_BUDGET_H
#define TS_STORE_INDEX_BUDGET_H

#include "engine/base/types.h"

#define INDEX_BASE_ENTRIES 4096u /* that each replica has without a loan */

struct replica;
struct store;

struct index_loans {
	uint32_t borrowers;
	uint64_t entries;
};

/* Enlarge the index, as far as the budget allows, so that this many entries delay no writer. */
void index_budget_borrow(struct replica *r, uint64_t entries);
/* Call after destaging.  An empty index returns its loan. */
void index_budget_repay(struct replica *r);
/* The replica leaves its store. */
void index_budget_forget(struct replica *r);
/* Take what the loans need from the write cache.  Not during a destage batch. */
void index_budget_enforce(struct store *s);

#endif
