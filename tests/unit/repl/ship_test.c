/* SPDX-License-Identifier: Apache-2.0 */
/* A site that gets snapshots: what it has is always one of them, and little more than the difference moves. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/counters.h"
#include "engine/base/err.h"
#include "engine/store/snapshot.h"
#include "proto/repl.h"
#include "tests/lib/test_main.h"
#include "tests/unit/repl/duo.h"

/* What an operation in flight has allocated is gone with a simulated process. */
const char *__lsan_default_suppressions(void);
const char *__lsan_default_suppressions(void)
{
	return "leak:replica_life.c\nleak:replica_stage_switch\n";
}

static struct repl_follower_status status(struct duo *d)
{
	struct repl_follower_status fs;

	repl_follower_status(d->b.follower, &fs);
	return fs;
}

static struct snapshot *open_at(struct duo *d, struct site *s, uint8_t id)
{
	struct uuid uuid = {{id}};
	struct snapshot *snap;
	struct fake_wait w;

	replica_snapshot_open(visible(d, s), &uuid, &snap, fake_arm_env(s->env, &w));
	ck_assert_int_eq(fake_wait(d->f, &w), 0);
	return snap;
}

/* b is sent snapshot `to`, and is said to have `from` (0: nothing that a knows). */
static void ship_begin_test(struct duo *d, uint8_t from, uint8_t to)
{
	d->a.ship.to = open_at(d, &d->a, to);
	d->a.ship.from = from != 0 ? open_at(d, &d->a, from) : NULL;
	follow(d);
}

static bool has_arrived(void *ctx)
{
	struct duo *d = ctx;
	struct repl_source_status ss = {0};

	if (d->a.source == NULL)
		return false;
	repl_source_status(d->a.source, &ss);
	return ss.state == REPL_STREAMING && ss.durable.v == ss.sent.v;
}

/* The same snapshot, with the same digest, at both. */
static void check_same(struct duo *d, uint8_t id)
{
	struct snapshot *a = open_at(d, &d->a, id), *b = open_at(d, &d->b, id);
	struct snapshot_info ia, ib;

	snapshot_info_get(a, &ia);
	snapshot_info_get(b, &ib);
	ck_assert_uint_eq(snapshot_digest(a), snapshot_digest(b));
	ck_assert_uint_ne(snapshot_digest(a), 0);
	ck_assert_uint_eq(ia.lsn.v, ib.lsn.v);
	ck_assert_str_eq(ia.name, ib.name);
	replica_snapshot_close(&a);
	replica_snapshot_close(&b);
}

/* What b shows is snapshot `id`, nothing more and nothing less. */
static void check_shows(struct duo *d, uint8_t id)
{
	struct snapshot *a = open_at(d, &d->a, id);
	struct replica_status st;
	struct snapshot_info ia;
	struct replica_digest q;
	struct fake_wait w;

	snapshot_info_get(a, &ia);
	replica_status(visible(d, &d->b), &st);
	ck_assert_uint_ge(st.tail.v, ia.lsn.v);
	ck_assert_uint_le(st.tail.v, ia.lsn.v + BLOCK_BYTES);
	fake_arm_on(d->b.env, &w, &q.done);
	replica_digest(visible(d, &d->b), &q);
	ck_assert_int_eq(fake_wait(d->f, &w), 0);
	ck_assert_uint_eq(q.digest, snapshot_digest(a));
	replica_snapshot_close(&a);
}

static void ship(struct duo *d, uint8_t from, uint8_t to)
{
	ship_begin_test(d, from, to);
	if (!fake_run_until(d->f, 60 * SEC_NS, has_arrived, d))
		ck_abort_msg("snapshot %u does not arrive: state %d", to, (int)state(d));
	run(d, 50);
	check_same(d, to);
	check_shows(d, to);
}

/* Half of the blocks have content, and snapshot 10 is at both. */
static void begin(struct duo *d, uint64_t seed)
{
	duo_open(d, seed);
	d->noise = seed > 2;
	for (uint64_t at = 0; at < 2000; at += 100)
		write_value(d, at, 100, ++d->next_value);
	snapshot_make(d, 10, "first");
	ship(d, 0, 10);
	unfollow(d);
}

START_TEST(a_site_without_a_copy_gets_a_whole_snapshot)
{
	struct duo d;

	begin(&d, 1);
	ck_assert(blocks_equal(&d, &d.b));
	duo_close(&d);
}
END_TEST

