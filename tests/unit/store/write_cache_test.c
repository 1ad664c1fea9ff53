/* SPDX-License-Identifier: Apache-2.0 */
/* The write cache, while its memory is lent and returned. */
#include <stdlib.h>
#include <string.h>

#include "engine/store/journal/write_cache.h"
#include "tests/lib/test_main.h"

static struct index_item item_of(uint64_t block)
{
	return (struct index_item){.block = block, .off = block * BLOCK_BYTES, .lsn = {block + 1}};
}

static void fill(struct write_cache_user *user, uint64_t first, uint32_t count)
{
	alignas(BLOCK_BYTES) uint8_t data[BLOCK_BYTES] = {0};

	for (uint64_t block = first; block < first + count; block++) {
		struct index_item item = item_of(block);

		memcpy(data, &block, sizeof(block));
		write_cache_put(user, &item, data);
	}
}

START_TEST(returned_memory_holds_blocks_again)
{
	struct write_cache_user user;
	struct write_cache *cache;
	uint32_t capacity;

	ck_assert_int_eq(write_cache_open(1U << 20, &cache), 0);
	write_cache_join(cache, &user);
	capacity = write_cache_capacity(cache);
	fill(&user, 0, capacity);
	write_cache_drop_below(&user, (struct lsn){UINT64_MAX});
	write_cache_lend(cache, write_cache_lendable_bytes(cache));
	write_cache_lend(cache, 0);
	fill(&user, capacity, capacity);
	for (uint64_t block = capacity; block < 2ULL * capacity; block++) {
		struct index_item item = item_of(block);
		const uint8_t *data = write_cache_take(&user, &item);

		ck_assert_ptr_nonnull(data);
		ck_assert_mem_eq(data, &block, sizeof(block));
	}
	write_cache_release_taken(cache);
	write_cache_close(&cache);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *suite = suite_create("write-cache");
	TCase *tests = tcase_create("write-cache");

	tcase_add_test(tests, returned_memory_holds_blocks_again);
	suite_add_tcase(suite, tests);
	return suite;
}
