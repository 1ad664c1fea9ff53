/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/group/away.c
 * Purpose.     The journal is kept for a sync site that is away, so that it comes back by the tail: what was folded would
 *              else be given up at once, and a restart of a minute cost a comparison.
 * Invariants.  AW1 At most the share of the journal that a peer nobody waits for may hold (replica_pin_quota_bytes), and
 *                  nothing once the room was needed: then it compares, as without this.
 *              AW2 Only while this site serves and that one is not attached: its source holds the journal for itself.  Whoever else
 *                  is attached, an async site, does not matter.
 */
#include "engine/group/features.h"

/* AW2.  A source that has not begun holds nothing yet. */
static bool is_away(const struct group *g, uint32_t site)
{
	const struct repl_source *source = group_source(g, site);
	struct repl_source_status ss;

	if (g->open_phase != OPEN_DONE || source == NULL)
		return g->open_phase == OPEN_DONE;
	repl_source_status(source, &ss);
	return ss.state == REPL_ATTACHING;
}

void away_keep(struct group *g)
{
	struct replica *r = replica_find(g->c->store, &g->uuid);
	struct lsn pin = {UINT64_MAX}, durable;
	struct replica_status st;

	FOR_EACH_SYNC_PEER(p, g) {
		if (r == NULL || !is_away(g, p->site)) {
			p->away_lost = false;
			continue;
		}
		replica_status(r, &st);
		p->away_lost = p->away_lost || replica_pin_broken(r, REPLICA_PIN_AWAY);
		if (!p->away_lost && group_mark(g, p->site, &durable) && durable.v >= st.trim.v &&
		    st.tail.v - durable.v <= replica_pin_quota_bytes(r))
			pin = lsn_min(pin, durable);
		else
			p->away_lost = true; /* AW1 */
	}
	if (r != NULL && (pin.v != UINT64_MAX || g->send.away_kept))
		replica_pin(r, REPLICA_PIN_AWAY, pin);
	g->send.away_kept = pin.v != UINT64_MAX;
}
