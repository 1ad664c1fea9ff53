/* SPDX-License-Identifier: Apache-2.0 */
/* A restarted site waits for its in-sync peer before it serves alone; see peer_wait.c. */
#ifndef TS_GROUP_PEER_WAIT_H
#define TS_GROUP_PEER_WAIT_H

#include "engine/base/types.h"

struct group;
struct rules_facts;

struct peer_wait {
	struct mono_ns since; /* when the site began to want the primary role */
	uint64_t reported_epoch;
};

/* Sets f->awaits_peer.  The other facts must be complete. */
void peer_wait_facts(struct group *g, struct rules_facts *f);
/* After each step of the rules: report a claim that the peer has not confirmed. */
void peer_wait_step(struct group *g);

#endif
