/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writing a backup to one volume of a standby.
 *
 * The recovery point's snapshot keeps every block that we overwrite, so we write only what changes.
 * Usually that is the layers since the recovery point.  If the backup builds on an earlier snapshot,
 * we also compare the blocks that the recovery point has changed since then.  If the two have no
 * snapshot in common, we compare everything.  A layer can repeat what the standby has, as after a change
 * that was undone, so its blocks are compared too if space is short.
 */
#include "tools/lib/backup/standby_copy.h"

#include <sys/param.h>

#include "engine/base/placeholder.h"
#include "engine/base/size.h"
#include "tools/lib/backup/chain_read.h"
#include "tools/lib/backup/nbd_link.h"

#define CHECKPOINT_NS (5 * SEC_NS)
#define TRIM_BYTES_MAX (UINT64_C(1) << 30)
#define SLICE_BLOCKS 1024U
#define SPACE_CHECK_BYTES (32U << 20) /* other writers can take the space that was admitted */
#define SPARED_SHARE 16U	      /* a large copy leaves this part of the store writable */

struct copy {
	struct volume_copy job;
	struct nbd_link link;
	struct chain_reader *chain;
	bool measures; /* it writes nothing */
	uint64_t checkpoint_ns, written_bytes, checked_bytes;
	bool allocated[SLICE_BLOCKS];
	uint8_t wanted[SLICE_BLOCKS][BLOCK_BYTES], present[SLICE_BLOCKS][BLOCK_BYTES];
};

struct route route_find(const struct catalog *c, const char *from_id, const struct point *to)
{
	struct route r = {catalog_best_layer(c, from_id), to->layer};

	for (const struct layer *old = r.from; old != NULL; old = old->parent, r.undone++) {
		r.added = 0;
		for (const struct layer *l = r.to; l != NULL; l = l->parent, r.added++)
			if (strcmp(l->to, old->to) == 0)
				return r;
		if (old->damaged || old->partial)
			break;
	}
	return (struct route){.to = to->layer};
}

static int read_space(const struct standby *s, uint64_t *ret_writable, uint64_t *ret_size,
		      struct ts_error *error)
{
	Adm__Response *response;
	const Adm__Store *store;

	ts_disconnect(s->client); /* the daemon may have closed the idle connection */
	response = site_status(s->client, s->group, error);
	if (response == NULL)
		return -1;
	store = site_store_of(response->status);
	*ret_writable =
		store != NULL ? store->free + store->reclaimable : 0; /* writes purge that */
	*ret_size = store != NULL ? store->size : 0;
	ts_response_free(response);
	return 0;
}

int standby_check_space(const struct standby *s, uint64_t bytes, struct ts_error *error)
{
	uint64_t writable, size;

	if (read_space(s, &writable, &size, error) < 0)
		return -1;
	bytes += MIN(bytes, size / SPARED_SHARE);
	if (bytes <= writable)
		return 0;
	return FAIL(
		error, "full",
		"it needs %s, but site %s has %s of writable space; grow its store or delete snapshots",
		SIZE_SHORT(bytes), ts_site_name(s->client), SIZE_SHORT(writable));
}

static int watch_space(struct copy *c, struct ts_error *error)
{
	uint64_t writable, size;

	if (c->measures || c->written_bytes - c->checked_bytes < SPACE_CHECK_BYTES)
		return 0;
	c->checked_bytes = c->written_bytes;
	if (read_space(c->job.standby, &writable, &size, error) < 0)
		return -1;
	if (writable >= MIN(c->written_bytes, size / SPARED_SHARE) / 2)
		return 0;
	return FAIL(error, "full", "the store of site %s is filling up",
		    ts_site_name(c->job.standby->client));
}

static int checkpoint(struct copy *c, int64_t position, struct ts_error *error)
{
	if (c->measures)
		return 0;
	c->job.standby->state.packs_done = position;
	if (monotonic_ns() - c->checkpoint_ns < CHECKPOINT_NS)
		return 0;
	c->checkpoint_ns = monotonic_ns();
	return nbd_link_flush(&c->link, error) < 0 ? -1 : standby_save(c->job.standby, error);
}

/* Starts to write the blocks, or for NULL to discard them. */
static int put(struct copy *c, uint64_t block, uint64_t count, const uint8_t *data,
	       struct ts_error *error)
{
	uint64_t offset = block * BLOCK_BYTES,
		 end = MIN(offset + count * BLOCK_BYTES, c->link.bytes);

