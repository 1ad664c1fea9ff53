/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reading any blocks of a chain, with as few bytes from the bucket as possible.
 *
 * A read has three rounds of parallel downloads, each of only what the cache lacks:
 *
 * 1. The index pages that overlap the span, from the newest layer to the oldest, until each block is
 *    located.  For a layer without an index, the tables of one section's packs take a page's place.
 * 2. The heads of the packs that hold the blocks.
 * 3. Their frames, with one request for adjacent frames.
 */
#include "tools/lib/backup/chain_read.h"

#include <sys/param.h>

#include "engine/base/placeholder.h"
#include "tools/lib/backup/layer.h"
#include "tools/lib/backup/pack_frames.h"
#include "tools/lib/backup/read_cache.h"

#define CACHE_BYTES (96u << 20)
#define WAVE_LAYERS 32u	      /* whose index pages are downloaded together */
#define AHEAD_FRAMES_MAX 256u /* bounds read-ahead in a fragmented chain */

struct source {
	const struct layer *layer;
	bool indexed;
	/* For the volume being read: */
	size_t volume;
	uint64_t visible_blocks;
};

struct location {
	bool known;
	const struct layer *layer; /* NULL: the block is zero */
	uint64_t pack;
	uint32_t position; /* among the pack's blocks */
};

struct download {
	struct cache_key key; /* of a section, for each of its packs */
	struct source *source;
	uint64_t pack;
	uint32_t begin, end; /* frames */
	/* Results, and the head that frames need: */
	struct pack_head *head;
	struct index_runs runs;
	int rc;
};

struct chain_reader {
	const struct catalog *catalog;
	struct source *sources; /* newest first */
	size_t source_count;
	struct pipeline pipeline;
	struct download *downloads;
	size_t download_count;
	struct index_runs section; /* being assembled */
	bool failed, index_lost;
	struct ts_error failure;
	struct location locations[SPAN_BLOCKS_MAX];
	struct read_cache cache;
};

/* --- downloads --- */

/* Never fails the pipeline, so that it can always be drained and used again. */
static int download_run(void *arg, struct transfer *t)
{
	struct download *d = &((struct chain_reader *)arg)->downloads[t->tag];

	if (d->key.kind == CACHE_PAGE) {
		d->rc = index_read_page(t, &d->runs);
	} else if (d->key.kind == CACHE_FRAME) {
		d->rc = pack_read_frames(t, d->head, &d->begin, &d->end);
	} else {
		d->head = pack_read_head(t);
		d->rc = d->head != NULL ? 0 : -1;
	}
	return 0;
}

static struct cache_key frame_key(const struct layer *l, uint64_t pack, uint32_t frame)
{
	return (struct cache_key){l, CACHE_FRAME, pack * PACK_FRAMES + frame};
}

static void keep_runs(struct chain_reader *r, struct cache_key key, struct index_runs *runs)
{
	cache_put(&r->cache, key, runs->entries != NULL ? runs->entries : allocate(0),
		  runs->count * sizeof(*runs->entries));
	*runs = (struct index_runs){0};
}

static void keep_frames(struct chain_reader *r, const struct download *d, const struct transfer *t)
{
	for (uint32_t i = d->begin; i < d->end; i++) {
		size_t bytes = (size_t)MIN(FRAME_BLOCKS, d->head->block_count - i * FRAME_BLOCKS) *
			       BLOCK_BYTES;

		cache_put(&r->cache, frame_key(d->key.layer, d->pack, i),
			  memcpy(allocate(bytes),
				 t->pack->data + (size_t)i * FRAME_BLOCKS * BLOCK_BYTES, bytes),
			  bytes);
	}
}

static void keep_head(struct chain_reader *r, const struct download *d)
{
	cache_put(&r->cache, (struct cache_key){d->key.layer, CACHE_HEAD, d->pack}, d->head,
		  sizeof(*d->head) + d->head->run_count * sizeof(d->head->runs[0]));
}

/* The packs of a section complete in order. */
static void keep_table(struct chain_reader *r, const struct download *d, const struct transfer *t)
{
	const struct layer_section *s = &d->key.layer->sections[d->key.number];

	index_runs_add(&r->section, s, d->pack, t->pack);
	if (r->cache.bytes < CACHE_BYTES)
		keep_head(r, d);
	else
		free(d->head);
	if (d->pack + 1 == s->first_pack + s->pack_count && !r->failed) {
		index_runs_sort(&r->section);
		keep_runs(r, d->key, &r->section);
	}
}

