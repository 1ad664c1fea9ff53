/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/core/views.c
 * Purpose.     A site that is no member of the quorum learns who is primary of its groups from the sites
 *              that are: it asks every peer, says what it knows, and is told what is newer.
 * Invariants.  V1 Only a site that asked in the present pair session is told.
 *              V2 A group is given up only when it is told deleted, never because nobody names it.
 *              D1 What is told is taken only when it is newer (authority_told.c); the floor decides
 *                 whether it is acted on (J10).
 * Failure.     A message that finds no room is lost: the next question, ASK_NS later, makes up for it.
 * Limits.      LINK_GROUPS_MAX groups in a question; more groups: more questions.
 */
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/quorum/fsm/fsm.h"
#include "engine/shard/core/private.h"

#define ASK_NS SEC_NS
#define QUIET_ASK_NS (10 * SEC_NS) /* on a quiet link, about groups that need no answer */
#define FIRST_ASKS 5u		   /* of a session; the peer may not have a quorum yet */
#define SCAN_NS MS_NS /* per group: the pause between two looks at all groups */

_Static_assert(FSM_VIEW_BYTES_MAX <= LINK_LARGE_VIEW_BYTES_MAX, "a view fits a message");

static bool views_is_told(const struct conductor *c)
{
	return authority_status(c->site.authority)->told;
}

/* --- the site that asks --- */

/* Its primary has just confirmed the view, and members report changes unasked. */
static bool view_is_confirmed(const struct group *g)
{
	return g->open_epoch != 0 ||
	       (g->primary.heard_epoch == g->view.epoch && g->primary.heard_cfg == g->view.cfg &&
		clock_now(g->c->env->clock).v < g->primary.heard.v + 2 * REPL_QUIET_NS);
}

static void views_ask_peer(struct conductor *c, uint32_t site, uint32_t link, bool all)
{
	struct link_msg *m = &c->msg;
	bool due = all;

	memset(m, 0, sizeof(*m));
	m->kind = LINK_VIEW_ASK;
	m->groups[m->group_count++] = (struct link_group){
		.group = authority_roster_uuid,
		.cfg = roster_version(authority_roster(c->site.authority)),
	};
	LIST_FOR_EACH(n, &c->groups) {
		struct group *g = container_of(n, struct group, link);
		const struct vg_view *v = authority_view(c->site.authority, &g->uuid);

		if (!all && view_is_confirmed(g))
			continue;
		due = true;
		if (v != NULL && v->primary == site && currency_is_secondhand(g))
			v = NULL; /* so that the primary answers even if it has nothing newer */
		m->groups[m->group_count++] = (struct link_group){
			.group = g->uuid,
			.epoch = v != NULL ? v->epoch : 0,
			.cfg = v != NULL ? v->cfg : 0,
		};
		if (m->group_count < LINK_GROUPS_MAX)
			continue;
		(void)!repl_link_send(c->repl, link, m);
		m->group_count = 0;
	}
	if (due)
		(void)!repl_link_send(c->repl, link, m); /* an empty one, too: V1 */
}

void views_ask(struct conductor *c)
{
	uint64_t now = clock_now(c->env->clock).v;

	if (!views_is_told(c) || c->repl == NULL || c->stopping)
		return;
	FOR_EACH_LINK(p, c) {
		bool all;

		if (!p->up || now < p->ask_at.v)
			continue;
		p->ask_at.v = now + ASK_NS;
		p->asks = p->ask_session == p->session ? p->asks + 1 : 0;
		p->ask_session = p->session;
		all = !link_is_quiet(c, p) || p->asks < FIRST_ASKS || now >= p->ask_all_at.v;
		if (all)
			p->ask_all_at.v = now + QUIET_ASK_NS;
		views_ask_peer(c, p->site, p->link, all);
	}
}

