/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reading the blocks of a scrub.
 *
 * We skip the subtrees that a version shares with its base (scrub_order.c), and take the next few leaves
 * as a wave.  Their changed blocks are listed in parallel, and read in pieces of up to 1 MiB, as many at
 * once as the pace allows.  The replica and the two snapshots are held for one short round, so that
 * their map pages stay cached and yet no deletion waits for long.
 *
 * A piece that fails is read again block by block, with repair.  A snapshot's block is first read through
 * the live volume, which may share it: the peer may lack the snapshot, and a loss must be listed for both.
 */
#include "engine/store/scrub/scrub_data.h"

#include <stdlib.h>

#include "engine/base/counters.h"
#include "engine/base/err.h"
#include "engine/base/saturate.h"
#include "engine/store/map/map_edit.h"
#include "engine/store/repair/rewrite.h"
#include "engine/store/runs.h"
#include "engine/store/scrub/scrub_order.h"
#include "engine/store/snapshot/snapshot_state.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"

#define PIECE_BLOCKS READ_BLOCKS_MAX
#define LEAF_PIECES (LEAF_BLOCKS / PIECE_BLOCKS)
#define WAVE_LEAVES 4u
#define WAVE_PIECES (WAVE_LEAVES * LEAF_PIECES)
#define MEMORY_PART 32u /* of the store's, for the buffers */
#define ROUND_NS (250 * MS_NS)
#define EARLY_NS (2 * MS_NS) /* a read may start this long before it is due */
#define RETRY_NS (10 * MS_NS)
#define TRIES_MAX 1000u
#define SKIPS_PER_STEP 64u
#define BAD_PAGES_MAX 64u /* then the rest of the version is given up */
#define WAIT_TIMER (1u << WAVE_PIECES)

enum data_phase {
	DATA_OPEN,
	DATA_SEEK,
	DATA_LOADED,
	DATA_LISTED,
	DATA_READ,
	DATA_CHECK,
	DATA_MEND,
	DATA_MENDED
};
enum step_result { STEP_ON, STEP_WAIT, STEP_ROUND_OVER, STEP_GROUP_OVER }; /* or negative */

struct piece {
	struct replica_read read;
	uint64_t wanted[PIECE_BLOCKS / 64];
	uint32_t wanted_count;
};

struct scrub_data {
	struct op op;
	struct store *s;
	struct sched_job *pace;
	struct scrub_order order;
	uint8_t *buffers;
	uint32_t leaves_max, tries;

	/* One round */
	struct completion *done;
	enum data_phase phase;
	struct mono_ns round_end;
	struct timer timer;
	struct replica *r;
	struct snapshot *snapshot, *base; /* NULL: the live volume; none */
	struct leaf_load load;

	/* One wave */
	struct replica_runs lists[WAVE_LEAVES];
	struct run runs[WAVE_LEAVES][LEAF_BLOCKS];
	struct piece pieces[WAVE_PIECES];
	uint32_t list_count, piece_count, started, checked;
	struct replica_read single;
	bool tried_live; /* the block that is being mended */
};

static uint64_t now_ns(const struct scrub_data *d)
{
	return clock_now(d->s->env->clock).v;
}

static int sleep_until(struct scrub_data *d, uint64_t ns)
{
	d->timer.deadline.v = ns;
	completion_arm(&d->timer.done, &d->op, WAIT_TIMER);
	clock_timer_arm(d->s->env->clock, &d->timer);
	return STEP_WAIT;
}

static bool is_bad(int rc)
{
	return rc == -ERR_CORRUPT || rc == -ERR_IO;
}

static void count_bad(struct scrub_data *d, bool repaired)
{
	struct scrub_result *n = &d->order.q->result;

	n->bad++;
	n->repaired += repaired;
	n->unrepairable += !repaired;
	counter_add(d->s->env->counters, CTR_SCRUB_UNREPAIRABLE, !repaired);
}

static void advance(struct scrub_data *d, uint64_t block, uint64_t blocks_read)
{
	d->order.block = block;
	d->order.q->result.bytes += blocks_read * BLOCK_BYTES;
	d->tries = 0;
	counter_add(d->s->env->counters, CTR_SCRUB_BYTES, blocks_read * BLOCK_BYTES);
}

