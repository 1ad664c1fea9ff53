/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writing and decoding the pages of a layer's index.
 *
 * The writer collects the runs of its packs, sorts them and cuts them into pages, whose address
 * ranges the layer object lists.  It sorts at most SORT_RUNS at a time to bound its memory, so the
 * pages of a large merged layer can overlap.
 *
 * The index only repeats the packs' tables.  A reader falls back on those if a page is damaged or
 * the layer has no index, which is also the cheaper way for a layer of few packs.  The pages are
 * stored among the packs, where every version of Twinshore locks and deletes them with the layer.
 */
#include "tools/lib/backup/layer_index.h"

#include <sys/param.h>

#include "proto/cursor.h"

#define PAGE_RUNS 16384u
#define SORT_RUNS (64u * PAGE_RUNS)
#define ENTRY_BYTES 20u
#define UNINDEXED_PACKS_MAX 4u
#define PAGES_MAX 65536u /* their ranges must fit in the layer object */
#define COMPRESSION_LEVEL 3
#define HOLE_BIT (1u << 31)

void index_runs_add(struct index_runs *runs, const struct layer_section *section, uint64_t pack,
		    const struct block_pack *table)
{
	uint64_t base = BLOCK_ADDRESS(section->volume, section->zone * ZONE_BLOCKS);

	for (uint32_t i = 0; i < table->run_count; i++) {
		const struct pack_run *run = &table->runs[i];

		*APPEND(runs->entries, runs->count) =
			(struct index_entry){base + run->first, pack, run->count, run->is_hole};
	}
}

static int compare_entries(const void *a, const void *b)
{
	const struct index_entry *x = a, *y = b;

	return (x->address > y->address) - (x->address < y->address);
}

void index_runs_sort(struct index_runs *runs)
{
	if (runs->count > 0)
		qsort(runs->entries, runs->count, sizeof(*runs->entries), compare_entries);
}

size_t index_runs_find(const struct index_runs *runs, uint64_t address)
{
	size_t low = 0, high = runs->count;

	while (low < high) {
		size_t middle = low + (high - low) / 2;

		if (runs->entries[middle].address + runs->entries[middle].count <= address)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

void index_key(const struct catalog *c, const struct layer *l, size_t page, char ret[KEY_BYTES])
{
	format_into(ret, KEY_BYTES, "data/%s/%s/index-%010zu", c->group, l->id, page);
}

static int write_page(const struct catalog *c, struct layer *l, const struct index_entry *entries,
		      size_t count, struct ts_error *error)
{
	size_t bytes = count * ENTRY_BYTES, bound = ZSTD_compressBound(bytes);
	struct blob blob = {.data = allocate(OBJECT_HEADER_BYTES + bound),
			    .locked_until_s = lock_deadline(c->repo)};
	uint8_t *plain = allocate(bytes);
	char key[KEY_BYTES];
	struct cursor out;
	uint64_t end = 0;
	int rc;

	cursor_init(&out, plain, bytes);
	for (size_t i = 0; i < count; i++) {
		put_u64(&out, entries[i].address - end);
		put_u32(&out, entries[i].count | (entries[i].is_hole ? HOLE_BIT : 0));
		put_u64(&out, entries[i].pack);
		end = entries[i].address + entries[i].count;
	}
	index_key(c, l, l->index_page_count, key);
	*APPEND(l->index_pages, l->index_page_count) =
		(struct index_range){entries[0].address, end};
	bytes = ZSTD_compress(blob.data + OBJECT_HEADER_BYTES, bound, plain, bytes,
			      COMPRESSION_LEVEL);
	blob.bytes = OBJECT_HEADER_BYTES + bytes;
	blob.locked_until_s = MAX(blob.locked_until_s, l->locked_until_s);
	rc = ZSTD_isError(bytes) ? FAIL(error, "io", "cannot compress object %s: %s", key,
					ZSTD_getErrorName(bytes))
				 : object_put(c->repo, c->repo->bucket, key, &blob, error);
	free(plain);
	free(blob.data);
	return rc;
}

int index_flush(const struct catalog *c, struct layer *l, struct index_runs *runs, bool last,
		struct ts_error *error)
{
	if (last ? l->pack_count <= UNINDEXED_PACKS_MAX : runs->count < SORT_RUNS - PACK_RUNS)
		return 0;
	index_runs_sort(runs);
	for (size_t at = 0; at < runs->count && l->index_page_count <= PAGES_MAX; at += PAGE_RUNS)
		if (write_page(c, l, runs->entries + at, MIN(PAGE_RUNS, runs->count - at), error) <
		    0)
			return -1;
	runs->count = 0;
	if (last && l->index_page_count > PAGES_MAX)
		l->index_page_count = 0;
	return 0;
}

int index_read_page(struct transfer *t, struct index_runs *ret)
{
	struct backup_repo *repo = t->pipeline->repo;
	uint64_t end = 0;
	struct cursor in;
	size_t bytes;

	if (object_get(repo, t->bucket, t->entry.key, object_decrypt, &t->blob, &t->error) < 0)
		return -1;
	repo->transferred_bytes += t->blob.bytes;
	bytes = ZSTD_decompressDCtx(t->decompressor, t->pack->data, PAGE_RUNS * ENTRY_BYTES,
				    t->blob.data + OBJECT_HEADER_BYTES,
				    t->blob.bytes - OBJECT_HEADER_BYTES);
	if (ZSTD_isError(bytes) || bytes % ENTRY_BYTES != 0)
		return FAIL(&t->error, "corrupt", "object %s is malformed", t->entry.key);
	ret->count = bytes / ENTRY_BYTES;
	ret->entries = allocate(ret->count * sizeof(*ret->entries));
	cursor_init_read(&in, t->pack->data, bytes);
	for (size_t i = 0; i < ret->count; i++) {
		uint64_t address = end + get_u64(&in);
		uint32_t word = get_u32(&in);

		ret->entries[i] = (struct index_entry){address, get_u64(&in), word & ~HOLE_BIT,
						       (word & HOLE_BIT) != 0};
		end = address + ret->entries[i].count;
	}
	return 0;
}

static int verify_page(void *arg, struct transfer *t)
{
	struct index_runs runs = {0};
	int rc = index_read_page(t, &runs);

	free(runs.entries);
	return rc;
}

int index_verify(const struct catalog *c, const struct layer *l, struct ts_error *error)
{
	struct pipeline p = {c->repo, verify_page};
	struct bucket_entry entry = {0};
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < l->index_page_count; i++) {
		index_key(c, l, i, entry.key);
		rc = pipeline_submit(&p, &entry, error);
	}
	return pipeline_finish(&p, rc, error);
}
