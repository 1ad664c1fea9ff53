/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Purging what is kept only in case of a mistake: deleted volumes, deleted groups, and the snapshots that
 * a policy keeps as the last copy of a deleted volume.
 *
 * The first two end at their deadline.  All three yield to writes: when space is short, the oldest of the
 * groups that this store serves goes first, and the next only when that was not enough.  Every site that has
 * such data lets writes wait for this instead of failing them.
 */
#include "engine/base/saturate.h"
#include "engine/ops/deleted.h"
#include "engine/ops/request_volume.h"
#include "proto/protect.h"

enum kept_kind { KEPT_NOTHING, KEPT_LAST_COPY, KEPT_VOLUME, KEPT_GROUP };

struct kept {
	enum kept_kind kind;
	struct deletion deletion;
	struct snapshot_info snapshot; /* unless it is the group */
};

struct inventory {
	struct kept oldest, expired;
	uint32_t volumes;
};

static void consider(const struct group *g, const struct kept *k, struct inventory *ret)
{
	if (k->kind != KEPT_GROUP && sweep_must_spare(g, &k->snapshot))
		return;
	if (ret->oldest.kind == KEPT_NOTHING || k->deletion.time.v < ret->oldest.deletion.time.v)
		ret->oldest = *k;
	if (deleted_deadline_s(g, k->kind == KEPT_GROUP ? NULL : &k->snapshot.uuid, &k->deletion) <=
	    deleted_clock_s(g))
		ret->expired = *k;
}

static void find_last_copies(const struct group *g, const struct replica *replica,
			     struct inventory *ret)
{
	const struct label_set *set = replica_labels(replica);

	for (uint32_t i = 0; i < set->count; i++) {
		const struct label *l = set->items[i];
		struct kept k;

		if (strcmp(l->key, PROTECT_LAST_COPY) != 0 ||
		    replica_snapshot_by_uuid(replica, &l->owner, &k.snapshot) < 0)
			continue;
		k.kind = KEPT_LAST_COPY;
		k.deletion = (struct deletion){
			{strtoull(l->value + strcspn(l->value, " "), NULL, 10) * SEC_NS},
			UINT64_MAX}; /* its policy deletes it */
		consider(g, &k, ret);
	}
}

static void take_inventory(const struct group *g, const struct replica *replica,
			   struct inventory *ret)
{
	struct group_sweep *s = &g->ops->sweep;
	struct deleted_volume v;

	*ret = (struct inventory){0};
	find_last_copies(g, replica, ret);
	for (uint32_t cursor = 0; deleted_volume_next(replica, &cursor, &v); ret->volumes++)
		consider(g, &(struct kept){KEPT_VOLUME, v.deletion, v.snapshot}, ret);
	if (is_deleted_group_name(g->view.name, &g->uuid) &&
	    authority_may_decide(g->c->site.authority, &g->uuid))
		consider(g,
			 &(struct kept){KEPT_GROUP,
					deletion_of_group(replica_labels(replica), g->view.name)},
			 ret);
	s->can_yield = ret->oldest.kind != KEPT_NOTHING;
	s->oldest = ret->oldest.deletion.time;
	s->inventory_labels_version = replica_labels_version(replica);
	s->inventory_cfg = g->view.cfg;
}

/* The quorum accepts this only while the view still has the name of a deleted group. */
static bool purge_group(struct group *g, const struct kept *k, const char *cause)
{
	const struct vg_cmd cmd = {
		.kind = VG_DELETE, .vg = g->uuid, .cfg = g->view.cfg, .from = g->c->o.site};

	if (authority_propose(g->c->site.authority, &cmd, 1) < 0)
		return false;
	if (g->ops->sweep.purge_cfg != cmd.cfg)
		conductor_event(g->c, EVENT_STORE, g, k->deletion.name, "purged", 0, 0,
				"purging the deleted group %s (%s): %s", k->deletion.name,
				UUID_TEXT(&g->uuid), cause);
	g->ops->sweep.purge_cfg = cmd.cfg;
	return true;
}

static bool purge(struct group *g, const struct kept *k, const char *cause)
{
	if (k->kind == KEPT_GROUP)
		return purge_group(g, k, cause);
	if (!sweep_delete_snapshot(g, &k->snapshot))
		return false;
	if (k->kind == KEPT_VOLUME)
		conductor_event(g->c, EVENT_STORE, g, k->deletion.name, "purged",
				k->snapshot.used_bytes, 0, "purging the deleted volume %s/%s: %s",
				g->name, k->deletion.name, cause);
	else
		conductor_event(
			g->c, EVENT_SNAPSHOT, g, k->snapshot.name, "deleted", 0, 0,
			"deleting snapshot %s@%s: it is the last copy of a deleted volume, but %s",
			g->name, k->snapshot.name, cause);
	return true;
}

static bool another_yields_first(const struct group *g, const struct kept *own)
{
	LIST_FOR_EACH(link, &g->c->groups) {
		const struct group *other = container_of(link, struct group, link);
		const struct replica *replica =
			sweep_may_write(other) ? group_replica(other) : NULL;
		const struct group_sweep *s = &other->ops->sweep;

		if (other == g || replica == NULL)
			continue;
		if (s->inventory_labels_version != replica_labels_version(replica) ||
		    s->inventory_cfg != other->view.cfg)
			take_inventory(other, replica, &(struct inventory){0});
		if (s->can_yield && s->oldest.v < own->deletion.time.v && room_is_short(other))
			return true;
	}
	return false;
}

/* Between its snapshot and its deletion, a thick volume reserves space that it will never use. */
static bool a_volume_is_being_deleted(const struct conductor *c)
{
	LIST_FOR_EACH(link, &c->requests) {
		struct conductor_request *r = container_of(link, struct conductor_request, link);

		if (r->kind == REQUEST_VOLUME_DELETE && volume_args(r)->options.reserve)
			return true;
	}
	return false;
}

static bool yield(struct group *g, const struct kept *k)
{
	struct replica_usage usage;

	if (!room_is_short(g) || room_awaits_reclaimed(g->c) || another_yields_first(g, k) ||
	    a_volume_is_being_deleted(g->c) || !purge(g, k, "writes need its space"))
		return false;
	replica_usage(group_replica(g), &usage);
	room_note_reclaimed(g->c, k->kind == KEPT_GROUP
					  ? add_or_max(usage.live_bytes, usage.reserved_bytes)
					  : k->snapshot.used_bytes);
	return true;
}

bool reclaim_progress(struct group *g)
{
	bool may_write = sweep_may_write(g);
	struct inventory found;

	take_inventory(g, group_replica(g), &found);
	if (found.oldest.kind == KEPT_NOTHING)
		return false;
	if (may_write || (g->open_epoch == 0 && vg_in_isr(&g->view, g->c->o.site)))
		room_note_reclaimable(g->c);
	if (!may_write)
		return false;
	if (found.expired.kind != KEPT_NOTHING)
		return purge(g, &found.expired, "its --keep-deleted period is over") &&
		       found.expired.kind != KEPT_GROUP;
	if (found.volumes > DELETED_VOLUMES_MAX && found.oldest.kind == KEPT_VOLUME)
		return purge(g, &found.oldest, "its group has too many deleted volumes");
	return yield(g, &found.oldest) && found.oldest.kind != KEPT_GROUP;
}