static int version_end(struct scrub_data *d)
{
	scrub_order_next(&d->order, d->r);
	return STEP_ROUND_OVER;
}

static int wave_end(struct scrub_data *d)
{
	scrub_order_advanced(&d->order, d->r);
	d->phase = DATA_SEEK;
	return max_u64(now_ns(d), d->pace->due.v) >= d->round_end.v ? STEP_ROUND_OVER : STEP_ON;
}

/* An error that is no damage: the volume is gone, memory is short, or a rollback has begun. */
static int interrupted(struct scrub_data *d, int rc)
{
	if (rc == -ERR_NOT_FOUND || rc == -ERR_RANGE)
		return version_end(d);
	d->pace->due.v = max_u64(d->pace->due.v, now_ns(d) + RETRY_NS);
	return d->tries++ < TRIES_MAX ? STEP_ROUND_OVER : rc;
}

/* The map page of this level above the next block could not be loaded. */
static int page_failed(struct scrub_data *d, int rc, uint32_t level)
{
	uint64_t span = (uint64_t)LEAF_BLOCKS << level * MAP_FAN_SHIFT;

	if (!is_bad(rc))
		return interrupted(d, rc);
	count_bad(d, false);
	advance(d, (d->order.block / span + 1) * span, 0);
	return ++d->order.bad_pages >= BAD_PAGES_MAX ? version_end(d) : wave_end(d);
}

static int open_step(struct scrub_data *d)
{
	struct scrub_order *o = &d->order;
	int rc = 0;

	d->r = replica_find(d->s, &o->q->group);
	if (d->r == NULL)
		return -ERR_NOT_FOUND;
	replica_hold(d->r);
	if (!scrub_order_begin(o, d->r))
		return STEP_GROUP_OVER;
	if (!uuid_is_nil(&o->snapshot))
		rc = replica_snapshot_peek(d->r, &o->snapshot, &d->snapshot);
	if (rc < 0)
		return interrupted(d, rc);
	if (!uuid_is_nil(&o->base))
		(void)!replica_snapshot_peek(d->r, &o->base, &d->base); /* or everything is read */
	d->phase = DATA_SEEK;
	return STEP_ON;
}

/* --- finding the blocks --- */

static struct map *map_of(struct scrub_data *d, const struct snapshot *snapshot)
{
	struct map *m = NULL;

	if (snapshot == NULL)
		return replica_map(d->r, d->order.q->reached.volume);
	(void)snapshot_volume(snapshot, d->order.q->reached.volume, &m);
	return m;
}

static int wave_list(struct scrub_data *d, uint64_t end)
{
	uint64_t block = d->order.block;

	for (d->list_count = 0; d->list_count < d->leaves_max && block < end; d->list_count++) {
		struct replica_runs *q = &d->lists[d->list_count];

		*q = (struct replica_runs){
			.volume = d->order.q->reached.volume,
			.block = block,
			.count = min_u64(end - block, LEAF_BLOCKS - block % LEAF_BLOCKS),
			.since = d->base,
			.runs = d->runs[d->list_count],
			.runs_max = LEAF_BLOCKS};
		block += q->count;
		completion_arm(&q->done, &d->op, 1u << d->list_count);
		if (d->snapshot != NULL)
			snapshot_runs(d->snapshot, q);
		else
			replica_runs(d->r, q);
	}
	d->phase = DATA_LISTED;
	return STEP_WAIT;
}

/* What only the journal has in a skipped leaf is left to destaging, which reads it soon. */
static int seek_step(struct scrub_data *d)
{
	struct map *m = map_of(d, d->snapshot), *base = d->base != NULL ? map_of(d, d->base) : NULL;
	uint64_t end =
		m == NULL ? 0 : min_u64(d->order.end, (m->bytes + BLOCK_BYTES - 1) / BLOCK_BYTES);

	for (uint32_t n = 0; d->order.block < end; n++) {
		uint64_t leaf_no = d->order.block / LEAF_BLOCKS, next = map_hole_end(m, leaf_no);
		struct map_missing page;

		if (n == SKIPS_PER_STEP)
			return sleep_until(d, now_ns(d));
		if (next == leaf_no && map_alike(m, base, leaf_no, &next, &page) < 0) {
			d->load = (struct leaf_load){.leaf_no = leaf_no, .level = page.level};
			d->phase = DATA_LOADED;
			completion_arm(&d->load.done, &d->op, 1);
			map_leaf_load(page.map, &d->load);
			return STEP_WAIT;
		}
		if (next == leaf_no)
			return wave_list(d, end);
		d->order.block = next > end / LEAF_BLOCKS ? end : next * LEAF_BLOCKS;
	}
	return version_end(d);
}

