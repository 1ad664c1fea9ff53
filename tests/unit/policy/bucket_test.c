/* SPDX-License-Identifier: Apache-2.0 */
#include "engine/sched/policy/bucket.h"
#include "tests/lib/test_main.h"

#define MIB (1ull << 20)

/* Take pieces whenever it says so; bytes in `seconds`. */
static uint64_t run(struct bucket *b, struct mono_ns *now, uint64_t seconds, uint64_t piece)
{
	uint64_t end = now->v + seconds * SEC_NS, before = bucket_taken(b);

	while (now->v < end) {
		uint64_t wait = bucket_wait_ns(b, *now);

		if (wait == 0)
			bucket_take(b, *now, piece);
		now->v += wait > 0 ? wait : 1000;
	}
	return bucket_taken(b) - before;
}

START_TEST(without_a_limit_nothing_waits)
{
	struct bucket b = {0};
	struct mono_ns now = {1};

	for (uint32_t i = 0; i < 1000; i++) {
		bucket_take(&b, now, 1ull << 40);
		ck_assert_uint_eq(bucket_wait_ns(&b, now), 0);
	}
}
END_TEST

START_TEST(the_rate_is_kept_whatever_the_pieces)
{
	static const uint64_t pieces[] = {100, 4096, MIB, 7 * MIB};

	for (uint32_t i = 0; i < 4; i++) {
		struct bucket b = {0};
		struct mono_ns now = {SEC_NS};
		uint64_t bytes;

		bucket_limit(&b, now, 10 * MIB);
		bytes = run(&b, &now, 10, pieces[i]);
		ck_assert_uint_ge(bytes, 99 * MIB);
		ck_assert_uint_le(bytes, 101 * MIB + pieces[i]);
	}
}
END_TEST

START_TEST(what_was_not_used_is_not_saved_up)
{
	struct bucket b = {0};
	struct mono_ns now = {SEC_NS};

	bucket_limit(&b, now, 10 * MIB);
	now.v += 1000 * SEC_NS;
	ck_assert_uint_le(run(&b, &now, 1, 4096), 10 * MIB + MIB);
}
END_TEST

START_TEST(a_new_rate_holds_at_once)
{
	struct bucket b = {0};
	struct mono_ns now = {SEC_NS};

	bucket_limit(&b, now, 1000);
	bucket_take(&b, now, 20000); /* 20 s */
	bucket_limit(&b, now, 100 * MIB);
	ck_assert_uint_lt(bucket_wait_ns(&b, now), MS_NS);
	bucket_take(&b, now, 10 * MIB);
	bucket_limit(&b, now, 0);
	ck_assert_uint_eq(bucket_wait_ns(&b, now), 0);
}
END_TEST

START_TEST(no_wait_is_for_ever)
{
	struct bucket b = {0};
	struct mono_ns now = {SEC_NS};

	bucket_limit(&b, now, 1);
	bucket_take(&b, now, UINT64_MAX / 2);
	ck_assert_uint_le(bucket_wait_ns(&b, now), 60 * SEC_NS);
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("policy/bucket");
	TCase *c = tcase_create("bucket");

	tcase_add_test(c, without_a_limit_nothing_waits);
	tcase_add_test(c, the_rate_is_kept_whatever_the_pieces);
	tcase_add_test(c, what_was_not_used_is_not_saved_up);
	tcase_add_test(c, a_new_rate_holds_at_once);
	tcase_add_test(c, no_wait_is_for_ever);
	suite_add_tcase(s, c);
	return s;
}
