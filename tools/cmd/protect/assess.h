/* SPDX-License-Identifier: Apache-2.0 */
/* Comparing a group's protection with its targets, for the loss of its primary site. */
#ifndef TS_PROTECT_ASSESS_H
#define TS_PROTECT_ASSESS_H

#include "tools/cmd/protect/tasks.h"

#define NO_TARGET (-1)

struct assessment {
	const struct context *context;
	const struct group_view *view;
	const Adm__Group *status;
	const Adm__Quorum *quorum;
	const char *agent_fault; /* NULL if the agent is running */
	struct tasks tasks;
	int64_t rpo_s, rto_s; /* the targets */
	int64_t drill_age_s;  /* an older drill proves nothing */
	/* Results: */
	json_t *checks; /* {check, result: ok | warning | miss, detail} */
	bool missed;
};

void assess_group(struct assessment *a);
bool fails_over_automatically(const struct assessment *a);
/* The replica that a link in the status stands for.  A secondary describes itself by its primary. */
const char *replica_name(const struct assessment *a, const Adm__Peer *peer);

/* --- dr_plan.c: Markdown --- */

void dr_plan_begin(FILE *out, const struct context *c);
void dr_plan_add(FILE *out, const struct assessment *a);

#endif
