/* SPDX-License-Identifier: Apache-2.0 */
/* Start-time fair queueing; see queue.c. */
#ifndef TS_SCHED_QUEUE_H
#define TS_SCHED_QUEUE_H

#include "engine/base/list.h"
#include "engine/base/types.h"

struct sched_entry {
	struct list_link link;
	uint64_t virtual_bytes; /* the cost of what its flow was served before it */
};

struct sched_queue {
	struct list entries;	/* by virtual time */
	uint64_t virtual_bytes; /* of the entry that was served last */
};

/* Raises the entry's virtual time if its flow has been idle. */
void sched_queue_insert(struct sched_queue *q, struct sched_entry *e);
/* The entry's turn has come.  The caller unlinks it. */
void sched_queue_advance(struct sched_queue *q, const struct sched_entry *e);

static inline struct sched_entry *sched_entry_of(struct list_link *link)
{
	return container_of(link, struct sched_entry, link);
}

#endif
