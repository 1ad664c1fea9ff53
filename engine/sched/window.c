/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The congestion window of a link or a disk.
 *
 * The limit is the delivery rate times a target latency, which is a small multiple of the base
 * latency.  While the path has spare capacity, requests complete sooner than the target, so each
 * round trip measures a higher rate and the limit grows.  Once it is saturated, the rate stays put
 * and the queue is as long as the target allows.  A small constant is added to the limit, which
 * makes several windows on one network card converge to equal shares.
 *
 * Any sample can lower the base latency, but only a probe can raise it: our own standing queue would
 * otherwise be mistaken for distance.  A probe drains the path and sends a few small requests.
 * Probes start at multiples of a period, so that the stores of a machine drain together.
 */
#include "engine/sched/window.h"

#include "engine/base/assert.h"
#include "engine/base/saturate.h"

void sched_window_init(struct sched_window *w, enum sched_path path)
{
	*w = (struct sched_window){.path = path,
				   .bytes_per_ns = (double)sched_paths[path].initial_bytes /
						   SCHED_SLACK_NS};
}

static uint64_t bytes_within(const struct sched_window *w, uint64_t ns)
{
	return (uint64_t)(w->bytes_per_ns * (double)ns);
}

static uint64_t uncontended_slack_ns(const struct sched_window *w)
{
	double part;

	if (w->fair_bytes_per_ns == 0 || w->bytes_per_ns <= w->fair_bytes_per_ns)
		return SCHED_SLACK_NS;
	part = w->fair_bytes_per_ns / w->bytes_per_ns;
	return max_u64((uint64_t)(part * part * SCHED_SLACK_NS), SCHED_YIELDING_SLACK_NS);
}

uint64_t sched_window_target_ns(const struct sched_window *w, bool contended)
{
	const struct sched_path_parameters *p = &sched_paths[w->path];

	return w->base_ns + w->return_ns + (w->lossy ? SCHED_REPAIR_ROUND_TRIPS * w->base_ns : 0) +
	       min_u64(p->base_times * w->base_ns, SCHED_LONG_PATH_NS + w->base_ns / 2) +
	       (contended ? p->slack_ns : uncontended_slack_ns(w));
}

static uint64_t limit_within(const struct sched_window *w, uint64_t ns)
{
	uint64_t bytes = bytes_within(w, ns) + SCHED_EXTRA_BYTES;

	if (w->path != SCHED_DISK_BACKGROUND) /* whose requests are small */
		bytes = max_u64(bytes,
				min_u64(bytes_within(w, SCHED_QUEUE_NS_MAX), SCHED_PIPELINE_BYTES));
	return min_u64(max_u64(bytes, sched_paths[w->path].min_bytes), SCHED_WINDOW_BYTES_MAX);
}

uint64_t sched_window_limit_bytes(const struct sched_window *w, bool contended)
{
	return limit_within(w, sched_window_target_ns(w, contended));
}

uint64_t sched_window_copy_bytes(const struct sched_window *w)
{
	return min_u64(max_u64(bytes_within(w, 2 * w->base_ns), SCHED_COPY_BYTES_MIN),
		       SCHED_WINDOW_BYTES_MAX);
}

uint32_t sched_window_piece_bytes(const struct sched_window *w, bool contended)
{
	/* If pieces grew with the peer's queue, each end would lengthen the other's. */
	uint64_t own_ns = sched_window_target_ns(w, contended) - w->return_ns;
	uint64_t limit = sched_window_is_probing(w) ? 0 : limit_within(w, own_ns);
	uint32_t bytes = contended ? SCHED_PIECE_BYTES_SHARED : IO_BYTES_MAX;

	while (bytes >= limit && bytes > SCHED_PIECE_BYTES_MIN) /* so that two are in flight */
		bytes /= 2;
	/* On a slow link, acknowledgements wait for a whole piece and then release ours in bursts. */
	if (contended && w->return_ns > own_ns / 2 && bytes < SCHED_PIECE_BYTES_SHARED &&
	    bytes > bytes_within(w, SCHED_YIELDING_SLACK_NS))
		return (uint32_t)min_u64(bytes, SCHED_SPARSE_BYTES);
	return bytes;
}

