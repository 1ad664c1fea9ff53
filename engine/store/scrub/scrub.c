/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/scrub/scrub.c
 * Purpose.     Read everything before somebody needs it: bad sectors are found while a peer has the data.
 * Invariants.  SC1 It reads only through replica_read, so every rule of reads holds: a block is called bad
 *                  when it was wrong twice at one place (D3), what a peer gives is checked (D4, R1) and
 *                  written where the block still is (R2).
 *              SC2 A run of blocks is read without asking anybody; only when it is not right is it read
 *                  again block by block, with repair, and never faster than blocks are written again: none
 *                  is dropped by the bounded queue of rewrites, and each is counted once.
 *              SC3 The replica is held only while something of it is in flight; between two runs it may
 *                  be deleted or switched, and is looked up again.
 *              SC4 Holes cost what the map's pages cost, not what the volume's size is.  What is in the
 *                  journal alone under such a hole is left to fold, which reads it soon.
 *              SC5 At the end the superblocks (a checkpoint writes all copies and reads them back) and
 *                  both slots of the floors are written anew, so that lost copies are there again.
 *              SC6 Snapshots come after the live volumes, oldest first, each as far as it differs from the one before
 *                  it: what they share is read once. The oldest is read whole.
 *              SC7 First all pages of the store are read, of maps and tables, and their second copies: the walk through
 *                  the maps would not see those that are in memory.
 *              SC8 Then the journal below fold, which is kept for peers and to go back in, record by record; what is
 *                  damaged is given up (replica_journal_bad).  From fold on it is read with the live volumes: their
 *                  newest blocks are there; and fold reads it soon.
 * States.      PAGES -> LOOK -> LEAF -> (RUN -> READ -> RUN)* -> LOOK ... -> SNAP -> DELTA -> (SNAP_RUN -> READ ->
 *              SNAP_RUN)* -> DELTA ... -> SNAP ... -> JOURNAL -> DRAIN -> SUPERS -> FLOORS -> FLOORS
 *              -> done.  PAUSE between runs.
 * Ownership.   The request is the caller's; one buffer of RUN_BYTES from start to done.
 * Failure.     A map page that cannot be read is counted and passed over; after PAGES_BAD_MAX of a volume
 *              the rest of that volume is.
 * Limits.      One pass at a time, one read in flight.
 */
#include "engine/store/scrub.h"

#include <stdlib.h>

#include "engine/base/counters.h"
#include "engine/base/err.h"
#include "engine/port/clock.h"
#include "engine/store/state/store_state.h"
#include "engine/store/map/map_edit.h"
#include "engine/store/replica.h"
#include "engine/store/repair/rewrite.h"
#include "engine/store/snapshot/snapshot_state.h"
#include "engine/store/scrub/twins.h"
#include "engine/store/state/replica_state.h"

#define RUN_BLOCKS 256u
#define RUN_BYTES (RUN_BLOCKS * BLOCK_BYTES)
#define PAGES_BAD_MAX 64u
#define TRIES_MAX 1000u /* pauses of WAIT_NS for memory, for rewrites */
#define WAIT_NS (10 * MS_NS)
#define WAIT_PART 1u
#define WAIT_TIMER 2u

enum scrub_phase {
	SCRUB_PAGES,
	SCRUB_LOOK,
	SCRUB_LEAF,
	SCRUB_RUN,
	SCRUB_READ,
	SCRUB_SNAP,
	SCRUB_DELTA,
	SCRUB_SNAP_RUN,
	SCRUB_JOURNAL,
	SCRUB_DRAIN,
	SCRUB_SUPERS,
	SCRUB_FLOORS,
};

struct scrub {
	struct op op;
	struct store *s;
	struct store_scrub *q; /* NULL: none under way */
	struct op *closer;
	enum scrub_phase phase;
	bool stopping;
	uint64_t bytes_s;
	struct mono_ns due; /* no run before */
	struct timer timer;
	uint32_t tries;

	struct twins_look look; /* SC7 */
	bool looking;
	struct replica *r; /* held: SC3 */
	uint32_t volume;
	uint64_t leaf_no;
	uint64_t at;	 /* next block of the leaf, or of the run */
	uint32_t single; /* blocks that are read one by one: SC2 */
	uint32_t pages_bad;
	uint32_t floors; /* slots written */
	struct replica_allocated allocated;
	struct replica_read read;
	struct completion part;
	uint8_t *data;

