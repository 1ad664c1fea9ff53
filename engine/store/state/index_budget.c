/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The division of index memory.
 *
 * A small index forces a checkpoint every few MiB, so memory goes to the replicas that are being written.
 * Each starts with a small index, and doubles it when it is a quarter full.  It may borrow an equal
 * part of the store's index memory, with one part left over for the next borrower.  Most blocks of a
 * sweep are read back from the journal, so sweeping replicas also divide half of the write cache.
 *
 * A loan is returned when the index is empty.  Until then an early borrower keeps its larger part, and
 * that half of the write cache covers the difference.  Nothing is lent beyond it.
 */
#include "engine/store/state/index_budget.h"

#include "engine/base/saturate.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

#define ENTRY_BYTES 48u /* with its bucket */
#define HEADROOM 4u
#define GROWTH_MIN_PART 16u

static void set_loan(struct replica *r, uint32_t entries)
{
	struct index_loans *loans = &r->s->index_loans;

	loans->borrowers = loans->borrowers - (r->index_loan > 0) + (entries > 0);
	loans->entries = loans->entries - r->index_loan + entries;
	r->index_loan = entries;
}

/* Recovery and large trims enlarge an index without asking, and that counts as a loan too. */
static void count_loan(struct replica *r)
{
	if (r->entry != NULL && !r->entry->leaving)
		set_loan(r, index_max(r->index) - INDEX_BASE_ENTRIES);
}

static uint64_t entries_allowed(const struct replica *r)
{
	const struct store *s = r->s;
	uint64_t of_cache = write_cache_lendable_bytes(s->write_cache) / ENTRY_BYTES;
	uint64_t part = s->index_max / (s->index_loans.borrowers + (r->index_loan == 0) + 1);

	if (r->sweep.active)
		part += of_cache / s->sweeps.active;
	return min_u64(part, index_max(r->index) +
				     sub_or_zero(s->index_max + of_cache, s->index_loans.entries));
}

void index_budget_borrow(struct replica *r, uint64_t entries)
{
	uint64_t limit = index_max(r->index), wanted;

	if (entries * HEADROOM <= limit)
		return;
	wanted = min_u64(max_u64(2 * limit, entries * HEADROOM), entries_allowed(r));
	if (wanted >= limit + limit / GROWTH_MIN_PART)
		(void)!index_grow(r->index, (uint32_t)wanted); /* or it is destaged more often */
	count_loan(r);
}

void index_budget_repay(struct replica *r)
{
	if (index_count(r->index) == 0)
		index_reduce(r->index, INDEX_BASE_ENTRIES);
	count_loan(r);
}

void index_budget_forget(struct replica *r)
{
	set_loan(r, 0);
}

void index_budget_enforce(struct store *s)
{
	write_cache_lend(s->write_cache,
			 sub_or_zero(s->index_loans.entries, s->index_max) * ENTRY_BYTES);
}
