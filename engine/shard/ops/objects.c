/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A read-only view of this site's groups for listings.  Unlike group status it computes nothing
 * about replication, so that a client can afford to look up objects for each of its requests.
 */
#include "engine/shard/ops/objects.h"

#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/shard/ops/catalog.h"
#include "engine/shard/ops/deleted.h"
#include "engine/shard/ops/kept.h"
#include "engine/shard/volume/silence.h"

bool conductor_catalog_is_complete(const struct conductor *c)
{
	return currency_is_established(c);
}

void conductor_catalog_seek(struct conductor *c, struct group_catalog *catalog, const char *name)
{
	const uint32_t first = conductor_name_index(c, name, (uint32_t)strlen(name));

	catalog->group = first > 0 ? c->by_name[first - 1] : nullptr;
}

bool conductor_catalog_next(struct conductor *c, struct group_catalog *catalog)
{
	struct group *g = catalog->group;
	bool with_deleted = catalog->with_deleted;

	do {
		struct list_link *link =
			g == NULL ? list_first(&c->groups) : list_next(&c->groups, &g->link);

		if (link == NULL)
			return false;
		g = container_of(link, struct group, link);
	} while (g->known.dropped || (!with_deleted && group_is_deleted(g)));
	*catalog = (struct group_catalog){
		.group = g,
		.name = g->name,
		.primary = g->view.primary != 0 ? conductor_site_name(c, g->view.primary) : "",
		.uuid = g->uuid,
		.replica = group_replica(g),
		.is_primary = g->view.primary == c->o.site,
		.current = group_is_current(g),
		.with_deleted = with_deleted,
		.retention_clock_s = with_deleted ? deleted_clock_s(g) : 0,
	};
	return true;
}

uint64_t catalog_deadline_s(const struct group_catalog *catalog, const struct uuid *owner,
			    const struct deletion *d)
{
	return deleted_deadline_s(catalog->group, owner, d);
}

uint64_t catalog_kept_bytes(const struct group_catalog *catalog)
{
	uint64_t bytes = 0;
	struct kept k;

	for (uint32_t cursor = 0; kept_next(catalog->group, &cursor, &k);)
		if (k.kind == KEPT_GROUP)
			return kept_bytes_max(catalog->group, &k);
		else if (!k.absent)
			bytes = add_or_max(bytes, kept_bytes_max(catalog->group, &k));
	return bytes;
}

bool catalog_holder_silence(const struct group_catalog *catalog, const struct uuid *volume,
			    const char *token, uint64_t *ret_ns)
{
	LIST_FOR_EACH(link, &catalog->group->catalog.volumes) {
		const struct volume *v = container_of(link, struct volume, link);

		if (v->gone || !uuid_equal(&v->uuid, volume))
			continue;
		*ret_ns = silence_ns(v, token);
		return silence_is_known(v->g);
	}
	return false;
}

int catalog_volumes(const struct group_catalog *catalog, struct volume_status *ret)
{
	struct replica_volume *list = malloc(VOLUMES_MAX * sizeof(*list));
	const struct volume *open[VOLUMES_MAX] = {0};
	uint32_t clients[VOLUMES_MAX] = {0}, slots;
	int count = 0;

	if (list == NULL)
		return -ERR_NOMEM;
	LIST_FOR_EACH(link, &catalog->group->catalog.volumes) {
		const struct volume *v = container_of(link, struct volume, link);

		LIST_FOR_EACH(client, &v->clients)
			clients[v->slot] += !v->gone;
		if (!v->gone)
			open[v->slot] = v;
	}
	slots = replica_volumes(catalog->replica, list, VOLUMES_MAX);
	for (const struct replica_volume *v = list; v < list + slots; v++) {
		if (v->deleted)
			continue;
		ret[count] = (struct volume_status){.uuid = v->uuid,
						    .bytes = v->bytes,
						    .used_bytes = v->used_bytes,
						    .block_bytes = v->block_bytes,
						    .clients = clients[v->slot],
						    .options = v->options};
		if (open[v->slot] != NULL) {
			space_wait_describe(open[v->slot], ret[count].waiting);
			writer_describe(open[v->slot], &ret[count]);
		}
		memcpy(ret[count++].name, v->name, sizeof(v->name));
	}
	free(list);
	return count;
}

bool conductor_volume_status(struct conductor *c, const char *group, uint32_t index,
			     struct volume_status *ret)
{
	struct group *g = conductor_group_named(c, group, (uint32_t)strlen(group));
	struct group_catalog catalog = {.group = g, .replica = g != NULL ? group_replica(g) : NULL};
	struct volume_status *all =
		catalog.replica != NULL ? malloc(VOLUMES_MAX * sizeof(*all)) : NULL;
	bool found = all != NULL && catalog_volumes(&catalog, all) > (int)index;

	if (found)
		*ret = all[index];
	free(all);
	return found;
}
