/* SPDX-License-Identifier: Apache-2.0 */
/* The heads that members remember (QUORUM P6): which one counts, and their bytes. */
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/quorum/fsm/heads.h"
#include "tests/lib/test_main.h"

static struct head head_of(uint8_t x, uint64_t epoch, uint64_t lsn, uint64_t told)
{
	struct head h = {.epoch = epoch,
			 .head = {lsn},
			 .commit = {lsn},
			 .newest = {told},
			 .told = {told},
			 .site = 1};

	memset(h.vg.b, x, sizeof(h.vg.b));
	return h;
}

START_TEST(the_newest_head_counts_in_whatever_order_they_come)
{
	struct head all[] = {head_of(1, 3, 9000, 5), head_of(1, 2, 70000, 9),
			     head_of(1, 3, 8000, 7), head_of(1, 3, 9000, 6)};
	struct heads *h;

	for (uint32_t first = 0; first < 4; first++) {
		ck_assert_int_eq(heads_open(&h), 0);
		for (uint32_t i = 0; i < 4; i++)
			(void)heads_learn(h, &all[(first + i) % 4]);
		ck_assert_uint_eq(heads_count(h), 1);
		ck_assert_uint_eq(heads_at(h, 0)->epoch, 3);
		ck_assert_uint_eq(heads_at(h, 0)->head.v, 9000);
		ck_assert_uint_eq(heads_at(h, 0)->told.v, 6);
		heads_close(&h);
	}
}
END_TEST

START_TEST(a_last_word_is_not_taken_back)
{
	struct head last = head_of(1, 3, 9000, 5), late = head_of(1, 3, 9000, 8);
	struct heads *h;

	last.final = true;
	ck_assert_int_eq(heads_open(&h), 0);
	ck_assert(heads_learn(h, &late));
	ck_assert(heads_learn(h, &last));
	ck_assert(!heads_learn(h, &late));
	ck_assert(heads_find(h, &last.vg)->final);
	late.epoch = 4; /* it serves again */
	ck_assert(heads_learn(h, &late));
	ck_assert(!heads_find(h, &last.vg)->final);
	heads_close(&h);
}
END_TEST

START_TEST(only_what_changed_is_encoded_and_all_of_it_is_read_back)
{
	uint8_t *data = malloc(HEADS_BYTES_MAX);
	struct heads *a, *b;
	uint64_t version;
	uint32_t bytes;

	ck_assert_int_eq(heads_open(&a), 0);
	ck_assert_int_eq(heads_open(&b), 0);
	ck_assert_uint_eq(heads_encode(a, 0, data), 0);
	for (uint8_t i = 200; i > 0; i--) {
		struct head h = head_of(i, i, i * 4096u, i);

		ck_assert(heads_learn(a, &h));
	}
	bytes = heads_encode(a, 0, data);
	ck_assert(heads_is(data, bytes));
	ck_assert_int_eq(heads_decode(b, data, bytes), 200);
	ck_assert_int_eq(heads_decode(b, data, bytes), 0);
	for (uint32_t i = 0; i < 200; i++) /* every member, but not the trailing padding */
		ck_assert_mem_eq(heads_at(a, i), heads_at(b, i),
				 offsetof(struct head, final) + sizeof(bool));
	version = heads_version(a);
	ck_assert(
		heads_learn(a, &(struct head){.vg = heads_at(a, 5)->vg, .epoch = 900, .site = 2}));
	bytes = heads_encode(a, version, data);
	ck_assert_int_eq(heads_decode(b, data, bytes), 1);
	ck_assert_uint_eq(heads_at(b, 5)->epoch, 900);
	heads_close(&a);
	heads_close(&b);
	free(data);
}
END_TEST

START_TEST(damaged_bytes_change_nothing)
{
	uint8_t *data = malloc(HEADS_BYTES_MAX);
	struct head two[] = {head_of(1, 3, 4096, 5), head_of(2, 3, 4096, 5)};
	uint32_t bytes = heads_encode_list(two, 2, data);
	struct heads *h;

	ck_assert_int_eq(heads_open(&h), 0);
	for (uint32_t n = 0; n < bytes; n++)
		ck_assert_int_eq(heads_decode(h, data, n), -ERR_CORRUPT);
	memset(data + bytes - 72, 0, 16); /* the second one names no group */
	ck_assert_int_eq(heads_decode(h, data, bytes), -ERR_CORRUPT);
	ck_assert_uint_eq(heads_count(h), 0);
	heads_close(&h);
	free(data);
}
END_TEST

START_TEST(a_full_table_takes_no_new_group_and_forgets_on_demand)
{
	struct head h = head_of(0, 1, 4096, 1);
	struct heads *t;

	ck_assert_int_eq(heads_open(&t), 0);
	for (uint32_t i = 1; i <= HEADS_MAX; i++) {
		memcpy(h.vg.b, &i, sizeof(i));
		ck_assert(heads_learn(t, &h));
	}
	memset(h.vg.b, 255, sizeof(h.vg.b));
	ck_assert(!heads_learn(t, &h));
	heads_forget(t, &heads_at(t, 7)->vg);
	ck_assert(heads_learn(t, &h));
	ck_assert_ptr_nonnull(heads_find(t, &h.vg));
	heads_close(&t);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *s = suite_create("quorum_heads");
	TCase *tc = tcase_create("heads");

	suite_add_tcase(s, tc);
	tcase_add_test(tc, the_newest_head_counts_in_whatever_order_they_come);
	tcase_add_test(tc, a_last_word_is_not_taken_back);
	tcase_add_test(tc, only_what_changed_is_encoded_and_all_of_it_is_read_back);
	tcase_add_test(tc, damaged_bytes_change_nothing);
	tcase_add_test(tc, a_full_table_takes_no_new_group_and_forgets_on_demand);
	return s;
}
