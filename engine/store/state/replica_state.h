/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/state/replica_state.h: the inside of a replica.
 */
#ifndef TS_STORE_REPLICA_STATE_H
#define TS_STORE_REPLICA_STATE_H

#include "engine/port/disk.h"
#include "engine/port/clock.h"
#include "engine/store/checksum.h"
#include "engine/store/journal/index.h"
#include "engine/store/journal/journal.h"
#include "engine/store/stage_progress.h"
#include "engine/store/state/donor_state.h"
#include "engine/store/state/idle.h"
#include "engine/store/state/index_budget.h"
#include "engine/store/state/label_state.h"
#include "engine/store/state/ledger.h"
#include "engine/store/state/pace.h"
#include "engine/store/state/read_pool.h"
#include "engine/store/state/snapshot_store.h"
#include "engine/store/state/stamps.h"
#include "engine/store/state/spill.h"
#include "engine/store/state/streamed_trims.h"
#include "engine/store/state/sweep.h"
#include "engine/store/state/watermark_state.h"
#include "engine/store/map/map.h"
#include "engine/store/replica.h"
#include "engine/store/common/stall.h"
#include "engine/store/state/store_parts.h"
#include "engine/store/volume_create.h"
#include "engine/store/journal/write_cache.h"
#include "engine/store/state/replica_store.h"
#include "engine/store/repair.h"
#include "engine/store/snapshot_catalog.h"

#define REPLICA_SPACE_WAITERS_MAX 16u
#define READ_REQS 16u
#define READ_BLOCKS_MAX (IO_BYTES_MAX / BLOCK_BYTES)
_Static_assert(READ_BLOCKS_MAX == 64 * sizeof(((struct replica_read *)0)->holes) / 8, "a bit each");

struct rvolume {
	bool used; /* the slot was ever taken */
	struct replica_volume v;
	struct map *map; /* NULL when deleted */
	struct lsn deleted_lsn; /* end of the record that last freed the slot */
	bool reused;		/* volume_create.h */
	uint32_t cloning;	/* marks that have yet to give it a map */
};

/* Where one block of a read comes from. */
enum read_source { READ_ZERO, READ_MEMORY, READ_JOURNAL, READ_HOME };

struct read_place {
	uint64_t off; /* on disk; MEMORY: begin of the record */
	uint32_t crc;
	enum checksum_kind checksum;
	uint8_t source;	 /* enum read_source */
	uint8_t wanted;	 /* still to be read */
	uint8_t tried;	 /* was read from this very place and was wrong */
	bool unreadable; /* the disk said so */
	bool asked;	 /* nobody had it */
};

/* What a read, an allocation query or a journal read needs while it runs. */
struct read_job {
	struct list_link link;
	struct disk_req reqs[READ_REQS];
	uint32_t run_begin[READ_REQS], run_count[READ_REQS]; /* of each request, in `order` */
	uint64_t order[READ_BLOCKS_MAX]; /* disk offset plus index of the blocks to read, ascending */
	uint32_t runs;
	struct leaf_load load;
	struct repair_request repair; /* of one block */
	uint32_t attempts;
	uint8_t *scratch; /* 4 KiB, aligned */
	struct record *record;
	struct record_chunks chunks; /* that record's */
	uint32_t next;		     /* its first payload block that is not yet asked for */
	struct read_place places[READ_BLOCKS_MAX];
	struct iovec iov[2 * READ_BLOCKS_MAX]; /* of all requests */
};

/* In the `private` of a request: its job, or its place in the queue for one. */
struct read_wait {
	struct list_link link;
	struct op *op;
	struct read_job *job;
	struct snapshot *snap; /* whose content; NULL: the replica's */
	uint32_t phase;
	uint32_t slot; /* the volume that it reads; VOLUMES_MAX: none */
};

#define HISTORY_SAMPLES 72u

struct history_sample {
	struct lsn lsn;
	struct mono_ns time;
};

/* replica_history.c */
struct replica_history_state {
	struct replica_history want;
	struct lsn floor; /* nothing below is kept */
	struct lsn begin; /* the newest captured root keeps the journal from here on */
	struct lsn bad;	  /* what is kept below is damaged somewhere: H6 */
	struct lsn clone_end; /* of the newest cloned volume, which no earlier anchor leads past */
	struct mono_ns anchored,
		anchor_again; /* the last anchor was asked for; the next: not before */
	struct history_sample samples[HISTORY_SAMPLES];
	uint32_t first, count;
};

