/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The health of a store and of its links.
 *
 * At each ping we examine the disk, take the packet loss on the paths to the quorum's members, and exchange
 * the results with the peers.  Loss between two sites does not show whose fault it is.  A site suspects its own
 * network if it also loses packets to every other member, and the peer does not.  A suspicion that lasts makes
 * it sick.  sick_site.c acts on the results.
 *
 * The lateness of the ping itself shows whether the thread is starved of CPU time.
 */
#include "engine/base/counters.h"
#include "engine/base/saturate.h"
#include "engine/shard/group/features.h"

#define TICK_MS_MAX 1000U
#define SUSPECT_MS_MAX 8000U
#define ACQUITTAL_FACTOR 2U
#define OBSERVER_SILENCE_NS (10 * SEC_NS)
#define STARTING_MS 5000U
#define STEP_PERCENT 5U /* fewer reports */

static void observe_network(const struct conductor *c, uint32_t peer, struct health_report *own)
{
	const struct authority_status *s = authority_status(c->site.authority);
	uint64_t now = clock_now(c->env->clock).v;

	for (const struct authority_member *m = s->member; m < s->member + s->member_count; m++) {
		if (!s->foreign && (m->id == c->o.site || m->id == peer))
			continue;
		if (!m->reachable &&
		    (m->loss_percent == 0 || now > m->heard.v + OBSERVER_SILENCE_NS))
			continue;
		if (!own->has_observer || m->loss_percent < own->loss_percent)
			own->loss_percent = m->loss_percent;
		own->has_observer = true;
	}
}

static void link_tick(struct conductor *c, struct conductor_peer *p, uint64_t tick_ms)
{
	const struct disk_health *disk = &c->health.disk;
	struct link_health *h = &p->health;

	h->own = (struct health_report){
		.known = true,
		.stalled_percent = (uint8_t)(disk->stalled_percent / STEP_PERCENT * STEP_PERCENT),
		.disk_is_sick = disk->sick,
		.network_is_sick = h->suspect_ms >= (h->own.network_is_sick ? 1 : SUSPECT_MS_MAX),
		.on_probation = c->health.on_probation,
		.path_is_lossy = h->path.loss_percent != 0};
	observe_network(c, p->site, &h->own);
	h->path = repl_path_exchange(c->repl, p->link, health_encode(&h->own));
	h->peer = health_decode(h->path.peer_health);
	if (health_is_worse(&h->peer, &h->own))
		p->sick_at = clock_now(c->env->clock);
	h->own_network_is_suspect = link_is_lossy(h) && health_explains_loss(&h->own, &h->peer);
	h->suspect_ms = h->own_network_is_suspect
				? min_u64(h->suspect_ms + tick_ms, SUSPECT_MS_MAX)
				: sub_or_zero(h->suspect_ms, ACQUITTAL_FACTOR * tick_ms);
}

static void disk_tick(struct conductor *c, uint64_t tick_ms)
{
	struct disk_health *disk = &c->health.disk;
	bool was_sick = disk->sick;

	disk_health_tick(disk, c->o.disk, tick_ms, c->o.timers.slow_ms);
	if (disk->sick && !was_sick)
		conductor_event(c, EVENT_STORE, NULL, "ok", "slow", 0, 0,
				"the disk has stalled for %u%% of the last %u s",
				disk->stalled_percent, DISK_HEALTH_WINDOW_S);
	else if (was_sick && !disk->sick)
		conductor_event(c, EVENT_STORE, NULL, "slow", "ok", 0, 0,
				"the disk no longer stalls");
}

static void cpu_tick(struct conductor *c)
{
	uint64_t due = c->pings.ping.deadline.v;

	if (due == 0)
		return;
	starvation_tick(&c->health.cpu, c->o.timers.ping_ms,
			sub_or_zero(clock_now(c->env->clock).v, due) / MS_NS);
	c->env->counters->starved_percent = starvation_percent(&c->health.cpu);
	if (c->repl != NULL)
		repl_set_patience(c->repl, c->health.cpu.starved ? cpu_patience_ms(c) : 0);
}

void health_tick(struct conductor *c)
{
	uint64_t tick_ms = min_u64(c->o.timers.ping_ms, TICK_MS_MAX);
	bool sick = c->health.disk.sick;

	cpu_tick(c);
	if (c->o.disk == NULL || c->o.timers.slow_ms == 0 || c->store_failed || c->stopping)
		return;
	disk_tick(c, tick_ms);
	FOR_EACH_LINK(p, c) {
		if (c->repl == NULL || link_is_dormant(c, p))
			p->health = (struct link_health){0};
		else
			link_tick(c, p, tick_ms);
		sick = sick || p->health.own.network_is_sick;
	}
	c->health.gave_way = c->health.gave_way && sick;
	c->health.on_probation =
		probation_tick(&c->health.probation, c->health.gave_way, tick_ms) ||
		c->health.disk.observed_ms < STARTING_MS;
}
