/* SPDX-License-Identifier: Apache-2.0 */
/* Facts about rows of snapshots' trees: what differs between two is found to the block, and nothing else is. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/shard/ops/verify.h"
#include "tests/lib/test_main.h"
#include "tests/unit/volume/volume_bench.h"

#define STORE_BYTES (128ull << 20)
#define VOLUME_BYTES (4ull << 20)
#define PART 65536u

static void write_part(struct vb *b, uint64_t off, uint64_t bytes, uint8_t value)
{
	static uint8_t data[PART];
	struct vb_client c;

	memset(data, value, sizeof(data));
	ck_assert_int_eq(vb_attach(b, "g/v", &c), 0);
	for (uint64_t at = 0; at < bytes; at += PART)
		ck_assert_int_eq(vb_io(b, &c, VOLUME_WRITE, off + at,
				       bytes - at < PART ? bytes - at : PART, data),
				 0);
	vb_detach(&c);
	fake_run_for(b->f, MS_NS);
}

static struct snapshot_info snapshot(struct vb *b, const char *name)
{
	struct conductor_request r = {.kind = REQUEST_SNAPSHOT_CREATE};
	struct snapshot_info info;

	snprintf(r.group, sizeof(r.group), "g");
	snprintf(r.name, sizeof(r.name), "%s", name);
	ck_assert_int_eq(vb_request(b, &r), 0);
	ck_assert_int_eq(replica_snapshot_by_name(conductor_replica(b->c, "g"), name, &info), 0);
	return info;
}

static struct verify_row row_of(struct vb *b, const struct uuid *snapshot, uint32_t level,
				uint64_t index, uint32_t row)
{
	struct verify_query *q = calloc(1, sizeof(*q));
	uint8_t bytes[LINK_VIEW_BYTES_MAX];
	struct replica_status st;
	struct verify_row ret;
	struct fake_wait w;

	ck_assert_ptr_nonnull(q);
	replica_status(conductor_replica(b->c, "g"), &st);
	q->ask = (struct verify_ask){.question = 7,
				     .group = st.group,
				     .snapshot = *snapshot,
				     .level = level,
				     .row = row,
				     .index = index};
	ck_assert_int_eq(verify_ask_decode(bytes, verify_ask_encode(bytes, &q->ask), &q->ask), 0);
	verify_query(b->c, q, fake_arm(b->f, &w));
	ck_assert_int_eq(fake_wait(b->f, &w), 0);
	ck_assert_int_eq(verify_row_decode(bytes, verify_row_encode(bytes, &q->row), &ret), 0);
	ck_assert_uint_eq(ret.question, 7);
	free(q);
	return ret;
}

static uint64_t differs(struct vb *b, const struct snapshot_info *x, const struct snapshot_info *y,
			uint32_t level, uint64_t index, uint32_t row)
{
	struct verify_row p = row_of(b, &x->uuid, level, index, row);
	struct verify_row q = row_of(b, &y->uuid, level, index, row);

	ck_assert_int_eq(p.rc, 0);
	ck_assert_int_eq(q.rc, 0);
	return verify_row_differs(&p, &q, level);
}

START_TEST(a_row_tells_what_differs_to_the_block)
{
	struct vb *b = vb_open(60, STORE_BYTES);
	struct snapshot_info one, two, three;

	vb_make(b, VOLUME_BYTES);
	write_part(b, 0, VOLUME_BYTES / 2, 1);
	write_part(b, VOLUME_BYTES - PART, PART, 1); /* a tree of two leaves */
	one = snapshot(b, "one");
	write_part(b, 0, PART, 1);		  /* the same again, at another place */
	write_part(b, VOLUME_BYTES / 2, PART, 0); /* zeroes in a hole */
	two = snapshot(b, "two");
	write_part(b, 70 * BLOCK_BYTES, BLOCK_BYTES, 2);
	three = snapshot(b, "three");
	ck_assert(row_of(b, &one.uuid, VERIFY_ROOT, 0, 0).digests[0] ==
		  row_of(b, &two.uuid, VERIFY_ROOT, 0, 0).digests[0]);
	ck_assert(row_of(b, &one.uuid, VERIFY_ROOT, 0, 0).digests[0] !=
		  row_of(b, &three.uuid, VERIFY_ROOT, 0, 0).digests[0]);
	ck_assert_uint_eq(differs(b, &one, &two, 1, 0, 0), 0);
	ck_assert_uint_eq(differs(b, &one, &two, 0, 0, 0), 0);
	ck_assert_uint_eq(differs(b, &one, &two, 0, 1, 0), 0);
	ck_assert_uint_eq(differs(b, &one, &three, 1, 0, 0), 1);
	ck_assert_uint_eq(differs(b, &one, &three, 1, 0, 1), 0);
	ck_assert_uint_eq(differs(b, &one, &three, 0, 0, 0), 0);
	ck_assert_uint_eq(differs(b, &one, &three, 0, 0, 1), 1ull << (70 - 64));
	vb_shut(b);
	vb_close(&b);
}
END_TEST

START_TEST(what_is_not_there_is_told_as_such)
{
	struct vb *b = vb_open(61, STORE_BYTES);
	const struct uuid other = {.b = {9}};
	struct snapshot_info one;

	vb_make(b, VOLUME_BYTES);
	one = snapshot(b, "one");
	ck_assert_int_eq(row_of(b, &other, VERIFY_ROOT, 0, 0).rc, -ERR_NOT_FOUND);
	ck_assert_int_eq(row_of(b, &one.uuid, 6, 0, 0).rc, 0);
	vb_shut(b);
	vb_close(&b);
}
END_TEST

START_TEST(a_question_out_of_bounds_is_refused)
{
	const struct verify_ask good = {.level = 0, .row = 7};
	struct verify_ask bad[] = {{.level = 7}, {.level = 1, .row = 2}, {.level = 0, .row = 8}},
			  got;
	uint8_t bytes[LINK_VIEW_BYTES_MAX];
	uint32_t n = verify_ask_encode(bytes, &good);

	ck_assert_int_eq(verify_ask_decode(bytes, n, &got), 0);
	ck_assert_int_eq(verify_ask_decode(bytes, n - 1, &got), -ERR_PROTOCOL);
	for (size_t i = 0; i < ARRAY_COUNT(bad); i++)
		ck_assert_int_eq(verify_ask_decode(bytes, verify_ask_encode(bytes, &bad[i]), &got),
				 -ERR_PROTOCOL);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *suite = suite_create("volume-verify");
	TCase *tcase = tcase_create("verify");

	tcase_set_timeout(tcase, 60);
	tcase_add_test(tcase, a_row_tells_what_differs_to_the_block);
	tcase_add_test(tcase, what_is_not_there_is_told_as_such);
	tcase_add_test(tcase, a_question_out_of_bounds_is_refused);
	suite_add_tcase(suite, tcase);
	return suite;
}