START_TEST(only_what_differs_is_sent_and_it_is_packed)
{
	uint64_t wire, data, changed = 0;
	struct duo d;

	begin(&d, 2);
	for (uint64_t at = 3; at < 1900; at += 7, changed++)
		write_value(&d, at, 1, ++d.next_value);
	write_value(&d, 1900, 60, 0); /* discarded: next to nothing on the wire */
	snapshot_make(&d, 11, "second");
	memset(d.a.env->counters, 0, sizeof(*d.a.env->counters));
	write_value(&d, 5, 1, ++d.next_value); /* after it: stays here */
	ship(&d, 10, 11);
	ck_assert_int_eq(status(&d).rung, REPL_RUNG_DELTA);
	wire = d.a.env->counters->v[CTR_REPL_SHIP_BYTES];
	data = d.a.env->counters->v[CTR_REPL_SHIP_DATA_BYTES];
	printf("%u KiB changed, %u bytes on the wire\n", (uint32_t)(data >> 10), (uint32_t)wire);
	ck_assert_uint_eq(data, changed * BLOCK_BYTES);
	ck_assert_uint_lt(wire, data / 30);
	ck_assert_uint_eq(d.a.env->counters->v[CTR_REPL_BASE_BYTES], 0);
	ck_assert_uint_eq(d.a.env->counters->v[CTR_REPL_COMPARE_BYTES], 0);
	ck_assert(!blocks_equal(&d, &d.b)); /* no live record */
	check_same(&d, 10);		    /* b has kept the one before, too */
	duo_close(&d);
}
END_TEST

START_TEST(what_cannot_be_packed_costs_little_more_than_itself)
{
	uint64_t wire, data;
	struct duo d;

	begin(&d, 7);
	for (uint64_t at = 3; at < 3000; at += 3)
		write_value(&d, at, 1, ++d.next_value);
	snapshot_make(&d, 11, "second");
	memset(d.a.env->counters, 0, sizeof(*d.a.env->counters));
	ship(&d, 10, 11);
	wire = d.a.env->counters->v[CTR_REPL_SHIP_BYTES];
	data = d.a.env->counters->v[CTR_REPL_SHIP_DATA_BYTES];
	ck_assert_uint_eq(data, 999ull * BLOCK_BYTES);
	ck_assert_uint_le(wire, data + data / 100);
	duo_close(&d);
}
END_TEST

static void cut(struct duo *d, bool off)
{
	struct world *w = d->f->world;

	world_cut(w->nodes[0], w->nodes[1], off);
	world_cut(w->nodes[1], w->nodes[0], off);
}

/* A record each. */
static void write_noise(struct duo *d, uint64_t block, uint32_t count)
{
	for (uint32_t i = 0; i < count; i++)
		write_value(d, block + i, 1, ++d->next_value);
}

START_TEST(it_goes_on_where_it_was_when_the_link_flaps)
{
	uint64_t came = 0;
	uint32_t rounds = 0;
	struct duo d;

	begin(&d, 3);
	for (uint64_t at = 0; at < 2000; at += 100)
		write_value(&d, at, 90, ++d.next_value);
	snapshot_make(&d, 11, "second");
	d.f->world->links[0][1].bytes_per_sec = 20000000;
	for (; rounds < 40; rounds++) {
		ship_begin_test(&d, 10, 11);
		if (fake_run_until(d.f, 150 * MS_NS, has_arrived, &d))
			break;
		check_shows(&d, 10);
		came += status(&d).base_bytes;
		cut(&d, true);
		ck_assert(fake_run_until(d.f, 20 * SEC_NS, is_closed, &d));
		unfollow(&d);
		cut(&d, false);
		ck_assert(fake_run_until(d.f, 20 * SEC_NS, is_up, &d));
		if (rounds == 2)
			d.f->world->links[0][1].bytes_per_sec = 0;
	}
	ck_assert(fake_run_until(d.f, 60 * SEC_NS, has_arrived, &d));
	printf("flapping: %u sessions, %u KiB came before the last\n", rounds + 1,
	       (uint32_t)(came >> 10));
	ck_assert_uint_gt(rounds, 0);
	run(&d, 50);
	check_same(&d, 11);
	check_shows(&d, 11);
	ck_assert_ptr_null(replica_staging(d.b.store, &d.group));
	duo_close(&d);
}
END_TEST

