/* SPDX-License-Identifier: Apache-2.0 */
/* Facts about the messages by which a site learns which older snapshots its primary has. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/base/size.h"
#include "engine/shard/group/earlier.h"
#include "tests/lib/test_main.h"

static struct earlier_one one_of(uint32_t i, uint32_t name)
{
	struct earlier_one one = {
		.s = {.uuid = {.b = {(uint8_t)i, 7}}, .time = {i * 1000}, .flags = 4},
		.lsn = {i * 4096},
		.whole = i % 2 == 0};

	memset(one.s.name, 'a' + (int)(i % 26), name);
	return one;
}

START_TEST(as_many_are_told_as_fit_and_come_as_they_were)
{
	for (uint32_t name = 1; name <= NAME_BYTES_MAX; name++) {
		struct earlier_told m = {.group = {.b = {1}}, .from = 3, .next = 400}, got;
		uint8_t bytes[LINK_VIEW_BYTES_MAX];
		struct earlier_one one = one_of(0, name);
		uint32_t n;

		while (earlier_told_fits(&m, &one)) {
			m.snaps[m.count++] = one;
			one = one_of(m.count, name);
		}
		ck_assert_uint_ge(m.count, 4);
		n = earlier_told_encode(bytes, &m);
		ck_assert_int_eq(earlier_told_decode(bytes, n, &got), 0);
		ck_assert_int_eq(memcmp(&m, &got, sizeof(m)), 0);
		for (uint32_t k = 0; k < n; k++)
			ck_assert_int_eq(earlier_told_decode(bytes, k, &got), -ERR_PROTOCOL);
	}
}
END_TEST

START_TEST(a_question_names_what_is_lacking)
{
	struct earlier_ask m = {.from = 9, .known = true, .lacks = {.count = 100}}, got;
	uint8_t bytes[LINK_VIEW_BYTES_MAX];
	uint32_t n;

	for (; m.lacks.named < EARLIER_NAMED_MAX; m.lacks.named++)
		m.lacks.snaps[m.lacks.named].b[3] = (uint8_t)m.lacks.named;
	n = earlier_ask_encode(bytes, &m);
	ck_assert_int_eq(earlier_ask_decode(bytes, n, &got), 0);
	ck_assert_int_eq(memcmp(&m, &got, sizeof(m)), 0);
	for (uint32_t k = 0; k < n; k++)
		ck_assert_int_eq(earlier_ask_decode(bytes, k, &got), -ERR_PROTOCOL);
}
END_TEST

/* Whatever comes, it is refused or what it says is within bounds. */
START_TEST(bytes_of_any_kind_are_decoded_safely)
{
	uint8_t bytes[LINK_VIEW_BYTES_MAX];
	struct earlier_told told;
	struct earlier_ask ask;
	uint32_t x = 1;

	for (uint32_t round = 0; round < 20000; round++) {
		struct earlier_told m = {.count = 1, .snaps = {one_of(round, 1 + round % 60)}};
		uint32_t n = earlier_told_encode(bytes, &m);

		for (uint32_t k = 0; k < 3; k++) {
			x = x * 1664525u + 1013904223u;
			bytes[(x >> 8) % n] = (uint8_t)(x >> 24);
		}
		if (earlier_told_decode(bytes, n, &told) == 0)
			for (uint32_t k = 0; k < told.count; k++)
				ck_assert(name_is_valid(told.snaps[k].s.name));
		if (earlier_ask_decode(bytes, n, &ask) == 0)
			ck_assert_uint_le(ask.lacks.named, EARLIER_NAMED_MAX);
	}
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *suite = suite_create("volume/earlier");
	TCase *c = tcase_create("earlier");

	tcase_add_test(c, as_many_are_told_as_fit_and_come_as_they_were);
	tcase_add_test(c, a_question_names_what_is_lacking);
	tcase_add_test(c, bytes_of_any_kind_are_decoded_safely);
	suite_add_tcase(suite, c);
	srunner_set_fork_status(runner, CK_NOFORK);
	return suite;
}
