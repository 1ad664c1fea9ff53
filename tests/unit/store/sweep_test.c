/* SPDX-License-Identifier: Apache-2.0 */
/* Destaging a map that is much larger than its cache, and what happens when destaging cannot go on. */
#include <stdlib.h>
#include <string.h>

#include "engine/base/counters.h"
#include "engine/store/map/map_edit.h"
#include "engine/store/state/replica_state.h"
#include "tests/lib/test_main.h"
#include "tests/unit/store/scatter_bench.h"

#define PER_RECORD 32U
#define LEAVES 4096ULL /* the cache of a 10 MiB store has about 1,200 slots */
#define BLOCKS_PER_LEAF 4U

static enum admit_result write_some(struct scatter *b, uint64_t leaves, uint64_t blocks_per_leaf)
{
	uint64_t blocks[PER_RECORD];

	for (uint32_t i = 0; i < PER_RECORD; i++)
		blocks[i] = scatter_random(b, leaves) * LEAF_BLOCKS +
			    scatter_random(b, blocks_per_leaf);
	return scatter_change(b, EXTENT_DATA, 0, blocks, PER_RECORD, 1);
}

static void write_blocks(struct scatter *b, uint32_t count, uint64_t leaves,
			 uint64_t blocks_per_leaf)
{
	for (uint32_t i = 0; i < count / PER_RECORD; i++)
		ck_assert_int_eq(write_some(b, leaves, blocks_per_leaf), ADMIT_OK);
}

static struct scatter *sweeping_store(void)
{
	struct scatter *b = scatter_open(GIB, 10 * MIB);

	scatter_create(b, 0, LEAVES * LEAF_BYTES);
	write_blocks(b, 30000, LEAVES, BLOCKS_PER_LEAF);
	ck_assert(b->replicas[0]->sweep.active);
	return b;
}

START_TEST(scattered_writes_share_the_rewrite_of_a_leaf)
{
	struct scatter *b = sweeping_store();
	uint64_t before = b->f->env->counters->v[CTR_MAP_BYTES], writes = 48000;

	write_blocks(b, (uint32_t)writes, LEAVES, BLOCKS_PER_LEAF);
	/* A leaf and its second copy for each write would be 2. */
	ck_assert_uint_lt(b->f->env->counters->v[CTR_MAP_BYTES] - before,
			  writes * BLOCK_BYTES * 6 / 10);
	scatter_verify(b);
	scatter_close(&b);
}
END_TEST

START_TEST(overwrites_of_scattered_blocks_do_not_fragment_the_map)
{
	const uint32_t writes = 4 * LEAVES * BLOCKS_PER_LEAF;
	struct scatter *b = sweeping_store();
	const struct sim_disk_counts *disk = &b->f->sim_disk->counts;
	const uint64_t *counters = b->f->env->counters->v;
	uint64_t requests, pages, blocks;

	write_blocks(b, 3 * writes, LEAVES, BLOCKS_PER_LEAF);
	requests = disk->writes - disk->fuas;
	pages = counters[CTR_MAP_BYTES];
	blocks = counters[CTR_HOME_BYTES];
	write_blocks(b, writes, LEAVES, BLOCKS_PER_LEAF);
	requests = disk->writes - disk->fuas - requests;
	pages = (counters[CTR_MAP_BYTES] - pages) / PAGE_BYTES;
	blocks = (counters[CTR_HOME_BYTES] - blocks) / BLOCK_BYTES;
	/* Pages that fill single free places would alone take a request for every second block. */
	ck_assert_uint_gt(pages, blocks / 2);
	ck_assert_uint_lt(requests, blocks / 3);
	scatter_crash_and_verify(b);
	scatter_close(&b);
}
END_TEST

START_TEST(writes_to_leaves_that_have_their_pages_are_not_charged_for_more)
{
	struct scatter *b = sweeping_store();

	write_blocks(b, 48000, LEAVES, BLOCKS_PER_LEAF);
	ck_assert_uint_gt(b->store->ledger.blocks, 0);
	ck_assert_uint_lt(b->store->ledger.pages, LEAVES / 8);
	scatter_close(&b);
}
END_TEST