START_TEST(a_shipment_may_end_at_any_moment)
{
	struct duo d;

	begin(&d, 8);
	write_noise(&d, 0, 300);
	snapshot_make(&d, 11, "second");
	d.f->world->links[0][1].bytes_per_sec = 60000000;
	for (uint64_t i = 0; i < 60 && tail_of(&d, &d.b).v < tail_of(&d, &d.a).v; i++) {
		replica_stage_drop(d.b.store, &d.group); /* so that it is a delta each time */
		ship_begin_test(&d, 10, 11);
		fake_run_for(d.f, i * MS_NS / 4);
		unfollow(&d);
		run(&d, 5);
		replica_snapshot_close(&d.a.ship.to); /* of an attach that did not come */
		replica_snapshot_close(&d.a.ship.from);
	}
	duo_close(&d);
}
END_TEST

/* P3: whenever b loses power, it has the old snapshot or the new one. */
START_TEST(power_lost_at_b_at_any_moment_leaves_a_snapshot)
{
	uint32_t old = 0, new = 0;
	struct world_node *n;
	uint8_t has = 10;
	struct duo d;

	begin(&d, 4);
	n = d.f->world->nodes[1];
	d.f->world->links[0][1].bytes_per_sec = 60000000;
	for (uint8_t i = 0; i < 30; i++) {
		uint8_t next = (uint8_t)(11 + i);
		char name[16];

		write_noise(&d, 30u * i, 300);
		snprintf(name, sizeof(name), "s%u", next);
		snapshot_make(&d, next, name);
		ship_begin_test(&d, has, next);
		run(&d, 1 + 10ull * (i % 15));
		world_crash(n, i % 3 == 0 ? WORLD_CRASH_KILL : WORLD_CRASH_POWER);
		repl_abandon(&d.b.repl);
		store_abandon(&d.b.store);
		d.b.follower = NULL;
		d.b.source = NULL;
		world_boot(n);
		op_init(&d.b.op, d.b.env->ready, site_step);
		site_open_store(&d, &d.b);
		site_open_repl(&d, &d.b);
		ck_assert(fake_run_until(d.f, 20 * SEC_NS, is_up, &d));
		repl_source_close(&d.a.source);
		run(&d, 20);
		{
			struct snapshot *to = open_at(&d, &d.a, next);
			struct snapshot_info info;

			snapshot_info_get(to, &info);
			replica_snapshot_close(&to);
			if (tail_of(&d, &d.b).v >= info.lsn.v) {
				has = next;
				new ++;
			} else {
				old++;
			}
		}
		check_shows(&d, has);
		replica_snapshot_close(&d.a.ship.to); /* of an attach that did not come */
		replica_snapshot_close(&d.a.ship.from);
	}
	printf("power lost: %u times before, %u after the switch\n", old, new);
	ck_assert_uint_gt(old, 2);
	ck_assert_uint_gt(new, 2);
	duo_close(&d);
}
END_TEST

START_TEST(without_a_common_snapshot_the_two_are_compared)
{
	struct duo d;

	begin(&d, 5);
	write_noise(&d, 100, 50);
	write_value(&d, 1000, 100, 0);
	snapshot_make(&d, 11, "second");
	memset(d.a.env->counters, 0, sizeof(*d.a.env->counters));
	write_noise(&d, 120, 20); /* not in it */
	ship(&d, 0, 11);
	ck_assert_int_eq(status(&d).rung, REPL_RUNG_COMPARE);
	ck_assert_uint_eq(status(&d).base_bytes, 50ull * BLOCK_BYTES);
	duo_close(&d);
}
END_TEST

START_TEST(what_is_asked_for_comes_packed_too)
{
	struct duo d;

	begin(&d, 2);
	for (uint64_t at = 0; at < 1900; at += 100)
		write_value(&d, at, 70, ++d.next_value);
	snapshot_make(&d, 11, "second");
	memset(d.a.env->counters, 0, sizeof(*d.a.env->counters));
	ship(&d, 0, 11);
	ck_assert_int_eq(status(&d).rung, REPL_RUNG_COMPARE);
	ck_assert_uint_eq(d.a.env->counters->v[CTR_REPL_BASE_BYTES], 0);
	ck_assert_uint_ge(d.a.env->counters->v[CTR_REPL_SHIP_DATA_BYTES], 1330ull * BLOCK_BYTES);
	ck_assert_uint_lt(d.a.env->counters->v[CTR_REPL_SHIP_BYTES], 1330ull * BLOCK_BYTES / 50);
	duo_close(&d);
}
END_TEST

