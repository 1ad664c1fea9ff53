/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reading a chain of layers as one.
 *
 * We work through one zone of one volume at a time, and read its packs from the newest layer to the
 * oldest.  A bitmap records the blocks that a newer layer has already supplied or erased.  Memory
 * use therefore depends on neither the volume size nor the length of the chain.
 *
 * The order of the packs is fixed, so a count of them is a position to resume from.  Of the packs
 * before it, only the tables are read, to rebuild the bitmap.
 */
#include <sys/param.h>

#include "tools/lib/backup/layer.h"
#include "tools/lib/backup/pack_frames.h"

#define NO_ZONE UINT64_MAX

struct source {
	const struct layer *layer;
	uint64_t visible_blocks; /* of the current volume; a newer layer may have shrunk it */
	uint64_t packs_read;
	uint8_t sum[FINGERPRINT_BYTES];
};

struct reader {
	const struct catalog *catalog;
	struct pipeline pipeline;
	struct source *sources; /* newest first */
	uint32_t source_count;
	size_t volume;
	uint64_t zone;
	uint8_t *seen;
	uint64_t done_bytes, total_bytes;
	struct layers_reading *how;
	uint64_t packs_begun;
	bool used[PACK_BLOCKS];
};

uint64_t layers_inherited_blocks(const struct layer *last, uint32_t count,
				 const struct uuid *volume)
{
	uint64_t blocks = UINT64_MAX;

	for (const struct layer *l = last; count-- > 0; l = l->parent) {
		size_t i = 0;

		while (i < l->volume_count && !uuid_equal(&l->volumes[i].uuid, volume))
			i++;
		blocks = i < l->volume_count ? MIN(blocks, l->volumes[i].inherited_blocks) : 0;
	}
	return blocks;
}

static int download(void *arg, struct transfer *t)
{
	struct pack_head *head = t->table_only ? pack_read_head(t) : NULL;
	bool failed = t->table_only ? head == NULL : pack_read_whole(t) < 0;

	free(head);
	t->skipped = failed && error_is_damage(&t->error);
	return failed && !t->skipped ? -1 : 0;
}

/* Mark a block of the zone as seen.  False if it already was. */
static bool claim(uint8_t *seen, uint32_t block)
{
	uint8_t bit = (uint8_t)(1u << block % 8);
	bool fresh = (seen[block / 8] & bit) == 0;

	seen[block / 8] |= bit;
	return fresh;
}

/* Emit the unseen parts of a run, whose data begins at block `index` of the pack. */
static int emit_run(struct reader *r, const struct transfer *t, const struct pack_run *run,
		    uint32_t index, struct ts_error *error)
{
	uint64_t base = r->zone * ZONE_BLOCKS + run->first,
		 limit = r->sources[t->tag].visible_blocks;
	uint64_t count = base < limit ? MIN(run->count, limit - base) : 0;

	for (uint32_t i = 0; i < count; i++) {
		struct extent e = {.volume = r->volume, .block = base + i};

		if (!run->is_hole) {
			e.data = t->pack->data + (index + i) * BLOCK_BYTES;
			e.crcs = t->pack->crcs + index + i;
		}
		for (; i < count && claim(r->seen, run->first + i); i++)
			e.count++;
		if (e.count == 0 || t->table_only)
			continue;
		if (!run->is_hole)
			memset(r->used + (e.crcs - t->pack->crcs), true, e.count);
		if (r->how->sink != NULL && r->how->sink(r->how->arg, &e, error) < 0)
			return -1;
	}
	return 0;
}

static int check_pack(struct reader *r, const struct transfer *t, struct ts_error *error)
{
	struct source *s = &r->sources[t->tag];

	if (t->skipped) {
		*error = t->error;
		return -1;
	}
	block_pack_sum(t->pack, s->sum);
	if (++s->packs_read == s->layer->pack_count &&
	    memcmp(s->sum, s->layer->sum, sizeof(s->sum)) != 0)
		return FAIL(error, "corrupt",
			    "an object below data/%s/%s/ was replaced with one from another upload",
			    r->catalog->group, s->layer->id);
	return 0;
}

static int downloaded(void *arg, struct transfer *t, struct ts_error *error)
{
	struct reader *r = arg;

	if (check_pack(r, t, error) < 0) {
		catalog_mark(r->catalog, r->sources[t->tag].layer, true);
		return -1;
	}
	memset(r->used, 0, sizeof(r->used));
	for (uint32_t i = 0, index = 0; i < t->pack->run_count; i++) {
		const struct pack_run *run = &t->pack->runs[i];

		if (emit_run(r, t, run, index, error) < 0)
			return -1;
		index += run->is_hole ? 0 : run->count;
	}
	if (t->table_only)
		return 0;
	r->done_bytes += t->blob.bytes;
	repo_progress(r->catalog->repo, r->done_bytes, r->total_bytes);
	if (r->how->pack_read != NULL)
		return r->how->pack_read(r->how->arg, r->sources[t->tag].layer, t, r->used, error);
	return r->how->sink(r->how->arg, &(struct extent){0}, error);
}

