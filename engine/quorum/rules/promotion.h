/* SPDX-License-Identifier: Apache-2.0 */
/* Whether a site may promote a demoted group; see promotion.c. */
#ifndef TS_QUORUM_PROMOTION_H
#define TS_QUORUM_PROMOTION_H

#include "engine/quorum/rules/move.h"

/* Sets of sites are masks of indexes in the view. */
struct promotion_facts {
	const struct vg_view *view;
	uint32_t self;
	bool whole; /* this process has served the group, or has followed it up to the head */
	bool lacks_writes;  /* its watermark or the quorum shows that */
	bool intact;	    /* it has an undamaged replica, on the disk that the view names */
	uint32_t bypassing; /* sites that can promote themselves without the quorum */
	uint32_t connected;
	uint32_t informed;  /* sites that have this view on disk, or a later one of its epoch */
	uint32_t promoting; /* sites that have announced a promotion of their own */
	uint32_t fenced;    /* by the operator's word */
	uint32_t mutant;
};

/* The store is known to be the one that was in sync.  After a restart it must follow or claim first. */
bool promotion_is_confirmed(const struct promotion_facts *f);
/* The group is demoted, and this site has every write. */
bool promotion_is_drained(const struct promotion_facts *f);
/* The sites that were, or may yet be, promoted unseen.  A promotion needs this set to be empty. */
uint32_t promotion_rivals(const struct promotion_facts *f);
/* Those of them that are trying to promote themselves now, as this site is. */
uint32_t promotion_contenders(const struct promotion_facts *f);
/* The view's flags after the recall that this site must make; unchanged if it needs none. */
uint32_t promotion_recall(const struct promotion_facts *f);

#endif