	/* SC6 */
	struct uuid snap, before; /* being read, and the one that was; zero: none */
	struct lsn snap_lsn;
	bool snap_unread;	    /* some of its map could not be read */
	struct snapshot *to, *from; /* peeked at while something is in flight */
	struct snapshot_delta *delta;
	bool delta_begun; /* it was asked, its answer was not looked at */
	uint32_t run;

	/* SC8 */
	struct replica_journal_read record;
	struct lsn lsn, bad; /* the next; one that was bad once */
	bool reading;
};

static void scrub_step(struct op *op);
static void let_go(struct scrub *x);
static int phase_step(struct scrub *x);
static int pages_step(struct scrub *x);
static int look(struct scrub *x);
static int leaf_known(struct scrub *x);
static int run_start(struct scrub *x);
static int run_ended(struct scrub *x);
static int snap_next(struct scrub *x);
static int delta_step(struct scrub *x);
static int snap_run_start(struct scrub *x);
static int journal_step(struct scrub *x);
static int supers_step(struct scrub *x);
static int pause_until(struct scrub *x, uint64_t ns);
static void scrub_end(struct scrub *x, int rc);

int scrub_open(struct store *s, struct scrub **ret)
{
	struct scrub *x = calloc(1, sizeof(*x));

	if (x == NULL)
		return -ERR_NOMEM;
	x->s = s;
	op_init(&x->op, s->env->ready, scrub_step);
	*ret = x;
	return 0;
}

static void memory_free(struct scrub *x)
{
	free(x->data);
	free(x->delta);
	x->data = NULL;
	x->delta = NULL;
}

void scrub_close(struct scrub **xp, bool abandoned)
{
	struct scrub *x = *xp;

	*xp = NULL;
	if (x == NULL)
		return;
	assert(abandoned || x->q == NULL);
	if (!abandoned)
		op_unqueue(&x->op);
	memory_free(x);
	free(x);
}

int store_scrub_start(struct store *s, struct store_scrub *q, uint64_t bytes_s)
{
	struct scrub *x = s->scrub;

	assert(completion_armed(&q->done));
	if (x->q != NULL)
		return -ERR_BUSY;
	x->data = aligned_alloc(BLOCK_BYTES, RUN_BYTES);
	x->delta = calloc(1, sizeof(*x->delta));
	if (x->data == NULL || x->delta == NULL) {
		memory_free(x);
		return -ERR_NOMEM;
	}
	x->snap = x->before = (struct uuid){{0}};
	x->snap_lsn.v = 0;
	x->snap_unread = false;
	q->result = (struct scrub_result){0};
	x->q = q;
	x->phase = q->no_pages || s->opts.read_only ? SCRUB_LOOK : SCRUB_PAGES;
	x->look = (struct twins_look){0};
	x->looking = x->reading = false;
	x->lsn.v = 0;
	x->bad.v = UINT64_MAX;
	x->stopping = false;
	x->due.v = 0;
	x->tries = x->volume = x->single = x->pages_bad = x->floors = 0;
	x->leaf_no = x->at = 0;
	store_scrub_pace(s, bytes_s);
	op_wake(&x->op);
	return 0;
}

void store_scrub_pace(struct store *s, uint64_t bytes_s)
{
	s->scrub->bytes_s = bytes_s > SCRUB_BYTES_S_MIN ? bytes_s : SCRUB_BYTES_S_MIN;
}

void store_scrub_stop(struct store *s)
{
	struct scrub *x = s->scrub;

	if (x->q == NULL || x->stopping)
		return;
	x->stopping = true;
	if (timer_armed(&x->timer))
		clock_timer_disarm(s->env->clock, &x->timer);
	op_wake(&x->op);
}

bool scrub_is_idle(struct store *s, struct op *op)
{
	if (s->scrub->q == NULL)
		return true;
	s->scrub->closer = op;
	store_scrub_stop(s);
	return false;
}

