/* SPDX-License-Identifier: Apache-2.0 */
/* The state of the moves between the stores of a site.  Private to engine/daemon/site. */
#ifndef TS_SITE_MOVE_STATE_H
#define TS_SITE_MOVE_STATE_H

#include "engine/daemon/site/directory.h"
#include "engine/daemon/site/store_moves.h"
#include "engine/port/clock.h"
#include "engine/shard/core/move.h"
#include "engine/shard/state/move_record.h"

#define MOVES_AT_ONCE 2u /* copies that advance, and rebuilds on another store */

struct shard;
struct shard_set;

/* One durable change of a store, which runs in its shard's thread. */
struct store_job {
	struct op op;
	struct completion done;
	struct shard_notice notice;
	struct shard_view *view;
	struct conductor *conductor;
	bool running; /* the site's; the other fields are the shard's until the notice arrives */
};

struct move_wakeup {
	struct move_signal signal;
	struct shard_notice notice;
	struct shard_view *view;
};

struct move {
	struct list_link node;
	struct shard_set *set;
	struct uuid group;
	char name[NAME_BYTES_MAX + 1];
	uint32_t from, to;	   /* shards; `from` may be SHARD_NONE */
	struct move_record record; /* as durable at `to` */
	bool has_replica;	   /* at `to` */
	bool by_drain, cancelled;
	bool forgotten; /* `to` is no longer that store */
	uint64_t bytes;
	struct move_link *link;
	struct move_wakeup wakeups[2];
	struct store_job job;
	bool job_ends_move;
	struct mono_ns retry_at, settle_until;
	uint32_t cleaned, kept; /* bits by shard: its old copy is gone, or stays */
	char problem[MOVE_PROBLEM_BYTES + 300];
};

struct moves {
	struct op op;
	struct timer timer;
	struct list list;
	uint32_t links, advancing; /* counted in each pass */
	struct mono_ns drain_at, rebuild_at;
	struct mono_ns drain_busy_at[SHARDS_MAX]; /* when a move from that store last advanced */
	struct store_job drain_jobs[SHARDS_MAX];
	struct {
		struct uuid group;
		struct mono_ns until;
	} rebuilds[MOVES_AT_ONCE];
};

/* store_job.c */
typedef void store_job_function(struct store *store, void *arg, struct completion *done);
/* False if the shard does not answer.  `wake` is woken when the job is over. */
bool store_job_start(struct store_job *job, struct shard *s, struct op *wake, store_job_function *f,
		     void *arg);
bool store_job_is_running(struct store_job *job); /* afterwards job->done.rc is its result */

/* move.c */
void moves_init(struct shard_set *set);
void moves_stop(struct shard_set *set);
void moves_free(struct shard_set *set);
void moves_load(struct shard *s, struct store *store); /* during a call */
void moves_forget(const struct shard *s);
void moves_mark_proposals(struct shard_set *set); /* in the map, before the shards start */
struct move *move_find(const struct shard_set *set, const struct uuid *group);
struct move *move_add(struct shard_set *set, const struct uuid *group, uint32_t to); /* or NULL */
bool move_has_switched(const struct move *m);
/* Take the group from its shard, if it has one, and give it to `to`.  False: try again. */
bool move_assign(struct shard_set *set, const struct uuid *group, uint32_t to);
PRINTF_LIKE(4, 5)
void move_event(struct shard_set *set, const char *group, const char *state, const char *format,
		...);

/* move_cleanup.c: the last steps.  They set job_ends_move. */
void move_discard(struct move *m);
void move_clean_up(struct move *m);
void move_end_record(struct move *m);

/* move_plan.c */
extern const struct store_move_ops site_store_move_ops;
void drains_progress(struct shard_set *set);

/* store_rebuild.c */
void rebuilds_progress(struct shard_set *set);

#endif