static int download_done(void *arg, struct transfer *t, struct ts_error *error)
{
	struct chain_reader *r = arg;
	struct download *d = &r->downloads[t->tag];

	if (d->rc < 0 && d->key.kind == CACHE_PAGE && error_is_damage(&t->error)) {
		d->source->indexed = false;
		r->index_lost = true;
	} else if (d->rc < 0) {
		r->failed = true;
		r->failure = t->error;
	} else if (d->key.kind == CACHE_PAGE) {
		keep_runs(r, d->key, &d->runs);
	} else if (d->key.kind == CACHE_SECTION) {
		keep_table(r, d, t);
	} else if (d->key.kind == CACHE_HEAD) {
		keep_head(r, d);
	} else {
		keep_frames(r, d, t);
	}
	return 0;
}

static struct download *download_add(struct chain_reader *r, struct cache_key key, uint64_t pack)
{
	struct download *d = APPEND(r->downloads, r->download_count);

	d->key = key;
	d->pack = pack;
	return d;
}

static int download_all(struct chain_reader *r, struct ts_error *error)
{
	struct ts_error ignored;

	r->failed = false;
	for (size_t i = 0; i < r->download_count && !r->failed; i++) {
		const struct download *d = &r->downloads[i];
		struct transfer *t = pipeline_take(&r->pipeline, error);

		if (t != NULL && d->key.kind == CACHE_PAGE)
			index_key(r->catalog, d->key.layer, d->key.number, t->entry.key);
		else if (t != NULL)
			pack_key(r->catalog, d->key.layer, d->pack, t->entry.key);
		if (t != NULL)
			t->tag = i;
		if (t == NULL || pipeline_start(t, error) < 0) {
			r->failed = true;
			r->failure = *error;
		}
	}
	if (pipeline_drain(&r->pipeline, &ignored) < 0 || r->failed) {
		(void)!pipeline_finish(&r->pipeline, -1, &ignored); /* reconnect next time */
		*error = r->failure;
	}
	free(r->section.entries);
	r->section = (struct index_runs){0};
	r->download_count = 0;
	return r->failed ? -1 : 0;
}

/* --- locating blocks --- */

static void select_volume(struct chain_reader *r, const struct uuid *volume)
{
	uint64_t visible = UINT64_MAX;

	for (size_t i = 0; i < r->source_count; i++) {
		struct source *s = &r->sources[i];
		const struct layer *l = s->layer;

		for (s->volume = 0; s->volume < l->volume_count; s->volume++)
			if (uuid_equal(&l->volumes[s->volume].uuid, volume))
				break;
		s->visible_blocks = s->volume < l->volume_count ? visible : 0;
		if (s->visible_blocks != 0)
			visible = MIN(visible, l->volumes[s->volume].inherited_blocks);
		else
			visible = 0;
	}
}

/* The addresses of the span in this layer, as far as no later layer has cut them off. */
static struct index_range visible_range(const struct source *s, struct span span)
{
	uint64_t end = MIN(span.block + span.count, s->visible_blocks);

	return (struct index_range){BLOCK_ADDRESS(s->volume, span.block),
				    BLOCK_ADDRESS(s->volume, MAX(end, span.block))};
}

/* Advance `key->number` to the next page or section that overlaps the range, if there is one. */
static bool next_overlap(const struct source *s, struct index_range want, struct cache_key *key)
{
	const struct layer *l = s->layer;
	size_t count = s->indexed ? l->index_page_count : l->section_count;

	key->layer = l;
	key->kind = s->indexed ? CACHE_PAGE : CACHE_SECTION;
	for (; want.begin < want.end && key->number < count; key->number++) {
		struct index_range has;

		if (s->indexed) {
			has = l->index_pages[key->number];
		} else {
			has.begin = BLOCK_ADDRESS(l->sections[key->number].volume,
						  l->sections[key->number].zone * ZONE_BLOCKS);
			has.end = has.begin + ZONE_BLOCKS;
		}
		if (has.begin < want.end && want.begin < has.end)
			return true;
	}
	return false;
}

