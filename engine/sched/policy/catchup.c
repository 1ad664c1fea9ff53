/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The minimum write rate while a synchronous peer catches up.
 *
 * Clients keep a share of what they wrote while the pair was in sync.  A peer that gains nothing at
 * that rate is much slower than it was: throttling ends, the group stays degraded, and the attempt is
 * repeated later with half the rate.  The same applies to a peer whose backlog fills the journal and
 * thereby holds the clients below that rate.
 */
#include "engine/sched/policy/catchup.h"
#include "engine/base/saturate.h"

#define LAG_BYTES_MIN (1ull << 20)
#define RATE_MIN (16ull << 10)
#define FLOOR_PERCENT 35u
#define PINNED_NS_MAX (3 * SEC_NS)
#define RECENT_WINDOW_NS (400 * MS_NS)
#define IN_SYNC_WINDOW_NS SEC_NS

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

uint64_t catchup_floor_bytes_s(const struct catchup *c)
{
	return max_u64(c->in_sync * FLOOR_PERCENT / 100, RATE_MIN);
}

static void give_up(struct catchup *c)
{
	c->too_slow = true;
	c->trial_ns = c->pinned_ns = 0;
	c->rest_ns = CATCHUP_REST_NS;
}

static void judge(struct catchup *c, const struct catchup_sample *s)
{
	if (s->copying)
		c->trial_ns = 0;
	if (c->trial_ns == 0)
		c->trial_lag_bytes = s->lag_bytes;
	c->trial_ns += s->ns;
	if (s->pinning && c->applied < catchup_floor_bytes_s(c))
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
	if (c->was_pinning && s->peer == CATCHUP_ABSENT) /* its backlog has outgrown the journal */
		c->pinned_ns += PINNED_NS_MAX / 2;
	c->was_pinning = s->pinning;
	if (!s->pinning)
		count_down(&c->pinned_ns, s->ns / 4);
	if (c->rest_ns > 0 && c->rest_ns <= s->ns)
		c->in_sync /= 2;
	count_down(&c->rest_ns, s->ns);
	if (s->peer == CATCHUP_IN_SYNC) {
		*c = (struct catchup){
			.in_sync = average(c->in_sync, s->written_bytes, s->ns, IN_SYNC_WINDOW_NS)};
		return;
	}
	if (s->peer == CATCHUP_ABSENT) {
		c->applied = c->trial_ns = 0;
		c->written = c->too_slow ? c->written : 0;
		return;
	}
	c->applied = average(c->applied, s->applied_bytes, s->ns, RECENT_WINDOW_NS);
	c->written = average(c->written, s->written_bytes, s->ns, RECENT_WINDOW_NS);
	if (c->applied / 2 > catchup_floor_bytes_s(c)) {
		c->too_slow = false;
		c->rest_ns = 0;
	}
	if (s->lag_bytes <= LAG_BYTES_MIN) {
		c->trial_ns = 0;
		c->too_slow = c->too_slow && c->rest_ns > 0;
	} else if (c->rest_ns == 0) {
		judge(c, s);
	}
}
