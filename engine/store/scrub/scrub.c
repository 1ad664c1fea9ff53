/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/scrub/scrub.c
 * Purpose.     Read everything before somebody needs it: bad sectors are found while a peer has the data.
 * Invariants.  SC1 It reads only through replica_read, so every rule of reads holds: a block is called bad
 *                  when it was wrong twice at one place (D3), what a peer gives is checked (D4, R1) and
 *                  written where the block still is (R2).
 *              SC3 The replica is held only for a record, or a round of scrub_data.c; between them it may
 *                  be deleted or switched, and is looked up again.
 *              SC5 At the end the superblocks (a checkpoint writes all copies and reads them back) and
 *                  both slots of the floors are written anew, so that lost copies are there again.
 *              SC7 First all pages of the store are read, of maps and tables, and their second copies: the walk through
 *                  the maps would not see those that are in memory.
 *              SC8 Then the journal below fold, which is kept for peers and to go back in, record by record; what is
 *                  damaged is given up (replica_journal_bad).  From fold on it is read with the live volumes: their
 *                  newest blocks are there; and fold reads it soon.
 *              SC9 An audit (audit.c) follows the pages, so that no repair overwrites a place that another map has.
 * States.      PAGES -> AUDIT -> DATA (scrub_data.c) -> JOURNAL -> DRAIN -> SUPERS -> FLOORS -> FLOORS -> done.
 * Ownership.   The request is the caller's.
 * Limits.      One pass at a time.
 */
#include "engine/store/scrub.h"

#include <stdlib.h>

#include "engine/base/counters.h"
#include "engine/base/err.h"
#include "engine/port/clock.h"
#include "engine/store/state/store_state.h"
#include "engine/store/replica.h"
#include "engine/store/repair/rewrite.h"
#include "engine/store/scrub/audit_turn.h"
#include "engine/store/scrub/scrub_data.h"
#include "engine/store/scrub/twins.h"
#include "engine/store/state/replica_state.h"

#define BOOKMARK_NS (30 * SEC_NS)
#define TRIES_MAX 1000u /* pauses of WAIT_NS for memory, for rewrites */
#define WAIT_NS (10 * MS_NS)
#define WAIT_PART 1u
#define WAIT_TIMER 2u

enum scrub_phase {
	SCRUB_PAGES,
	SCRUB_AUDIT,
	SCRUB_DATA,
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
	struct sched_job pace;
	struct mono_ns bookmark_due; /* of its next checkpoint */
	struct timer timer;
	uint32_t tries;

	struct twins_look look; /* SC7 */
	bool looking;
	struct replica *r; /* held: SC3 */
	uint32_t floors;   /* slots written */
	struct completion part;
	struct scrub_data *data;

	/* SC8 */
	struct replica_journal_read record;
	struct lsn lsn, bad; /* the next; one that was bad once */
	bool reading;
};

static void scrub_step(struct op *op);
static void let_go(struct scrub *x);
static int phase_step(struct scrub *x);
static int pages_step(struct scrub *x);
static int data_step(struct scrub *x);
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

void scrub_close(struct scrub **xp, bool abandoned)
{
	struct scrub *x = *xp;

	*xp = NULL;
	if (x == NULL)
		return;
	assert(abandoned || x->q == NULL);
	if (!abandoned)
		op_unqueue(&x->op);
	scrub_data_close(&x->data);
	free(x);
}

