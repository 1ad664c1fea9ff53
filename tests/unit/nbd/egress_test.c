/* SPDX-License-Identifier: Apache-2.0 */
/* Connections that always have replies to send, on network cards with a FIFO queue. */
#include <stdlib.h>

#include "engine/base/saturate.h"
#include "engine/nbd/nbd_egress.h"
#include "tests/lib/fakes.h"
#include "tests/lib/test_main.h"

#define SENDERS_MAX 40U
#define RUN_MS 1000ULL
#define SEND_NS 5000U

struct card {
	uint64_t bytes_per_ms;
	uint64_t idle_at_ns, deepest_bytes;
};

static struct sender {
	struct net_conn net;
	struct op op;
	struct timer timer;
	struct nbd_egress_flow flow;
	struct card *card; /* NULL: its client has stopped reading */
	uint64_t sent_bytes, sends;
	struct {
		uint64_t bytes, gone_at_ns;
	} packets[32];
} senders[SENDERS_MAX];

static struct fake *fake;
static struct nbd_egress egress;
static uint32_t sender_count;

static uint64_t now_ns(void)
{
	return clock_now(fake->env->clock).v;
}

static bool sender_backlog(struct net_conn *net, struct net_backlog *ret)
{
	const struct sender *s = container_of(net, struct sender, net);

	*ret = (struct net_backlog){.unsent_bytes = s->card == NULL ? s->sent_bytes : 0};
	for (size_t i = 0; i < ARRAY_COUNT(s->packets) && s->card != NULL; i++)
		ret->queued_bytes += min_u64(s->packets[i].bytes,
					     sub_or_zero(s->packets[i].gone_at_ns, now_ns()) *
						     s->card->bytes_per_ms / MS_NS);
	return true;
}

static void sender_step(struct op *op)
{
	struct sender *s = container_of(op, struct sender, op);
	uint64_t bytes = nbd_egress_take(&egress, &s->flow, &s->net, 4U << 20);
	struct card *card = s->card;

	if (bytes == 0)
		return;
	s->sent_bytes += bytes;
	if (card != NULL) {
		size_t slot = s->sends++ % ARRAY_COUNT(s->packets);

		card->idle_at_ns =
			max_u64(card->idle_at_ns, now_ns()) + bytes * MS_NS / card->bytes_per_ms;
		card->deepest_bytes =
			max_u64(card->deepest_bytes,
				(card->idle_at_ns - now_ns()) * card->bytes_per_ms / MS_NS);
		s->packets[slot].bytes = bytes;
		s->packets[slot].gone_at_ns = card->idle_at_ns;
	}
	s->timer.deadline.v = now_ns() + SEND_NS;
	if (card != NULL) /* a full socket blocks the send */
		s->timer.deadline.v = max_u64(
			s->timer.deadline.v,
			sub_or_zero(card->idle_at_ns, (16U << 20) * MS_NS / card->bytes_per_ms));
	completion_arm(&s->timer.done, op, 1);
	clock_timer_arm(fake->env->clock, &s->timer);
}

static void add_senders(uint32_t count, struct card *card)
{
	static const struct net_ops ops = {.backlog = sender_backlog};

	while (count-- > 0) {
		struct sender *s = &senders[sender_count++];

		*s = (struct sender){.net.ops = &ops, .flow.op = &s->op, .card = card};
		op_init(&s->op, fake->env->ready, sender_step);
		op_wake(&s->op);
	}
}

static void expect_equal_shares(const struct card *card, uint32_t count)
{
	for (const struct sender *s = senders; s < senders + sender_count; s++)
		if (s->card == card)
			ck_assert_uint_ge(s->sent_bytes,
					  card->bytes_per_ms * RUN_MS * 85 / 100 / count);
}

static void setup(void)
{
	fake = fake_open(1, 0);
	sender_count = 0;
	nbd_egress_init(&egress, fake->env);
}

static void teardown(void)
{
	for (struct sender *s = senders; s < senders + sender_count; s++) {
		nbd_egress_leave(&s->flow);
		if (timer_armed(&s->timer))
			clock_timer_disarm(fake->env->clock, &s->timer);
		op_unqueue(&s->op);
	}
	nbd_egress_fini(&egress);
	fake_close(&fake);
}

START_TEST(a_card_is_kept_busy_and_its_queue_short)
{
	static const uint64_t speeds[] = {12500, 125000, 1250000, 3125000};
	static const uint32_t counts[] = {1, 4, SENDERS_MAX};
	struct card card = {.bytes_per_ms = speeds[_i % 4]};

	add_senders(counts[_i / 4], &card);
	fake_run_for(fake, RUN_MS / 10 * MS_NS);
	card.deepest_bytes = 0;
	fake_run_for(fake, RUN_MS * 9 / 10 * MS_NS);
	expect_equal_shares(&card, sender_count);
	ck_assert_uint_le(card.deepest_bytes, (32U << 10) + 3 * card.bytes_per_ms);
	ck_assert_uint_ne(senders[0].flow.delayed_at.v, 0);
}
END_TEST

START_TEST(stalled_clients_delay_nobody)
{
	struct card card = {.bytes_per_ms = 125000};

	add_senders(2, &card);
	add_senders(30, NULL);
	fake_run_for(fake, RUN_MS * MS_NS);
	expect_equal_shares(&card, 2);
	ck_assert_uint_eq(senders[2].flow.delayed_at.v, 0);
}
END_TEST

START_TEST(a_slow_card_and_a_fast_one_are_both_kept_busy)
{
	struct card slow = {.bytes_per_ms = 12500}, fast = {.bytes_per_ms = 1250000};
	uint32_t count = _i == 0 ? 1 : 8;

	add_senders(count, &slow);
	add_senders(2, &fast);
	fake_run_for(fake, RUN_MS * MS_NS);
	expect_equal_shares(&slow, count);
	expect_equal_shares(&fast, 2);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *suite = suite_create("nbd_egress");
	TCase *cases = tcase_create("egress");

	suite_add_tcase(suite, cases);
	tcase_add_checked_fixture(cases, setup, teardown);
	tcase_add_loop_test(cases, a_card_is_kept_busy_and_its_queue_short, 0, 12);
	tcase_add_test(cases, stalled_clients_delay_nobody);
	tcase_add_loop_test(cases, a_slow_card_and_a_fast_one_are_both_kept_busy, 0, 2);
	return suite;
}
