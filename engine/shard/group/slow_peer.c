/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/group/slow_peer.c
 * Purpose.     How long the journal here and each synchronous peer take for a record, judged once per window.
 * Invariants.  SP1 Only a site in the in-sync set is judged: nobody waits for another.
 */
#include <stdio.h>
#include <string.h>

#include "engine/shard/group/features.h"
#include "engine/sched/policy/slow.h"

static double ms_of(uint64_t ns)
{
	return (double)ns / 1e6;
}

static void slow_peer_tell(struct group *g, const struct sync_peer *p)
{
	uint32_t peer = p->site;
	char took[64];

	snprintf(took, sizeof(took), "%.0f", ms_of(p->slow.remote_p99_ns));
	conductor_event(g->c, EVENT_PEER, g, "answering", "slow", 0,
			ms_of(p->slow.remote_p99_ns) / 1e3,
			"%s takes %s ms to acknowledge (p99), compared with %.1f ms for the local "
			"journal; %s",
			conductor_site_name(g->c, peer), took, ms_of(p->slow.local_p99_ns),
			vg_requires_peer(&g->view)
				? "the group's policy makes writes wait for it"
				: "continuing without it until it recovers");
}

/* A few lost packets put TCP's timeouts into the 99th percentile. */
static uint64_t bound_ns(const struct group *g, const struct sync_peer *p)
{
	const struct conductor_peer *link = group_peer(g, p->site);

	return (g->c->o.timers.slow_ms + (link != NULL ? link->health.path.retransmit_ms : 0)) * MS_NS;
}

static bool has_been_slow_too_long(struct group *g, struct sync_peer *p, uint64_t now)
{
	struct group_slow *s = &p->slow;
	const struct hist *acks = g->meter.acks[p - g->peers];
	bool complete = now >= s->begin + SLOW_WINDOW_NS && acks[1].count >= SLOW_COUNT_MIN;
	struct slow_facts f = {.bound_ns = bound_ns(g, p),
			       .begin = s->observed,
			       .since = s->since};
	uint64_t end;

	if (!complete && s->since == 0)
		return false;
	f.local_p99_ns = hist_quantile_ns(&acks[0], 990000);
	f.remote_p99_ns = hist_quantile_ns(&acks[1], 990000);
	end = s->observed + slow_observed_ns(&g->meter.waits[p - g->peers], now - s->begin);
	if (!complete) /* it can extend a slow period, but not start or end one */
		return slow_is_too_long(s->since, slow_since(&f) != 0 ? end : s->observed);
	s->local_p99_ns = f.local_p99_ns;
	s->remote_p99_ns = f.remote_p99_ns;
	s->since = slow_since(&f);
	s->told = s->told && s->since != 0;
	s->observed = end;
	s->begin = now;
	meter_clear_latencies(g, p);
	return slow_is_too_long(s->since, end);
}

bool slow_peer_look(struct group *g, struct sync_peer *p, uint64_t now)
{
	struct group_slow *s = &p->slow;
	uint32_t peer = p->site;

	if (g->open_phase != OPEN_DONE || p->store_move.since.v != 0 || !vg_in_isr(&g->view, peer) ||
	    g->features->sick.target != 0) {
		s->since = s->begin = 0; /* SP1 */
		return false;
	}
	if (s->begin == 0) {
		memset(s, 0, sizeof(*s));
		meter_clear_latencies(g, p);
		s->observed = s->begin = now;
	}
	if (!has_been_slow_too_long(g, p, now))
		return false;
	if (!s->told)
		slow_peer_tell(g, p);
	s->told = true;
	return true;
}
