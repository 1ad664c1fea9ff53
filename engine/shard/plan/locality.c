/* SPDX-License-Identifier: Apache-2.0 */
/*
 * When the primary role should follow its clients (PL18).
 *
 * The primary reports about once a second at which site all of a group's clients are.  The role is due
 * there when the answer has not changed for a while.  plan_step then decides whether it can move.
 *
 * A switchover by an operator, or away from a sick site, must not be undone.  The new primary is not told
 * why it has the role, but it can recognize these cases: the in-sync set is whole, and clients that were
 * attached before arrive from a peer's machine.  It then holds the role against that peer until the clients
 * have left, or until the peer falls out of sync or changes its mode.  So the role does come back after a
 * restart or maintenance, which are the other reasons for such a switchover.  Other clients, such as a backup,
 * neither prevent nor end the hold.
 *
 * Each site also gives a group away only once in a period, so that wandering clients cause few pauses.
 *
 * The primary cannot know whether the peer will admit its clients: that site has its own addresses, certificate
 * and allow list.  But a client that no site serves keeps asking all of them.  If the former primary is still
 * being asked after a few seconds, it takes the role back and keeps it for a day.
 */
#include "engine/base/seeded_bug.h"
#include "engine/shard/plan/plan.h"

#define QUIET_MS 2000U /* `attach` asks at least once a second */

void plan_locality_begin(struct plan_locality *l, const struct vg_view *v, uint64_t now_ms)
{
	bool whole = vg_isr_count(v) == vg_sync_count(v);

	*l = (struct plan_locality){.arrivals_until_ms =
					    whole ? now_ms + PLAN_LOCALITY_SETTLE_MS : 0,
				    .retry_ms = l->retry_ms};
}

static void update_hold(struct plan_locality *l, const struct plan_clients *f, uint64_t now_ms)
{
	if ((f->site != 0 || f->resumed != 0) && now_ms < l->arrivals_until_ms) {
		l->arrivals_until_ms = 0;
		l->held = f->resumed;
	}
	if (site_set_has(&f->present, l->held))
		l->held_seen_ms = now_ms;
	if (!site_set_has(&f->normal, l->held) ||
	    now_ms >= l->held_seen_ms + PLAN_LOCALITY_SETTLE_MS)
		l->held = 0;
}

void plan_locality_update(struct plan_locality *l, const struct plan_clients *f, uint64_t now_ms,
			  uint32_t mutant)
{
	uint32_t site = site_set_has(&f->normal, f->site) ? f->site : 0;

	if (now_ms >= l->trial_since_ms + PLAN_LOCALITY_TRIAL_MS)
		l->trial_since_ms = 0; /* the role has stayed */
	update_hold(l, f, now_ms);
	if (site != l->site) {
		l->site = site;
		l->since_ms = now_ms;
	}
	l->due = site;
	if (now_ms < l->since_ms + PLAN_LOCALITY_SETTLE_MS ||
	    (site == l->held && !SEEDED_BUG(mutant, PLAN_MUTANT_LOCALITY_UNDOES)) ||
	    (now_ms < l->retry_ms && !SEEDED_BUG(mutant, PLAN_MUTANT_LOCALITY_RESTLESS)))
		l->due = 0;
}

void plan_locality_attempted(struct plan_locality *l, uint64_t now_ms)
{
	l->retry_ms = now_ms + PLAN_LOCALITY_PERIOD_MS;
	l->trial_since_ms = now_ms;
	l->due = 0;
}

bool plan_locality_has_failed(struct plan_locality *l, uint64_t redirected_ms, uint64_t now_ms)
{
	if (l->trial_since_ms == 0 || now_ms < l->trial_since_ms + PLAN_LOCALITY_TRIAL_MS)
		return false;
	l->trial_since_ms = 0;
	if (now_ms >= redirected_ms + QUIET_MS)
		return false;
	l->retry_ms = now_ms + PLAN_LOCALITY_FAILED_MS;
	return true;
}
