/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Comparing journals before a claim (rules J4 and T2 to T4).
 *
 * A claimant asks each other member for the end of its journal, and fetches what that one has more of
 * the same history.  quorum/rules/claim.c judges the answers.
 *
 * With three members, an answer can also keep its sender in the in-sync set.  Question and answer then
 * name their configuration, and the question is repeated until the claim, because the other member may be
 * fetching too.  A restarted member stops following before it answers such a question.
 */
#include "engine/base/err.h"
#include "engine/quorum/rules/copy_rank.h"
#include "engine/shard/group/features.h"

#define AGAIN_NS (50 * MS_NS)

/* In `granted` of the second entry of an answer, whose `role` is the sender's rank. */
#define ANSWER_ELIGIBLE 1u

static bool has_three_members(const struct group *g)
{
	return vg_isr_count(&g->view) > 2;
}

/* --- asking --- */

static void send_question(struct group *g, struct sync_peer *p)
{
	struct link_tail t = {.group = g->uuid, .question = ++g->claim.tail_question};
	struct link_msg *m = &g->c->msg;

	if (p->tail.question == 0 || !has_three_members(g))
		p->tail.question = t.question;
	*m = (struct link_msg){
		.kind = LINK_TAIL_ASK, .tail = &t, .group_count = has_three_members(g)};
	m->groups[0] = (struct link_group){.group = g->uuid, .cfg = g->view.cfg};
	(void)!group_send(g, p->site, m);
}

static void ask(struct group *g, struct sync_peer *p)
{
	uint64_t now = clock_now(g->c->env->clock).v, drop = g->c->o.timers.drop_ms * MS_NS;
	const struct conductor_peer *link = group_peer(g, p->site);
	bool replaced = peer_wait_peer_is_replaced(g, p->site); /* its answer would prove nothing */
	struct tail_query *q = &p->tail;

	if (replaced || link == NULL || !link->up) { /* unseen for T_drop counts as asked */
		q->state = replaced || link == NULL || link->gone || now >= link->lost_at.v + drop
				   ? RULES_TAIL_SILENT
				   : RULES_TAIL_WAITING;
		q->asked.v = 0;
		return;
	}
	if (q->asked.v == 0) {
		q->asked.v = now;
		q->state = RULES_TAIL_WAITING;
	}
	if (now >= q->asked.v + drop)
		q->state = RULES_TAIL_SILENT; /* a late answer still counts */
	else if (q->state == RULES_TAIL_NONE)
		q->state = RULES_TAIL_WAITING;
	if (now < q->again.v)
		return;
	q->again.v = now + AGAIN_NS;
	send_question(g, p);
}

void tail_query_progress(struct group *g)
{
	FOR_EACH_SYNC_PEER(p, g) {
		if (g->follow.follower_fetches)
			return;
		if (g->eff.role != RULES_CLAIMANT)
			p->tail = (struct tail_query){0};
		else if (g->eff.ask_tail && vg_in_isr(&g->view, p->site))
			ask(g, p);
	}
}

void tail_query_fetched(struct group *g, const struct repl_follower_status *fs)
{
	struct sync_peer *p = group_sync_peer(g, g->follow.follower_site);

	if (p == NULL)
		return;
	p->tail.state = fs->state == REPL_DONE ? RULES_TAIL_DONE : RULES_TAIL_NONE;
	p->tail.trimmed |= fs->rc == -ERR_TRIMMED;
	p->tail.unfit |= fs->wants_full;
	FOR_EACH_SYNC_PEER(other, g) { /* nobody was asked during the fetch */
		if (fs->state == REPL_DONE && other->tail.asked.v != 0 &&
		    other->tail.state != RULES_TAIL_SILENT)
			other->tail.asked = clock_now(g->c->env->clock);
	}
}

/* Where our last epoch ends in the other journal.  Equal epochs have equal histories (J1). */
static struct lsn end_of_epoch(const struct link_tail *t, const struct epoch *own)
{
	for (uint32_t i = 0; i < t->epoch_count; i++)
		if (t->epochs[i].epoch.number == own->number &&
		    t->epochs[i].epoch.incarnation == own->incarnation)
			return i + 1 < t->epoch_count ? t->epochs[i + 1].first : t->durable;
	return (struct lsn){0};
}

