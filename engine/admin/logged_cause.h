/* SPDX-License-Identifier: Apache-2.0 */
/* What the daemon has logged about the cause of a group's state; see logged_cause.c. */
#ifndef TS_ADMIN_LOGGED_CAUSE_H
#define TS_ADMIN_LOGGED_CAUSE_H

#include "engine/state/status.h"

struct admin_server;

struct logged_warning {
	char module[16];
	char text[320];
	uint64_t age_s; /* since it was last logged */
};

struct logged_cause {
	struct logged_warning warning;
	/* The disconnected site that it concerns, if a change of configuration cures it; else NULL. */
	const char *misconfigured_site;
};

/* Returns false if the group is healthy or nothing relevant was logged. */
bool logged_cause_find(const struct admin_server *s, const struct group_status *g,
		       struct logged_cause *ret);

#endif
