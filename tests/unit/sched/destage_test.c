/* SPDX-License-Identifier: Apache-2.0 */
/* The rate of destaging beside a database, on a disk where the two compete for operations. */

#include "engine/base/saturate.h"
#include "engine/sched/destage.h"
#include "tests/lib/test_main.h"

#define DISK_IOS_MS 30u

static struct sched_destage rate;
static struct mono_ns now;

struct outcome {
	uint64_t operations, longest_pause_ns;
};

/* The journal is written each millisecond.  `unpaced` reads, as of map pages, are charged but never wait. */
static struct outcome run(uint64_t ns, uint32_t unpaced)
{
	struct outcome o = {0};

	for (uint64_t end = now.v + ns, last = now.v; now.v < end;) {
		uint32_t count = 0;

		for (; count < DISK_IOS_MS && !sched_destage_is_paused(&rate, now); count++)
			sched_destage_charge(&rate, BLOCK_BYTES, now);
		for (uint32_t i = 0; i < unpaced; i++)
			sched_destage_charge(&rate, BLOCK_BYTES, now);
		o.operations += count;
		last = count > 0 ? now.v : last;
		o.longest_pause_ns = max_u64(o.longest_pause_ns, now.v - last);
		now.v += MS_NS;
		sched_destage_sample(&rate, BLOCK_BYTES, (1 + count) * MS_NS / 4, now);
	}
	return o;
}

static void setup(void)
{
	now.v = 10 * SEC_NS;
	rate = (struct sched_destage){.contended = true};
	(void)run(10 * SEC_NS, 0);
}

START_TEST(destaging_yields_but_keeps_more_operations_than_the_journal)
{
	struct outcome o = run(10 * SEC_NS, 0);

	ck_assert_uint_gt(o.operations, 10000);
	ck_assert_uint_lt(o.operations, 30000);
	ck_assert_uint_le(o.longest_pause_ns, 2 * SCHED_INTERVAL_NS);
}
END_TEST

START_TEST(it_does_not_repay_what_it_did_while_the_client_paused)
{
	static const uint64_t pauses_ms[] = {100, 500, 2500, 5000};

	rate.contended = false;
	ck_assert_uint_eq(run(pauses_ms[_i] * MS_NS, 0).operations, pauses_ms[_i] * DISK_IOS_MS);
	rate.contended = true;
	ck_assert_uint_le(run(60 * SEC_NS, 0).longest_pause_ns, 2 * SCHED_ACTIVE_NS);
}
END_TEST

START_TEST(reads_that_are_not_paced_do_not_stop_it)
{
	ck_assert_uint_le(run(10 * SEC_NS, DISK_IOS_MS).longest_pause_ns, 2 * SCHED_ACTIVE_NS);
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("sched/destage");
	TCase *c = tcase_create("destage");

	tcase_add_checked_fixture(c, setup, NULL);
	tcase_add_test(c, destaging_yields_but_keeps_more_operations_than_the_journal);
	tcase_add_loop_test(c, it_does_not_repay_what_it_did_while_the_client_paused, 0, 4);
	tcase_add_test(c, reads_that_are_not_paced_do_not_stop_it);
	suite_add_tcase(s, c);
	return s;
}
