/* SPDX-License-Identifier: Apache-2.0 */
/* Pings over a path of 50 ms, from a clock that is far ahead. */
#include "engine/repl/transit.h"

#include "tests/lib/test_main.h"

static uint64_t ping_ms(struct transit *t, uint64_t sent_ms, uint64_t arrived_ms)
{
	const struct link_msg ping = {.kind = LINK_PING, .sent = {(9000000 + sent_ms) * MS_NS}};

	transit_note(t, &ping, (struct mono_ns){arrived_ms * MS_NS});
	return t->ping_ns / MS_NS;
}

START_TEST(a_ping_that_was_held_up_is_old)
{
	struct transit t = {0};

	ck_assert_uint_eq(ping_ms(&t, 50, 100), 100);
	ck_assert_uint_eq(ping_ms(&t, 55000, 63050), 8100);
	ck_assert_uint_eq(ping_ms(&t, 64000, 64050), 100);
}
END_TEST

START_TEST(a_clock_that_stood_still_is_forgotten)
{
	struct transit t = {0};

	ping_ms(&t, 50, 100);
	for (uint64_t ms = 1000; ms < 130000; ms += 1000)
		ping_ms(&t, ms, ms + 5050);
	ck_assert_uint_eq(t.ping_ns / MS_NS, 100);
}
END_TEST

START_TEST(a_longer_route_counts_while_it_lasts)
{
	struct transit t = {0};

	ping_ms(&t, 10, 20);
	for (uint64_t ms = 1000; ms < 300000; ms += 1000)
		ck_assert_uint_eq(ping_ms(&t, ms, ms + 300), 310);
	for (uint64_t ms = 300000; ms < 430000; ms += 1000)
		ping_ms(&t, ms, ms + 10);
	ck_assert_uint_eq(t.ping_ns / MS_NS, 20);
}
END_TEST

START_TEST(the_first_ping_may_be_as_old_as_the_session)
{
	struct transit t = {0};

	transit_note(&t, &(struct link_msg){.kind = LINK_PONG}, (struct mono_ns){20 * MS_NS});
	ck_assert_uint_eq(ping_ms(&t, 100, 400), 400);
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("transit");
	TCase *t = tcase_create("transit");

	tcase_add_test(t, a_ping_that_was_held_up_is_old);
	tcase_add_test(t, a_clock_that_stood_still_is_forgotten);
	tcase_add_test(t, a_longer_route_counts_while_it_lasts);
	tcase_add_test(t, the_first_ping_may_be_as_old_as_the_session);
	suite_add_tcase(s, t);
	return s;
}