static void scrub_step(struct op *op)
{
	struct scrub *x = container_of(op, struct scrub, op);
	int rc = 0;

	if (op->waits != 0 || x->q == NULL)
		return; /* wait: a page, a read, the pause, a checkpoint, floors */
	let_go(x);
	if (x->s->failed)
		rc = -ERR_FAILED;
	else if (x->stopping || x->s->closing)
		rc = -ERR_CLOSED;
	while (rc == 0)
		rc = phase_step(x);
	if (rc != 1)
		scrub_end(x, rc == 2 ? 0 : rc);
}

/* 0: go on; 1: wait; 2: done; or an error. */
static int phase_step(struct scrub *x)
{
	struct store_repair_status st;

	switch (x->phase) {
	case SCRUB_PAGES:
		return pages_step(x);
	case SCRUB_LOOK:
		return look(x);
	case SCRUB_LEAF:
		return leaf_known(x);
	case SCRUB_RUN:
		return run_start(x);
	case SCRUB_READ:
		return run_ended(x);
	case SCRUB_SNAP:
		return snap_next(x);
	case SCRUB_DELTA:
		return delta_step(x);
	case SCRUB_SNAP_RUN:
		return snap_run_start(x);
	case SCRUB_JOURNAL:
		return journal_step(x);
	case SCRUB_DRAIN:
		store_repair_status(x->s, &st);
		if (st.rewrites > 0 && x->tries++ < TRIES_MAX)
			return pause_until(x, clock_now(x->s->env->clock).v + WAIT_NS);
		if (x->s->opts.read_only)
			return 2;
		x->phase = SCRUB_SUPERS;
		completion_arm(&x->part, &x->op, WAIT_PART);
		store_checkpoint(x->s, &x->part);
		return 1; /* wait: SC5 */
	case SCRUB_SUPERS:
	case SCRUB_FLOORS:
		return supers_step(x);
	}
	UNREACHABLE("scrub phase");
}

/* SC7 */
static int pages_step(struct scrub *x)
{
	struct scrub_result *n = &x->q->result;
	struct twins_look *q = &x->look;
	uint64_t now = clock_now(x->s->env->clock).v;

	if (x->looking) {
		x->looking = false;
		x->due.v = now + q->bytes * SEC_NS / x->bytes_s;
		n->bad += q->repaired + q->bad;
		n->repaired += q->repaired;
		n->unrepairable += q->bad;
		counter_add(x->s->env->counters, CTR_SCRUB_UNREPAIRABLE, q->bad);
		if (q->done.rc < 0)
			return q->done.rc;
	}
	if (q->end) {
		x->phase = SCRUB_LOOK;
		return 0;
	}
	if (now < x->due.v)
		return pause_until(x, x->due.v);
	q->bytes = q->repaired = q->bad = 0;
	x->looking = true;
	completion_arm(&q->done, &x->op, WAIT_PART);
	twins_look(x->s->twins, q);
	return 1; /* wait: a turn of the worker */
}

static void volume_next(struct scrub *x)
{
	x->volume++;
	x->leaf_no = 0;
	x->at = 0;
	x->single = x->pages_bad = 0;
	x->phase = SCRUB_LOOK;
}

static void leaf_next(struct scrub *x)
{
	x->leaf_no++;
	x->at = 0;
	x->single = 0;
	x->phase = SCRUB_LOOK;
}

/* The replica, held until what is started next has ended. */
static bool hold(struct scrub *x)
{
	x->r = replica_find(x->s, &x->q->group);
	if (x->r != NULL)
		replica_hold(x->r);
	return x->r != NULL;
}

static void let_go(struct scrub *x) /* SC3 */
{
	replica_snapshot_peeked(&x->to);
	replica_snapshot_peeked(&x->from);
	if (x->r != NULL)
		replica_release(x->r);
	x->r = NULL;
}

