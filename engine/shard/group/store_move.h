/* SPDX-License-Identifier: Apache-2.0 */
/* A group's part in a move between two stores of one site.  group.h has the calls for engine/shard/core. */
#ifndef TS_GROUP_STORE_MOVE_H
#define TS_GROUP_STORE_MOVE_H

#include "engine/shard/state/group.h"

enum store_move_phase {
	STORE_MOVE_IDLE,
	STORE_MOVE_COPYING,
	STORE_MOVE_ASKING, /* a secondary waits until its primary agrees to the pause */
	STORE_MOVE_PAUSING,
	STORE_MOVE_STILL, /* the replica does not change */
	STORE_MOVE_PROPOSED,
};

struct store_move {
	/* At the store that the group leaves. */
	enum store_move_phase phase;
	struct repl_source *stream, *snapshot;
	uint64_t stream_epoch;
	uint64_t cfg; /* of the pause */
	struct mono_ns began, until, decided;
	struct uuid target;
	uint64_t target_incarnation;
	struct mono_ns arrived; /* SM4: at the store that it came to, until its first view */
};

void store_move_open(struct group *g, struct rules_opts *opts);
void store_move_view(struct group *g, const struct vg_view *next);  /* before it becomes g->view */
void store_move_facts(struct group *g, struct rules_facts *f);	    /* after the peer's facts */
void store_move_step(struct group *g, const struct rules_facts *f); /* before the effects */
bool store_move_is_idle(const struct group *g);
/* The flags of this group in a ping, and in the answer to one with these flags. */
uint32_t store_move_ping_flags(const struct group *g, uint32_t site);
uint32_t store_move_pinged(struct group *g, uint32_t flags);
void store_move_answered(struct group *g, uint32_t site, uint32_t flags);

#endif
