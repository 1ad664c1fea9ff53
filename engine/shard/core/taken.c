/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/core/taken.c
 * Purpose.     Groups that an operator took without the quorum: every site that is met hears of it, stops, and follows; when a
 *              quorum is there again, a member that is primary gives the group back to it.
 * Invariants.  TA1 A word is taken only when both its epoch and its cfg are above everything known here: floors (J10) then fence
 *                  this site's old epoch for good, whatever a quorum of the old members says later.
 *              TA2 Two sites that were both taken by hand: the greater epoch wins, then the greater site number; it raises
 *                  itself above what it heard of the other, which follows then and keeps its own writes as a branch (P5).
 *              TA5 Two sites that are taken at the same time, each not knowing of the other, choose different epochs and content
 *                  generations: equal ones would be two histories under one name, and neither site would follow the other once
 *                  the quorum has got the word of one of them.
 *              TA3 A group is given back by the site that serves it, in the epoch that it serves.  That it will be is durable here
 *                  before the quorum is asked: from then on this site serves on, but opens no epoch by its own word (OW5), also
 *                  after a restart.  It asks until the quorum's word is known here.
 *              TA6 Has the quorum got a greater epoch meanwhile, but fewer changes than were made here, it is asked to count on from
 *                  those: below this site's floor (J10) its word could not be followed.
 *              TA7 Has the quorum got the word of another site that was taken, in a lesser epoch, this site raises its cfg above
 *                  that: else those who follow the quorum would not listen (TA1) while this site cannot give back itself.
 *              TA4 Every site remembers the newest view of each group: it can be taken there also when everybody else is
 *                  gone and it was restarted.
 * Failure.     What is lost or refused is said again at the next look.
 * Limits.      One look per LOOK_NS; a group that was taken is told every TELL_NS.
 */
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/quorum/fsm/fsm.h"
#include "engine/shard/core/private.h"

#define LOOK_NS (100 * MS_NS)
#define QUIET_LOOK_NS_PER_GROUP MS_NS /* for unchanged groups, up to a second */
#define TELL_NS SEC_NS
#define SITE_SHARE \
	(1u << 16) /* TA5: of epochs, and of content generations, for each site's number */

static void taken_follow(struct conductor *c, struct vg_view v);

/* --- telling --- */

/* Again and again: one that comes beside another change there is refused by it. */
static void taken_tell(struct conductor *c, struct group *g, const struct vg_view *v)
{
	uint64_t now = clock_now(c->env->clock).v;

	for (uint32_t i = 0; i < c->peer_count && c->repl != NULL; i++) {
		struct conductor_peer *p = group_contact(g, c->peers[i].site);
		struct view_sent *sent =
			vg_site_index(v, p->site) >= 0
				? PEER_TABLE_TAKE(g->gossip->taken_told, v, p->site)
				: NULL;
		bool told = sent != NULL ? sent->session == p->session && sent->cfg == v->cfg
					 : g->gossip->taken_cfg == v->cfg;
		struct link_msg *m = &c->msg;

		if (!p->up || (told && now < g->gossip->taken_next.v))
			continue;
		memset(m, 0, sizeof(*m));
		m->kind = LINK_TAKEN;
		m->view_bytes = (uint32_t)fsm_view_encode(v, m->view);
		if (repl_link_send(c->repl, p->link, m) != -ERR_BUSY && sent != NULL)
			*sent = (struct view_sent){p->site, p->session, v->cfg};
	}
	g->gossip->taken_cfg = v->cfg;
	if (now >= g->gossip->taken_next.v)
		g->gossip->taken_next.v = now + TELL_NS;
}

/* TA2: this site's group and another's claim exclude each other. */
static void taken_rival(struct conductor *c, const struct vg_view *mine, const struct vg_view *v)
{
	struct vg_view raised = *mine;

	if (mine->epoch < v->epoch || (mine->epoch == v->epoch && mine->primary < v->primary))
		return; /* it will raise itself when it has heard of this one */
	raised.epoch = max_u64(mine->epoch, v->epoch) + 1;
	raised.cfg = max_u64(mine->cfg, v->cfg) + 1;
	raised.last_forced_epoch = raised.epoch;
	log_warn(c->env->log, "volume",
		 "split brain: group %s was also force-promoted at %s; %s remains the primary "
		 "and the other site will resync",
		 mine->name, conductor_site_name(c, v->primary),
		 conductor_site_name(c, mine->primary));
	(void)!authority_own_put(c->site.authority, &raised);
}

