/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Binding in-sync membership to one running copy of a store (rule R12).
 *
 * A cloned machine has the store's UUID, floors and keys, so nothing on disk identifies the copy
 * that acknowledged a write.  Instead, the view records for each in-sync site a configuration
 * number, `joined`, that only one process has earned.  A process earns a number by making it durable
 * as its floor and then either reporting it to the primary or claiming with it; a restart inherits
 * the floor.  A process that finds itself in sync with a number it has not earned is stale (older.c).
 *
 * Whenever a new process appears, the number moves beyond what its predecessor could earn.  The
 * primary advances the configuration (TOUCH), waits for the new peer to report it, and records it
 * (ADD, or ADOPT if the peer never left the set) before it counts that peer.  A new process that
 * wants to claim advances the configuration first.  A live primary answers that by renewing both
 * numbers, which exposes a copy that can reach the quorum but not the pair.
 *
 * A copy that starts while no other site runs looks exactly like a restart.  The remaining evidence
 * is the journal watermark, the commit position that the quorum members note once a second, and the
 * journals of the other replicas (peer_journals.c).
 * A claim without the peer (peer_wait.c) counts as forced: a peer that returns with more keeps it as
 * a branch.  For a primary that succeeds itself, the table of epochs shows this (repl/source.c).
 *
 * The decisions are in engine/quorum/rules/membership.c.  This file keeps their state and makes the proposals.
 */
#include "engine/shard/group/tenure.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/seeded_bug.h"
#include "engine/quorum/fsm/fsm.h"
#include "engine/shard/group/features.h"
#include "engine/store/watermark.h"

#define RETRY_NS (REQUEST_AGAIN_MS * MS_NS)
#define RENEWALS_MAX 40u /* whole views that fit one log entry */

static void earn(struct group *g, uint64_t cfg)
{
	if (cfg > g->features->tenure.earned)
		g->features->tenure.earned = cfg;
}

static bool is_primary(const struct group *g)
{
	return vg_is_primary(&g->view, g->c->o.site, g->c->incarnation);
}

static bool decides_alone(const struct group *g)
{
	return authority_status(g->c->site.authority)->alone ||
	       (g->view.flags & VG_FLAG_TAKEN) != 0;
}

static bool peer_is_up(const struct group *g, uint32_t site)
{
	const struct conductor_peer *p = group_peer(g, site);

	return p != NULL && p->up;
}

static bool is_only_touched(const struct vg_view *was, const struct vg_view *next)
{
	uint8_t before[FSM_VIEW_BYTES_MAX], after[FSM_VIEW_BYTES_MAX];
	struct vg_view touched = *was;
	int bytes;

	touched.cfg = next->cfg;
	bytes = fsm_view_encode(&touched, before);
	return bytes == fsm_view_encode(next, after) && memcmp(before, after, (size_t)bytes) == 0;
}

void tenure_view(struct group *g, const struct vg_view *next)
{
	struct tenure *t = &g->features->tenure;

	if (t->first == 0 && currency_is_established(g->c))
		t->first = next->cfg;
	if (t->first != 0 && next->cfg > t->first && t->moved_at.v == 0)
		t->moved_at = clock_now(g->c->env->clock);
	if (next->cfg <= g->view.cfg)
		return;
	t->propose_at.v = 0;
	if (t->shared == 0 && is_primary(g) && !decides_alone(g) && is_only_touched(&g->view, next))
		t->shared = g->view.cfg;
}

void tenure_pinged(struct group *g, uint64_t cfg)
{
	if (cfg <= g->view.cfg && !g->c->stale.older) /* else `joined` may have moved unseen */
		earn(g, cfg < g->floor.cfg ? cfg : g->floor.cfg);
}

static_assert(PEER_WAIT_FOREVER == MEMBERSHIP_WAIT_FOREVER, "one value for both");

struct membership_facts tenure_membership(const struct group *g)
{
	const struct conductor *c = g->c;
	const struct authority_status *as = authority_status(c->site.authority);
	const struct tenure *t = &g->features->tenure;
	struct membership_facts f = {.view = &g->view,
				     .self = c->o.site,
				     .now = clock_now(c->env->clock),
				     .drop_ms = c->o.timers.drop_ms,
				     .peer_wait_ms = c->o.timers.peer_wait_ms,
				     .peer_wait_reboot_ms = c->o.timers.peer_wait_reboot_ms,
				     .decides_alone = decides_alone(g),
				     .etcd = as->foreign,
				     .has_quorum = as->has_quorum,
				     .boot_cfg = g->claim.boot_cfg,
				     .earned_cfg = t->earned,
				     .moved_at = t->moved_at,
				     .whole = g->claim.whole,
				     .mutant = c->o.mutant};

