/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tools/lib/attach/errand.c
 * Purpose.     Keep every request until its answer, and send it again so that nothing is undone.
 * Invariants.  E1  An errand is sent only when no earlier change of bytes in its range is unanswered.  So two changes
 *                  of a block are never on their way at once, and sending one again cannot undo a later one that was
 *                  answered; and nothing is read that a failover could still take back.
 *              E2  READY errands leave in the order they came.
 * Ownership.   Errands are borrowed from errands_add to errands_remove.
 * Limits.      ERRANDS_MAX; the front door has fewer requests than that.
 */
#include "tools/lib/attach/errand.h"

#include <string.h>

#include "engine/base/assert.h"

static bool is_change(const struct volume_io *io)
{
	return io->kind == VOLUME_WRITE || io->kind == VOLUME_TRIM || io->kind == VOLUME_ZERO;
}

static bool overlap(const struct volume_io *a, const struct volume_io *b)
{
	return a->off < b->off + b->bytes && b->off < a->off + a->bytes;
}

/* E1 */
static bool must_wait(const struct errands *q, struct errand *e)
{
	const struct volume_io *io = errand_io(e);

	if (io->kind == VOLUME_FLUSH || io->kind == VOLUME_STATUS)
		return false; /* they are about what was answered before they came */
	LIST_FOR_EACH(n, &q->changes) {
		struct errand *earlier = container_of(n, struct errand, change);

		if (earlier->number >= e->number)
			return false;
		if (overlap(errand_io(earlier), io))
			return true;
	}
	return false;
}

void errands_init(struct errands *q)
{
	memset(q, 0, sizeof(*q));
	list_init(&q->all);
	list_init(&q->changes);
	list_init(&q->held);
	list_init(&q->ready);
}

void errands_add(struct errands *q, struct volume_io *io)
{
	struct errand *e = (struct errand *)(void *)io->private;

	assert(q->count < ERRANDS_MAX);
	memset(e, 0, sizeof(*e));
	while (q->slots[q->next % ERRANDS_MAX] != NULL)
		q->next++;
	e->number = q->next++;
	q->slots[e->number % ERRANDS_MAX] = e;
	q->count++;
	list_push_back(&q->all, &e->all);
	e->state = must_wait(q, e) ? ERRAND_HELD : ERRAND_READY;
	list_push_back(e->state == ERRAND_HELD ? &q->held : &q->ready, &e->turn);
	q->change_count += is_change(io);
	if (is_change(io))
		list_push_back(&q->changes, &e->change);
}

struct errand *errands_send(struct errands *q, struct mono_ns now)
{
	struct list_link *n = list_pop_front(&q->ready);
	struct errand *e;

	if (n == NULL)
		return NULL;
	e = container_of(n, struct errand, turn);
	assert(e->state == ERRAND_READY);
	assert(!must_wait(q, e)); /* E1 */
	e->state = ERRAND_SENT;
	e->sent = now;
	e->covered = 0;
	e->rc = 0;
	return e;
}

struct errand *errands_find(const struct errands *q, uint64_t number)
{
	struct errand *e = q->slots[number % ERRANDS_MAX];

	return e != NULL && e->number == number && e->state == ERRAND_SENT ? e : NULL;
}

void errands_remove(struct errands *q, struct errand *e)
{
	assert(q->slots[e->number % ERRANDS_MAX] == e);
	q->slots[e->number % ERRANDS_MAX] = NULL;
	q->count--;
	list_remove(&e->all);
	if (list_linked(&e->turn))
		list_remove(&e->turn);
	if (!list_linked(&e->change))
		return;
	list_remove(&e->change);
	q->change_count--;
	LIST_FOR_EACH_SAFE(n, &q->held) {
		struct errand *h = container_of(n, struct errand, turn);

		if (must_wait(q, h))
			continue;
		list_remove(&h->turn);
		h->state = ERRAND_READY;
		list_push_back(&q->ready, &h->turn);
	}
}

void errands_again(struct errands *q)
{
	while (list_pop_front(&q->ready) != NULL)
		;
	LIST_FOR_EACH(n, &q->all) {
		struct errand *e = container_of(n, struct errand, all);

		if (e->state == ERRAND_HELD)
			continue;
		e->state = ERRAND_READY;
		list_push_back(&q->ready, &e->turn); /* E2 */
	}
}

void errands_answer_all(struct errands *q, int rc)
{
	while (!list_empty(&q->all)) {
		struct errand *e = container_of(list_first(&q->all), struct errand, all);

		errands_remove(q, e);
		completion_fire(&errand_io(e)->done, rc);
	}
}

struct mono_ns errands_oldest(const struct errands *q)
{
	LIST_FOR_EACH(n, &q->all) {
		struct errand *e = container_of(n, struct errand, all);

		if (e->state == ERRAND_SENT)
			return e->sent;
	}
	return (struct mono_ns){UINT64_MAX};
}
