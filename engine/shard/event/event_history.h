/* SPDX-License-Identifier: Apache-2.0 */
/* The recent events of a site.  A history that is filled with zeroes is empty. */
#ifndef TS_VOLUME_EVENT_HISTORY_H
#define TS_VOLUME_EVENT_HISTORY_H

#include "engine/shard/event/event.h"

enum event_class {
	EVENT_CLASS_FAILOVER,
	EVENT_CLASS_STATE,
	EVENT_CLASS_ROUTINE,
	EVENT_CLASS_AUDIT,
	EVENT_CLASS_COUNT
};

struct event_history {
	uint64_t last_seq;
	uint64_t added[EVENT_CLASS_COUNT];
	/* Lets the daemon save new events and restore old ones.  Never blocks; may be NULL. */
	void (*sync)(void *arg);
	void *sync_arg;
	struct event rings[EVENT_CLASS_COUNT][EVENTS_KEPT];
};

enum event_class event_class_of(const struct event *e);

/* e->seq must exceed last_seq. */
void event_history_add(struct event_history *h, const struct event *e);
/* Adds the events of `from` that follow `since`, with their numbers raised by `shift`. */
void event_history_copy(struct event_history *h, const struct event_history *from, uint64_t since,
			uint64_t shift);
void event_history_clear(struct event_history *h);
void event_history_sync(const struct event_history *h);

/* These return NULL if there is no such event.  The result is valid until the history changes. */
const struct event *event_history_after(const struct event_history *h, uint64_t since);
const struct event *event_history_recent(const struct event_history *h, enum event_class which,
					 uint32_t skip);

#endif
