/* SPDX-License-Identifier: Apache-2.0 */
/* Compression for asynchronous replicas: windows, bounds, bad input, and when it is not used. */
#include "engine/repl/compress.h"

#include <malloc.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/counters.h"
#include "engine/base/err.h"
#include "engine/repl/repeat.h"
#include "engine/sched/policy/bypass.h"
#include "tests/lib/test_main.h"
#include "tests/sim/prng.h"
#include "tests/unit/repl/duo.h"

#define MIB (1U << 20)
#define PAGE_BYTES (2 * BLOCK_BYTES)

static struct duo duo;
static struct op owner;
static struct compressor *compressor;
static struct expander *expander;
static uint32_t skipped;
static uint8_t data[MIB], expanded[MIB];

static void ignore(struct op *op)
{
}

static void setup(void)
{
	duo_open(&duo, 1);
	op_init(&owner, duo.a.env->ready, ignore);
	compressor = compressor_open(duo.a.env, &owner, 1);
	expander = expander_open();
}

static void teardown(void)
{
	compressor_close(&compressor);
	expander_close(&expander);
	duo_close(&duo);
}

static void fill(uint64_t seed, uint32_t random_bytes)
{
	struct prng p;

	prng_init(&p, seed, 0);
	memset(data, 0, sizeof(data));
	for (uint32_t i = 0; i < random_bytes; i++)
		data[i] = (uint8_t)prng_u64(&p);
}

/* Leaves the payload at the expander's input. */
static struct frame_header compress(uint32_t group, uint32_t bytes)
{
	struct iovec iov[2] = {{data, BLOCK_BYTES}, {data + BLOCK_BYTES, bytes - BLOCK_BYTES}};
	struct compress_job job = {.iov = iov, .iov_count = 2, .bytes = bytes};
	struct frame_header h = {.payload_bytes = bytes};

	memcpy(job.group.b, &group, sizeof(group));
	if (compressor_submit(compressor, &job)) {
		ck_assert_ptr_null(compressor_take(compressor)); /* another thread does the work */
		run(&duo, 1);
		ck_assert_ptr_eq(compressor_take(compressor), &job);
	} else {
		skipped++;
	}
	if (job.packed.iov_len > 0) {
		h = (struct frame_header){.flags = job.flags,
					  .group = job.group,
					  .payload_bytes = (uint32_t)job.packed.iov_len};
		memcpy(expander_input(expander), job.packed.iov_base, h.payload_bytes);
	}
	compressor_release(compressor, &job);
	return h;
}

static uint32_t link_bytes(uint32_t group, uint32_t bytes)
{
	struct frame_header h = compress(group, bytes);
	uint32_t sent = h.payload_bytes;

	if (h.flags != 0) {
		ck_assert_int_eq(expander_run(expander, &h, expanded), 0);
		ck_assert_uint_eq(h.payload_bytes, bytes);
		ck_assert_mem_eq(expanded, data, bytes);
	}
	return sent;
}

static size_t allocated_bytes(void)
{
	return mallinfo2().uordblks + mallinfo2().hblkhd;
}

START_TEST(a_thousand_groups_share_no_history_and_need_no_more_memory)
{
	size_t before = allocated_bytes();

	fill(1, BLOCK_BYTES);
	for (uint32_t group = 1; group <= 1000; group++) {
		ck_assert_uint_gt(link_bytes(group, PAGE_BYTES), BLOCK_BYTES);
		ck_assert_uint_lt(link_bytes(group, PAGE_BYTES), 100);
		if (group < 20) /* a busy group keeps its window */
			ck_assert_uint_lt(link_bytes(1, PAGE_BYTES), 100);
	}
	ck_assert_uint_lt(allocated_bytes(), before + 20ULL * MIB);
}
END_TEST

START_TEST(incompressible_data_goes_as_it_is_and_compression_resumes)
{
	uint32_t sent = 0;

	for (uint32_t i = 0; i < 16; i++) {
		fill(i, MIB);
		ck_assert_uint_eq(link_bytes(1, MIB), MIB);
	}
	ck_assert_uint_gt(skipped, 0);
	fill(1, 100);
	for (uint32_t i = 0; i < 16; i++)
		sent += link_bytes(1, MIB);
	ck_assert_uint_lt(sent, 3ULL * MIB);
}
END_TEST

START_TEST(a_payload_that_does_not_match_its_header_is_refused)
{
	struct frame_header h;

	fill(1, BLOCK_BYTES);
	h = compress(1, PAGE_BYTES);
	if (_i == 0)
		h.flags = frame_compressed_flags(0, false, BLOCK_BYTES);
	else if (_i == 1)
		h.flags = frame_compressed_flags(0, false, 3 * BLOCK_BYTES);
	else if (_i == 2)
		h.flags |= FRAME_FLAG_HISTORY;
	else if (_i == 3)
		h.payload_bytes--;
	else if (_i == 4)
		expander_input(expander)[5] += 8; /* twice the window */
	else
		expander_input(expander)[0]--; /* a legacy format */
	ck_assert_int_eq(expander_run(expander, &h, expanded), -ERR_CORRUPT);
}
END_TEST

START_TEST(the_history_of_another_group_is_refused)
{
	struct frame_header h;

	fill(1, BLOCK_BYTES);
	(void)link_bytes(1, PAGE_BYTES);
	h = compress(1, PAGE_BYTES);
	h.group.b[0] = 2;
	ck_assert_int_eq(expander_run(expander, &h, expanded), -ERR_CORRUPT);
}
END_TEST

