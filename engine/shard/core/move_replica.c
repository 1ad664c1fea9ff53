/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Questions about the replica of a group that moves between stores, before the copy and after the switch.
 *
 * Two stores run in different threads, so one cannot look at the other's replica.  Each comparison therefore
 * works on a catalog: a copy of the position, the snapshots and the tombstones of the other replica.
 */
#include <stdlib.h>

#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/shard/core/move_link.h"
#include "engine/shard/state/move_record.h"

static int compare_snapshots(const void *a, const void *b)
{
	return memcmp(&((const struct snapshot_info *)a)->uuid,
		      &((const struct snapshot_info *)b)->uuid, sizeof(struct uuid));
}

struct move_catalog *move_catalog_new(const struct replica *r)
{
	struct move_catalog *catalog = calloc(1, sizeof(*catalog));
	uint32_t snapshots = 0, tombstones = 0, cursor = 0;
	struct snapshot_info info;

	if (catalog == NULL)
		return NULL;
	while (replica_snapshot_next(r, &cursor, &info))
		snapshots++;
	while (replica_tombstone_at(r, tombstones) != NULL)
		tombstones++;
	catalog->snapshots = calloc(snapshots + 1, sizeof(*catalog->snapshots));
	catalog->tombstones = calloc(tombstones + 1, sizeof(*catalog->tombstones));
	if (catalog->snapshots == NULL || catalog->tombstones == NULL) {
		move_catalog_free(&catalog);
		return NULL;
	}
	replica_status(r, &catalog->status);
	for (cursor = 0; replica_snapshot_next(r, &cursor, &info);)
		catalog->snapshots[catalog->snapshot_count++] = info;
	qsort(catalog->snapshots, snapshots, sizeof(info), compare_snapshots);
	for (; catalog->tombstone_count < tombstones; catalog->tombstone_count++) {
		const struct tombstone *t = replica_tombstone_at(r, catalog->tombstone_count);

		catalog->tombstones[catalog->tombstone_count] = *t;
		catalog->tombstone_sum += t->lsn.v + 1;
	}
	return catalog;
}

void move_catalog_free(struct move_catalog **catalog)
{
	if (*catalog == NULL)
		return;
	free((*catalog)->snapshots);
	free((*catalog)->tombstones);
	free(*catalog);
	*catalog = NULL;
}

const struct snapshot_info *move_catalog_find(const struct move_catalog *catalog,
					      const struct uuid *snapshot)
{
	const struct snapshot_info key = {.uuid = *snapshot};

	return bsearch(&key, catalog->snapshots, catalog->snapshot_count, sizeof(key),
		       compare_snapshots);
}

void move_assess(struct conductor *c, const struct uuid *group, struct move_assessment *ret)
{
	const struct group *g = conductor_group(c, group);
	const struct replica *r = replica_find(c->store, group), *origin;
	struct snapshot_info info;
	struct record_clone base;
	uint32_t cursor = 0;

	*ret = (struct move_assessment){.obstacle = g != NULL ? store_move_obstacle(g)
							      : "it is not open yet"};
	while (r != NULL && replica_snapshot_next(r, &cursor, &info)) {
		ret->clones += info.clones;
		if (info.clones != 0)
			ret->shared_bytes = max_u64(ret->shared_bytes, info.used_bytes);
	}
	if (g != NULL)
		memcpy(ret->name, g->name, sizeof(ret->name));
	if (r == NULL || !replica_clone_base(r, &base))
		return;
	ret->origin = base.source;
	origin = replica_find(c->store, &base.source);
	if (origin != NULL && replica_snapshot_by_uuid(origin, &base.snapshot, &info) == 0)
		ret->shared_bytes = max_u64(ret->shared_bytes, info.used_bytes);
}

void move_release(struct conductor *c, const struct uuid *group)
{
	struct group *g = conductor_group(c, group);

	if (g != NULL && !g->known.dropped)
		store_move_release(g);
	conductor_map_changed(c);
}

void move_arrive(struct conductor *c, const struct uuid *group, const char *name)
{
	(void)conductor_add_group(c, group, name); /* else a client could hear that it is unknown */
}

bool move_has_settled(struct conductor *c, const struct uuid *group)
{
	const struct group *g = conductor_group(c, group);

	return g != NULL && (group_is_current(g) || g->follow.follower_state == REPL_STREAMING ||
			     (g->known.view_seen && !vg_is_sync(&g->view, c->o.site)));
}

struct move_catalog *move_catalog_of_old_copy(struct conductor *c, const struct uuid *group)
{
	const struct replica *r = replica_find(c->store, group);
	struct move_catalog *catalog =
		r != NULL && conductor_group(c, group) == NULL ? move_catalog_new(r) : NULL;

	for (uint32_t i = 0; catalog != NULL && i < catalog->snapshot_count; i++)
		if (catalog->snapshots[i].readers != 0)
			move_catalog_free(&catalog);
	return catalog;
}

/* Where that epoch ends in the replica's history; 0 if it is not part of it. */
static struct lsn epoch_end(const struct replica *r, const struct epoch *epoch)
{
	struct epoch_entry epochs[EPOCHS_MAX];
	uint32_t count = replica_epochs(r, epochs, EPOCHS_MAX);
	struct replica_status st;

	replica_status(r, &st);
	for (uint32_t i = 0; i < count; i++)
		if (epochs[i].epoch.number == epoch->number &&
		    epochs[i].epoch.site == epoch->site &&
		    epochs[i].epoch.incarnation == epoch->incarnation)
			return i + 1 < count ? epochs[i + 1].first : st.durable;
	return (struct lsn){0};
}

bool move_supersedes(struct conductor *c, const struct uuid *group, const struct move_catalog *old)
{
	const struct replica *r = replica_find(c->store, group);
	struct lsn end = r != NULL ? epoch_end(r, &old->status.epoch) : (struct lsn){0};
	/* The old copy has not changed since the switch, so whatever is missing was removed here later. */
	bool unchanged = old->status.tail.v == move_record_get(c->store, group).arrived_tail.v;

	if (SEEDED_BUG(c->o.mutant, MOVE_MUTANT_DELETE_UNIQUE))
		return true;
	if (end.v == 0 || (!unchanged && old->status.tail.v > end.v))
		return false;
	for (uint32_t i = 0; i < old->snapshot_count; i++) {
		const struct snapshot_info *s = &old->snapshots[i];
		struct snapshot_info own;

		if (s->missing || replica_tombstone(r, &s->uuid) != NULL ||
		    (unchanged && (s->flags & RECORD_SNAP_BRANCH) == 0))
			continue;
		if (replica_snapshot_by_uuid(r, &s->uuid, &own) < 0 || own.missing || own.damaged)
			return false;
	}
	return true;
}
