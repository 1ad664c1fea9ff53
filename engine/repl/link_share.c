/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Fair shares of the link to a site that has several stores.
 *
 * Each of those stores has its own session, and TCP divides a saturated link by connection, however
 * many groups use each.  A session therefore yields while its groups are faster than those of a
 * sibling that waits for the link.  It never yields to one that waits for its disk or has stopped.
 */
#include "engine/base/saturate.h"
#include "engine/repl/source.h"

#define AVERAGED_TICKS 4u
#define QUEUED_NS (2 * MS_NS) /* of delay in the network, beyond the base latency */

static uint32_t busy_groups(const struct repl_peer *p)
{
	uint32_t count = 0;

	LIST_FOR_EACH(link, &p->sources) {
		const struct source_schedule *q =
			&container_of(link, struct repl_source, member.all)->schedule;

		count += list_linked(&q->writes.link) ||
			 (q->records.count > 0 &&
			  q->records.entries[0].charge.class == SCHED_CLIENT);
	}
	return count;
}

static bool waits_for_link(const struct repl_peer *p, struct mono_ns now)
{
	const struct sched_budget *b = &p->schedule.budget;

	if (list_empty(&b->queues[SCHED_CLIENT].waiting) || now.v < p->full_at.v + SEC_NS)
		return false;
	if (sched_is_stalled(b, now) && p->schedule.working_at.v < b->progress_at.v)
		return false;
	return b->window.latency_ns >
	       max_u64(2 * p->schedule.journal_ns, b->window.base_ns + QUEUED_NS);
}

static bool is_ahead_of(const struct repl_peer *p, const struct repl_peer *other)
{
	const struct link_share *theirs = &other->schedule.share;

	return other->opts.site == p->opts.site && other->state == PEER_UP &&
	       theirs->waiting_ticks >= AVERAGED_TICKS &&
	       p->schedule.share.group_bytes > theirs->group_bytes + theirs->group_bytes / 8;
}

void link_share_tick(struct repl_peer *p)
{
	struct sched_budget *b = &p->schedule.budget;
	struct link_share *s = &p->schedule.share;
	uint64_t bytes = b->delivered_bytes - s->delivered_bytes;
	uint32_t groups;

	s->delivered_bytes = b->delivered_bytes;
	b->yielding = false;
	groups = (p->features & REPL_FEATURE_SHARDED) != 0 && sched_has_backlog(b) ? busy_groups(p)
										   : 0;
	if (groups == 0) {
		s->waiting_ticks = 0;
		return;
	}
	s->group_bytes += bytes / groups / AVERAGED_TICKS - s->group_bytes / AVERAGED_TICKS;
	if (waits_for_link(p, clock_now(p->env->clock)))
		s->waiting_ticks += s->waiting_ticks < 2 * AVERAGED_TICKS;
	else
		s->waiting_ticks -= s->waiting_ticks > 0;
	for (uint32_t i = 0; i < p->repl->peer_count; i++)
		b->yielding |= is_ahead_of(p, &p->repl->peers[i]);
}
