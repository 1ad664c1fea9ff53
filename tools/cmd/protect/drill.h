/* SPDX-License-Identifier: Apache-2.0 */
/* Recovery drills at the context's site. */
#ifndef TS_PROTECT_DRILL_H
#define TS_PROTECT_DRILL_H

#include "tools/cmd/protect/jobs.h"

#define DRILL_TIMEOUT_S_DEFAULT 3600u

struct drill_plan {
	const char *group;
	const char *snapshot; /* or backup; "": the most recent state that this site can recover */
	const char *from;     /* a backup target; "": this site's replica */
	const char *hook;     /* the check; "": none */
	const char *command;  /* or a shell command; may be NULL */
	uint32_t timeout_s;   /* of the check */
};

/* Updates the outcome's measurements if the drill passes. */
MUST_CHECK int drill_run(const struct context *c, const struct drill_plan *plan, struct outcome *o,
			 struct ts_error *error);
/* Remove what killed drills have left behind. */
void drill_offer_cleanups(struct jobs *j);

#endif