	FOR_EACH_SYNC_PEER(p, g) {
		uint32_t mask = vg_site_mask(&g->view, p->site);

		f.connected |= peer_is_up(g, p->site) ? mask : 0;
		f.new_processes |= p->is_new ? mask : 0;
		f.predecessors_run |= p->predecessor_may_run ? mask : 0;
	}
	if (g->rules.proposed && g->rules.proposal.kind == VG_ADD)
		f.adding = vg_site_mask(&g->view, g->rules.proposal.site);
	return f;
}

void tenure_peer_restarted(struct group *g, struct sync_peer *p,
			   const struct tenure_restart *restart)
{
	const struct vg_view *v = authority_view(g->c->site.authority, &g->uuid);
	const struct membership_facts f = tenure_membership(g);

	p->floor_cfg = 0;
	if (v == NULL || !vg_is_primary(v, g->c->o.site, g->c->incarnation))
		return;
	if (SEEDED_BUG(g->c->o.mutant, RULES_MUTANT_FOLLOW_EARLY))
		return; /* advancing cfg here also enforces J12, and would hide that bug */
	g->features->tenure.shared = v->cfg;
	g->features->tenure.for_peer = p->is_new = true;
	p->predecessor_may_run |= !membership_predecessor_ended(
		&f, restart->old_lineage, restart->new_lineage, restart->closed);
}

/* T4: a new primary knows only the processes that it has followed, or that followed beside it. */
void tenure_epoch_begins(struct group *g, uint32_t former_primary)
{
	if (!is_primary(g) || vg_copies_max(&g->view) == 2)
		return;
	FOR_EACH_SYNC_PEER(p, g) {
		const struct conductor_peer *link = group_peer(g, p->site);
		bool known = p->tail.cfg != 0 ? p->tail.whole && link != NULL &&
							link->incarnation == p->tail.incarnation
					      : p->site == former_primary;

		if (!known && vg_in_isr(&g->view, p->site))
			tenure_peer_restarted(g, p, &(struct tenure_restart){0});
	}
}

bool tenure_trusts(const struct group *g, uint32_t site)
{
	struct membership_facts f;

	if (!g->features->tenure.for_peer)
		return true; /* the usual case, once for each ping */
	f = tenure_membership(g);
	return (membership_untrusted(&f) & vg_site_mask(&g->view, site)) == 0;
}

static bool claim_is_held(const struct group *g)
{
	const struct membership_facts f = tenure_membership(g);

	return membership_holds_claim(&f);
}

/* J16: this process is a member, but has yet to show that it has every acknowledged write. */
static bool is_unproven(const struct group *g)
{
	return !g->claim.whole && vg_in_isr(&g->view, g->c->o.site) && !is_primary(g) &&
	       !decides_alone(g);
}

static struct journal_evidence evidence_of_others(const struct group *g,
						  const struct membership_facts *f)
{
	const struct head *head = authority_head(g->c->site.authority, &g->uuid);
	struct journal_evidence e = {.tail = group_local_status(g).tail};

	if (!currency_confirms(g))
		return e;
	if (head != NULL && head->epoch == g->view.epoch)
		e.quorum_commit = head->commit;
	if (is_unproven(g))
		e.replica_commit = peer_journals_commit(g);
	FOR_EACH_SYNC_PEER(p, g) {
		e.peer_supplies |=
			peer_journals_may_supply(g, p->site, membership_known_commit(f, &e));
	}
	return e;
}

/* J16: the known commit position if this journal ends before it, and otherwise 0. */
static struct lsn commit_to_reach(const struct group *g)
{
	const struct membership_facts f = tenure_membership(g);
	const struct journal_evidence e = evidence_of_others(g, &f);
	struct lsn commit = membership_known_commit(&f, &e);

	return e.tail.v < commit.v ? commit : (struct lsn){0};
}

/* A claim waits for the other replicas' answers, and for the member that has the missing writes. */
static void await_other_journals(const struct group *g, struct rules_facts *f)
{
	struct lsn commit = commit_to_reach(g);

	f->claim_held |= peer_journals_are_due(g) ||
			 (peer_journals_later_site(g) != 0 && !f->damage_accepted);
	if (commit.v == 0 || f->damage_accepted ||
	    SEEDED_BUG(g->c->o.mutant, MEMBERSHIP_MUTANT_ANY_PEER_SUPPLIES))
		return;
	for (struct rules_peer_facts *p = f->peers; p < f->peers + VG_PEERS_MAX; p++)
		if (peer_journals_may_supply(g, p->site, commit))
			p->tail = RULES_TAIL_WAITING;
}