/* The next leaf that may have content. */
static int look(struct scrub *x)
{
	struct map *m;
	uint64_t blocks, first, next;

	if (x->volume >= VOLUMES_MAX) {
		let_go(x);
		x->tries = 0;
		x->phase = SCRUB_SNAP;
		return 0;
	}
	if (x->r == NULL && !hold(x))
		return -ERR_NOT_FOUND;
	m = replica_map(x->r, x->volume);
	if (m == NULL || m->bytes == 0) {
		volume_next(x);
		return 0;
	}
	blocks = (m->bytes + BLOCK_BYTES - 1) / BLOCK_BYTES;
	next = map_hole_end(m, x->leaf_no); /* SC4 */
	if (next != x->leaf_no && next <= (blocks - 1) / LEAF_BLOCKS) {
		x->leaf_no = next;
		return 0;
	}
	first = x->leaf_no * LEAF_BLOCKS;
	if (next != x->leaf_no || first >= blocks) {
		volume_next(x);
		return 0;
	}
	x->allocated = (struct replica_allocated){
		.volume = x->volume,
		.block = first,
		.count = blocks - first < LEAF_BLOCKS ? (uint32_t)(blocks - first) : LEAF_BLOCKS};
	x->phase = SCRUB_LEAF;
	completion_arm(&x->allocated.done, &x->op, WAIT_PART);
	replica_allocated(x->r, &x->allocated);
	return 1; /* wait: a page */
}

static void count_bad(struct scrub *x, bool repaired)
{
	struct scrub_result *n = &x->q->result;

	n->bad++;
	n->repaired += repaired;
	n->unrepairable += !repaired;
	if (!repaired)
		counter_add(x->s->env->counters, CTR_SCRUB_UNREPAIRABLE, 1);
}

static bool is_bad(int rc)
{
	return rc == -ERR_CORRUPT || rc == -ERR_IO;
}

static bool is_gone(int rc)
{
	return rc == -ERR_NOT_FOUND || rc == -ERR_RANGE; /* the volume was deleted, or is smaller */
}

static int leaf_known(struct scrub *x)
{
	int rc = x->allocated.done.rc;

	if (rc == -ERR_NOMEM && x->tries++ < TRIES_MAX) {
		x->phase = SCRUB_LOOK;
		return pause_until(x, clock_now(x->s->env->clock).v + WAIT_NS);
	}
	x->tries = 0;
	if (is_gone(rc)) {
		volume_next(x);
		return 0;
	}
	if (is_bad(rc)) {
		count_bad(x, false);
		leaf_next(x);
		if (++x->pages_bad == PAGES_BAD_MAX)
			volume_next(x);
		return 0;
	}
	x->phase = SCRUB_RUN;
	return rc;
}

static bool is_set(const struct scrub *x, uint64_t i)
{
	return (x->allocated.map[i / 8] >> (i % 8) & 1) != 0;
}

/* Is it time for the next run?  0: yes, and the replica is held; else 1: wait; or an error. */
static int run_wait(struct scrub *x)
{
	uint64_t now = clock_now(x->s->env->clock).v;
	struct store_repair_status st;

	if (now < x->due.v)
		return pause_until(x, x->due.v);
	store_repair_status(x->s, &st);
	if (x->single > 0 && st.rewrites >= REWRITES_MAX / 2 && x->tries++ < TRIES_MAX)
		return pause_until(x, now + WAIT_NS); /* SC2 */
	x->tries = 0;
	return x->r == NULL && !hold(x) ? -ERR_NOT_FOUND : 0;
}

/* Blocks [block, block + n) of volume slot `volume`: of the live one, or of snapshot x->to. */
static int run_read(struct scrub *x, uint32_t volume, uint64_t block, uint32_t n)
{
	x->due.v = clock_now(x->s->env->clock).v + (uint64_t)n * BLOCK_BYTES * SEC_NS / x->bytes_s;
	x->read = (struct replica_read){.volume = volume,
					.block = block,
					.count = n,
					.data = x->data,
					.no_repair = x->single == 0};
	x->phase = SCRUB_READ;
	completion_arm(&x->read.done, &x->op, WAIT_PART);
	if (x->to != NULL)
		snapshot_read(x->to, &x->read);
	else
		replica_read(x->r, &x->read);
	return 1; /* wait: the blocks */
}

static int run_start(struct scrub *x)
{
	uint32_t n = 0;
	int rc;

	while (x->at < x->allocated.count && !is_set(x, x->at))
		x->at++;
	if (x->at >= x->allocated.count) {
		leaf_next(x);
		return 0;
	}
	rc = run_wait(x);
	if (rc != 0)
		return rc;
	while (n < (x->single > 0 ? 1 : RUN_BLOCKS) && x->at + n < x->allocated.count &&
	       is_set(x, x->at + n))
		n++;
	return run_read(x, x->volume, x->leaf_no * LEAF_BLOCKS + x->at, n);
}