/* What differs from a snapshot is enough only for a site that has just that one. */
START_TEST(a_snapshot_that_the_site_does_not_have_is_not_begun_with)
{
	struct duo d;

	duo_open(&d, 2);
	write_noise(&d, 0, 50);
	snapshot_make(&d, 10, "first");
	write_noise(&d, 100, 50);
	snapshot_make(&d, 11, "second");
	ship(&d, 10, 11); /* b has nothing */
	unfollow(&d);
	write_noise(&d, 200, 50);
	snapshot_make(&d, 12, "third");
	write_noise(&d, 300, 50);
	snapshot_make(&d, 13, "fourth");
	ship(&d, 12, 13); /* b has the second */
	ck_assert_int_eq(status(&d).rung, REPL_RUNG_COMPARE);
	duo_close(&d);
}
END_TEST

/* What is here is doubted: that it should be the last snapshot is no reason to compare less. */
START_TEST(a_site_that_is_rebuilt_is_compared_with_the_whole_snapshot)
{
	struct duo d;

	begin(&d, 2);
	write_noise(&d, 100, 50);
	snapshot_make(&d, 11, "second");
	d.rebuild = true;
	ship(&d, 10, 11);
	ck_assert_int_eq(status(&d).rung, REPL_RUNG_COMPARE);
	duo_close(&d);
}
END_TEST

/* What is here shares blocks with what comes, and partly filled chunks take more room than the whole. */
START_TEST(a_site_that_is_short_of_room_gets_a_whole_snapshot)
{
	struct duo d;

	begin(&d, 2);
	write_noise(&d, 100, 50);
	snapshot_make(&d, 11, "second");
	memset(d.a.env->counters, 0, sizeof(*d.a.env->counters));
	d.dense = true;
	ship(&d, 10, 11);
	ck_assert_uint_eq(d.a.env->counters->v[CTR_REPL_SHIP_DATA_BYTES], 2000ull * BLOCK_BYTES);
	duo_close(&d);
}
END_TEST

static bool is_visible(void *ctx)
{
	struct duo *d = ctx;

	return visible(d, &d->b) != NULL;
}

START_TEST(a_seeded_bug_shows_a_snapshot_before_all_of_it_has_come)
{
	struct snapshot *second;
	struct replica_digest q;
	struct fake_wait w;
	struct duo d;

	duo_open_with(&d, 6, &(struct duo_setup){.repl_mutant = REPL_MUTANT_SHIP_EARLY});
	d.noise = true;
	write_noise(&d, 0, 500);
	snapshot_make(&d, 10, "first");
	d.f->world->links[0][1].bytes_per_sec = 5000000;
	ship_begin_test(&d, 0, 10);
	ck_assert(fake_run_until(d.f, 60 * SEC_NS, is_visible, &d));
	second = open_at(&d, &d.a, 10);
	fake_arm_on(d.b.env, &w, &q.done);
	replica_digest(visible(&d, &d.b), &q);
	ck_assert_int_eq(fake_wait(d.f, &w), 0);
	ck_assert_uint_ne(q.digest, snapshot_digest(second));
	replica_snapshot_close(&second);
	duo_close(&d);
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("repl_ship");
	TCase *t = tcase_create("repl_ship");

	tcase_set_timeout(t, 120);
	tcase_add_test(t, a_site_without_a_copy_gets_a_whole_snapshot);
	tcase_add_test(t, only_what_differs_is_sent_and_it_is_packed);
	tcase_add_test(t, what_cannot_be_packed_costs_little_more_than_itself);
	tcase_add_test(t, it_goes_on_where_it_was_when_the_link_flaps);
	tcase_add_test(t, a_shipment_may_end_at_any_moment);
	tcase_add_test(t, power_lost_at_b_at_any_moment_leaves_a_snapshot);
	tcase_add_test(t, without_a_common_snapshot_the_two_are_compared);
	tcase_add_test(t, what_is_asked_for_comes_packed_too);
	tcase_add_test(t, a_snapshot_that_the_site_does_not_have_is_not_begun_with);
	tcase_add_test(t, a_site_that_is_rebuilt_is_compared_with_the_whole_snapshot);
	tcase_add_test(t, a_site_that_is_short_of_room_gets_a_whole_snapshot);
	tcase_add_test(t, a_seeded_bug_shows_a_snapshot_before_all_of_it_has_come);
	suite_add_tcase(s, t);
	return s;
}
