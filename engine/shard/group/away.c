/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/group/away.c
 * Purpose.     The journal is kept for a sync site that is away, so that it comes back by the tail: what was folded would
 *              else be given up at once, and a restart of a minute cost a comparison.
 * Invariants.  AW1 At most the share of the journal that a peer nobody waits for may hold (replica_pin_quota_bytes), and
 *                  nothing once the room was needed: then it compares, as without this.
 *              AW2 Only while this site is primary and that one is not attached: its source holds the journal for itself.  Whoever else
 *                  is attached, an async site, does not matter.
 *              AW3 While no sync site needs it, it is kept for an async one that is in rounds, which may turn out not to fit there,
 *                  or that is away and lacks snapshots: a comparison would discard what has arrived of one.
 */
#include "engine/base/saturate.h"
#include "engine/shard/group/features.h"

/* AW2.  A source that has not begun holds nothing yet. */
static bool is_away(const struct group *g, uint32_t site)
{
	const struct repl_source *source = group_source(g, site);
	struct repl_source_status ss;

	if (g->open_phase != OPEN_DONE || source == NULL)
		return g->open_phase != OPEN_NOT;
	repl_source_status(source, &ss);
	return ss.state == REPL_ATTACHING;
}

/*
 * Returns false if the quota cannot cover what the site lacks.  A site that has not attached in this
 * epoch, such as the previous primary, is at an unknown position no later than the start of the epoch.
 */
static bool retention_start(const struct group *g, const struct replica *r, uint32_t site,
			    struct lsn *ret)
{
	struct replica_status st;
	struct lsn oldest;

	replica_status(r, &st);
	oldest.v = max_u64(st.trim.v, sub_or_zero(st.tail.v, replica_pin_quota_bytes(r)));
	if (group_mark(g, site, ret))
		return ret->v >= oldest.v;
	*ret = oldest;
	return g->open_phase != OPEN_DONE || g->opened_at.v > oldest.v;
}

/* AW3.  Records beyond the mark may have been on their way, so it can be before the journal. */
static struct lsn async_retention_start(struct group *g, const struct replica *r)
{
	struct lsn pin = {UINT64_MAX}, mark, *full_at = &g->features->shipping.journal_full_at;
	struct replica_status st;

	if (g->open_phase != OPEN_DONE)
		full_at->v = 0;
	else if (replica_pin_broken(r, REPLICA_PIN_AWAY))
		*full_at = group_local_status(g).tail; /* AW1 */
	for (uint32_t i = 0; i < g->view.site_count && g->open_phase == OPEN_DONE; i++) {
		uint32_t site = g->view.site[i].id;

		if (!rounds_are_active(g, site) &&
		    !(rounds_replica_lacks_snapshots(g, site) && is_away(g, site)))
			continue;
		replica_status(r, &st);
		if (group_mark(g, site, &mark) && mark.v >= full_at->v &&
		    mark.v + replica_pin_quota_bytes(r) >= st.tail.v)
			pin = lsn_min(pin, lsn_max(mark, st.trim));
	}
	return pin;
}

void away_keep(struct group *g)
{
	struct replica *r = replica_find(g->c->store, &g->uuid);
	struct lsn pin = {UINT64_MAX}, start;

	FOR_EACH_SYNC_PEER(p, g) {
		if (r == NULL || !is_away(g, p->site)) {
			p->away_lost = false;
			continue;
		}
		p->away_lost = p->away_lost || replica_pin_broken(r, REPLICA_PIN_AWAY);
		if (!p->away_lost && retention_start(g, r, p->site, &start))
			pin = lsn_min(pin, start);
		else
			p->away_lost = true; /* AW1 */
	}
	if (r != NULL && pin.v == UINT64_MAX)
		pin = async_retention_start(g, r);
	if (r != NULL && (pin.v != UINT64_MAX || g->send.away_kept))
		replica_pin(r, REPLICA_PIN_AWAY, pin);
	g->send.away_kept = pin.v != UINT64_MAX;
}
