/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/group/session.c
 * Purpose.     This site's session with the quorum (R11): asked for while a group with --solo lease is served here, one for all
 *              of them; and once after the start, to know that the views are current (currency.c).
 * Invariants.  SS1 A session counts for VG_SESSION_MS from when it was asked for, on this site's clock.
 *              SS2 One that was asked for before a doubt of the clock counts no more (ping.c PG4).
 * Failure.     What is not answered is asked again after AGAIN_NS.
 */
#include "engine/shard/group/features.h"

#define RENEW_NS (VG_SESSION_MS * MS_NS / 6)
#define AGAIN_NS (VG_SESSION_MS * MS_NS / 3)
#define LOOK_NS (100 * MS_NS)

/* Also while the other site is in sync: it may be alone at any time.  */
static bool is_wanted(const struct group *g)
{
	return (g->view.config.solo == VG_SOLO_LEASE || session_is_asked(g)) &&
	       (g->eff.role == RULES_CLAIMANT ||
		vg_is_primary(&g->view, g->c->o.site, g->c->incarnation));
}

bool session_is_asked(const struct group *g)
{
	return g->wish.solo_asked != 0 && g->wish.solo_asked == g->view.cfg;
}

void session_note(struct group *g)
{
	if (is_wanted(g))
		g->c->session_wanted = true;
}

/* When the quorum has answered, those groups look at their lease again. */
static bool look(struct conductor *c, bool news)
{
	bool wanted =
		!currency_is_established(c) && (authority_has_quorum(c->site.authority) ||
						authority_status(c->site.authority)->read_only);

	if (!c->session_wanted)
		return wanted;
	c->session_wanted = false;
	LIST_FOR_EACH(n, &c->groups) {
		struct group *g = container_of(n, struct group, link);

		if (!is_wanted(g))
			continue;
		wanted = c->session_wanted = true;
		if (news)
			op_wake(&g->op);
	}
	return wanted;
}

void session_progress(struct conductor *c)
{
	uint64_t now = clock_now(c->env->clock).v, mark = c->session.mark;
	uint64_t renewed = authority_status(c->site.authority)->session;
	bool news = renewed != c->session.seen;

	if ((!news && now < c->session.next) || c->stopping)
		return;
	c->session.seen = renewed;
	c->session.next = mark == 0 && !currency_is_established(c) ? now : now + LOOK_NS;
	if (!look(c, news))
		return;
	if (mark > c->session.doubted && now < mark + (renewed >= mark ? RENEW_NS : AGAIN_NS))
		return; /* wait: the answer, or until it is time */
	(void)session_renew(c);
}

uint64_t session_renew(struct conductor *c)
{
	uint64_t now = clock_now(c->env->clock).v;

	c->session.mark = now > c->session.mark ? now : c->session.mark + 1;
	authority_renew(c->site.authority, c->session.mark);
	return c->session.mark;
}

void session_doubt(struct conductor *c)
{
	c->session.doubted = c->session.mark; /* SS2 */
	if (c->o.map != NULL &&
	    clock_now(c->env->clock).v > c->session.mark) /* other shards ask too */
		c->session.doubted = c->session.mark = clock_now(c->env->clock).v;
	c->session.next = 0;
}

struct mono_ns session_until(const struct group *g)
{
	const struct conductor *c = g->c;
	const struct authority_status *as = authority_status(c->site.authority);

	if (as->alone || authority_is_held(c->site.authority, &g->uuid))
		return (struct mono_ns){UINT64_MAX};
	if (as->session <= c->session.doubted ||
	    authority_awaits_recovery(c->site.authority, &g->uuid))
		return (struct mono_ns){0};
	return (struct mono_ns){as->session + VG_SESSION_MS * MS_NS}; /* SS1 */
}
