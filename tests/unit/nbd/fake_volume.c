/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tests/unit/nbd/fake_volume.c
 * Purpose.     Volumes over memory.  A request takes effect and completes in a later step, in order
 *              of submission unless the test holds and reverses them.
 * Invariants.  Those of engine/shard/volume/volume.h, asserted: ranges, windows, bufs, attachment.
 */
#include "tests/unit/nbd/fake_volume.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "proto/endpoints.h"

static void io_step(struct op *op);
static void io_finish(struct conductor *c, struct volume_io *io, int rc);
static void io_apply(struct conductor *c, struct volume_io *io);
static void io_check(const struct volume *v, const struct volume_io *io);

struct conductor *fake_conductor_open(const struct env *env)
{
	struct conductor *c = calloc(1, sizeof(*c));

	assert(c != NULL);
	c->env = env;
	c->volumes = calloc(FAKE_VOLUMES_MAX, sizeof(*c->volumes));
	assert(c->volumes != NULL);
	c->fail_off = UINT64_MAX;
	list_init(&c->held);
	return c;
}

void fake_conductor_close(struct conductor **conductor)
{
	struct conductor *c = *conductor;

	*conductor = NULL;
	assert(list_empty(&c->held));
	for (uint32_t i = 0; i < c->count; i++) {
		assert(list_empty(&c->volumes[i].clients));
		free(c->volumes[i].data);
	}
	free(c->volumes);
	free(c);
}

struct volume *fake_volume_add(struct conductor *c, const char *name, uint64_t bytes,
			       uint32_t block_bytes)
{
	struct volume *v = &c->volumes[c->count];

	assert(c->count < FAKE_VOLUMES_MAX);
	v->conductor = c;
	(void)snprintf(v->info.name, sizeof(v->info.name), "%s", name);
	v->info.bytes = bytes;
	v->info.block_bytes = block_bytes;
	v->info.uuid.b[15] = (uint8_t)++c->count;
	v->data = calloc(1, bytes > 0 ? bytes : 1);
	assert(v->data != NULL);
	list_init(&v->clients);
	return v;
}

static int memory_find(void *context, const char *name, uint32_t name_bytes,
		       struct volume **ret_volume, char *message, uint32_t message_bytes)
{
	struct conductor *c = context;
	c->finds++;
	for (uint32_t i = 0; i < c->count; i++) {
		struct volume *v = &c->volumes[i];
		bool same = strlen(v->info.name) == name_bytes &&
			    memcmp(v->info.name, name, name_bytes) == 0;

		if (!same && !(name_bytes == 0 && c->count == 1))
			continue;
		if (c->refuse_rc != 0) {
			(void)snprintf(message, message_bytes, "the primary is site west");
			return c->refuse_rc;
		}
		*ret_volume = v;
		return 0;
	}
	return -ERR_NOT_FOUND;
}

static void memory_info(const struct volume *v, struct volume_info *ret)
{
	*ret = v->info;
}

static bool memory_list(void *context, uint32_t index, struct volume_info *ret)
{
	struct conductor *c = context;
	c->looks++;
	if (index >= c->count)
		return false;
	*ret = c->volumes[index].info;
	return true;
}

/* The handshake skips exports of other volumes. */
static bool memory_list_snapshots(void *context, const char *name, uint32_t *cursor,
				  struct volume_info *ret)
{
	struct conductor *c = context;
	return memory_list(c, (*cursor)++, ret);
}

static int memory_attach(struct volume *v, struct volume_client *client)
{
	if (v->conductor->attach_rc != 0)
		return v->conductor->attach_rc;
	assert(completion_armed(&client->revoked));
	client->volume = v;
	client->in_flight = 0;
	list_link_init(&client->link);
	list_push_back(&v->clients, &client->link);
	return 0;
}

static void memory_detach(struct volume_client *client)
{
	assert(client->in_flight == 0);
	list_remove(&client->link);
	if (completion_armed(&client->revoked))
		completion_fire(&client->revoked, -ERR_CANCELED);
	client->volume = NULL;
}

/* Everything here has begun. */
static void memory_forsake(struct volume_client *client)
{
	assert(client->volume != NULL);
}

static void memory_submit(struct volume_client *client, struct volume_io *io)
{
	struct conductor *c = client->volume->conductor;

	assert(completion_armed(&io->done));
	io->client = client;
	io_check(client->volume, io);
	if (io->buf != NULL)
		(void)buf_ref(io->buf);
	client->in_flight++;
	op_init(&io->op, c->env->ready, io_step);
	list_link_init(&io->link);
	if (c->hold) {
		list_push_back(&c->held, &io->link);
		c->held_count++;
		c->most_held = c->held_count > c->most_held ? c->held_count : c->most_held;
	} else {
		op_wake(&io->op);
	}
}

static void io_check(const struct volume *v, const struct volume_io *io)
{
	uint64_t head = io->off % BLOCK_BYTES;

	if (io->kind == VOLUME_FLUSH)
		return;
	assert(io->kind != VOLUME_STATUS || io->buf->bytes >= VOLUME_STATUS_BYTES);
	assert(io->bytes > 0 && io->off <= v->info.bytes && io->bytes <= v->info.bytes - io->off);
	if (io->kind != VOLUME_READ && io->kind != VOLUME_WRITE)
		return;
	assert(io->bytes <= IO_BYTES_MAX);
	assert(io->off / IO_BYTES_MAX == (io->off + io->bytes - 1) / IO_BYTES_MAX);
	assert(io->buf != NULL && io->buf->bytes >= head + io->bytes);
}

static void io_step(struct op *op)
{
	struct volume_io *io = container_of(op, struct volume_io, op);

	io_finish(io->client->volume->conductor, io, 0);
}

