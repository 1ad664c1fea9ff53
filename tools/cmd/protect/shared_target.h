/* SPDX-License-Identifier: Apache-2.0 */
/* Backup targets that are settings of the cluster; see shared_target.c. */
#ifndef TS_PROTECT_SHARED_TARGET_H
#define TS_PROTECT_SHARED_TARGET_H

#include "proto/settings.h"
#include "tools/cmd/protect/command.h"
#include "tools/lib/cli/name_list.h"

/* The field "document" of a setting, or NULL. */
json_t *setting_document(const Adm__Setting *s);

/* Checks that the target can be shared, before anything is created for it. */
MUST_CHECK int shared_target_check(const struct backup_target *t, struct ts_error *error);
/* Stores the target with the content of its files. */
bool shared_target_store(struct invocation *v, const struct backup_target *t, int64_t check);

struct target_verdicts {
	struct name_list failed, unchecked; /* sites */
	char cause[PATH_BYTES];		    /* at the first that has failed */
};

/* Storing a target with a new `check` other than 0 makes every site try it.  This collects the results. */
MUST_CHECK int shared_target_await(struct invocation *v, int64_t check,
				   struct target_verdicts *ret);
MUST_CHECK int shared_target_fetch(const struct context *c, const char *name, bool with_secrets,
				   struct backup_target *ret, struct ts_error *error);

/*
 * The targets that a command can use: on a site's machine its own and the cluster's, and elsewhere the
 * cluster's.  The key and credentials of those require the admin role.
 */
json_t *usable_target_names(const struct context *c, struct ts_error *error);
MUST_CHECK int usable_target_load(const struct context *c, const char *name, bool with_secrets,
				  struct backup_target *ret, struct ts_error *error);

#endif
