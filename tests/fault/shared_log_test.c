/* SPDX-License-Identifier: Apache-2.0 */
/* Many groups that write at once: what the shared log saves, and what recovery makes of it. */
#include <stdlib.h>
#include <string.h>

#include "engine/base/counters.h"
#include "engine/base/err.h"
#include "engine/store/log/log_state.h"
#include "engine/store/state/store_state.h"
#include "tests/fault/every.h"
#include "tests/lib/test_main.h"
#include "tests/unit/store/check_bench.h"
#include "tests/unit/store/replica_bench.h"

constexpr uint32_t GROUPS_MAX = 32;
constexpr uint32_t FEW = 8;
constexpr uint64_t TICK_NS = MS_NS / 20;

/* Each group has a model of its own.  The first one owns the store. */
struct crowd {
	struct rb *members[GROUPS_MAX];
	uint32_t count;
	struct fake *f;
};

static struct store *store_of(const struct crowd *c)
{
	return c->members[0]->store;
}

static uint64_t counter(const struct crowd *c, enum counter_id which)
{
	return c->f->env->counters->v[which];
}

static struct replica_status status_of(const struct rb *b)
{
	struct replica_status st;

	replica_status(b->r, &st);
	return st;
}

static struct crowd crowd_open(uint32_t count, uint32_t mutant)
{
	struct crowd c = {.members = {rb_open(count, mutant)}, .count = count};

	c.f = c.members[0]->f;
	c.members[0]->memory_bytes = 256 << 20;
	sim_disk_resize(c.f->sim_disk, 1ULL << 30);
	ck_assert_int_eq(rb_start(c.members[0]), 0);
	for (uint32_t i = 1; i < count; i++) {
		struct rb *b = c.members[i] = calloc(1, sizeof(*b));

		*b = (struct rb){.f = c.f, .store = store_of(&c), .random = i, .first = i * 10000};
		memset(b->group.b, (int)(16 + i), sizeof(b->group.b));
		ck_assert_int_eq(rb_create_group(b), 0);
	}
	return c;
}

static void crowd_close(struct crowd *c)
{
	for (uint32_t i = 1; i < c->count; i++)
		free(c->members[i]);
	rb_close(&c->members[0]);
}

/* Each group has one write of 4 KiB in flight, until they have begun so many together. */
static void crowd_write(struct crowd *c, uint32_t writes)
{
	while (writes > 0 && !c->f->sim_disk->faults.stopped && !store_is_failed(store_of(c))) {
		for (uint32_t i = 0; i < c->count && writes > 0; i++) {
			struct rb *b = c->members[i];
			struct record_extent e = {.kind = EXTENT_DATA, .count = 1};
			const struct replica_status st = status_of(b);

			b->acked = st.durable.v;
			if (st.durable.v < st.tail.v)
				continue;
			rb_settle(b);
			e.block = rb_random(b) % RB_BLOCKS;
			writes -= rb_append_extents(b, &e, 1) == 0;
		}
		fake_run_for(c->f, TICK_NS);
	}
}

static void crowd_settle(struct crowd *c)
{
	for (uint32_t i = 0; i < c->count; i++)
		rb_settle(c->members[i]);
}

static bool has_feature(const struct crowd *c)
{
	return (supers_content(store_of(c)->supers)->incompat & STORE_INCOMPAT_SHARED_LOG) != 0;
}

static struct crowd sharing_crowd(uint32_t count, uint32_t mutant)
{
	struct crowd c = crowd_open(count, mutant);

	for (int i = 0; i < 100 && counter(&c, CTR_SHARED_LOG_WRITES) < 3; i++)
		crowd_write(&c, 20);
	crowd_settle(&c);
	ck_assert(has_feature(&c) && counter(&c, CTR_SHARED_LOG_WRITES) >= 3);
	return c;
}

static void reopen(struct crowd *c)
{
	ck_assert_int_eq(rb_reopen(c->members[0]), 0);
	for (uint32_t i = 1; i < c->count; i++) {
		c->members[i]->store = store_of(c);
		c->members[i]->r = replica_find(store_of(c), &c->members[i]->group);
	}
}

static void crash(struct crowd *c)
{
	rb_crash(c->members[0]);
	c->f->sim_disk->faults = (struct sim_disk_faults){.torn_ppm = 500000};
}

static void crash_and_verify(struct crowd *c)
{
	crash(c);
	check_bench_clean(c->f);
	reopen(c);
	for (uint32_t i = 0; i < c->count; i++)
		rb_check(c->members[i]);
}

