/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which groups a ping lists.
 *
 * A synchronous peer grants leases, so every ping lists its groups.  An asynchronous peer only learns
 * the primary's position, which does not change while a group is idle.  The primary offers to omit
 * such a group, and does so once the peer has accepted in the current session.
 * The group is then listed once after each of its steps.  Anything that changes the
 * position causes a step, and so does a timer every second.
 *
 * Between two entries, the peer takes any traffic on the link as a sign that the primary still serves
 * the group.  A primary that stops serving withdraws its offer.  The peer's recovery point advances
 * only with real entries, so a group with a short RPO is never omitted.
 *
 * On a quiet link, an entry that has stopped changing is left to a separate ping every REPL_QUIET_NS.
 * That lists all such groups in a fixed order, so the link sends it as a repetition (repl/repeat.c).
 */
#include "engine/base/crc.h"
#include "engine/base/saturate.h"
#include "engine/shard/group/features.h"

#define PING_QUIET (1U << 16) /* in `granted` of a PING and `role` of a PONG */
#define QUIET_RPO_S_MIN 10U
#define QUIET_NS_MAX (2500 * MS_NS) /* without an entry: one of them may be lost */

static bool has_agreed(const struct group *g, const struct conductor_peer *p)
{
	const struct quiet_peer *q = PEER_TABLE_FIND(g->ping.quiet, p->site);

	return q != NULL && q->session == p->session;
}

/* --- the primary --- */

void ping_list_add(struct group *g)
{
	g->ping.due = UINT32_MAX;
	if (!list_linked(&g->ping.link) && (g->eff.ping || g->ping.offered))
		list_push_back(&g->c->pings.groups, &g->ping.link);
}

uint64_t ping_list_sites(const struct conductor *c)
{
	uint64_t sites = 0;

	LIST_FOR_EACH(n, &c->pings.groups) {
		const struct vg_view *v = &container_of(n, struct group, ping.link)->view;

		for (uint32_t i = 0; i < v->site_count; i++)
			sites |= site_filter(v->site[i].id);
	}
	return sites;
}

static bool may_omit(const struct group *g, uint32_t site)
{
	uint32_t rpo_s = g->view.config.rpo_s;

	return g->eff.role == RULES_PRIMARY && !vg_is_sync(&g->view, site) &&
	       !vg_is_demoted(&g->view) && (rpo_s == 0 || rpo_s >= QUIET_RPO_S_MIN);
}

static bool fill_entry(struct group *g, uint32_t site, bool quiet, struct link_group *ret)
{
	const struct replica *r = group_replica(g);

	if (r == NULL)
		return false;
	replica_head(r, &ret->head, &ret->commit);
	ret->granted = g->features->split.notices | (quiet ? PING_QUIET : 0);
	ret->granted |= store_move_ping_flags(g, site);
	ret->role = 1;
	g->ping.offered = g->ping.offered || quiet;
	return true;
}

static bool has_settled(struct group *g, uint32_t site, const struct link_group *entry)
{
	struct quiet_peer *q = PEER_TABLE_TAKE(g->ping.quiet, &g->view, site);
	struct mono_ns now = clock_now(g->c->env->clock);
	uint64_t digest = crc32c(entry, sizeof(*entry));

	if (digest != q->entry_digest)
		q->changed_at = now;
	q->entry_digest = digest;
	return now.v >= q->changed_at.v + REPL_QUIET_NS;
}

bool ping_list_idle_entry(struct group *g, const struct conductor_peer *p, struct link_group *ret)
{
	*ret = (struct link_group){.group = g->uuid, .epoch = g->view.epoch, .cfg = g->view.cfg};
	return g->eff.ping && vg_site_index(&g->view, p->site) >= 0 &&
	       group_peer(g, p->site) == p && may_omit(g, p->site) && has_agreed(g, p) &&
	       fill_entry(g, p->site, true, ret);
}

bool ping_list_entry(struct group *g, const struct conductor_peer *p, struct link_group *ret)
{
	uint32_t peer;
	bool quiet;

	if (p == NULL || vg_site_index(&g->view, p->site) < 0)
		return false;
	peer = (uint32_t)vg_site_index(&g->view, p->site);
	quiet = may_omit(g, p->site);
	if ((quiet && (g->ping.due >> peer & 1U) == 0) || group_peer(g, p->site) != p)
		return false;
	*ret = (struct link_group){.group = g->uuid, .epoch = g->view.epoch, .cfg = g->view.cfg};
	if (!g->eff.ping)
		return g->ping.offered && !vg_is_sync(&g->view, p->site) && has_agreed(g, p);
	if (!quiet || !has_agreed(g, p))
		g->ping.due_again |= 1U << peer;
	return fill_entry(g, p->site, quiet, ret) &&
	       !(quiet && has_agreed(g, p) && link_is_quiet(g->c, p) &&
		 has_settled(g, p->site, ret));
}

void ping_list_sent(struct conductor *c)
{
	LIST_FOR_EACH_SAFE(n, &c->pings.groups) {
		struct group *g = container_of(n, struct group, ping.link);

		g->ping.due = g->ping.due_again;
		g->ping.due_again = 0;
		g->ping.offered = g->ping.offered && g->eff.ping;
		if (!g->eff.ping || (g->ping.due == 0 && vg_sync_count(&g->view) < 2))
			list_remove(n);
	}
}

void ping_list_answered(struct group *g, const struct link_msg *pong, const struct link_group *lg)
{
	struct quiet_peer *q = PEER_TABLE_FIND(g->ping.quiet, pong->site);

	if ((lg->role & PING_QUIET) != 0) {
		PEER_TABLE_TAKE(g->ping.quiet, &g->view, pong->site)->session = pong->session;
	} else if (q != NULL) {
		*q = (struct quiet_peer){0};
		ping_list_add(g);
	}
}

/* --- its peer --- */

void ping_list_accept(struct group *g, const struct link_msg *ping, const struct link_group *lg,
		      struct link_group *answer)
{
	if ((lg->granted & PING_QUIET) == 0 || lg->cfg != g->view.cfg ||
	    vg_is_sync(&g->view, g->c->o.site))
		return;
	g->primary.quiet_session = ping->session;
	answer->role |= PING_QUIET;
}

void ping_list_withdrawn(struct group *g, const struct link_msg *ping)
{
	if (ping->site != g->view.primary)
		return;
	g->primary.heard = ping_last_heard(g);
	g->primary.quiet_session = 0;
}

struct mono_ns ping_last_heard(const struct group *g)
{
	const struct conductor_peer *p = group_peer(g, g->view.primary);
	struct repl_peer_status link;
	uint64_t heard = g->primary.heard.v;

	if (g->primary.quiet_session == 0 || p == NULL || p->session != g->primary.quiet_session ||
	    g->primary.heard_epoch != g->view.epoch || group_link_status(g, p->site, &link) < 0)
		return g->primary.heard;
	heard = max_u64(heard, min_u64(link.last_heard.v, heard + QUIET_NS_MAX));
	if (link_is_quiet(g->c, p)) /* its silence means nothing until the next ping is due */
		heard = min_u64(heard + REPL_QUIET_NS, clock_now(g->c->env->clock).v);
	return (struct mono_ns){heard};
}

uint64_t ping_silence_ns(const struct group *g)
{
	struct mono_ns heard = ping_last_heard(g); /* first, because it can read the clock */

	return clock_now(g->c->env->clock).v - heard.v;
}
