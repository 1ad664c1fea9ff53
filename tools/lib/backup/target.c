/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A site's backup targets.  Each of its own is one JSON file, STATE/targets/NAME.  Those of the cluster
 * are directories that the daemon writes, and count unless the site has one of the same name.
 */
#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <sys/mman.h>
#include <unistd.h>

#include "proto/settings.h"
#include "tools/lib/backup/backup.h"

json_t *backup_target_document(const struct backup_target *t)
{
	return json_pack("{ss ss ss ss ss ss ss sI ss sI si si ss ss ss ss sb}", "name", t->name,
			 "location", t->location, "key_file", t->key_file, "endpoint", t->endpoint,
			 "region", t->region, "ca_file", t->ca_file, "credentials_file",
			 t->credentials_file, "lock_seconds", (json_int_t)t->lock_s, "lock_mode",
			 t->lock_governance ? "governance" : "compliance", "bandwidth",
			 (json_int_t)t->bandwidth_bytes_s, "jobs", (int)t->jobs, "verify_seconds",
			 (int)t->verify_s, "profile", t->profile, "sse", t->sse, "sse_key",
			 t->sse_key, "storage_class", t->storage_class, "read_only", t->read_only);
}

static int explain_missing(const char *name, struct ts_error *error)
{
	if (!ts_error_is(error, "not_found"))
		return -1;
	return FAIL_HINT(
		error, "not_found",
		"Run 'twinshore backup target add' with --cluster, or at every site that uses the target.",
		"backup target %s is not defined at this site", name);
}

void backup_target_decode(const char *name, const json_t *document, bool shared,
			  struct backup_target *ret)
{
	*ret = (struct backup_target){.shared = shared};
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
	ret->read_only = json_is_true(json_object_get(document, "read_only"));
	ret->lock_s = member_number(document, "lock_seconds");
	ret->lock_governance = strcmp(member_text(document, "lock_mode"), "governance") == 0;
	ret->bandwidth_bytes_s = (uint64_t)member_number(document, "bandwidth");
	ret->jobs = (uint32_t)member_number(document, "jobs");
	ret->verify_s = json_object_get(document, "verify_seconds") != NULL
				? (uint32_t)member_number(document, "verify_seconds")
				: BACKUP_VERIFY_S_DEFAULT;
	if (shared)
		ret->key_file[0] = ret->credentials_file[0] = ret->ca_file[0] = '\0';
}

static int keep_in_memory(const Adm__Setting *s, const char *field, char ret[PATH_BYTES],
			  struct ts_error *error)
{
	ProtobufCBinaryData value = setting_field(s, field);
	int fd;

	if (value.len == 0)
		return 0;
	fd = memfd_create(field, MFD_CLOEXEC);
	if (fd < 0 || write(fd, value.data, value.len) != (ssize_t)value.len)
		return FAIL_ERRNO(error, "keep in memory the target's", field);
	format_into(ret, PATH_BYTES, "/proc/self/fd/%d", fd);
	return 0;
}

int backup_target_from_setting(const char *name, const Adm__Setting *s, struct backup_target *ret,
			       struct ts_error *error)
{
	ProtobufCBinaryData text = setting_field(s, "document");
	json_t *document = json_loadb((const char *)text.data, text.len, 0, NULL);

	if (document == NULL)
		return FAIL(error, "not_found", "the cluster has no valid backup target %s", name);
	backup_target_decode(name, document, true, ret);
	json_decref(document);
	if (setting_field(s, "key").len == 0)
		return 0;
	if (keep_in_memory(s, "key", ret->key_file, error) < 0 ||
	    keep_in_memory(s, "credentials", ret->credentials_file, error) < 0)
		return -1;
	return keep_in_memory(s, "ca", ret->ca_file, error);
}

/* Leaves `ret` empty if the field is absent. */
static bool shared_file(const char *state, const char *name, const char *field,
			char ret[PATH_BYTES])
{
	format_into(ret, PATH_BYTES, "%s/" SETTINGS_DIRECTORY "/" SETTING_TARGET "%s/%s", state,
		    name, field);
	if (access(ret, F_OK) < 0 && errno == ENOENT)
		ret[0] = '\0';
	return ret[0] != '\0';
}

int backup_target_load(const char *state, const char *name, struct backup_target *ret,
		       struct ts_error *error)
{
	char path[PATH_MAX];
	json_t *document;
	bool shared;

	FORMAT(path, "%s/targets/%s", state, name);
	document = document_load(path, error);
	shared = document == NULL && ts_error_is(error, "not_found") &&
		 shared_file(state, name, "document", path);
	if (shared)
		document = document_load(path, error);
	if (document == NULL)
		return explain_missing(name, error);
	backup_target_decode(name, document, shared, ret);
	if (shared) {
		shared_file(state, name, "key", ret->key_file);
		shared_file(state, name, "credentials", ret->credentials_file);
		shared_file(state, name, "ca", ret->ca_file);
	}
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

static int is_shared_target(const struct dirent *entry)
{
	return starts_with(entry->d_name, SETTING_TARGET);
}

static void add_shared_names(const char *state, json_t *names)
{
	struct dirent **entries = NULL;
	char path[PATH_MAX];
	int count;

	FORMAT(path, "%s/" SETTINGS_DIRECTORY, state);
	count = scandir(path, &entries, is_shared_target, alphasort);
	for (int i = 0; i < count; i++) {
		const char *name = entries[i]->d_name + strlen(SETTING_TARGET);

		FORMAT(path, "%s/targets/%s", state, name);
		if (access(path, F_OK) < 0 && shared_file(state, name, "document", path))
			json_array_append_new(names, json_string(name));
		free(entries[i]);
	}
	free((void *)entries);
}

json_t *backup_target_names(const char *state, struct ts_error *error)
{
	json_t *names;
	char path[PATH_MAX];

	FORMAT(path, "%s/targets", state);
	names = directory_names(path);
	if (names == NULL)
		error_set_errno(error, "list", path);
	else
		add_shared_names(state, names);
	return names;
}
