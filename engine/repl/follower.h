/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/repl/follower.h: the struct of a follower, private to follower.c, intake.c and stage.c.
 */
#ifndef TS_REPL_FOLLOWER_H
#define TS_REPL_FOLLOWER_H

#include "engine/repl/peer.h"
#include "engine/repl/unpack.h"
#include "engine/repl/walk.h"
#include "engine/store/labels.h"
#include "engine/store/snapshot.h"
#include "engine/store/volume_create.h"

#define FOLLOWER_APPENDS 128u /* appends in flight */
#define FOLLOWER_IMPORTS 8u   /* base imports in flight */

enum follower_phase {
	FOLLOWER_SETTLE,      /* what the replica holds becomes durable */
	FOLLOWER_ATTACHED,    /* ATTACH sent */
	FOLLOWER_CHAIN,	      /* START came: own chain at the common LSN being read */
	FOLLOWER_BRANCH_LOOK, /* branch.c: what the fork holds, for the report */
	FOLLOWER_BRANCH,      /* it is being kept */
	FOLLOWER_CUT,	      /* beyond the common LSN */
	FOLLOWER_CREATE,      /* there was no replica */
	FOLLOWER_READY,	      /* records */
	FOLLOWER_STAGE_BEGIN, /* FULL came */
	FOLLOWER_STAGING,     /* base and records */
	FOLLOWER_SWITCH,
	FOLLOWER_ENDED,
	FOLLOWER_DISCARD, /* ended and closed while staging */
};

struct repl_follower;

struct append_slot {
	struct mono_ns began;
	struct op op;
	struct completion done;
	struct repl_follower *f;
	struct list_link link;
};

struct import_slot {
	struct op op;
	struct replica_import import;
	struct repl_follower *f;
	struct list_link link;
	struct buf *buf;
	struct walk_leaf *leaf;	    /* whose import it is; NULL: of a full copy */
	struct unpack_place *place; /* or of a shipped snapshot */
	uint32_t crcs[FRAME_BASE_BLOCKS_MAX];
};

/* What a follower's op waits for. */
enum {
	FOLLOWER_BIT_STORE = 1, /* any call but appends and imports: one at a time */
	FOLLOWER_BIT_SPACE = 2,
	FOLLOWER_BIT_TIMER = 4,
};

struct repl_follower_branch {
	struct repl_branch_report report;
	struct replica_branch spec;
	struct replica_journal_read look;
	struct lsn tail, full_begin;
	uint32_t records; /* looked at */
	bool full;	  /* FULL has come: it goes on with full_begin */
	bool failed;
};

struct repl_follower {
	uint64_t append_ns;	  /* the latency of the last one */
	uint64_t importing_bytes; /* its part of peer_receipts.importing_bytes */
	struct repl *repl;
	struct env *env;
	struct repl_member member;
	struct op op;
	struct op *wake, *progress;
	struct completion *close_done; /* set: closing */
	bool closing;
	enum follower_phase phase;
	enum repl_state state;
	bool had_all;
	int rc;

	struct store *store;
	struct replica *replica; /* appended to: the group's, or the staging one */
	char name[NAME_BYTES_MAX + 1];
	char peer_name[SITE_NAME_BYTES_MAX + 1];
	struct epoch epoch;
	enum repl_purpose purpose;
	uint32_t mutant;

	struct lsn common;
	uint64_t common_chain;
	struct lsn common_first;
	struct replica_chain_at chain;
	struct completion store_done;
	struct completion *store_waited; /* the one in flight */
	bool store_flying;
	enum follower_phase store_phase; /* in which it was called */

	struct lsn told, head; /* commit told, head heard in this session */
	bool head_known;
	struct lsn fetch_end;
	bool fetch_ended;
	bool commit_again; /* replica_commit moved part of the way */
	bool rebuild, asked, quiet;
	bool want_full;			       /* asked for by the owner */
	bool dense;			       /* the same */
	struct replica_stage_snapshot earlier; /* EARLIER, as in the spec */
	struct lsn earlier_lsn;
	struct uuid like;
	bool like_is_base;
	struct uuid better_base;
	bool agreed;	 /* W3 was checked at `common`, and a copy asked for all the same */
	bool wants_full; /* W7 */
	struct lsn acked_durable, acked_received;
	bool acks_durable_only; /* repl_follower_ack_durable_only */
	bool acked_staging, acked_once;

