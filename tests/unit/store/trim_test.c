/* SPDX-License-Identifier: Apache-2.0 */
/* What trims cost in a full store, and the list of the trims that a copy has received. */
#include "engine/store/state/streamed_trims.h"
#include "tests/lib/test_main.h"
#include "tests/unit/store/scatter_bench.h"

#define LEAVES 512U
#define MODEL_BLOCKS 2000U

static enum admit_result change(struct scatter *b, enum extent_kind kind, uint32_t slot,
				uint64_t block, uint32_t count)
{
	return scatter_change(b, kind, slot, &block, 1, count);
}

/* A snapshot shares two blocks in each leaf of volume 0.  Volume 1 has the rest of the store. */
static struct scatter *open_full(void)
{
	struct scatter *b = scatter_open(64 * MIB, 64 * MIB);
	uint64_t block = 0;

	scatter_create(b, 0, GIB);
	for (uint64_t leaf = 0; leaf < LEAVES; leaf++)
		ck_assert_int_eq(change(b, EXTENT_DATA, 0, leaf * LEAF_BLOCKS, 2), ADMIT_OK);
	scatter_snapshot(b, RECORD_SNAP_CREATE, 1);
	scatter_create(b, 1, GIB);
	while (change(b, EXTENT_DATA, 1, block, CHUNK_BLOCKS) == ADMIT_OK)
		block += CHUNK_BLOCKS;
	scatter_rest(b);
	return b;
}

/* Returns the first leaf whose trim was refused. */
static uint64_t trim_until_refused(struct scatter *b)
{
	uint64_t leaf = 0;

	while (change(b, EXTENT_DISCARD, 0, leaf * LEAF_BLOCKS, 1) == ADMIT_OK)
		ck_assert_uint_lt(++leaf, LEAVES / 2);
	scatter_rest(b);
	return leaf;
}

START_TEST(a_trim_of_holes_copies_no_shared_page)
{
	struct scatter *b = open_full();
	uint64_t before = space_meta_bytes(b->store->space);

	for (uint64_t leaf = 0; leaf < LEAVES; leaf++)
		ck_assert_int_eq(change(b, EXTENT_DISCARD, 0, leaf * LEAF_BLOCKS + 2, 100),
				 ADMIT_OK);
	scatter_rest(b);
	ck_assert_uint_le(space_meta_bytes(b->store->space), before + 8 * PAGE_BYTES);
	scatter_crash_and_verify(b);
	scatter_close(&b);
}
END_TEST

/* The restart empties the cache, so admission has to load the pages. */
START_TEST(a_trim_that_needs_no_page_succeeds_after_others_were_refused)
{
	struct scatter *b = open_full();
	uint64_t refused = trim_until_refused(b);

	ck_assert_uint_gt(refused, 0);
	scatter_crash_and_verify(b);
	ck_assert_int_eq(change(b, EXTENT_DISCARD, 0, 1, 1), ADMIT_OK); /* a copied leaf */
	ck_assert_int_eq(change(b, EXTENT_DISCARD, 1, 5, 1), ADMIT_OK); /* a private one */
	ck_assert_int_eq(
		change(b, EXTENT_DISCARD, 0, LEAVES / 2 * LEAF_BLOCKS, LEAVES / 2 * LEAF_BLOCKS),
		ADMIT_OK);
	scatter_rest(b);
	scatter_crash_and_verify(b);
	scatter_close(&b);
}
END_TEST

START_TEST(the_list_of_a_copy_has_exactly_the_trimmed_blocks)
{
	static bool trimmed[2][MODEL_BLOCKS];
	struct streamed_trims t = {0};
	struct prng prng;

	prng_init(&prng, 1, 1);
	for (uint32_t round = 0; round < 600; round++) {
		uint32_t slot = round % 2;
		uint64_t count = 1 + prng_below(&prng, round % 50 == 0 ? 100 : 6);
		uint64_t block = prng_below(&prng, MODEL_BLOCKS - count);

		streamed_trims_add(&t, slot, block, count);
		memset(&trimmed[slot][block], true, count);
		for (uint32_t i = 0; i < 2 * MODEL_BLOCKS; i++)
			if (streamed_trims_have(&t, i % 2, i / 2) != trimmed[i % 2][i / 2])
				ck_abort_msg("block %u is wrong after %u trims", i / 2, round + 1);
	}
	ck_assert(!t.overflowed);
	streamed_trims_clear(&t);
}
END_TEST

START_TEST(a_list_that_overflows_keeps_its_ranges)
{
	struct streamed_trims t = {0};
	uint64_t block = 0;

	for (; !t.overflowed; block += 2)
		streamed_trims_add(&t, 0, block, 1);
	ck_assert(streamed_trims_have(&t, 0, 0) && streamed_trims_have(&t, 0, block - 4));
	ck_assert(!streamed_trims_have(&t, 0, block - 2));
	streamed_trims_clear(&t);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *s = suite_create("store-trim");
	TCase *t = tcase_create("trim");

	tcase_set_timeout(t, 120);
	tcase_add_test(t, a_trim_of_holes_copies_no_shared_page);
	tcase_add_test(t, a_trim_that_needs_no_page_succeeds_after_others_were_refused);
	tcase_add_test(t, the_list_of_a_copy_has_exactly_the_trimmed_blocks);
	tcase_add_test(t, a_list_that_overflows_keeps_its_ranges);
	suite_add_tcase(s, t);
	return s;
}
