/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Pages of maps and tables rot: their second copies are read instead, and both are right again soon.
 */
#include <stdlib.h>
#include <string.h>

#include "engine/base/counters.h"
#include "engine/base/err.h"
#include "engine/store/repair.h"
#include "engine/store/replica/donors.h"
#include "engine/store/scrub.h"
#include "engine/store/state/store_state.h"
#include "tests/lib/test_main.h"
#include "tests/unit/store/snapshot_bench.h"

#define FAST (1ull << 40)
#define PAGES_MAX 512u

struct pages {
	uint64_t at[PAGES_MAX];
	uint32_t count;
	uint64_t segment_bytes;
};

/* All pages that the store uses now. */
static void pages_find(struct rb *b, struct pages *ret)
{
	const struct space *sp = b->store->space;

	*ret = (struct pages){.segment_bytes = space_segment_bytes(sp)};
	for (uint32_t i = 0; i < space_segment_count(sp); i++) {
		uint64_t off = space_segment_off(sp, i);

		for (uint64_t at = off; at < off + ret->segment_bytes; at += PAGE_BYTES)
			if (space_page_is_used(sp, at)) {
				ck_assert_uint_lt(ret->count, PAGES_MAX);
				ret->at[ret->count++] = at;
			}
	}
	ck_assert_uint_gt(ret->count, 10);
}

static bool is_whole(struct rb *b, uint64_t page, uint64_t at)
{
	_Alignas(8) uint8_t data[PAGE_BYTES];
	struct store_status st;

	store_status(b->store, &st);
	sim_disk_peek(b->f->sim_disk, at, data, PAGE_BYTES);
	return page_is_whole(data, page, &st.uuid);
}

/* Pages whose first, and whose second copy on the disk is not right. */
static void bad_count(struct rb *b, uint32_t *ret_first, uint32_t *ret_second)
{
	struct pages p;

	pages_find(b, &p);
	*ret_first = *ret_second = 0;
	for (uint32_t i = 0; i < p.count; i++) {
		*ret_first += !is_whole(b, p.at[i], p.at[i]);
		*ret_second += !is_whole(b, p.at[i], page_twin(p.at[i], p.segment_bytes));
	}
}

static struct rb *worked(uint64_t seed, uint32_t mutant)
{
	struct rb *b = rb_open(seed, mutant);
	struct fake_wait wait;

	ck_assert_int_eq(rb_start(b), 0);
	for (uint32_t i = 0; i < 3; i++) {
		rb_work(b, 60);
		rb_settle(b);
		replica_fold(b->r, fake_arm(b->f, &wait));
		ck_assert_int_eq(fake_wait(b->f, &wait), 0);
	}
	return b;
}

/* Nothing of it is in memory any more. */
static void rest(struct rb *b)
{
	struct fake_wait wait;

	store_close(&b->store, fake_arm(b->f, &wait));
	ck_assert_int_eq(fake_wait(b->f, &wait), 0);
	rb_crash(b);
}

static int scrub(struct rb *b, struct store_scrub *q)
{
	struct fake_wait wait;

	q->group = b->group;
	fake_arm_on(b->f->env, &wait, &q->done);
	ck_assert_int_eq(store_scrub_start(b->store, q, FAST), 0);
	return fake_wait(b->f, &wait);
}

START_TEST(each_page_has_a_second_copy)
{
	struct rb *b = worked(41, 0);
	uint32_t first, second;

	bad_count(b, &first, &second);
	ck_assert_uint_eq(first, 0);
	ck_assert_uint_eq(second, 0);
	rb_close(&b);
}
END_TEST

/* Every page of the store, one after the other: root, tables, maps. */
START_TEST(a_rotten_page_is_read_from_its_second_copy_and_written_again)
{
	struct rb *b = worked(42, 0);
	uint32_t first, second;
	uint64_t repaired = 0;
	struct pages p;

	rest(b);
	ck_assert_int_eq(rb_reopen(b), 0);
	pages_find(b, &p);
	rest(b);
	for (uint32_t i = 0; i < p.count; i++) {
		sim_disk_flip(b->f->sim_disk, p.at[i] + 70 + i * 131 % 4000, i % 8);
		ck_assert_int_eq(rb_reopen(b), 0);
		rb_check_content(b);
		fake_run_for(b->f, SEC_NS);
		bad_count(b, &first, &second);
		ck_assert_uint_eq(first, 0);
		ck_assert_uint_eq(second, 0);
		repaired += b->f->env->counters->v[CTR_REPAIRS];
		rb_crash(b);
	}
	ck_assert_uint_ge(repaired, p.count / 2);
	ck_assert_int_eq(rb_reopen(b), 0);
	rb_check(b);
	rb_close(&b);
}
END_TEST