static void request_runs(struct chain_reader *r, struct source *s, struct span span)
{
	struct index_range want = visible_range(s, span);

	for (struct cache_key key = {0}; next_overlap(s, want, &key); key.number++) {
		const struct layer_section *section;

		if (cache_get(&r->cache, key, NULL) != NULL)
			continue;
		if (s->indexed) {
			download_add(r, key, 0)->source = s;
			continue;
		}
		section = &s->layer->sections[key.number];
		for (uint64_t i = 0; i < section->pack_count; i++)
			download_add(r, key, section->first_pack + i);
	}
}

/* Returns the number of blocks that this layer has newly located. */
static uint32_t apply_runs(struct chain_reader *r, const struct source *s, struct span span)
{
	struct index_range want = visible_range(s, span);
	uint32_t found = 0;

	for (struct cache_key key = {0}; next_overlap(s, want, &key); key.number++) {
		size_t bytes = 0;
		struct index_runs runs = {cache_get(&r->cache, key, &bytes)};

		runs.count = bytes / sizeof(*runs.entries);
		for (size_t i = index_runs_find(&runs, want.begin);
		     i < runs.count && runs.entries[i].address < want.end; i++) {
			const struct index_entry *e = &runs.entries[i];
			uint64_t end = MIN(e->address + e->count, want.end);

			for (uint64_t at = MAX(e->address, want.begin); at < end; at++) {
				struct location *place = &r->locations[at - want.begin];

				if (place->known)
					continue;
				*place = (struct location){true, e->is_hole ? NULL : s->layer,
							   e->pack};
				found++;
			}
		}
	}
	return found;
}

static int locate(struct chain_reader *r, struct span span, struct ts_error *error)
{
	uint32_t found = 0;

	memset(r->locations, 0, span.count * sizeof(r->locations[0]));
	select_volume(r, span.volume);
	for (size_t first = 0; first < r->source_count && found < span.count;
	     first += WAVE_LAYERS) {
		size_t end = MIN(first + WAVE_LAYERS, r->source_count);

		cache_trim(&r->cache, CACHE_BYTES);
		do {
			r->index_lost = false;
			for (size_t i = first; i < end; i++)
				request_runs(r, &r->sources[i], span);
			if (download_all(r, error) < 0)
				return -1;
		} while (r->index_lost);
		for (size_t i = first; i < end; i++)
			found += apply_runs(r, &r->sources[i], span);
	}
	return 0;
}

int chain_allocated(struct chain_reader *r, struct span span, bool *ret, struct ts_error *error)
{
	if (locate(r, span, error) < 0)
		return -1;
	for (uint32_t i = 0; i < span.count; i++)
		ret[i] = r->locations[i].layer != NULL;
	return 0;
}

/* --- fetching blocks --- */

static struct download *download_of(struct chain_reader *r, const struct location *place)
{
	for (size_t i = r->download_count; i-- > 0;)
		if (r->downloads[i].key.layer == place->layer &&
		    r->downloads[i].pack == place->pack)
			return &r->downloads[i];
	return NULL;
}

static struct cache_key head_key(const struct location *place)
{
	return (struct cache_key){place->layer, CACHE_HEAD, place->pack};
}

static bool find_position(const struct pack_head *head, uint64_t block, uint32_t *ret)
{
	uint32_t wanted = (uint32_t)(block % ZONE_BLOCKS);

	*ret = 0;
	for (uint32_t i = 0; i < head->run_count; i++) {
		const struct pack_run *run = &head->runs[i];

		if (run->is_hole)
			continue;
		if (wanted >= run->first && wanted - run->first < run->count) {
			*ret += wanted - run->first;
			return true;
		}
		*ret += run->count;
	}
	return false;
}

static int find_positions(struct chain_reader *r, struct span span, struct ts_error *error)
{
	char key[KEY_BYTES];

	for (uint32_t i = 0; i < span.count; i++) {
		const struct location *place = &r->locations[i];

		if (place->layer != NULL && cache_get(&r->cache, head_key(place), NULL) == NULL &&
		    download_of(r, place) == NULL)
			download_add(r, head_key(place), place->pack);
	}
	if (download_all(r, error) < 0)
		return -1;
	for (uint32_t i = 0; i < span.count; i++) {
		struct location *place = &r->locations[i];

		if (place->layer == NULL ||
		    find_position(cache_get(&r->cache, head_key(place), NULL), span.block + i,
				  &place->position))
			continue;
		pack_key(r->catalog, place->layer, place->pack, key);
		return FAIL(error, "corrupt", "object %s does not match the index of its layer",
			    key);
	}
	return 0;
}

