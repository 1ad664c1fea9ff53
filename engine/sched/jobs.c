/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The read rates of scrubs, comparisons and backups.
 *
 * Most of a backup's load arises outside the daemon, in compression, encryption and the upload, so
 * the duration of our own reads says little about it.  We watch the clients instead.  Each cycle
 * begins with two intervals of rest: in the first the uploads drain, and the second measures the
 * undisturbed 99th percentile.  After each further interval, the rate of all jobs together halves if reads
 * or writes were more than a third slower than that, and otherwise grows by a quarter.  The jobs divide it
 * by weight.  None falls below its floor, and without clients only its cap applies.
 *
 * Clients of the site's other stores, and a primary that waits for this secondary, can share the disk, but
 * we do not see their latency.  While only they are active, a check without a cap gets the default one.
 *
 * With a deadline, the floor rises to the rate that reads the rest in three quarters of the time,
 * which leaves a margin for the upload and the prune.  The size of an incremental backup is unknown
 * in advance: at first we extrapolate it, and after half of the time we assume the worst.
 */
#include "engine/sched/jobs.h"

#include "engine/base/saturate.h"

#define P99_PPM 990000u

enum { INTERVAL_DRAIN = 1, INTERVAL_BASELINE };

void sched_job_set_deadline(struct sched_job *j, uint32_t within_s, struct mono_ns now)
{
	uint64_t span_ns = within_s * SEC_NS / 4 * 3;

	j->halfway.v = within_s != 0 ? now.v + span_ns / 2 : 0;
	j->deadline.v = within_s != 0 ? now.v + span_ns : 0;
}

void sched_job_plan(struct sched_job *j, const struct sched_progress *progress, struct mono_ns now)
{
	const struct sched_progress *x = progress;
	uint64_t ahead = sub_or_zero(x->total, x->done);
	uint64_t left_bytes = min_u64(sub_or_zero(x->allocated_bytes, x->read_bytes), ahead);

	if (j->deadline.v == 0)
		return;
	if (now.v < j->halfway.v && x->done > x->read_bytes)
		left_bytes = min_u64(left_bytes, (uint64_t)((double)x->read_bytes /
							    (double)x->done * (double)ahead));
	j->needed_bytes_s = now.v + MS_NS < j->deadline.v
				    ? left_bytes / ((j->deadline.v - now.v) / MS_NS) * 1000
				    : UINT64_MAX;
}

/* A client that waits for each reply rarely has a request in flight when we look. */
static bool clients_are_active(struct sched_job *j, struct mono_ns now)
{
	struct sched_jobs *s = j->jobs;
	uint64_t requests = s->counters->client_reads.count + s->counters->client_writes.count;
	bool active = j->has_looked && requests != s->requests;

	for (uint32_t i = 0; i < ARRAY_COUNT(s->budgets) && s->budgets[i] != NULL; i++)
		active |= sched_was_used(s->budgets[i], SCHED_SPARSE, 0, now) ||
			  sched_was_used(s->budgets[i], SCHED_CLIENT, 0, now);
	if (active)
		s->active_until.v = now.v + SCHED_ACTIVE_NS;
	s->requests = requests;
	j->has_looked = true;
	return now.v < s->active_until.v;
}

void sched_jobs_tick(struct sched_jobs *s, uint64_t disk_writes, struct mono_ns now)
{
	uint64_t operations =
		disk_writes + s->counters->client_reads.count + s->counters->client_writes.count;

	if (operations != s->operations)
		s->site_used = now;
	if (s->site != NULL)
		s->site_used = s->site->share(s->site, s->site_used);
	s->operations = operations;
}

bool sched_site_is_busy(const struct sched_jobs *s, struct mono_ns now)
{
	return s->site_used.v != 0 && now.v < s->site_used.v + SCHED_SITE_BUSY_NS;
}

/* What `total` has gained over `seen`, which then catches up. */
static struct hist take_recent(const struct hist *total, struct hist *seen)
{
	struct hist recent = *total;

	recent.count -= seen->count;
	for (uint32_t i = 0; i < HIST_BUCKET_COUNT; i++)
		recent.buckets[i] -= seen->buckets[i];
	*seen = *total;
	return recent;
}

