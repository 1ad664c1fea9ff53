/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which store a group lives on.
 *
 * Nothing records placement except the stores and the quorum, so the order and the paths of the stores can
 * change freely.  A group belongs to the store that has its replica.  Without a replica it goes to the store
 * that its view names, which the creating site chose.  If the site has no such store, it goes to the one with
 * the most space per group, where the rules treat it as on a replaced disk (J15).  That last step waits while
 * a configured store has not been read, because the replica may be there.
 */
#include <stdio.h>
#include <string.h>

#include "engine/base/seeded_bug.h"
#include "engine/daemon/site/shard_state.h"

#define SCAN_NS_PER_GROUP MS_NS /* the pause between two scans of the whole map */

/* The journals decide: a stale copy that stood in for a missing store has a current floor. */
static bool is_later(const struct shard_map_entry *a, const struct shard_map_entry *b)
{
	if (a->epoch != b->epoch)
		return a->epoch > b->epoch;
	return a->tail != b->tail ? a->tail > b->tail : a->floor_cfg > b->floor_cfg;
}

static void note_second_copy(struct shard *s, const char *name)
{
	size_t at = s->shadowed != 0 ? strlen(s->shadowed_names) : 0;

	if (s->shadowed <= SHADOWED_NAMES_MAX)
		snprintf(s->shadowed_names + at, sizeof(s->shadowed_names) - at, "%s%s",
			 at != 0 ? ", " : "", s->shadowed < SHADOWED_NAMES_MAX ? name : "...");
	s->shadowed++;
}

static void claim(struct shard *s, struct store *store, const struct uuid *group)
{
	struct shard_set *set = s->set;
	const struct shard_map_entry *e = shard_map_find(&set->map, group);
	const struct replica *r = replica_find(store, group);
	enum move_stage stage = move_record_get(store, group).stage;
	struct replica_status st = {0};
	struct shard_map_entry own;
	struct store_floor floor;

	if ((stage == MOVE_COPYING || stage == MOVE_CANCELLED) &&
	    !SEEDED_BUG(set->opts->rules_mutant, MOVE_MUTANT_PARTIAL_OWNS))
		return; /* SM1 */
	store_floor_get(store, group, &floor);
	if (stage == MOVE_ARRIVED)
		floor.cfg = UINT64_MAX; /* it wins against the equal copy that it was made from */
	if (r != NULL)
		replica_status(r, &st);
	own = (struct shard_map_entry){*group, s->number, st.epoch.number, st.tail.v, floor.cfg};
	/* A store that was given up has come back.  Until the shards start, the later copy can still win. */
	if (e != NULL && e->shard != s->number && set->authority == NULL && is_later(&own, e)) {
		set->shards[e->shard].replicas_seen = 0;
		e = NULL;
	}
	if (e == NULL)
		shard_map_put(&set->map, &own);
	else if (e->shard != s->number && move_find(set, group) == NULL)
		note_second_copy(s, r != NULL ? st.name : "an import");
}

void placement_claim(struct shard *s, struct store *store)
{
	const struct conductor *c = s->local.view.conductor;
	const struct change_log *changes = store_replica_changes(store);
	struct replica_status st;
	struct uuid group;

	if (c != NULL && conductor_import_group(c) != NULL)
		claim(s, store, conductor_import_group(c));
	if (!change_log_overran(changes, &s->replicas_seen) && s->shadowed == 0 &&
	    !s->must_rescan) {
		while (change_log_next(changes, &s->replicas_seen, &group))
			if (replica_find(store, &group) != NULL)
				claim(s, store, &group);
		if (s->shadowed == 0)
			return;
	}
	s->replicas_seen = change_log_end(changes);
	s->shadowed = 0;
	s->must_rescan = false;
	for (struct replica *r = replica_next(store, NULL); r != NULL; r = replica_next(store, r)) {
		replica_status(r, &st);
		claim(s, store, &st.group);
	}
}

static void refuse_copy(struct shard *s, const struct shard *other)
{
	snprintf(s->problem, sizeof(s->problem),
		 "it has the same UUID as %.160s; remove the copy from 'stores'", other->path);
	s->must_close = true;
	op_wake(&s->set->poll);
}

void placement_admit(struct shard *s, struct store *store)
{
	struct shard_set *set = s->set;
	struct uuid identity;
	uint32_t twin;

	conductor_store_identity(store, &identity);
	twin = shard_map_store(&set->map, &identity);
	if (twin != SHARD_NONE && twin != s->number) {
		refuse_copy(s, &set->shards[twin]);
		if (set->authority == NULL) /* either one may be the stale copy */
			refuse_copy(&set->shards[twin], s);
		return;
	}
	if (twin == SHARD_NONE)
		placement_forget(s); /* the groups of a store that this one replaces */
	set->map.stores[s->number] = identity;
	set->map.version++;
	s->surveyed = true;
	moves_load(s, store);
	placement_claim(s, store);
}

