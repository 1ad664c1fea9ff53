/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Scratch space: free segments on loan.
 *
 * A borrowed segment stays free in every count and in every checkpoint, so it costs admission,
 * reservations and journals nothing, and a crash leaves nothing to clean up.  The allocator takes it
 * without asking, which ends the loan.  That is rare, because it allocates from the start of the disk
 * and we lend from the end.  A borrower that has read from the segment checks afterwards that the
 * loan still stands.
 *
 * The disk does not order requests, so a late write of the borrower could destroy the next owner's data.
 * It therefore pins the segment for as long as a write is in flight.  Only then is the segment missing
 * from the free ones, and only if data could have taken it too.
 */
#include "engine/store/space/space_scratch.h"

#include "engine/base/err.h"
#include "engine/store/space/space_state.h"

#define MARGIN_SEGMENTS 2U

bool space_scratch_is_available(const struct space *sp)
{
	return !sp->recovering && !sp->audit.is_unaudited && sp->fresh_count == 0 &&
	       sp->free_count > space_reserve(sp) + MARGIN_SEGMENTS &&
	       space_free_bytes(sp) > sp->committed_bytes + MARGIN_SEGMENTS * sp->segment_bytes;
}

static bool can_lend(const struct space *sp, uint32_t segment)
{
	return sp->segments[segment].kind == SEGMENT_FREE && sp->segments[segment].loan == 0;
}

int space_scratch_borrow(struct space *sp, bool lowest, struct scratch *ret)
{
	uint32_t i = sp->free_from;

	if (!space_scratch_is_available(sp))
		return -ERR_FULL;
	while (sp->scratch.below > i && !can_lend(sp, sp->scratch.below - 1))
		sp->scratch.below--;
	if (sp->scratch.below <= i)
		return -ERR_FULL;
	if (!lowest)
		i = sp->scratch.below - 1;
	while (!can_lend(sp, i))
		i++;
	sp->scratch.loans = sp->scratch.loans % UINT32_MAX + 1;
	sp->segments[i].loan = sp->scratch.loans;
	sp->segments[i].loan_refs = 1;
	*ret = (struct scratch){i, sp->scratch.loans};
	return 0;
}

bool space_scratch_is_intact(const struct space *sp, struct scratch x)
{
	return x.loan != 0 && sp->segments[x.segment].loan == x.loan;
}

void space_scratch_ref(struct space *sp, struct scratch x)
{
	if (space_scratch_is_intact(sp, x))
		sp->segments[x.segment].loan_refs++;
}

void space_scratch_unref(struct space *sp, struct scratch x)
{
	if (!space_scratch_is_intact(sp, x) || --sp->segments[x.segment].loan_refs > 0)
		return;
	sp->segments[x.segment].loan = 0;
	scratch_note_free(sp, x.segment);
}

int space_scratch_pin(struct space *sp, struct scratch x)
{
	assert(sp->scratch.pinned == SEGMENT_NONE);
	if (!space_scratch_is_intact(sp, x) || !space_scratch_is_available(sp))
		return -ERR_FULL;
	sp->scratch.pinned = x.segment;
	sp->free_count--;
	return 0;
}

void space_scratch_unpin(struct space *sp)
{
	if (sp->scratch.pinned == SEGMENT_NONE)
		return;
	sp->free_count++;
	sp->free_from = (uint32_t)min_u64(sp->free_from, sp->scratch.pinned);
	if (sp->home_from == sp->segment_count)
		sp->home_from = sp->scratch.pinned;
	sp->scratch.pinned = SEGMENT_NONE;
}
