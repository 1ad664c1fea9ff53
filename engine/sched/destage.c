/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The rate of a store's own I/O beside a sparse client.
 *
 * A batch of random writes costs the journal one operation, and destaging one for each block.  On a disk
 * that limits operations, a database would get almost none.  A window cannot prevent that, because such
 * a disk often serves bursts at full speed and then pauses.  So destaging rests now and then, and is spread
 * out and slowed while the journals take much longer than in a rest.  It keeps more operations than they do.
 * The journal then fills, which delays the writer that fills it.
 */
#include "engine/sched/destage.h"

#include "engine/base/saturate.h"

uint32_t sched_operation_cost_bytes(uint64_t bytes)
{
	return (uint32_t)(BLOCK_BYTES +
			  sub_or_zero(bytes, BLOCK_BYTES) / SCHED_BLOCKS_PER_OPERATION);
}

void sched_destage_charge(struct sched_destage *d, uint32_t cost_bytes, struct mono_ns now)
{
	d->cost_bytes += cost_bytes;
	if (d->bytes_s != 0)
		d->due.v = max_u64(d->due.v, sub_or_zero(now.v, SCHED_READ_PAUSE_NS_MAX / 2)) +
			   cost_bytes * SEC_NS / d->bytes_s;
}

static void adjust_rate(struct sched_destage *d, uint64_t ns)
{
	uint64_t achieved = d->cost_bytes * 1000 / (ns / MS_NS);
	uint64_t floor = d->commits * BLOCK_BYTES * 1500 / (ns / MS_NS);
	uint64_t base_ns = min_u64(d->rested_ns[0], d->rested_ns[1]);

	if (d->commit_ns / d->commits > base_ns * 3 / 2 + SCHED_NOTICEABLE_NS && achieved > floor)
		d->bytes_s = max_u64(achieved * 3 / 4, floor);
	else if (d->bytes_s != 0 && achieved > d->bytes_s / 2)
		d->bytes_s += d->bytes_s / 8;
}

/* What did not wait for `due` has moved it too, and repaying that could stop destaging for minutes. */
static void begin_interval(struct sched_destage *d, struct mono_ns now)
{
	d->began = now;
	d->due.v = min_u64(d->due.v, now.v);
	d->cost_bytes = d->commits = d->commit_ns = 0;
}

void sched_destage_sample(struct sched_destage *d, uint64_t bytes, uint64_t latency_ns,
			  struct mono_ns now)
{
	bool rests = d->interval == 0;

	if (now.v >= d->began.v + SCHED_NEIGHBOR_NS / 2)
		*d = (struct sched_destage){.contended = d->contended};
	if (!d->contended)
		return;
	if (now.v >= d->began.v + 2 * SCHED_ACTIVE_NS) {
		begin_interval(d, now);
		return;
	}
	if (bytes > SCHED_PIECE_BYTES_SHARED || (rests && now.v - latency_ns < d->began.v))
		return;
	d->commits++;
	d->commit_ns += latency_ns;
	if (now.v < d->began.v + (rests ? SCHED_INTERVAL_NS : SCHED_ACTIVE_NS))
		return;
	if (rests) {
		d->rested_ns[1] = d->rested_ns[0] != 0 ? d->rested_ns[0] : UINT64_MAX;
		d->rested_ns[0] = d->commit_ns / d->commits;
	} else {
		adjust_rate(d, now.v - d->began.v);
	}
	d->interval = (d->interval + 1) % SCHED_DESTAGE_CYCLE;
	begin_interval(d, now);
}

/* Both end by themselves, because a journal that waits for destaging gives no samples. */
bool sched_destage_is_paused(const struct sched_destage *d, struct mono_ns now)
{
	if (d->interval == 0)
		return d->contended && now.v < d->began.v + SCHED_INTERVAL_NS;
	return d->contended && now.v < d->due.v && now.v < d->began.v + 2 * SCHED_ACTIVE_NS;
}
