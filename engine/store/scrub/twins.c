/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/store/scrub/twins.c
 * Purpose.     Heal pages, of maps and tables, from their second copies; and give those a second copy that have none.
 * Invariants.  TW1 What a clean page in memory says is what belongs in its place.  Else a copy counts that is whole by
 *                  itself; of two that are, the one of the newer checkpoint; of one age, neither is touched.
 *                  A copy that is too old for its parent is never served: who reads compares with the parent.
 *                  A cached page does not count if its map is borrowed, or if the disk has a newer one.
 *              TW2 Nothing is written but to the place of a page in use, and to that of its second copy when no
 *                  page has it, in what is durable either.  In the worker's turn this does not change.
 *              TW3 It is repaired when it was read back and is right.
 * States.      RUN (both halves at once) -> PAIR (one by one where that failed) -> WRITE -> PROVE -> PROVEN -> ... -> done.
 * Failure.     A failed write fails the store.  Where no copy is right nothing is done but to count it.
 * Limits.      RUN_PAGES pairs a turn; SUSPECTS_MAX pages wait: of more, the next scrub takes care.
 */
#include "engine/store/scrub/twins.h"

#include <stdlib.h>
#include <string.h>

#include "engine/base/counters.h"
#include "engine/base/err.h"
#include "engine/base/log.h"
#include "engine/base/seeded_bug.h"
#include "engine/store/space/space_audit.h"
#include "engine/store/space/space_tables.h"
#include "engine/store/state/store_state.h"

#define RUN_PAGES 32u
#define SUSPECTS_MAX 16u
#define BIT_HALF(h) (1u << (h))

enum twins_phase { TWINS_RUN, TWINS_PAIR, TWINS_SINGLE, TWINS_WRITE, TWINS_PROVE, TWINS_PROVEN };

/* One page to be written. */
struct twins_fix {
	uint64_t at, page; /* where; whose content it is */
	uint8_t *data;
	bool was_bad;
};

struct twins {
	struct store *s;
	struct op op;
	struct completion *done; /* of the turn */
	enum twins_phase phase;
	uint64_t suspects[SUSPECTS_MAX];
	uint32_t suspect_count;
	struct twins_look *look;
	struct twins_look own; /* of a suspect */
	struct twins_look *q;  /* of this turn: one of these two */

	uint64_t base; /* of the segment */
	uint32_t pair, end;
	struct disk_req reqs[2];
	bool split; /* the run could not be read whole */
	struct twins_fix fixes[2];
	uint32_t fix, fix_count;
	uint8_t *halves[2]; /* RUN_PAGES pages each */
	uint8_t *proof;
};

static void twins_step(struct op *op);

int twins_open(struct store *s, struct twins **ret)
{
	struct twins *t = calloc(1, sizeof(*t));
	uint8_t *arena = aligned_alloc(PAGE_BYTES, (2 * RUN_PAGES + 3) * PAGE_BYTES);

	if (t == NULL || arena == NULL) {
		free(t);
		free(arena);
		return -ERR_NOMEM;
	}
	t->s = s;
	op_init(&t->op, s->env->ready, twins_step);
	t->halves[0] = arena;
	t->halves[1] = arena + RUN_PAGES * PAGE_BYTES;
	t->fixes[0].data = arena + 2 * RUN_PAGES * PAGE_BYTES;
	t->fixes[1].data = t->fixes[0].data + PAGE_BYTES;
	t->proof = t->fixes[1].data + PAGE_BYTES;
	*ret = t;
	return 0;
}

void twins_close(struct twins **tp)
{
	struct twins *t = *tp;

	*tp = NULL;
	if (t == NULL)
		return;
	if (!t->s->abandoned)
		op_unqueue(&t->op);
	free(t->halves[0]);
	free(t);
}

void twins_suspect(struct twins *t, uint64_t page)
{
	if (t->s->opts.read_only || t->suspect_count == SUSPECTS_MAX)
		return;
	for (uint32_t i = 0; i < t->suspect_count; i++)
		if (t->suspects[i] == page)
			return;
	t->suspects[t->suspect_count++] = page;
	fold_kick(&t->s->fold_queue);
}

void twins_look(struct twins *t, struct twins_look *q)
{
	assert(completion_armed(&q->done) && t->look == NULL);
	t->look = q;
	fold_kick(&t->s->fold_queue);
}

void twins_fail(struct twins *t)
{
	struct twins_look *q = t->look;

	if (t->done != NULL || q == NULL)
		return; /* the turn ends by itself */
	t->look = NULL;
	completion_fire(&q->done, -ERR_FAILED);
}

