/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Checking a restarted member against every reachable replica (rule J16).
 *
 * Members that were restored from images of the same time agree with each other, so their comparison
 * (tail_query.c) proves nothing.  Any other replica can expose them, because every member must have
 * what was committed anywhere.  Before it claims, a restarted member therefore also asks the connected
 * sites outside the in-sync set, and waits for them for at most `peer_drop`.  A restored machine has
 * rebooted and has no watermark.  It also gives every site of the group CONNECT_NS to connect and answer,
 * because the link to its fellow image may simply have come up first.
 *
 * The answers of the members show whether one of them can supply what is missing.  If none can,
 * the store is stale (tenure.c).
 *
 * A replica may also have been promoted without the quorum while all members were down (rule J17).  Their
 * quorum knows nothing of that, and a distant link comes up long after theirs.  So a restarted member waits
 * for the sites outside the set even if it has a watermark, unless a member that kept running has answered.
 * That time starts when the quorum is back, because the network may return later than the machines.  An answer
 * from a later epoch holds the claim without a deadline; the view of that epoch normally follows at once.
 */
#include "engine/shard/group/peer_journals.h"

#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"
#include "engine/shard/group/features.h"

#define ASK_NS (100 * MS_NS)
#define REPEAT_NS SEC_NS
#define CONNECT_NS (5 * SEC_NS)
#define CONNECT_NEAR_NS (1500 * MS_NS) /* a site calls again after a second */
#define QUESTION (1ULL << 62)	       /* apart from those of claims and surveys */

static const struct conductor_peer *link_to(const struct group *g, uint32_t site)
{
	const struct conductor_peer *link = site != g->c->o.site ? group_peer(g, site) : NULL;

	return link != NULL && link->up && !link->gone ? link : NULL;
}

/* The entry of a connected site, if it was asked in the present session. */
static const struct peer_journal *current(const struct group *g, uint32_t site)
{
	const struct peer_journal *j = &g->features->journals.of[vg_site_index(&g->view, site)];

	return j->site == site && j->session == link_to(g, site)->session ? j : NULL;
}

static bool awaits_connections(const struct group *g)
{
	return clock_now(g->c->env->clock).v < g->c->boot.v + CONNECT_NS &&
	       peer_wait_follows_reboot(g) &&
	       !SEEDED_BUG(g->c->o.mutant, MEMBERSHIP_MUTANT_NO_CONNECT_WAIT);
}

static bool is_cold_start(const struct group *g)
{
	FOR_EACH_SYNC_PEER(p, g) {
		if (p->tail.whole)
			return false;
	}
	return !SEEDED_BUG(g->c->o.mutant, RULES_MUTANT_START_UNASKED) &&
	       !SEEDED_BUG(g->c->o.mutant, MEMBERSHIP_MUTANT_NO_CONNECT_WAIT);
}

bool peer_journals_awaits(const struct group *g, uint32_t site)
{
	const struct mono_ns since = {
		max_u64(g->c->boot.v, g->features->journals.unconfirmed_at.v)};
	uint64_t patience_ns = vg_is_sync(&g->view, site) ? CONNECT_NEAR_NS : CONNECT_NS;

	if (awaits_connections(g))
		return true;
	return !vg_in_isr(&g->view, site) && is_cold_start(g) &&
	       (clock_now(g->c->env->clock).v < since.v + patience_ns ||
		survey_site_is_arriving(g, site, since));
}

/* The other member of a pair has a wait of its own (peer_wait.c). */
static bool is_always_asked(const struct group *g, uint32_t site)
{
	return site != g->c->o.site && (!vg_in_isr(&g->view, site) ||
					(vg_isr_count(&g->view) > 2 && awaits_connections(g)));
}

static bool may_still_connect(const struct group *g, uint32_t site)
{
	return is_always_asked(g, site) && link_to(g, site) == NULL &&
	       peer_journals_awaits(g, site);
}

static bool is_due(const struct group *g, uint32_t site)
{
	const struct peer_journal *j = current(g, site);
	uint64_t now = clock_now(g->c->env->clock).v;

	return j == NULL ||
	       (!j->answered && (now < j->asked_at.v + g->c->o.timers.drop_ms * MS_NS ||
				 peer_journals_awaits(g, site)));
}

static struct peer_journal *take_entry(struct group *g, uint32_t site)
{
	struct peer_journal *j = &g->features->journals.of[vg_site_index(&g->view, site)];

	if (j->site != site)
		*j = (struct peer_journal){.site = site};
	if (current(g, site) == NULL) {
		j->session = link_to(g, site)->session;
		j->asked_at = clock_now(g->c->env->clock);
		j->answered = false;
	}
	return j;
}