/* The group's primary reports a view without this site.  Nobody else may remove it. */
static bool is_removal(const struct conductor *c, uint32_t sender, const struct vg_view *v)
{
	const struct vg_view *mine = authority_view(c->site.authority, &v->vg);

	return mine != NULL && mine->primary == sender && v->primary == sender &&
	       (v->flags & VG_FLAG_TAKEN) != 0;
}

/* This site was, or may have been, accepting writes when another one was promoted. */
static bool was_rival(const struct group *g, const struct vg_view *mine, const struct vg_view *v)
{
	if (g == NULL || mine == NULL || mine->primary != g->c->o.site || v->primary == mine->primary)
		return false;
	if (mine->content_generation == v->content_generation)
		return !vg_is_demoted(mine) && g->floor.cfg <= mine->cfg;
	return g->open_epoch != 0 || (mine->last_forced_epoch >= VG_GENERATION &&
				      v->epoch < mine->last_forced_epoch + VG_GENERATION);
}

void taken_told(struct conductor *c, const struct link_msg *m)
{
	struct vg_view v;

	if (fsm_view_decode(m->view, m->view_bytes, &v) < 0 || !shard_may_act(c, &v.vg))
		return;
	if ((v.flags & VG_FLAG_DELETED) != 0) {
		forgotten_ended(c, m->site, &v.vg);
		tombstone_confirmed(c, m->site, &v.vg);
		tombstone_implied(c, m->site, &v.vg);
		return;
	}
	if (vg_site_index(&v, c->o.site) < 0 && !is_removal(c, m->site, &v))
		return;
	if ((v.flags & VG_FLAG_TAKEN) == 0)
		forgotten_told(c, m, &v);
	else if ((v.flags & VG_FLAG_ENDED) != 0)
		tombstone_told(c, m->site, &v);
	else if (authority_is_loaded(c->site.authority) && !tombstone_refutes(c, m->site, &v))
		taken_follow(c, v);
}

static void taken_follow(struct conductor *c, struct vg_view v)
{
	const struct vg_view *mine = authority_view_by_name(c->site.authority, v.name);
	struct group *g;

	if (mine != NULL && !uuid_equal(&mine->vg, &v.vg)) {
		split_brain_namesake(conductor_group(c, &mine->vg), &v);
		(void)namesake_contest(c, &v); /* if v wins, it is followed when it is told again */
		return; /* another group has its name here */
	}
	mine = authority_view(c->site.authority, &v.vg);
	g = conductor_group(c, &v.vg);
	if (mine != NULL && v.epoch > mine->epoch && v.cfg <= mine->cfg &&
	    authority_is_held(c->site.authority, &v.vg))
		return; /* TA2: its turn */
	if (mine != NULL && (v.epoch <= mine->epoch || v.cfg <= mine->cfg)) {
		if (authority_is_held(c->site.authority, &v.vg) && v.primary != mine->primary &&
		    (v.epoch >= mine->epoch || v.cfg >= mine->cfg))
			taken_rival(c, mine, &v);
		else if (v.epoch == mine->epoch && v.cfg > mine->cfg &&
			 v.primary == mine->primary && !authority_is_held(c->site.authority, &v.vg))
			(void)!authority_own_put(c->site.authority,
						 &v); /* the same reign goes on */
		return;
	}
	if (g != NULL && (v.epoch <= g->floor.epoch || v.cfg <= g->floor.cfg) && mine == NULL)
		return; /* TA1 */
	if (authority_own_put(c->site.authority, &v) < 0)
		return; /* told again */
	if (was_rival(g, mine, &v))
		split_brain_seen(g, v.primary, true);
	if (mine != NULL ? mine->content_generation == v.content_generation
			 : (v.flags & VG_FLAG_PLANNED) != 0)
		return;
	if (v.primary != c->o.site && (mine == NULL || mine->primary != v.primary))
		conductor_event(
			c, EVENT_EPOCH, g, conductor_site_name(c, mine != NULL ? mine->primary : 0),
			conductor_site_name(c, v.primary), 0, 0,
			"group %.64s was force-promoted without the quorum; following the new primary",
			v.name);
}

/* --- giving back, remembering --- */

