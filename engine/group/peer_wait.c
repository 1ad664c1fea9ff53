/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Waiting for the in-sync peer after a restart.
 *
 * A process that has neither served nor followed a group knows only what its disk holds.  The disk
 * cannot prove that it has every acknowledged write: a corrupt last record looks like a write that
 * the crash interrupted, and a recent copy of the store looks like the store.  The other in-sync
 * site can, so the process asks for its journal tail before it claims the group (J4).
 *
 * After both sites have crashed, one of them always starts first.  It keeps asking for
 * timers.peer_wait, and only then claims on the evidence of its own disk.  If the wait is unlimited,
 * it ends only when an operator accepts the loss.
 */
#include "engine/group/peer_wait.h"

#include "engine/base/saturate.h"
#include "engine/group/features.h"

static bool never_opened(const struct group *g)
{
	return g->view.epoch == 1 && group_local_status(g).epoch.number == 0;
}

bool peer_wait_is_unlimited(const struct group *g)
{
	return g->c->o.timers.peer_wait_ms == PEER_WAIT_FOREVER;
}

bool peer_wait_needs_operator(const struct group *g)
{
	return g->eff.waits_memory &&
	       (g->view.config.ack == VG_ACK_RECEIVED || peer_wait_is_unlimited(g));
}

uint64_t peer_wait_left_ms(const struct group *g)
{
	uint64_t waited_ns = clock_now(g->c->env->clock).v - g->features->peer_wait.since.v;

	if (!g->eff.waits_memory || peer_wait_needs_operator(g))
		return 0;
	return sub_or_zero(g->c->o.timers.peer_wait_ms, waited_ns / MS_NS) + 1;
}

void peer_wait_step(struct group *g)
{
	struct peer_wait *w = &g->features->peer_wait;
	bool claims = g->eff.propose && g->eff.cmd.kind == VG_CLAIM;

	if (!claims || g->claim.whole || g->claim.tail != RULES_TAIL_SILENT || never_opened(g) ||
	    w->reported_epoch == g->view.epoch)
		return;
	w->reported_epoch = g->view.epoch;
	conductor_event(g->c, EVENT_ROLE, g, "waiting", "claiming", 0, 0,
			"%s did not answer after this site restarted, so their journals were not "
			"compared; if it has more writes, it will keep them as a branch",
			conductor_site_name(g->c, group_pair_peer(g)));
}

void peer_wait_facts(struct group *g, struct rules_facts *f)
{
	struct peer_wait *w = &g->features->peer_wait;

	if (g->eff.role != RULES_CLAIMANT || w->since.v == 0)
		w->since = f->now;
	if (g->claim.whole || f->view == NULL || never_opened(g))
		return;
	f->awaits_peer =
		peer_wait_is_unlimited(g) ||
		(!f->take_over && f->now.v < w->since.v + g->c->o.timers.peer_wait_ms * MS_NS);
}
