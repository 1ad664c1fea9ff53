/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/core/forgotten.c
 * Purpose.     Groups that the quorum has never heard of: its members lost what they knew, all of them, and have formed anew.
 *              Every site remembers its groups (TA4), and the last primary gives them back; nobody has to do anything.
 * Invariants.  FG1 Forgotten is what this site's own file has and the quorum has not, neither as a group nor as one that was
 *                  deleted.
 *              FG2 It is given back by the site that opened the newest epoch which any sync site's journal knows: that one has all
 *                  that was acknowledged.  Each sync site must be connected and say what it has; one that is away, has another
 *                  disk, or does not know the group, may have been primary later, or may know that it was deleted.
 *                  The other sites of the cluster must have nothing later either (R18).
 *              FG3 What is given back is above every floor (J10) and every memory, or somebody could not follow it.
 *              FG4 Only this site is in the in-sync set then, and the others come back to it by R6; but a primary that
 *                  serves at this moment goes on as it is.
 *              FG5 What was acknowledged from memory may be at another site only, or nowhere any more.  Who has at least what is
 *                  durable here is in the in-sync set, too, and a CLAIM finds out (J4, J12); with nobody there the generation rises (J14).
 *              FG6 A site that was away while more groups were deleted than the quorum remembers believes them forgotten: whoever
 *                  heard of the end tells it.  If nobody is left who did, an operator deletes the copy (orphan.c).
 * Failure.     What is lost is said again.  When FG2 cannot be had an operator takes the group (request_force.c), at the site
 *              that he believes.
 */
#include <stdio.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/quorum/fsm/fsm.h"
#include "engine/shard/core/private.h"

bool group_is_unknown(const struct group *g)
{
	const struct authority *a = g->c->site.authority;
	const struct authority_status *as = authority_status(a);
	const struct vg_view *own = authority_own_view(a, &g->uuid);

	return own != NULL && (own->flags & (VG_FLAG_TAKEN | VG_FLAG_GIVEN)) == 0 && !as->told &&
	       !as->alone && authority_has_quorum(a) && authority_base_view(a, &g->uuid) == NULL &&
	       !authority_was_deleted(a, &g->uuid); /* FG1 */
}

/* A member that comes in, or was away, knows less than the others for a while: until it has had a session (session.c). */
bool group_is_forgotten(const struct group *g)
{
	return authority_status(g->c->site.authority)->session != 0 && group_is_unknown(g);
}

/* FG6 */
static void forgotten_tell_end(struct conductor *c, const struct link_msg *to,
			       const struct uuid *vg)
{
	const struct vg_view gone = {.vg = *vg, .flags = VG_FLAG_DELETED};
	struct link_msg *m = &c->msg;

	memset(m, 0, sizeof(*m));
	m->kind = LINK_TAKEN; /* who does not know of this ignores it */
	m->view_bytes = (uint32_t)fsm_view_encode(&gone, m->view);
	(void)!link_reply(c, to, m);
}

void forgotten_ended(struct conductor *c, uint32_t site, const struct uuid *vg)
{
	const struct group *g = conductor_group(c, vg);

	if (g == NULL || !group_is_forgotten(g))
		return;
	conductor_event(c, EVENT_POLICY, g, "forgotten", "deleted", 0, 0,
			"group %.64s was deleted while this site was unreachable, according to %s",
			g->name, conductor_site_name(c, site));
	authority_note_deleted(c->site.authority, vg);
}

void forgotten_told(struct conductor *c, const struct link_msg *m, const struct vg_view *v)
{
	struct group *g = route_group(c, m, &v->vg);

	if (authority_view(c->site.authority, &v->vg) == NULL &&
	    authority_was_deleted(c->site.authority, &v->vg)) {
		forgotten_tell_end(c, m, &v->vg);
		return;
	}
	if (g != NULL && m->group_count == 1 && group_peer(g, m->site)->up)
		*PEER_TABLE_TAKE(g->gossip->remembered, v, m->site) =
			(struct remembered){.site = m->site,
					    .session = group_peer(g, m->site)->session,
					    .cfg = v->cfg,
					    .epoch = v->epoch,
					    .opened = m->groups[0].epoch,
					    .durable = m->groups[0].head};
}

/* What the site has said in its current session, or NULL. */
static const struct remembered *said_by(const struct group *g, uint32_t site)
{
	const struct remembered *said = PEER_TABLE_FIND(g->gossip->remembered, site);
	const struct conductor_peer *p = group_peer(g, site);

	return said != NULL && p != NULL && p->up && said->session == p->session ? said : NULL;
}

bool forgotten_is_said(const struct group *g, uint32_t site)
{
	return said_by(g, site) != NULL;
}

/* FG3.  *ret_st: of the copy here; its epoch is the newest of its journal.  false: this site has nothing to say. */
static bool forgotten_mine(const struct group *g, struct vg_view *ret,
			   struct replica_status *ret_st)
{
	const struct conductor *c = g->c;
	const struct replica *r = replica_find(c->store, &g->uuid);