struct replica_snaps {
	struct list list, marks;
	struct list claims;   /* volume_create.c */
	bool recovered;	      /* until then a journal that is not read yet may claim a snapshot */
	struct list openings; /* snapshot.c */
	struct list waiting;  /* read_wait.link: reads that wait for the end of a restore */
	uint32_t listed, unpinned, restoring;
	uint32_t pasts, anchors; /* those that are `past`; that are `anchor` */
	uint32_t roots;		 /* volumes of all of them */
	uint32_t listed_roots;	 /* ... and of the listed ones */
	uint32_t rounds;	 /* listed ones of proto/round.h */
	struct lsn applied; /* tables of the root held everything below: replay only sets marks */
	struct record_clone base;
	bool cloned;
	struct replica *next_clone; /* snapshot_index.c */
	bool unordered;		    /* the list is not in the order of serial numbers */
	struct uuid awaited; /* shelve.c */
	uint32_t serial;     /* the last one given out */
	struct stored_tombstone *tombstones;
	uint32_t tombstone_count;
	struct vacated {     /* where freed snapshots may have left room for merge.c */
		bool due;	  /* a snapshot was freed after `round` began */
		struct lsn since; /* the next round visits the leaves written from here on */
		uint64_t round;
		struct lsn round_since;
	} vacated;
	/* snapshot_slots.c */
	struct table_entry base_entry;
	uint32_t table_group; /* the index that its entries have in the table */
	bool changed;
};

struct replica_destroy {
	struct op op;
	struct replica *r;
	bool given;
	struct list_link link; /* store.forgotten: from then until the checkpoint */
	struct timer poll;
	struct completion waited;
	struct completion *done;
};

struct replica {
	struct store *s;
	struct env *env;
	struct op op; /* woken by the journal */
	struct uuid group;
	char name[NAME_BYTES_MAX + 1];
	bool staging, deleted, failed;
	struct list_link link;
	struct replica_entry *entry; /* of the store; NULL: not in it */
	uint32_t holds;
	struct replica_destroy *destroy; /* waits for holds to end */

	struct journal *journal;
	struct index *index;
	uint32_t index_loan; /* entries; index_budget.c */
	struct replica_idle idle;
	struct write_cache_user cached;
	struct replica_spill spill;
	struct rvolume volumes[VOLUMES_MAX];
	uint32_t volume_count; /* one more than the highest used slot */
	struct epoch_entry epochs[EPOCHS_MAX];
	uint32_t epoch_count;

	struct replica_snaps snaps;
	struct replica_label_state labels;
	struct lsn fold, commit;
	struct lsn newest_destaged; /* the maps have no write of a record that begins after it */
	enum checksum_kind checksum;
	struct lsn stable;	/* replica_stable */
	struct lsn fold_cap;	/* replica_fold_cap */
	struct lsn stage_since; /* replica_stage_since */
	struct replica_stage_mark stage_mark;
	struct replica_stage_snapshot stage_kept; /* replica_stage_keep; "" nothing */
	struct uuid stage_aside;		  /* replica_stage_spec.aside */
	struct stage_progress stage_progress;
	struct streamed_trims streamed_trims;
	struct donor_memory donors;
	bool trees_bad;
	struct lsn seen_durable, durable_known, pins[REPLICA_PINS];
	struct mono_ns commit_time;
	struct wall_ns commit_wall; /* of the newest committed record; 0: not known */
	uint64_t content_generation, last_forced_epoch;
	struct replica_stamps stamps;
	bool has_placeholders; /* staging: the source could not read some block */
	bool has_lost_pages;   /* staging: nor tell which version it is */
	bool displaces_data; /* staging: a placeholder has replaced what may be its lost version */
	bool pin_broken[REPLICA_PINS];
	bool peer_rejoins; /* replica_set_rejoining */
	bool was_full; /* an append was refused since space was freed last */
	struct {
		uint64_t bytes, period;
		uint32_t writers;
	} journal_use; /* journal_turn.c */

	struct replica_history_state history;
	struct replica_ledger ledger;
	struct replica_sweep sweep;
	struct replica_pace pace;
	struct replica_watermark watermark;

	struct op release_op; /* a checkpoint that lets go of journal nobody needs */
	struct completion released;

	struct op *watcher, *idle_wake;
	struct completion *space_waiters[REPLICA_SPACE_WAITERS_MAX];
	uint32_t space_waiter_count;

	/* recovery */
	struct op recover_op;
	struct completion recovered;
	struct journal_recovery_result recovery;
	struct completion *recover_done;
	struct lsn recover_commit, recover_limit;

	/* reads */
	struct read_share jobs;
	struct list job_waiters;
	uint32_t reads; /* requests that were started and are not done */
	uint32_t reads_on_disk;
	uint64_t reads_ended; /* of those */
	struct stall read_stall;
};

/* replica_read_job.c */
MUST_CHECK int replica_jobs_open(struct replica *r);
void replica_jobs_release(struct replica *r); /* records of jobs */
void replica_jobs_close(struct replica *r);   /* memory only */
void read_wait_begin(struct replica *r, struct read_wait *w, struct op *op);
bool read_wait_job(struct replica *r, struct read_wait *w); /* false: wait */
/* A restore ended, or will not end: reads go on, or fail. */
void replica_reads_go(struct replica *r);
/* Nobody will run it any more: who waits for it is told that the replica failed. */
bool replica_restore_is_hopeless(const struct replica *r);
void read_wait_end(struct replica *r, struct read_wait *w);

#endif