	struct record *pending;	    /* checked, not appended yet */
	struct mono_ns full_told; /* when an ACK last reported a full journal */
	bool measure, measured, can_measure;
	uint64_t differing_bytes;
	bool admission_waiting;
	struct mono_ns stall_since; /* 0: no frame waits for us */
	struct completion space_done;
	bool space_waiting;
	struct timer timer;
	bool timer_running;
	struct append_slot appends[FOLLOWER_APPENDS];
	struct list append_free;
	uint32_t appends_flying;

	struct repl_follower_branch branch;
	struct frame_full *full;
	struct label_set labels; /* received before FULL */
	struct replica_stage_spec spec;
	struct replica_volume *volumes;
	struct epoch_entry *epochs;
	enum repl_rung rung;
	struct replica *staging;     /* out of replica_stage_begin */
	bool staged;		     /* a staging replica of ours exists */
	bool switch_wanted;	     /* complete: records wait until it is switched */
	struct import_slot *imports; /* FOLLOWER_IMPORTS, allocated for a full copy */
	struct list import_free;
	uint32_t imports_flying;
	uint64_t base_bytes, base_done, base_acked; /* received, imported, told so */
	uint64_t packed_away_bytes; /* what base_bytes lacks because packs are compressed */
	struct walk *walk; /* of a resync by comparison; NULL: a full copy */
	bool compares;	   /* FULL was answered by COMPARE */
	bool compare_sent;
	bool ships;	      /* SHIP came: FULL is of a snapshot */
	struct lsn ship_from; /* told with it */
	struct lsn replaced_commit; /* of the replica that the copy has replaced */
	bool delta;	      /* what differs is pushed, into: */
	struct unpack *unpack;
	bool spoiled; /* the staging replica must go */
	bool resumes; /* with what an earlier one had got */
	struct replica_stage_mark base_mark; /* how far a full copy has come */
	bool base_ended;
	struct lsn base_end; /* S4: switch only when durable and committed up to here */

	struct mono_ns last_frame;
	uint64_t cut_bytes;
};

/* follower.c */
void follower_fail(struct repl_follower *f, int rc, const char *what);
void follower_end(struct repl_follower *f, enum repl_state state, int rc);
void follower_fork(struct repl_follower *f, struct lsn common, const char *why);
void follower_arm(struct repl_follower *f, uint64_t ns);
void follower_frames_again(struct repl_follower *f); /* a frame that waits may fit now */
int follower_wait(struct repl_follower *f);	     /* -ERR_AGAIN, or it has waited too long: 0 */
struct completion *follower_store_call(struct repl_follower *f);
void follower_store_arm(struct repl_follower *f,
			struct completion *done); /* the same, with another one */
void follower_want_full(struct repl_follower *f);

/* branch.c: J6 */
bool branch_is_needed(const struct repl_follower *f, struct lsn common, uint64_t common_epoch,
		      uint64_t last_forced_epoch);
bool branch_is_kept(const struct repl_follower *f);
void branch_begin(struct repl_follower *f, struct lsn common);
void branch_looked(struct repl_follower *f, int rc);
void branch_made(struct repl_follower *f, int rc);

/* intake.c: RECORD */
int intake_record(struct repl_follower *f, const struct conn_frame *frame);
void intake_commit(struct repl_follower *f);
void intake_ack(struct repl_follower *f);

/* stage.c: FULL, BASE, BASE_END */
int stage_full(struct repl_follower *f, const struct conn_frame *frame);
int stage_labels(struct repl_follower *f, const struct conn_frame *frame);
void stage_go_on(struct repl_follower *f,
		 struct lsn begin); /* a FULL that had to wait for a branch */
/* earlier_base.c.  After FULL: `like`, a better snapshot, or nil for the live volumes.  It overwrites `volumes`. */
struct uuid earlier_base_choose(struct repl_follower *f);
void stage_begun(struct repl_follower *f, int rc);
int stage_base(struct repl_follower *f, const struct conn_frame *frame);
int stage_pack(struct repl_follower *f, const struct conn_frame *frame);
int stage_told(struct repl_follower *f, const struct conn_frame *frame); /* COMPARE_TOLD */
void stage_step(struct repl_follower *f); /* acknowledge imports; switch when it is time */
void stage_switched(struct repl_follower *f, int rc);
/* What is staged here is no copy of the group: an earlier snapshot. */
bool stage_is_aside(const struct repl_follower *f);
/* A full copy ends here: for the comparison that continues it. */
void stage_leave_mark(const struct repl_follower *f);
void stage_free(struct repl_follower *f);

#endif