	*ret = *authority_own_view(c->site.authority, &g->uuid);
	if (r == NULL || vg_is_replaced(ret, c->o.site, &c->store_uuid))
		return false;
	replica_status(r, ret_st);
	ret->epoch = max_u64(ret->epoch, g->floor.epoch);
	ret->cfg = max_u64(ret->cfg, g->floor.cfg);
	return !ret_st->has_hole;
}

static void forgotten_tell(struct group *g, const struct vg_view *mine,
			   const struct replica_status *st)
{
	struct conductor *c = g->c;
	struct link_msg *m = &c->msg;

	for (uint32_t i = 0; i < c->peer_count && c->repl != NULL; i++) {
		const struct conductor_peer *p = group_contact(g, c->peers[i].site);

		if (!p->up || !vg_is_sync(mine, c->peers[i].site))
			continue;
		memset(m, 0, sizeof(*m));
		m->kind =
			LINK_TAKEN; /* who does not know of this ignores it: VG_FLAG_TAKEN is not set */
		m->view_bytes = (uint32_t)fsm_view_encode(mine, m->view);
		m->groups[m->group_count++] = (struct link_group){
			.group = g->uuid, .epoch = st->epoch.number, .head = st->durable};
		(void)!repl_link_send(c->repl, p->link, m);
	}
}

/* FG2: the index in v->site of one that has not said what it has, or has a later epoch; -1: none.  Raises v (FG3). */
static int forgotten_missing(const struct group *g, struct vg_view *v, uint64_t opened)
{
	const struct conductor *c = g->c;

	for (uint32_t s = 0; s < v->site_count; s++) {
		uint32_t id = v->site[s].id;
		const struct remembered *said = said_by(g, id);

		if (id == c->o.site || v->site[s].mode != VG_SITE_SYNC)
			continue;
		if (said == NULL || said->opened > opened)
			return (int)s;
		v->epoch = max_u64(v->epoch, said->epoch);
		v->cfg = max_u64(v->cfg, said->cfg);
	}
	return -1;
}

/* Who is in sync, and who may open: FG4, FG5. */
static void forgotten_isr(const struct group *g, struct vg_view *v, const struct replica_status *st)
{
	const struct conductor *c = g->c;

	v->primary = c->o.site;
	v->isr = 1u << vg_site_index(v, c->o.site);
	for (uint32_t s = 0; s < v->site_count && v->config.ack == VG_ACK_RECEIVED; s++) {
		const struct remembered *said = said_by(g, v->site[s].id);

		if (said == NULL || v->site[s].mode != VG_SITE_SYNC ||
		    said->opened != st->epoch.number || said->durable.v < st->durable.v)
			continue;
		v->isr |= 1u << s;
		v->site[s].joined = 0; /* it has said what it has */
	}
	v->primary_incarnation = st->epoch.incarnation;
	if (vg_isr_count(v) > 1)
		return; /* whoever claims it asks the other one */
	v->epoch++;
	v->primary_incarnation = c->incarnation;
	v->content_generation += v->config.ack == VG_ACK_RECEIVED;
}

void forgotten_progress(struct group *g)
{
	struct conductor *c = g->c;
	uint64_t now = clock_now(c->env->clock).v;
	struct replica_status st;
	struct vg_view v;

	if (now < g->gossip->taken_next.v || !forgotten_mine(g, &v, &st))
		return;
	g->gossip->taken_next.v = now + SEC_NS;
	forgotten_tell(g, &v, &st);
	if (st.epoch.site != c->o.site || vg_site_index(&v, c->o.site) < 0 ||
	    ((!c->o.ops->may_register(g) || forgotten_missing(g, &v, st.epoch.number) >= 0) &&
	     !SEEDED_BUG(c->o.mutant, RULES_MUTANT_GIVE_UNASKED)))
		return;
	v.cfg++;
	if (g->open_epoch == 0 || g->open_epoch != v.epoch)
		forgotten_isr(g, &v, &st);
	if (authority_give_back(c->site.authority, &v) == 0)
		conductor_event(c, EVENT_POLICY, g, "forgotten", "known", 0, 0,
				"the quorum was recreated without group %.64s; this site, its last "
				"primary, is registering it again",
				v.name);
}

void forgotten_status(const struct group *g, struct group_outlook *o)
{
	struct replica_status st;
	struct vg_view v;
	int missing;

	if (!forgotten_mine(g, &v, &st)) {
		o->unregistered = UNREGISTERED_NO_REPLICA;
		return;
	}
	missing = forgotten_missing(g, &v, st.epoch.number);
	o->unregistered = missing >= 0 ? UNREGISTERED_SITE_SILENT : UNREGISTERED_PENDING;
	o->unregistered_site = missing >= 0 ? v.site[missing].id : st.epoch.site;
}
