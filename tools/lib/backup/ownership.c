/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Ownership records.
 *
 * Each change of a group's owner creates the object of the next generation with a conditional write, so
 * of two clusters that try at once, one fails.  Records are never changed or removed.  Some S3 servers
 * ignore the condition, so we test it before we rely on it.
 */
#include "tools/lib/backup/ownership.h"

#include "engine/base/size.h"
#include "tools/lib/backup/catalog.h"

#define RECORD_KEY OWNERS "%s/%010lld"
#define PROBE_KEY "conditional-write"
#define RECORD_BYTES_MAX 4096U

static int note_record(void *groups, const struct bucket_entry *entry, struct ts_error *error)
{
	const char *name = entry->key + strlen(OWNERS);
	size_t bytes = strcspn(name, "/");
	char group[NAME_BYTES];
	int64_t generation;

	if (entry->is_debris || name[bytes] != '/' || !name_bytes_valid(name, bytes))
		return 0;
	FORMAT(group, "%.*s", (int)bytes, name);
	generation = strtoll(name + bytes + 1, NULL, 10);
	if (generation > member_number(groups, group))
		json_object_set_new(groups, group, json_integer(generation));
	return 0;
}

int ownership_list(struct backup_repo *repo, json_t *groups, struct ts_error *error)
{
	return repo->bucket->list(repo->bucket, OWNERS, true, note_record, groups, error);
}

int ownership_decode(const char *key, const struct blob *blob, struct ownership *ret,
		     struct ts_error *error)
{
	json_t *document = json_loadb((char *)blob->data + OBJECT_HEADER_BYTES,
				      blob->bytes - OBJECT_HEADER_BYTES, 0, NULL);

	ret->generation = strtoll(strrchr(key, '/') + 1, NULL, 10);
	ret->locked_until_s = blob->locked_until_s;
	ret->replaced = member_number(document, "replaced");
	COPY(ret->base, member_text(document, "base"));
	COPY(ret->cluster, member_text(document, "cluster"));
	COPY(ret->group_id, member_text(document, "group_id"));
	COPY(ret->final, member_text(document, "final"));
	ret->first_lsn = member_number(document, "first_lsn");
	ret->forced = member_number(document, "forced");
	ret->point_s = member_number(document, "point");
	json_decref(document);
	return ret->group_id[0] != '\0'
		       ? 0
		       : FAIL(error, "corrupt", "object %s is not an ownership record", key);
}

static int load(struct backup_repo *repo, const char *group, struct ownership *record,
		struct ts_error *error)
{
	uint8_t data[RECORD_BYTES_MAX];
	struct blob blob = {.data = data, .capacity = sizeof(data)};
	char key[KEY_BYTES];

	FORMAT(key, RECORD_KEY, group, (long long)record->generation);
	if (object_get(repo, repo->bucket, key, object_decrypt, &blob, error) < 0)
		return -1;
	return ownership_decode(key, &blob, record, error);
}

int ownership_read(struct backup_repo *repo, const char *group, struct ownership *ret,
		   struct ts_error *error)
{
	json_t *groups = json_object();
	char prefix[KEY_BYTES];
	int rc;

	FORMAT(prefix, OWNERS "%s/", group);
	rc = repo->bucket->list(repo->bucket, prefix, true, note_record, groups, error);
	*ret = (struct ownership){.generation = member_number(groups, group)};
	json_decref(groups);
	return rc < 0 || ret->generation == 0 ? rc : load(repo, group, ret, error);
}

static int check_conditional_writes(struct backup_repo *repo, struct ts_error *error)
{
	uint8_t content = '\n';

	for (int attempt = 0; attempt < 2; attempt++)
		if (repo->bucket->put(repo->bucket, PROBE_KEY,
				      &(struct blob){.data = &content, .bytes = 1}, true,
				      error) < 0)
			return ts_error_is(error, "exists") ? 0 : -1;
	return FAIL(error, "unsupported",
		    "cannot record an owner in %s: the server ignores If-None-Match",
		    repo->target.location);
}

int ownership_append(struct backup_repo *repo, const char *group, const struct ownership *record,
		     struct ts_error *error)
{
	json_t *document =
		json_pack("{ss ss ss sI sI sI ss sI}", "cluster", record->cluster, "group_id",
			  record->group_id, "final", record->final, "first_lsn",
			  (json_int_t)record->first_lsn, "forced", (json_int_t)record->forced,
			  "point", (json_int_t)record->point_s, "base", record->base, "replaced",
			  (json_int_t)record->replaced);
	struct ownership stored = {.generation = record->generation};
	uint8_t data[RECORD_BYTES_MAX] = {0};
	struct blob blob = {
		.data = data, .bytes = OBJECT_HEADER_BYTES, .locked_until_s = lock_deadline(repo)};
	char key[KEY_BYTES];

	blob.bytes += json_dumpb(document, (char *)data + blob.bytes, sizeof(data) - blob.bytes,
				 JSON_COMPACT);
	json_decref(document);
	FORMAT(key, RECORD_KEY, group, (long long)record->generation);
	if (check_conditional_writes(repo, error) < 0 ||
	    object_encrypt(repo, key, &blob, error) < 0)
		return -1;
	/* A request that was repeated after a lost reply finds its own object. */
	if ((repo->bucket->put(repo->bucket, key, &blob, true, error) < 0 &&
	     !ts_error_is(error, "exists")) ||
	    load(repo, group, &stored, error) < 0)
		return -1;
	if (strcmp(stored.group_id, record->group_id) != 0 ||
	    strcmp(stored.final, record->final) != 0)
		return FAIL(error, "conflict", "cluster %s has just changed the ownership of %s",
			    stored.cluster, group);
	return 0;
}
