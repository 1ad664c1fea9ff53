/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Whether the transfer to a replica advances, and what it needs.
 *
 * A busy link proves nothing, because a copy that keeps starting over fills it too.  A transfer advances
 * if the replica's state does, or if a copy gets on that does not follow a series of failed ones.
 *
 * A stream needs the rate of its writers, after compression.  A shipped snapshot is as old as its
 * transfer when it arrives and twice as old when the next one does, so it must cross in half the goal.
 */
#include "engine/sched/policy/transfer.h"

#include "engine/base/saturate.h"

#define AVERAGE_S 10.0
#define MEASURED_S 2.0
#define SAMPLE_NS_MAX (2 * SEC_NS) /* a longer gap is a pause of this process */
#define ATTEMPTS_MAX 2U
#define SHORTFALL 1.1 /* less is within the error of the averages */

static void count_attempts(struct transfer *t, const struct transfer_facts *f, uint64_t ns)
{
	if (f->held > t->last.held || (f->attempt != 0 && f->session != t->attempt_session)) {
		t->attempts = 0; /* a copy resumes after an outage */
		t->attempts_ns = 0;
	}
	if (f->attempt != 0 && f->attempt != t->last.attempt) {
		t->attempts++;
		t->attempt_ns = 0;
		t->attempt_session = f->session;
	}
	t->attempts_ns += ns;
	t->attempt_ns += ns;
}

static void measure(struct transfer *t, const struct transfer_facts *f, uint64_t ns)
{
	const struct transfer_facts *was = &t->last;
	double seconds = (double)ns / SEC_NS, kept = AVERAGE_S / (AVERAGE_S + seconds);
	uint64_t data = sub_or_zero(f->done_bytes, was->done_bytes);

	if (f->attempt != was->attempt || f->session != was->session || f->session == 0 ||
	    f->link_bytes < was->link_bytes / 2)
		return; /* another source */
	if (f->ships && f->attempt == 0)
		return; /* the pause between two rounds says nothing about the link */
	if (was->received != 0 && !f->ships)
		data += sub_or_zero(f->received, was->received);
	t->seconds = t->seconds * kept + seconds;
	t->data_bytes = t->data_bytes * kept + (double)data;
	t->link_bytes = t->link_bytes * kept + (double)f->link_bytes - (double)was->link_bytes;
	t->link_bytes = t->link_bytes > 0 ? t->link_bytes : 0;
	t->written_bytes = t->written_bytes * kept + (double)sub_or_zero(f->commit, was->commit);
	if (!f->ships)
		t->shipment_bytes = 0;
	else if (f->done_bytes != 0 && t->data_bytes >= 1)
		t->shipment_bytes = (uint64_t)((double)(f->done_bytes + f->left_bytes) *
					       t->link_bytes / t->data_bytes);
}

static bool has_advanced(const struct transfer_facts *was, const struct transfer_facts *f)
{
	if (f->held > was->held || f->detour != was->detour)
		return true;
	return f->attempt != 0 && f->attempt == was->attempt &&
	       (f->done_bytes > was->done_bytes || f->left_bytes != was->left_bytes ||
		(f->left_bytes == 0 && f->received > was->received));
}

void transfer_sample(struct transfer *t, const struct transfer_facts *f)
{
	uint64_t ns = min_u64(f->now.v - t->last.now.v, SAMPLE_NS_MAX);

	if (!f->owed || t->last.now.v == 0) {
		*t = (struct transfer){.held_before = f->held,
				       .attempts = f->attempt != 0,
				       .attempt_session = f->session};
	} else if (f->connected) {
		count_attempts(t, f, ns);
		measure(t, f, ns);
		t->idle_ns = has_advanced(&t->last, f) ? 0 : t->idle_ns + ns;
		t->busy_ns += ns;
		if (t->last.attempt != 0 || t->held_before == 0)
			t->held_before = f->held;
	}
	t->last = *f;
}

bool transfer_keeps_restarting(const struct transfer *t)
{
	/* An attempt that outlasts all earlier ones together has got past what ended them. */
	return t->attempts > ATTEMPTS_MAX && t->attempts_ns >= TRANSFER_STALL_NS &&
	       t->attempt_ns < t->attempts_ns / 2;
}

bool transfer_is_stalled(const struct transfer *t)
{
	return t->idle_ns >= TRANSFER_STALL_NS || transfer_keeps_restarting(t);
}

static bool is_measured(const struct transfer *t)
{
	return t->seconds >= MEASURED_S && t->data_bytes >= 1 && t->idle_ns < TRANSFER_STALL_NS;
}

uint64_t transfer_link_bytes_s(const struct transfer *t)
{
	return is_measured(t) ? (uint64_t)(t->link_bytes / t->seconds) : 0;
}

double transfer_left_seconds(const struct transfer *t, uint64_t bytes)
{
	double gained = t->data_bytes - (t->last.ships ? 0 : t->written_bytes);

	return is_measured(t) && gained >= 1 ? (double)bytes * t->seconds / gained : 0;
}

uint64_t transfer_needed_bytes_s(const struct transfer *t, uint64_t goal_ns)
{
	double rate = (double)transfer_link_bytes_s(t), needed, shipping;

	if (rate == 0 || (double)t->busy_ns < AVERAGE_S * SEC_NS ||
	    (double)t->idle_ns > AVERAGE_S / 2 * SEC_NS)
		return 0;
	needed = rate * t->written_bytes / t->data_bytes;
	shipping = 2 * (double)t->shipment_bytes * SEC_NS / (double)goal_ns;
	if (t->shipment_bytes != 0 && (shipping < needed || needed <= rate * SHORTFALL))
		needed = shipping;
	return needed > rate * SHORTFALL ? (uint64_t)needed : 0;
}
