/* SPDX-License-Identifier: Apache-2.0 */
/* The admission of restores, and the kept data that they spare; see restore_space.c. */
#ifndef TS_OPS_RESTORE_SPACE_H
#define TS_OPS_RESTORE_SPACE_H

#include "engine/shard/ops/command.h"
#include "proto/cursor.h"
#include "proto/restore_source.h"

struct group;
struct kept;
struct link_msg;

/* What one store can give to a restore. */
struct restore_offer {
	uint32_t site;
	uint64_t writable_bytes;    /* less what other unfinished restores have yet to write */
	uint64_t reclaimable_bytes; /* without the spared entries */
	bool is_pending;	    /* that is only an upper bound so far */
	bool is_freeing;
	bool spares; /* the store has a spared entry */
	/* That entry and the remedy, or else one that cannot yield; may be empty. */
	char advice[KEPT_OBSTACLE_BYTES];
	struct mono_ns heard;
};

/* From this call on, and for some seconds, this store spares the later states of `source`. */
void restore_space_offer(struct conductor *c, const struct restore_source *source,
			 struct restore_offer *ret);
/* What the unfinished restores of this very source have yet to write here.  An offer does not deduct it. */
uint64_t restore_space_promised_to(const struct conductor *c, const struct restore_source *source);
/* As room_claim(), after such an offer. */
bool restore_space_claim(struct conductor *c, uint64_t missing_bytes);
/*
 * The offer of one of the group's sites, which is also asked to make `claimed_bytes` writable.  False until that site
 * has answered.  The caller repeats this while it waits.
 */
bool restore_space_ask(const struct group *g, uint32_t site, const struct restore_source *source,
		       uint64_t claimed_bytes, struct restore_offer *ret);
void restore_space_receive(struct conductor *c, const struct link_msg *m, uint8_t type,
			   struct cursor *in);

/* --- for reclaim.c --- */

MUST_CHECK int restore_space_open(struct conductor *c); /* 0 or -ERR_NOMEM */
void restore_space_free(struct conductor *c);
/* These change with the sources that a group's labels name, and with those of recent offers.  0: there are none. */
uint64_t restore_space_group_digest(const struct group *g);
uint64_t restore_space_offers_digest(const struct conductor *c);
/* Collect all those sources for restore_space_spares().  False without memory. */
MUST_CHECK bool restore_space_collect(struct conductor *c);
bool restore_space_spares(const struct group *g, const struct kept *k);

#endif
