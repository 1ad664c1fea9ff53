/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Rate control for writers while a synchronous peer catches up.
 *
 * While the peer is behind, the limit approaches half of the rate at which it applies the journal,
 * so its lag shrinks at least as fast as clients write.  Clients that write less are not affected.
 * Once the peer is near the head the limit rises until it no longer holds anything back.
 *
 * The limit has a floor, derived from what the clients wrote while the pair was in sync.  A peer
 * that gains nothing even at the floor is too slow: the limit is lifted, the group stays degraded,
 * and the attempt is repeated later.  So is a peer whose backlog fills the journal and thereby
 * holds the clients below the floor.
 */
#include "engine/policy/catchup.h"
#include "engine/base/saturate.h"

#define LAG_BYTES_MIN (1ull << 20)
#define RATE_MIN (1ull << 20)
#define FLOOR_IN_SYNC_PERCENT 40u
#define FLOOR_DEMAND_PERCENT 5u
#define FLOOR_UNKNOWN_PERCENT 10u /* of the demand, if this site has never served in sync */
#define HELD_NS (2 * SEC_NS)
#define PINNED_NS_MAX (3 * SEC_NS)
#define APPLIED_WINDOW_NS (400 * MS_NS)
#define DEMAND_WINDOW_NS SEC_NS
#define IN_SYNC_WINDOW_NS (2 * SEC_NS)

static void count_down(uint64_t *left_ns, uint64_t ns)
{
	*left_ns -= *left_ns < ns ? *left_ns : ns;
}

/* An exponential moving average that starts at its first sample. */
static uint64_t average(uint64_t rate, uint64_t bytes, uint64_t ns, uint64_t window_ns)
{
	double sample = (double)bytes * (double)SEC_NS / (double)ns;
	double weight = rate == 0 || ns > window_ns ? 1 : (double)ns / (double)window_ns;

	return (uint64_t)((double)rate * (1 - weight) + sample * weight);
}

static uint64_t floor_of(const struct catchup *c)
{
	uint64_t usual = c->in_sync < c->demand ? c->in_sync : c->demand;
	uint64_t percent = c->in_sync != 0 ? FLOOR_DEMAND_PERCENT : FLOOR_UNKNOWN_PERCENT;

	return max_u64(max_u64(usual * FLOOR_IN_SYNC_PERCENT, c->demand * percent) / 100, RATE_MIN);
}

static bool is_behind(const struct catchup *c, const struct catchup_sample *s)
{
	return s->lag_bytes > LAG_BYTES_MIN &&
	       (s->peer == CATCHUP_REPLAYING ||
		(double)s->lag_bytes > (double)c->applied * (double)s->near_ns / (double)SEC_NS);
}

static void give_up(struct catchup *c)
{
	c->too_slow = true;
	c->limit = c->trial_ns = c->pinned_ns = 0;
	c->rest_ns = CATCHUP_REST_NS;
}

static void tighten(struct catchup *c, const struct catchup_sample *s)
{
	uint64_t target = max_u64(c->applied / 2, floor_of(c));

	if (c->limit == 0)
		c->limit = max_u64(c->demand, target);
	c->limit = (c->limit + target) / 2;
	if (c->trial_ns == 0)
		c->trial_lag_bytes = s->lag_bytes;
	c->trial_ns += s->ns;
	if (s->pinning && c->applied < floor_of(c))
		c->pinned_ns += s->ns;
	if (c->pinned_ns >= PINNED_NS_MAX ||
	    (c->trial_ns >= CATCHUP_PATIENCE_NS && s->lag_bytes >= c->trial_lag_bytes)) {
		give_up(c);
	} else if (c->trial_ns >= CATCHUP_PATIENCE_NS) {
		c->too_slow = false;
		c->trial_ns = 0;
	}
}

void catchup_step(struct catchup *c, const struct catchup_sample *s)
{
	if (!s->pinning)
		count_down(&c->pinned_ns, s->ns / 4);
	/* A lull between two throttled intervals says nothing about the demand. */
	count_down(&c->held_ns, s->ns);
	if (s->delayed || s->pinning)
		c->held_ns = HELD_NS;
	if (c->held_ns == 0 || c->demand == 0)
		c->demand = average(c->demand, s->written_bytes, s->ns, DEMAND_WINDOW_NS);
	count_down(&c->rest_ns, s->ns);
	if (s->peer == CATCHUP_IN_SYNC) {
		uint64_t in_sync = average(c->in_sync, s->written_bytes, s->ns, IN_SYNC_WINDOW_NS);

		*c = (struct catchup){.demand = c->demand, .in_sync = in_sync};
		return;
	}
	if (s->peer == CATCHUP_ABSENT) {
		c->limit = c->applied = c->trial_ns = 0;
		return;
	}
	c->applied = average(c->applied, s->applied_bytes, s->ns, APPLIED_WINDOW_NS);
	if (!is_behind(c, s)) {
		c->limit = s->delayed ? c->limit + c->limit / 4 : 0;
		c->trial_ns = 0;
		c->too_slow = c->too_slow && c->rest_ns > 0;
	} else if (c->rest_ns == 0 || c->applied / 2 > floor_of(c)) {
		c->too_slow = c->too_slow && c->applied / 2 <= floor_of(c);
		c->rest_ns = 0;
		tighten(c, s);
	}
}
