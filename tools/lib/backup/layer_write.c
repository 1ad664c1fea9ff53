/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writing a layer.
 *
 * Extents fill a pack, and each full pack is compressed, encrypted and uploaded in parallel with the
 * next ones.  Packs are numbered, so the layer object stays small at any volume size.
 *
 * Resuming needs no local state.  The same export produces the same packs under the same names, and
 * a pack whose fingerprint is already in the repository is not uploaded again.
 */
#include <sys/param.h>

#include "tools/lib/backup/block_pack.h"
#include "tools/lib/backup/layer.h"

/* Sets t->skipped if an interrupted run has uploaded this pack. */
static int probe(struct transfer *t)
{
	uint8_t header[OBJECT_PROBE_BYTES];
	struct blob blob = {.data = header, .capacity = sizeof(header)};

	if (t->bucket->get(t->bucket, t->entry.key, "", true, &blob, &t->error) < 0)
		return ts_error_is(&t->error, "not_found") ? 0 : -1;
	if (blob.bytes < OBJECT_HEADER_BYTES ||
	    memcmp(header + OBJECT_FINGERPRINT_OFFSET, t->pack->fingerprint, FINGERPRINT_BYTES) !=
		    0)
		return FAIL(&t->error, "fork", "object %s already exists with other content",
			    t->entry.key);
	t->skipped = true;
	return 0;
}

static int upload(void *arg, struct transfer *t)
{
	const struct layer_writer *w = arg;

	block_pack_encode_table(t);
	if ((w->resuming && probe(t) < 0) || block_pack_encode_data(t) < 0)
		return -1;
	/* During a long upload, the layer's original deadline can pass. */
	t->blob.locked_until_s = lock_deadline(w->catalog->repo);
	t->blob.locked_until_s = MAX(t->blob.locked_until_s, w->layer->locked_until_s);
	return t->skipped
		       ? 0
		       : object_put(w->catalog->repo, t->bucket, t->entry.key, &t->blob, &t->error);
}

static int uploaded(void *arg, struct transfer *t, struct ts_error *error)
{
	struct layer_writer *w = arg;
	const struct layer_section *s = &w->layer->sections[w->layer->section_count - 1];

	while (s->first_pack > t->tag)
		s--;
	index_runs_add(&w->runs, s, t->tag, t->pack);
	block_pack_sum(t->pack, w->layer->sum);
	w->layer->stored_bytes += t->blob.bytes;
	w->resumed_bytes += t->skipped ? t->blob.bytes : 0;
	return index_flush(w->catalog, w->layer, &w->runs, false, error);
}

int layer_write_begin(struct layer_writer *w, const struct catalog *c, struct layer *layer,
		      struct ts_error *error)
{
	char prefix[KEY_BYTES];
	int found;

	FORMAT(prefix, "data/%s/%s/", c->group, layer->id);
	found = repo_has_objects(c->repo, prefix, error);
	*w = (struct layer_writer){.catalog = c,
				   .layer = layer,
				   .pipeline = {c->repo, upload, uploaded, w},
				   .resuming = found > 0};
	layer->sequence = c->next_sequence;
	return found < 0 ? -1 : 0;
}

/* A pack for this zone with space for at least one run and one block; NULL on failure. */
static struct block_pack *pack_for(struct layer_writer *w, size_t volume, uint64_t zone,
				   struct ts_error *error)
{
	struct layer *l = w->layer;
	struct layer_section *s = l->section_count > 0 ? &l->sections[l->section_count - 1] : NULL;
	bool same_zone = s != NULL && s->volume == volume && s->zone == zone;
	struct transfer *t = w->filling;

	if (t != NULL && same_zone && t->pack->run_count < PACK_RUNS &&
	    t->pack->block_count < PACK_BLOCKS)
		return t->pack;
	if (t != NULL && pipeline_start(t, error) < 0)
		return NULL;
	t = w->filling = pipeline_take(&w->pipeline, error);
	if (t == NULL)
		return NULL;
	if (!same_zone) {
		s = APPEND(l->sections, l->section_count);
		*s = (struct layer_section){volume, zone, l->pack_count, 0};
	}
	s->pack_count++;
	t->tag = l->pack_count;
	pack_key(w->catalog, l, l->pack_count++, t->entry.key);
	t->pack->run_count = t->pack->block_count = 0;
	return t->pack;
}

int layer_write(void *arg, const struct extent *e, struct ts_error *error)
{
	struct layer_writer *w = arg;

	if (e->data == NULL && w->layer->from[0] == '\0')
		return 0; /* a full layer has nothing to erase */
	for (uint64_t done = 0; done < e->count;) {
		struct block_pack *p =
			pack_for(w, e->volume, (e->block + done) / ZONE_BLOCKS, error);
		uint32_t first = (uint32_t)((e->block + done) % ZONE_BLOCKS);
		uint32_t count = (uint32_t)MIN(e->count - done, ZONE_BLOCKS - first);

		if (p == NULL)
			return -1;
		if (e->data != NULL) {
			count = MIN(count, PACK_BLOCKS - p->block_count);
			memcpy(p->data + p->block_count * BLOCK_BYTES, e->data + done * BLOCK_BYTES,
			       count * BLOCK_BYTES);
			memcpy(p->crcs + p->block_count, e->crcs + done, count * sizeof(*e->crcs));
			p->block_count += count;
			w->layer->data_blocks += count;
		} else {
			w->layer->hole_blocks += count;
		}
		block_pack_add_run(p, (struct pack_run){first, count, e->data == NULL});
		done += count;
	}
	return 0;
}

int layer_write_end(struct layer_writer *w, int rc, const struct lease *lease,
		    struct ts_error *error)
{
	if (rc == 0 && w->filling != NULL)
		rc = pipeline_start(w->filling, error);
	rc = pipeline_finish(&w->pipeline, rc, error);
	if (rc == 0)
		rc = index_flush(w->catalog, w->layer, &w->runs, true, error);
	free(w->runs.entries);
	if (rc < 0 || lease_check(lease, error) < 0)
		return -1;
	/* Reused packs may have shorter locks.  Without a lock on the layer, lock_chain extends them. */
	if (w->resuming || w->layer->locked_until_s < lock_deadline(w->catalog->repo))
		w->layer->locked_until_s = 0;
	return layer_store(w->catalog, w->layer, error);
}