uint64_t tenure_missing_bytes(const struct group *g)
{
	struct replica *r;
	struct membership_facts f;
	struct journal_evidence e;

	if (g->claim.whole || vg_is_replaced(&g->view, g->c->o.site, &g->c->store_uuid))
		return 0;
	r = replica_find(g->c->store, &g->uuid);
	if (r == NULL && (g->view.epoch != 1 || g->view.primary != g->c->o.site))
		return 0; /* only the group's creator can claim without a replica (J15) */
	if (damage_in_journal(g))
		return 0;
	f = tenure_membership(g);
	e = evidence_of_others(g, &f);
	if (r == NULL)
		e.watermark = watermark_find(g->c->store, &g->uuid);
	else if (g->view.cfg >= g->floor.cfg) /* a later epoch may have truncated the journal */
		e.watermark = watermark_get(r);
	return membership_missing_bytes(&f, &e);
}

void tenure_facts(struct group *g, struct rules_facts *f)
{
	if (f->view == NULL)
		return;
	f->claim_held = claim_is_held(g);
	f->duplicate = survey_found_original(g);
	f->damaged = f->damaged || tenure_missing_bytes(g) != 0;
	if (is_unproven(g))
		await_other_journals(g, f);
	for (struct rules_peer_facts *p = f->peers; p < f->peers + VG_PEERS_MAX; p++)
		if (p->source_ready && !vg_in_isr(f->view, p->site) &&
		    p->floor_cfg <= g->features->tenure.shared)
			p->source_ready =
				false; /* ADD would record a number that is not its alone */
}

static bool is_due(struct group *g)
{
	uint64_t now = clock_now(g->c->env->clock).v;

	if (now < g->features->tenure.propose_at.v || g->rules.proposed ||
	    !authority_may_decide(g->c->site.authority, &g->uuid))
		return false;
	g->features->tenure.propose_at.v = now + RETRY_NS;
	return true;
}

static bool is_recorded(const struct group *g, uint32_t site)
{
	return g->view.site[vg_site_index(&g->view, site)].joined > g->features->tenure.shared;
}

static bool peer_is_settled(const struct group *g, const struct sync_peer *p)
{
	uint64_t shared = g->features->tenure.shared;

	if (vg_in_isr(&g->view, p->site))
		return is_recorded(g, p->site);
	return !p->is_new || (p->floor_cfg > shared && g->view.cfg > shared);
}

static bool is_settled(const struct group *g)
{
	if (!is_primary(g))
		return true;
	FOR_EACH_SYNC_PEER(p, g) {
		if (!peer_is_settled(g, p))
			return false;
	}
	return g->features->tenure.for_peer || is_recorded(g, g->c->o.site);
}

static void settle(struct group *g)
{
	bool all = is_settled(g);

	FOR_EACH_SYNC_PEER(p, g) {
		if (all || peer_is_settled(g, p))
			p->is_new = p->predecessor_may_run = false;
	}
	if (all) {
		g->features->tenure.shared = 0;
		g->features->tenure.for_peer = false;
	}
}

/* Whether this process has followed the primary up to its failure, or has compared journals with it. */
static bool knows_the_tail(const struct group *g)
{
	const struct conductor *c = g->c;
	uint64_t failover_ns = 2 * (c->o.timers.grace_ms + c->o.timers.drop_ms) * MS_NS;
	uint32_t compared = 0;

	FOR_EACH_SYNC_PEER(p, g) {
		compared += p->tail.state == RULES_TAIL_DONE;
	}
	if (compared > 0 && compared + 1 >= vg_isr_count(&g->view))
		return true;
	/* During an outage of etcd, a copy of this site may have acknowledged in its place. */
	return g->claim.whole && (!authority_status(c->site.authority)->foreign ||
				  clock_now(c->env->clock).v < g->primary.heard.v + failover_ns);
}

bool tenure_is_unverified(const struct group *g, const struct epoch *newest)
{
	bool succeeds_itself = newest->site == g->c->o.site && newest->number + 1 == g->view.epoch;

	return g->features->tenure.unverified_epoch == g->view.epoch && !succeeds_itself &&
	       vg_sync_count(&g->view) > 1 && !decides_alone(g);
}

void tenure_step(struct group *g)
{
	struct tenure *t = &g->features->tenure;
	uint32_t self = g->c->o.site;
	bool announces = g->eff.role == RULES_CLAIMANT && t->first != 0 && t->moved_at.v == 0 &&
			 claim_is_held(g);

	if (is_primary(g))
		earn(g, g->floor.cfg);
	if (g->eff.propose && g->eff.cmd.kind == VG_CLAIM) {
		earn(g, g->eff.cmd.cfg);
		t->unverified_epoch = knows_the_tail(g) ? 0 : g->view.epoch + 1;
	}
	peer_journals_step(g);
	if (is_unproven(g) && (g->eff.role == RULES_CLAIMANT || commit_to_reach(g).v != 0))
		peer_journals_ask(g, commit_to_reach(g).v != 0);
	if (t->shared != 0)
		settle(g);
	if (g->eff.ping && vg_copies_max(&g->view) > 2 && (!g->eff.may_read || t->shared != 0) &&
	    clock_now(g->c->env->clock).v < g->rules.epoch_at.v + SEC_NS)
		pings_hurry(g->c); /* a new primary serves only after several answers */
	if (t->shared != 0)
		g->c->stale.tenure_pending = true;
	if ((announces || (t->shared != 0 && g->view.cfg <= t->shared)) && is_due(g))
		conductor_propose(g->c, &(struct vg_cmd){.kind = VG_TOUCH,
							 .vg = g->uuid,
							 .cfg = g->view.cfg,
							 .from = self,
							 .site = self});
}

