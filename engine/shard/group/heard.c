/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/group/heard.c
 * Purpose.     Where the history of each group ended when its primary was heard last: told to the authority once a
 *              second, which remembers it at every member, so that a loss can be stated before it happens (QUORUM P6).
 * Invariants.  HE1 A head is `final` only when the primary itself said so, after it had stopped serving.
 *              HE2 What does not change is told again only every REPEAT_NS: an idle group costs nothing.
 * Failure.     What is not told in time is not known later: the loss is stated as unknown, or as at least so much.
 * Limits.      HEARD_BATCH heads in one message.
 */
#include <string.h>

#include "engine/shard/group/features.h"

#define TELL_NS SEC_NS
#define REPEAT_NS (30 * SEC_NS)

void heard_ping(struct group *g, const struct link_group *lg, bool final)
{
	g->primary.heard_head = lg->head;
	g->primary.heard_commit = lg->commit;
	g->primary.heard_epoch = lg->epoch;
	g->primary.heard_cfg = lg->cfg;
	g->primary.heard_wall = clock_wall(g->c->env->clock);
	g->primary.heard_final = final; /* HE1 */
	g->primary.quiet_session = 0;
	recovery_point_heard(g);
}

/* The pair may be in sync for less than TELL_NS, and a fresh copy knows no time of its own. */
void heard_note_synced(struct group *g)
{
	if (g->open_epoch != 0 && vg_isr_count(&g->view) > 1)
		g->primary.synced = clock_wall(g->c->env->clock);
}

/* Somebody said it in an earlier epoch, or before a restart: it is still so. */
static struct wall_ns synced_at(struct group *g)
{
	const struct head *told = authority_head(g->c->site.authority, &g->uuid);

	if (vg_isr_count(&g->view) > 1)
		g->primary.synced = clock_wall(g->c->env->clock);
	else if (g->primary.synced.v == 0 && told != NULL)
		g->primary.synced = told->synced;
	return g->primary.synced;
}

/* What this site itself knows; false: nothing. */
static bool own_head(struct group *g, struct head *ret)
{
	struct replica *r = replica_find(g->c->store, &g->uuid);
	struct replica_status st;

	*ret = (struct head){.vg = g->uuid, .site = g->view.primary};
	if (r != NULL && vg_is_primary(&g->view, g->c->o.site, g->c->incarnation) &&
	    (g->open_epoch == g->view.epoch || g->c->stopping || g->c->store_failed)) {
		replica_status(r, &st);
		ret->epoch = g->view.epoch;
		ret->head = st.tail;
		ret->commit = st.commit;
		ret->newest = st.newest;
		ret->told = clock_wall(g->c->env->clock);
		ret->synced = synced_at(g);
		return true;
	}
	if (g->primary.heard_epoch == 0 || g->primary.heard_epoch != g->view.epoch)
		return false;
	ret->epoch = g->primary.heard_epoch;
	ret->head = g->primary.heard_head;
	ret->commit = g->primary.heard_commit;
	ret->newest = ret->told =
		g->primary.heard_wall; /* its newest write is not younger than this */
	ret->final = g->primary.heard_final;
	if (vg_isr_count(&g->view) > 1 && vg_in_isr(&g->view, g->c->o.site))
		ret->synced = g->primary.heard_wall;
	return true;
}

static bool is_news(const struct group *g, const struct head *h, uint64_t now)
{
	const struct head *was = &g->primary.head_told;

	return h->epoch != was->epoch || h->head.v != was->head.v || h->commit.v != was->commit.v ||
	       h->final != was->final || now >= g->primary.head_told_at.v + REPEAT_NS; /* HE2 */
}

void heard_tell(struct conductor *c)
{
	uint64_t now = clock_now(c->env->clock).v;
	uint32_t count = 0;

	if (now < c->heard.next.v || c->stopping ||
	    authority_status(c->site.authority)->alone)
		return;
	c->heard.next.v = now + TELL_NS;
	LIST_FOR_EACH(n, &c->groups) {
		struct group *g = container_of(n, struct group, link);
		struct head *h = &c->heard.heads[count];

		if (!g->known.view_seen || g->known.dropped || !own_head(g, h) ||
		    !is_news(g, h, now))
			continue;
		g->primary.head_told = *h;
		g->primary.head_told_at.v = now;
		if (++count < HEARD_BATCH)
			continue;
		authority_heard(c->site.authority, c->heard.heads, count);
		count = 0;
	}
	authority_heard(c->site.authority, c->heard.heads, count);
}

/* The roles have ended: this is where they did. */
void heard_last_words(struct conductor *c)
{
	uint32_t count = 0;

	LIST_FOR_EACH(n, &c->groups) {
		struct group *g = container_of(n, struct group, link);
		struct head *h = &c->heard.heads[count];

		if (!vg_is_primary(&g->view, c->o.site, c->incarnation) || !own_head(g, h))
			continue;
		h->final = true; /* HE1 */
		if (++count < HEARD_BATCH)
			continue;
		authority_heard(c->site.authority, c->heard.heads, count);
		count = 0;
	}
	authority_heard(c->site.authority, c->heard.heads, count);
}

bool heard_newest(struct group *g, struct head *ret)
{
	const struct head *told = authority_head(g->c->site.authority, &g->uuid);
	bool own = own_head(g, ret);

	if (told == NULL || (own && ret->epoch == told->epoch && ret->head.v >= told->head.v &&
			     (ret->final || !told->final)))
		return own;
	if (own && ret->epoch > told->epoch)
		return true;
	*ret = *told;
	return true;
}