bool twins_wait(const struct twins *t)
{
	return t->suspect_count > 0 || t->look != NULL;
}

/* The next segment with pages, from q->segment on. */
static bool segment_find(const struct space *sp, struct twins_look *q)
{
	for (; q->segment < space_segment_count(sp); q->segment++, q->pair = 0)
		if (space_segment_kind(sp, q->segment) == SEGMENT_META)
			return true;
	q->end = true;
	return false;
}

static uint64_t half_bytes(const struct twins *t)
{
	return space_segment_bytes(t->s->space) / 2;
}

static void half_read(struct twins *t, uint32_t half, uint32_t pair, uint32_t count)
{
	completion_arm(&t->reqs[half].done, &t->op, BIT_HALF(half));
	disk_io(t->s->disk, &t->reqs[half], DISK_READ, 0,
		t->base + half * half_bytes(t) + (uint64_t)pair * PAGE_BYTES,
		t->halves[half] + pair % RUN_PAGES * PAGE_BYTES, (uint64_t)count * PAGE_BYTES);
	t->q->bytes += (uint64_t)count * PAGE_BYTES;
}

void twins_run(struct twins *t, struct completion *done)
{
	const struct space *sp = t->s->space;

	assert(t->done == NULL && twins_wait(t));
	t->done = done;
	t->q = t->look;
	if (t->suspect_count > 0) {
		uint64_t page = t->suspects[--t->suspect_count], bytes = space_segment_bytes(sp);

		t->own = (struct twins_look){.segment = (uint32_t)(page / bytes),
					     .pair = (uint32_t)(page % half_bytes(t) / PAGE_BYTES) /
						     RUN_PAGES * RUN_PAGES};
		t->q = &t->own;
	}
	t->phase = TWINS_PAIR;
	t->pair = t->end = 0;
	t->split = false;
	if (segment_find(sp, t->q)) {
		t->base = space_segment_off(sp, t->q->segment);
		t->pair = t->q->pair;
		t->end = t->pair + RUN_PAGES;
		t->phase = TWINS_RUN;
		half_read(t, 0, t->pair, RUN_PAGES);
		half_read(t, 1, t->pair, RUN_PAGES);
	}
	op_wake(&t->op);
}

/* --- judging --- */

/* What memory has of it; NULL: nothing that is as on the disk.  TW1 */
static const uint8_t *page_in_memory(const struct twins *t, uint64_t page)
{
	const struct map_cache *c = t->s->cache;

	for (uint32_t i = 0; i < c->page_count; i++) {
		const struct cpage *p = &c->pages[i].page;

		if (p->map != NULL && p->address == page && !p->dirty && !p->loading &&
		    (!p->map->borrowed || SEEDED_BUG(t->s->opts.mutant, STORE_MUTANT_REPAIR_FREED)) &&
		    page_is_whole(p->image, page, &t->s->uuid))
			return p->image;
	}
	return NULL;
}

static uint64_t birth_of(const uint8_t *page)
{
	return ((const struct disk_page *)(const void *)page)->birth;
}

static void fix_add(struct twins *t, uint64_t at, uint64_t page, const uint8_t *good, bool was_bad)
{
	struct twins_fix *x = &t->fixes[t->fix_count++];

	x->at = at;
	x->page = page;
	x->was_bad = was_bad;
	memcpy(x->data, good, PAGE_BYTES);
}

/* Page `page`, in use, as it was read, and its second copy (NULL: its place is not free). */
static void page_judge(struct twins *t, uint64_t page, const uint8_t *is, const uint8_t *copy)
{
	const struct uuid *store = &t->s->uuid;
	bool whole = page_is_whole(is, page, store);
	bool copy_whole = copy != NULL && page_is_whole(copy, page, store);
	const uint8_t *good = whole ? is : NULL;

	if (whole && (copy == NULL || memcmp(is, copy, PAGE_BYTES) == 0))
		return;
	if (whole && copy_whole) {
		uint64_t a = birth_of(is), b = birth_of(copy);

		good = a > b ? is : a < b ? copy : NULL;
	} else if (copy_whole) {
		good = copy;
	}
	if (!whole || copy_whole) {
		const uint8_t *known = page_in_memory(t, page);

		if (known != NULL && (good == NULL || birth_of(known) >= birth_of(good)))
			good = known;
	}
	if (good == NULL) {
		t->q->bad += !whole && !space_is_pinned(t->s->space, page);
		return;
	}
	if (memcmp(good, is, PAGE_BYTES) != 0)
		fix_add(t, page, page, good, true);
	if (copy != NULL && memcmp(good, copy, PAGE_BYTES) != 0)
		fix_add(t, page_twin(page, 2 * half_bytes(t)), page, good, false);
}