static void pieces_add(struct scrub_data *d, const struct replica_runs *q)
{
	struct piece *first = &d->pieces[d->piece_count];
	uint32_t wanted_flags = q->since != NULL ? RUN_CHANGED : 0;

	for (uint64_t at = 0; at < q->count; at += PIECE_BLOCKS, d->piece_count++)
		d->pieces[d->piece_count] = (struct piece){
			.read = {.volume = q->volume,
				 .block = q->block + at,
				 .count = (uint32_t)min_u64(q->count - at, PIECE_BLOCKS),
				 .data = d->buffers + (size_t)d->piece_count * IO_BYTES_MAX,
				 .only = d->pieces[d->piece_count].wanted,
				 .no_repair = true}};
	for (uint64_t i = 0, at = 0; i < q->run_count; at += q->runs[i++].blocks) {
		if (q->runs[i].flags != wanted_flags)
			continue;
		for (uint64_t k = at; k < at + q->runs[i].blocks; k++) {
			first[k / PIECE_BLOCKS].wanted[k % PIECE_BLOCKS / 64] |= 1ull << k % 64;
			first[k / PIECE_BLOCKS].wanted_count++;
		}
	}
}

/* The wave ends before a leaf that has failed, so that it is the first of the next one. */
static int listed_step(struct scrub_data *d)
{
	if (d->lists[0].done.rc < 0)
		return page_failed(d, d->lists[0].done.rc, 0);
	d->piece_count = d->started = d->checked = 0;
	for (uint32_t i = 0; i < d->list_count && d->lists[i].done.rc == 0; i++)
		pieces_add(d, &d->lists[i]);
	d->phase = DATA_READ;
	return sleep_until(d, now_ns(d)); /* a wave without any reads must yield too */
}

/* --- reading them --- */

static void read_start(struct scrub_data *d, struct snapshot *snapshot, struct replica_read *rd,
		       uint32_t bit)
{
	completion_arm(&rd->done, &d->op, bit);
	if (snapshot != NULL)
		snapshot_read(snapshot, rd);
	else
		replica_read(d->r, rd);
}

static int read_step(struct scrub_data *d)
{
	for (; d->started < d->piece_count; d->started++) {
		struct piece *p = &d->pieces[d->started];

		if (p->wanted_count == 0)
			continue;
		if (d->pace->due.v > now_ns(d) + EARLY_NS) {
			if (d->pace->due.v >= d->round_end.v)
				break;
			return sleep_until(d, d->pace->due.v);
		}
		(void)sched_job_charge(d->pace, (uint64_t)p->wanted_count * BLOCK_BYTES, 0,
				       (struct mono_ns){now_ns(d)});
		read_start(d, d->snapshot, &p->read, 1u << d->started);
	}
	d->phase = DATA_CHECK;
	return d->op.waits != 0 ? STEP_WAIT : STEP_ON;
}

static int check_step(struct scrub_data *d)
{
	for (; d->checked < d->started; d->checked++) {
		const struct piece *p = &d->pieces[d->checked];

		if (is_bad(p->read.done.rc)) {
			d->phase = DATA_MEND;
			d->tried_live = false;
			return STEP_ON;
		}
		if (p->read.done.rc < 0)
			return interrupted(d, p->read.done.rc);
		advance(d, p->read.block + p->read.count, p->wanted_count);
	}
	return wave_end(d);
}

/* The queue of rewrites must not overflow, and a shared block must not be repaired twice. */
static bool rewrites_are_behind(const struct scrub_data *d)
{
	struct store_repair_status status;

	store_repair_status(d->s, &status);
	return status.rewrites >= (d->tried_live && d->single.repaired > 0 ? 1 : REWRITES_MAX / 2);
}

