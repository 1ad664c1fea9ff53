/* SPDX-License-Identifier: Apache-2.0 */
/* The mechanisms that keep a large store responsive: passes in steps, index loans and read-ahead. */
#include <stdlib.h>

#include "engine/store/space/space_blocks.h"
#include "engine/store/space/space_state.h"
#include "engine/store/state/replica_state.h"
#include "tests/lib/test_main.h"
#include "tests/sim/prng.h"
#include "tests/unit/store/scatter_bench.h"
#include "tests/unit/store/snapshot_bench.h"

#define SEGMENT_BYTES (2 * MIB)
#define SEGMENT_CHUNKS (SEGMENT_BYTES / CHUNK_BYTES)
#ifdef TS_SLOW_ASSERTS
#define AHEAD_RUNS 1 /* an assertion would stop the run with the seeded bug */
#else
#define AHEAD_RUNS 2
#endif

static void checkpoint(struct space *sp)
{
	space_captured(sp);
	while (space_durable(sp))
		;
}

/* Each of so many segments has lost one block, and has one chunk that a record names. */
static struct space *fragmented(uint32_t segments, uint64_t *ret_named)
{
	struct space *sp;
	uint64_t chunk;

	ck_assert_int_eq(space_open(4 * SEGMENT_BYTES * segments, SEGMENT_BYTES, &sp), 0);
	for (uint32_t i = 0; i < segments; i++) {
		int rc = space_chunk_name(sp, &ret_named[i]);

		for (uint32_t k = 1; k < SEGMENT_CHUNKS; k++)
			rc |= space_chunk_take(sp, &chunk);
		ck_assert_int_eq(rc, 0);
		ck_assert_uint_eq(space_part_drop(sp, chunk_part_at(chunk)), 1);
	}
	return sp;
}

START_TEST(a_step_settles_no_more_segments_on_a_larger_store)
{
	static uint64_t named[10000];
	uint32_t segments = _i % 2 == 0 ? ARRAY_COUNT(named) / 10 : ARRAY_COUNT(named);
	struct space *sp = fragmented(segments, named);
	bool opening = _i >= 2;

	(opening ? space_recovery_begin : space_captured)(sp);
	for (bool more = true; more;) {
		uint64_t before = sp->blocks.vacant;

		more = opening ? space_recovery_end(sp) : space_durable(sp);
		ck_assert_uint_le(sp->blocks.vacant - before, SPACE_STEP_UNITS);
	}
	ck_assert_uint_eq(sp->blocks.vacant, segments);
	space_close(&sp);
}
END_TEST

START_TEST(a_chunk_released_between_two_steps_waits_for_exactly_one_more_checkpoint)
{
	uint64_t named[200], busy, released = 0;
	struct space *sp = fragmented(ARRAY_COUNT(named), named);
	struct prng random;

	prng_init(&random, (uint64_t)_i, 0);
	busy = sp->chunks_busy;
	space_set_step(sp, 1);
	for (space_captured(sp); space_durable(sp);) {
		uint64_t chunk = named[prng_u64(&random) % ARRAY_COUNT(named)];

		if (space_chunk_is_named(sp, chunk)) {
			space_chunk_unname(sp, chunk);
			released++;
		}
	}
	ck_assert_uint_gt(released, ARRAY_COUNT(named) / 4);
	ck_assert_uint_eq(sp->chunks_busy, busy);
	checkpoint(sp);
	ck_assert_uint_eq(sp->chunks_busy, busy - released);
	ck_assert_uint_eq(sp->blocks.vacant, ARRAY_COUNT(named));
	space_close(&sp);
}
END_TEST

START_TEST(an_index_finds_the_newest_version_while_it_grows)
{
	const uint32_t blocks = 100;
	struct index *x;

	ck_assert_int_eq(index_open(64, &x), 0);
	for (uint32_t version = 1; version <= 60; version++) {
		struct lsn lsn = {(uint64_t)version * BLOCK_BYTES};
		uint32_t wrong = 0;

		if (version == 30) {
			index_drop_below(x, lsn);
			index_reduce(x, 64);
		}
		index_barrier(x, lsn);
		ck_assert_int_eq(index_grow(x, index_max(x) + 3 * blocks), 0);
		for (uint64_t i = 0; i < blocks; i++)
			wrong += index_put_data(x, 0, i * 77, 0, version, CHECKSUM_XXH3, lsn) != 0;
		for (uint64_t i = 0; i < blocks; i++)
			wrong += index_get(x, 0, i * 77).crc != version;
		ck_assert_uint_eq(wrong, 0);
	}
	index_close(&x);
}
END_TEST

START_TEST(index_loans_stay_within_the_budget_and_come_back)
{
	struct scatter *b = scatter_open(GIB, 256 * MIB);
	struct store *s = b->store;
	struct replica *r = NULL;
	struct fake_wait wait;

	for (uint8_t i = 0; i < 100; i++) {
		const struct uuid id = {{200, i}};

		replica_create(s, &id, "g", fake_arm(b->f, &wait));
		ck_assert_int_eq(fake_wait(b->f, &wait), 0);
		r = replica_find(s, &id);
		index_budget_borrow(r, s->index_max);
	}
	ck_assert_uint_gt(s->index_loans.entries, s->index_max);
	ck_assert_uint_le(s->index_loans.entries * 48,
			  s->budget.index_bytes + write_cache_lendable_bytes(s->write_cache));
	for (struct replica *each = replica_next(s, NULL); each != NULL;
	     each = replica_next(s, each))
		index_budget_repay(each);
	ck_assert_uint_eq(s->index_loans.entries, 0);
	index_budget_borrow(r, s->index_max);
	ck_assert_uint_eq(index_max(r->index), s->index_max / 2);
	scatter_close(&b);
}
END_TEST