/* After a move between stores, the old one can answer while the view names the new one. */
static bool has_earned_renewal(const struct group *g, const struct sync_peer *p)
{
	struct repl_peer_status ps;

	return vg_in_isr(&g->view, p->site) && p->floor_cfg > g->features->tenure.shared &&
	       group_link_status(g, p->site, &ps) == 0 &&
	       !vg_is_replaced(&g->view, p->site, &ps.store);
}

/* The command that records what the in-sync sites have earned; false: not now. */
static bool renewal(struct group *g, struct vg_cmd *ret)
{
	const struct tenure *t = &g->features->tenure;
	uint32_t self = g->c->o.site;
	bool news = vg_isr_count(&g->view) == 1 && !t->for_peer;

	if (t->shared == 0 || g->eff.role != RULES_PRIMARY || is_settled(g) ||
	    t->earned <= t->shared)
		return false;
	FOR_EACH_SYNC_PEER(p, g) {
		news |= has_earned_renewal(g, p) &&
			!(is_recorded(g, p->site) && is_recorded(g, self));
	}
	if (!news || !is_due(g))
		return false;
	*ret = (struct vg_cmd){.kind = VG_ADOPT,
			       .vg = g->uuid,
			       .cfg = g->view.cfg,
			       .from = self,
			       .site = self,
			       .view = g->view};
	ret->view.cfg++;
	ret->view.site[vg_site_index(&g->view, self)].joined = t->earned;
	FOR_EACH_SYNC_PEER(p, g) {
		if (has_earned_renewal(g, p))
			ret->view.site[vg_site_index(&g->view, p->site)].joined = p->floor_cfg;
	}
	return true;
}

static void propose_renewals(struct conductor *c)
{
	struct vg_cmd *cmds = malloc(RENEWALS_MAX * sizeof(*cmds));
	uint32_t count = 0;

	if (cmds == NULL)
		return;
	c->stale.tenure_pending = false;
	LIST_FOR_EACH(n, &c->groups) {
		count += renewal(container_of(n, struct group, link), &cmds[count]);
		if (count == RENEWALS_MAX || (count != 0 && list_next(&c->groups, n) == NULL)) {
			(void)!authority_propose(c->site.authority, cmds,
						 count); /* repeated until cfg moves */
			count = 0;
		}
	}
	free(cmds);
}

static bool describe_duplicate(const struct conductor *c, char *text, size_t bytes)
{
	const struct authority_status *as = authority_status(c->site.authority);

	FOR_EACH_LINK(p, c) {
		const char *name = conductor_site_name(c, p->site);
		struct repl_peer_status ps;

		if (c->repl == NULL || repl_peer_status(c->repl, p->link, &ps) < 0)
			continue;
		if (ps.duplicate_from != NULL)
			snprintf(text, bytes,
				 "a duplicate of site %s at %s is being refused; stop the copy",
				 name, ps.duplicate_from);
		else if (ps.calls_us_duplicate)
			snprintf(
				text, bytes,
				"%s refuses this process as a duplicate: another one runs from a copy of the same store",
				name);
		else
			continue;
		return true;
	}
	for (uint32_t i = 0; i < as->member_count; i++) {
		if (!as->member[i].duplicated || !as->member[i].reachable)
			continue;
		snprintf(text, bytes, "a copy of quorum member %s", as->member[i].note);
		return true;
	}
	return false;
}

void tenure_progress(struct conductor *c)
{
	char text[REQUEST_TEXT_BYTES];
	bool duplicate = describe_duplicate(c, text, sizeof(text));

	if (duplicate && !c->stale.duplicate_reported)
		conductor_event(c, EVENT_PEER, NULL, "ok", "duplicate", 0, 0, "%.190s", text);
	c->stale.duplicate_reported = duplicate;
	if (c->stale.tenure_pending && !c->stopping)
		propose_renewals(c);
}

void tenure_status(const struct group *g, struct group_status *s)
{
	s->outlook.stale_bytes = tenure_missing_bytes(g);
	s->outlook.is_duplicate = survey_found_original(g);
	(void)describe_duplicate(g->c, s->outlook.duplicate, sizeof(s->outlook.duplicate));
}