static int read_section(struct reader *r, uint32_t source, const struct layer_section *s,
			struct ts_error *error)
{
	const struct layer *l = r->sources[source].layer;

	for (uint64_t i = 0; i < s->pack_count; i++) {
		bool skip = r->packs_begun++ < r->how->skip_packs;
		struct transfer *t;

		if (skip) {
			r->how->skipped_bytes += l->stored_bytes / l->pack_count;
			r->done_bytes += l->stored_bytes / l->pack_count;
		}
		if (skip && source + 1 == r->source_count)
			continue; /* the oldest layer hides nothing */
		t = pipeline_take(&r->pipeline, error);
		if (t == NULL)
			return -1;
		t->table_only = skip;
		t->tag = source;
		pack_key(r->catalog, l, s->first_pack + i, t->entry.key);
		if (pipeline_start(t, error) < 0)
			return -1;
	}
	return 0;
}

/* Read the current zone, and advance to the next one that has packs. */
static int read_zone(struct reader *r, const struct uuid *volume, struct ts_error *error)
{
	uint64_t next = NO_ZONE;

	free(r->seen);
	r->seen = allocate(ZONE_BLOCKS / 8);
	for (uint32_t i = 0; i < r->source_count; i++) {
		const struct layer *l = r->sources[i].layer;

		for (size_t k = 0; k < l->section_count; k++) {
			const struct layer_section *s = &l->sections[k];

			if (!uuid_equal(&l->volumes[s->volume].uuid, volume) ||
			    s->zone * ZONE_BLOCKS >= r->sources[i].visible_blocks)
				continue;
			if (s->zone > r->zone)
				next = MIN(next, s->zone);
			if (s->zone == r->zone && read_section(r, i, s, error) < 0)
				return -1;
		}
	}
	if (pipeline_drain(&r->pipeline, error) < 0)
		return -1;
	r->zone = next;
	return 0;
}

static int read_volume(struct reader *r, const struct uuid *volume, struct ts_error *error)
{
	uint64_t visible = UINT64_MAX;

	for (uint32_t i = 0; i < r->source_count; i++) {
		uint64_t inherited = layers_inherited_blocks(r->sources[i].layer, 1, volume);

		r->sources[i].visible_blocks = visible;
		visible = MIN(visible, inherited);
	}
	for (r->zone = 0; r->zone != NO_ZONE;)
		if (read_zone(r, volume, error) < 0)
			return -1;
	return 0;
}

static uint64_t bytes_to_read(const struct layer *l, const struct uuid *volume)
{
	uint64_t bytes = 0;

	if (volume == NULL || l->pack_count == 0)
		return l->stored_bytes;
	for (size_t i = 0; i < l->section_count; i++)
		if (uuid_equal(&l->volumes[l->sections[i].volume].uuid, volume))
			bytes += l->sections[i].pack_count * (l->stored_bytes / l->pack_count);
	return bytes;
}

int layers_read_with(const struct catalog *c, const struct layer *last, uint32_t count,
		     struct layers_reading *how, struct ts_error *error)
{
	struct reader r = {
		.catalog = c, .pipeline = {c->repo, download, downloaded, &r}, .how = how};
	int rc = 0;

	for (const struct layer *l = last; r.source_count < count; l = l->parent) {
		APPEND(r.sources, r.source_count)->layer = l;
		r.total_bytes += bytes_to_read(l, how->volume);
	}
	for (; rc == 0 && r.volume < last->volume_count; r.volume++)
		if (how->volume == NULL || uuid_equal(how->volume, &last->volumes[r.volume].uuid))
			rc = read_volume(&r, &last->volumes[r.volume].uuid, error);
	rc = pipeline_finish(&r.pipeline, rc, error);
	free(r.sources);
	free(r.seen);
	return rc;
}

int layers_read(const struct catalog *c, const struct layer *last, uint32_t count,
		extent_sink *sink, void *arg, struct ts_error *error)
{
	return layers_read_with(c, last, count, &(struct layers_reading){sink, arg}, error);
}

void chain_id(const struct catalog *c, const struct layer *last, const char *purpose,
	      char ret[ID_BYTES])
{
	uint8_t digest[FINGERPRINT_BYTES];
	char facts[KEY_BYTES];

	ret[0] = '\0';
	for (const struct layer *l = last; l != NULL; l = l->parent) {
		FORMAT(facts, "%s %s %s", ret, l->id, purpose);
		object_fingerprint(c->repo, facts, strlen(facts), digest);
		hex_format(digest, sizeof(digest), ret);
	}
}
