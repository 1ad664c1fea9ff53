/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The write cache saves destaging from reading the journal.
 *
 * Destaging visits blocks in volume order, so reading them back would cost one random read per
 * random write.  Instead, each small write is copied here when it is committed, and taken out when
 * it is destaged.  A later write to the same block replaces the copy.  Destaging starts when the
 * cache is three quarters full, and gets more of the disk as the last quarter fills.
 *
 * A write of a part of a block also takes the rest from here, so a log's appends read nothing.
 *
 * On a disk that limits operations, a full cache is spilled to free space (state/spill.c).
 *
 * Durability never depends on the cache.  A block that is missing, because the cache was full or the
 * site has restarted, is read from the journal, and destaging verifies the checksum in either case.
 */
#include "engine/store/journal/write_cache.h"

#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/memory.h"
#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/store/store.h"

#define SCATTER_BLOCKS 256u /* over which it is averaged */
#define SCATTER_ONE 256u
#define BLOCKS_MAX (1u << 17) /* as many as one destage window takes */

struct slot {
	struct list_link age;
	struct slot *next;	       /* in its bucket, or in the free list */
	struct write_cache_user *user; /* NULL: free */
	uint64_t key, off;
	struct lsn lsn;
};

struct write_cache {
	uint8_t *data;
	struct slot *slots, *free;
	struct slot *taken, *taken_last; /* those that destaging is writing; still in `count` */
	uint32_t taken_count;
	struct slot **buckets;
	uint32_t capacity, count, bucket_count;
	uint32_t limit;			   /* the capacity less what is lent */
	uint32_t target;		   /* within the limit */
	uint64_t target_bytes, lent_bytes; /* as requested */
	uint32_t touched;		   /* slots from here on are in no list */
	uint32_t users;			   /* that hold blocks */
	bool spilling;
};

#define SLOT_BYTES (BLOCK_BYTES + sizeof(struct slot) + sizeof(struct slot *))

uint64_t write_cache_bytes_max(void)
{
	return BLOCKS_MAX * SLOT_BYTES;
}

int write_cache_open(uint64_t bytes, struct write_cache **ret)
{
	struct write_cache *c = calloc(1, sizeof(*c));
	uint64_t blocks = bytes / SLOT_BYTES;

	if (c == NULL)
		return -ERR_NOMEM;
	assert(blocks > 0);
	c->capacity = (uint32_t)min_u64(blocks, BLOCKS_MAX);
	c->limit = c->target = c->bucket_count = c->capacity;
	c->target_bytes = UINT64_MAX;
	c->data = memory_alloc_huge((size_t)c->capacity * BLOCK_BYTES);
	c->slots = calloc(c->capacity, sizeof(*c->slots));
	c->buckets = calloc(c->capacity, sizeof(struct slot *));
	if (c->data == NULL || c->slots == NULL || c->buckets == NULL) {
		write_cache_close(&c);
		return -ERR_NOMEM;
	}
	*ret = c;
	return 0;
}

void write_cache_close(struct write_cache **cache)
{
	struct write_cache *c = *cache;

	*cache = NULL;
	if (c == NULL)
		return;
	free(c->data);
	free(c->slots);
	free(c->buckets);
	free(c);
}

void write_cache_set_target(struct write_cache *cache, uint64_t bytes)
{
	cache->target_bytes = bytes;
	cache->target = (uint32_t)min_u64(1 + bytes / BLOCK_BYTES, cache->limit);
}

uint32_t write_cache_target_blocks(const struct write_cache *cache)
{
	return cache->target;
}

uint32_t write_cache_window_blocks(const struct write_cache *cache)
{
	return (uint32_t)min_u64(1 + cache->target_bytes / BLOCK_BYTES, cache->capacity) / 4 * 3;
}

void write_cache_join(struct write_cache *cache, struct write_cache_user *user)
{
	*user = (struct write_cache_user){.cache = cache};
	list_init(&user->blocks);
}

static uint64_t key_of(const struct index_item *item)
{
	return item->block * VOLUMES_MAX + item->volume;
}

static struct slot **bucket_of(const struct write_cache_user *user, uint64_t key)
{
	uint64_t hash = (key + (uintptr_t)user) * 0x9e3779b97f4a7c15ull >> 32;

	return &user->cache->buckets[hash * user->cache->bucket_count >> 32];
}

