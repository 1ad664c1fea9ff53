/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finding damage in a chain before relying on it, without downloading all of it each time.
 *
 * Before prune gives up one chain for another, it reads the layers that only the latter has.  Damage
 * in a shared layer affects both alike, so the deletion cannot make it worse.
 *
 * Before a backup builds on a point, it reads the packs that were written since that point.  Decay
 * leaves no such trace, so each pack also has a fixed turn in the target's verification period, and
 * the backup reads those whose turn fell between its base and itself.  This needs no state, and so
 * continues at any site.
 */
#include "engine/base/crc.h"
#include "tools/lib/backup/layer.h"

struct recheck {
	const struct catalog *catalog;
	const struct point *point;
	const struct layer *layer;
	int64_t until_s;
	struct pipeline pipeline;
};

static bool chain_has(const struct layer *last, const struct layer *l)
{
	while (last != NULL && last != l)
		last = last->parent;
	return last != NULL;
}

int recheck_unshared(const struct catalog *c, struct layer *last, const struct layer *other,
		     struct ts_error *error)
{
	for (struct layer *l = last; l != NULL; l = l->parent) {
		if (l->verified)
			continue;
		if (chain_has(other, l))
			break;
		if (layer_verify(c, l, error) < 0)
			return -1;
		l->verified = true;
	}
	return 0;
}

static int authenticate(void *arg, struct transfer *t)
{
	return object_get(t->pipeline->repo, t->bucket, t->entry.key, object_decrypt, &t->blob,
			  &t->error);
}

static bool has_turn(const struct recheck *r, const char *key)
{
	int64_t period_s = r->catalog->repo->target.verify_s;
	int64_t phase_s = crc32c(key, strlen(key));

	return period_s != 0 &&
	       (r->until_s + phase_s) / period_s > (r->point->info.time_s + phase_s) / period_s;
}

static int submit_if_modified(void *arg, const struct bucket_entry *entry, struct ts_error *error)
{
	uint64_t number = strtoull(strrchr(entry->key, '/') + 1, NULL, 10);
	struct recheck *r = arg;
	char expected[KEY_BYTES];

	pack_key(r->catalog, r->layer, number, expected);
	if (number >= r->layer->pack_count || strcmp(entry->key, expected) != 0 ||
	    entry->modified_s < r->point->modified_s || has_turn(r, entry->key))
		return 0;
	return pipeline_submit(&r->pipeline, entry, error);
}

static int recheck_layer(struct recheck *r, struct ts_error *error)
{
	struct bucket *b = r->catalog->repo->bucket;
	struct bucket_entry entry = {0};
	char prefix[KEY_BYTES];

	for (uint64_t i = 0; i < r->layer->pack_count; i++) {
		pack_key(r->catalog, r->layer, i, entry.key);
		if (has_turn(r, entry.key) && pipeline_submit(&r->pipeline, &entry, error) < 0)
			return -1;
	}
	FORMAT(prefix, "data/%s/%s/", r->catalog->group, r->layer->id);
	if (r->layer->modified_s >= r->point->modified_s &&
	    b->list(b, prefix, false, submit_if_modified, r, error) < 0)
		return -1;
	return pipeline_drain(&r->pipeline, error);
}

int recheck_due(const struct catalog *c, const struct point *p, int64_t until_s,
		struct ts_error *error)
{
	struct recheck r = {c, p, NULL, until_s, {c->repo, authenticate}};
	int rc = 0;

	for (struct layer *l = p->layer; rc == 0 && l != NULL; l = l->parent) {
		r.layer = l;
		rc = recheck_layer(&r, error);
		if (rc < 0 && error_is_damage(error)) {
			catalog_mark(c, l, true);
			l->damaged = true;
		}
	}
	return pipeline_finish(&r.pipeline, rc, error);
}
