/* SPDX-License-Identifier: Apache-2.0 */
/* Running the administrator's programs with a deadline. */
#ifndef TS_PROTECT_HOOK_H
#define TS_PROTECT_HOOK_H

#include "tools/cmd/protect/context.h"

struct hook_call {
	const char *name;	   /* in the hook directory */
	const char *command;	   /* instead, a shell command that the invoking user has typed */
	const char *event, *group; /* the two arguments */
	json_t *environment;	   /* further variables; may be NULL; the call frees it */
	uint64_t timeout_ms;	   /* 0: hooks.timeout */
	bool kill_leftovers;	   /* end its background processes even if it succeeds */
};

/* Whether the hook can run at this site.  "not_found" if it does not exist. */
MUST_CHECK int hook_check(const struct context *c, const char *name, struct ts_error *error);
/* The error includes the end of the program's output. */
MUST_CHECK int hook_run(const struct context *c, const struct hook_call *call,
			struct ts_error *error);

#endif
