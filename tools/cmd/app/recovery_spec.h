/* SPDX-License-Identifier: Apache-2.0 */
/* What the spec of a Recovery asks for; see recovery_spec.c.  Nothing here does I/O. */
#ifndef TS_APP_RECOVERY_SPEC_H
#define TS_APP_RECOVERY_SPEC_H

#include "tools/cmd/app/once.h"

enum recovery_step {
	STEP_NONE,
	STEP_PLAN,  /* a dry run */
	STEP_START, /* everything except the wait for the pods */
	STEP_WAIT,
};

const char *spec_run_id(const json_t *object); /* "" without a run */
int64_t spec_until_s(const json_t *object);
bool spec_is_for_cluster(const json_t *object, const char *cluster);
/* Whether STEP_WAIT follows STEP_START. */
bool spec_waits(const json_t *object);

/*
 * The namespaces to act on, in order, as {name, group, obstacle, recorded}.  Each of `applications` has
 *   namespace, group, owner
 *   recoverable  `app failover --all` would take it
 *   recorded     its group has the ID of the run, or has moved on after a later version of it
 *   moved        it is where some run of this object has put it
 */
json_t *spec_select(const json_t *object, const char *cluster, const json_t *applications);
/* The command line for one of them. */
json_t *spec_command(const json_t *object, const json_t *item, enum recovery_step step);
/* Text of a command, with the names of fields in place of its options. */
const char *spec_translate(const char *text);

#endif
