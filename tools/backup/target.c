/* SPDX-License-Identifier: Apache-2.0 */
/* A site's backup targets.  Each is one JSON file, STATE/targets/NAME. */
#include <limits.h>
#include <unistd.h>

#include "tools/backup/backup.h"

json_t *backup_target_document(const struct backup_target *t)
{
	return json_pack("{ss ss ss ss ss ss ss sI ss sI si si ss ss ss ss}", "name", t->name,
			 "location", t->location, "key_file", t->key_file, "endpoint", t->endpoint,
			 "region", t->region, "ca_file", t->ca_file, "credentials_file",
			 t->credentials_file, "lock_seconds", (json_int_t)t->lock_s, "lock_mode",
			 t->lock_governance ? "governance" : "compliance", "bandwidth",
			 (json_int_t)t->bandwidth_bytes_s, "jobs", (int)t->jobs, "verify_seconds",
			 (int)t->verify_s, "profile", t->profile, "sse", t->sse, "sse_key",
			 t->sse_key, "storage_class", t->storage_class);
}

static int explain_missing(const char *name, struct ts_error *error)
{
	if (!ts_error_is(error, "not_found"))
		return -1;
	return FAIL_HINT(error, "not_found",
			 "Run 'twinshore backup target add' at every site that uses the target.",
			 "backup target %s is not defined at this site", name);
}

int backup_target_load(const char *state, const char *name, struct backup_target *ret,
		       struct ts_error *error)
{
	char path[PATH_MAX];
	json_t *document;

	FORMAT(path, "%s/targets/%s", state, name);
	document = document_load(path, error);
	if (document == NULL)
		return explain_missing(name, error);
	*ret = (struct backup_target){0};
	COPY(ret->name, name);
	COPY(ret->location, member_text(document, "location"));
	COPY(ret->key_file, member_text(document, "key_file"));
	COPY(ret->endpoint, member_text(document, "endpoint"));
	COPY(ret->region, member_text(document, "region"));
	COPY(ret->ca_file, member_text(document, "ca_file"));
	COPY(ret->credentials_file, member_text(document, "credentials_file"));
	COPY(ret->profile, member_text(document, "profile"));
	COPY(ret->sse, member_text(document, "sse"));
	COPY(ret->sse_key, member_text(document, "sse_key"));
	COPY(ret->storage_class, member_text(document, "storage_class"));
	ret->lock_s = member_number(document, "lock_seconds");
	ret->lock_governance = strcmp(member_text(document, "lock_mode"), "governance") == 0;
	ret->bandwidth_bytes_s = (uint64_t)member_number(document, "bandwidth");
	ret->jobs = (uint32_t)member_number(document, "jobs");
	ret->verify_s = json_object_get(document, "verify_seconds") != NULL
				? (uint32_t)member_number(document, "verify_seconds")
				: BACKUP_VERIFY_S_DEFAULT;
	json_decref(document);
	return 0;
}

int backup_target_save(const char *state, const struct backup_target *target,
		       struct ts_error *error)
{
	char path[PATH_MAX];

	FORMAT(path, "%s/targets/%s", state, target->name);
	return document_save(path, backup_target_document(target), error);
}

int backup_target_remove(const char *state, const char *name, struct ts_error *error)
{
	char path[PATH_MAX];

	FORMAT(path, "%s/targets/%s", state, name);
	if (unlink(path) == 0)
		return 0;
	error_set_errno(error, "remove", path);
	return explain_missing(name, error);
}

json_t *backup_target_names(const char *state, struct ts_error *error)
{
	json_t *names;
	char path[PATH_MAX];

	FORMAT(path, "%s/targets", state);
	names = directory_names(path);
	if (names == NULL)
		error_set_errno(error, "list", path);
	return names;
}