static uint32_t count_holes(const struct crowd *c)
{
	uint32_t holes = 0;

	for (uint32_t i = 0; i < c->count; i++)
		holes += status_of(c->members[i]).has_hole;
	return holes;
}

static const struct log_half *filling_half(const struct crowd *c)
{
	const struct log_half *halves = store_of(c)->shared.log->halves;
	const struct log_half *h = &halves[halves[0].state != HALF_FILLING];

	ck_assert_int_eq(h->state, HALF_FILLING);
	return h;
}

static uint64_t first_frame(const struct crowd *c)
{
	return ((const struct log_frame *)(const void *)filling_half(c)->image)->address;
}

/* With destaging, as a share of what the same disk needs without the log. */
START_TEST(many_groups_share_their_journal_writes)
{
	constexpr uint32_t writes = 6000;
	uint64_t requests[2];

	for (int is_upgraded = 0; is_upgraded < 2; is_upgraded++) {
		struct crowd c = crowd_open(GROUPS_MAX, 0);

		store_of(&c)->opts.previous_format = !is_upgraded;
		c.f->sim_disk->total_ios_per_sec = 3000;
		crowd_write(&c, 1000);
		requests[is_upgraded] = c.f->sim_disk->counts.ios;
		crowd_write(&c, writes);
		requests[is_upgraded] = c.f->sim_disk->counts.ios - requests[is_upgraded];
		ck_assert(has_feature(&c) == is_upgraded);
		crash_and_verify(&c);
		crowd_close(&c);
	}
	ck_assert_uint_lt(requests[1] + writes / 2, requests[0]);
}
END_TEST

START_TEST(a_few_groups_write_to_their_own_places)
{
	struct crowd c = crowd_open(LOG_WRITES, 0);

	crowd_write(&c, 1000);
	ck_assert(!has_feature(&c));
	crowd_close(&c);
}
END_TEST

START_TEST(a_lone_write_passes_a_log_that_is_in_use)
{
	struct crowd c = sharing_crowd(FEW, 0);
	const uint64_t shared = counter(&c, CTR_SHARED_LOG_WRITES);

	rb_work(c.members[0], 50);
	ck_assert_uint_eq(counter(&c, CTR_SHARED_LOG_WRITES), shared);
	crash_and_verify(&c);
	crowd_close(&c);
}
END_TEST

START_TEST(an_idle_store_empties_its_log)
{
	struct crowd c = sharing_crowd(FEW, 0);
	const uint64_t frame = first_frame(&c);

	fake_run_for(c.f, 6 * SEC_NS);
	sim_disk_flip(c.f->sim_disk, frame + 100, 1);
	crash_and_verify(&c);
	crowd_close(&c);
}
END_TEST

START_TEST(a_clean_stop_clears_the_feature)
{
	struct crowd c = sharing_crowd(FEW, 0);
	struct fake_wait wait;

	store_close(&c.members[0]->store, fake_arm(c.f, &wait));
	ck_assert_int_eq(fake_wait(c.f, &wait), 0);
	crash_and_verify(&c);
	ck_assert(!has_feature(&c));
	crowd_close(&c);
}
END_TEST

enum damage { FLIPPED_DIRECTORY, FLIPPED_DATA, LOST_WRITE, BAD_SECTOR, DAMAGES };

static void damage_first_frame(struct crowd *c, enum damage damage)
{
	static const uint8_t zeroes[BLOCK_BYTES];
	const uint64_t frame = first_frame(c);

	crash(c);
	if (damage == LOST_WRITE)
		sim_disk_poke(c->f->sim_disk, frame, zeroes, sizeof(zeroes));
	else if (damage == BAD_SECTOR)
		c->f->sim_disk->faults.bad_sector = frame + BLOCK_BYTES;
	else
		sim_disk_flip(c->f->sim_disk,
			      frame + (damage == FLIPPED_DATA ? BLOCK_BYTES : 0) + 50, 1);
}

/* The second crash comes after the frames are retired, and the third after a checkpoint. */
START_TEST(damage_in_the_log_is_no_torn_tail)
{
	struct crowd c = sharing_crowd(FEW, 0);
	struct fake_wait wait;

	damage_first_frame(&c, (enum damage)_i);
	ck_assert_uint_gt(check_bench_run(c.f, &(struct store_check){}), 0);
	for (int i = 0; i < 3; i++) {
		reopen(&c);
		ck_assert_uint_eq(count_holes(&c), c.count);
		while (store_of(&c)->shared.log->mode == LOG_RECOVERED)
			fake_run_for(c.f, TICK_NS);
		if (i == 1) {
			store_checkpoint(store_of(&c), fake_arm(c.f, &wait));
			ck_assert_int_eq(fake_wait(c.f, &wait), 0);
		}
		crash(&c);
	}
	crowd_close(&c);
}
END_TEST