/* A saturating sender for a minute, with data that shrinks to a quarter.  Rates are in MB/s. */
START_TEST(a_link_gets_the_faster_of_both_ways)
{
	static const struct {
		uint64_t link, compressor, at_least;
	} cases[] = {{1, 400, 4}, {10, 8, 8}, {120, 400, 385}, {1200, 400, 1190}};
	uint64_t link = cases[_i].link * 1000, cpu = cases[_i].compressor * 1000, total = 0;
	struct bypass b = {0};

	for (uint64_t ms = 0; ms < 60000; ms++) {
		bool plain = bypass_decide(&b, (struct mono_ns){ms * MS_NS});
		uint64_t compressed = 4 * link < cpu ? 4 * link : cpu;
		uint64_t bytes = plain ? link : compressed;

		if (plain && cases[_i].link <= 10)
			ck_abort_msg("a slow link got plain data");
		b.data_bytes += bytes;
		b.link_bytes += plain ? bytes : bytes / 4;
		b.busy_ns += plain ? 0 : MS_NS * bytes / cpu;
		total += bytes;
	}
	ck_assert_uint_ge(total / 60000000, cases[_i].at_least);
}
END_TEST

static uint64_t counted(uint32_t counter)
{
	return duo.a.env->counters->v[counter];
}

START_TEST(only_an_asynchronous_replica_gets_compressed_data)
{
	duo_open_with(&duo, 1, &(struct duo_setup){0});
	duo.a.asynchronous = _i != 0;
	follow(&duo);
	wait_streaming(&duo);
	writes(&duo, 200, MS_NS);
	check_equal(&duo);
	if (_i != 0)
		ck_assert_uint_gt(counted(CTR_REPL_SAVED_BYTES),
				  counted(CTR_REPL_RECORD_BYTES) / 2);
	else
		ck_assert_uint_eq(counted(CTR_REPL_SAVED_BYTES), 0);
	duo_close(&duo);
}
END_TEST

START_TEST(a_bandwidth_limit_counts_the_bytes_on_the_link)
{
	const uint64_t limit = 16384, seconds = 4;
	uint64_t sent;

	duo_open(&duo, 1);
	duo.a.asynchronous = true;
	follow(&duo);
	wait_streaming(&duo);
	repl_source_limit(duo.a.source, limit);
	for (uint32_t i = 0; i < 600; i++) {
		write_value(&duo, i, 2, i + 1);
		run(&duo, 1);
		commit(&duo);
	}
	run(&duo, seconds * 1000 - 600);
	sent = counted(CTR_REPL_RECORD_BYTES) - counted(CTR_REPL_SAVED_BYTES);
	ck_assert_uint_gt(counted(CTR_REPL_RECORD_BYTES), 10 * sent);
	ck_assert_uint_gt(sent, limit * seconds * 9 / 10);
	ck_assert_uint_lt(sent, limit * seconds * 11 / 10);
	duo_close(&duo);
}
END_TEST

static int resolve(struct repeats **table, uint64_t slot, const void *head, uint32_t bytes)
{
	struct conn_frame f = {.h = {.lsn = {slot}, .head_bytes = bytes}, .head = head};
	int rc = repeat_resolve(table, &f);

	if (rc == 0)
		memcpy(expanded, f.head, f.h.head_bytes);
	return rc < 0 ? rc : (int)f.h.head_bytes;
}

START_TEST(a_repeated_link_message_needs_a_filled_slot)
{
	struct repeats *table = NULL;

	ck_assert_int_eq(resolve(&table, 128, "kind11111111body", 16), 16);
	ck_assert_int_eq(resolve(&table, 128, "22222222", 8), 16);
	ck_assert_mem_eq(expanded, "kind22222222body", 16);
	ck_assert_int_eq(resolve(&table, 1, "22222222", 8), -ERR_PROTOCOL);
	ck_assert_int_eq(resolve(&table, 129, data, 16), -ERR_PROTOCOL);
	ck_assert_int_eq(resolve(&table, 128, data, 2049), -ERR_PROTOCOL);
	free(table);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *suite = suite_create("repl/compress");
	TCase *codec = tcase_create("codec"), *use = tcase_create("use");

	tcase_set_timeout(codec, 120);
	tcase_add_checked_fixture(codec, setup, teardown);
	tcase_add_test(codec, a_thousand_groups_share_no_history_and_need_no_more_memory);
	tcase_add_test(codec, incompressible_data_goes_as_it_is_and_compression_resumes);
	tcase_add_loop_test(codec, a_payload_that_does_not_match_its_header_is_refused, 0, 6);
	tcase_add_test(codec, the_history_of_another_group_is_refused);
	suite_add_tcase(suite, codec);
	tcase_set_timeout(use, 120);
	tcase_add_loop_test(use, a_link_gets_the_faster_of_both_ways, 0, 4);
	tcase_add_loop_test(use, only_an_asynchronous_replica_gets_compressed_data, 0, 2);
	tcase_add_test(use, a_bandwidth_limit_counts_the_bytes_on_the_link);
	tcase_add_test(use, a_repeated_link_message_needs_a_filled_slot);
	suite_add_tcase(suite, use);
	return suite;
}