/* --- snapshots --- */

static bool is_none(const struct uuid *u)
{
	static const struct uuid none;

	return uuid_equal(u, &none);
}

static void snap_volume_next(struct scrub *x)
{
	x->volume++;
	x->at = 0;
	x->single = x->run = 0;
	x->delta->block = 0;
	x->phase = SCRUB_DELTA;
}

/* The next one that is pinned; they may come and go meanwhile. */
static int snap_next(struct scrub *x)
{
	const struct snapshot *next = NULL;
	bool passed = is_none(&x->snap);

	if (x->r == NULL && !hold(x))
		return -ERR_NOT_FOUND;
	LIST_FOR_EACH(link, &replica_snaps(x->r)->list) {
		const struct snapshot *snap = container_of(link, struct snapshot, link);

		if (!passed && uuid_equal(&snap->uuid, &x->snap)) {
			passed = true;
			continue;
		}
		passed = passed || snap->lsn.v > x->snap_lsn.v; /* it was deleted */
		if (next == NULL && passed && snap->listed && snap->pinned)
			next = snap;
	}
	/* Compare with the last readable one, so that every snapshot sharing a lost page is found. */
	if (!x->snap_unread && !is_none(&x->snap)) {
		snapshot_set_damaged(x->r, &x->snap, false);
		x->before = x->snap;
	}
	if (next == NULL) {
		x->phase = SCRUB_JOURNAL;
		return 0;
	}
	x->snap_unread = false;
	x->snap = next->uuid;
	x->snap_lsn = next->lsn;
	x->volume = UINT32_MAX;
	snap_volume_next(x);
	return 0;
}

/* The snapshot, for its next volume.  False: it is gone, or has no more: nothing of it is held. */
static bool snap_peek(struct scrub *x)
{
	if (replica_snapshot_peek(x->r, &x->snap, &x->to) < 0)
		return false;
	if (x->volume < x->to->volume_count)
		return true;
	replica_snapshot_peeked(&x->to);
	return false;
}

/* What it holds that the one before it does not, some runs at a time.  SC6 */
static int delta_step(struct scrub *x)
{
	struct snapshot_delta *d = x->delta;
	int rc = x->delta_begun ? d->done.rc : 0;

	if (x->delta_begun && rc == 0) {
		x->delta_begun = false;
		x->at = 0;
		x->run = x->single = 0;
		x->phase = SCRUB_SNAP_RUN;
		return 0;
	}
	x->delta_begun = false;
	if (rc < 0) {
		if (is_bad(rc))
			count_bad(x, false); /* a page of its map */
		x->snap_unread = true;
		snap_volume_next(x);
		return 0;
	}
	if (x->r == NULL && !hold(x))
		return -ERR_NOT_FOUND;
	if (!snap_peek(x)) {
		x->phase = SCRUB_SNAP;
		return 0;
	}
	if (!is_none(&x->before))
		(void)!replica_snapshot_peek(x->r, &x->before, &x->from);
	d->from = x->from;
	d->to = x->to;
	d->volume = x->to->volumes[x->volume].volume.uuid;
	x->delta_begun = true;
	completion_arm(&d->done, &x->op, WAIT_PART);
	snapshot_delta(d);
	return 1; /* wait: pages */
}

static int snap_run_start(struct scrub *x)
{
	const struct snapshot_delta *d = x->delta;
	uint32_t n = x->single > 0 ? 1 : RUN_BLOCKS;
	uint64_t left;
	int rc;

	while (x->run < d->run_count &&
	       (d->runs[x->run].kind != DELTA_DATA || x->at >= d->runs[x->run].count)) {
		x->run++;
		x->at = 0;
	}
	if (x->run == d->run_count) {
		if (d->end)
			snap_volume_next(x);
		else
			x->phase = SCRUB_DELTA;
		return 0;
	}
	rc = run_wait(x);
	if (rc != 0)
		return rc;
	if (!snap_peek(x)) { /* deleted meanwhile */
		x->phase = SCRUB_SNAP;
		return 0;
	}
	left = d->runs[x->run].count - x->at;
	n = left < n ? (uint32_t)left : n;
	return run_read(x, x->to->volumes[x->volume].volume.slot, d->runs[x->run].block + x->at, n);
}

