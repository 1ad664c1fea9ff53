/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The recent events of a site.
 *
 * All events share one sequence of numbers, but each class has its own ring, so that audit records,
 * scheduled snapshots or a flapping link cannot displace the last failover.  Each ring is sorted by
 * number, and a reader merges them.
 */
#include "engine/shard/event/event_history.h"

#include <string.h>

#include "engine/base/assert.h"

enum event_class event_class_of(const struct event *e)
{
	switch (e->kind) {
	case EVENT_LOSS:
		return EVENT_CLASS_FAILOVER;
	case EVENT_EPOCH: /* every group reports a change from 0 when it is opened */
		return strcmp(e->from, "0") != 0 ? EVENT_CLASS_FAILOVER : EVENT_CLASS_STATE;
	case EVENT_ROLE:
	case EVENT_ISR:
	case EVENT_STORE:
	case EVENT_REPAIR:
	case EVENT_SERVICE:
		return EVENT_CLASS_STATE;
	case EVENT_AUDIT:
		return EVENT_CLASS_AUDIT;
	case EVENT_PEER:
	case EVENT_POLICY:
	case EVENT_SNAPSHOT:
		break;
	}
	return EVENT_CLASS_ROUTINE;
}

void event_history_add(struct event_history *h, const struct event *e)
{
	enum event_class which = event_class_of(e);

	assert(e->seq > h->last_seq);
	h->rings[which][h->added[which]++ % EVENTS_KEPT] = *e;
	h->last_seq = e->seq;
}

void event_history_copy(struct event_history *h, const struct event_history *from, uint64_t since,
			uint64_t shift)
{
	for (const struct event *e; (e = event_history_after(from, since)) != NULL;) {
		struct event copy = *e;

		since = e->seq;
		copy.seq += shift;
		event_history_add(h, &copy);
	}
}

void event_history_clear(struct event_history *h)
{
	h->last_seq = 0;
	memset(h->added, 0, sizeof(h->added));
}

void event_history_sync(const struct event_history *h)
{
	if (h->sync != NULL)
		h->sync(h->sync_arg);
}

static const struct event *ring_after(const struct event *ring, uint64_t added, uint64_t since)
{
	uint64_t begin = added > EVENTS_KEPT ? added - EVENTS_KEPT : 0, end = added;

	while (begin < end) {
		uint64_t middle = begin + (end - begin) / 2;

		if (ring[middle % EVENTS_KEPT].seq > since)
			end = middle;
		else
			begin = middle + 1;
	}
	return begin < added ? &ring[begin % EVENTS_KEPT] : NULL;
}

const struct event *event_history_after(const struct event_history *h, uint64_t since)
{
	const struct event *oldest = NULL;

	for (uint32_t i = 0; i < EVENT_CLASS_COUNT && since < h->last_seq; i++) {
		const struct event *e = ring_after(h->rings[i], h->added[i], since);

		if (e != NULL && (oldest == NULL || e->seq < oldest->seq))
			oldest = e;
	}
	return oldest;
}

const struct event *event_history_recent(const struct event_history *h, enum event_class which,
					 uint32_t skip)
{
	if (skip >= h->added[which] || skip >= EVENTS_KEPT)
		return NULL;
	return &h->rings[which][(h->added[which] - 1 - skip) % EVENTS_KEPT];
}
