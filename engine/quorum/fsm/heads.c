/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/quorum/fsm/heads.c
 * Purpose.     A table of the newest head heard of each group, and its bytes.
 * Invariants.  H1  What is known of a group never gets older: an older epoch, a shorter history of the same epoch or
 *                  an earlier word changes nothing; whoever hears them in any order ends up with the same.
 *              H2  Bytes are taken wholly, or not at all.
 * Failure.     Bytes from outside: -ERR_CORRUPT.  A full table takes no new group: its loss is unknown then.
 * Limits.      HEADS_MAX groups, in order of uuid.
 */
#include "engine/quorum/fsm/heads.h"

#include <stdlib.h>
#include <string.h>

#include "engine/base/assert.h"
#include "engine/base/err.h"
#include "proto/cursor.h"

#define HEADS_MAGIC 0x44485354u /* "TSHD" */
#define HEADS_HEAD_BYTES 16u
#define HEAD_BYTES 72u

struct heads_entry {
	struct head head;
	uint64_t version; /* of its last change */
};

struct heads {
	uint32_t count;
	uint64_t version, final_version;
	struct heads_entry entry[HEADS_MAX];
};

int heads_open(struct heads **ret_h)
{
	struct heads *h = calloc(1, sizeof(*h));

	if (h == NULL)
		return -ERR_NOMEM;
	*ret_h = h;
	return 0;
}

void heads_copy(struct heads *h, const struct heads *from)
{
	h->count = from->count;
	h->version = from->version;
	h->final_version = from->final_version;
	memcpy(h->entry, from->entry, from->count * sizeof(*from->entry));
}

void heads_close(struct heads **h)
{
	free(*h);
	*h = NULL;
}

static uint32_t lower_bound(const struct heads *h, const struct uuid *vg)
{
	uint32_t low = 0, high = h->count;

	while (low < high) {
		uint32_t mid = (low + high) / 2;

		if (uuid_compare(&h->entry[mid].head.vg, vg) < 0)
			low = mid + 1;
		else
			high = mid;
	}
	return low;
}

/* H1 */
static bool is_newer(const struct head *a, const struct head *b)
{
	if (a->epoch != b->epoch)
		return a->epoch > b->epoch;
	if (a->final != b->final)
		return a->final;
	if (a->head.v != b->head.v)
		return a->head.v > b->head.v;
	return a->commit.v > b->commit.v || (a->commit.v == b->commit.v && a->told.v > b->told.v);
}

bool heads_learn(struct heads *h, const struct head *head)
{
	uint32_t i = lower_bound(h, &head->vg);
	bool known = i < h->count && uuid_equal(&h->entry[i].head.vg, &head->vg);
	struct wall_ns synced = known ? h->entry[i].head.synced : head->synced;

	if (known && !is_newer(head, &h->entry[i].head))
		return false;
	if (!known) {
		if (h->count == HEADS_MAX)
			return false;
		memmove(&h->entry[i + 1], &h->entry[i], (h->count - i) * sizeof(h->entry[0]));
		h->count++;
	}
	h->entry[i].head = *head;
	if (head->synced.v < synced.v)
		h->entry[i].head.synced = synced; /* not everybody knows it */
	h->entry[i].version = ++h->version;
	if (head->final)
		h->final_version = h->version;
	return true;
}

const struct head *heads_find(const struct heads *h, const struct uuid *vg)
{
	uint32_t i = lower_bound(h, vg);

	return i < h->count && uuid_equal(&h->entry[i].head.vg, vg) ? &h->entry[i].head : NULL;
}

void heads_forget(struct heads *h, const struct uuid *vg)
{
	uint32_t i = lower_bound(h, vg);

	if (i == h->count || !uuid_equal(&h->entry[i].head.vg, vg))
		return;
	h->count--;
	memmove(&h->entry[i], &h->entry[i + 1], (h->count - i) * sizeof(h->entry[0]));
	h->version++;
}

uint32_t heads_count(const struct heads *h)
{
	return h->count;
}

const struct head *heads_at(const struct heads *h, uint32_t index)
{
	return index < h->count ? &h->entry[index].head : NULL;
}

uint64_t heads_version(const struct heads *h)
{
	return h->version;
}