static int mend_step(struct scrub_data *d)
{
	const struct piece *p = &d->pieces[d->checked];
	uint64_t i = d->order.block - p->read.block;

	while (i < p->read.count && (p->wanted[i / 64] >> i % 64 & 1) == 0)
		i++;
	d->order.block = p->read.block + i;
	if (i == p->read.count) {
		d->checked++;
		d->phase = DATA_CHECK;
		return STEP_ON;
	}
	if (rewrites_are_behind(d) && d->tries++ < TRIES_MAX)
		return sleep_until(d, now_ns(d) + RETRY_NS);
	d->single = (struct replica_read){.volume = p->read.volume,
					  .block = d->order.block,
					  .count = 1,
					  .data = p->read.data};
	read_start(d, d->tried_live ? d->snapshot : NULL, &d->single, 1);
	d->phase = DATA_MENDED;
	return STEP_WAIT;
}

static int mended_step(struct scrub_data *d)
{
	int rc = d->single.done.rc;

	d->phase = DATA_MEND;
	if (rc == 0 && d->single.repaired > 0)
		count_bad(d, true);
	d->tried_live = d->snapshot != NULL && !d->tried_live;
	if (d->tried_live)
		return STEP_ON;
	if (is_bad(rc))
		count_bad(d, false);
	else if (rc < 0)
		return interrupted(d, rc);
	advance(d, d->order.block + 1, 1);
	return now_ns(d) >= d->round_end.v ? STEP_ROUND_OVER : STEP_ON;
}

static int phase_step(struct scrub_data *d)
{
	switch (d->phase) {
	case DATA_OPEN:
		return open_step(d);
	case DATA_SEEK:
		return seek_step(d);
	case DATA_LOADED:
		d->phase = DATA_SEEK;
		return d->load.done.rc < 0 ? page_failed(d, d->load.done.rc, d->load.level)
					   : STEP_ON;
	case DATA_LISTED:
		return listed_step(d);
	case DATA_READ:
		return read_step(d);
	case DATA_CHECK:
		return check_step(d);
	case DATA_MEND:
		return mend_step(d);
	case DATA_MENDED:
		return mended_step(d);
	}
	UNREACHABLE("phase of a scrub");
}

static void data_step(struct op *op)
{
	struct scrub_data *d = container_of(op, struct scrub_data, op);
	int rc = op->waits == 0 && d->s->failed ? -ERR_FAILED : STEP_ON;

	if ((d->phase == DATA_READ ? op->waits & WAIT_TIMER : op->waits) != 0)
		return;
	while (rc == STEP_ON)
		rc = phase_step(d);
	if (rc == STEP_WAIT)
		return;
	replica_snapshot_peeked(&d->snapshot);
	replica_snapshot_peeked(&d->base);
	if (d->r != NULL)
		replica_release(d->r);
	d->r = NULL;
	completion_fire(d->done, rc < 0 ? rc : rc == STEP_GROUP_OVER);
}

void scrub_data_round(struct scrub_data *d, struct completion *done)
{
	d->done = done;
	d->phase = DATA_OPEN;
	d->round_end.v = now_ns(d) + ROUND_NS;
	(void)sleep_until(d, now_ns(d));
}

int scrub_data_open(struct store *s, struct store_scrub *q, struct sched_job *pace,
		    struct scrub_data **ret)
{
	struct scrub_data *d = calloc(1, sizeof(*d));

	if (d == NULL)
		return -ERR_NOMEM;
	d->s = s;
	d->pace = pace;
	d->order.q = q;
	d->leaves_max =
		(uint32_t)min_u64(1 + s->opts.memory_bytes / MEMORY_PART / LEAF_BYTES, WAVE_LEAVES);
	d->buffers = aligned_alloc(BLOCK_BYTES, (size_t)d->leaves_max * LEAF_BYTES);
	if (d->buffers == NULL) {
		free(d);
		return -ERR_NOMEM;
	}
	op_init(&d->op, s->env->ready, data_step);
	*ret = d;
	return 0;
}

void scrub_data_close(struct scrub_data **data)
{
	if (*data != NULL)
		free((*data)->buffers);
	free(*data);
	*data = NULL;
}
