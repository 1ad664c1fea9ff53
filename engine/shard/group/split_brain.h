/* SPDX-License-Identifier: Apache-2.0 */
/* Reporting that two sites served one group at the same time. */
#ifndef TS_VOLUME_SPLIT_BRAIN_H
#define TS_VOLUME_SPLIT_BRAIN_H

#include <stddef.h>

#include "engine/base/op.h"
#include "engine/base/site_set.h"
#include "engine/base/types.h"

struct group;

/* What a site tells its peers about itself, in pings and their answers (proto/repl.md). */
enum branch_notice { NOTICE_SPLIT_BRAIN = 2, NOTICE_KEPT_BRANCH = 4, NOTICE_ANY_BRANCH = 8 };

/* All zero: none is known. */
struct split_brain {
	uint32_t rival;
	bool lost;	      /* this site had the older epoch */
	struct mono_ns heard; /* when the rival last claimed to be primary */
	uint32_t namesake;    /* the primary of another group with this name */
	struct mono_ns namesake_heard;
	bool recorded; /* the store has, or is getting, the mark of a lost split brain */
	struct completion record_done;
	uint32_t notices; /* this site's, as of `look_at` */
	struct mono_ns look_at;
	uint32_t notice_site, site_notices; /* a peer that has a branch; 0: none */
	struct site_set with_branches;	    /* as they last said; it outlasts their stores */
};

void split_brain_load(struct group *g);	    /* when the group is opened */
void split_brain_progress(struct group *g); /* in each step */
void split_brain_told(struct group *g, uint32_t site, uint32_t notices);

#endif
