/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Renaming the volumes of a standby.
 *
 * Renames can form chains and cycles, so a volume whose name another one needs first steps aside to a
 * temporary name.  A rename survives a rollback.  Each volume therefore remembers its name at the recovery
 * point in a label, and gets it back if the apply is undone.
 */
#include "tools/lib/backup/standby.h"

#define FORMER_NAME STANDBY_PREFIX "name" /* of a volume: "SNAPSHOT NAME" */

static int rename_volume(const struct standby *s, const char *from, const char *to,
			 struct ts_error *error)
{
	return standby_call(s,
			    REQUEST_OF(RENAME, rename, .group = s->group, .volume = (char *)from,
				       .to = (char *)to),
			    error);
}

static bool is_wanted(json_t *renames, const char *name)
{
	for (void *i = json_object_iter(renames); i != NULL; i = json_object_iter_next(renames, i))
		if (strcmp(json_string_value(json_object_iter_value(i)), name) == 0)
			return true;
	return false;
}

static int rename_all(const struct standby *s, json_t *renames, struct ts_error *error)
{
	json_t *direct = json_object();
	int rc = 0;

	for (void *i = json_object_iter(renames); rc == 0 && i != NULL;
	     i = json_object_iter_next(renames, i)) {
		const char *name = json_object_iter_key(i);
		char aside[NAME_BYTES];

		FORMAT(aside, "renaming-%s-%zu", s->token, json_object_size(direct));
		if (is_wanted(renames, name)) {
			rc = rename_volume(s, name, aside, error);
			name = aside;
		}
		json_object_set(direct, name, json_object_iter_value(i));
	}
	for (void *i = json_object_iter(direct); rc == 0 && i != NULL;
	     i = json_object_iter_next(direct, i))
		rc = rename_volume(s, json_object_iter_key(i),
				   json_string_value(json_object_iter_value(i)), error);
	json_decref(direct);
	return rc;
}

int standby_rename_volumes(const struct standby *s, json_t *renames, struct ts_error *error)
{
	for (void *i = json_object_iter(renames); i != NULL;
	     i = json_object_iter_next(renames, i)) {
		char former[2 * NAME_BYTES];

		FORMAT(former, "%s %s", s->state.snapshot, json_object_iter_key(i));
		if (standby_set_label(s, json_object_iter_key(i), FORMER_NAME, former, error) < 0)
			return -1;
	}
	return rename_all(s, renames, error);
}

int standby_restore_names(const struct standby *s, struct ts_error *error)
{
	json_t *volumes = standby_list(s, ADM__OBJECT_KIND__VOLUME, error),
	       *renames = json_object();
	char prefix[2 * NAME_BYTES];
	int rc;

	FORMAT(prefix, "%s ", s->state.snapshot);
	for (void *i = json_object_iter(volumes); i != NULL;
	     i = json_object_iter_next(volumes, i)) {
		const char *former = member_text(
			json_object_get(json_object_iter_value(i), "labels"), FORMER_NAME);

		if (starts_with(former, prefix) &&
		    strcmp(former + strlen(prefix), json_object_iter_key(i)) != 0)
			json_object_set_new(renames, json_object_iter_key(i),
					    json_string(former + strlen(prefix)));
	}
	rc = volumes != NULL ? rename_all(s, renames, error) : -1;
	json_decref(volumes);
	json_decref(renames);
	return rc;
}
