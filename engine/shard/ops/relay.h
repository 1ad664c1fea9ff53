/* SPDX-License-Identifier: Apache-2.0 */
/* The changes that a drill or backup at any site needs from the group's primary. */
#ifndef TS_VOLUME_RELAY_H
#define TS_VOLUME_RELAY_H

#include "engine/shard/ops/objects.h"

struct link_msg;

/* SITE is the requesting site.  Numbered as ProtectRelay.Action in admin.proto. */
enum relay_action {
	RELAY_RESULT, /* set the group's label protect/site/SITE/NAME, or remove it for "" */
	RELAY_SNAPSHOT_CREATE, /* the snapshot drill-SITE-NAME */
	RELAY_SNAPSHOT_DELETE,
};

struct relay_request {
	enum relay_action action;
	const char *name, *value;
};

/* 0 means sent, not applied.  -ERR_NOT_FOUND, -ERR_INVALID, -ERR_CLOSED, -ERR_UNSUPPORTED. */
MUST_CHECK int conductor_relay(struct conductor *c, const char *group,
			       const struct relay_request *request);
void relay_receive(struct conductor *c, const struct link_msg *m);

/* Record an event of kind "policy" for the agent. */
void conductor_agent_event(struct conductor *c, const char *group, const char *subject, bool failed,
			   const char *text);

#endif
