/* SPDX-License-Identifier: Apache-2.0 */
/* The sick side of a group gives way; see sick_site.c. */
#ifndef TS_GROUP_SICK_SITE_H
#define TS_GROUP_SICK_SITE_H

#include "engine/shard/state/group.h"
#include "engine/shard/state/sickness.h"

struct sick_site {
	enum sickness_response response;
	uint32_t target;	/* the peer that is to take over, or may soon; 0: none */
	struct mono_ns attempt; /* when writes were last paused for it */
};

void health_tick(struct conductor *c);		     /* health.c: at each ping */
uint64_t cpu_patience_ms(const struct conductor *c); /* 0 unless it is or was starved */
bool group_clients_would_follow(struct group *g);    /* a switchover */
void sick_site_progress(struct group *g);
void sick_site_facts(const struct group *g, struct rules_facts *f);

#endif