uint64_t heads_final_version(const struct heads *h)
{
	return h->final_version;
}

/* ---- bytes ---- */

static void put_head(struct cursor *c, const struct head *head)
{
	put_bytes(c, head->vg.b, sizeof(head->vg.b));
	put_u64(c, head->epoch);
	put_u64(c, head->head.v);
	put_u64(c, head->commit.v);
	put_u64(c, head->newest.v);
	put_u64(c, head->told.v);
	put_u32(c, head->site);
	put_u32(c, head->final ? 1 : 0);
	put_u64(c, head->synced.v);
}

static uint32_t put_end(struct cursor *c, uint8_t *out, uint32_t count)
{
	uint32_t bytes = (uint32_t)(c->at - out);

	assert(cursor_ok(c));
	cursor_init(c, out, HEADS_HEAD_BYTES);
	put_u32(c, HEADS_MAGIC);
	put_u32(c, count);
	put_u64(c, 0);
	return count == 0 ? 0 : bytes;
}

uint32_t heads_encode_first(const struct heads *h, uint64_t since, uint32_t max, uint8_t *out)
{
	return heads_encode_next(h, since, max, &(uint32_t){0}, out);
}

uint32_t heads_encode_next(const struct heads *h, uint64_t since, uint32_t max, uint32_t *index,
			   uint8_t *out)
{
	uint32_t count = 0, i = *index;
	struct cursor c;

	cursor_init(&c, out, HEADS_BYTES(h->count));
	put_zeroes(&c, HEADS_HEAD_BYTES);
	for (; i < h->count && count < max; i++) {
		if (h->entry[i].version <= since)
			continue;
		put_head(&c, &h->entry[i].head);
		count++;
	}
	*index = i < h->count ? i : 0;
	return put_end(&c, out, count);
}

uint32_t heads_encode(const struct heads *h, uint64_t since, uint8_t *out)
{
	return heads_encode_first(h, since, HEADS_MAX, out);
}

uint32_t heads_encode_list(const struct head *head, uint32_t count, uint8_t *out)
{
	struct cursor c;

	assert(count <= HEADS_MAX);
	cursor_init(&c, out, HEADS_BYTES(count));
	put_zeroes(&c, HEADS_HEAD_BYTES);
	for (uint32_t i = 0; i < count; i++)
		put_head(&c, &head[i]);
	return put_end(&c, out, count);
}

bool heads_is(const void *data, uint32_t bytes)
{
	struct cursor c;

	cursor_init_read(&c, data, bytes);
	return get_u32(&c) == HEADS_MAGIC && cursor_ok(&c);
}

static bool get_head(struct cursor *c, struct head *ret)
{
	uint32_t final;

	memset(ret, 0, sizeof(*ret));
	get_bytes(c, ret->vg.b, sizeof(ret->vg.b));
	ret->epoch = get_u64(c);
	ret->head.v = get_u64(c);
	ret->commit.v = get_u64(c);
	ret->newest.v = get_u64(c);
	ret->told.v = get_u64(c);
	ret->site = get_u32(c);
	final = get_u32(c);
	ret->final = final != 0;
	ret->synced.v = get_u64(c);
	return cursor_ok(c) && final <= 1 && ret->epoch != 0 && !uuid_is_nil(&ret->vg);
}

int heads_decode(struct heads *h, const void *data, uint32_t bytes)
{
	struct cursor c;
	struct head head;
	uint32_t count;
	int learnt = 0;

	if (!heads_is(data, bytes))
		return -ERR_CORRUPT;
	cursor_init_read(&c, data, bytes);
	(void)get_u32(&c);
	count = get_u32(&c);
	(void)get_u64(&c);
	if (!cursor_ok(&c) || count > HEADS_MAX || cursor_left(&c) != (size_t)count * HEAD_BYTES)
		return -ERR_CORRUPT;
	for (uint32_t i = 0; i < count; i++)
		if (!get_head(&c, &head))
			return -ERR_CORRUPT; /* H2 */
	cursor_init_read(&c, (const uint8_t *)data + HEADS_HEAD_BYTES, count * HEAD_BYTES);
	for (uint32_t i = 0; i < count; i++)
		if (get_head(&c, &head) && heads_learn(h, &head))
			learnt++;
	return learnt;
}
