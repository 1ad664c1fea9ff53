/* SPDX-License-Identifier: Apache-2.0 */
/*
 * When a member claims, and whom it keeps (rules J4, J12 and T2 to T7).
 *
 * A claimant asks every other member for its journal and fetches what it lacks.  With one other
 * member, it then claims alone.  With two, it keeps each one that has its whole journal, and waits
 * briefly for a shorter one to fetch, so that the loss of the primary leaves two copies in sync.
 */
#include "engine/quorum/rules/claim.h"

#include "engine/base/seeded_bug.h"

#define PINGS_PER_LEASE 6u

/* Counts of other members. */
struct tally {
	uint32_t members, pending, silent;
	uint32_t complete;	     /* answered, and cannot have forgotten anything */
	uint32_t running, restarted; /* answered, and could claim */
	uint32_t shorter, preceding;
	uint8_t keep;
};

static void count_member(const struct rules_opts *o, const struct rules_facts *f,
			 const struct rules_peer_facts *p, struct tally *t)
{
	bool answered = p->tail == RULES_TAIL_DONE || p->tail == RULES_TAIL_FORGOT;

	t->members++;
	t->silent += p->tail == RULES_TAIL_SILENT;
	t->pending += !answered && p->tail != RULES_TAIL_SILENT;
	t->complete += p->tail == RULES_TAIL_DONE;
	if (!answered || !p->eligible)
		return;
	t->running += p->running;
	t->restarted += !p->running;
	if (p->running && p->site == f->view->primary)
		return; /* T2: its journal is still growing */
	if (!p->contains_ours && !SEEDED_BUG(o->mutant, COPIES_MUTANT_KEEP_SHORTER)) {
		t->shorter++;
		return;
	}
	t->preceding += p->has_precedence && p->running != f->restarted;
	if (!SEEDED_BUG(o->mutant, COPIES_MUTANT_KEEP_NOBODY))
		t->keep |= (uint8_t)vg_site_mask(f->view, p->site);
}

/* T7: alone it could serve nothing, and its claim would disqualify complete copies. */
static bool is_isolated(const struct rules_opts *o, const struct rules_facts *f, uint64_t waited_ns)
{
	const struct vg_config *c = &f->view->config;
	uint64_t limit_s =
		c->rebuild_after_s != 0 ? c->rebuild_after_s : VG_REBUILD_AFTER_DEFAULT_S;

	for (uint32_t i = 0; i < VG_PEERS_MAX; i++)
		if (f->peers[i].up && !f->peers[i].gone)
			return false;
	return c->three_copies != 0 && c->min_isr > 1 && !f->take_over &&
	       waited_ns / SEC_NS < limit_s && !SEEDED_BUG(o->mutant, COPIES_MUTANT_CLAIM_ISOLATED);
}

/* T3: these waits only improve the outcome. */
static bool defers(const struct rules_opts *o, const struct rules_facts *f, const struct tally *t,
		   uint64_t waited_ns)
{
	return (t->shorter > 0 && waited_ns < o->drop_ms * MS_NS) ||
	       (t->preceding > 0 && !f->take_over &&
		waited_ns < o->lease_ms * MS_NS / PINGS_PER_LEASE);
}

struct claim_verdict claim_judge(const struct rules_opts *o, const struct rules_facts *f,
				 uint64_t waited_ns)
{
	bool doubts = f->forgetful || f->awaits_peer, yields, confirmed;
	struct claim_verdict v = {CLAIM_READY};
	struct tally t = {0};

	for (uint32_t i = 0; i < VG_PEERS_MAX; i++)
		if (vg_in_isr(f->view, f->peers[i].site))
			count_member(o, f, &f->peers[i], &t);
	if (t.members == 0)
		return v;
	/* T4, T5 */
	yields = f->restarted && t.running > 0 && !SEEDED_BUG(o->mutant, COPIES_MUTANT_NO_YIELD);
	confirmed = t.silent + t.pending == 0 ||
		    (t.restarted > 0 &&
		     (!f->forgetful || SEEDED_BUG(o->mutant, COPIES_MUTANT_RECEIVED_TWO)));
	v.keep = t.keep;
	v.may_lack = doubts && (!confirmed || yields || t.complete == 0);
	if (SEEDED_BUG(o->mutant, RULES_MUTANT_NO_TAIL))
		return v;
	if (t.pending > 0 || (yields && !f->loss_accepted) || defers(o, f, &t, waited_ns))
		v.state = CLAIM_ASKING;
	else if (doubts && !confirmed && !f->loss_accepted &&
		 !SEEDED_BUG(o->mutant, RULES_MUTANT_CLAIM_FORGETFUL))
		v.state = CLAIM_AWAITS_SILENT;
	else if (is_isolated(o, f, waited_ns))
		v.state = CLAIM_ISOLATED;
	return v;
}
