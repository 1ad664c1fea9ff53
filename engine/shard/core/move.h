/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the site needs from two shards to move a group between their stores.
 *
 * Every function that takes a conductor, and each exchange, runs in that shard's thread during a call.
 */
#ifndef TS_SHARD_MOVE_H
#define TS_SHARD_MOVE_H

#include "engine/shard/core/conductor.h"

#define MOVE_PROBLEM_BYTES 200u

/* How an end of a link asks for an exchange, from its own thread. */
struct move_signal {
	void (*raise)(struct move_signal *s);
};

struct move_progress {
	bool source_open, target_open; /* the link can be freed when neither is */
	bool broken;		       /* close it, and begin again with a new one */
	bool caught_up, switching;
	uint64_t left_bytes;		  /* of the running resyncs, and of a large lag */
	uint32_t snapshots_left;	  /* that the target lacks */
	char problem[MOVE_PROBLEM_BYTES]; /* why nothing advances; "": it does */
};

/* The copy of a group from one store to another, up to the proposal that names the target. */
struct move_link;
struct move_link *move_link_new(const struct uuid *group); /* NULL: no memory */
/* When both ends are closed, or after a simulated crash. */
void move_link_free(struct move_link **link);
/* Each end closes in its next exchange, or when its shard stops.  A proposal stays outstanding. */
void move_link_close(struct move_link *link);
const struct move_progress *move_link_progress(const struct move_link *link);
/* The first exchange opens the end.  `c` is NULL if the shard is no longer running. */
void move_source_exchange(struct move_link *link, struct conductor *c, struct move_signal *signal);
void move_target_exchange(struct move_link *link, struct conductor *c, struct move_signal *signal);

/* --- move_replica.c --- */

struct move_assessment {
	const char *obstacle;  /* why the group cannot move now; NULL: it can */
	uint32_t clones;       /* groups of this store that were cloned from it */
	uint64_t shared_bytes; /* at most so much is stored twice if it leaves its relatives */
	struct uuid origin;    /* the group from which it was cloned; nil: none is known */
	char name[NAME_BYTES_MAX + 1];
};
void move_assess(struct conductor *c, const struct uuid *group, struct move_assessment *ret);
/* The map has given the group to another shard, or to this one. */
void move_release(struct conductor *c, const struct uuid *group);
void move_arrive(struct conductor *c, const struct uuid *group, const char *name);
bool move_has_settled(struct conductor *c, const struct uuid *group); /* it serves or streams */

/* The position and the snapshots of a replica. */
struct move_catalog;
/* NULL: there is no replica or no memory, or it is still in use. */
struct move_catalog *move_catalog_of_old_copy(struct conductor *c, const struct uuid *group);
void move_catalog_free(struct move_catalog **catalog);
/* SM6: the group's replica here has everything that the old copy has. */
bool move_supersedes(struct conductor *c, const struct uuid *group, const struct move_catalog *old);

#endif
