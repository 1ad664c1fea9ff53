/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/repl/source.h: the struct of a source, private to source.c, tail.c, base.c and compare.c of
 * this room.
 */
#ifndef TS_REPL_SOURCE_H
#define TS_REPL_SOURCE_H

#include "engine/base/err.h"
#include "engine/repl/peer.h"
#include "engine/repl/readahead.h"
#include "engine/repl/round.h"
#include "engine/repl/ship.h"
#include "engine/store/labels.h"

#define SOURCE_RING 256u		/* records held in memory for one follower */
#define SOURCE_WINDOW_BYTES (16u << 20) /* sent and not yet received */
#define BASE_SLOTS 4u			/* base reads in flight */

enum source_phase {
	SOURCE_COMMON,	   /* finding the last common LSN; chain being read */
	SOURCE_STARTED,	   /* START sent; the follower cuts, then says ACK (or WANT_FULL) */
	SOURCE_SHIP_READ,  /* the record of the snapshot that is shipped is being read (ship.c) */
	SOURCE_BASE_CHAIN, /* FULL: chain at the base's LSN being read */
	SOURCE_BASED,	   /* FULL sent; the follower makes its staging replica, then says ACK */
	SOURCE_SENDING,	   /* records flow; a base too while `base` is there */
	SOURCE_ENDED,	   /* DONE, FAILED, CLOSED */
};

/* What a source's op waits for. */
enum {
	SOURCE_BIT_CHAIN = 1,
	SOURCE_BIT_READ = 2,
	SOURCE_BIT_TIMER = 4,
	SOURCE_BIT_RUNS = 8, /* the first of READAHEAD_RUNS bits */
};

struct base_copy;
struct compare;

struct repl_source {
	struct repl *repl;
	struct env *env;
	struct list_link by_group; /* in repl.group_sources */
	struct repl_member member;
	struct op op;
	struct op *wake, *progress;
	enum source_phase phase;
	enum repl_state state;
	int rc;
	bool closing;

	struct epoch epoch;
	enum repl_purpose purpose;
	bool at_commit; /* T6 */
	bool joins_pair, sends_lost_pages;
	struct replica *replica;
	uint64_t incarnation, pair_session;
	enum repl_rung rung;
	struct mono_ns copy_begun;
	const char *why; /* the journal is not enough */
	uint32_t mutant;
	struct attach_pending *attach; /* what the follower has */

	/* the common point */
	struct lsn common;
	bool common_known;
	uint64_t common_epoch;
	uint64_t unverified_epoch; /* counts as forced for this follower (J6); 0: none */
	struct lsn common_first;
	struct replica_chain_at chain;
	bool chain_flying, decided;

	/* the stream: [.., next) was sent */
	struct lsn next, received, durable, commit, commit_told, fetch_end;
	struct lsn commit_linked; /* the last one told on the link connection */
	struct lsn snapshot_end;  /* of the newest SNAP record sent */
	bool told_once;
	uint64_t window_bytes;
	uint64_t sent_bytes;
	struct mono_ns last_ack;
	struct record *ring[SOURCE_RING]; /* the newest records, consecutive, oldest first */
	uint32_t ring_begin, ring_count;
	uint64_t ring_bytes;
	uint32_t delay_us; /* as the last ACK asked */
	bool pin_limited;  /* T7 applies although it is synchronous */
	struct readahead ahead;
	struct replica_journal_read read; /* of a shipped snapshot's record (ship.c) */
	bool read_flying;
	struct lsn bad;		    /* where a read has failed once; UINT64_MAX */
	struct record *read_record; /* read, not sent yet: begins at next */
	struct lsn pin;		    /* UINT64_MAX: none */
	struct timer timer;
	bool timer_running;
	struct mono_ns tell_at; /* commit is told by then; 0: nothing to tell */

	struct bucket limit; /* pace.c */
	struct uplink *uplink; /* of its site, if that limits it */
	struct uplink_flow share;
	uint64_t queued_bytes; /* as sent_bytes, but before compress.c */
	struct source_schedule schedule;

