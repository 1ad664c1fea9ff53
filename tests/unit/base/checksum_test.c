/* SPDX-License-Identifier: Apache-2.0 */
/* The two kinds of block checksum. */
#include "engine/base/checksum.h"

#include "engine/base/attr.h"
#include "engine/base/types.h"
#include "tests/lib/self_checksum.h"
#include "tests/unit/base/base_test.h"

START_TEST(the_values_on_disk_never_change)
{
	uint8_t block[BLOCK_BYTES] = {0};

	ck_assert_uint_eq(block_checksum(CHECKSUM_CRC32C, block), crc32c_block_of_zeroes());
	ck_assert_uint_eq(block_checksum(CHECKSUM_XXH3, block), crc32c_block_of_zeroes());
	for (uint32_t i = 0; i < BLOCK_BYTES; i++)
		block[i] = (uint8_t)i;
	ck_assert_uint_eq(block_checksum(CHECKSUM_XXH3, block), 0xd7b85962);
}
END_TEST

START_TEST(only_xxh3_tells_self_checksummed_versions_apart)
{
	uint8_t old[BLOCK_BYTES] = {1}, new[BLOCK_BYTES] = {2};

	self_checksum(old, BLOCK_BYTES, 7, 0);
	self_checksum(new, BLOCK_BYTES, 7, 0);
	ck_assert(block_has_checksum(old, block_checksum(CHECKSUM_CRC32C, new)));
	ck_assert(!block_has_checksum(old, block_checksum(CHECKSUM_XXH3, new)));
}
END_TEST

START_TEST(the_kind_is_identified_from_either_guess)
{
	uint8_t block[BLOCK_BYTES] = {1};

	for (uint32_t i = 0; i < 4; i++) {
		enum checksum_kind kind = i % 2 == 0 ? CHECKSUM_CRC32C : CHECKSUM_XXH3;
		enum checksum_kind guess = i < 2 ? CHECKSUM_CRC32C : CHECKSUM_XXH3;

		ck_assert(!block_checksum_identify(block, block_checksum(kind, block) ^ 1, &guess));
		ck_assert(block_checksum_identify(block, block_checksum(kind, block), &guess));
		ck_assert_int_eq(guess, kind);
	}
}
END_TEST

int main(void)
{
	const TTest *const tests[] = {the_values_on_disk_never_change,
				      only_xxh3_tells_self_checksummed_versions_apart,
				      the_kind_is_identified_from_either_guess};

	return base_test_run("base-checksum", tests, ARRAY_COUNT(tests));
}
