/* SPDX-License-Identifier: Apache-2.0 */
/* Catching up in rounds when an asynchronous replica cannot follow the journal; see rounds.c. */
#ifndef TS_GROUP_ROUNDS_H
#define TS_GROUP_ROUNDS_H

#include "engine/shard/state/group.h"
#include "engine/shard/state/status.h"

enum {
	ROUNDS_MUTANT_NEVER = 7200,   /* a lagging replica keeps streaming */
	ROUNDS_MUTANT_LATE_LABELS,    /* a resumed round carries today's labels */
	ROUNDS_MUTANT_KEEP_SPACE,     /* a store that lacks space keeps the snapshots */
	ROUNDS_MUTANT_SKIP_SNAPSHOTS, /* the next round does not wait for users' snapshots */
	ROUNDS_MUTANT_DROP_BACKFILL   /* every session begins with a round */
};

/* At the primary. */
bool rounds_are_active(const struct group *g, uint32_t site);
/* At the replica: its current session is a round. */
bool rounds_are_received(const struct group *g);
/* Completes the status of the peers, at either end. */
void rounds_status(const struct group *g, struct group_status *s);

/* The rest is private to engine/shard/group. */
void rounds_progress(struct group *g);
void rounds_free(struct group *g); /* also when the epoch ends */
void rounds_attach(struct group *g, const struct repl_attach *a);
void rounds_journal_lost(struct group *g, uint32_t site);
/* The snapshot of the next or the interrupted round, and the end of its record.  False: wait. */
bool rounds_choose(struct group *g, const struct repl_attach *a, struct uuid *ret_snapshot,
		   struct lsn *ret_end);
const struct repl_round *rounds_captured(const struct group *g, uint32_t site); /* or NULL */
struct lsn rounds_position(const struct group *g, uint32_t site); /* the end of its round */
/* The site asks for a snapshot that it lacks.  False if the next round goes first. */
bool rounds_admit_backfill(struct group *g, uint32_t site, const struct uuid *snapshot);
/* By the last report of a site in stream mode. */
bool rounds_replica_lacks_snapshots(const struct group *g, uint32_t site);
bool rounds_need(const struct group *g, const struct uuid *snapshot);

/* round_snapshots.c */
/* Why the group can have no round now, or NULL.  With `another`, a further snapshot must fit. */
const char *round_obstacle(const struct group *g, bool another);
/* Has the replica ample space to stage the writes after `held_lsn`? */
bool round_fits_replica(const struct group *g, uint32_t site, uint64_t held_lsn);
/* Appends the snapshot's record, and returns the caller's capture of it.  NULL: try again. */
struct repl_round *round_snapshot_take(struct group *g, struct uuid *ret_snapshot,
				       struct lsn *ret_end);
bool round_snapshot_newest(const struct group *g, struct snapshot_info *ret);
void round_snapshots_prune(struct group *g); /* at the primary */
/* A snapshot that this site should delete by itself, without a record. */
bool round_snapshot_find_surplus(const struct group *g, struct snapshot_info *ret);

#endif