/* A write of the page was lost: what is there is whole, and old. */
START_TEST(an_older_page_in_its_place_is_not_believed)
{
	struct rb *b = worked(43, 0);
	_Alignas(8) uint8_t data[PAGE_BYTES];
	struct store_status st;
	uint32_t first, second, n = 0;
	struct pages p;

	store_status(b->store, &st);
	pages_find(b, &p);
	rest(b);
	for (uint32_t i = 0; i < p.count; i++) {
		struct disk_page *page = (void *)data;
		struct page_name name = {.address = p.at[i]};

		sim_disk_peek(b->f->sim_disk, p.at[i], data, PAGE_BYTES);
		if (page->kind != PAGE_LEAF || !page_is_whole(data, p.at[i], &st.uuid))
			continue;
		name.kind = page->kind;
		name.level = page->level;
		name.index = page->index;
		leaf_init((struct disk_leaf *)(void *)data);
		page_seal(data, &name, 1, &st.uuid);
		sim_disk_poke(b->f->sim_disk, p.at[i], data, PAGE_BYTES);
		n++;
	}
	ck_assert_uint_gt(n, 3);
	ck_assert_int_eq(rb_reopen(b), 0);
	rb_check_content(b);
	fake_run_for(b->f, SEC_NS);
	rb_crash(b);
	for (uint32_t i = 0; i < p.count; i++) /* the second copies are not needed any more */
		sim_disk_flip(b->f->sim_disk, page_twin(p.at[i], p.segment_bytes) + 100, 1);
	ck_assert_int_eq(rb_reopen(b), 0);
	rb_check(b);
	bad_count(b, &first, &second);
	ck_assert_uint_eq(first, 0);
	rb_close(&b);
}
END_TEST

/* As a store that was written before there were any. */
START_TEST(a_scrub_heals_pages_in_memory_and_gives_second_copies_to_all)
{
	static const uint8_t zeroes[PAGE_BYTES];
	struct rb *b = worked(44, 0);
	uint32_t first, second, n = 0;
	struct store_scrub q = {.no_pages = false};
	struct pages p;

	rb_check_content(b);
	pages_find(b, &p);
	for (uint32_t i = 0; i < p.count; i++)
		sim_disk_poke(b->f->sim_disk, page_twin(p.at[i], p.segment_bytes), zeroes,
			      PAGE_BYTES);
	for (uint32_t i = 0; i < b->store->cache->page_count; i++) {
		const struct cpage *page = &b->store->cache->pages[i].page;

		if (page->map == NULL || page->dirty || page->address == DISK_NONE)
			continue;
		sim_disk_flip(b->f->sim_disk, page->address + 200, 2);
		n++;
	}
	ck_assert_uint_gt(n, 3);
	ck_assert_int_eq(scrub(b, &q), 0);
	ck_assert_uint_eq(q.result.bad, n);
	ck_assert_uint_eq(q.result.repaired, n);
	bad_count(b, &first, &second);
	ck_assert_uint_eq(first, 0);
	ck_assert_uint_eq(second, 0);
	ck_assert_int_eq(scrub(b, &q), 0);
	ck_assert_uint_eq(q.result.bad, 0);
	rest(b);
	ck_assert_int_eq(rb_reopen(b), 0);
	rb_check(b);
	rb_close(&b);
}
END_TEST

static uint32_t errors_of_reads(struct rb *b)
{
	uint32_t errors = 0;

	for (uint32_t v = 0; v < RB_VOLUMES; v++)
		for (uint32_t at = 0; at < RB_BLOCKS; at += 100)
			errors += rb_compare_blocks(b, v, at, 100) < 0;
	return errors;
}

/* Both copies of every leaf. */
static struct rb *lost(uint64_t seed, uint32_t mutant, bool second)
{
	struct rb *b = worked(seed, mutant);
	struct pages p;

	pages_find(b, &p);
	rest(b);
	for (uint32_t i = 0; i < p.count; i++) {
		_Alignas(8) uint8_t data[PAGE_BYTES];

		sim_disk_peek(b->f->sim_disk, p.at[i], data, PAGE_BYTES);
		if (((struct disk_page *)(void *)data)->kind != PAGE_LEAF)
			continue;
		sim_disk_flip(b->f->sim_disk, p.at[i] + 100, 1);
		if (second)
			sim_disk_flip(b->f->sim_disk, page_twin(p.at[i], p.segment_bytes) + 200, 1);
	}
	ck_assert_int_eq(rb_reopen(b), 0);
	return b;
}

