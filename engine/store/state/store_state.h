/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/state/store_state.h: the fields of a store.  The parts of higher modules are opaque here.
 */
#ifndef TS_STORE_STORE_STATE_H
#define TS_STORE_STORE_STATE_H

#include "engine/base/change_log.h"
#include "engine/store/map/map_cache.h"
#include "engine/store/space/space_tables.h"
#include "engine/store/state/audit_state.h"
#include "engine/store/state/budget.h"
#include "engine/store/state/crowding.h"
#include "engine/store/state/destage_watch.h"
#include "engine/store/state/dormant.h"
#include "engine/store/state/index_budget.h"
#include "engine/store/state/label_state.h"
#include "engine/store/state/ledger.h"
#include "engine/store/state/read_stats.h"
#include "engine/store/state/replica_store.h"
#include "engine/store/state/requests.h"
#include "engine/store/state/snapshot_store.h"
#include "engine/store/state/store_parts.h"
#include "engine/store/state/sweep.h"
#include "engine/store/state/unreadable_state.h"
#include "engine/store/state/watermark_state.h"
#include "engine/store/super/superblock.h"

struct audit;
struct beside;
struct checkpoint;
struct discard;
struct fold;
struct stall_watch;
struct growing;
struct import_pool;
struct past;
struct rewrites;
struct scrub;
struct shared_log;
struct spill;
struct store_opening;
struct twins;
struct index_item;

/* One who waits until everything below `upto` of a replica is folded and durable. */
struct fold_wait {
	struct completion *done;
	struct lsn upto;
};

/* checkpoint/limits.c */
struct limit_entry {
	bool is_listed;	  /* the durable checkpoint has the replica, and not as a staging one */
	uint32_t group;	  /* at this index */
	uint64_t last_forced_epoch; /* and with this */
	struct lsn asked; /* on its way to the superblock; 0: none */
};

/* What the store keeps of each replica. */
struct replica_entry {
	struct list_link link;	 /* store.entries, by uuid, staging after visible */
	struct list_link bucket; /* store.buckets */
	struct replica *r;
	struct uuid group; /* of r, here so that lookups need not touch it */
	uint32_t index;	   /* in store.by_index, and in the group table of the next checkpoint */
	bool leaving;	   /* deleted, its trees not yet given: only checkpoints see it */
	/* Of the checkpoint or its destage limit: no crash and no cut takes commit back below it. */
	struct lsn commit_durable;
	struct limit_entry limit;
	struct lsn folded;    /* in home and map, in memory at least: >= the durable fold */
	struct mono_ns retry; /* fold failed (space, bad record): not before */
	int retry_rc;
	struct replica_watch watch;
	struct replica_activity activity;
	struct fold_wait *waits;
	uint32_t wait_count, wait_max;
};

struct journal_pool {
	struct mono_ns next_poll;
	struct mono_ns pressure_since, pressure_last; /* of the present shortage */
	struct mono_ns reclaim_last;		      /* when data last waited for their space */
	struct mono_ns next_count;		      /* journal_pinned.c */
	uint32_t pinned;
	uint64_t period, period_left_bytes; /* journal_turn.c */
};

/* log/shared_log.c writes this. */
struct store_shared_log {
	struct shared_log *log;
	struct disk *disk;	/* takes the journal writes that may share a write */
	uint64_t damaged_until; /* journals may lack their end unless their checkpoint is this new */
	uint64_t memory_bytes;
};

/* Events that higher modules must see at once.  core/store.c passes them on. */
struct store_events {
	void (*failed)(struct store *s);
	void (*replica_removed)(struct store *s, struct replica_entry *e);
	void (*replica_forgotten)(struct store *s, const struct replica *r);
};

