/* SPDX-License-Identifier: Apache-2.0 */
/*
 * engine/shard/ops/verify_row.c
 * Purpose.     Rows of a snapshot's trees: read here, told to a peer, compared with a peer's.
 * Invariants.  VR1 Only content counts: a hole, and a block or subtree of zeroes, are the same.
 *              VR2 What is not known differs: the walk then looks below.
 * States.      OPEN -> READ -> done.
 * Failure.     In the row: -ERR_NOT_FOUND (no such snapshot or volume here, yet), what the store says.
 */
#include <stdlib.h>
#include <string.h>

#include "engine/base/crc.h"
#include "engine/base/err.h"
#include "engine/shard/ops/verify.h"
#include "engine/store/unverified.h"
#include "proto/cursor.h"

#define WAIT 1u

enum { QUERY_OPEN, QUERY_READ };

_Static_assert(48 + VERIFY_CHILDREN * 8 <= LINK_VIEW_BYTES_MAX, "a row fits a message");
_Static_assert(2 * VERIFY_CHILDREN == REPLICA_PAGE_CHILDREN, "two rows are a page");

static bool is_hash(uint32_t level)
{
	return level == VERIFY_HASH_LEAF || level == VERIFY_HASH_CHUNK;
}

/* --- bytes --- */

uint32_t verify_ask_encode(uint8_t out[LINK_VIEW_BYTES_MAX], const struct verify_ask *m)
{
	struct cursor c;

	cursor_init(&c, out, LINK_VIEW_BYTES_MAX);
	put_u64(&c, m->question);
	put_bytes(&c, m->group.b, sizeof(m->group.b));
	put_bytes(&c, m->snapshot.b, sizeof(m->snapshot.b));
	put_u32(&c, m->volume);
	put_u32(&c, m->level);
	put_u32(&c, m->row);
	put_u32(&c, 0);
	put_u64(&c, m->index);
	return (uint32_t)(c.at - out);
}

int verify_ask_decode(const uint8_t *in, uint32_t bytes, struct verify_ask *ret)
{
	struct cursor c;
	uint32_t zero;

	cursor_init_read(&c, in, bytes);
	ret->question = get_u64(&c);
	get_bytes(&c, ret->group.b, sizeof(ret->group.b));
	get_bytes(&c, ret->snapshot.b, sizeof(ret->snapshot.b));
	ret->volume = get_u32(&c);
	ret->level = get_u32(&c);
	ret->row = get_u32(&c);
	zero = get_u32(&c);
	ret->index = get_u64(&c);
	if (!cursor_ok(&c) || cursor_left(&c) != 0 || zero != 0 ||
	    (ret->level > REPLICA_LEVELS_MAX && ret->level < VERIFY_CONFIRM) ||
	    ret->level > VERIFY_ROOT ||
	    ret->row >= (ret->level == 0		   ? LEAF_BLOCKS / VERIFY_BLOCKS
			 : ret->level == VERIFY_HASH_CHUNK ? LEAF_CHUNKS
							   : 2))
		return -ERR_PROTOCOL;
	return 0;
}

uint32_t verify_row_encode(uint8_t out[LINK_VIEW_BYTES_MAX], const struct verify_row *m)
{
	struct cursor c;

	cursor_init(&c, out, LINK_VIEW_BYTES_MAX);
	put_u64(&c, m->question);
	put_u64(&c, (uint64_t)(int64_t)m->rc);
	put_u64(&c, m->present);
	put_u64(&c, m->known);
	put_bytes(&c, m->digests, sizeof(m->digests));
	return (uint32_t)(c.at - out);
}

int verify_row_decode(const uint8_t *in, uint32_t bytes, struct verify_row *ret)
{
	struct cursor c;
	int64_t rc;

	cursor_init_read(&c, in, bytes);
	ret->question = get_u64(&c);
	rc = (int64_t)get_u64(&c);
	ret->rc = (int32_t)rc;
	ret->present = get_u64(&c);
	ret->known = get_u64(&c);
	get_bytes(&c, ret->digests, sizeof(ret->digests));
	return cursor_ok(&c) && cursor_left(&c) == 0 && rc <= 0 && rc >= -1000 ? 0 : -ERR_PROTOCOL;
}

/* --- what differs --- */

uint64_t verify_row_differs(const struct verify_row *a, const struct verify_row *b, uint32_t level)
{
	uint64_t ret = 0;

	for (uint32_t i = 0; i < (level == 0 ? VERIFY_BLOCKS : VERIFY_CHILDREN); i++) {
		uint64_t bit = 1ull << i;
		bool same;

		if (level == 0)
			same = ((a->present ^ b->present) & bit) == 0 && a->crcs[i] == b->crcs[i];
		else if (is_hash(level))
			same = a->digests[i] == b->digests[i];
		else /* VR2; what is not present is known to be nothing */
			same = ((a->present & ~a->known) & bit) == 0 &&
			       ((b->present & ~b->known) & bit) == 0 &&
			       a->digests[i] == b->digests[i];
		if (!same)
			ret |= bit;
	}
	return ret;
}