static void io_finish(struct conductor *c, struct volume_io *io, int rc)
{
	struct buf *buf = io->buf;

	if (rc == 0 && c->fail_rc != 0 && io->off <= c->fail_off &&
	    c->fail_off - io->off < io->bytes)
		rc = c->fail_rc;
	if (rc == 0 && !completion_armed(&io->client->revoked))
		rc = -ERR_CLOSED;
	if (rc == 0)
		io_apply(c, io);
	io->client->in_flight--;
	completion_fire(&io->done, rc);
	buf_unref(&buf);
}

/* A block of zeroes is a hole here. */
static bool block_is_hole(const struct volume *v, uint64_t block)
{
	uint64_t at = block * BLOCK_BYTES;

	uint64_t end = at + BLOCK_BYTES < v->info.bytes ? at + BLOCK_BYTES : v->info.bytes;

	return v->data[at] == 0 && memcmp(v->data + at, v->data + at + 1, end - at - 1) == 0;
}

static void io_holes(struct volume_io *io)
{
	uint64_t begin = io->off / BLOCK_BYTES, end = (io->off + io->bytes - 1) / BLOCK_BYTES;

	memset(io->holes, 0, sizeof(io->holes));
	for (uint64_t b = begin; b <= end; b++)
		if (block_is_hole(io->client->volume, b))
			io->holes[(b - begin) / 64] |= 1ull << (b - begin) % 64;
}

static uint32_t block_flags(const struct volume *v, const struct volume_client *since,
			    uint64_t block)
{
	uint64_t at = block * BLOCK_BYTES;
	uint32_t zero = block_is_hole(v, block) ? 2 : 0;

	if (since == NULL)
		return zero == 0 ? 0 : 3;
	if (at + BLOCK_BYTES <= v->info.bytes && at + BLOCK_BYTES <= since->volume->info.bytes)
		return memcmp(v->data + at, since->volume->data + at, BLOCK_BYTES) == 0 ? 0
											: 1 | zero;
	for (uint64_t i = at; i < at + BLOCK_BYTES && i < v->info.bytes; i++)
		if (v->data[i] != (i < since->volume->info.bytes ? since->volume->data[i] : 0))
			return 1 | zero;
	return 0;
}

static void io_status(struct conductor *c, struct volume_io *io)
{
	struct volume_look *q = volume_look(io->buf);
	uint64_t end = io->off + io->bytes;

	for (uint32_t i = 0; i < q->count; i++) {
		struct volume_extent *e = volume_look_extents(q, i);
		uint32_t n = 0, most = q->one ? 1 : volume_look_room(q->count);

		most = c->extents_max != 0 && c->extents_max < most ? c->extents_max : most;
		for (uint64_t at = io->off; at < end;) {
			uint64_t to = at / BLOCK_BYTES * BLOCK_BYTES + BLOCK_BYTES;
			uint32_t flags = block_flags(io->client->volume, q->contexts[i].since,
						     at / BLOCK_BYTES);

			to = to < end ? to : end;
			if (n == 0 || e[n - 1].flags != flags) {
				if (n == most)
					break;
				e[n++] = (struct volume_extent){.flags = flags};
			}
			e[n - 1].bytes += to - at;
			at = to;
		}
		q->contexts[i].extent_count = n;
	}
}

static void io_apply(struct conductor *c, struct volume_io *io)
{
	uint8_t *at = io->client->volume->data + io->off;

	c->fua += (io->flags & VOLUME_IO_FUA) != 0;
	c->no_hole += (io->flags & VOLUME_IO_NO_HOLE) != 0;
	switch (io->kind) {
	case VOLUME_READ:
		c->reads++;
		memcpy(io->buf->data + io->off % BLOCK_BYTES, at, io->bytes);
		io_holes(io);
		break;
	case VOLUME_WRITE:
		c->writes++;
		memcpy(at, io->buf->data + io->off % BLOCK_BYTES, io->bytes);
		break;
	case VOLUME_STATUS:
		c->statuses++;
		io_status(c, io);
		break;
	case VOLUME_FLUSH:
		c->flushes++;
		break;
	case VOLUME_TRIM:
		c->trims++;
		memset(at, 0, io->bytes);
		break;
	case VOLUME_ZERO:
		c->zeroes++;
		memset(at, 0, io->bytes);
		break;
	}
}

void fake_release(struct conductor *c, uint32_t n, int rc)
{
	while (n-- > 0 && !list_empty(&c->held)) {
		struct list_link *l = c->reverse ? list_last(&c->held) : list_first(&c->held);

		list_remove(l);
		c->held_count--;
		io_finish(c, container_of(l, struct volume_io, link), rc);
	}
}

void fake_revoke(struct volume *v)
{
	LIST_FOR_EACH(n, &v->clients) {
		struct volume_client *client = container_of(n, struct volume_client, link);

		if (completion_armed(&client->revoked))
			completion_fire(&client->revoked, -ERR_CLOSED);
	}
	fake_release(v->conductor, UINT32_MAX, -ERR_CLOSED);
}

static bool memory_sites(void *context, const char *name, uint32_t name_bytes,
			 struct endpoint_list *ret)
{
	const struct conductor *c = context;

	if (c->sites != NULL)
		*ret = *c->sites;
	return c->sites != NULL;
}

struct bdev fake_bdev(struct conductor *c)
{
	static const struct bdev_ops ops = {
		.find = memory_find,
		.info = memory_info,
		.list = memory_list,
		.list_snapshots = memory_list_snapshots,
		.attach = memory_attach,
		.detach = memory_detach,
		.forsake = memory_forsake,
		.submit = memory_submit,
		.sites = memory_sites,
	};

	return (struct bdev){&ops, c};
}