static void note_candidacy(const struct group *g, struct sync_peer *p, const struct link_msg *m,
			   const struct epoch *own)
{
	uint32_t rank = g->c->o.ops->claim_rank(g), other_rank = m->groups[1].role;
	struct tail_query *q = &p->tail;

	q->cfg = g->view.cfg;
	q->incarnation = m->tail->incarnation;
	q->eligible = (m->groups[1].granted & ANSWER_ELIGIBLE) != 0;
	q->has_precedence = other_rank != rank ? other_rank > rank
					       : vg_site_index(&g->view, p->site) <
							 vg_site_index(&g->view, g->c->o.site);
	q->epoch = own->number;
	q->epoch_end = end_of_epoch(m->tail, own);
}

static bool is_ahead(const struct link_tail *t, const struct replica_status *st)
{
	uint64_t epoch = t->epoch_count > 0 ? t->epochs[t->epoch_count - 1].epoch.number : 0;

	return copy_compare((struct copy_rank){epoch, t->durable.v},
			    (struct copy_rank){st->epoch.number, st->tail.v}) == COPY_AHEAD;
}

/* T4: the order is total, so that two members never wait for each other. */
static bool must_yield(const struct group *g, const struct sync_peer *p, const struct link_tail *t,
		       const struct replica_status *st)
{
	if (t->commit.v > st->tail.v) /* an earlier copy of this store was put back */
		return true;
	if (!has_three_members(g) || !p->tail.eligible)
		return peer_wait_yields(g, t);
	return !g->claim.whole && is_ahead(t, st);
}

/* RULES_TAIL_WAITING: fetch. */
static enum rules_tail compare(struct group *g, struct sync_peer *p, const struct link_tail *t,
			       const struct replica_status *st)
{
	if (!t->known) {
		p->empty_incarnation = t->incarnation;
		return peer_wait_peer_is_replaced(g, p->site) ? RULES_TAIL_SILENT : RULES_TAIL_DONE;
	}
	if ((st->has_hole && !t->has_hole) || p->tail.unfit)
		return RULES_TAIL_OTHER;
	if (t->durable.v > st->tail.v &&
	    (st->epoch.number == 0 ||
	     (!p->tail.trimmed && end_of_epoch(t, &st->epoch).v == t->durable.v)))
		return RULES_TAIL_WAITING;
	return must_yield(g, p, t, st) ? RULES_TAIL_OTHER : RULES_TAIL_DONE;
}

void tail_query_told(struct group *g, const struct link_msg *m)
{
	const struct conductor_peer *link = group_peer(g, m->site);
	const struct replica_status st = group_local_status(g);
	struct sync_peer *p = group_sync_peer(g, m->site);
	const struct link_tail *t = m->tail;

	peer_journals_told(g, m);
	/* Only the last question counts.  On a long link, asking again would void every answer. */
	if (p != NULL && t->question < p->tail.question)
		p->tail.again.v = clock_now(g->c->env->clock).v + 2 * AGAIN_NS;
	if (p == NULL || !g->eff.ask_tail || g->follow.follower_fetches ||
	    group_replica(g) == NULL || p->tail.question == 0 || t->question < p->tail.question ||
	    t->question > g->claim.tail_question)
		return;
	if (t->recovering) {
		if (link == NULL || !link->gone) /* the writes of a failed store never complete */
			p->tail.asked = clock_now(g->c->env->clock);
		return;
	}
	if (has_three_members(g) && (m->group_count < 2 || m->groups[1].cfg != g->view.cfg)) {
		/* T2: this is no answer.  But a member that has more is not silent either (J16). */
		if (!g->claim.whole && is_ahead(t, &st))
			p->tail.asked = clock_now(g->c->env->clock);
		return;
	}
	if (has_three_members(g))
		note_candidacy(g, p, m, &st.epoch);
	p->tail.whole = m->group_count > 0 && m->groups[0].granted != 0;
	p->tail.state = compare(g, p, t, &st);
	if (p->tail.state == RULES_TAIL_WAITING)
		group_fetch(g, p->site);
	else
		p->tail.asked = clock_now(g->c->env->clock);
	op_wake(&g->op);
}

