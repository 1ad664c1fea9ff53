/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Rebuilding the copies of a failed store on the other stores of its site (engine/shard/plan/README.md).
 *
 * To the primary, a site whose store has failed holds a lost copy, and is no target for the new one.  So the
 * site acts itself, shortly before the primary would: it gives the group to a working store, which is then
 * filled like any replaced disk (J15).  It takes a few groups at a time.  The primary sends the others to
 * other sites if it can, and they come here in turn if it cannot.  The failed store is not touched.
 */
#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/daemon/site/shard_state.h"
#include "engine/shard/controller/capacity.h"

#define PASS_NS (200 * MS_NS)
#define LEAD_NS (2 * SEC_NS)
#define SLOT_NS (3600 * SEC_NS) /* so that a rebuild which never ends does not stop the others */

struct offer {
	const struct vg_view *view;
	uint64_t bytes;
};

static bool is_lost(const struct shard *s)
{
	return s->failed || s->phase == SHARD_CLOSED;
}

/* Since when the group has no working store here; 0: it has one.  An unread store may have it. */
static struct mono_ns lost_since(const struct shard_set *set, const struct vg_view *v)
{
	uint32_t owner = shard_map_owner(&set->map, &v->vg);
	struct mono_ns since = {0};

	if (owner != SHARD_NONE)
		return set->shards[owner].lost_at;
	for (const struct shard *s = set->shards; s < set->shards + set->map.shard_count; s++) {
		if (s->phase == SHARD_UNUSED || s->surveyed)
			continue;
		if (s->lost_at.v == 0)
			return s->lost_at;
		since.v = max_u64(since.v, s->lost_at.v);
	}
	return since;
}

static bool is_due(const struct shard_set *set, const struct vg_view *v, uint64_t now)
{
	uint32_t self = set->opts->id, seconds = v->config.rebuild_after_s;
	uint64_t delay = (seconds != 0 ? seconds : VG_REBUILD_AFTER_DEFAULT_S) * SEC_NS;
	struct mono_ns since;

	if (v->config.copies < 2 || seconds == VG_REBUILD_NEVER || !vg_is_sync(v, self) ||
	    v->primary == self || v->config.relocation.kind != VG_RELOCATION_NONE ||
	    (vg_in_isr(v, self) && uuid_is_nil(&v->site[vg_site_index(v, self)].replica)))
		return false;
	if (SEEDED_BUG(set->opts->rules_mutant, MOVE_MUTANT_REBUILD_AT_ONCE))
		delay = 0;
	since = lost_since(set, v);
	return since.v != 0 && now >= since.v + delay - min_u64(LEAD_NS, delay / 2) &&
	       move_find(set, &v->vg) == NULL;
}

static void offer_here(struct shard_view *v, void *arg)
{
	struct offer *o = arg;

	if (v->conductor != NULL && !conductor_has_group(v->conductor, &o->view->vg))
		o->bytes = capacity_for_rebuild(v->conductor, o->view);
}

static void size_here(struct shard_view *v, void *arg)
{
	struct offer *o = arg;

	if (v->conductor != NULL)
		o->bytes = capacity_of_group(v->conductor, &o->view->vg);
}

static bool rebuild(struct shard_set *set, const struct vg_view *v)
{
	uint32_t owner = shard_map_owner(&set->map, &v->vg);
	struct offer need = {.view = v};
	const struct shard *best = NULL;
	uint64_t most = 0;

	if (owner != SHARD_NONE && shard_answers(&set->shards[owner]))
		(void)shard_call(&set->shards[owner], size_here, &need);
	for (struct shard *s = set->shards; s < set->shards + set->map.shard_count; s++) {
		struct offer o = {.view = v};

		if (!shard_answers(s) || shard_call(s, offer_here, &o) < 0 ||
		    o.bytes <= need.bytes ||
		    shard_space_per_group(o.bytes, placement_count(s)) <= most)
			continue;
		most = shard_space_per_group(o.bytes, placement_count(s));
		best = s;
	}
	if (best == NULL || !move_assign(set, &v->vg, best->number))
		return false;
	move_event(set, v->name, "rebuilding",
		   "its store is out of service, so its copy is rebuilt on store %s", best->path);
	return true;
}

static bool slot_is_free(const struct shard_set *set, uint32_t slot, uint64_t now)
{
	const struct vg_view *v = authority_view(set->authority, &set->moves.rebuilds[slot].group);
	uint32_t self = set->opts->id, owner;

	if (v == NULL || now >= set->moves.rebuilds[slot].until.v || !vg_is_sync(v, self))
		return true;
	owner = shard_map_owner(&set->map, &v->vg);
	return owner == SHARD_NONE || is_lost(&set->shards[owner]) ||
	       (vg_in_isr(v, self) && !vg_is_replaced(v, self, &set->map.stores[owner]));
}

void rebuilds_progress(struct shard_set *set)
{
	uint64_t now = clock_now(set->env->clock).v;
	const struct vg_view *v;
	uint32_t index = 0;
	bool any = false;

	if (now < set->moves.rebuild_at.v)
		return;
	set->moves.rebuild_at.v = now + PASS_NS;
	for (struct shard *s = set->shards; s < set->shards + set->map.shard_count; s++) {
		s->lost_at.v = !is_lost(s) ? 0 : s->lost_at.v != 0 ? s->lost_at.v : now;
		any |= is_lost(s);
	}
	for (uint32_t slot = 0; any && slot < MOVES_AT_ONCE; slot++) {
		while (slot_is_free(set, slot, now) &&
		       (v = authority_view_at(set->authority, index++)) != NULL) {
			if (!is_due(set, v, now) || !rebuild(set, v))
				continue;
			set->moves.rebuilds[slot].group = v->vg;
			set->moves.rebuilds[slot].until.v = now + SLOT_NS;
		}
	}
}
