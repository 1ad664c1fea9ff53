/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Flow control for each synchronous peer.
 *
 * A peer that is catching up is not waited for, so nothing would stop clients from outrunning it.
 * This file decides whether clients are slowed for it, and lets policy/catchup.c choose the rate that
 * they keep in any case.  sched/admission.c enforces that.  Progress is the peer's received LSN, which
 * advances on every resync path because new writes are streamed during a copy, too.
 *
 * A peer that is waited for reports the pressure on its journal with each acknowledgement.  Writers
 * are slowed for it as for the local journal, and time in which it is full and destaging does not
 * count towards dropping it.
 */

#include <stdio.h>
#include <string.h>

#include "engine/base/saturate.h"
#include "engine/shard/group/features.h"

#define JOIN_PART 3u		/* of peer_drop: a peer that lags by more cannot join */
#define STALLED_NS (3 * SEC_NS) /* after that, clients are no longer slowed for it */
#define PAUSED_NS (50 * MS_NS)
#define PAUSED_FLOOR_BYTES_S (1u << 20)
/* Two equal journals fill together, and up to here the local delay covers both. */
#define PEER_DELAY_US_IGNORED 1000u

static double mib(uint64_t bytes)
{
	return (double)bytes / (1 << 20);
}

static enum catchup_peer peer_state(const struct group *g, const struct sync_peer *p,
				    const struct repl_source_status *ss)
{
	uint64_t now = clock_now(g->c->env->clock).v;
	uint64_t drop_ns = g->c->o.timers.drop_ms * MS_NS;
	const struct repl_progress *progress = &p->flow.progress;
	const struct rules_peer *rules = &g->rules.peers[p - g->peers];
	uint32_t peer = p->site;

	if (ss->state != REPL_CATCHING_UP && ss->state != REPL_STAGING &&
	    ss->state != REPL_STREAMING)
		return CATCHUP_ABSENT;
	if (site_set_has(&g->eff.ack_sites, peer))
		return CATCHUP_IN_SYNC;
	if (!vg_is_sync(&g->view, peer) || shortage_missing(g, peer) != 0)
		return CATCHUP_ABSENT;
	if (peer == g->features->sick.target)
		return CATCHUP_REJOINING;
	if (group_peer_is_sick(g, peer))
		return CATCHUP_ABSENT;
	/* A peer that keeps failing is held down so that it does not slow the clients. */
	if (rules->hold_incarnation == ss->incarnation && rules->hold_until.v > now + SEC_NS)
		return CATCHUP_ABSENT;
	if (progress->stalled_ns >= (p->flow.peer == CATCHUP_REJOINING ? STALLED_NS : drop_ns) ||
	    progress->base_ns > drop_ns / JOIN_PART)
		return CATCHUP_ABSENT;
	return CATCHUP_REJOINING;
}

static void flow_sample(struct group *g, struct sync_peer *p, struct mono_ns now,
			const struct repl_source_status *ss)
{
	struct flow *f = &p->flow;
	bool was_too_slow = f->catchup.too_slow;
	const struct replica *r = replica_find(g->c->store, &g->uuid);
	struct catchup_sample sample = {
		.peer = f->peer,
		.ns = now.v - f->began.v,
		.written_bytes = g->meter.written_bytes - f->written_bytes,
		.applied_bytes = sub_or_zero(ss->received.v, f->received.v),
		.lag_bytes = sub_or_zero(g->io.told_commit.v, ss->sent.v),
		.copying = ss->state == REPL_STAGING,
	};

	sample.pinning = f->peer != CATCHUP_ABSENT && f->catchup.rest_ns == 0 && r != NULL &&
			 sample.lag_bytes > 2 * replica_pin_quota_bytes(r);
	catchup_step(&f->catchup, &sample);
	if (was_too_slow || !f->catchup.too_slow)
		return;
	conductor_event(
		g->c, EVENT_PEER, g, "catching-up", "slow", sample.lag_bytes, 0,
		"%s is too slow to catch up: it applies %.1f MiB/s and clients write %.1f MiB/s",
		conductor_site_name(g->c, p->site), mib(f->catchup.applied),
		mib(f->catchup.written));
}

static void peer_progress(struct group *g, struct sync_peer *p)
{
	struct repl_source *source = group_source(g, p->site);
	struct repl_source_status ss = {.state = REPL_CLOSED};
	struct mono_ns now = clock_now(g->c->env->clock);
	struct flow *f = &p->flow;
	enum catchup_peer peer;

	f->progress = (struct repl_progress){0};
	if (source != NULL) {
		repl_source_status(source, &ss);
		repl_source_poll(source, &f->progress);
	}
	if (g->features->sick.target == p->site) /* the clients' former rate is out of reach here */
		f->catchup = (struct catchup){.written = f->catchup.written};
	peer = peer_state(g, p, &ss);
	if (source != NULL)
		repl_source_limit_pin(
			source, (ss.state != REPL_ATTACHING || group_peer_is_sick(g, p->site)) &&
					(peer == CATCHUP_ABSENT || f->catchup.rest_ns > 0));
	f->rejoining = peer == CATCHUP_REJOINING && f->catchup.rest_ns == 0;
	f->rejoin_paused = !f->progress.sending ||
			   f->progress.stalled_ns > PAUSED_NS + 2 * f->progress.latency_ns;
	f->floor_bytes_s = max_u64(
		catchup_floor_bytes_s(&f->catchup),
		f->rejoin_paused && g->features->sick.target != p->site ? PAUSED_FLOOR_BYTES_S : 0);
	f->peer_delay_us = peer == CATCHUP_IN_SYNC
				   ? (uint32_t)sub_or_zero(ss.delay_us, PEER_DELAY_US_IGNORED)
				   : 0;
	f->peer_full_at = ss.full_at;
	if (ss.received.v == 0)
		ss.received = ss.sent; /* it has not answered the start of its copy yet */
	if (peer == f->peer && f->began.v != 0) {
		if (now.v < f->began.v + CATCHUP_TICK_NS)
			return;
		flow_sample(g, p, now, &ss);
	}
	f->peer = peer;
	f->began = now;
	f->received = ss.received;
	f->written_bytes = g->meter.written_bytes;
}

void flow_progress(struct group *g)
{
	struct replica *r = group_replica(g);
	bool rejoining = false;

	FOR_EACH_SYNC_PEER(p, g) {
		peer_progress(g, p);
		rejoining |= p->flow.rejoining &&
			     p->flow.progress.stalled_ns < g->c->o.timers.drop_ms * MS_NS;
	}
	if (r != NULL)
		replica_set_rejoining(r, rejoining);
}

void flow_follow_ack_set(struct group *g)
{
	for (uint32_t i = 0; i < GROUP_SOURCES_MAX; i++)
		if (g->send.sources[i].site != 0)
			repl_source_require(
				g->send.sources[i].source,
				site_set_has(&g->eff.ack_sites, g->send.sources[i].site));
}