struct opening {
	struct store *store;
	uint32_t groups, most_in_a_turn;
};

static bool count_until_ready(void *arg)
{
	struct opening *o = arg;

	if (o->store->entry_count - o->groups > o->most_in_a_turn)
		o->most_in_a_turn = o->store->entry_count - o->groups;
	o->groups = o->store->entry_count;
	return o->store->ready;
}

START_TEST(a_store_with_many_groups_opens_in_steps)
{
	struct scatter *b = scatter_open(GIB, 256 * MIB);
	struct opening o = {0};
	struct fake_wait wait;
	uint32_t groups;

	for (uint8_t i = 0; i < 100; i++) {
		replica_create(b->store, &(struct uuid){{200, i}}, "g", fake_arm(b->f, &wait));
		ck_assert_int_eq(fake_wait(b->f, &wait), 0);
	}
	groups = b->store->entry_count;
	store_close(&b->store, fake_arm(b->f, &wait));
	ck_assert_int_eq(fake_wait(b->f, &wait), 0);
	store_open(b->f->env, b->f->disk, &b->opts, &b->store, fake_arm(b->f, &wait));
	o.store = b->store;
	ck_assert(fake_run_until(b->f, 60 * SEC_NS, count_until_ready, &o));
	ck_assert_int_eq(fake_wait(b->f, &wait), 0);
	ck_assert_uint_eq(o.groups, groups);
	ck_assert_uint_le(o.most_in_a_turn, 32);
	scatter_close(&b);
}
END_TEST

START_TEST(an_idle_journal_shrinks_when_its_peer_has_caught_up)
{
	struct scatter *b = scatter_open(GIB, 64 * MIB);
	struct fake_wait wait;

	scatter_create(b, 0, GIB);
	for (uint8_t i = 0; i < 8; i++) {
		replica_create(b->store, &(struct uuid){{200, i}}, "g", fake_arm(b->f, &wait));
		ck_assert_int_eq(fake_wait(b->f, &wait), 0);
	}
	replica_pin(b->replicas[0], REPLICA_PIN_SOURCES, b->replicas[0]->commit);
	ck_assert_int_eq(scatter_change(b, EXTENT_DATA, 0, &(uint64_t){0}, 1, 256), ADMIT_OK);
	fake_run_for(b->f, 60 * SEC_NS);
	ck_assert_uint_gt(journal_full_segments(b->replicas[0]->journal), 0);
	replica_pin(b->replicas[0], REPLICA_PIN_SOURCES, (struct lsn){UINT64_MAX});
	fake_run_for(b->f, 5 * SEC_NS);
	ck_assert_uint_eq(journal_full_segments(b->replicas[0]->journal), 0);
	scatter_close(&b);
}
END_TEST

static void write_block(struct rb *b, uint64_t block)
{
	ck_assert_int_eq(
		rb_append_extents(b, &(struct record_extent){.block = block, .count = 1}, 1), 0);
	rb_settle(b);
	fake_run_for(b->f, 5 * SEC_NS);
}

START_TEST(a_deletion_does_not_read_ahead_into_shared_leaves)
{
	bool seeded = _i == 1;
	struct rb *b = rb_open(1, seeded ? STORE_MUTANT_AHEAD_SHARED : 0);
	const struct space *sp;

	ck_assert_int_eq(rb_start(b), 0);
	sp = b->store->space;
	write_block(b, 0);
	write_block(b, LEAF_BLOCKS);
	ck_assert_int_eq(sb_create(b, 1), 0);
	write_block(b, 0);
	ck_assert_int_eq(sb_delete(b, 1), 0);
	rb_settle(b);
	fake_run_for(b->f, SEC_NS);
	ck_assert_uint_eq(space_data_bytes(sp) / BLOCK_BYTES, seeded ? 1 : 2);
	rb_close(&b);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *suite = suite_create("store/scale");
	TCase *c = tcase_create("all");

	tcase_set_timeout(c, 120);
	tcase_add_loop_test(c, a_step_settles_no_more_segments_on_a_larger_store, 0, 4);
	tcase_add_loop_test(
		c, a_chunk_released_between_two_steps_waits_for_exactly_one_more_checkpoint, 0, 8);
	tcase_add_test(c, an_index_finds_the_newest_version_while_it_grows);
	tcase_add_test(c, a_store_with_many_groups_opens_in_steps);
	tcase_add_test(c, an_idle_journal_shrinks_when_its_peer_has_caught_up);
	tcase_add_test(c, index_loans_stay_within_the_budget_and_come_back);
	tcase_add_loop_test(c, a_deletion_does_not_read_ahead_into_shared_leaves, 0, AHEAD_RUNS);
	suite_add_tcase(suite, c);
	return suite;
}
