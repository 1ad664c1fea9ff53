/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reclaiming space in a directory that has no room for a merge.
 *
 * A merge writes a complete new layer before it deletes the old ones.  When that cannot fit, prune
 * trims the layers of expired points in place: it replaces each pack, atomically, by one without the
 * blocks that a later layer overwrites.  That needs room for one pack, which the object "reserve"
 * holds back.  A trimmed pack keeps its fingerprint, so the layer's sum stays valid after a kill.
 *
 * A trimmed layer no longer describes its own snapshot.  It is marked as `partial` first, and no new
 * point may name that snapshot until a merge has removed the layer.
 */
#include <sys/param.h>
#include <sys/statvfs.h>

#include "tools/lib/backup/layer.h"
#include "tools/lib/backup/pack_frames.h"

#define RESERVE_KEY "reserve"
#define RESERVE_BYTES (OBJECT_BYTES_MAX + (128u << 10))

static bool has_less_than(const struct backup_repo *repo, uint64_t bytes)
{
	struct statvfs st;

	return repo->target.location[0] == '/' && statvfs(repo->target.location, &st) == 0 &&
	       st.f_blocks != 0 && (uint64_t)st.f_bavail * st.f_frsize < bytes;
}

bool target_is_full(const struct backup_repo *repo)
{
	return has_less_than(repo, 2 * OBJECT_BYTES_MAX);
}

void reserve_create(struct backup_repo *repo)
{
	struct blob blob = {.bytes = RESERVE_BYTES};
	struct ts_error ignored; /* prune can still try without it */

	if (repo->target.location[0] != '/' || has_less_than(repo, 2 * RESERVE_BYTES) ||
	    repo_has_objects(repo, RESERVE_KEY, &ignored) != 0)
		return;
	blob.data = allocate(blob.bytes);
	random_fill(blob.data, blob.bytes); /* the filesystem may compress */
	repo->bucket->pacer = NULL;
	repo->bucket->put(repo->bucket, RESERVE_KEY, &blob, false, &ignored);
	repo->bucket->pacer = &repo->pacer;
	free(blob.data);
}

void reserve_release(struct backup_repo *repo)
{
	struct ts_error ignored;

	if (repo->target.location[0] == '/')
		repo->bucket->remove(repo->bucket, RESERVE_KEY, "", &ignored);
}

struct trimmed_layer {
	struct layer *layer;
	bool *visited; /* by pack */
	bool changed;
};

struct trim {
	const struct catalog *catalog;
	const struct lease *lease;
	struct trimmed_layer *layers;
	size_t layer_count;
	struct transfer *out;
	uint64_t freed_bytes;
	bool postponed; /* a pack, for lack of space */
};

/* False if the pack would stay the same, or have too many runs. */
static bool keep_used(const struct block_pack *from, const bool *used, struct block_pack *to)
{
	to->run_count = to->block_count = 0;
	for (uint32_t i = 0, position = 0; i < from->run_count; i++) {
		const struct pack_run *run = &from->runs[i];

		if (run->is_hole && !block_pack_add_run(to, *run))
			return false;
		for (uint32_t k = 0; !run->is_hole && k < run->count; k++, position++) {
			if (!used[position])
				continue;
			if (!block_pack_add_run(to, (struct pack_run){run->first + k, 1}))
				return false;
			memcpy(to->data + (size_t)to->block_count * BLOCK_BYTES,
			       from->data + (size_t)position * BLOCK_BYTES, BLOCK_BYTES);
			to->crcs[to->block_count++] = from->crcs[position];
		}
	}
	return to->block_count < from->block_count;
}

static int replace_pack(struct trim *x, struct trimmed_layer *l, const struct transfer *old,
			struct ts_error *error)
{
	struct transfer *t = x->out;
	uint64_t freed;

