/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The writable space of other sites.
 *
 * Each site reports its writable space in a ROOM message without a group, at every ping while the
 * figure changes and every two seconds otherwise, but not on dormant links.
 * A primary that cannot continue without its peer
 * uses the reports to refuse what the peer could not store.  Otherwise one such write would block
 * the trims and deletions that follow it.
 */
#include <string.h>

#include "engine/base/saturate.h"
#include "engine/base/size.h"
#include "engine/shard/volume/io.h"

#define REPORT_NS (2 * SEC_NS)
#define RECENT_NS (3 * REPORT_NS)
#define REPORTS_PER_CHANGE 3u /* enough to clear peer_space.sent_bytes */

void peer_space_report(struct conductor *c)
{
	struct room *room = &c->room;
	struct link_msg *m = &c->msg;
	uint64_t writable = store_writable_bytes(c->store),
		 admitted = store_admitted_bytes(c->store);
	struct mono_ns now = clock_now(c->env->clock);
	bool due;

	if (writable - admitted != room->reported_bytes ||
	    room->reclaimable_is_pending != room->reported_pending ||
	    room->reclaimable_bytes != room->reported_reclaimable_bytes)
		room->reports_due = REPORTS_PER_CHANGE;
	if (c->repl == NULL || c->stopping)
		return;
	due = room->reports_due != 0 || now.v >= room->reported.v + REPORT_NS;
	if (due) {
		room->reports_due -= room->reports_due > 0;
		room->reported_bytes = writable - admitted;
		room->reported_reclaimable_bytes = room->reclaimable_bytes;
		room->reported_pending = room->reclaimable_is_pending;
		room->reported = now;
	}
	memset(m, 0, sizeof(*m));
	m->kind = LINK_ROOM;
	m->room = (struct link_room){
		.free = writable, .used = admitted, .reserve = room->reclaimable_bytes};
	m->room.is_short = room->reclaimable_is_pending;
	FOR_EACH_LINK(p, c) {
		if (!due && !p->space_due)
			continue;
		p->space_due = link_is_dormant(c, p);
		if (!p->space_due)
			(void)!repl_link_send(c->repl, p->link, m);
	}
}

struct peer_space *peer_space_of(const struct group *g, uint32_t site, bool recent)
{
	struct conductor_peer *p = group_peer(g, site);

	if (p == NULL || p->space.site == 0)
		return NULL;
	return !recent || clock_now(g->c->env->clock).v < p->space.heard.v + RECENT_NS ? &p->space
										       : NULL;
}

/* Is a record from before the last report still unacknowledged? */
static bool has_old_flights(struct conductor *c, const struct peer_space *p)
{
	LIST_FOR_EACH(n, &c->groups) {
		struct group *g = container_of(n, struct group, link);
		struct list_link *first = list_first(&g->io.flights);

		if (first != NULL && group_sync_peer(g, p->site) != NULL &&
		    peer_space_of(g, p->site, false) == p &&
		    container_of(first, struct flight, link)->at.v <= p->heard.v)
			return true;
	}
	return false;
}

void peer_space_told(struct conductor *c, const struct link_msg *m)
{
	struct conductor_peer *link = link_of(c, m->site, m->shard);
	struct peer_space *p = link != NULL ? &link->space : NULL;

	if (p == NULL)
		return;
	p->site = m->site;
	if (p->sent_bytes[1] != 0 && !has_old_flights(c, p))
		p->sent_bytes[1] = 0;
	p->sent_bytes[1] += p->sent_bytes[0];
	p->sent_bytes[0] = 0;
	p->writable_bytes = m->room.free;
	p->admitted_bytes = m->room.used;
	p->reclaimable_bytes = m->room.reserve;
	p->reclaimable_is_pending = m->room.is_short != 0;
	p->heard = clock_now(c->env->clock);
}

uint64_t peer_space_credit(const struct peer_space *p)
{
	return sub_or_zero(sub_or_zero(p->writable_bytes, p->admitted_bytes),
			   p->sent_bytes[0] + p->sent_bytes[1]);
}
