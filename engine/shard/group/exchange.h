/* SPDX-License-Identifier: Apache-2.0 */
/* Replacing an in-sync peer with a newcomer in one step; see exchange.c.  Private to engine/shard/group. */
#ifndef TS_GROUP_EXCHANGE_H
#define TS_GROUP_EXCHANGE_H

#include "engine/quorum/rules/rules.h"

struct group;

struct exchange {
	uint32_t site;		     /* the newcomer */
	uint64_t epoch, incarnation; /* this primary's, and the newcomer's process */
	uint64_t seen_cfg;	     /* when that process was first seen */
	uint64_t earned_cfg;	     /* as it has reported since (R12) */
	struct mono_ns wanted_until, pause_until, retry_at, propose_at, reattach_until;
	uint32_t failures;
};

/* After the view has been copied, and before the facts of tenure.c. */
void exchange_facts(struct group *g, struct rules_facts *f);
/* After the effects of `f` have been applied. */
void exchange_progress(struct group *g, const struct rules_facts *f);
/* `site` has answered a ping with the configuration number that it has earned. */
void exchange_answered(struct group *g, uint32_t site, uint64_t earned_cfg);

#endif
