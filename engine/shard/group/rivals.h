/* SPDX-License-Identifier: Apache-2.0 */
/* Excluding other promotions of a demoted group; see rivals.c. */
#ifndef TS_GROUP_RIVALS_H
#define TS_GROUP_RIVALS_H

#include "engine/repl/repl.h"

struct group;

/* What a site has answered in the current survey. */
struct rival_answer {
	uint32_t site;
	uint64_t epoch, cfg; /* of the view on its disk */
	bool is_promoting;
};

/* All zero is the initial state. */
struct rivals {
	struct mono_ns intent_until;
	uint64_t asked_cfg;
	struct rival_answer answers[SITES_MAX]; /* by index in the view */
	uint64_t recall_cfg;			/* the last view that had a recalled mark */
	struct mono_ns restore_at;
};

/* The primary may mark replicas as drained, because no recent recall is waiting for its answer. */
bool rivals_may_mark(struct group *g);
/* Add this site's stored view and its intent to an answer to a survey. */
void rivals_answer(const struct group *g, struct link_group *answer);
void rivals_told(struct group *g, uint32_t site, const struct link_group *answer);

#endif