/*
 * A few requests have no 99th percentile, and chance alone would keep the jobs at their floors.  So their two
 * slowest are left out, down to the median, and the delay must be long enough for so light a client to notice.
 */
static bool is_delayed(const struct hist *recent, uint64_t baseline_ns)
{
	uint64_t count = recent->count, rank = max_u64(sub_or_zero(count, 2), (count + 1) / 2);

	if (baseline_ns == 0 || count == 0)
		return false;
	if (count >= 100)
		return 3 * hist_quantile_ns(recent, P99_PPM) > 4 * baseline_ns;
	return 3 * hist_quantile_ns(recent, (uint32_t)(rank * 1000000 / count)) >
	       4 * baseline_ns + 3 * SCHED_NOTICEABLE_NS;
}

static void next_interval(struct sched_jobs *s, struct mono_ns now)
{
	const struct hist *totals[] = {&s->counters->client_reads, &s->counters->client_writes};
	uint64_t achieved = s->bytes * 1000 / ((now.v - s->began.v) / MS_NS + 1);
	bool slow = false;

	for (uint32_t i = 0; i < ARRAY_COUNT(totals); i++) {
		struct hist recent = take_recent(totals[i], &s->seen[i]);

		if (s->interval == INTERVAL_BASELINE)
			s->baseline_ns[i] = hist_quantile_ns(&recent, P99_PPM);
		slow |= is_delayed(&recent, s->baseline_ns[i]);
	}
	if (s->interval == 0 || now.v > s->ends.v + SCHED_NEIGHBOR_NS) {
		s->interval = 0; /* what was measured is out of date */
		s->bytes_s = SCHED_JOB_BYTES_S;
	} else if (s->interval > INTERVAL_BASELINE && slow) {
		s->bytes_s = max_u64(min_u64(achieved, s->bytes_s) / 2,
				     sched_job_classes[SCHED_SCRUB].floor_bytes_s);
	} else if (s->interval > INTERVAL_BASELINE && achieved >= s->bytes_s / 2) {
		s->bytes_s = max_u64(achieved, s->bytes_s + s->bytes_s / 4);
	}
	s->interval = s->interval % SCHED_JOB_CYCLE + 1;
	s->began = now;
	s->ends.v = now.v +
		    (s->interval == INTERVAL_DRAIN ? SCHED_QUEUE_NS_MAX : SCHED_JOB_INTERVAL_NS);
	s->previous_weights = s->weights;
	s->bytes = s->weights = 0;
}

/* How long a read takes at the job's share of the rate. */
static uint64_t turn_ns(struct sched_job *j, uint64_t bytes, uint64_t took_ns, struct mono_ns now)
{
	const struct sched_job_parameters *p = &sched_job_classes[j->class];
	struct sched_jobs *s = j->jobs;
	uint64_t share_bytes_s;

	if (now.v >= s->ends.v)
		next_interval(s, now);
	s->weights += j->counted_in.v != s->began.v ? p->weight : 0;
	j->counted_in = s->began;
	if (s->interval <= INTERVAL_BASELINE)
		return took_ns + (s->ends.v - now.v);
	s->bytes += bytes;
	share_bytes_s = s->bytes_s * p->weight / max_u64(s->weights, s->previous_weights);
	return min_u64(
		max_u64(bytes * SEC_NS / (share_bytes_s + 1), SCHED_JOB_THREAD_PART * took_ns),
		bytes * SEC_NS / max_u64(p->floor_bytes_s, j->needed_bytes_s));
}

bool sched_job_charge(struct sched_job *j, uint64_t bytes, uint64_t took_ns, struct mono_ns now)
{
	bool active = j->jobs != NULL && clients_are_active(j, now);
	uint64_t cap_bytes_s = j->cap_bytes_s, ns;

	if (cap_bytes_s == 0 && !active && j->jobs != NULL && j->class != SCHED_BACKUP &&
	    (j->peer_is_busy || sched_site_is_busy(j->jobs, now)))
		cap_bytes_s = SCHED_SCRUB_BYTES_S;
	ns = cap_bytes_s != 0 ? bytes * SEC_NS / cap_bytes_s : 0;
	if (active)
		ns = max_u64(ns, turn_ns(j, bytes, took_ns, now));
	j->due.v = max_u64(j->due.v, now.v) + sub_or_zero(ns, took_ns);
	return active;
}
