/* SPDX-License-Identifier: Apache-2.0 */
/* The order in which a scrub visits the volumes and snapshots of a group; see scrub_order.c. */
#ifndef TS_STORE_SCRUB_ORDER_H
#define TS_STORE_SCRUB_ORDER_H

#include "engine/store/scrub.h"

struct replica;

/* Next are the blocks [block, end) of the slot q->reached.volume in `snapshot` that `base` lacks. */
struct scrub_order {
	struct store_scrub *q;
	uint64_t block, end;
	struct uuid snapshot; /* nil: the live volume */
	struct uuid base;     /* nil: none */
	uint32_t bad_pages;   /* of this version in this stripe */

	bool stripe_begun;
	struct lsn snapshot_lsn;
	uint32_t versions_left; /* so that a stream of new snapshots cannot keep a stripe open */
	struct mono_ns version_began;
	uint64_t bytes_before_version;
};

/* Begin a stripe if none is under way.  Returns false when the whole group has been read. */
bool scrub_order_begin(struct scrub_order *o, struct replica *r);
/* `block` has advanced.  This may end the stripe there. */
void scrub_order_advanced(struct scrub_order *o, const struct replica *r);
/* This version has been read up to `end`, or it is gone. */
void scrub_order_next(struct scrub_order *o, struct replica *r);

#endif