	c->written_bytes += data != NULL ? count * BLOCK_BYTES : 0;
	if (c->measures || offset >= end)
		return 0;
	if (data != NULL)
		return nbd_link_write(&c->link, offset, data, end - offset, error);
	for (; c->job.mode != COPY_ALL && offset < end; offset += TRIM_BYTES_MAX)
		if (nbd_link_trim(&c->link, offset, MIN(end - offset, TRIM_BYTES_MAX), error) < 0)
			return -1;
	return 0;
}

static int settle(struct copy *c, struct ts_error *error)
{
	return nbd_link_wait(&c->link, error) < 0 ? -1 : watch_space(c, error);
}

/* Write those of the blocks that differ.  `allocated` is NULL if all of them are. */
static int put_differing(struct copy *c, struct span span, const uint8_t *wanted,
			 const bool *allocated, struct ts_error *error)
{
	uint64_t offset = span.block * BLOCK_BYTES, bytes = (uint64_t)span.count * BLOCK_BYTES;
	bool readable = true;

	memset(c->present, 0, bytes);
	if (offset < c->link.bytes) /* overwriting repairs what cannot be read */
		readable = nbd_link_read(&c->link, offset, MIN(bytes, c->link.bytes - offset),
					 c->present, error) == 0;
	for (uint32_t i = 0, end; i < span.count; i = MAX(end, i + 1)) {
		bool has_data = allocated == NULL || allocated[i];

		for (end = i; end < span.count && (allocated == NULL || allocated[end] == has_data);
		     end++)
			if (readable && memcmp(wanted + (size_t)end * BLOCK_BYTES, c->present[end],
					       BLOCK_BYTES) == 0)
				break;
		if (put(c, span.block + i, end - i,
			has_data ? wanted + (size_t)i * BLOCK_BYTES : NULL, error) < 0)
			return -1;
	}
	return settle(c, error);
}

static int write_extent(void *arg, const struct extent *e, struct ts_error *error)
{
	struct copy *c = arg;

	if (e->count == 0)
		return settle(c, error) < 0
			       ? -1
			       : checkpoint(c, c->job.standby->state.packs_done + 1, error);
	for (uint64_t i = 0; e->data != NULL && i < e->count; i++)
		if (block_is_placeholder(e->data + i * BLOCK_BYTES, e->crcs[i], NULL))
			return nbd_link_wait(&c->link, error) < 0
				       ? -1
				       : unreadable_fail(e->block + i, error);
	if (e->data == NULL || c->job.mode != COPY_CHANGES || !(c->job.skips_equal || c->measures))
		return put(c, e->block, e->count, e->data, error);
	for (uint64_t done = 0; done < e->count; done += SLICE_BLOCKS) {
		struct span span = {NULL, e->block + done,
				    (uint32_t)MIN(e->count - done, SLICE_BLOCKS)};

		if (settle(c, error) < 0 ||
		    put_differing(c, span, e->data + done * BLOCK_BYTES, NULL, error) < 0)
			return -1;
	}
	return 0;
}

static int compare_slice(struct copy *c, struct span span, uint32_t ahead, struct ts_error *error)
{
	return chain_read(c->chain, span, ahead, (uint8_t *)c->wanted, error) < 0
		       ? -1
		       : put_differing(c, span, (uint8_t *)c->wanted, c->allocated, error);
}

static bool zone_is_empty(const struct copy *c, uint64_t zone)
{
	for (const struct layer *l = c->job.route->to; l != NULL; l = l->parent)
		for (size_t i = 0; i < l->section_count; i++)
			if (l->sections[i].zone == zone)
				return false;
	return true;
}

/* Make the blocks [begin, end) equal to the backup's. */
static int compare(struct copy *c, uint64_t begin, uint64_t end, struct ts_error *error)
{
	end = MIN(end, u64_div_up(c->job.volume->bytes, BLOCK_BYTES));
	for (uint64_t at = begin; at < end;) {
		struct span span = {&c->job.volume->uuid, at,
				    (uint32_t)MIN(end - at, SLICE_BLOCKS)};

		bucket_pace(c->job.catalog->repo->bucket, 0);
		if (zone_is_empty(c, at / ZONE_BLOCKS)) {
			at = (at / ZONE_BLOCKS + 1) * ZONE_BLOCKS;
			continue;
		}
		at += span.count;
		if (chain_allocated(c->chain, span, c->allocated, error) < 0)
			return -1;
		if (memchr(c->allocated, true, span.count) == NULL)
			continue;
		/* The hole before it is settled first, so that its failure is not taken for the read's. */
		if (put(c, begin, span.block - begin, NULL, error) < 0 || settle(c, error) < 0 ||
		    compare_slice(c, span, (uint32_t)MIN(end - at, SPAN_BLOCKS_MAX - span.count),
				  error) < 0)
			return -1;
		begin = at;
		if (c->job.mode == COPY_DIFFERENCES && checkpoint(c, (int64_t)at, error) < 0)
			return -1;
	}
	return begin < end ? put(c, begin, end - begin, NULL, error) : 0;
}