void sched_window_saturated(struct sched_window *w, struct mono_ns now)
{
	uint64_t period_ns = SCHED_PROBE_PERIOD_NS, next_ns;
	bool on_time;

	while (period_ns < SCHED_PROBE_PERIOD_ROUND_TRIPS * (w->base_ns + w->return_ns))
		period_ns *= 2;
	next_ns = (now.v / period_ns + 1) * period_ns;
	/* If the base latency has fallen, our queue would spoil the next probes of other stores. */
	w->probe.due.v = min_u64(w->probe.due.v, next_ns);
	if (now.v < w->probe.due.v || sched_window_is_probing(w))
		return;
	on_time = w->probe.due.v != 0 && now.v < w->probe.due.v + period_ns;
	w->probe.due.v = next_ns;
	if (!on_time)
		return; /* the load has only just begun */
	w->probe.began = now;
	w->probe.samples = 0;
	w->probe.min_ns = UINT64_MAX;
}

void sched_window_expire_probe(struct sched_window *w, struct mono_ns now)
{
	if (now.v >
	    w->probe.began.v + 4 * SCHED_PROBE_SAMPLES * (w->latency_ns + SCHED_LONG_PATH_NS))
		w->probe.began.v = 0;
}

/* Reads, replayed records and writes of 64 KiB are not split, so a probe discounts their transfer. */
static uint64_t transfer_ns(const struct sched_window *w, uint64_t bytes)
{
	double ns = (double)sub_or_zero(bytes, SCHED_PIECE_BYTES_MIN) / w->bytes_per_ns;

	if (bytes > SCHED_UNLOADED_BYTES)
		return SCHED_LONG_PATH_NS;
	if (bytes <= SCHED_SPARSE_BYTES || w->path != SCHED_PEER)
		return 0;
	return ns < SCHED_LONG_PATH_NS ? (uint64_t)ns : SCHED_LONG_PATH_NS;
}

static void probe_sample(struct sched_window *w, const struct sched_sample *s, uint64_t latency_ns)
{
	struct sched_probe *p = &w->probe;

	if (!sched_window_is_probing(w) || s->sent.v < p->began.v)
		return;
	latency_ns = max_u64(latency_ns / 16 + 1, sub_or_zero(latency_ns, s->return_ns));
	latency_ns = max_u64(latency_ns / 4 + 1, sub_or_zero(latency_ns, transfer_ns(w, s->bytes)));
	p->min_ns = min_u64(p->min_ns, latency_ns);
	if (s->unqueued || ++p->samples < SCHED_PROBE_SAMPLES)
		return;
	/* It takes two probes to raise the estimate, because one may have met a hiccup. */
	w->base_ns = min_u64(p->min_ns, max_u64(p->previous_ns, w->base_ns));
	p->previous_ns = p->min_ns;
	p->began.v = 0;
}

static void adjust_rate(struct sched_window *w, const struct sched_sample *s, uint64_t latency_ns,
			bool contended)
{
	uint64_t target_ns = sched_window_target_ns(w, contended);
	uint64_t limit = sched_window_limit_bytes(w, contended);
	double error = (double)s->delivered_bytes / (double)latency_ns - w->bytes_per_ns;
	double round_part = (double)s->bytes / (double)max_u64(s->in_flight_bytes, limit / 4);
	/* A shaper passes bursts at any speed, so the limit at most triples in a round trip. */
	double growth_max = 2 * (double)s->bytes / (double)target_ns;

	if (error > 0 && s->in_flight_bytes >= limit / 2)
		w->bytes_per_ns +=
			error * round_part < growth_max ? error * round_part : growth_max;
	else if (error < 0 && latency_ns > target_ns)
		w->bytes_per_ns += error * round_part / (latency_ns > 2 * target_ns ? 1 : 2);
}

void sched_window_sample(struct sched_window *w, const struct sched_sample *s, bool contended)
{
	uint64_t latency_ns = max_u64(sub_or_zero(s->now.v, s->sent.v), 1);

	assert(s->bytes <= s->in_flight_bytes);
	if (w->base_ns == 0 || (latency_ns < w->base_ns && !s->atypical))
		w->base_ns = latency_ns;
	w->latency_ns += latency_ns / 8 - w->latency_ns / 8;
	w->return_ns += min_u64(s->return_ns, SCHED_QUEUE_NS_MAX) / 8 - (w->return_ns + 7) / 8;
	if (!sched_window_is_probing(w) || s->sent.v < w->probe.began.v)
		adjust_rate(w, s, latency_ns, contended);
	if (!s->atypical)
		probe_sample(w, s, latency_ns);
}