START_TEST(a_page_that_is_bad_in_both_places_is_an_error_and_is_counted)
{
	struct rb *b = lost(45, 0, true);
	struct store_scrub q = {.no_pages = false};
	struct repair_note note;

	ck_assert_uint_gt(errors_of_reads(b), 10); /* what can be read is right */
	ck_assert(store_repair_note(b->store, &note));
	ck_assert_int_eq(note.result, REPAIR_PAGE);
	ck_assert(uuid_equal(&note.group, &b->group));
	ck_assert_int_eq(scrub(b, &q), 0);
	ck_assert_uint_gt(q.result.unrepairable, 3);
	rb_close(&b);
}
END_TEST

START_TEST(a_store_that_writes_pages_once_is_found)
{
	struct rb *b = lost(46, STORE_MUTANT_NO_TWINS, false);

	ck_assert_uint_gt(errors_of_reads(b), 10);
	rb_close(&b);
	b = lost(46, 0, false);
	ck_assert_uint_eq(errors_of_reads(b), 0);
	rb_close(&b);
}
END_TEST

/* Pages rot while the cache has freed ones at their addresses: borrowed ones of the same age, or older ones. */
static uint32_t errors_after_repair(bool borrowed, uint32_t mutant)
{
	struct rb *b = worked(45, mutant);
	uint32_t first, second, errors, n = 0;

	rb_check_content(b);
	for (uint32_t i = 0; i < b->store->cache->page_count && n < 3; i++) {
		struct cpage *p = &b->store->cache->pages[i].page;
		struct page_name name = {.address = p->address, .kind = PAGE_LEAF};

		if (p->map == NULL || p->dirty || p->level != 0 || p->address == DISK_NONE)
			continue;
		p->map->borrowed = borrowed;
		name.index = p->index + 1;
		page_seal(p->image, &name, p->birth - !borrowed, &b->store->uuid);
		sim_disk_flip(b->f->sim_disk, p->address + 200, 2);
		b->store->cache->opts.page_suspect(b->store, p->address);
		n++;
	}
	ck_assert_uint_eq(n, 3);
	fake_run_for(b->f, SEC_NS);
	bad_count(b, &first, &second);
	ck_assert_uint_eq(first + second, 0);
	rb_crash(b);
	ck_assert_int_eq(rb_reopen(b), 0);
	errors = errors_of_reads(b);
	rb_close(&b);
	return errors;
}

START_TEST(a_freed_page_in_the_cache_repairs_nothing)
{
	ck_assert_uint_eq(errors_after_repair(false, 0), 0);
	ck_assert_uint_eq(errors_after_repair(true, 0), 0);
	ck_assert_uint_gt(errors_after_repair(true, STORE_MUTANT_REPAIR_FREED), 0);
}
END_TEST

START_TEST(the_map_of_a_donor_snapshot_is_borrowed)
{
	struct rb *b = worked(47, 0);
	struct donor_id id = {.group = b->group, .snapshot = sb_uuid(1)};
	struct replica_volume volumes[RB_VOLUMES];
	struct donors *donors;
	struct donor donor;

	ck_assert_int_eq(sb_create(b, 1), 0);
	rb_settle(b);
	sb_check(b);
	ck_assert_uint_gt(replica_volumes(b->r, volumes, RB_VOLUMES), 0);
	id.volume = volumes[0].uuid;
	ck_assert_int_eq(donors_open(b->store, &donors), 0);
	ck_assert(donor_open(donors, &id, &(struct replica_import){.r = b->r}, &donor));
	ck_assert(donor.map->borrowed);
	donor_close(donors, &donor);
	donors_close(&donors);
	rb_close(&b);
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("store/twins");
	TCase *c = tcase_create("twins");

	tcase_set_timeout(c, 120);
	tcase_add_test(c, each_page_has_a_second_copy);
	tcase_add_test(c, a_rotten_page_is_read_from_its_second_copy_and_written_again);
	tcase_add_test(c, an_older_page_in_its_place_is_not_believed);
	tcase_add_test(c, a_freed_page_in_the_cache_repairs_nothing);
	tcase_add_test(c, the_map_of_a_donor_snapshot_is_borrowed);
	tcase_add_test(c, a_scrub_heals_pages_in_memory_and_gives_second_copies_to_all);
	tcase_add_test(c, a_page_that_is_bad_in_both_places_is_an_error_and_is_counted);
	tcase_add_test(c, a_store_that_writes_pages_once_is_found);
	suite_add_tcase(s, c);
	return s;
}