static int compare_extent(void *arg, const struct extent *e, struct ts_error *error)
{
	return compare(arg, e->block, e->block + e->count, error);
}

/* The layers say nothing of the blocks from here on, if the volume was smaller in between. */
static uint64_t routed_blocks(const struct volume_copy *v)
{
	return MIN(layers_inherited_blocks(v->route->to, v->route->added, &v->volume->uuid),
		   layers_inherited_blocks(v->route->from, v->route->undone, &v->volume->uuid));
}

static int transfer(struct copy *c, struct ts_error *error)
{
	uint64_t position = c->measures ? 0 : (uint64_t)c->job.standby->state.packs_done;
	struct layers_reading add = {write_extent, c, &c->job.volume->uuid, position};
	struct layers_reading undo = {compare_extent, c, &c->job.volume->uuid};
	const struct route *r = c->job.route;

	if (c->job.mode == COPY_DIFFERENCES)
		return compare(c, position, UINT64_MAX, error);
	if (c->job.mode == COPY_ALL)
		return layers_read_with(c->job.catalog, r->to, r->to->depth, &add, error);
	if (layers_read_with(c->job.catalog, r->to, r->added, &add, error) < 0 ||
	    (r->undone != 0 &&
	     layers_read_with(c->job.catalog, r->from, r->undone, &undo, error) < 0))
		return -1;
	return compare(c, routed_blocks(&c->job), UINT64_MAX, error);
}

/* With `measured`, only add to that. */
static int run(const struct volume_copy *v, uint64_t *measured, struct ts_error *error)
{
	char address[2 * PATH_BYTES], export[PATH_BYTES];
	struct copy *c = allocate(sizeof(*c));
	int rc;

	c->job = *v;
	c->measures = measured != NULL;
	c->chain = chain_open(v->catalog, v->route->to);
	FORMAT(address, "unix:%s", v->standby->nbd_socket);
	FORMAT(export, "%s/%s+%s", v->standby->group, v->name, v->standby->token);
	rc = nbd_link_open(&c->link, address, export, NULL, error) < 0 || transfer(c, error) < 0
		     ? -1
		     : nbd_link_flush(&c->link, error);
	if (measured != NULL)
		*measured += c->written_bytes;
	nbd_link_close(&c->link);
	chain_close(c->chain);
	free(c);
	return rc;
}

int volume_copy_run(const struct volume_copy *v, struct ts_error *error)
{
	return run(v, NULL, error);
}

/* A layer counts its blocks only in total, and its packs for each volume. */
static uint64_t blocks_in(const struct layer *l, const struct uuid *volume)
{
	uint64_t packs = 0;

	for (size_t i = 0; i < l->section_count; i++)
		if (uuid_equal(&l->volumes[l->sections[i].volume].uuid, volume))
			packs += l->sections[i].pack_count;
	return MIN(l->data_blocks, packs * PACK_BLOCKS);
}

uint64_t volume_copy_bound(const struct volume_copy *v)
{
	const struct layer *l = v->route->to;
	uint32_t count = v->mode == COPY_CHANGES ? v->route->added : l->depth;
	uint64_t blocks = 0,
		 most = v->volume->used_bytes != 0 ? v->volume->used_bytes : v->volume->bytes;

	for (; count > 0; count--, l = l->parent)
		blocks += blocks_in(l, &v->volume->uuid);
	l = v->route->from;
	for (count = v->mode == COPY_CHANGES ? v->route->undone : 0; count > 0;
	     count--, l = l->parent)
		blocks += blocks_in(l, &v->volume->uuid) + l->hole_blocks;
	return MIN(blocks, u64_div_up(most, BLOCK_BYTES)) * BLOCK_BYTES;
}

int volume_copy_measure(const struct volume_copy *v, uint64_t *bytes, struct ts_error *error)
{
	if (v->mode != COPY_ALL)
		return run(v, bytes, error);
	*bytes += volume_copy_bound(v);
	return 0;
}