	COPY(t->entry.key, old->entry.key);
	block_pack_encode_table(t);
	memcpy(t->pack->fingerprint, old->pack->fingerprint, FINGERPRINT_BYTES);
	memcpy(t->blob.data + OBJECT_FINGERPRINT_OFFSET, t->pack->fingerprint, FINGERPRINT_BYTES);
	if (block_pack_encode_data(t) < 0) {
		*error = t->error;
		return -1;
	}
	if (t->blob.bytes >= old->blob.bytes)
		return 0;
	if (lease_check(x->lease, error) < 0)
		return -1;
	if (!l->layer->partial) {
		l->layer->partial = true;
		if (layer_store(x->catalog, l->layer, error) < 0) {
			l->layer->partial = false;
			return -1;
		}
	}
	if (object_put(x->catalog->repo, t->bucket, t->entry.key, &t->blob, error) < 0)
		return -1;
	freed = old->blob.bytes - t->blob.bytes;
	x->freed_bytes += freed;
	l->layer->stored_bytes -= MIN(freed, l->layer->stored_bytes);
	l->changed = true;
	return 0;
}

static int trim_pack(void *arg, const struct layer *layer, const struct transfer *t,
		     const bool *used, struct ts_error *error)
{
	struct trim *x = arg;

	for (size_t i = 0; i < x->layer_count; i++) {
		struct trimmed_layer *l = &x->layers[i];

		if (l->layer != layer)
			continue;
		l->visited[strtoull(strrchr(t->entry.key, '/') + 1, NULL, 10)] = true;
		if (!keep_used(t->pack, used, x->out->pack) || replace_pack(x, l, t, error) == 0)
			return 0;
		x->postponed = true;
		return ts_error_is(error, "full") ? 0 : -1;
	}
	return 0;
}

/* Reading the chain skips the packs of deleted volumes and of zones beyond a volume's end. */
static int empty_unvisited(struct trim *x, const struct trimmed_layer *l, struct ts_error *error)
{
	static const bool none[PACK_BLOCKS];
	struct pipeline p = {x->catalog->repo};
	struct transfer *t = pipeline_take(&p, error);
	int rc = t != NULL ? 0 : -1;

	for (uint64_t i = 0; rc == 0 && i < l->layer->pack_count; i++) {
		if (l->visited[i])
			continue;
		pack_key(x->catalog, l->layer, i, t->entry.key);
		rc = pack_read_whole(t);
		if (rc < 0)
			*error = t->error;
		else
			rc = trim_pack(x, l->layer, t, none, error);
	}
	return pipeline_finish(&p, rc, error);
}

static int trim_once(struct trim *x, const struct layer *last, struct ts_error *error)
{
	struct layers_reading how = {.arg = x, .pack_read = trim_pack};
	int rc = layers_read_with(x->catalog, last, (uint32_t)x->layer_count + 1, &how, error);

	for (size_t i = 0; rc == 0 && i < x->layer_count; i++)
		rc = empty_unvisited(x, &x->layers[i], error);
	return rc;
}

int layers_trim(const struct catalog *c, const struct layer *last, const struct lease *lease,
		uint64_t *freed_bytes, struct ts_error *error)
{
	struct pipeline p = {c->repo};
	struct trim x = {c, lease, .out = pipeline_take(&p, error)};
	int rc = x.out != NULL ? 0 : -1;
	uint64_t before;

	for (struct layer *l = last->parent; l != NULL && l->uses == 1; l = l->parent)
		*APPEND(x.layers, x.layer_count) =
			(struct trimmed_layer){l, allocate(l->pack_count * sizeof(bool))};
	/* What one pass has freed may let the next one replace the packs that it postponed. */
	do {
		before = x.freed_bytes;
		x.postponed = false;
		if (rc == 0 && x.layer_count > 0)
			rc = trim_once(&x, last, error);
	} while (rc == 0 && x.postponed && x.freed_bytes > before);
	for (size_t i = 0; i < x.layer_count; i++) {
		if (rc == 0 && x.layers[i].changed &&
		    layer_store(c, x.layers[i].layer, error) < 0 && !ts_error_is(error, "full"))
			rc = -1;
		free(x.layers[i].visited);
	}
	free(x.layers);
	*freed_bytes += x.freed_bytes;
	return pipeline_finish(&p, rc, error);
}

int layers_check_trimmed(const struct catalog *c, const char *snapshot, struct ts_error *error)
{
	for (size_t i = 0; i < c->layer_count; i++)
		if (c->layers[i].partial && strcmp(c->layers[i].to, snapshot) == 0)
			return FAIL_HINT(
				error, "exists",
				"Back up a new snapshot, or make room and run 'twinshore backup "
				"prune' with --compact.",
				"its earlier backup was pruned while the target was full, and "
				"parts of that remain");
	return 0;
}
