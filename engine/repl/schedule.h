/* SPDX-License-Identifier: Apache-2.0 */
/* The scheduling state of a peer and of a source; see schedule.c and receipt.c. */
#ifndef TS_REPL_SCHEDULE_H
#define TS_REPL_SCHEDULE_H

#include "engine/sched/store.h"
#include "engine/sched/stream.h"
#include "proto/repl.h"

struct record;
struct repl_peer;
struct repl_source;

struct peer_schedule {
	struct sched_budget budget;
	struct sched_stream copies; /* by payload bytes on the bulk connection */
	struct mono_ns acknowledged_at, acknowledged_sent_at; /* of the last record of any group */
	struct mono_ns working_at;	   /* it last said that it is busy with a record */
	struct mono_ns record_arriving_at; /* its acknowledgements were behind one of its records */
	uint64_t journal_ns;		   /* the average latency of its journal */
};

/* What this site reports to a peer that sends to it.  Zero at the start of a session. */
struct peer_receipts {
	uint64_t taken_bytes, importing_bytes, reported_bytes;
	uint64_t tick_frames; /* on the data connection, at the last tick */
	uint32_t tick_payload_bytes;
	uint64_t confirmed_bytes;  /* of our copies, by the peer */
	struct mono_ns backlog_at; /* the peer last said that it has a queue */
};

struct source_schedule {
	uint64_t copy_end, copy_in_flight_bytes; /* in the peer's copies, as of its last piece */
	struct sched_stream records;		 /* by LSN */
	struct sched_flow writes, replay, copy;
	struct sched_flow copy_reads; /* has no budget if the store has none */
	bool required;		      /* writes wait for this follower */
	bool reads_in_turn;	      /* from releasing its read-ahead until it has caught up */
	bool replay_waits, copy_waits;
	struct mono_ns progress_at;
};

/* schedule.c */
void peer_schedule_reset(struct repl_peer *p); /* it has no sources */
void peer_schedule_tick(struct repl_peer *p, struct mono_ns now);
void peer_schedule_timestamp(struct repl_peer *p, uint64_t field); /* of an ACK or a RECEIPT */
uint64_t peer_schedule_flags(const struct repl_peer *p); /* our clients' use of it, for a RECEIPT */
void peer_schedule_told(struct repl_peer *p, uint64_t flags);
void source_schedule_open(struct repl_source *s);
void source_schedule_close(struct repl_source *s);
void source_acknowledged(struct repl_source *s, struct lsn position, uint64_t journal_ns);
/* A step that has asked for a turn must end with the matching _settle. */
bool source_replay_has_turn(struct repl_source *s, const struct record *rec);
void source_replay_release(struct repl_source *s, struct lsn head); /* after sending */
bool source_replay_may_read(struct repl_source *s);
void source_replay_sent(struct repl_source *s, const struct record *rec);
void source_replay_settle(struct repl_source *s);
bool source_copy_has_turn(struct repl_source *s);
uint64_t source_copy_window_bytes(const struct repl_source *s); /* sent and not yet stored */
void source_copy_started(struct repl_source *s, uint64_t bytes);
uint64_t source_copy_in_flight_bytes(const struct repl_source *s);
void source_copy_sent(struct repl_source *s, uint32_t payload_bytes);
void source_copy_settle(struct repl_source *s, uint64_t unsent_bytes);

/* receipt.c */
void receipt_send(struct repl_peer *p); /* after each step */
bool receipt_has_backlog(const struct repl_peer *p);
void receipt_tick(struct repl_peer *p);
bool receipt_expects_stalls(const struct repl_peer *p); /* of the data and bulk connections */
void receipt_received(struct repl_peer *p, const struct frame_header *h);

#endif
