/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Kubernetes events.
 *
 * An event's name is a digest of its object and its text, so a repetition updates it, also after a restart
 * or from another replica.  Events expire after an hour, so one that still holds is due every few minutes.
 */
#include "tools/lib/kube/event.h"

#define NAME_DIGITS 24U

static thread_local json_t *recorded; /* name of an event: when it was last recorded */

static const char *name_of(const struct kube_event *e)
{
	const char *text = format("%s %s %s%s", text_at(e->object, "metadata.uid"), e->reason,
				  e->message, or_else(e->occasion, ""));

	return format("twinshore.%s", digest_of(text, NAME_DIGITS));
}

bool kube_event_is_due(const struct kube_event *event)
{
	const char *key;
	json_t *when;
	void *next;

	if (recorded == NULL)
		recorded = json_object();
	json_object_foreach_safe(recorded, next, key, when)
		if (json_integer_value(when) + KUBE_EVENT_REPEAT_S <= wall_s())
			json_object_del(recorded, key);
	return event->object != NULL && !has_key(recorded, name_of(event));
}

int kube_event_record(struct kube *k, const struct kube_event *e)
{
	const char *name = name_of(e), *now = time_of(wall_s());
	const char *path = format("/api/v1/namespaces/%s/events",
				  or_else(text_at(e->object, "metadata.namespace"), "default"));
	json_t *call = kube_call(
		"POST", path,
		PACK("{s{ss} s{ss ss sO sO* ss} ss ss so s{ss} ss ss si}", "metadata", "name", name,
		     "involvedObject", "apiVersion", "v1", "kind", e->kind, "name",
		     at(e->object, "metadata.name"), "namespace",
		     at(e->object, "metadata.namespace"), "uid", text_at(e->object, "metadata.uid"),
		     "type", e->warning ? "Warning" : "Normal", "reason", e->reason, "message",
		     json_string_nocheck(e->message), "source", "component", e->component,
		     "firstTimestamp", now, "lastTimestamp", now, "count", 1));
	int rc = kube_run(k, PACK("[O]", call));

	if (rc == 0 && number_at(call, "status") == HTTP_CONFLICT) {
		call = kube_call("PATCH", format("%s/%s", path, name),
				 PACK("{ss}", "lastTimestamp", now));
		rc = kube_run(k, PACK("[O]", call));
	}
	if (rc < 0 || (!kube_succeeded(call) && kube_fail(call) < 0))
		return -1;
	json_object_set_new(recorded, name, json_integer(wall_s()));
	return 0;
}

void kube_events_forget(void)
{
	json_object_clear(recorded);
}