START_TEST(space_that_a_sweep_has_allocated_is_no_longer_charged)
{
	struct scatter *b = scatter_open(GIB, 64 * MIB);
	const struct replica *r;
	uint64_t checked = 0;

	scatter_create(b, 0, 256 * GIB);
	r = b->replicas[0];
	while (store_writable_bytes(b->store) > GIB / 4) {
		uint64_t before = b->f->env->counters->v[CTR_FOLDS];

		write_blocks(b, PER_RECORD, 256 * GIB / LEAF_BYTES, LEAF_BLOCKS);
		if (!r->sweep.active || b->f->env->counters->v[CTR_FOLDS] == before)
			continue;
		/* The next window may have begun, and have taken its blocks from the index. */
		ck_assert_uint_le(b->store->ledger.blocks, index_count(r->index) * 5ULL / 4 + 64);
		checked++;
	}
	ck_assert_uint_gt(checked, INDEX_SLICES);
	scatter_crash_and_verify(b);
	scatter_close(&b);
}
END_TEST

START_TEST(a_long_backlog_is_drained_in_slices)
{
	struct scatter *b = scatter_open(GIB, 64 * MIB);
	uint32_t backlog, before;
	struct fake_wait wait;
	struct replica *r;

	scatter_create(b, 0, LEAVES * LEAF_BYTES);
	r = b->replicas[0];
	for (uint32_t i = 0; i < 2000 && (!r->sweep.active || index_count(r->index) < 12000); i++)
		write_blocks(b, PER_RECORD, LEAVES, BLOCKS_PER_LEAF);
	ck_assert(r->sweep.active);
	before = backlog = index_count(r->index);
	replica_fold(r, fake_arm(b->f, &wait));
	while (!fake_fired(&wait)) {
		uint64_t folds = b->f->env->counters->v[CTR_FOLDS];

		fake_run_for(b->f, MS_NS);
		if (b->f->env->counters->v[CTR_FOLDS] == folds)
			continue;
		ck_assert_uint_le(before - index_count(r->index), backlog / 2);
		before = index_count(r->index);
	}
	scatter_verify(b);
	scatter_close(&b);
}
END_TEST

START_TEST(a_sweep_waits_for_writes_to_collect_even_if_the_disk_is_idle)
{
	struct scatter *b = sweeping_store();
	uint64_t before = b->f->env->counters->v[CTR_FOLDS];

	for (uint32_t i = 0; i < 100; i++) {
		write_blocks(b, PER_RECORD, LEAVES, BLOCKS_PER_LEAF);
		fake_run_for(b->f, 50 * MS_NS);
	}
	ck_assert_uint_le(b->f->env->counters->v[CTR_FOLDS] - before, 4);
	scatter_close(&b);
}
END_TEST

START_TEST(a_crash_during_a_sweep_loses_nothing)
{
	struct scatter *b = sweeping_store();

	for (uint32_t i = 0; i < 3; i++) {
		scatter_crash_and_verify(b);
		write_blocks(b, 9000, LEAVES, BLOCKS_PER_LEAF);
	}
	scatter_close(&b);
}
END_TEST

START_TEST(the_index_borrows_from_the_write_cache_until_the_writes_end)
{
	struct scatter *b = sweeping_store();
	const struct replica *r = b->replicas[0];

	ck_assert_uint_gt(index_max(r->index), b->store->index_max / 2);
	ck_assert_uint_le((uint64_t)(index_max(r->index) - b->store->index_max / 2) * 48,
			  write_cache_lendable_bytes(b->store->write_cache));
	scatter_rest(b);
	ck_assert(!r->sweep.active);
	ck_assert_uint_eq(index_max(r->index), INDEX_BASE_ENTRIES);
	ck_assert_uint_eq(b->store->index_loans.entries, 0);
	scatter_close(&b);
}
END_TEST

START_TEST(a_sweep_ends_when_the_writes_become_local)
{
	struct scatter *b = sweeping_store();

	for (uint32_t i = 0; i < 200 && b->replicas[0]->sweep.active; i++)
		write_blocks(b, 1024, 8, LEAF_BLOCKS);
	ck_assert(!b->replicas[0]->sweep.active);
	scatter_crash_and_verify(b);
	scatter_close(&b);
}
END_TEST

