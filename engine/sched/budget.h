/* SPDX-License-Identifier: Apache-2.0 */
/* The bytes in flight on a shared link or disk, and the queue for them; see budget.c. */
#ifndef TS_SCHED_BUDGET_H
#define TS_SCHED_BUDGET_H

#include "engine/base/op.h"
#include "engine/sched/contention.h"
#include "engine/sched/queue.h"
#include "engine/sched/return_path.h"
#include "engine/sched/share.h"
#include "engine/sched/window.h"

enum sched_class {
	SCHED_SPARSE, /* of volumes with little outstanding; it has no queue */
	SCHED_CLIENT, /* all other client I/O */
	SCHED_REPLAY, /* journal records that no client waits for */
	SCHED_COPY, /* resyncs and shipped snapshots; a full journal at the peer may wait for them */
	SCHED_CLASSES
};

struct sched_class_state {
	struct sched_queue queue; /* of struct sched_flow */
	uint64_t in_flight_bytes, reserved_bytes;
	struct mono_ns progress_at; /* the last completion, or the first request after a pause */
};

struct sched_budget {
	struct sched_window window;
	struct sched_class_state classes[SCHED_CLASSES];
	struct sched_contention *contention; /* borrowed; may be NULL */
	bool remote_interactive;	     /* the far end has such volumes of its own */
	bool remote_backlog;		     /* and a queue for the way back */
	struct sched_return_path return_path;
	struct sched_share share;
	uint64_t sparse_wait_ns; /* grows while sparse requests are in flight most of the time */
	uint64_t delivered_bytes;
	struct mono_ns progress_at;
	struct mono_ns
		rejoin_until;	  /* clients wait for a replay, which also carries their writes */
	struct mono_ns resume_at; /* reads pause until then; a refused one must set a timer */
};

/* One user of one class of a budget. */
struct sched_flow {
	struct sched_budget *budget;
	struct op *op; /* woken when its turn may have come */
	struct sched_entry entry;
	enum sched_class class;
	bool granted; /* its turn has come, but it waits for another budget */
	uint64_t reserved_bytes, served_bytes;
	struct mono_ns counted_in; /* the interval of share.c */
	/* Of the writes for a peer; see admission.c. */
	const struct sched_flow *replay;
	uint64_t deferred_bytes;
	struct mono_ns floor_due;
};

/* A request in flight. */
struct sched_charge {
	struct mono_ns sent;
	uint64_t delivered_before;
	uint32_t bytes, in_flight_bytes;
	enum sched_class class;
};

typedef void sched_visitor(void *arg, const struct sched_budget *b, const char *peer,
			   uint32_t peer_shard);

void sched_budget_init(struct sched_budget *b, enum sched_path path,
		       struct sched_contention *contention);
bool sched_is_contended(const struct sched_budget *b, struct mono_ns now);
uint32_t sched_piece_bytes(const struct sched_budget *b, struct mono_ns now);
uint64_t sched_in_flight_bytes(const struct sched_budget *b);
bool sched_has_backlog(const struct sched_budget *b); /* in flight, or waiting for a turn */
bool sched_admits_sparse(const struct sched_budget *b, struct mono_ns now);
/* What clients have in flight does not complete, so waiting for a turn is futile. */
bool sched_is_stalled(const struct sched_budget *b, struct mono_ns now);
/* The class has requests, or had one within the last `ns`. */
bool sched_was_used(const struct sched_budget *b, enum sched_class class, uint64_t ns,
		    struct mono_ns now);
/* A sparse client spends much of its time waiting for this budget. */
bool sched_sparse_is_waiting(const struct sched_budget *b, struct mono_ns now);
void sched_wake_clients(struct sched_budget *b);

void sched_flow_init(struct sched_flow *f, struct sched_budget *b, enum sched_class class,
		     struct op *op);
/*
 * Join the queue, and return whether the flow may start a request.  Either way it keeps its place,
 * and holds up those behind it, until sched_flow_served or sched_flow_leave.
 */
bool sched_flow_has_turn(struct sched_flow *f, struct mono_ns now);
/* If its turn has come, keep that for later and let the next flow go. */
void sched_flow_step_aside(struct sched_flow *f, struct mono_ns now);
bool sched_flow_is_first(const struct sched_flow *f); /* of its queue, which it does not join */
void sched_flow_served(struct sched_flow *f, uint64_t cost_bytes);
void sched_flow_leave(struct sched_flow *f); /* it gives up its place or its grant, if any */
/* Set how much the flow is preparing, after its turn and before the charge. */
void sched_flow_reserve(struct sched_flow *f, uint64_t bytes);

/* Each charge ends in exactly one sched_complete or sched_cancel. */
struct sched_charge sched_charge(struct sched_budget *b, enum sched_class class, uint32_t bytes,
				 struct mono_ns now);
void sched_complete(struct sched_budget *b, const struct sched_charge *c, struct mono_ns now);
void sched_cancel(struct sched_budget *b, const struct sched_charge *c);
/* `earlier` ends together with `later`, and must not be ended by the caller. */
void sched_merge(struct sched_budget *b, const struct sched_charge *earlier,
		 struct sched_charge *later);

#endif
