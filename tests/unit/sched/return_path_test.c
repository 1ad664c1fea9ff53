/* SPDX-License-Identifier: Apache-2.0 */
/* The queue on the way back from a peer whose clock differs, drifts and jumps. */
#include <stdlib.h>

#include "engine/base/attr.h"
#include "engine/sched/return_path.h"
#include "tests/lib/test_main.h"

#define DELAY_NS (3 * MS_NS)
#define QUEUE_NS (20 * MS_NS)

static uint64_t measure(struct sched_return_path *p, uint64_t sent_ns, uint64_t peer_ns,
			uint64_t queue_ns)
{
	sched_return_path_sample(p, sched_timestamp((struct mono_ns){peer_ns}),
				 (struct mono_ns){sent_ns + DELAY_NS + queue_ns});
	return sched_return_path_queued_ns(p, 2 * DELAY_NS + queue_ns);
}

static const int64_t drifts_ppm[] = {0, 200, -200};

START_TEST(the_queue_is_found_for_an_hour_if_it_drains_once_a_second)
{
	struct sched_return_path p = {0};

	for (int64_t ms = 1000; ms < 3600000; ms += 10) {
		uint64_t peer_ns = 77777 * MS_NS + (uint64_t)(ms * (1000000 + drifts_ppm[_i]));
		uint64_t queue_ns = ms % 1000 == 0 ? 0 : QUEUE_NS;
		uint64_t found_ns = measure(&p, (uint64_t)ms * MS_NS, peer_ns, queue_ns);

		if (found_ns > queue_ns + MS_NS / 5 || found_ns + MS_NS < queue_ns)
			ck_abort_msg("%llu ns after %lld ms", (unsigned long long)found_ns,
				     (long long)ms);
	}
}
END_TEST

START_TEST(a_jump_of_the_clock_is_never_taken_for_more_than_an_idle_round_trip)
{
	for (uint64_t jump_ns = 0; jump_ns < 3 * SEC_NS; jump_ns += 50 * MS_NS) {
		struct sched_return_path p = {0};

		(void)measure(&p, SEC_NS, SEC_NS, 0);
		(void)measure(&p, 2 * SEC_NS, 2 * SEC_NS + jump_ns, 0);
		ck_assert_uint_le(measure(&p, 3 * SEC_NS, 3 * SEC_NS + jump_ns, QUEUE_NS),
				  QUEUE_NS + 2 * DELAY_NS);
	}
}
END_TEST

START_TEST(a_peer_without_timestamps_has_no_queue)
{
	struct sched_return_path p = {0};

	for (uint64_t ns = SEC_NS; ns < 5 * SEC_NS; ns += 70 * MS_NS) {
		sched_return_path_sample(&p, 0, (struct mono_ns){ns});
		ck_assert_uint_eq(sched_return_path_queued_ns(&p, SEC_NS), 0);
	}
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("sched/return_path");
	TCase *c = tcase_create("return_path");

	tcase_add_loop_test(c, the_queue_is_found_for_an_hour_if_it_drains_once_a_second, 0,
			    ARRAY_COUNT(drifts_ppm));
	tcase_add_test(c, a_jump_of_the_clock_is_never_taken_for_more_than_an_idle_round_trip);
	tcase_add_test(c, a_peer_without_timestamps_has_no_queue);
	suite_add_tcase(s, c);
	return s;
}
