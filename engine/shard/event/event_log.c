/* SPDX-License-Identifier: Apache-2.0 */
/* Publishing events: each goes to the daemon's log, to the history and to the admin server. */
#include "engine/shard/event/event_log.h"

#include <stdio.h>

#include "engine/base/log.h"
#include "engine/port/clock.h"

const char *event_kind_word(enum event_kind k)
{
	static const char *const words[] = {
		[EVENT_ROLE] = "role",	     [EVENT_EPOCH] = "epoch", [EVENT_ISR] = "isr",
		[EVENT_PEER] = "peer",	     [EVENT_STORE] = "store", [EVENT_POLICY] = "policy",
		[EVENT_REPAIR] = "repair",   [EVENT_LOSS] = "loss",   [EVENT_SNAPSHOT] = "snapshot",
		[EVENT_SERVICE] = "service", [EVENT_AUDIT] = "audit"};

	return words[k];
}

void event_log_changed(const struct event_log *l)
{
	event_history_sync(&l->history);
	if (l->watcher != NULL)
		op_wake(l->watcher);
}

void event_log_publish(struct event_log *l, struct event *e, const char *group, const char *from,
		       const char *to)
{
	bool names_group = group[0] != '\0' && e->kind != EVENT_AUDIT;

	e->seq = l->history.last_seq + 1;
	e->time = clock_wall(l->env->clock);
	snprintf(e->group, sizeof(e->group), "%s", group);
	snprintf(e->site, sizeof(e->site), "%s", l->site);
	snprintf(e->from, sizeof(e->from), "%s", from);
	snprintf(e->to, sizeof(e->to), "%s", to);
	log_info(l->env->log, "volume", "%s%s%s %s -> %s: %s", event_kind_word(e->kind),
		 names_group ? " of group " : "", names_group ? group : "", from, to, e->reason);
	event_history_add(&l->history, e);
	event_log_changed(l);
}

void event_log_audit(struct event_log *l, const char *group, const char *who, const char *result,
		     const char *request)
{
	struct event e = {.kind = EVENT_AUDIT};

	snprintf(e.reason, sizeof(e.reason), "%s", request);
	event_log_publish(l, &e, group, who, result);
}

bool event_log_after(const struct event_log *l, uint64_t since, struct event *ret)
{
	const struct event *e;

	event_history_sync(&l->history);
	e = event_history_after(&l->history, since);
	if (e != NULL)
		*ret = *e;
	return e != NULL;
}
