/* SPDX-License-Identifier: Apache-2.0 */
/* Reference counts are compact in memory, and the caches make room for them within the budget. */
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "engine/store/space/run_array.h"
#include "engine/store/space/space_blocks.h"
#include "engine/store/space/space_state.h"
#include "engine/store/state/store_state.h"
#include "tests/lib/test_main.h"
#include "tests/unit/store/replica_bench.h"

#define MIB (1ull << 20)
#define KEPT (2 * REFS_SLOTS_PER_PAGE) /* shared chunks that outlive the others */
#define BUDGET_BYTES (16 * MIB)

static uint32_t warnings;
static uint64_t advised_mib;

static void log_capture(struct log *log, enum log_level level, const char *module, const char *line)
{
	const char *advice = strstr(line, "memory: ");

	if (level != LOG_WARN || advice == NULL)
		return;
	warnings++;
	advised_mib = strtoull(advice + strlen("memory: "), NULL, 10);
}

static struct log capture = {.level = LOG_WARN, .write = log_capture};

START_TEST(a_run_array_equals_a_plain_array_in_both_forms)
{
	uint16_t model[RUN_ARRAY_COUNT] = {0}, got[RUN_ARRAY_COUNT];
	uint64_t heap = 0, most = 0;
	struct run_array a = {0};
	unsigned seed = 1;

	for (uint32_t i = 0; i < 20 * 1024; i++) {
		bool leveling = i % 1024 >= 768; /* visits every index */
		uint32_t at = (leveling ? i * 37 : (uint32_t)rand_r(&seed)) % RUN_ARRAY_COUNT;

		model[at] = (uint16_t)((leveling ? i / 1024 : (uint32_t)rand_r(&seed)) % 3 - 1);
		ck_assert_int_eq(run_array_set(&a, at, model[at], &heap), 0);
		run_array_read(&a, got);
		ck_assert(memcmp(got, model, sizeof(model)) == 0 &&
			  run_array_get(&a, at) == model[at]);
		most = max_u64(most, heap);
	}
	ck_assert_uint_ge(most, sizeof(model));
	ck_assert_uint_lt(heap, sizeof(model) / 2);
	run_array_clear(&a, &heap);
	ck_assert_uint_eq(heap, 0);
}
END_TEST

static struct rb *large_store(void)
{
	struct rb *b = rb_open(1, 0);

	fake_close(&b->f);
	b->f = fake_open_bufs(1, 8192 * MIB, &(struct buf_pool_sizes){{3000, 200, 16}});
	b->f->env->log = &capture;
	b->memory_bytes = BUDGET_BYTES;
	warnings = 0;
	ck_assert_int_eq(rb_start(b), 0);
	return b;
}

/* Allocate chunks with the irregular counts that many snapshots leave, without writing their data. */
static void grow_tables(struct rb *b, uint64_t bytes)
{
	struct space *sp = b->store->space;
	struct fake_wait wait;
	uint64_t chunk = 0;
	int rc = 0;

	while (space_is_captured(sp))
		fake_run_for(b->f, MS_NS);
	while (rc == 0 && space_memory_bytes(sp) < bytes) {
		uint32_t segment, unit;

		rc = space_chunk_take(sp, &chunk);
		segment = (uint32_t)(chunk / sp->segment_bytes);
		unit = (uint32_t)(chunk % sp->segment_bytes / CHUNK_BYTES);
		sp->segments[segment].planes = REFS_SLOTS_PER_SEGMENT - 1;
		for (uint32_t k = 1; k < REFS_SLOTS_PER_SEGMENT && rc == 0; k++)
			rc = refs_set(&sp->refs, segment, k * REFS_PER_SLOT + unit,
				      k == 1 ? WHOLE_CHUNK : (uint16_t)rb_random(b));
	}
	ck_assert_int_eq(rc, 0);
	store_checkpoint(b->store, fake_arm(b->f, &wait));
	ck_assert_int_eq(fake_wait(b->f, &wait), 0);
}

/* Indexes and buffers need the remaining quarter, less one step of shrinking. */
static void assert_within_budget(const struct store *s)
{
	uint64_t pages = (uint64_t)s->cache->usable_count + write_cache_capacity(s->write_cache);

	ck_assert_uint_le(space_memory_bytes(s->space) + pages * PAGE_BYTES,
			  s->opts.memory_bytes / 4 * 3 + MIB);
}

static void crash_and_check(struct rb *b)
{
	rb_work(b, 100);
	rb_settle(b);
	rb_crash(b);
	b->f->env->log = &capture;
	ck_assert_int_eq(rb_reopen(b), 0);
	rb_check(b);
}

static uint32_t resident_pages(const struct map_cache *c)
{
	uint32_t count = 0;

	for (uint32_t i = 0; i < c->page_count; i++) {
		unsigned char state;

		ck_assert_int_eq(mincore(c->pages[i].page.image, PAGE_BYTES, &state), 0);
		count += state & 1u;
	}
	return count;
}

START_TEST(the_caches_shrink_as_the_counts_grow)
{
	struct rb *b = large_store();
	struct map_cache *c = b->store->cache;

	LIST_FOR_EACH(link, &c->free)
		container_of(link, struct cpage, link)->image[0] = 1;
	for (uint64_t bytes = 3 * MIB; bytes <= 7 * MIB; bytes += MIB) {
		rb_work(b, 150);
		grow_tables(b, bytes);
		assert_within_budget(b->store);
	}
	ck_assert_uint_lt(c->usable_count, c->page_count);
	if (sysconf(_SC_PAGESIZE) == PAGE_BYTES)
		ck_assert_uint_le(resident_pages(c), c->usable_count);
	crash_and_check(b);
	assert_within_budget(b->store);
	ck_assert_uint_eq(warnings, 0);
	rb_close(&b);
}
END_TEST

