/* SPDX-License-Identifier: Apache-2.0 */
/* Two stores with one and with four busy volumes, on one device or on two. */
#include <stdlib.h>
#include <string.h>

#include "engine/base/saturate.h"
#include "engine/sched/store.h"
#include "tests/lib/test_main.h"

#define BUSY_VOLUMES 4u
#define REQUESTS_MAX 4096u
#define STEP_NS (MS_NS / 10)
#define MB 1000000ull

static struct user {
	struct sched_store store;
	struct sched_flow flows[BUSY_VOLUMES];
	uint32_t volumes;
	struct sched_charge requests[REQUESTS_MAX];
	uint64_t started, completed, credit_bytes;
	uint64_t rate; /* per volume and second, in the last run */
} users[2];
static struct sched_reports site;
static struct mono_ns now;
static struct ready ready;
static struct op op;

static void ignore(struct op *woken)
{
	(void)woken;
}

static void setup(void)
{
	memset(users, 0, sizeof(users));
	site.count = 0;
	now.v = 10 * SEC_NS;
	ready_init(&ready);
	op_init(&op, &ready, ignore);
	for (struct user *u = users; u < users + 2; u++) {
		sched_store_init(&u->store, NULL);
		u->volumes = u == users ? 1 : BUSY_VOLUMES;
		for (uint32_t i = 0; i < u->volumes; i++)
			sched_flow_init(&u->flows[i], &u->store.writes, SCHED_CLIENT, &op);
	}
}

static void submit(struct user *u)
{
	struct sched_budget *b = &u->store.writes;

	for (uint32_t i = 0; i < u->volumes; i++)
		while (sched_flow_has_turn(&u->flows[i], now)) {
			uint32_t bytes = sched_piece_bytes(b, now);

			assert(u->started - u->completed < REQUESTS_MAX);
			sched_flow_served(&u->flows[i], bytes);
			u->requests[u->started++ % REQUESTS_MAX] =
				sched_charge(b, SCHED_CLIENT, bytes, now);
		}
}

/* Its oldest request, once that has reached the device. */
static const struct sched_charge *oldest(const struct user *u)
{
	const struct sched_charge *c = &u->requests[u->completed % REQUESTS_MAX];

	return u->completed < u->started && now.v >= c->sent.v + MS_NS ? c : NULL;
}

static void serve(struct user *u, uint64_t bytes_s)
{
	const struct sched_charge *c;

	u->credit_bytes += oldest(u) != NULL ? bytes_s * STEP_NS / SEC_NS : 0;
	while ((c = oldest(u)) != NULL && u->credit_bytes >= c->bytes) {
		u->credit_bytes -= c->bytes;
		u->completed++;
		sched_complete(&u->store.writes, c, now);
	}
}

static void one_queue(void)
{
	const struct sched_charge *a = oldest(&users[0]), *b = oldest(&users[1]);

	serve(&users[a == NULL || (b != NULL && b->sent.v < a->sent.v)], 200 * MB);
}

static void one_link(void)
{
	uint64_t turn = now.v / STEP_NS % 2;

	serve(&users[oldest(&users[turn]) != NULL ? turn : 1 - turn], 100 * MB);
}

static void two_disks(void)
{
	serve(&users[0], 500 * MB);
	serve(&users[1], 20 * MB);
}

static void first_only(void)
{
	serve(&users[0], 100 * MB);
}

/* The rates are those of the last 8 of 10 seconds. */
static void run(void (*device)(void))
{
	for (uint64_t ns = 0; ns < 10 * SEC_NS; ns += STEP_NS, now.v += STEP_NS) {
		device();
		for (struct user *u = users; u < users + 2; u++) {
			submit(u);
			if (ns % (250 * MS_NS) == 0)
				sched_reports_exchange(&site, &u->store.reports, now);
			if (ns == 2 * SEC_NS)
				u->rate = u->store.writes.delivered_bytes;
		}
	}
	for (struct user *u = users; u < users + 2; u++)
		u->rate = (u->store.writes.delivered_bytes - u->rate) / 8 / u->volumes;
}

static void expect_fair(uint64_t bytes_s)
{
	ck_assert_uint_le(2 * max_u64(users[0].rate, users[1].rate),
			  3 * min_u64(users[0].rate, users[1].rate));
	ck_assert_uint_ge(users[0].rate + BUSY_VOLUMES * users[1].rate, bytes_s * 9 / 10);
}

static void share_a_link(void)
{
	for (struct user *u = users; u < users + 2; u++) {
		u->store.writes.share.site = 2;
		u->store.writes.share.link_is_slow = true;
	}
	run(one_link);
}

START_TEST(stores_on_one_disk_give_their_volumes_equal_rates)
{
	run(one_queue);
	expect_fair(200 * MB);
}
END_TEST

START_TEST(sessions_on_one_link_give_their_volumes_equal_rates)
{
	share_a_link();
	expect_fair(100 * MB);
}
END_TEST

START_TEST(a_slow_disk_does_not_slow_down_another)
{
	run(two_disks);
	ck_assert_uint_ge(users[0].rate, 475 * MB);
}
END_TEST

START_TEST(nobody_yields_to_a_session_that_has_stopped)
{
	share_a_link();
	run(first_only);
	ck_assert_uint_ge(users[0].rate, 95 * MB);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *suite = suite_create("share");
	TCase *cases = tcase_create("share");

	tcase_add_checked_fixture(cases, setup, NULL);
	tcase_add_test(cases, stores_on_one_disk_give_their_volumes_equal_rates);
	tcase_add_test(cases, sessions_on_one_link_give_their_volumes_equal_rates);
	tcase_add_test(cases, a_slow_disk_does_not_slow_down_another);
	tcase_add_test(cases, nobody_yields_to_a_session_that_has_stopped);
	suite_add_tcase(suite, cases);
	return suite;
}
