/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A group's state about other sites.
 *
 * A cluster has many sites, and a group deals with few of them, so each module keeps a small array per
 * group that is keyed by site id.  A site of the view keeps its entry.  Any other site may lose its entry
 * to a newcomer, so that state must be of a kind that is learned or sent again.
 */
#include "engine/shard/state/peer_table.h"

static uint32_t site_at(const void *table, size_t entry_bytes, size_t i)
{
	uint32_t site;

	memcpy(&site, (const char *)table + i * entry_bytes, sizeof(site));
	return site;
}

static size_t index_of(const void *table, size_t count, size_t entry_bytes, uint32_t site)
{
	size_t i = 0;

	while (i < count && site_at(table, entry_bytes, i) != site)
		i++;
	return i;
}

void *peer_table_find(const void *table, size_t count, size_t entry_bytes, uint32_t site)
{
	size_t i = index_of(table, count, entry_bytes, site);

	return site != 0 && i < count ? (char *)(uintptr_t)table + i * entry_bytes : NULL;
}

void *peer_table_take(void *table, size_t count, size_t entry_bytes, const struct vg_view *v,
		      uint32_t site)
{
	size_t at = index_of(table, count, entry_bytes, site);
	char *entry;

	if (site != 0 && at < count)
		return (char *)table + at * entry_bytes;
	at = index_of(table, count, entry_bytes, 0);
	for (size_t i = 0; i < count && at == count; i++)
		if (vg_site_index(v, site_at(table, entry_bytes, i)) < 0)
			at = i;
	if (at == count)
		return NULL;
	entry = (char *)table + at * entry_bytes;
	memset(entry, 0, entry_bytes);
	memcpy(entry, &site, sizeof(site));
	return entry;
}

void site_set_keep_view(struct site_set *s, const struct vg_view *v)
{
	const struct site_set all = *s;

	for (uint32_t i = 0; i < all.count; i++)
		if (vg_site_index(v, all.ids[i]) < 0)
			site_set_remove(s, all.ids[i]);
}