static bool is_served(const struct group *g, const struct vg_view *own)
{
	return g->open_phase == OPEN_DONE && g->open_epoch == own->epoch &&
	       vg_is_primary(own, g->c->o.site, g->c->incarnation);
}

/* The sites and modes with which v returns to the quorum. */
static void taken_sites(const struct conductor *c, struct vg_view *v, const struct vg_view *base)
{
	if ((v->flags & VG_FLAG_OWN_SITES) != 0) {
		for (struct vg_site *s = v->site; s < v->site + v->site_count; s++) {
			int was = base != NULL ? vg_site_index(base, s->id) : -1;

			if (s->mode == VG_SITE_SYNC && conductor_site_is_distant(c, s->id))
				s->mode = was >= 0 ? base->site[was].mode : VG_SITE_ASYNC;
		}
	} else if (base != NULL) {
		v->site_count = base->site_count;
		memcpy(v->site, base->site, sizeof(v->site));
	} else {
		for (uint32_t i = 0; i < v->site_count; i++)
			if (v->site[i].joined != 0)
				v->site[i].mode = VG_SITE_SYNC; /* it was: taken_view */
	}
}

/* TA3.  Modes of the other sites are those that the quorum knew: metro sites are sync again. */
static void taken_give_back(struct conductor *c, struct group *g, const struct vg_view *own,
			    const struct vg_view *base)
{
	bool given = (own->flags & VG_FLAG_GIVEN) != 0;
	struct vg_view v = *own;
	int self;

	if (!authority_has_quorum(c->site.authority))
		return;
	if (base != NULL && base->epoch > own->epoch) { /* TA6 */
		v = *base;
		v.cfg = own->cfg + 1;
		(void)!authority_give_back(c->site.authority, &v);
		return;
	}
	if (!given && (!is_served(g, own) || vg_is_demoted(own) || handover_is_running(g) ||
		       authority_view_by_name(c->site.authority, own->name) != own))
		return;
	if (!given && !SEEDED_BUG(c->o.mutant, RULES_MUTANT_GIVE_EARLY)) {
		v.cfg++;
		v.flags |= VG_FLAG_GIVEN;
		(void)!authority_own_put(c->site.authority, &v);
		return; /* wait: it is durable */
	}
	taken_sites(c, &v, base);
	v.cfg = max_u64(own->cfg, base != NULL ? base->cfg : 0) + 1;
	v.flags &= ~(VG_FLAGS_LOCAL | VG_FLAG_GIVEN);
	self = vg_site_index(&v, c->o.site);
	if (self < 0)
		return;
	v.isr = 1u << self;
	vg_reverse(&v);
	vg_restore_pair(&v);
	v.site[self].replica = own->site[vg_site_index(own, c->o.site)].replica;
	v.site[self].joined = 0;
	(void)!authority_give_back(c->site.authority, &v);
}

static void taken_look(struct conductor *c, struct group *g)
{
	const struct vg_view *own = authority_own_view(c->site.authority, &g->uuid);
	const struct vg_view *base = authority_base_view(c->site.authority, &g->uuid);

	if (own != NULL && (own->flags & VG_FLAG_ENDED) != 0)
		return;
	if (base != NULL && !handover_is_sealed(g) &&
	    (own == NULL || (base->epoch >= own->epoch && base->cfg > own->cfg))) {
		if (own != NULL && (own->flags & VG_FLAG_TAKEN) != 0 && !g->gossip->taken_back)
			conductor_event(c, EVENT_POLICY, g, "by hand", "quorum", 0, 0,
					"the quorum controls group %.64s again", g->name);
		g->gossip->taken_back = own != NULL && (own->flags & VG_FLAG_TAKEN) != 0;
		(void)!authority_own_put(c->site.authority, base); /* TA4 */
		return;
	}
	if (g->c->o.ops->adopt(g))
		return;
	if (group_is_forgotten(g))
		forgotten_progress(g);
	if (own == NULL || (own->flags & VG_FLAG_TAKEN) == 0)
		return;
	if (base != NULL && authority_is_held(c->site.authority, &g->uuid) &&
	    base->epoch < own->epoch && base->cfg >= own->cfg) {
		struct vg_view raised = *own;

		raised.cfg = base->cfg + 1; /* TA7 */
		(void)!authority_own_put(c->site.authority, &raised);
		return; /* wait: it is durable */
	}
	taken_tell(c, g, own);
	if (!authority_status(c->site.authority)->told && own->primary == c->o.site)
		taken_give_back(c, g, own, base);
}