START_TEST(taking_damage_for_a_torn_write_is_found)
{
	struct crowd c = sharing_crowd(FEW, STORE_MUTANT_LOG_DAMAGE_TORN);

	damage_first_frame(&c, FLIPPED_DATA);
	reopen(&c);
	ck_assert_uint_lt(count_holes(&c), c.count);
	crowd_close(&c);
}
END_TEST

START_TEST(a_bad_sector_behind_the_frames_is_harmless)
{
	struct crowd c = sharing_crowd(FEW, 0);
	const uint64_t unused = first_frame(&c) + (filling_half(&c)->blocks + 1ULL) * BLOCK_BYTES;

	crash(&c);
	c.f->sim_disk->faults.bad_sector = unused;
	reopen(&c);
	for (uint32_t i = 0; i < c.count; i++)
		rb_check(c.members[i]);
	crowd_close(&c);
}
END_TEST

/* As when its segment has been freed and reused. */
START_TEST(a_replay_never_undoes_a_later_write)
{
	struct crowd c = sharing_crowd(FEW, _i == 0 ? 0 : STORE_MUTANT_LOG_UNFENCED);
	const uint64_t address = filling_half(&c)->entries[1].address;
	uint8_t *block = aligned_alloc(BLOCK_BYTES, BLOCK_BYTES);
	struct fake_wait wait;
	struct disk_req req;

	memset(block, 0x5a, BLOCK_BYTES);
	for (enum disk_kind kind = DISK_WRITE;; kind = DISK_READ) {
		fake_arm_on(c.f->env, &wait, &req.done);
		disk_io(store_of(&c)->disk, &req, kind, kind == DISK_WRITE ? DISK_FUA : 0, address,
			block, BLOCK_BYTES);
		ck_assert_int_eq(fake_wait(c.f, &wait), 0);
		if (kind == DISK_READ)
			break;
		crash(&c);
		reopen(&c);
	}
	ck_assert((block[0] == 0x5a && block[BLOCK_BYTES - 1] == 0x5a) == (_i == 0));
	free(block);
	crowd_close(&c);
}
END_TEST

/* From before the log starts until both halves have been used again.  Then at each I/O of its recovery. */
START_TEST(a_power_failure_or_an_error_at_any_io_loses_nothing)
{
	for (uint64_t n = 1;; n += fault_every(3)) {
		struct crowd c = crowd_open(FEW, 0);
		struct sim_disk_faults *faults = &c.f->sim_disk->faults;
		bool was_hit;

		store_of(&c)->opts.memory_bytes = 8 << 20; /* for small halves */
		*(_i == 0 ? &faults->stop_nth : &faults->fail_nth) = n;
		faults->fail_rc = -ERR_IO;
		crowd_write(&c, 800);
		was_hit = faults->stop_nth + faults->fail_nth == 0;
		if (!was_hit)
			ck_assert_uint_gt(counter(&c, CTR_SHARED_LOG_SHARERS), 3 * 64);
		crash(&c);
		faults->stop_nth = 1 + n % 90;
		(void)rb_reopen(c.members[0]);
		fake_run_for(c.f, 20 * MS_NS);
		crash_and_verify(&c);
		crowd_close(&c);
		if (!was_hit)
			break;
	}
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *suite = suite_create("shared_log");
	TCase *tests = tcase_create("shared_log");

	tcase_set_timeout(tests, 600);
	tcase_add_test(tests, many_groups_share_their_journal_writes);
	tcase_add_test(tests, a_few_groups_write_to_their_own_places);
	tcase_add_test(tests, a_lone_write_passes_a_log_that_is_in_use);
	tcase_add_test(tests, an_idle_store_empties_its_log);
	tcase_add_test(tests, a_clean_stop_clears_the_feature);
	tcase_add_loop_test(tests, damage_in_the_log_is_no_torn_tail, 0, DAMAGES);
	tcase_add_test(tests, taking_damage_for_a_torn_write_is_found);
	tcase_add_test(tests, a_bad_sector_behind_the_frames_is_harmless);
	tcase_add_loop_test(tests, a_replay_never_undoes_a_later_write, 0, 2);
	tcase_add_loop_test(tests, a_power_failure_or_an_error_at_any_io_loses_nothing, 0, 2);
	suite_add_tcase(suite, tests);
	return suite;
}
