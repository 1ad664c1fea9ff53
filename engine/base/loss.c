/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Packet loss from TCP's counters.
 *
 * The kernel retransmits and acknowledges while a process waits for a CPU, so these counters tell a bad
 * path from a busy machine, which the latency of our own messages cannot.  We keep a moving average over
 * the samples in which something was delivered.  An outage of any length is therefore one bad sample,
 * and it takes two to call the path lossy.
 */
#include "engine/base/loss.h"

#include "engine/base/saturate.h"

#define AVERAGE_SAMPLES 16U
#define RECOVERED_SAMPLES 24U /* in a row without a loss */
#define PPM 1000000ULL
#define LOSSY_PPM 80000U
#define CLEAN_PPM 30000U
#define STEP_PERCENT 5U

void loss_record(struct loss_meter *m, uint32_t lost, uint32_t sent)
{
	m->average_ppm -= m->average_ppm / AVERAGE_SAMPLES;
	m->average_ppm += (uint32_t)(min_u64(lost, sent) * PPM / sent / AVERAGE_SAMPLES);
	m->clean_samples = lost == 0 ? m->clean_samples + 1 : 0;
	if (m->clean_samples == RECOVERED_SAMPLES)
		m->average_ppm = 0;
	m->lossy = m->average_ppm >= (m->lossy ? CLEAN_PPM : LOSSY_PPM);
}

void loss_sample(struct loss_meter *m, const struct packet_counts *now)
{
	uint32_t sent = now->sent - m->seen.sent;
	uint32_t lost = now->retransmitted - m->seen.retransmitted;

	if (sent == 0 || now->stuck_bytes != 0 || now->bytes == m->seen.bytes)
		return;
	/* With several packets in flight, TCP probes before a delayed acknowledgement is due. */
	if (sent > 1)
		lost = (uint32_t)sub_or_zero(lost, now->duplicated - m->seen.duplicated);
	loss_record(m, lost + (now->out_of_order != m->seen.out_of_order), sent);
	m->seen = *now;
}

uint8_t loss_percent(const struct loss_meter *m)
{
	uint64_t steps = (m->average_ppm * 100ULL / STEP_PERCENT + PPM / 2) / PPM;

	return m->lossy ? (uint8_t)(steps * STEP_PERCENT) : 0;
}
