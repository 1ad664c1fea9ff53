/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Bypassing compression on a link that outruns it.
 *
 * Socket buffers hide the speed of a link, so we find out by trial.  After an interval in which the
 * compressor was mostly busy and the link took its output quickly, frames go uncompressed for as long as
 * that moves clearly more data.  Each failed trial doubles the pause before the next one.  A slow link
 * never gets a trial, however starved the compressor is.
 */
#include "engine/sched/policy/bypass.h"

#define INTERVAL_NS (250 * MS_NS)
#define FAST_LINK_BYTES_PER_NS 0.016 /* above 100 Mbit/s */
#define GAIN_MIN 1.1
#define DOUBLINGS_MAX 7u

bool bypass_decide(struct bypass *b, struct mono_ns now)
{
	uint64_t elapsed_ns = now.v - b->since.v;
	double rate;

	if (elapsed_ns < INTERVAL_NS)
		return b->rate_to_beat != 0;
	rate = (double)b->data_bytes / (double)elapsed_ns;
	if (b->rate_to_beat == 0) {
		if (now.v >= b->next_trial.v && b->busy_ns >= elapsed_ns / 2 &&
		    (double)b->link_bytes >= FAST_LINK_BYTES_PER_NS * (double)elapsed_ns)
			b->rate_to_beat = rate * GAIN_MIN;
	} else if (rate >= b->rate_to_beat) {
		b->failed_trials = 0;
	} else {
		b->rate_to_beat = 0;
		b->next_trial.v = now.v + (INTERVAL_NS << b->failed_trials);
		b->failed_trials += b->failed_trials < DOUBLINGS_MAX;
	}
	b->since = now;
	b->data_bytes = b->link_bytes = b->busy_ns = 0;
	return b->rate_to_beat != 0;
}