	/* the base */
	struct lsn base_lsn;
	struct frame_full *full;
	struct label_set labels; /* as of the base; they are sent before FULL */
	uint32_t labels_sent;
	struct base_copy *base;
	struct compare
		*compare; /* in the place of base, when the follower asks for what it lacks */
	bool compares;	  /* COMPARE came */
	bool record_lost; /* ship.c H2 */
	bool asked;	  /* WANT_FULL came by an operator's word */

	/* ship.c; `to` NULL: none of it */
	struct snapshot *to,
		*from;	   /* from: what the follower has; NULL: nothing, or it is not known */
	struct lsn begins; /* the follower's end, if it can begin from there; UINT64_MAX */
	struct ship *ship;
	struct repl_round *round;	 /* round.c; NULL: it is none */
	uint64_t shipped_bytes, copy_ns; /* before compression */
};

/* A record of the journal is not what it should be, or cannot be read. */
static inline bool source_record_is_bad(int rc)
{
	return rc == -ERR_CORRUPT || rc == -ERR_INVALID || rc == -ERR_IO;
}

/* source.c */
void source_fail(struct repl_source *s, int rc, const char *what);
void source_fill_full(struct repl_source *s, const struct replica_status *st);
void source_send_start(struct repl_source *s, uint64_t chain);
void source_send_full(struct repl_source *s, uint64_t chain);
/* tail.c: send what can be sent; may fail the source. */
void tail_pump(struct repl_source *s);
void tail_wait(struct repl_source *s); /* in each step before the follower has answered */
void tail_release(struct repl_source *s); /* records it holds */
/* The end of what this follower may have now: it has caught up when it is there. */
struct lsn tail_head(const struct repl_source *s, const struct replica_status *st);
uint64_t record_bytes_all(const struct record *rec);

/* round.c */
struct repl_round *round_copy(const struct repl_round *from); /* NULL: no memory */
void round_pin(struct repl_source *s);
bool round_continue_pause(struct repl_source *s); /* false: the follower lacks the round */
void round_switched(struct repl_source *s);

/* pace.c */
uint32_t source_copy_blocks(const struct repl_source *s,
			    uint32_t count);		 /* of one piece, at most count */
void source_sent(struct repl_source *s, uint64_t bytes); /* counted; records and copies */
void source_shrunk(struct repl_source *s, uint64_t bytes, uint64_t link_bytes); /* after that */
bool source_may_send(struct repl_source *s);
/* Whether a resync takes every block below a lost map page for data, and sends a placeholder for it. */
bool source_sends_lost_pages(const struct repl_source *s);
bool source_is_limited(const struct repl_source *s);

/* compress_source.c */
bool source_compresses(const struct repl_source *s);
/* Call it for each frame of data, once that is queued and counted by source_sent. */
void source_compress_last(struct repl_source *s, enum frame_conn conn, uint32_t payload_bytes);

/* base.c */
MUST_CHECK int base_open(struct repl_source *s, struct base_copy **ret_base);
void base_acked(struct base_copy *b, uint64_t bytes); /* in all */
struct copy_amount base_amount(const struct base_copy *b);
void base_room(struct base_copy *b);	     /* something it may wait for has changed */
/* Issues nothing more; the source's op is woken when it is idle. */
void base_stop(struct base_copy *b);
bool base_is_idle(const struct base_copy *b); /* nothing in flight: may be freed */
void base_free(struct base_copy **b);
void base_abandon(struct base_copy **b);

/* compare.c: the same for a follower that compares */
MUST_CHECK int compare_open(struct repl_source *s, struct compare **ret_compare);
MUST_CHECK int compare_asked(struct compare *c, const struct conn_frame *f); /* COMPARE_ASK */
struct copy_amount compare_amount(const struct compare *c);
void compare_room(struct compare *c);
void compare_stop(struct compare *c);
bool compare_is_idle(const struct compare *c);
void compare_free(struct compare **c);
void compare_abandon(struct compare **c);

#endif
