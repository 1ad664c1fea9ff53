/* SPDX-License-Identifier: Apache-2.0 */
/*
 * S3 Object Lock for whole chains.
 *
 * A new point needs objects that were uploaded long ago, so their locks must be extended, at one
 * request each.  Deadlines are rounded up to a quarter of the lock period, so most backups find
 * nothing to extend.  Locks are set from the bottom up: packs, their layer, and then the point.  The
 * lock of a layer object therefore proves that its packs are locked at least as long.
 */
#include "tools/lib/backup/catalog.h"

#define STEP_S_MAX (10 * 86400)

int64_t lock_deadline(const struct backup_repo *repo)
{
	int64_t period = repo->target.lock_s, step = (period + 3) / 4;

	if (period <= 0)
		return 0;
	if (step > STEP_S_MAX)
		step = STEP_S_MAX;
	return ((wall_s() + period) / step + 1) * step;
}

int64_t lock_query(struct transfer *t)
{
	struct blob probe = {.data = t->blob.data, .capacity = OBJECT_PROBE_BYTES};
	struct ts_error ignored;

	return t->bucket->get(t->bucket, t->entry.key, t->entry.version, true, &probe, &ignored) ==
			       0
		       ? probe.locked_until_s
		       : 0;
}

static int lock_version(void *arg, struct transfer *t)
{
	int64_t until_s = *(const int64_t *)arg;

	if (t->bucket->lock(t->bucket, t->entry.key, t->entry.version, until_s, &t->error) == 0)
		return 0;
	if (ts_error_is(&t->error,
			"unsupported")) /* such a server may echo the headers of a lock */
		return -1;
	return lock_query(t) >= until_s ? 0 : -1; /* S3 refuses to shorten a lock */
}

static int lock_entry(void *arg, const struct bucket_entry *entry, struct ts_error *error)
{
	/* The prefix "config" can also match objects that are not ours. */
	if (entry->is_debris ||
	    (starts_with(entry->key, "config") && strcmp(entry->key, "config") != 0))
		return 0;
	return pipeline_submit(arg, entry, error);
}

static int lock_prefix(struct backup_repo *repo, const char *prefix, int64_t until_s,
		       struct ts_error *error)
{
	struct pipeline p = {repo, lock_version, NULL, &until_s};

	return pipeline_finish(
		&p, repo->bucket->list(repo->bucket, prefix, true, lock_entry, &p, error), error);
}

static int lock_objects(const struct catalog *c, const char *kind, const char *id, int64_t until_s,
			struct ts_error *error)
{
	char prefix[KEY_BYTES];

	FORMAT(prefix, "%s/%s/%s", kind, c->group, id);
	metadata_forget(c->repo, prefix);
	return lock_prefix(c->repo, prefix, until_s, error);
}

int lock_config(struct backup_repo *repo, int64_t until_s, struct ts_error *error)
{
	if (repo->config_locked_until_s >= until_s)
		return 0;
	if (lock_prefix(repo, CONFIG_COPY, until_s, error) < 0 ||
	    lock_prefix(repo, "config", until_s, error) < 0)
		return -1;
	repo->config_locked_until_s = until_s;
	return 0;
}

int lock_chain(const struct catalog *c, struct layer *last, int64_t until_s, struct ts_error *error)
{
	for (struct layer *l = last; l != NULL; l = l->parent) {
		if (l->locked_until_s >= until_s)
			continue;
		if (lock_objects(c, "data", l->id, until_s, error) < 0 ||
		    lock_objects(c, "layers", l->id, until_s, error) < 0)
			return -1;
		l->locked_until_s = until_s;
	}
	for (size_t i = 0; i < c->record_count; i++) {
		char id[NAME_BYTES];

		if (c->records[i].locked_until_s >= until_s)
			continue;
		FORMAT(id, "%0*lld", (int)GENERATION_DIGITS, (long long)c->records[i].generation);
		if (lock_objects(c, "owners", id, until_s, error) < 0)
			return -1;
		c->records[i].locked_until_s = until_s;
	}
	return lock_config(c->repo, until_s, error);
}

int lock_point(const struct catalog *c, struct point *p, int64_t until_s, struct ts_error *error)
{
	if (lock_chain(c, p->layer, until_s, error) < 0)
		return -1;
	if (p->info.locked_until_s >= until_s)
		return 0;
	p->info.locked_until_s = until_s;
	return lock_objects(c, "points", p->info.id, until_s, error);
}
