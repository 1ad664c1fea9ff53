/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the store does for itself beside a write that a client waits for is bounded, whatever asks for it: counted
 * at the disk, between two durable writes, while a client writes without a pause.
 */
#include <stdlib.h>

#include "engine/base/err.h"
#include "engine/store/state/beside.h"
#include "tests/lib/test_main.h"
#include "tests/unit/store/snapshot_bench.h"

struct counting {
	struct disk disk, *inner;
	uint32_t reqs, reqs_most;
	uint64_t bytes, bytes_most;
};

static void counted_submit(struct disk *disk, struct disk_req *req)
{
	struct counting *c = container_of(disk, struct counting, disk);

	if (req->kind == DISK_WRITE && (req->flags & DISK_FUA) != 0) {
		c->reqs = 0;
		c->bytes = 0;
	} else if (req->kind == DISK_WRITE || req->kind == DISK_READ) {
		c->reqs++;
		c->bytes += req->bytes;
		c->reqs_most = c->reqs > c->reqs_most ? c->reqs : c->reqs_most;
		c->bytes_most = c->bytes > c->bytes_most ? c->bytes : c->bytes_most;
	}
	disk_submit(c->inner, req);
}

static const struct disk_ops counted_ops = {.submit = counted_submit};

static struct rb *started(struct counting *c, uint32_t mutant)
{
	struct rb *b = rb_open(41, mutant);

	memset(c, 0, sizeof(*c));
	c->disk = *b->f->disk;
	c->disk.ops = &counted_ops;
	c->inner = b->f->disk;
	b->f->disk = &c->disk;
	ck_assert_int_eq(rb_start(b), 0);
	return b;
}

static bool durable(void *ctx)
{
	struct rb *b = ctx;
	struct replica_status st;

	replica_status(b->r, &st);
	return st.durable.v == st.tail.v;
}

static void write_without_pause(struct rb *b, uint32_t n)
{
	struct replica_status st;

	for (uint32_t i = 0; i < n; i++) {
		struct record_extent e = {.volume = (uint32_t)rb_random(b) % RB_VOLUMES,
					  .block = rb_random(b) % RB_BLOCKS,
					  .count = 1};

		ck_assert_int_eq(rb_append_extents(b, &e, 1), 0);
		ck_assert(fake_run_until(b->f, SEC_NS, durable, b));
		replica_status(b->r, &st);
		ck_assert_int_eq(replica_commit(b->r, st.durable), 0);
	}
}

/* All that was written before must go home, and the whole map be written, for the snapshot. */
static void snapshot_while_writing(struct rb *b, struct counting *c)
{
	write_without_pause(b, 1200);
	c->reqs_most = 0;
	c->bytes_most = 0;
	ck_assert_int_eq(sb_create(b, 1), 0);
	write_without_pause(b, 1200);
	ck_assert_uint_eq(replica_snapshots_unpinned(b->r), 0);
}

START_TEST(beside_a_write_of_the_journal_little_else_is_begun)
{
	struct counting c;
	struct rb *b = started(&c, 0);

	snapshot_while_writing(b, &c);
	ck_assert_uint_gt(c.reqs_most, 0);
	ck_assert_uint_le(c.reqs_most, BESIDE_REQS);
	ck_assert_uint_le(c.bytes_most, BESIDE_BYTES);
	rb_close(&b);
}
END_TEST

START_TEST(a_store_that_holds_nothing_back_is_found)
{
	struct counting c;
	struct rb *b = started(&c, STORE_MUTANT_NOT_BESIDE);

	snapshot_while_writing(b, &c);
	ck_assert_uint_gt(c.reqs_most, 2 * BESIDE_REQS);
	rb_close(&b);
}
END_TEST

START_TEST(nothing_is_held_back_while_nobody_writes)
{
	struct counting c;
	struct rb *b = started(&c, 0);
	struct fake_wait wait;

	write_without_pause(b, 1200);
	fake_run_for(b->f, 5 * MS_NS);
	c.reqs_most = 0;
	replica_fold(b->r, fake_arm(b->f, &wait));
	ck_assert_int_eq(fake_wait(b->f, &wait), 0);
	ck_assert_uint_gt(c.reqs_most, 2 * BESIDE_REQS);
	rb_close(&b);
}
END_TEST

Suite *make_suite(SRunner *sr)
{
	Suite *s = suite_create("store/beside");
	TCase *t = tcase_create("beside");

	tcase_set_timeout(t, 60);
	tcase_add_test(t, beside_a_write_of_the_journal_little_else_is_begun);
	tcase_add_test(t, a_store_that_holds_nothing_back_is_found);
	tcase_add_test(t, nothing_is_held_back_while_nobody_writes);
	suite_add_tcase(s, t);
	return s;
}
