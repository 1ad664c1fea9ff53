/* SPDX-License-Identifier: Apache-2.0 */
/* A restarted site waits for its in-sync peer before it serves alone; see peer_wait.c. */
#ifndef TS_GROUP_PEER_WAIT_H
#define TS_GROUP_PEER_WAIT_H

#include "engine/base/types.h"

struct group;
struct link_tail;
struct rules_facts;

struct peer_wait {
	struct mono_ns since; /* when the site began to want the primary role */
	uint64_t reported_epoch;
	struct lsn complete_at; /* the tail when this process first had every acknowledged write */
	bool disk_is_complete;	/* that much is durable */
};

/* Sets f->awaits_peer.  The other facts must be complete. */
void peer_wait_facts(struct group *g, struct rules_facts *f);
/* Whether to leave the claim to a peer with this journal, from which nothing can be fetched. */
bool peer_wait_yields(const struct group *g, const struct link_tail *peer);
/* After each step of the rules: move the watermark, and report a claim without the peer. */
void peer_wait_step(struct group *g);

#endif
