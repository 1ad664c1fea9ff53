/* SPDX-License-Identifier: Apache-2.0 */
/* Recording Kubernetes events; see event.c. */
#ifndef TS_KUBE_EVENT_H
#define TS_KUBE_EVENT_H

#include "tools/lib/kube/kube.h"

#define KUBE_EVENT_REPEAT_S 300

struct kube_event {
	const char *component, *kind, *reason, *message;
	const json_t *object;
	bool warning;
	const char *occasion; /* tells apart events that have the same text; may be NULL */
};

/* False if this process has recently recorded the same event. */
bool kube_event_is_due(const struct kube_event *event);
MUST_CHECK int kube_event_record(struct kube *k, const struct kube_event *event);
void kube_events_forget(void); /* every event is due again */

#endif
