/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A site's cache of the points and layers in an S3 bucket.
 *
 * Backup and prune both load a group's whole catalog, and prune reloads it after each step.  The
 * listings still decide which objects exist; the cache only saves downloading one whose version,
 * size and time are unchanged.  Each entry carries a keyed fingerprint of those facts and of its
 * text, so a damaged or foreign cache file causes misses and nothing worse.
 *
 * Decay does not show in a listing, so entries expire.  A backup rereads every layer, because it
 * builds on them, and the prune that follows it reuses them.  List, verify and restore never use
 * the cache, and neither does a directory, where a read costs no request.
 */
#include <limits.h>
#include <sys/param.h>

#include "tools/lib/backup/catalog.h"

#define LAYER_AGE_S_MAX 86400
#define POINT_AGE_S_MAX (7 * 86400)

struct metadata_cache {
	char path[PATH_MAX];
	bool trusts_layers;
	pthread_mutex_t mutex;
	json_t *saved, *current; /* entries by key, from the file and of this operation */
};

void backup_use_state(struct backup_repo *repo, const char *state)
{
	COPY(repo->state, state);
}

void metadata_cache_open(struct backup_repo *repo, const char *group, bool trusts_layers)
{
	struct metadata_cache *m;
	struct ts_error ignored;

	if (repo->target.location[0] == '/')
		return;
	m = repo->cache = allocate(sizeof(*m));
	m->trusts_layers = trusts_layers;
	m->current = json_object();
	pthread_mutex_init(&m->mutex, NULL);
	if (repo->state[0] == '\0')
		return;
	FORMAT(m->path, "%s/cache/%s/%s", repo->state, repo->target.name, group);
	m->saved = document_load(m->path, &ignored);
}

void metadata_cache_close(struct backup_repo *repo)
{
	struct metadata_cache *m = repo->cache;
	struct ts_error ignored;

	if (m == NULL)
		return;
	if (m->path[0] != '\0' && json_object_size(m->current) > 0)
		(void)!document_save(m->path, json_incref(m->current), &ignored);
	json_decref(m->saved);
	json_decref(m->current);
	pthread_mutex_destroy(&m->mutex);
	free(m);
	repo->cache = NULL;
}

static void entry_check(const struct transfer *t, const json_t *entry, char ret[ID_BYTES])
{
	const char *text = member_text(entry, "text");
	uint8_t digest[FINGERPRINT_BYTES];
	char facts[3 * KEY_BYTES];

	object_fingerprint(t->pipeline->repo, text, strlen(text), digest);
	hex_format(digest, sizeof(digest), ret);
	FORMAT(facts, "%s %s %s %llu %lld %lld", ret, t->entry.key, t->entry.version,
	       (unsigned long long)t->entry.bytes, (long long)t->entry.modified_s,
	       (long long)member_number(entry, "locked_until"));
	object_fingerprint(t->pipeline->repo, facts, strlen(facts), digest);
	hex_format(digest, sizeof(digest), ret);
}

static bool entry_matches(const struct transfer *t, const json_t *entry)
{
	char check[ID_BYTES];

	if (entry == NULL)
		return false;
	entry_check(t, entry, check);
	return strcmp(check, member_text(entry, "check")) == 0;
}

static bool entry_is_recent(const struct transfer *t, const json_t *entry)
{
	const struct backup_repo *repo = t->pipeline->repo;
	int64_t now_s = wall_s(), age_s = now_s - member_number(entry, "read");
	int64_t locked_until_s = member_number(entry, "locked_until");
	bool is_point = !starts_with(t->entry.key, "layers/"); /* or an ownership record */
	int64_t limit_s = is_point ? POINT_AGE_S_MAX : LAYER_AGE_S_MAX;

	if (repo->target.verify_s != 0)
		limit_s = MIN(limit_s, repo->target.verify_s);
	/* A lock can be extended without a trace in the listing. */
	if ((repo->target.lock_s != 0 || locked_until_s != 0) && locked_until_s <= now_s)
		return false;
	return (is_point || repo->cache->trusts_layers) && age_s >= 0 && age_s < limit_s;
}

static bool take_cached(struct metadata_cache *m, struct transfer *t)
{
	json_t *entry = json_object_get(m->current, t->entry.key);
	size_t bytes;

	if (!entry_matches(t, entry)) {
		entry = json_object_get(m->saved, t->entry.key);
		if (!entry_matches(t, entry) || !entry_is_recent(t, entry))
			return false;
		json_object_set(m->current, t->entry.key, entry);
	}
	bytes = strlen(member_text(entry, "text"));
	memcpy(t->blob.data + OBJECT_HEADER_BYTES, member_text(entry, "text"), bytes);
	t->blob.bytes = OBJECT_HEADER_BYTES + bytes;
	t->blob.locked_until_s = member_number(entry, "locked_until");
	return true;
}

static void remember(struct metadata_cache *m, const struct transfer *t)
{
	json_t *entry = json_pack("{ss% sI sI}", "text", t->blob.data + OBJECT_HEADER_BYTES,
				  t->blob.bytes - OBJECT_HEADER_BYTES, "read", (json_int_t)wall_s(),
				  "locked_until", (json_int_t)t->blob.locked_until_s);
	char check[ID_BYTES];

	entry_check(t, entry, check);
	json_object_set_new(entry, "check", json_string(check));
	json_object_set_new(m->current, t->entry.key, entry);
}

int metadata_get(struct transfer *t)
{
	struct backup_repo *repo = t->pipeline->repo;
	struct metadata_cache *m = repo->cache;
	bool cached = false;

	if (m != NULL) {
		pthread_mutex_lock(&m->mutex);
		cached = take_cached(m, t);
		pthread_mutex_unlock(&m->mutex);
	}
	if (cached)
		return 0;
	if (object_get(repo, t->bucket, t->entry.key, object_decrypt, &t->blob, &t->error) < 0)
		return -1;
	if (m != NULL) {
		pthread_mutex_lock(&m->mutex);
		remember(m, t);
		pthread_mutex_unlock(&m->mutex);
	}
	return 0;
}

void metadata_forget(struct backup_repo *repo, const char *key)
{
	if (repo->cache == NULL)
		return;
	pthread_mutex_lock(&repo->cache->mutex);
	json_object_del(repo->cache->saved, key);
	json_object_del(repo->cache->current, key);
	pthread_mutex_unlock(&repo->cache->mutex);
}
