/* SPDX-License-Identifier: Apache-2.0 */
/* A snapshot between a pre hook and a post hook.  Policies and applications supply the steps. */
#ifndef TS_COMMON_HOOKED_SNAPSHOT_H
#define TS_COMMON_HOOKED_SNAPSHOT_H

#include "tools/lib/common/error.h"

struct hooked_snapshot {
	/* This first records the duty to run the post hook, so that it survives a crash. */
	int (*pre)(struct hooked_snapshot *s, struct ts_error *error);
	int (*create)(struct hooked_snapshot *s, struct ts_error *error);
	int (*post)(struct hooked_snapshot *s, bool created, struct ts_error *error);
	const char *name;
	bool exists;	       /* from an interrupted attempt, so only the post hook is left */
	bool despite_pre_hook; /* create the snapshot even if that hook fails */
	/* Results. */
	bool post_failed;
	struct ts_error hook_error; /* of the last hook that failed; otherwise its message is "" */
};

/* Returns 0 if the snapshot was created, whatever became of the post hook. */
MUST_CHECK int hooked_snapshot_take(struct hooked_snapshot *s, struct ts_error *error);

#endif