static int run_ended(struct scrub *x)
{
	int rc = x->read.done.rc;
	uint64_t bytes = (uint64_t)x->read.count * BLOCK_BYTES;

	x->phase = is_none(&x->snap) ? SCRUB_RUN : SCRUB_SNAP_RUN;
	if (is_gone(rc)) {
		if (is_none(&x->snap))
			volume_next(x);
		else
			snap_volume_next(x);
		return 0;
	}
	if (is_bad(rc) && x->single == 0) {
		x->single = x->read.count; /* SC2 */
		return 0;
	}
	if (rc < 0 && !is_bad(rc))
		return rc;
	if (rc < 0)
		count_bad(x, false);
	else if (x->read.repaired > 0)
		count_bad(x, true);
	if (x->single > 0)
		x->single--;
	x->at += x->read.count;
	x->q->result.bytes += bytes;
	counter_add(x->s->env->counters, CTR_SCRUB_BYTES, bytes);
	return 0;
}

/* --- the journal that is kept: SC8 --- */

/* 0: on from x->lsn; 1: wait. */
static int record_ended(struct scrub *x)
{
	struct record *rec = x->record.record;
	int rc = x->record.done.rc;
	uint64_t bytes;

	if (rc == 0) {
		x->lsn = rec->view.end;
		bytes = (rec->view.payload_blocks + 1ull) * BLOCK_BYTES;
		x->due.v = clock_now(x->s->env->clock).v + bytes * SEC_NS / x->bytes_s;
		x->tries = 0;
		record_unref(&x->record.record);
		return 0;
	}
	if (rc == -ERR_TRIMMED)
		return 0;
	if (!is_bad(rc) && rc != -ERR_INVALID) {
		x->tries++; /* no memory for it now */
		return pause_until(x, clock_now(x->s->env->clock).v + WAIT_NS);
	}
	if (x->bad.v == x->lsn.v && (x->r != NULL || hold(x)))
		replica_journal_bad(x->r, x->lsn);
	x->bad = x->lsn; /* once more */
	return 0;
}

static int journal_step(struct scrub *x)
{
	uint64_t now = clock_now(x->s->env->clock).v;
	struct replica_status st;

	if (x->reading) {
		x->reading = false;
		if (record_ended(x) != 0)
			return 1;
	}
	if (now < x->due.v)
		return pause_until(x, x->due.v);
	if (x->r == NULL && !hold(x))
		return -ERR_NOT_FOUND;
	replica_status(x->r, &st);
	x->lsn = lsn_max(x->lsn, st.trim);
	if (x->lsn.v >= st.fold.v || x->tries >= TRIES_MAX) {
		let_go(x);
		x->tries = 0;
		x->phase = SCRUB_DRAIN;
		return 0;
	}
	x->reading = true;
	x->record = (struct replica_journal_read){.lsn = x->lsn};
	completion_arm(&x->record.done, &x->op, WAIT_PART);
	replica_journal_read(x->r, &x->record);
	return 1; /* wait: a record */
}

/* SC5 */
static int supers_step(struct scrub *x)
{
	if (x->part.rc < 0)
		return x->part.rc;
	if (x->floors == FLOOR_SLOTS)
		return 2;
	x->floors++;
	x->phase = SCRUB_FLOORS;
	completion_arm(&x->part, &x->op, WAIT_PART);
	supers_floors_again(x->s->supers, &x->part);
	return 1; /* wait: four copies of a slot */
}

static int pause_until(struct scrub *x, uint64_t ns)
{
	x->timer.deadline.v = ns;
	completion_arm(&x->timer.done, &x->op, WAIT_TIMER);
	clock_timer_arm(x->s->env->clock, &x->timer);
	let_go(x);
	return 1; /* wait: the pause */
}

static void scrub_end(struct scrub *x, int rc)
{
	struct store_scrub *q = x->q;

	record_unref(&x->record.record);
	let_go(x);
	x->q = NULL;
	memory_free(x);
	if (x->closer != NULL)
		op_wake(x->closer);
	x->closer = NULL;
	completion_fire(&q->done, rc); /* last: q is the caller's again */
}
