/* SPDX-License-Identifier: Apache-2.0 */
/* Problems and failovers in the formats of Alertmanager and Slack; see alerts.c. */
#ifndef TS_NODE_ALERTS_H
#define TS_NODE_ALERTS_H

#include <jansson.h>
#include <time.h>

#include "engine/shard/event/event.h"

/* Starts zeroed.  Each set is a JSON object of problems, or NULL. */
struct alerts {
	json_t *seen;	   /* by the last survey */
	json_t *firing;	   /* by the last two */
	json_t *delivered; /* what the receiver takes to be firing */
	time_t delivered_at;
};

struct alert_batch {
	const char *site;
	const struct event *events;
	uint32_t event_count;
	time_t now;
};

/* `problems` is an array from dashboard_site_problems, and is borrowed. */
void alerts_update(struct alerts *a, const json_t *problems);
/* The next request.  JSON null: there is nothing to send.  NULL: out of memory. */
json_t *alerts_for_alertmanager(const struct alerts *a, const struct alert_batch *batch);
json_t *alerts_for_slack(const struct alerts *a, const struct alert_batch *batch);
void alerts_delivered(struct alerts *a, time_t now);
void alerts_clear(struct alerts *a);

#endif