/* News does not wait for the next look: a planned move pauses writes until it has arrived. */
static void taken_tell_changed(struct conductor *c)
{
	for (struct group *g = NULL; (g = changes_next(c, false, g)) != NULL;) {
		const struct vg_view *own = authority_own_view(c->site.authority, &g->uuid);

		if (own != NULL && (own->flags & (VG_FLAG_TAKEN | VG_FLAG_ENDED)) == VG_FLAG_TAKEN)
			taken_tell(c, g, own);
	}
}

void taken_progress(struct conductor *c)
{
	uint64_t now = clock_now(c->env->clock).v;
	bool all = now >= c->gossip.taken_quiet_until.v;

	if (c->stopping || c->store_failed)
		return;
	if (c->gossip.taken_passes != c->changes.passes) {
		c->gossip.taken_passes = c->changes.passes;
		taken_tell_changed(c);
		if (authority_status(c->site.authority)->alone)
			c->gossip.taken_next.v =
				now; /* only what is remembered survives gaining a quorum */
	}
	if (now < c->gossip.taken_next.v)
		return;
	c->gossip.taken_next.v = now + LOOK_NS;
	if (all)
		c->gossip.taken_quiet_until.v =
			now + min_u64(c->group_count * QUIET_LOOK_NS_PER_GROUP, SEC_NS);
	for (struct group *g = NULL; (g = changes_next(c, all, g)) != NULL;)
		if (!g->known.dropped && g->known.view_seen)
			taken_look(c, g);
	if (all || c->changes.view_removed) {
		if (c->currency.established)
			tombstones_progress(c);
		authority_own_tidy(c->site.authority);
	}
	changes_prune(c);
}

/* --- taking --- */

void taken_outrank(const struct group *g, struct vg_view *v)
{
	v->epoch = max_u64(v->epoch, g->floor.epoch) + VG_GENERATION + g->c->o.site * SITE_SHARE;
	v->cfg = max_u64(v->cfg, g->floor.cfg) + VG_GENERATION;
}

void taken_view(const struct group *g, const struct vg_view *from, struct vg_view *ret)
{
	const struct conductor *c = g->c;
	int self = vg_site_index(from, c->o.site);
	uint64_t above = SEEDED_BUG(c->o.mutant, RULES_MUTANT_TAKEN_LOW) ? 1 : VG_GENERATION;
	uint64_t own =
		SEEDED_BUG(c->o.mutant, RULES_MUTANT_TAKEN_ALIKE) ? 0 : c->o.site * SITE_SHARE;

	assert(self >= 0);
	*ret = *from;
	memcpy(ret->name, g->name, sizeof(ret->name)); /* a namesake may have the plain one */
	ret->epoch = max_u64(from->epoch, g->floor.epoch) + above + own;
	ret->cfg = max_u64(from->cfg, g->floor.cfg) + above;
	ret->primary = c->o.site;
	ret->primary_incarnation = c->incarnation;
	ret->last_forced_epoch = ret->epoch;
	ret->content_generation += 1 + own;
	ret->flags = (ret->flags & ~VG_FLAG_GIVEN) | VG_FLAG_DATA_LOSS | VG_FLAG_TAKEN;
	ret->isr = 1u << self;
	ret->flags &= ~(VG_FLAG_PLANNED | VG_FLAGS_DEMOTION);
	if ((from->flags & VG_FLAG_TAKEN) == 0 && !vg_is_sync(from, c->o.site))
		ret->flags |= VG_FLAG_OWN_SITES;
	if ((ret->flags & VG_FLAG_OWN_SITES) != 0)
		vg_reverse(ret);
	for (uint32_t i = 0; i < ret->site_count; i++) {
		struct vg_site *x = &ret->site[i];

		/* Who shall be sync again: taken_give_back. */
		if ((from->flags & VG_FLAG_TAKEN) == 0)
			x->joined = !vg_is_sync(from, x->id) ? 0 : max_u64(x->joined, 1);
		if (i == (uint32_t)self || x->mode == VG_SITE_SYNC)
			x->mode = i == (uint32_t)self ? VG_SITE_SYNC : VG_SITE_ASYNC;
	}
	ret->site[self].replica = c->store_uuid;
	ret->site[self].joined = 0; /* an operator believes it */
	ret->config.min_isr = 1;
}
