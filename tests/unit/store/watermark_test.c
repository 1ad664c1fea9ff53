/* SPDX-License-Identifier: Apache-2.0 */
/* Which watermarks the next process finds. */
#include <stdlib.h>

#include "engine/store/watermark.h"
#include "tests/lib/test_main.h"
#include "tests/unit/store/replica_bench.h"

static uint64_t memory[WATERMARK_BYTES / sizeof(uint64_t)];

static uint64_t durable(const struct rb *b)
{
	struct replica_status st;

	replica_status(b->r, &st);
	return st.durable.v;
}

static void write_some(struct rb *b)
{
	rb_work(b, 10);
	rb_settle(b);
}

/* The memory is detached during the crash, which would clear it. */
static void restart(struct rb *b, void *host_memory)
{
	b->f->disk->host_memory = NULL;
	rb_crash(b);
	b->f->disk->host_memory = host_memory;
	b->f->disk->host_memory_bytes = WATERMARK_BYTES;
	ck_assert_int_eq(rb_reopen(b), 0);
}

static struct rb *open_with_watermark(void)
{
	struct rb *b = rb_open(1, 0);

	ck_assert_int_eq(rb_start(b), 0);
	restart(b, memory);
	write_some(b);
	watermark_raise(b->r);
	ck_assert_uint_eq(watermark_get(b->r).v, 0);
	watermark_set(b->r);
	ck_assert_uint_eq(watermark_get(b->r).v, durable(b));
	return b;
}

static void finish(struct rb *b)
{
	b->f->disk->host_memory = NULL;
	rb_crash(b);
	rb_close(&b);
}

START_TEST(a_restart_keeps_the_watermark_and_the_lineage)
{
	struct rb *b = open_with_watermark();
	uint64_t lineage = watermark_lineage(b->store), mark;

	write_some(b);
	watermark_raise(b->r);
	mark = durable(b);
	restart(b, memory);
	restart(b, memory);
	ck_assert_uint_eq(watermark_get(b->r).v, mark);
	ck_assert_uint_eq(watermark_lineage(b->store), lineage);
	finish(b);
}
END_TEST

START_TEST(an_older_copy_does_not_lower_the_watermark)
{
	struct rb *b = open_with_watermark();
	uint8_t **copy = sim_disk_save(b->f->sim_disk);
	uint64_t mark;

	write_some(b);
	watermark_raise(b->r);
	mark = durable(b);
	b->f->disk->host_memory = NULL;
	rb_crash(b);
	sim_disk_load_take(b->f->sim_disk, &copy);
	b->f->disk->host_memory = memory;
	ck_assert_int_eq(rb_reopen(b), 0);
	ck_assert_uint_lt(durable(b), mark);
	watermark_raise(b->r);
	ck_assert_uint_eq(watermark_get(b->r).v, mark);
	finish(b);
}
END_TEST

START_TEST(a_store_that_was_opened_elsewhere_has_no_watermark)
{
	struct rb *b = open_with_watermark();
	uint64_t lineage = watermark_lineage(b->store);

	restart(b, NULL);
	ck_assert_uint_ne(watermark_lineage(b->store), lineage);
	restart(b, memory);
	ck_assert_uint_eq(watermark_get(b->r).v, 0);
	ck_assert_uint_ne(watermark_lineage(b->store), lineage);
	finish(b);
}
END_TEST

START_TEST(a_replica_does_not_inherit_the_watermark_of_a_deleted_one)
{
	struct rb *b = open_with_watermark();
	struct fake_wait wait;

	replica_delete(b->store, &b->group, fake_arm(b->f, &wait));
	ck_assert_int_eq(fake_wait(b->f, &wait), 0);
	replica_create(b->store, &b->group, "g", fake_arm(b->f, &wait));
	ck_assert_int_eq(fake_wait(b->f, &wait), 0);
	ck_assert_uint_eq(watermark_get(replica_find(b->store, &b->group)).v, 0);
	finish(b);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *suite = suite_create("store-watermark");
	TCase *tcase = tcase_create("watermark");

	tcase_set_timeout(tcase, 60);
	tcase_add_test(tcase, a_restart_keeps_the_watermark_and_the_lineage);
	tcase_add_test(tcase, an_older_copy_does_not_lower_the_watermark);
	tcase_add_test(tcase, a_store_that_was_opened_elsewhere_has_no_watermark);
	tcase_add_test(tcase, a_replica_does_not_inherit_the_watermark_of_a_deleted_one);
	suite_add_tcase(suite, tcase);
	return suite;
}