/* TW2 */
static void pair_judge(struct twins *t)
{
	const struct space *sp = t->s->space;

	t->fix = t->fix_count = 0;
	for (uint32_t h = 0; h < 2; h++) {
		uint64_t page = t->base + h * half_bytes(t) + (uint64_t)t->pair * PAGE_BYTES;
		const uint8_t *is = t->halves[h] + t->pair % RUN_PAGES * PAGE_BYTES;
		const uint8_t *copy = t->halves[1 - h] + t->pair % RUN_PAGES * PAGE_BYTES;

		if (space_page_is_used(sp, page))
			page_judge(t, page, is, space_twin_is_free(sp, page) ? copy : NULL);
	}
}

/* --- the turn --- */

static void turn_end(struct twins *t)
{
	struct completion *done = t->done;
	struct twins_look *q = t->q;
	int rc = t->s->failed ? -ERR_FAILED : 0;

	q->pair = t->end;
	if (!q->end && (uint64_t)q->pair * PAGE_BYTES >= half_bytes(t)) {
		q->segment++;
		q->pair = 0;
	}
	t->done = NULL;
	t->q = NULL;
	if (q == t->look) {
		t->look = NULL;
		completion_fire(&q->done, rc);
	}
	completion_fire(done, 0);
}

static void fix_io(struct twins *t, enum disk_kind kind, uint8_t *data)
{
	completion_arm(&t->reqs[0].done, &t->op, BIT_HALF(0));
	disk_io(t->s->disk, &t->reqs[0], kind, kind == DISK_WRITE ? DISK_FUA : 0,
		t->fixes[t->fix].at, data, PAGE_BYTES);
}

/* TW3 */
static void fix_proven(struct twins *t)
{
	const struct twins_fix *x = &t->fixes[t->fix++];
	bool right = t->reqs[0].done.rc == 0 && memcmp(t->proof, x->data, PAGE_BYTES) == 0;

	if (!x->was_bad)
		return;
	t->q->repaired += right;
	t->q->bad += !right;
	if (right)
		counter_add(t->s->env->counters, CTR_REPAIRS, 1);
	log_warn(t->s->env->log, "store", "the page at %llu of %s was corrupt: %s",
		 (unsigned long long)x->page, t->s->disk->name,
		 right ? "repaired" : "cannot rewrite it; using its second copy");
}

/* Judge pairs until something is to be done: false: the run is over. */
static bool pairs_step(struct twins *t)
{
	for (; t->pair < t->end; t->pair++) {
		if (t->split) {
			t->phase = TWINS_SINGLE;
			half_read(t, 0, t->pair, 1);
			half_read(t, 1, t->pair, 1);
			return true;
		}
		pair_judge(t);
		if (t->fix_count > 0) {
			t->phase = TWINS_WRITE;
			return true;
		}
	}
	return false;
}

static void twins_step(struct op *op)
{
	struct twins *t = container_of(op, struct twins, op);

	while (op->waits == 0 && t->done != NULL) { /* wait: the disk, a turn */
		if (t->s->failed) {
			turn_end(t);
			return;
		}
		switch (t->phase) {
		case TWINS_RUN:
			t->split = t->reqs[0].done.rc < 0 || t->reqs[1].done.rc < 0;
			t->phase = TWINS_PAIR;
			continue;
		case TWINS_PAIR:
			if (!pairs_step(t))
				turn_end(t);
			continue;
		case TWINS_SINGLE:
			for (uint32_t h = 0; h < 2; h++)
				if (t->reqs[h].done.rc < 0)
					memset(t->halves[h] + t->pair % RUN_PAGES * PAGE_BYTES, 0,
					       PAGE_BYTES);
			pair_judge(t);
			t->phase = TWINS_WRITE;
			continue;
		case TWINS_WRITE:
			if (t->fix == t->fix_count) {
				t->pair++;
				t->phase = TWINS_PAIR;
				continue;
			}
			t->phase = TWINS_PROVE;
			fix_io(t, DISK_WRITE, t->fixes[t->fix].data);
			continue;
		case TWINS_PROVE:
			if (t->reqs[0].done.rc < 0) {
				store_fail(t->s, -ERR_IO, "page repair write");
				continue;
			}
			t->phase = TWINS_PROVEN;
			fix_io(t, DISK_READ, t->proof);
			continue;
		case TWINS_PROVEN:
			fix_proven(t);
			t->phase = TWINS_WRITE;
			continue;
		}
	}
}