static bool is_half_freed(void *bench)
{
	return space_data_bytes(((struct scatter *)bench)->store->space) < 1500 * BLOCK_BYTES;
}

START_TEST(a_huge_sparse_volume_is_freed_with_little_memory)
{
	struct scatter *b = scatter_open(256 * MIB, 8 * MIB);
	uint64_t bytes = 64 * 1024 * GIB;

	scatter_create(b, 0, bytes);
	write_blocks(b, 3000, bytes / LEAF_BYTES, LEAF_BLOCKS);
	scatter_rest(b);
	scatter_delete(b, 0);
	if (_i == 1) {
		ck_assert(fake_run_until(b->f, 10 * SEC_NS, is_half_freed, b));
		ck_assert(store_gives_back(b->store));
		scatter_crash_and_verify(b);
	}
	scatter_rest(b);
	ck_assert_uint_eq(space_data_bytes(b->store->space), 0);
	scatter_crash_and_verify(b);
	scatter_close(&b);
}
END_TEST

static void destroy_root_page(struct scatter *b)
{
	struct map *m = replica_map(b->replicas[0], 0);

	ck_assert_int_eq(map_forget(m), 0);
	sim_disk_flip(b->f->sim_disk, m->root.address, 0);
	sim_disk_flip(b->f->sim_disk,
		      page_twin(m->root.address, space_segment_bytes(b->store->space)), 0);
}

START_TEST(a_group_that_cannot_be_destaged_is_reported_and_stops_only_itself)
{
	struct scatter *b = scatter_open(256 * MIB, 16 * MIB);
	uint32_t accepted = 0;

	scatter_create(b, 0, 8 * LEAF_BYTES);
	write_blocks(b, 1024, 8, LEAF_BLOCKS);
	scatter_rest(b);
	destroy_root_page(b);
	while (write_some(b, 8, LEAF_BLOCKS) == ADMIT_OK)
		accepted++;
	ck_assert_uint_gt(accepted, 0);
	ck_assert_int_eq(replica_destage_stall(b->replicas[0]), DESTAGE_CORRUPTION);
	ck_assert_uint_eq(store_stalled_replicas(b->store), 1);

	b->group = 1;
	scatter_create(b, 0, 8 * LEAF_BYTES);
	write_blocks(b, 32768, 8, LEAF_BLOCKS); /* twice the share of the journals */
	ck_assert_int_eq(replica_destage_stall(b->replicas[1]), DESTAGE_RUNNING);

	b->group = 0;
	scatter_delete(b, 0);
	scatter_rest(b);
	fake_run_for(b->f, 2 * SEC_NS);
	store_watch_destaging(b->store);
	ck_assert_uint_eq(store_stalled_replicas(b->store), 0);
	scatter_verify(b);
	scatter_close(&b);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *suite = suite_create("sweep");
	TCase *tests = tcase_create("sweep");

	tcase_set_timeout(tests, 60);
	tcase_add_test(tests, scattered_writes_share_the_rewrite_of_a_leaf);
	tcase_add_test(tests, overwrites_of_scattered_blocks_do_not_fragment_the_map);
	tcase_add_test(tests, writes_to_leaves_that_have_their_pages_are_not_charged_for_more);
	tcase_add_test(tests, space_that_a_sweep_has_allocated_is_no_longer_charged);
	tcase_add_test(tests, a_long_backlog_is_drained_in_slices);
	tcase_add_test(tests, a_sweep_waits_for_writes_to_collect_even_if_the_disk_is_idle);
	tcase_add_test(tests, a_crash_during_a_sweep_loses_nothing);
	tcase_add_test(tests, the_index_borrows_from_the_write_cache_until_the_writes_end);
	tcase_add_test(tests, a_sweep_ends_when_the_writes_become_local);
	tcase_add_loop_test(tests, a_huge_sparse_volume_is_freed_with_little_memory, 0, 2);
	tcase_add_test(tests, a_group_that_cannot_be_destaged_is_reported_and_stops_only_itself);
	suite_add_tcase(suite, tests);
	return suite;
}