void peer_journals_told(struct group *g, const struct link_msg *m)
{
	const struct link_tail *t = m->tail;
	struct peer_journal *j;

	if (g->claim.whole || vg_site_index(&g->view, m->site) < 0 || link_to(g, m->site) == NULL)
		return;
	j = take_entry(g, m->site);
	j->answered = true;
	j->epoch = t->epoch_count > 0 ? t->epochs[t->epoch_count - 1].epoch.number : 0;
	/* An asynchronous replica receives only committed records (J11). */
	j->committed = vg_is_sync(&g->view, m->site) ? t->commit : t->durable;
	j->readable = t->tail;
	if (t->question == QUESTION)
		op_wake(&g->op);
}

void peer_journals_ask(struct group *g, bool lacks_writes)
{
	struct peer_journals *all = &g->features->journals;
	struct link_tail question = {.group = g->uuid, .question = QUESTION};
	const struct link_msg m = {.kind = LINK_TAIL_ASK, .tail = &question};
	uint64_t now = clock_now(g->c->env->clock).v, next = UINT64_MAX;

	for (const struct vg_site *s = g->view.site; s < g->view.site + g->view.site_count; s++) {
		bool due;

		if (may_still_connect(g, s->id))
			next = now + ASK_NS;
		if (link_to(g, s->id) == NULL || (!is_always_asked(g, s->id) && !lacks_writes))
			continue;
		due = is_due(g, s->id);
		if (!due && !lacks_writes)
			continue;
		if (current(g, s->id) == NULL || now >= all->ask_at.v) {
			(void)take_entry(g, s->id);
			(void)!group_send(g, s->id, &m);
		}
		if (due || next == UINT64_MAX)
			next = now + (due ? ASK_NS : REPEAT_NS);
	}
	if (next == UINT64_MAX)
		return;
	if (now >= all->ask_at.v || next < all->ask_at.v)
		all->ask_at.v = next;
	if (g->eff.next.v > all->ask_at.v)
		g->eff.next = all->ask_at;
}

bool peer_journals_are_due(const struct group *g)
{
	for (const struct vg_site *s = g->view.site; s < g->view.site + g->view.site_count; s++)
		if (may_still_connect(g, s->id) ||
		    (is_always_asked(g, s->id) && link_to(g, s->id) != NULL && is_due(g, s->id)))
			return true;
	return false;
}

void peer_journals_step(struct group *g)
{
	if (!currency_is_established(g->c))
		g->features->journals.unconfirmed_at = clock_now(g->c->env->clock);
}

bool peer_journals_delay_claim(const struct group *g)
{
	return !g->claim.whole && g->eff.role == RULES_CLAIMANT && !g->eff.ask_tail &&
	       !g->rules.proposed && authority_has_quorum(g->c->site.authority) &&
	       peer_journals_are_due(g);
}

uint32_t peer_journals_later_site(const struct group *g)
{
	const struct peer_journal *all = g->features->journals.of;

	if (g->claim.whole || !vg_in_isr(&g->view, g->c->o.site) || !currency_confirms(g) ||
	    SEEDED_BUG(g->c->o.mutant, RULES_MUTANT_IGNORE_LATER_EPOCH))
		return 0;
	for (const struct peer_journal *j = all; j < all + SITES_MAX; j++)
		if (j->epoch > g->view.epoch && vg_site_index(&g->view, j->site) >= 0)
			return j->site;
	return 0;
}

struct lsn peer_journals_commit(const struct group *g)
{
	const struct peer_journal *all = g->features->journals.of;
	uint64_t epoch = group_local_status(g).epoch.number;
	struct lsn commit = {0};

	/* The end of an earlier epoch may have been given up with consent. */
	for (const struct peer_journal *j = all; j < all + SITES_MAX; j++)
		if (j->epoch >= epoch && j->epoch >= g->view.last_forced_epoch)
			commit = lsn_max(commit, j->committed);
	return commit;
}

bool peer_journals_may_supply(const struct group *g, uint32_t site, struct lsn lsn)
{
	struct repl_peer_status status;

	if (!vg_in_isr(&g->view, site) || link_to(g, site) == NULL ||
	    group_link_status(g, site, &status) < 0 ||
	    vg_is_replaced(&g->view, site, &status.store))
		return false;
	return is_due(g, site) ||
	       (current(g, site)->answered && current(g, site)->readable.v >= lsn.v) ||
	       SEEDED_BUG(g->c->o.mutant, MEMBERSHIP_MUTANT_ANY_PEER_SUPPLIES);
}