static bool is_member(const struct shard_set *set, const struct uuid *group)
{
	const struct vg_view *v = authority_view(set->authority, group);

	return v != NULL && vg_site_index(v, set->opts->id) >= 0;
}

void placement_release(struct shard *s)
{
	struct shard_map *map = &s->set->map;
	uint64_t now = clock_now(s->set->env->clock).v;

	if (now < s->release_at.v)
		return;
	s->release_at.v = now + map->count * SCAN_NS_PER_GROUP;
	for (uint32_t i = map->count; i-- > 0;) {
		const struct shard_map_entry *e = &map->entries[i];

		if (e->shard == s->number && !is_member(s->set, &e->group) &&
		    !conductor_has_group(s->local.view.conductor, &e->group))
			shard_map_remove(map, i);
	}
}

void placement_forget(struct shard *s)
{
	struct shard_map *map = &s->set->map;

	for (uint32_t i = map->count; i-- > 0;)
		if (map->entries[i].shard == s->number)
			shard_map_remove(map, i);
	map->stores[s->number] = (struct uuid){{0}};
	map->version++;
	moves_forget(s);
	s->surveyed = false;
	s->shadowed = 0;
}

uint32_t placement_count(const struct shard *s)
{
	uint32_t count = 0;

	for (uint32_t i = 0; i < s->set->map.count; i++)
		count += s->set->map.entries[i].shard == s->number;
	return count;
}

struct shard *placement_choose(struct shard_set *set, const uint32_t *creating)
{
	struct shard *best = NULL;
	uint64_t most = 0;

	for (struct shard *s = set->shards; s < set->shards + set->map.shard_count; s++) {
		uint32_t count = placement_count(s) + (creating != NULL ? creating[s->number] : 0);
		uint64_t space = shard_space_per_group(s->writable_bytes, count);

		if (!shard_answers(s) || s->failed || s->draining)
			continue;
		if (best == NULL || space > most) {
			best = s;
			most = space;
		}
	}
	return best;
}

static uint32_t place(struct shard_set *set, const struct vg_view *v)
{
	const struct vg_site *self = &v->site[vg_site_index(v, set->opts->id)];
	uint32_t named = shard_map_store(&set->map, &self->replica);
	const struct shard *emptiest;

	if (!set->opts->sharded)
		return 0;
	if (move_find(set, &v->vg) != NULL)
		return SHARD_NONE; /* the move decides */
	if (named != SHARD_NONE || set->map.incomplete)
		return named;
	/* If the view names no store, an empty one would look like a stale copy until the peer drops it. */
	if (uuid_is_nil(&self->replica) && self->joined != 0 && vg_in_isr(v, self->id))
		return SHARD_NONE;
	emptiest = placement_choose(set, NULL);
	return emptiest != NULL ? emptiest->number : SHARD_NONE;
}

static void place_if_new(struct shard_set *set, const struct uuid *group)
{
	struct shard_map_entry e = {.group = *group};

	if (shard_map_find(&set->map, group) != NULL || !is_member(set, group))
		return;
	e.shard = place(set, authority_view(set->authority, group));
	if (e.shard != SHARD_NONE)
		shard_map_put(&set->map, &e);
	if (shard_map_find(&set->map, group) == NULL)
		set->has_unplaced = true;
}

void placement_update(struct shard_set *set)
{
	const struct vg_view *v;
	bool incomplete = false, scan;
	struct uuid group;

	for (const struct shard *s = set->shards; s < set->shards + set->map.shard_count; s++)
		incomplete |= s->phase != SHARD_UNUSED && !s->surveyed;
	set->map.version += set->map.incomplete != incomplete;
	set->map.incomplete = incomplete;
	if (set->authority == NULL || !authority_is_loaded(set->authority) ||
	    (set->placed_views == authority_version(set->authority) &&
	     set->placed_map == set->map.version))
		return;
	scan = authority_changes_overran(set->authority, &set->view_cursor) || set->has_unplaced;
	scan = change_log_overran(&set->map.changes, &set->map_cursor) || scan;
	set->has_unplaced = false;
	for (uint32_t i = 0; scan && (v = authority_view_at(set->authority, i)) != NULL; i++)
		place_if_new(set, &v->vg);
	while (change_log_next(&set->map.changes, &set->map_cursor, &group))
		place_if_new(set, &group); /* its store may have been given up */
	while (authority_next_change(set->authority, &set->view_cursor, &group))
		place_if_new(set, &group);
	set->placed_views = authority_version(set->authority);
	set->placed_map = set->map.version;
}