void views_told(struct conductor *c, const struct link_msg *m)
{
	const struct vg_view *own;
	struct vg_view v;
	struct group *g;

	if (authority_tell_roster(c->site.authority, m->view, m->view_bytes))
		return;
	if (fsm_view_decode(m->view, m->view_bytes, &v) < 0) {
		log_warn(c->env->log, "volume",
			 "%s sent a group's state in an unsupported format; upgrade this site",
			 conductor_site_name(c, m->site));
		return;
	}
	if (!shard_may_act(c, &v.vg) || tombstone_was_missed(c, &v))
		return;
	g = conductor_group(c, &v.vg);
	if (g != NULL && v.primary == m->site)
		group_primary_sent_view(g, v.cfg);
	if (authority_tell(c->site.authority, m->view, m->view_bytes) < 0)
		return; /* D1 */
	if (g == NULL)
		return; /* changes_progress opens it */
	if ((v.flags & VG_FLAG_DELETED) != 0) {
		own = authority_own_view(c->site.authority, &v.vg);
		if (own != NULL && (own->flags & VG_FLAG_TAKEN) != 0 && own->primary != m->site)
			return; /* taken without the quorum: only its primary decides of it */
		(void)!authority_own_drop(c->site.authority, &v.vg);
		/* V2: currency_view_missing decides about the replica. */
	}
	op_wake(&g->op);
}

/* --- a member, which tells --- */

static int views_send(struct conductor *c, uint32_t link, const struct vg_view *v)
{
	struct link_msg *m = &c->msg;

	memset(m, 0, sizeof(*m));
	m->kind = LINK_VIEW;
	m->view_bytes = (uint32_t)fsm_view_encode(v, m->view);
	return repl_link_send(c->repl, link, m);
}

static void views_send_roster(struct conductor *c, uint32_t link)
{
	struct link_msg *m = &c->msg;
	uint32_t part = 0;

	do {
		memset(m, 0, sizeof(*m));
		m->kind = LINK_VIEW;
		m->view_bytes = authority_roster_part(c->site.authority, part++, m->view);
	} while (m->view_bytes != 0 && repl_link_send(c->repl, link, m) == 0);
}

void views_asked(struct conductor *c, const struct link_msg *m)
{
	struct conductor_peer *p = link_of(c, m->site, m->shard);

	if (views_is_told(c) || p == NULL)
		return;
	if (!p->wants_views)
		c->gossip.views_next.v = 0;
	p->wants_views = true; /* V1 */
	if (!currency_is_established(c))
		return;
	for (uint32_t i = 0; i < m->group_count; i++) {
		const struct link_group *lg = &m->groups[i];
		const struct vg_view *v = authority_view(c->site.authority, &lg->group);
		struct vg_view gone = {.vg = lg->group, .flags = VG_FLAG_DELETED};

		if (uuid_equal(&lg->group, &authority_roster_uuid) &&
		    lg->cfg < roster_version(authority_roster(c->site.authority)))
			views_send_roster(c, p->link);
		else if (v != NULL && (v->cfg > lg->cfg || v->epoch > lg->epoch))
			(void)!views_send(c, p->link, v);
		else if (v == NULL && authority_was_deleted(c->site.authority, &lg->group))
			(void)!views_send(c, p->link, &gone);
	}
}

/* What is new since it was told last, of the groups that are here, too. */
void views_tell(struct conductor *c)
{
	uint64_t now = clock_now(c->env->clock).v;
	bool all = now >= c->gossip.views_next.v;

	if (c->repl == NULL || c->stopping || views_is_told(c) ||
	    (!all && c->changes.passes == c->gossip.views_passes))
		return;
	c->gossip.views_passes = c->changes.passes;
	if (all && currency_is_established(c))
		c->gossip.views_next.v = now + c->group_count * SCAN_NS;
	FOR_EACH_LINK(p, c) {
		if (!p->up || !p->wants_views)
			continue;
		for (struct group *g = NULL; (g = changes_next(c, all, g)) != NULL;) {
			const struct vg_view *v = authority_view(c->site.authority, &g->uuid);
			struct vg_view gone = {.vg = g->uuid, .flags = VG_FLAG_DELETED};
			struct view_sent *sent = PEER_TABLE_FIND(g->gossip->view_told, p->site);
			bool told = sent != NULL && sent->session == p->session;

			if (group_contact(g, p->site) != p)
				continue;
			if (v != NULL && !currency_is_established(c) && !currency_confirms(g))
				continue;

			if (told && v == NULL && g->known.dropped) {
				if (views_send(c, p->link, &gone) == 0)
					sent->session = 0;
				continue;
			}
			if (v == NULL || (told && v->cfg <= sent->cfg) ||
			    (!told && vg_site_index(v, p->site) < 0))
				continue;
			if (views_send(c, p->link, v) < 0)
				break; /* wait: room; the next ping */
			sent = PEER_TABLE_TAKE(g->gossip->view_told, v, p->site);
			sent->session = p->session;
			sent->cfg = v->cfg;
		}
	}
}
