/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A hash table with a list in the order of use.
 *
 * Insertion never evicts.  The reader trims the cache between requests, so that everything that one
 * request needs is present together.
 */
#include "tools/lib/backup/read_cache.h"

#include "engine/base/crc.h"

struct cache_item {
	struct list_link use, chain;
	struct cache_key key;
	void *value;
	size_t bytes;
};

static struct list *bucket_of(struct read_cache *c, struct cache_key key)
{
	const uint64_t words[] = {(uintptr_t)key.layer, key.kind, key.number};

	return &c->buckets[crc32c(words, sizeof(words)) % CACHE_BUCKETS];
}

void cache_init(struct read_cache *c)
{
	c->bytes = 0;
	list_init(&c->by_use);
	for (size_t i = 0; i < CACHE_BUCKETS; i++)
		list_init(&c->buckets[i]);
}

void *cache_get(struct read_cache *c, struct cache_key key, size_t *ret_bytes)
{
	const struct list *bucket = bucket_of(c, key);

	LIST_FOR_EACH(link, bucket) {
		struct cache_item *item = container_of(link, struct cache_item, chain);

		if (item->key.layer != key.layer || item->key.kind != key.kind ||
		    item->key.number != key.number)
			continue;
		list_remove(&item->use);
		list_push_back(&c->by_use, &item->use);
		if (ret_bytes != NULL)
			*ret_bytes = item->bytes;
		return item->value;
	}
	return NULL;
}

void cache_put(struct read_cache *c, struct cache_key key, void *value, size_t bytes)
{
	struct cache_item *item;

	if (cache_get(c, key, NULL) != NULL) {
		free(value);
		return;
	}
	item = allocate(sizeof(*item));
	*item = (struct cache_item){.key = key, .value = value, .bytes = bytes};
	list_push_back(&c->by_use, &item->use);
	list_push_back(bucket_of(c, key), &item->chain);
	c->bytes += sizeof(*item) + bytes;
}

void cache_trim(struct read_cache *c, size_t bytes)
{
	LIST_FOR_EACH_SAFE(link, &c->by_use) {
		struct cache_item *item = container_of(link, struct cache_item, use);

		if (c->bytes <= bytes)
			break;
		list_remove(&item->use);
		list_remove(&item->chain);
		c->bytes -= sizeof(*item) + item->bytes;
		free(item->value);
		free(item);
	}
}