static uint8_t *data_of(const struct write_cache *c, const struct slot *slot)
{
	return c->data + (size_t)(slot - c->slots) * BLOCK_BYTES;
}

static void unlink_slot(struct write_cache_user *user, struct slot *slot)
{
	struct write_cache *c = user->cache;
	struct slot **link = bucket_of(user, slot->key);

	while (*link != slot)
		link = &(*link)->next;
	*link = slot->next;
	list_remove(&slot->age);
	slot->user = NULL;
	c->users -= --user->count == 0;
}

static void release(struct write_cache_user *user, struct slot *slot)
{
	struct write_cache *c = user->cache;

	unlink_slot(user, slot);
	slot->next = c->free;
	c->free = slot;
	c->count--;
}

uint32_t write_cache_capacity(const struct write_cache *cache)
{
	return cache->capacity;
}

/* Drop the copies beyond the first `blocks` slots, and return their memory. */
static void release_from(struct write_cache *cache, uint32_t blocks)
{
	uint8_t *end;
	size_t bytes;

	assert(cache->taken == NULL);
	for (; cache->touched > blocks; cache->touched--) {
		struct slot *slot = &cache->slots[cache->touched - 1];

		if (slot->user != NULL)
			release(slot->user, slot);
	}
	for (struct slot **link = &cache->free; *link != NULL;) {
		if (*link >= cache->slots + blocks)
			*link = (*link)->next;
		else
			link = &(*link)->next;
	}
	end = data_of(cache, cache->slots + blocks);
	bytes = (size_t)(cache->limit - blocks) * BLOCK_BYTES;
	memory_advise_small(end, bytes);
	memory_release(end, bytes);
}

uint64_t write_cache_lendable_bytes(const struct write_cache *cache)
{
	return (uint64_t)(cache->capacity / 2) * BLOCK_BYTES;
}

void write_cache_lend(struct write_cache *cache, uint64_t bytes)
{
	uint64_t lent = min_u64(bytes, write_cache_lendable_bytes(cache)) / BLOCK_BYTES;
	uint32_t limit = cache->capacity - (uint32_t)lent;

	if (limit < cache->limit)
		release_from(cache, limit);
	cache->lent_bytes = bytes;
	cache->limit = limit;
	write_cache_set_target(cache, cache->target_bytes);
}

void write_cache_shrink(struct write_cache *cache, uint32_t blocks)
{
	if (blocks >= cache->capacity)
		return;
	cache->capacity = blocks;
	write_cache_lend(cache, cache->lent_bytes);
}

void write_cache_prefetch(const struct write_cache_user *user, const struct index_item *items,
			  uint32_t count)
{
	for (uint32_t i = 0; i < count; i++)
		__builtin_prefetch(bucket_of(user, key_of(&items[i])), 1);
	for (uint32_t i = 0; i < count; i++)
		__builtin_prefetch(*bucket_of(user, key_of(&items[i])));
	for (uint32_t i = 0; i < count; i++) {
		const struct slot *first = *bucket_of(user, key_of(&items[i]));

		if (first != NULL)
			__builtin_prefetch(first->next);
	}
}

void write_cache_put(struct write_cache_user *user, const struct index_item *item, const void *data)
{
	struct write_cache *c = user->cache;
	uint64_t key = key_of(item);
	struct slot **bucket = bucket_of(user, key), *slot = *bucket;

	while (slot != NULL && (slot->key != key || slot->user != user))
		slot = slot->next;
	if (slot != NULL && slot->lsn.v >= user->destaging.v)
		release(user, slot);
	user->scatter -= user->scatter / SCATTER_BLOCKS;
	user->scatter += key != user->last_key + VOLUMES_MAX ? SCATTER_ONE : 0;
	user->last_key = key;
	if (c->count >= (user->deferred && !c->spilling ? c->target / 2 : c->limit)) {
		user->overflowed = item->lsn;
		return;
	}
	slot = c->free != NULL ? c->free : &c->slots[c->touched++];
	c->free = c->free != NULL ? slot->next : NULL; /* a slot that was lent has a stale link */
	__builtin_prefetch(c->free, 1);
	*slot = (struct slot){
		.next = *bucket, .user = user, .key = key, .off = item->off, .lsn = item->lsn};
	*bucket = slot;
	list_push_back(&user->blocks, &slot->age);
	c->count++;
	c->users += user->count++ == 0;
	memory_copy_cold(data_of(c, slot), data, BLOCK_BYTES);
}

