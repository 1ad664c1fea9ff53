/* SPDX-License-Identifier: Apache-2.0 */
/* Transfers over a link of 1000 bytes a second, with data that compresses to half. */
#include "engine/sched/policy/transfer.h"

#include "tests/lib/test_main.h"

#define RUNNING                                                                         \
	{                                                                               \
		.owed = true, .connected = true, .session = 1, .held = 1, .received = 1 \
	}

static void pass(struct transfer *t, struct transfer_facts *f, uint32_t seconds)
{
	while (seconds-- > 0) {
		f->now.v += SEC_NS;
		transfer_sample(t, f);
	}
}

static void copy(struct transfer *t, struct transfer_facts *f, uint32_t seconds)
{
	f->attempt++;
	f->done_bytes = f->link_bytes = 0;
	for (f->left_bytes = 1000000; seconds-- > 0; pass(t, f, 1)) {
		f->done_bytes += 2000;
		f->left_bytes -= 2000;
		f->link_bytes += 1000;
	}
}

static void stream(struct transfer *t, struct transfer_facts *f, uint64_t written_bytes_s)
{
	for (uint32_t i = 0; i < 200; i++, pass(t, f, 1)) {
		f->held = f->received += 2000;
		f->link_bytes += 1000;
		f->commit += written_bytes_s;
	}
}

START_TEST(only_a_connected_replica_that_lacks_data_stalls)
{
	struct transfer_facts f = {.connected = true};
	struct transfer t = {0};

	pass(&t, &f, 100);
	f.owed = true;
	f.connected = false;
	pass(&t, &f, 100);
	f.connected = true;
	pass(&t, &f, 29);
	ck_assert(!transfer_is_stalled(&t));
	pass(&t, &f, 1);
	ck_assert(transfer_is_stalled(&t));
	f.held++;
	pass(&t, &f, 1);
	ck_assert(!transfer_is_stalled(&t));
}
END_TEST

START_TEST(a_copy_that_keeps_starting_over_is_stalled)
{
	struct transfer_facts f = RUNNING;
	struct transfer t = {0};

	for (uint32_t i = 0; i < 5; i++) {
		copy(&t, &f, 17);
		ck_assert(transfer_is_stalled(&t) == (i >= 2));
	}
	copy(&t, &f, 100);
	ck_assert(!transfer_is_stalled(&t));
}
END_TEST

START_TEST(outages_and_completed_copies_are_no_restarts)
{
	struct transfer_facts f = RUNNING;
	struct transfer t = {0};

	for (uint32_t i = 0; i < 10; i++) {
		f.session += i < 5;
		f.held += i >= 5;
		copy(&t, &f, 17);
		ck_assert(!transfer_is_stalled(&t));
	}
}
END_TEST

START_TEST(a_stream_needs_the_rate_of_its_writers)
{
	struct transfer_facts f = RUNNING;
	struct transfer t = {0};

	stream(&t, &f, 6000);
	ck_assert_double_eq_tol((double)transfer_needed_bytes_s(&t, SEC_NS), 3000, 10);
	ck_assert_double_eq(transfer_left_seconds(&t, 5000), 0);
	stream(&t, &f, 1500);
	ck_assert_uint_eq(transfer_needed_bytes_s(&t, SEC_NS), 0);
	ck_assert_double_eq_tol(transfer_left_seconds(&t, 5000), 10, 0.1);
}
END_TEST

START_TEST(a_shipment_must_cross_in_half_the_goal)
{
	struct transfer_facts f = RUNNING;
	struct transfer t = {0};

	f.ships = true;
	copy(&t, &f, 100);
	ck_assert_double_eq_tol(transfer_left_seconds(&t, f.left_bytes), 400, 1);
	ck_assert_double_eq_tol((double)transfer_needed_bytes_s(&t, 100 * SEC_NS), 10000, 10);
	ck_assert_uint_eq(transfer_needed_bytes_s(&t, 1000 * SEC_NS), 0);
}
END_TEST

START_TEST(the_pause_after_a_round_does_not_lower_the_rate)
{
	struct transfer_facts f = RUNNING;
	struct transfer t = {0};

	f.ships = true;
	copy(&t, &f, 10);
	f.attempt = f.done_bytes = f.left_bytes = 0;
	pass(&t, &f, 20);
	ck_assert_double_eq_tol((double)transfer_link_bytes_s(&t), 1000, 10);
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("transfer");
	TCase *t = tcase_create("transfer");

	tcase_add_test(t, only_a_connected_replica_that_lacks_data_stalls);
	tcase_add_test(t, a_copy_that_keeps_starting_over_is_stalled);
	tcase_add_test(t, outages_and_completed_copies_are_no_restarts);
	tcase_add_test(t, a_stream_needs_the_rate_of_its_writers);
	tcase_add_test(t, a_shipment_must_cross_in_half_the_goal);
	tcase_add_test(t, the_pause_after_a_round_does_not_lower_the_rate);
	suite_add_tcase(s, t);
	return s;
}
