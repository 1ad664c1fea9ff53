/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Start-time fair queueing.
 *
 * The flow that has been served least goes first.  One that was idle starts just ahead of the flow that
 * was served last, so it neither waits for all the busy ones nor has saved anything.
 */
#include "engine/sched/queue.h"

#include "engine/base/saturate.h"

static bool precedes(struct list_link *link, const struct sched_entry *e)
{
	return sched_entry_of(link)->virtual_bytes <= e->virtual_bytes;
}

/* A busy flow belongs near the back and one that was idle at the front, so search from both ends. */
void sched_queue_insert(struct sched_queue *q, struct sched_entry *e)
{
	struct list_link *front = list_first(&q->entries), *back = list_last(&q->entries);

	e->virtual_bytes = max_u64(e->virtual_bytes, sub_or_zero(q->virtual_bytes, 1));
	if (list_empty(&q->entries)) {
		list_push_back(&q->entries, &e->link);
		return;
	}
	while (!precedes(back, e) && precedes(front, e)) {
		back = back->prev;
		front = front->next;
	}
	if (precedes(back, e))
		list_insert_between_(&e->link, back, back->next);
	else
		list_insert_between_(&e->link, front->prev, front);
}

void sched_queue_advance(struct sched_queue *q, const struct sched_entry *e)
{
	q->virtual_bytes = max_u64(q->virtual_bytes, e->virtual_bytes);
}
