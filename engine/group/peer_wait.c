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

#include "engine/group/features.h"

bool peer_wait_is_unlimited(const struct group *g)
{
	return g->c->o.timers.peer_wait_ms == PEER_WAIT_FOREVER;
}

bool peer_wait_needs_operator(const struct group *g)
{
	return g->eff.waits_memory &&
	       (g->view.config.ack == VG_ACK_RECEIVED || peer_wait_is_unlimited(g));
}

void peer_wait_facts(struct group *g, struct rules_facts *f)
{
	struct peer_wait *w = &g->features->peer_wait;
	bool never_opened = f->view == NULL || (f->view->epoch == 1 && f->newest_epoch == 0);

	if (g->eff.role != RULES_CLAIMANT || w->since.v == 0)
		w->since = f->now;
	if (g->claim.whole || never_opened)
		return;
	f->awaits_peer =
		peer_wait_is_unlimited(g) ||
		(!f->take_over && f->now.v < w->since.v + g->c->o.timers.peer_wait_ms * MS_NS);
}
