/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The decision whether a request may start.
 *
 * A request names all its budgets and waits in all their queues at once.  Where its turn comes early, it
 * takes a grant and steps aside, so it holds up nobody there.  The grant stays valid, so the request starts
 * when its turn has come once at each budget, and cannot be starved by others that fill them alternately.
 *
 * A peer that is rejoining must not stop the clients.  They keep a floor, at which their writes start
 * without room and the peer falls behind.  While it is behind, a write is charged for the replay that it
 * will cause: it waits until the replay has advanced by a multiple of its size.
 */
#include "engine/sched/admission.h"

#include "engine/base/saturate.h"
#include "engine/base/seeded_bug.h"

/* Writers save at most one request's worth, so that a burst cannot undo the peer's progress. */
static bool replay_is_ahead(struct sched_flow *f)
{
	uint64_t earned =
		f->replay->served_bytes / 100 * SCHED_REJOIN_CLIENT_PERCENT + IO_BYTES_MAX;

	f->deferred_bytes =
		min_u64(max_u64(f->deferred_bytes, earned - IO_BYTES_MAX), earned + IO_BYTES_MAX);
	return f->deferred_bytes < earned;
}

static bool has_turn(struct sched_request *r, const struct sched_need *n, struct mono_ns now)
{
	struct sched_budget *b = n->flow->budget;

	if (n->deferred) {
		sched_flow_leave(n->flow);
		return replay_is_ahead(n->flow);
	}
	if (r->sparse)
		return sched_admits_sparse(b, now);
	r->piece_bytes = (uint32_t)min_u64(r->piece_bytes, sched_piece_bytes(b, now));
	return sched_flow_has_turn(n->flow, now);
}

static bool is_met(struct sched_request *r, struct sched_need *n, struct mono_ns now)
{
	struct sched_flow *f = n->flow;
	bool turn = has_turn(r, n, now);

	n->bypassed = n->deferred || (!turn && n->floor_bytes_s != 0);
	if (turn || n->optional || (n->floor_bytes_s != 0 && now.v >= f->floor_due.v))
		return true;
	if (n->floor_bytes_s != 0) {
		r->retry_at.v = max_u64(r->retry_at.v, f->floor_due.v);
		if (n->deferred && f->budget != NULL)
			f->budget->rejoin_until.v = now.v + SCHED_REPORT_NS;
		return false;
	}
	if (r->sparse || !r->only || !sched_is_stalled(f->budget, now))
		return false;
	r->probes = true;
	return true;
}

bool sched_admit(struct sched_request *r, struct mono_ns now)
{
	bool admitted = true;

	assert(r->count <= SCHED_NEEDS_MAX);
	r->piece_bytes = r->sparse ? SCHED_PIECE_BYTES_SHARED : IO_BYTES_MAX;
	r->probes = false;
	r->retry_at.v = 0;
	for (uint32_t i = 0; i < r->count; i++)
		admitted &= is_met(r, &r->needs[i], now);
	for (uint32_t i = 0; i < r->count && !admitted && !r->sparse; i++)
		if (!SEEDED_BUG(r->mutant, SCHED_MUTANT_NO_GRANTS))
			sched_flow_step_aside(r->needs[i].flow, now);
	if (r->probes)
		r->piece_bytes = SCHED_PIECE_BYTES_MIN;
	return admitted;
}

void sched_started(const struct sched_request *r, uint64_t bytes, uint32_t volumes,
		   struct mono_ns now)
{
	assert(volumes > 0);
	for (const struct sched_need *n = r->needs; n < r->needs + r->count; n++) {
		struct sched_flow *f = n->flow;

		/* After a faster phase, the floor applies at most one queue's length later. */
		if (n->floor_bytes_s != 0)
			f->floor_due.v = min_u64(max_u64(f->floor_due.v, now.v),
						 now.v + SCHED_QUEUE_NS_MAX) +
					 bytes * SEC_NS / n->floor_bytes_s;
		if (n->deferred)
			f->deferred_bytes += bytes;
		if (!r->sparse)
			sched_flow_served(f, bytes / volumes);
	}
}
