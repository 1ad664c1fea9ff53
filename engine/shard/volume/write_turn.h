/* SPDX-License-Identifier: Apache-2.0 */
/* Permission to write the next record of a group; see write_turn.c. */
#ifndef TS_VOLUME_WRITE_TURN_H
#define TS_VOLUME_WRITE_TURN_H

#include "engine/sched/admission.h"
#include "engine/shard/state/group.h"

struct write_turn {
	struct sched_request request;
	enum sched_class class;
	bool sparse_only;    /* the record takes only the writes of sparse volumes */
	uint32_t blocks;     /* of payload, at most; a power of two */
	uint32_t unadmitted; /* a bit for each of group_sending.sources that is to fall behind */
	struct mono_ns retry_at; /* after a refusal; 0: the scheduler wakes the group */
};

void write_turn_open(struct group *g);
void write_turn_reset(struct group *g); /* the epoch is over */

/* For sparse writes, which do not queue. */
bool write_turn_take_sparse(struct group *g, struct write_turn *ret);
/* The group keeps its places in the queues until write_turn_used or write_turn_leave. */
bool write_turn_take(struct group *g, struct write_turn *ret);
void write_turn_used(struct group *g, const struct write_turn *turn, const struct flight *f);
void write_turn_leave(struct group *g);

/* The record was appended, and is about to be offered to the sources. */
void write_turn_charge(struct group *g, struct flight *f);
void write_turn_durable(struct group *g, struct lsn durable);

#endif
