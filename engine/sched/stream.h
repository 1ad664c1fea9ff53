/* SPDX-License-Identifier: Apache-2.0 */
/* Charges that complete in order, by a cumulative acknowledgement; see stream.c. */
#ifndef TS_SCHED_STREAM_H
#define TS_SCHED_STREAM_H

#include "engine/sched/budget.h"

#define SCHED_STREAM_CHARGES 24u

/* Starts zeroed, with `budget` set. */
struct sched_stream {
	struct sched_budget *budget;
	uint64_t end; /* of the newest charge */
	uint32_t count;
	struct sched_stream_entry {
		uint64_t end;
		struct sched_charge charge;
	} entries[SCHED_STREAM_CHARGES]; /* oldest first */
};

/* `bytes` are in flight until the position `end` is acknowledged.  Positions must increase. */
void sched_stream_charge(struct sched_stream *s, enum sched_class class, uint32_t bytes,
			 uint64_t end, struct mono_ns now);
/* Returns when the newest of the completed charges was sent, or 0 if none has completed. */
struct mono_ns sched_stream_acknowledge(struct sched_stream *s, uint64_t position,
					struct mono_ns now);
/* Cancel all charges.  Positions start over. */
void sched_stream_reset(struct sched_stream *s);

#endif
