/* SPDX-License-Identifier: Apache-2.0 */
/* Free segments that hold cached data until the allocator needs them; see space_scratch.c. */
#ifndef TS_STORE_SPACE_SCRATCH_H
#define TS_STORE_SPACE_SCRATCH_H

#include "engine/store/space/space.h"

struct scratch {
	uint32_t segment;
	uint32_t loan; /* 0: none */
};

/* Is there enough free space to pin a segment? */
bool space_scratch_is_available(const struct space *sp);
/* Borrow a segment, with one reference.  `lowest`: the one that is allocated next.  -ERR_FULL */
MUST_CHECK int space_scratch_borrow(struct space *sp, bool lowest, struct scratch *ret);
/* Both do nothing if the allocator has taken the segment. */
void space_scratch_ref(struct space *sp, struct scratch x);
void space_scratch_unref(struct space *sp, struct scratch x);
/* Whether it has been the borrower's ever since it was borrowed. */
bool space_scratch_is_intact(const struct space *sp, struct scratch x);
/* Keep the allocator away while it is written.  One at a time.  -ERR_FULL: it is lost or needed. */
MUST_CHECK int space_scratch_pin(struct space *sp, struct scratch x);
void space_scratch_unpin(struct space *sp);

#endif
