/* SPDX-License-Identifier: Apache-2.0 */
/* The choice of a peer's store, also by two shards that create groups at the same time. */
#include "engine/shard/group/store_choice.h"

#include "engine/base/assert.h"
#include "engine/base/attr.h"
#include "engine/base/saturate.h"
#include "tests/lib/test_main.h"

#define MIB (1ull << 20)
#define LIMIT 100u
#define SHARDS 2u
#define STORES 3u
#define BURST 3u /* creations by each shard */
#define CREATIONS (SHARDS * BURST)

/* Proposals are committed in order.  Each shard has applied a prefix of them. */
struct burst {
	uint32_t before; /* groups in each store */
	uint32_t count, made[SHARDS], applied[SHARDS];
	struct {
		uint32_t shard, store, expected;
	} log[CREATIONS];
};

/* The stores have opened the first `opened` groups, each of which takes a little space. */
static void propose(struct burst *b, uint32_t shard, uint32_t opened)
{
	struct store_candidate stores[STORES];
	int store;

	for (uint32_t i = 0; i < STORES; i++)
		stores[i] = (struct store_candidate){40 * MIB, .named = b->before,
						     .reported = b->before};
	for (uint32_t i = 0; i < b->count; i++) {
		struct store_candidate *o = &stores[b->log[i].store];

		if (i < opened) {
			o->reported++;
			o->writable_bytes -= MIB / 4;
		}
		if (i < b->applied[shard]) {
			o->named++;
		} else if (b->log[i].shard == shard) {
			o->proposed++;
			o->expected = (uint32_t)max_u64(o->expected, b->log[i].expected);
		}
	}
	store = store_candidate_choose(stores, STORES, LIMIT, shard);
	assert(store >= 0);
	b->log[b->count].shard = shard;
	b->log[b->count].store = (uint32_t)store;
	b->log[b->count++].expected = store_candidate_groups(&stores[store]) + 1;
	b->made[shard]++;
}

static uint32_t fullest_store(const struct burst *b)
{
	uint32_t groups[STORES] = {0}, most = 0;

	for (uint32_t i = 0; i < b->count; i++)
		most = (uint32_t)max_u64(most, ++groups[b->log[i].store]);
	return b->before + most;
}

/* The fullest store after any continuation of the burst. */
static uint32_t worst_outcome(const struct burst *b)
{
	uint32_t worst = fullest_store(b);

	for (uint32_t shard = 0; shard < SHARDS; shard++) {
		if (b->made[shard] == BURST)
			continue;
		for (uint32_t applied = b->applied[shard]; applied <= b->count; applied++) {
			for (uint32_t opened = 0; opened <= b->count; opened++) {
				struct burst next = *b;

				next.applied[shard] = applied;
				propose(&next, shard, opened);
				worst = (uint32_t)max_u64(worst, worst_outcome(&next));
			}
		}
	}
	return worst;
}

START_TEST(two_shards_exceed_the_even_share_by_one_group_at_most)
{
	for (uint32_t before = 0; before <= 2; before++) {
		struct burst start = {.before = before};

		ck_assert_uint_le(worst_outcome(&start), before + CREATIONS / STORES + 1);
	}
}
END_TEST

START_TEST(turns_rotate_among_equal_stores_only)
{
	const struct store_candidate stores[] = {{900 * MIB, .named = 40},
						 {990 * MIB, .named = 40},
						 {1000 * MIB, .named = 41},
						 {1000 * MIB, .named = 40}};

	for (uint32_t turn = 0; turn < 8; turn++)
		ck_assert_int_eq(store_candidate_choose(stores, 4, LIMIT, turn),
				 turn % 2 == 0 ? 1 : 3);
}
END_TEST

START_TEST(a_first_group_goes_to_the_largest_or_the_first_store)
{
	const struct store_candidate stores[] = {{990 * MIB}, {1000 * MIB}, {1000 * MIB}};

	for (uint32_t turn = 0; turn < 3; turn++)
		ck_assert_int_eq(store_candidate_choose(stores, 3, LIMIT, turn), 1);
}
END_TEST

START_TEST(a_larger_store_takes_more_groups)
{
	const struct store_candidate stores[] = {{100 * MIB, .named = 0}, {400 * MIB, .named = 2}};

	ck_assert_int_eq(store_candidate_choose(stores, 2, LIMIT, 0), 1);
}
END_TEST

START_TEST(a_store_at_its_limit_is_last_and_one_without_space_is_never_chosen)
{
	const struct store_candidate stores[] = {
		{0, .named = 0}, {900 * MIB, .named = LIMIT}, {MIB, .named = LIMIT - 1}};

	ck_assert_int_eq(store_candidate_choose(stores, 3, LIMIT, 0), 2);
	ck_assert_int_eq(store_candidate_choose(stores, 2, LIMIT, 0), 1);
	ck_assert_int_eq(store_candidate_choose(stores, 1, LIMIT, 0), -1);
	ck_assert_int_eq(store_candidate_choose(stores, 0, LIMIT, 0), -1);
}
END_TEST

START_TEST(a_proposal_counts_once)
{
	/* The store has opened the group before this shard has its view. */
	struct store_candidate early = {.named = 2, .proposed = 1, .reported = 3, .expected = 3};
	/* The store has ten groups for which this site has no view. */
	struct store_candidate shared = {.named = 2, .proposed = 1, .reported = 12, .expected = 13};

	ck_assert_uint_eq(store_candidate_groups(&early), 3);
	ck_assert_uint_eq(store_candidate_groups(&shared), 13);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	const TTest *tests[] = {two_shards_exceed_the_even_share_by_one_group_at_most,
				turns_rotate_among_equal_stores_only,
				a_first_group_goes_to_the_largest_or_the_first_store,
				a_larger_store_takes_more_groups,
				a_store_at_its_limit_is_last_and_one_without_space_is_never_chosen,
				a_proposal_counts_once};
	Suite *suite = suite_create("store_choice");
	TCase *all = tcase_create("store_choice");

	for (size_t i = 0; i < ARRAY_COUNT(tests); i++)
		tcase_add_test(all, tests[i]);
	suite_add_tcase(suite, all);
	return suite;
}