static const uint8_t *cached_block(struct chain_reader *r, const struct location *place)
{
	const uint8_t *frame = cache_get(
		&r->cache, frame_key(place->layer, place->pack, place->position / FRAME_BLOCKS),
		NULL);

	return frame != NULL ? frame + (size_t)(place->position % FRAME_BLOCKS) * BLOCK_BYTES
			     : NULL;
}

/* Request the frames of the first `needed` blocks, and a bounded number for the others. */
static void request_frames(struct chain_reader *r, uint32_t needed, uint32_t count)
{
	uint32_t frames = 0;

	for (uint32_t i = 0; i < count && (i < needed || frames < AHEAD_FRAMES_MAX); i++) {
		const struct location *place = &r->locations[i];
		uint32_t frame = place->position / FRAME_BLOCKS;
		struct download *d;

		if (place->layer == NULL || cached_block(r, place) != NULL)
			continue;
		d = download_of(r, place);
		if (d != NULL && frame >= d->begin && frame < d->end)
			continue;
		if (d == NULL || frame != d->end) {
			d = download_add(r, frame_key(place->layer, place->pack, frame),
					 place->pack);
			d->head = cache_get(&r->cache, head_key(place), NULL);
			d->begin = d->end = d->head->seekable ? frame : 0;
		}
		frames += d->head->seekable ? 1 : PACK_FRAMES;
		d->end += d->head->seekable ? 1 : PACK_FRAMES;
	}
}

static int fetch(struct chain_reader *r, struct span span, uint32_t ahead, struct ts_error *error)
{
	uint32_t needed = span.count;

	span.count += ahead;
	if (locate(r, span, error) < 0 || find_positions(r, span, error) < 0)
		return -1;
	request_frames(r, needed, span.count);
	return download_all(r, error);
}

/* False if a block is not in the cache. */
static bool copy_blocks(struct chain_reader *r, uint32_t count, uint8_t *ret)
{
	for (uint32_t i = 0; i < count; i++, ret += BLOCK_BYTES) {
		const struct location *place = &r->locations[i];
		const uint8_t *block = place->layer != NULL ? cached_block(r, place) : NULL;

		if (place->layer == NULL)
			memset(ret, 0, BLOCK_BYTES);
		else if (block != NULL)
			memcpy(ret, block, BLOCK_BYTES);
		else
			return false;
	}
	return true;
}

static int check_readable(struct chain_reader *r, struct span span, const uint8_t *data,
			  struct ts_error *error)
{
	for (uint32_t i = 0; i < span.count; i++, data += BLOCK_BYTES) {
		const struct location *place = &r->locations[i];
		const struct pack_head *head =
			place->layer != NULL ? cache_get(&r->cache, head_key(place), NULL) : NULL;

		if (head != NULL && block_is_placeholder(data, head->crcs[place->position], NULL))
			return unreadable_fail(span.block + i, error);
	}
	return 0;
}

int chain_read(struct chain_reader *r, struct span span, uint32_t ahead, uint8_t *ret,
	       struct ts_error *error)
{
	int rc;

	if (locate(r, span, error) < 0 || find_positions(r, span, error) < 0)
		return -1;
	if (copy_blocks(r, span.count, ret))
		return check_readable(r, span, ret, error);
	rc = fetch(r, span, ahead, error);
	/* Damage in the blocks that were only read ahead must not fail this read. */
	if (rc < 0 && ahead > 0 && error_is_damage(error))
		rc = fetch(r, span, 0, error);
	if (rc == 0 && !copy_blocks(r, span.count, ret))
		UNREACHABLE("a block that was just downloaded");
	return rc < 0 ? rc : check_readable(r, span, ret, error);
}

struct chain_reader *chain_open(const struct catalog *c, const struct layer *last)
{
	struct chain_reader *r = allocate(sizeof(*r));

	r->catalog = c;
	r->pipeline = (struct pipeline){c->repo, download_run, download_done, r};
	cache_init(&r->cache);
	for (const struct layer *l = last; l != NULL; l = l->parent)
		*APPEND(r->sources, r->source_count) = (struct source){l, l->index_page_count > 0};
	return r;
}

void chain_close(struct chain_reader *r)
{
	struct ts_error ignored;

	if (r == NULL)
		return;
	(void)!pipeline_finish(&r->pipeline, -1, &ignored);
	cache_trim(&r->cache, 0);
	free(r->downloads);
	free(r->sources);
	free(r);
}