struct store {
	const struct store_events *events;
	struct env *env;
	struct disk *device;
	struct disk *disk;     /* the device as the shared log presents it; use this for all I/O */
	struct store_shared_log shared;
	struct beside *beside; /* the same disk, for journals and for the store's own work */
	struct disk_depth depth;
	struct store_opts opts;
	struct store_budget budget;
	struct uuid uuid;
	struct supers *supers;
	struct space *space;
	struct map_cache *cache;
	struct write_cache *write_cache;
	struct spill *spill;
	struct record_pool *records;
	struct read_pool *read_pool;
	struct read_stats read_stats;
	struct checkpoint *checkpoint;
	struct checkpoint_progress progress;
	struct fold *fold;
	struct fold_queue fold_queue;
	struct rewrites *rewrites;
	struct merge *merge;
	struct store_ledger ledger;
	struct store_sweeps sweeps;
	struct destage_watch destage_watch;
	struct store_watermarks watermarks;
	struct crowding crowding;
	struct journal_pool journal_pool;
	struct twins *twins;
	struct scrub *scrub;
	struct disk_scrub scrub_bookmark; /* stored by each checkpoint */
	struct audit *audit;		  /* NULL until the store is ready */
	struct audit_state audit_state;
	struct stall_watch *stall;
	struct discard *discard;

	struct list entries;
	struct store_activity activity;
	struct list buckets[UUID_BUCKETS]; /* the same entries, by uuid_bucket */
	struct replica_entry **by_index;   /* the same; others rarely move when one comes or goes */
	uint32_t entry_count, by_index_max;
	struct change_log entry_changes; /* one comes, goes or is switched */
	struct list switches;	  /* stage_switch.all: freed with a store that is abandoned */
	struct list makers;	  /* replica_maker.all */
	struct list forgotten;	  /* replica_destroy.link */
	struct list stage_makers; /* replica_maker.sharing: in the next capture */
	struct list shelvings;	  /* shelving.link: the same */
	struct list ghosts;	  /* ghost.link */
	struct list block_matches;
	bool snapshots_changed; /* since their tables were assigned */
	struct snapshot_store snapshots;
	struct store_labels labels;
	struct unreadable_list unreadable;
	bool lost_page; /* STORE_COMPAT_LOST_PAGE */
	bool replaces;	/* STORE_INCOMPAT_REPLACE is wanted */

	struct mono_ns history_given; /* when it had to make room last; 0: never */
	bool failed, ready, closing, abandoned;
	int fail_rc;
	char fail_text[256];
	struct completion *failure_watch;
	uint32_t index_max;
	struct index_loans index_loans;
	uint64_t recovery_read_bytes;

	/* Imports change maps only while no checkpoint is being captured, and no inner page stolen. */
	bool capturing;
	uint32_t imports;	  /* between their first and last change */
	struct list import_queue; /* import_job.link: waiting for the capture to end */
	struct import_pool *import_pool;
	struct past *past;	       /* snapshots of earlier moments in the making */
	struct store_opening *opening; /* until ready */
	struct growing *growing;       /* the last one; NULL: none yet */
	uint32_t growths;	       /* ended */
};

bool store_gives_back(const struct store *s);
/* The background worker should write dirty pages out, or make a checkpoint. */
bool store_pages_are_due(const struct store *s);
/* Whether an edit of this leaf must wait: a capture that missed the new root would record an empty tree. */
bool store_growth_is_gated(const struct store *s, const struct map *m, uint64_t leaf_no);
/* map_leaf_edit outside the worker.  Also -ERR_NOMEM while the worker has to catch up. */
MUST_CHECK int store_leaf_edit(struct store *s, struct map *m, uint64_t leaf_no, struct leaf **ret);
struct replica_entry *store_entry(struct store *s, const struct replica *r); /* NULL: not in it */
void store_exchange_indexes(struct store *s, struct replica *a, struct replica *b);
void store_resort_replica(struct store *s, struct replica *r); /* its staging flag changed */

/* replica_store.c: the durable superblock has STORE_INCOMPAT_REPLACE. */
bool store_may_replace(const struct store *s);

#endif