START_TEST(a_store_that_cannot_fit_works_and_names_a_sufficient_setting)
{
	struct rb *b = large_store();

	grow_tables(b, 11 * MIB);
	ck_assert_uint_eq(warnings, 1);
	crash_and_check(b);
	ck_assert_uint_eq(warnings, 2);
	b->memory_bytes = advised_mib * MIB / 2;
	crash_and_check(b);
	assert_within_budget(b->store);
	ck_assert_uint_eq(warnings, 2);
	rb_close(&b);
}
END_TEST

static uint64_t checkpointed_meta_bytes(struct rb *b)
{
	struct fake_wait wait;

	store_checkpoint(b->store, fake_arm(b->f, &wait));
	ck_assert_int_eq(fake_wait(b->f, &wait), 0);
	return space_meta_bytes(b->store->space);
}

START_TEST(the_table_of_counts_shrinks_and_grows_again)
{
	struct rb *b = large_store();
	struct space *sp = b->store->space;
	uint64_t shared[10 * REFS_SLOTS_PER_PAGE] = {0}, unshared_bytes;

	rb_settle(b);
	fake_run_for(b->f, 2 * SEC_NS);
	for (uint32_t i = 0; i < ARRAY_COUNT(shared) * sp->chunks_per_segment; i++)
		ck_assert_int_eq(space_chunk_take(sp, &shared[i / sp->chunks_per_segment]), 0);
	unshared_bytes = checkpointed_meta_bytes(b);
	for (uint32_t round = 0; round < 2; round++) {
		for (uint32_t i = 0; i < ARRAY_COUNT(shared); i++)
			ck_assert_int_eq(
				space_part_share(sp, (struct chunk_part){shared[i], WHOLE_CHUNK}),
				0);
		ck_assert_uint_ge(checkpointed_meta_bytes(b), unshared_bytes + 10ull * PAGE_BYTES);
		for (uint32_t i = round * KEPT; i < ARRAY_COUNT(shared); i++)
			space_chunk_drop(sp, shared[i]);
		ck_assert_uint_le(checkpointed_meta_bytes(b),
				  unshared_bytes + 6ull * round * PAGE_BYTES);
	}
	crash_and_check(b);
	for (uint32_t i = 0; i < ARRAY_COUNT(shared); i++)
		ck_assert_uint_eq(space_block_refs(b->store->space, shared[i]), i < KEPT ? 2 : 1);
	rb_close(&b);
}
END_TEST

START_TEST(a_shrunken_write_cache_keeps_the_blocks_that_fit)
{
	uint64_t data[BLOCK_BYTES / sizeof(uint64_t)] = {0};
	struct write_cache_user user;
	struct write_cache *cache;

	ck_assert_int_eq(write_cache_open(MIB, &cache), 0);
	write_cache_join(cache, &user);
	for (uint32_t round = 0; round < 2; round++) {
		for (data[0] = 0; data[0] < 200; data[0]++)
			write_cache_put(&user, &(struct index_item){.block = data[0]}, data);
		write_cache_shrink(cache, 50);
		for (uint64_t i = 0; i < 200; i++) {
			const uint8_t *copy =
				write_cache_take(&user, &(struct index_item){.block = i});

			ck_assert_int_eq(copy != NULL, i < 50);
			ck_assert(copy == NULL || memcmp(copy, &i, sizeof(i)) == 0);
		}
		write_cache_release_taken(cache);
	}
	write_cache_close(&cache);
}
END_TEST

/* A snapshot shares everything, and then one block in a thousand is overwritten. */
START_TEST(lightly_changed_data_takes_under_48_mib_per_tib)
{
	uint64_t chunk = 0, before;
	struct space *sp;
	int rc = 0;

	ck_assert_int_eq(space_open(4096 * MIB, SEGMENT_BYTES_MAX, &sp), 0);
	before = space_memory_bytes(sp);
	for (uint32_t i = 0; i < 1024 * MIB / CHUNK_BYTES && rc == 0; i++) {
		rc = space_chunk_take(sp, &chunk);
		if (rc == 0)
			rc = space_part_share(sp, (struct chunk_part){chunk, WHOLE_CHUNK});
		if (i % 62 == 0)
			(void)space_part_drop(sp, chunk_part_at(chunk));
	}
	ck_assert_int_eq(rc, 0);
	ck_assert_uint_lt((space_memory_bytes(sp) - before) * 1024, 48 * MIB);
	space_close(&sp);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *s = suite_create("store/budget");
	TCase *t = tcase_create("budget");

	tcase_set_timeout(t, 120);
	tcase_add_test(t, a_run_array_equals_a_plain_array_in_both_forms);
	tcase_add_test(t, the_caches_shrink_as_the_counts_grow);
	tcase_add_test(t, a_store_that_cannot_fit_works_and_names_a_sufficient_setting);
	tcase_add_test(t, the_table_of_counts_shrinks_and_grows_again);
	tcase_add_test(t, a_shrunken_write_cache_keeps_the_blocks_that_fit);
	tcase_add_test(t, lightly_changed_data_takes_under_48_mib_per_tib);
	suite_add_tcase(s, t);
	return s;
}