/* --- the own store --- */

static void query_step(struct op *op);

void verify_query(struct conductor *c, struct verify_query *q, struct completion *done)
{
	struct replica *r = replica_find(c->store, &q->ask.group);

	op_init(&q->op, c->env->ready, query_step);
	q->c = c;
	q->done = done;
	q->snap = NULL;
	q->phase = QUERY_OPEN;
	q->row = (struct verify_row){.question = q->ask.question};
	q->read_bytes = 0;
	if (r != NULL && q->ask.level == VERIFY_CONFIRM) {
		replica_set_unverified(r, false);
		completion_fire(done, 0);
		return;
	}
	if (r == NULL || !conductor_attach(c)) {
		q->row.rc = r == NULL ? -ERR_NOT_FOUND : -ERR_CLOSED;
		completion_fire(done, 0);
		return;
	}
	completion_arm(&q->opened, &q->op, WAIT);
	replica_snapshot_open(r, &q->ask.snapshot, &q->snap, &q->opened);
}

static void query_end(struct verify_query *q, int rc)
{
	struct completion *done = q->done;

	q->row.rc = rc;
	q->is_hashing = false;
	if (q->snap != NULL)
		replica_snapshot_close(&q->snap);
	conductor_detach(q->c);
	completion_fire(done, 0); /* last: q is the caller's again */
}

/* true: it waits. */
static bool query_read(struct verify_query *q)
{
	const struct verify_ask *a = &q->ask;

	if (a->level == VERIFY_ROOT) {
		const struct group *g = conductor_group(q->c, &a->group);
		const struct replica *r = replica_find(q->c->store, &a->group);
		struct group_integrity integrity = {0};

		if (g != NULL)
			unreadable_fill(g, &integrity);
		q->row.present = g != NULL && (damage_is_known(g) || integrity.range_count > 0);
		q->row.known = r != NULL && replica_is_unverified(r);
		q->row.digests[0] = snapshot_digest(q->snap);
		return false;
	}
	if (a->level == 0 || is_hash(a->level)) {
		memset(&q->sums, 0, sizeof(q->sums));
		q->sums.volume = a->volume;
		q->sums.leaf = a->index;
		completion_arm(&q->sums.done, &q->op, WAIT);
		snapshot_sums(q->snap, &q->sums);
		return true;
	}
	memset(&q->page, 0, sizeof(q->page));
	q->page.volume = a->volume;
	q->page.level = a->level;
	q->page.index = a->index;
	completion_arm(&q->page.done, &q->op, WAIT);
	snapshot_page(q->snap, &q->page);
	return true;
}

static int query_fill(struct verify_query *q)
{
	const uint32_t zeroes = crc32c_block_of_zeroes(), row = q->ask.row;

	if (q->ask.level == 0) {
		for (uint32_t i = 0; i < VERIFY_BLOCKS && q->sums.done.rc == 0; i++) {
			uint32_t at = row * VERIFY_BLOCKS + i;

			if ((q->sums.data[at / 64] >> at % 64 & 1) == 0 ||
			    q->sums.crcs[at] == zeroes)
				continue; /* VR1 */
			q->row.present |= 1ull << i;
			q->row.crcs[i] = q->sums.crcs[at];
		}
		return q->sums.done.rc;
	}
	if (q->page.done.rc < 0)
		return q->page.done.rc;
	q->row.present = q->page.present >> row * VERIFY_CHILDREN & UINT32_MAX;
	q->row.known = q->page.known >> row * VERIFY_CHILDREN & UINT32_MAX;
	memcpy(q->row.digests, &q->page.digests[row * VERIFY_CHILDREN], sizeof(q->row.digests));
	return 0;
}

static void query_step(struct op *op)
{
	struct verify_query *q = container_of(op, struct verify_query, op);

	if (op->waits != 0)
		return; /* wait: the snapshot, a page */
	if (q->phase == QUERY_READ) {
		int rc = is_hash(q->ask.level) ? verify_hash_step(q, WAIT) : query_fill(q);

		if (rc <= 0)
			query_end(q, rc);
		return;
	}
	if (q->opened.rc < 0) {
		query_end(q, q->opened.rc);
		return;
	}
	q->phase = QUERY_READ;
	if (!query_read(q))
		query_end(q, 0);
}
