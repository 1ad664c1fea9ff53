/* SPDX-License-Identifier: Apache-2.0 */
/* A group costs little memory: it shares read jobs, and returns what its journal has used. */
#include <sys/mman.h>
#include <unistd.h>

#include "engine/store/journal/journal_state.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"
#include "tests/lib/test_main.h"
#include "tests/unit/store/replica_bench.h"

#define SHARES (2 * READ_POOL_JOBS / READ_JOBS)

static uint32_t take_all(struct read_share *share)
{
	while (read_share_take(share) != NULL)
		;
	return share->held_count;
}

/* Each read ends, and the next one begins if it can. */
static void turn_over(struct read_share *share)
{
	while (share->held_count > 1)
		read_share_give(share,
				container_of(list_first(&share->held), struct read_job, link));
	(void)take_all(share);
}

START_TEST(busy_replicas_converge_on_equal_parts_of_the_read_pool)
{
	struct read_share shares[SHARES];
	struct read_pool *pool;

	ck_assert_int_eq(read_pool_open(&pool), 0);
	for (uint32_t i = 0; i < SHARES; i++) {
		ck_assert_int_eq(read_share_open(pool, &shares[i]), 0);
		/* Once the pool is empty, a replica still reads with its spare job. */
		ck_assert_uint_eq(take_all(&shares[i]), i < SHARES / 2 ? READ_JOBS : 1);
	}
	for (uint32_t i = 0; i < SHARES; i++)
		turn_over(&shares[i]);
	for (uint32_t i = 0; i < SHARES; i++)
		ck_assert_uint_eq(shares[i].held_count, READ_JOBS / 2);
	for (uint32_t i = 1; i < SHARES; i++)
		read_share_close(&shares[i]);
	ck_assert_uint_eq(take_all(&shares[0]), READ_JOBS);
	read_share_close(&shares[0]);
	read_pool_close(&pool);
}
END_TEST

/* Of the pages that lie wholly in the range. */
static uint32_t resident_pages(void *base, size_t bytes)
{
	size_t page = (size_t)sysconf(_SC_PAGESIZE);
	uint32_t count = 0;

	for (size_t at = -(uintptr_t)base % page; at + page <= bytes; at += page) {
		unsigned char state;

		ck_assert_int_eq(mincore((char *)base + at, page, &state), 0);
		count += state & 1u;
	}
	return count;
}

START_TEST(a_journal_returns_the_pages_that_its_queue_has_passed)
{
	struct rb *b = rb_open(1, 0);
	struct journal *j;

	ck_assert_int_eq(rb_start(b), 0);
	j = b->r->journal;
	while (j->head <= j->queue_mask)
		rb_work(b, 100);
	rb_settle(b);
	fake_run_for(b->f, 2 * SEC_NS);
	ck_assert_uint_eq(index_count(b->r->index), 0);
	ck_assert_uint_le(resident_pages(j->queue, (j->queue_mask + 1) * sizeof(*j->queue)), 3);
	rb_work(b, 100);
	rb_settle(b);
	rb_crash(b);
	ck_assert_int_eq(rb_reopen(b), 0);
	rb_check(b);
	rb_close(&b);
}
END_TEST

START_TEST(the_caches_make_room_for_groups)
{
	struct rb *b = rb_open(1, 0);
	uint32_t before;

	ck_assert_int_eq(rb_start(b), 0);
	before = write_cache_capacity(b->store->write_cache);
	for (uint8_t i = 1; i <= 20; i++) {
		struct fake_wait wait;

		replica_create(b->store, &(struct uuid){{0xee, i}}, "more", fake_arm(b->f, &wait));
		ck_assert_int_eq(fake_wait(b->f, &wait), 0);
	}
	ck_assert_uint_lt(write_cache_capacity(b->store->write_cache), before);
	rb_close(&b);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *s = suite_create("store/group-memory");
	TCase *t = tcase_create("group-memory");

	tcase_set_timeout(t, 120);
	tcase_add_test(t, busy_replicas_converge_on_equal_parts_of_the_read_pool);
	tcase_add_test(t, a_journal_returns_the_pages_that_its_queue_has_passed);
	tcase_add_test(t, the_caches_make_room_for_groups);
	suite_add_tcase(s, t);
	return s;
}
