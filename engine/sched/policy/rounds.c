/* SPDX-License-Identifier: Apache-2.0 */
/*
 * When an asynchronous replica changes between the stream and rounds.
 *
 * A stream lags if it has been behind for a whole window and would need more than another one for its
 * backlog.  It must have advanced several times meanwhile, because an outage says nothing about a link's rate.
 * On a link that keeps breaking, several short sessions with a growing backlog count instead.
 *
 * Rounds end when clients have for a while written clearly less than the link carries.  That time doubles
 * whenever the stream soon lags again, so a bursty writer stays in rounds.  A short round is bound by round
 * trips and cannot show that the link has become faster.  Only then is the stream tried without evidence, rarely.
 */
#include "engine/sched/policy/rounds.h"

#include "engine/base/saturate.h"
#include "engine/base/types.h"

#define WINDOW_NS (10 * SEC_NS)
#define ADVANCES_MIN 4U /* in different seconds */
#define LOSING_SESSIONS_MAX 2U
#define SAMPLE_NS (2 * SEC_NS)
#define CALM_NS (4 * SEC_NS)
#define RELAPSE_NS (600 * SEC_NS)
#define RELAPSES_MAX 7U
#define TRIAL_NS (300 * SEC_NS)
#define SHORT_ROUND_NS SEC_NS
#define LOAD_MAX 0.7 /* of the link's rate */

static uint64_t per_second(uint64_t bytes, uint64_t ns)
{
	return (uint64_t)((double)bytes * (double)SEC_NS / (double)max_u64(ns, MS_NS));
}

static void window_begin(struct rounds_policy *p, const struct rounds_sample *s,
			 uint64_t received_lsn)
{
	p->window = *s;
	p->window_received_lsn = p->received_lsn = received_lsn;
	p->advanced_ns = s->now_ns;
	p->advances = 0;
	p->is_losing = false;
}

enum rounds_verdict rounds_policy_judge(struct rounds_policy *p, const struct rounds_sample *s,
					uint64_t received_lsn, bool keeps_history)
{
	uint64_t backlog = sub_or_zero(s->head_lsn, received_lsn);
	uint64_t moved = sub_or_zero(received_lsn, p->window_received_lsn);
	uint64_t elapsed_ns = s->now_ns - p->window.now_ns;
	bool lags;

	if (p->window.now_ns == 0)
		p->session_began_ns = s->now_ns;
	if (s->now_ns > p->session_began_ns + 3 * WINDOW_NS)
		p->losing_sessions = 0;
	if (p->window.now_ns == 0 || backlog < ROUNDS_BACKLOG_BYTES_MIN) {
		window_begin(p, s, received_lsn);
		return backlog < ROUNDS_BACKLOG_BYTES_MIN ? ROUNDS_KEEPS_UP : ROUNDS_UNDECIDED;
	}
	if (received_lsn > p->received_lsn && s->now_ns >= p->advanced_ns + SEC_NS) {
		p->advances++;
		p->advanced_ns = s->now_ns;
	}
	p->received_lsn = received_lsn;
	p->is_losing = s->head_lsn - p->window.head_lsn > moved;
	if (p->is_losing && p->advances != 0 && p->losing_sessions >= LOSING_SESSIONS_MAX)
		return ROUNDS_LAGS;
	if (elapsed_ns < WINDOW_NS || p->advances < ADVANCES_MIN)
		return ROUNDS_UNDECIDED;
	lags = backlog > moved && (!keeps_history || p->is_losing);
	if (lags)
		p->stream_lsn_s = per_second(moved, elapsed_ns);
	window_begin(p, s, received_lsn);
	return lags ? ROUNDS_LAGS : ROUNDS_KEEPS_UP;
}

void rounds_policy_interrupt(struct rounds_policy *p)
{
	p->losing_sessions += p->is_losing;
	p->is_losing = false;
	p->window.now_ns = 0;
}

void rounds_policy_begin(struct rounds_policy *p, const struct rounds_sample *s)
{
	bool is_relapse = p->ended_ns != 0 && s->now_ns < p->ended_ns + RELAPSE_NS;

	p->relapses = is_relapse ? (uint32_t)min_u64(p->relapses + 1, RELAPSES_MAX) : 0;
	p->began_ns = s->now_ns;
	p->calm_ns = 0;
	p->window = *s;
}

void rounds_policy_delivered(struct rounds_policy *p, uint64_t data_bytes, uint64_t copy_ns)
{
	p->round_was_short = copy_ns < SHORT_ROUND_NS;
	p->round_bytes_s = per_second(data_bytes, copy_ns);
}

/* Could a stream comfortably carry the writes between two samples in `ns`? */
static bool fits(const struct rounds_policy *p, const struct rounds_sample *from,
		 const struct rounds_sample *to, uint64_t ns)
{
	uint64_t usable_ns = (uint64_t)((double)ns * LOAD_MAX);

	return per_second(to->payload_bytes - from->payload_bytes, usable_ns) <= p->round_bytes_s ||
	       (p->round_was_short && per_second(sub_or_zero(to->head_lsn, from->head_lsn),
						 usable_ns) <= p->stream_lsn_s);
}

bool rounds_policy_converges(const struct rounds_policy *p, const struct rounds_sample *s,
			     const struct rounds_sample *delivered)
{
	return fits(p, delivered, s, s->now_ns - delivered->now_ns);
}

bool rounds_policy_may_stream(struct rounds_policy *p, const struct rounds_sample *s,
			      const struct rounds_sample *delivered)
{
	uint64_t elapsed_ns = s->now_ns - p->window.now_ns;

	if (elapsed_ns >= SAMPLE_NS) {
		p->calm_ns = fits(p, &p->window, s, elapsed_ns) ? p->calm_ns + elapsed_ns : 0;
		p->window = *s;
	}
	if (p->round_was_short && s->now_ns >= p->began_ns + (TRIAL_NS << p->relapses))
		return true;
	return p->calm_ns >= CALM_NS << p->relapses && fits(p, delivered, s, WINDOW_NS);
}

void rounds_policy_end(struct rounds_policy *p, uint64_t now_ns)
{
	p->ended_ns = now_ns;
	rounds_policy_interrupt(p);
	p->losing_sessions = 0;
}