int store_scrub_start(struct store *s, struct store_scrub *q, uint64_t bytes_s)
{
	struct scrub *x = s->scrub;

	assert(completion_armed(&q->done));
	if (x->q != NULL)
		return -ERR_BUSY;
	q->result = q->result_reached = (struct scrub_result){0};
	q->reached = q->from;
	if (scrub_data_open(s, q, &x->pace, &x->data) < 0)
		return -ERR_NOMEM;
	x->q = q;
	x->phase = s->opts.read_only ? SCRUB_DATA : q->no_pages ? SCRUB_AUDIT : SCRUB_PAGES;
	x->look = (struct twins_look){0};
	x->looking = x->reading = false;
	x->lsn.v = 0;
	x->bad.v = UINT64_MAX;
	x->stopping = false;
	x->pace = (struct sched_job){q->jobs, SCHED_SCRUB,
				     bytes_s > SCRUB_BYTES_S_MIN || bytes_s == 0
					     ? bytes_s
					     : SCRUB_BYTES_S_MIN};
	x->tries = x->floors = 0;
	x->part.rc = 0;
	op_wake(&x->op);
	return 0;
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

void store_scrub_bookmark_set(struct store *s, const struct scrub_bookmark *b)
{
	uint64_t now = clock_now(s->env->clock).v;
	struct scrub_bookmark old;

	if (b == NULL ? store_scrub_bookmark(s, &old) : now >= s->scrub->bookmark_due.v) {
		s->scrub->bookmark_due.v = b == NULL ? 0 : now + BOOKMARK_NS;
		fold_want_space(&s->fold_queue); /* a checkpoint that nobody waits for */
	}
	s->scrub_bookmark = (struct disk_scrub){0};
	if (b == NULL)
		return;
	s->scrub_bookmark = (struct disk_scrub){.flags = b->all_groups ? SCRUB_FLAG_ALL_GROUPS : 0,
						.volume = b->position.volume,
						.block = b->position.block,
						.bytes = b->result.bytes,
						.repaired = b->result.repaired,
						.unrepairable = b->result.unrepairable};
	memcpy(s->scrub_bookmark.group, b->group.b, sizeof(b->group.b));
}

bool store_scrub_bookmark(const struct store *s, struct scrub_bookmark *ret)
{
	const struct disk_scrub *d = &s->scrub_bookmark;

	*ret = (struct scrub_bookmark){
		.all_groups = (d->flags & SCRUB_FLAG_ALL_GROUPS) != 0,
		.position = {d->volume, d->block},
		.result = {d->bytes, d->repaired + d->unrepairable, d->repaired, d->unrepairable}};
	memcpy(ret->group.b, d->group, sizeof(d->group));
	return !uuid_is_nil(&ret->group);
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
	case SCRUB_AUDIT:
		if ((!x->q->no_pages || audit_is_first(x->s)) && !audit_is_idle(x->s->audit, &x->op))
			return 1; /* wait: SC9 */
		x->phase = SCRUB_DATA;
		return 0;
	case SCRUB_DATA:
		return data_step(x);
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
		(void)sched_job_charge(&x->pace, q->bytes, 0, (struct mono_ns){now});
		n->bad += q->repaired + q->bad;
		n->repaired += q->repaired;
		n->unrepairable += q->bad;
		counter_add(x->s->env->counters, CTR_SCRUB_UNREPAIRABLE, q->bad);
		if (q->done.rc < 0)
			return q->done.rc;
	}
	if (q->end) {
		if (audit_is_idle(x->s->audit, NULL))
			store_audit_request(x->s);
		x->phase = SCRUB_AUDIT;
		return 0;
	}
	if (now < x->pace.due.v)
		return pause_until(x, x->pace.due.v);
	q->bytes = q->repaired = q->bad = 0;
	x->looking = true;
	completion_arm(&q->done, &x->op, WAIT_PART);
	twins_look(x->s->twins, q);
	return 1; /* wait: a turn of the worker */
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
	if (x->r != NULL)
		replica_release(x->r);
	x->r = NULL;
}

static int data_step(struct scrub *x)
{
	if (x->part.rc < 0)
		return x->part.rc;
	if (x->part.rc > 0) {
		x->phase = SCRUB_JOURNAL;
		return 0;
	}
	if (clock_now(x->s->env->clock).v < x->pace.due.v)
		return pause_until(x, x->pace.due.v);
	completion_arm(&x->part, &x->op, WAIT_PART);
	scrub_data_round(x->data, &x->part);
	return 1; /* wait: the round */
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
		(void)sched_job_charge(&x->pace, bytes, 0, clock_now(x->s->env->clock));
		x->tries = 0;
		record_unref(&x->record.record);
		return 0;
	}
	if (rc == -ERR_TRIMMED)
		return 0;
	if (rc != -ERR_CORRUPT && rc != -ERR_IO && rc != -ERR_INVALID) {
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
	if (now < x->pace.due.v)
		return pause_until(x, x->pace.due.v);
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
	(void)audit_is_idle(x->s->audit, NULL);
	x->q = NULL;
	scrub_data_close(&x->data);
	if (x->closer != NULL)
		op_wake(x->closer);
	x->closer = NULL;
	completion_fire(&q->done, rc); /* last: q is the caller's again */
}
