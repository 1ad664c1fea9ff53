/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tombstones.
 *
 * A primary that decides alone deletes a group by replacing its view with a tombstone, which hides
 * the group and the quorum's outdated view of it.  It sends the tombstone to the group's other
 * sites.  Each of them stores it, deletes its replica and the quorum's view, and then confirms.  The
 * primary forgets the tombstone when all have done so.
 *
 * A group that has returned to the quorum is deleted there, without a tombstone.  A site that missed
 * both steps still follows the former primary.  It gives the group up only if the quorum has deleted
 * it and that primary no longer has it, and no other site adopts its outdated view meanwhile.
 */

#include "engine/quorum/fsm/fsm.h"
#include "engine/shard/core/private.h"

static void send_view(struct conductor *c, uint32_t site, const struct vg_view *v)
{
	struct link_msg m = {.kind = LINK_TAKEN};

	m.view_bytes = (uint32_t)fsm_view_encode(v, m.view);
	FOR_EACH_LINK(p, c)
		if (p->site == site)
			(void)!repl_link_send(c->repl, p->link, &m);
}

static void delete_from_quorum(struct conductor *c, const struct vg_view *base)
{
	const struct vg_view gone = {.vg = base->vg, .flags = VG_FLAG_DELETED};
	const struct vg_cmd cmd = {
		.kind = VG_DELETE, .vg = base->vg, .cfg = base->cfg, .from = base->primary};
	uint8_t data[FSM_VIEW_BYTES_MAX];

	if (authority_status(c->site.authority)->told)
		(void)!authority_tell(c->site.authority, data,
				      (uint32_t)fsm_view_encode(&gone, data));
	else if (authority_has_quorum(c->site.authority))
		(void)!authority_propose(c->site.authority, &cmd, 1);
}

static void tombstone_progress(struct conductor *c, const struct vg_view *v)
{
	const struct vg_view *base = authority_base_view(c->site.authority, &v->vg);
	struct group *g = conductor_group(c, &v->vg);
	bool finished = base == NULL && g == NULL;

	if (g != NULL) {
		group_drop(g);
		op_wake(&g->op);
	}
	if (base != NULL)
		delete_from_quorum(c, base);
	for (uint32_t i = 0; i < v->site_count && v->primary == c->o.site; i++) {
		if (conductor_peer(c, v->site[i].id) == NULL)
			continue;
		finished = finished && (v->flags & VG_FLAG_SETTLED(i)) != 0;
		send_view(c, v->site[i].id, v);
	}
	if (finished)
		(void)!authority_own_drop(c->site.authority, &v->vg);
}

void tombstones_progress(struct conductor *c)
{
	const struct vg_view *v;

	for (uint32_t i = 0; (v = authority_own_at(c->site.authority, i)) != NULL; i++)
		if ((v->flags & VG_FLAG_ENDED) != 0 && shard_may_act(c, &v->vg))
			tombstone_progress(c, v);
}

int tombstone_for_removed_site(struct group *g)
{
	struct authority *a = g->c->site.authority;
	const struct vg_view *own = authority_own_view(a, &g->uuid);
	struct vg_view v;

	if (own == NULL || (own->flags & VG_FLAG_TAKEN) == 0 ||
	    (!authority_status(a)->alone && !authority_status(a)->told))
		return 0;
	v = *own;
	v.cfg++;
	v.flags |= VG_FLAG_ENDED;
	uuid_format(&v.vg, v.name);
	return authority_own_put(a, &v);
}

bool tombstone_was_missed(struct conductor *c, const struct vg_view *v)
{
	return (v->flags & VG_FLAG_TAKEN) != 0 && v->primary == c->o.site &&
	       !site_store_is_replaced(c, v) && authority_view(c->site.authority, &v->vg) == NULL &&
	       replica_find(c->store, &v->vg) == NULL;
}

bool tombstone_refutes(struct conductor *c, uint32_t sender, const struct vg_view *v)
{
	const struct vg_view gone = {.vg = v->vg, .flags = VG_FLAG_DELETED};

	if (tombstone_was_missed(c, v)) {
		send_view(c, sender, &gone);
		return true;
	}
	return sender != v->primary && authority_view(c->site.authority, &v->vg) == NULL &&
	       authority_was_deleted(c->site.authority, &v->vg);
}

void tombstone_implied(struct conductor *c, uint32_t sender, const struct uuid *group)
{
	const struct vg_view *own = authority_own_view(c->site.authority, group);

	if (own != NULL && (own->flags & (VG_FLAG_TAKEN | VG_FLAG_ENDED)) == VG_FLAG_TAKEN &&
	    own->primary == sender && authority_base_view(c->site.authority, group) == NULL &&
	    authority_was_deleted(c->site.authority, group))
		(void)!authority_own_drop(c->site.authority, group); /* told again if it fails */
}

void tombstone_told(struct conductor *c, uint32_t site, const struct vg_view *tombstone)
{
	const struct vg_view *own = authority_own_view(c->site.authority, &tombstone->vg);
	const struct vg_view *v = authority_view(c->site.authority, &tombstone->vg);
	const struct vg_view gone = {.vg = tombstone->vg, .flags = VG_FLAG_DELETED};
	struct vg_view ended = *tombstone;

	if (!authority_is_loaded(c->site.authority) ||
	    (own != NULL && (own->flags & VG_FLAG_ENDED) != 0))
		return;
	if (own != NULL && ended.cfg <= own->cfg) /* a namesake has made us raise it (namesake.c) */
		ended.cfg = own->cfg + 1;
	/* A site that never heard of a forced promotion may hold writes that its sender never saw. */
	if (v != NULL && v->epoch <= tombstone->epoch &&
	    (v->epoch >= tombstone->last_forced_epoch ||
	     v->content_generation == tombstone->content_generation))
		(void)!authority_own_put(c->site.authority, &ended);
	else
		send_view(c, site, &gone);
}

void tombstone_confirmed(struct conductor *c, uint32_t site, const struct uuid *group)
{
	const struct vg_view *own = authority_own_view(c->site.authority, group);
	struct vg_view v;

	if (own == NULL || (own->flags & VG_FLAG_ENDED) == 0 || vg_site_index(own, site) < 0)
		return;
	v = *own;
	v.cfg++;
	v.flags |= VG_FLAG_SETTLED(vg_site_index(own, site));
	if (v.flags != own->flags)
		(void)!authority_own_put(c->site.authority, &v);
}
