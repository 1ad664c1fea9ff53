/* SPDX-License-Identifier: Apache-2.0 */
/* The events of a site or of one shard, and whoever waits for them. */
#ifndef TS_EVENT_EVENT_LOG_H
#define TS_EVENT_EVENT_LOG_H

#include "engine/base/op.h"
#include "engine/port/env.h"
#include "engine/shard/event/event_history.h"

struct event_log {
	struct env *env;
	char site[SITE_NAME_BYTES_MAX + 1];
	struct op *watcher; /* woken at each event; may be NULL */
	struct event_history history;
};

/* Completes `e` with its number, time and the given texts, logs it and keeps it. */
void event_log_publish(struct event_log *l, struct event *e, const char *group, const char *from,
		       const char *to);
void event_log_audit(struct event_log *l, const char *group, const char *who, const char *result,
		     const char *request);
/* After events were added to the history directly. */
void event_log_changed(const struct event_log *l);
/* The oldest kept event with seq > since; false: none yet. */
bool event_log_after(const struct event_log *l, uint64_t since, struct event *ret);

/* Wake `op` at each new event.  There is one watcher. */
static inline void event_log_watch(struct event_log *log, struct op *op)
{
	log->watcher = op;
}

#endif
