/* SPDX-License-Identifier: Apache-2.0 */
/* The map from groups to shards, as a sorted array.  engine/daemon/site/placement.c decides what goes in. */
#include "engine/shard/state/shard_map.h"

#include <stddef.h>
#include <string.h>

static uint32_t lower_bound(const struct shard_map *m, const struct uuid *group)
{
	uint32_t begin = 0, end = m->count;

	while (begin < end) {
		uint32_t middle = (begin + end) / 2;

		if (uuid_compare(&m->entries[middle].group, group) < 0)
			begin = middle + 1;
		else
			end = middle;
	}
	return begin;
}

const struct shard_map_entry *shard_map_find(const struct shard_map *m, const struct uuid *group)
{
	uint32_t i = lower_bound(m, group);

	return i < m->count && uuid_equal(&m->entries[i].group, group) ? &m->entries[i] : NULL;
}

uint32_t shard_map_owner(const struct shard_map *m, const struct uuid *group)
{
	const struct shard_map_entry *e = shard_map_find(m, group);

	return e != NULL ? e->shard : SHARD_NONE;
}

uint32_t shard_map_store(const struct shard_map *m, const struct uuid *store)
{
	for (uint32_t i = 0; i < m->shard_count && !uuid_is_nil(store); i++)
		if (uuid_equal(&m->stores[i], store))
			return i;
	return SHARD_NONE;
}

void shard_map_put(struct shard_map *m, const struct shard_map_entry *entry)
{
	uint32_t i = lower_bound(m, &entry->group);

	if (shard_map_find(m, &entry->group) == NULL) {
		if (m->count == SHARD_MAP_MAX)
			return;
		memmove(m->entries + i + 1, m->entries + i, (m->count++ - i) * sizeof(*entry));
	}
	m->entries[i] = *entry;
	change_log_add(&m->changes, &entry->group);
	m->version++;
}

void shard_map_remove(struct shard_map *m, uint32_t index)
{
	change_log_add(&m->changes, &m->entries[index].group);
	memmove(m->entries + index, m->entries + index + 1,
		(--m->count - index) * sizeof(*m->entries));
	m->version++;
}

void shard_map_copy(struct shard_map *m, const struct shard_map *from)
{
	memcpy(m, from, offsetof(struct shard_map, entries) + from->count * sizeof(*from->entries));
}