void tail_query_facts(struct group *g, struct sync_peer *p, struct rules_facts *all)
{
	struct rules_peer_facts *f = &all->peers[p - g->peers];
	struct tail_query *q = &p->tail;

	if (q->cfg != 0 && q->cfg != g->view.cfg)
		*q = (struct tail_query){0};
	if (all->take_over && p->site == g->view.primary && group_streams(g) &&
	    g->follow.follower_epoch == g->view.epoch)
		q->state =
			RULES_TAIL_DONE; /* J3: all that was acknowledged is here, told in this session */
	f->tail = q->state == RULES_TAIL_DONE && all->forgetful && !q->whole ? RULES_TAIL_FORGOT
									     : q->state;
	if (!q->eligible)
		return;
	f->eligible = true;
	f->running = q->whole;
	f->has_precedence = q->has_precedence;
	f->contains_ours =
		q->epoch == all->newest_epoch && q->epoch_end.v >= group_local_status(g).tail.v;
}

/* --- answering --- */

static void describe_journal(const struct group *g, struct link_tail *t)
{
	const struct replica_status st = group_local_status(g);

	t->known = 1;
	t->tail = st.tail;
	t->durable = st.durable;
	t->commit = st.commit;
	t->fold = st.fold;
	t->tail_chain = st.tail_chain;
	t->has_hole = st.has_hole;
	t->epoch_count = replica_epochs(group_replica(g), t->epochs, EPOCHS_MAX);
	t->recovering = st.durable.v < st.tail.v; /* in flight: ask again */
}

/* A primary that is still opening can make no promise. */
static bool answer_is_running(const struct group *g)
{
	return g->claim.whole ||
	       (has_three_members(g) && vg_is_primary(&g->view, g->c->o.site, g->c->incarnation));
}

static struct link_group answer_claimant(struct group *g, uint64_t cfg, struct link_tail *t)
{
	struct link_group answer = {.group = g->uuid, .role = g->c->o.ops->claim_rank(g)};
	struct rules_facts f;

	group_facts(g, &f);
	if (f.view == NULL || g->view.cfg != cfg || g->floor.cfg > cfg)
		return answer;
	answer.cfg = cfg;
	if (f.has_replica && !f.store_failed && !f.damaged && !f.elsewhere && !f.pause &&
	    !vg_is_replaced(&g->view, g->c->o.site, &g->c->store_uuid))
		answer.granted = ANSWER_ELIGIBLE;
	if (answer_is_running(g))
		return answer;
	g->claim.promised_cfg = cfg; /* T4 */
	t->recovering |= g->follow.follower != NULL || g->wait.close_busy;
	op_wake(&g->op);
	return answer;
}

void tail_query_asked(struct group *g, const struct link_msg *question)
{
	struct conductor *c = g->c;
	struct link_tail *t = &c->tail_out;
	uint32_t site = question->site, entries = question->group_count == 1 ? 2 : 1;
	uint64_t number = question->tail->question;
	struct link_group candidacy = {0};

	*t = (struct link_tail){
		.group = g->uuid, .question = number, .incarnation = c->incarnation};
	if (group_replica(g) != NULL)
		describe_journal(g, t);
	if (entries == 2)
		candidacy = answer_claimant(g, question->groups[0].cfg, t);
	if (t->recovering && c->store_failed)
		return; /* an earlier version would wait for ever */
	c->msg = (struct link_msg){.kind = LINK_TAIL_TOLD, .tail = t, .group_count = entries};
	c->msg.groups[0] = (struct link_group){.group = g->uuid, .granted = answer_is_running(g)};
	c->msg.groups[1] = candidacy;
	rivals_answer(g, &c->msg.groups[0]);
	(void)!group_send(g, site, &c->msg);
}
