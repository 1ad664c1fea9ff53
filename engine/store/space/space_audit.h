/* SPDX-License-Identifier: Apache-2.0 */
/* What the audit and the offline repair do to reference counts; see space_audit.c. */
#ifndef TS_STORE_SPACE_AUDIT_H
#define TS_STORE_SPACE_AUDIT_H

#include "engine/store/space/space.h"

/* A pinned place has a count that no drop can bring to one.  Only an offline repair frees it. */
#define SPACE_PINNED_REFS (3U << 28)

static inline bool space_refs_are_pinned(uint32_t refs)
{
	return refs >= SPACE_PINNED_REFS / 2;
}

bool space_is_pinned(const struct space *sp, uint64_t address);
/* The block is counted, and is not known to have a claimant that expects other content. */
bool space_may_rewrite(const struct space *sp, uint64_t address);
bool space_is_in_meta(const struct space *sp, uint64_t address);
uint64_t space_map_pages(const struct space *sp);

/* Of one page or block, which may be free.  -ERR_IN_USE: a journal or a superblock has the place. */
MUST_CHECK int space_raise_refs(struct space *sp, uint64_t address, uint32_t refs, bool is_page);
void space_lower_refs(struct space *sp, uint64_t address, uint32_t refs);

/* Has a reference to free space been shared or dropped since the last call? */
bool space_take_inconsistency(struct space *sp);
/* While this is set, free space may hold data: it is neither discarded nor lent. */
void space_set_unaudited(struct space *sp, bool is_unaudited);

/* Borrow a mask for each of these chunks of the disk, in which allocating a block clears its bit. */
void space_watch_claims(struct space *sp, uint16_t *masks, uint64_t first_chunk, uint64_t count);
/* Set the block's bit, if it has one.  Returns whether it was set already. */
bool space_claim(struct space *sp, uint64_t address);

#endif