static struct slot *find(const struct write_cache_user *user, const struct index_item *item)
{
	uint64_t key = key_of(item);

	for (struct slot *slot = *bucket_of(user, key); slot != NULL; slot = slot->next) {
		if (slot->key != key || slot->user != user)
			continue;
		if ((slot->lsn.v == item->lsn.v && slot->off == item->off) ||
		    SEEDED_BUG(user->mutant, STORE_MUTANT_CACHE_STALE))
			return slot;
	}
	return NULL;
}

const uint8_t *write_cache_peek(const struct write_cache_user *user, const struct index_item *item)
{
	const struct slot *slot = find(user, item);

	return slot == NULL ? NULL : data_of(user->cache, slot);
}

uint8_t *write_cache_take(struct write_cache_user *user, const struct index_item *item)
{
	struct slot *slot = find(user, item);

	if (slot == NULL)
		return NULL;
	unlink_slot(user, slot);
	if (user->cache->taken_count++ == 0)
		user->cache->taken_last = slot;
	slot->next = user->cache->taken;
	user->cache->taken = slot;
	memory_publish_cold();
	return data_of(user->cache, slot);
}

void write_cache_release_taken(struct write_cache *cache)
{
	if (cache->taken == NULL)
		return;
	cache->taken_last->next = cache->free;
	cache->free = cache->taken;
	cache->count -= cache->taken_count;
	cache->taken = NULL;
	cache->taken_count = 0;
}

void write_cache_drop_below(struct write_cache_user *user, struct lsn lsn)
{
	while (user->count > 0) {
		struct slot *oldest = container_of(list_first(&user->blocks), struct slot, age);

		if (oldest->lsn.v >= lsn.v)
			return;
		release(user, oldest);
	}
}

void write_cache_set_spilling(struct write_cache *cache, bool spilling)
{
	cache->spilling = spilling;
}

bool write_cache_is_nearly_full(const struct write_cache *cache)
{
	return cache->count >= cache->limit - cache->limit / 8;
}

uint32_t write_cache_average_blocks(const struct write_cache *cache)
{
	return (cache->count - cache->taken_count) / (uint32_t)max_u64(cache->users, 1);
}

bool write_cache_is_scattered(const struct write_cache_user *user)
{
	return user->scatter > SCATTER_BLOCKS * SCATTER_ONE / 3;
}

uint32_t write_cache_list(const struct write_cache_user *user, struct lsn after,
			  struct write_cache_key *ret, uint32_t max)
{
	uint32_t count = 0;

	LIST_FOR_EACH(link, &user->blocks) {
		const struct slot *slot = container_of(link, struct slot, age);

		if (count == max)
			break;
		if (slot->lsn.v > after.v)
			ret[count++] = (struct write_cache_key){.block = slot->key / VOLUMES_MAX &
									 ((1ull << 48) - 1),
								.volume = slot->key % VOLUMES_MAX,
								.lsn = slot->lsn};
	}
	return count;
}

bool write_cache_evict(struct write_cache_user *user, const struct write_cache_key *key,
		       struct index_item *ret_item, void *ret_data)
{
	struct index_item item = {.volume = key->volume, .block = key->block, .lsn = key->lsn};
	struct slot *slot = *bucket_of(user, key_of(&item));

	while (slot != NULL &&
	       (slot->key != key_of(&item) || slot->user != user || slot->lsn.v != item.lsn.v))
		slot = slot->next;
	if (slot == NULL)
		return false;
	item.off = slot->off;
	*ret_item = item;
	memory_publish_cold();
	if (ret_data != NULL)
		memcpy(ret_data, data_of(user->cache, slot), BLOCK_BYTES);
	release(user, slot);
	return true;
}

uint32_t write_cache_pressure(const struct write_cache *cache)
{
	uint32_t calm = cache->target / 4 * 3;

	if (cache->count <= calm)
		return 0;
	if (cache->count >= cache->target)
		return WRITE_CACHE_PRESSURE_MAX;
	return (cache->count - calm) * WRITE_CACHE_PRESSURE_MAX / (cache->target - calm);
}

bool write_cache_wants_destage(const struct write_cache_user *user)
{
	const struct write_cache *c = user->cache;

	return write_cache_pressure(c) > 0 && (uint64_t)user->count * c->users * 2 >= c->count;
}
