/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/repl/pace.c
 * Purpose.     The bandwidth limits of one follower and of its site.
 * Invariants.  W3  An operator's limit for one follower counts all that is sent to it, records too: they wait in the
 *                  journal (tail.c), where T7 lets go of them.  What it lets through goes in pieces that the line
 *                  carries in a moment, so that a small limit is not a burst now and then.
 */
#include "engine/base/saturate.h"
#include "engine/repl/source.h"

void repl_source_limit(struct repl_source *s, uint64_t bytes_s)
{
	bucket_limit(&s->limit, clock_now(s->env->clock), bytes_s);
}

void repl_source_share(struct repl_source *s, bool limited, uint64_t slack_ns, bool behind)
{
	const struct repl_peer *p = s->member.peer;

	s->uplink = limited && p != NULL ? &repl_find_peer(s->repl, p->opts.site)->uplink : NULL;
	s->share.slack_ns = slack_ns;
	s->share.behind = behind;
}

uint64_t repl_site_limit(const struct repl *r, uint32_t site)
{
	const struct repl_peer *p = repl_find_peer(r, site);

	return p != NULL ? p->uplink.bytes_s : 0;
}

void repl_exchange_limits(struct repl *r, struct uplink_ledgers *site)
{
	for (struct repl_peer *p = r->peers; p < r->peers + r->peer_count; p++)
		if (p->shard == 0 && !p->retired && (p->opts.limit.bytes_s | p->uplink.bytes_s) != 0)
			uplink_exchange(uplink_ledger_of(site, p->opts.site), r->opts.shard, &p->uplink,
					hours_limit(&p->opts.limit, clock_day_minute(r->env->clock)),
					clock_now(r->env->clock));
}

bool source_is_limited(const struct repl_source *s)
{
	return bucket_limits(&s->limit) || (s->uplink != NULL && s->uplink->bytes_s != 0);
}

bool source_may_send(struct repl_source *s)
{
	struct mono_ns now = clock_now(s->env->clock);

	return bucket_wait_ns(&s->limit, now) == 0 &&
	       (s->uplink == NULL || uplink_may_send(s->uplink, &s->share, now));
}

uint32_t source_copy_blocks(const struct repl_source *s, uint32_t count)
{
	uint32_t piece_bytes = sched_piece_bytes(s->schedule.copy.budget, clock_now(s->env->clock));

	count = (uint32_t)min_u64(count, max_u64(piece_bytes / BLOCK_BYTES, CHUNK_BLOCKS));
	return source_is_limited(s) && count > CHUNK_BLOCKS ? CHUNK_BLOCKS : count;
}

void source_sent(struct repl_source *s, uint64_t bytes)
{
	s->sent_bytes += bytes;
	s->queued_bytes += bytes;
	if (s->uplink != NULL)
		uplink_sent(s->uplink, &s->share, bytes, clock_now(s->env->clock));
	bucket_take(&s->limit, clock_now(s->env->clock), bytes);
}

void source_shrunk(struct repl_source *s, uint64_t bytes, uint64_t link_bytes)
{
	s->sent_bytes += link_bytes;
	if (link_bytes < bytes && !source_may_send(s))
		op_wake(&s->op);
	bucket_correct(&s->limit, bytes, link_bytes);
	if (s->uplink != NULL)
		uplink_correct(s->uplink, &s->share, bytes, link_bytes);
}
