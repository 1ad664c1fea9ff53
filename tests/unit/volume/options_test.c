/* SPDX-License-Identifier: Apache-2.0 */
/* What the clients of a volume are allowed: kept by the volume, and no more than that per second. */
#include <stdio.h>
#include <string.h>

#include "engine/base/err.h"
#include "engine/store/replica.h"
#include "tests/lib/test_main.h"
#include "tests/unit/volume/volume_bench.h"

#define STORE_BYTES (128ull << 20)
#define VOLUME_BYTES (4ull << 20)
#define DEPTH 32u

static uint8_t bytes_now[IO_BYTES_MAX];

static struct vb *make(uint64_t seed)
{
	struct vb *b = vb_open(seed, STORE_BYTES);

	vb_make(b, VOLUME_BYTES);
	ck_assert_int_eq(vb_volume(b, REQUEST_VOLUME_CREATE, "g/w", VOLUME_BYTES, 512), 0);
	return b;
}

static int set(struct vb *b, const struct volume_args *spec)
{
	struct conductor_request r = {.kind = REQUEST_VOLUME_SET, .group = "g", .name = "v"};

	*volume_args(&r) = *spec;
	return vb_request(b, &r);
}

static int set_iops(struct vb *b, uint32_t iops)
{
	return set(b, &(struct volume_args){.options = {.iops = iops},
					    .given = VOLUME_OPTION_BIT(IOPS)});
}

static struct volume_options options_of(struct vb *b, uint32_t index)
{
	struct volume_status st;

	ck_assert(conductor_volume_status(b->c, "g", index, &st));
	return st.options;
}

static void expect(struct vb *b, uint32_t iops, uint64_t bandwidth, bool exclusive)
{
	struct volume_options o = options_of(b, 0);

	ck_assert_uint_eq(o.iops, iops);
	ck_assert_uint_eq(o.bandwidth, bandwidth);
	ck_assert(o.exclusive == exclusive);
	ck_assert(!volume_options_set(&(struct volume_options[]){options_of(b, 1)}[0]));
}

static int snapshot(struct vb *b, const struct request_kind *kind)
{
	struct conductor_request r = {.kind = kind, .group = "g", .name = "s"};

	return vb_request(b, &r);
}

START_TEST(options_stay_through_power_loss_restart_and_rollback)
{
	struct vb *b = make(1);

	ck_assert_int_eq(set_iops(b, 100), 0);
	ck_assert_int_eq(snapshot(b, REQUEST_SNAPSHOT_CREATE), 0);
	ck_assert_int_eq(
		set(b, &(struct volume_args){.options = {.bandwidth = 5 << 20, .exclusive = true},
					     .given = VOLUME_OPTION_BIT(BANDWIDTH) |
						      VOLUME_OPTION_BIT(EXCLUSIVE)}),
		0);
	expect(b, 100, 5 << 20, true);
	vb_crash(b);
	vb_boot(b);
	fake_run_for(b->f, 5 * SEC_NS);
	expect(b, 100, 5 << 20, true);
	vb_shut(b);
	vb_boot(b);
	fake_run_for(b->f, 5 * SEC_NS);
	expect(b, 100, 5 << 20, true);
	ck_assert_int_eq(snapshot(b, REQUEST_ROLLBACK), 0);
	expect(b, 100, 5 << 20, true);
	ck_assert_int_eq(set_iops(b, 0), 0);
	expect(b, 0, 5 << 20, true);
	vb_shut(b);
	vb_close(&b);
}
END_TEST

/* What is deleted has none: a full copy tells those of FRAME_OPTIONS_MAX volumes. */
START_TEST(a_volume_that_a_rollback_deletes_has_no_options_any_more)
{
	struct vb *b = vb_open(6, STORE_BYTES);
	struct replica_volume list[VOLUMES_MAX];
	struct volume_status st;
	struct replica *r;
	uint32_t n;

	ck_assert_int_eq(vb_group(b, REQUEST_GROUP_CREATE, "g", false), 0);
	ck_assert_int_eq(snapshot(b, REQUEST_SNAPSHOT_CREATE), 0);
	ck_assert_int_eq(vb_volume(b, REQUEST_VOLUME_CREATE, "g/v", VOLUME_BYTES, 512), 0);
	ck_assert_int_eq(set_iops(b, 100), 0);
	ck_assert_int_eq(snapshot(b, REQUEST_ROLLBACK), 0);
	ck_assert(!conductor_volume_status(b->c, "g", 0, &st));
	r = replica_next(b->store, NULL);
	ck_assert_ptr_nonnull(r);
	n = replica_volumes(r, list, VOLUMES_MAX);
	ck_assert_uint_eq(n, 1);
	ck_assert(list[0].deleted && !volume_options_set(&list[0].options));
	vb_shut(b);
	vb_close(&b);
}
END_TEST

/* Submit DEPTH writes of 4 KiB. */
static void submit_all(struct vb *b, struct vb_client *c, struct vb_io x[DEPTH])
{
	for (uint32_t i = 0; i < DEPTH; i++)
		vb_submit(b, c, &x[i], VOLUME_WRITE, i * 4096ull, 4096, 0, bytes_now);
}

static uint32_t done_count(const struct vb_io x[DEPTH])
{
	uint32_t n = 0;

	for (uint32_t i = 0; i < DEPTH; i++) {
		ck_assert(n == i || !vb_io_done(&x[i])); /* in order */
		n += vb_io_done(&x[i]);
	}
	return n;
}

START_TEST(what_is_too_much_waits_in_order_and_nothing_else_does)
{
	struct vb *b = make(2);
	struct vb_client c, other;
	struct vb_io x[DEPTH], flush;
	uint64_t began;
	uint32_t n;

	ck_assert_int_eq(set_iops(b, 20), 0);
	ck_assert_int_eq(vb_attach(b, "g/v", &c), 0);
	ck_assert_int_eq(vb_attach(b, "g/w", &other), 0);
	submit_all(b, &c, x);
	fake_run_for(b->f, SEC_NS);
	n = done_count(x);
	ck_assert_uint_ge(n, 20);
	ck_assert_uint_le(n, 27);
	began = clock_now(b->f->env->clock).v;
	vb_submit(b, &c, &flush, VOLUME_FLUSH, 0, 0, 0, NULL);
	ck_assert_int_eq(vb_io_end(b, &flush, NULL), 0);
	for (uint32_t i = 0; i < DEPTH; i++)
		ck_assert_int_eq(vb_io(b, &other, VOLUME_WRITE, i * 4096ull, 4096, bytes_now), 0);
	ck_assert_uint_lt(clock_now(b->f->env->clock).v - began, 200 * MS_NS);
	ck_assert_int_eq(set_iops(b, 0), 0);
	fake_run_for(b->f, 50 * MS_NS);
	ck_assert_uint_eq(done_count(x), DEPTH);
	for (uint32_t i = 0; i < DEPTH; i++)
		ck_assert_int_eq(vb_io_end(b, &x[i], NULL), 0);
	vb_detach(&c);
	vb_detach(&other);
	vb_shut(b);
	vb_close(&b);
}
END_TEST

START_TEST(bytes_are_limited_too_read_or_written)
{
	struct vb *b = make(3);
	struct vb_client c;
	uint64_t began;

	ck_assert_int_eq(set(b, &(struct volume_args){.options = {.bandwidth = 2 << 20},
						      .given = VOLUME_OPTION_BIT(BANDWIDTH)}),
			 0);
	ck_assert_int_eq(vb_attach(b, "g/v", &c), 0);
	began = clock_now(b->f->env->clock).v;
	for (uint32_t i = 0; i < 8; i++)
		ck_assert_int_eq(vb_io(b, &c, i % 2 == 0 ? VOLUME_WRITE : VOLUME_READ, 0,
				       IO_BYTES_MAX, bytes_now),
				 0);
	began = clock_now(b->f->env->clock).v - began;
	ck_assert_uint_ge(began, 3 * SEC_NS); /* 8 MiB, of which 7 are waited for, less the burst */
	ck_assert_uint_le(began, 4 * SEC_NS);
	vb_detach(&c);
	vb_shut(b);
	vb_close(&b);
}
END_TEST

/* A client that is gone, and one that is closed, hold nothing up. */
START_TEST(what_waits_for_its_turn_ends_with_its_client)
{
	struct conductor_request r = {.kind = REQUEST_GROUP_DELETE, .force = true, .group = "g"};
	struct vb *b = make(4);
	struct vb_io x[DEPTH];
	struct fake_wait w;
	struct vb_client c;
	uint64_t began;

	ck_assert_int_eq(set_iops(b, 20), 0);
	for (uint32_t pass = 0; pass < 2; pass++) {
		ck_assert_int_eq(vb_attach(b, "g/v", &c), 0);
		submit_all(b, &c, x);
		fake_run_for(b->f, 10 * MS_NS);
		began = clock_now(b->f->env->clock).v;
		if (pass == 0) {
			volume_forsake(&c.client);
		} else {
			fake_arm_on(b->f->env, &w, &r.done);
			conductor_submit(b->c, &r);
		}
		for (uint32_t i = 0; i < DEPTH; i++) {
			int rc = vb_io_end(b, &x[i], NULL);

			ck_assert(rc == 0 || rc == -ERR_CLOSED);
			ck_assert(i < DEPTH / 2 || rc == -ERR_CLOSED);
		}
		ck_assert_uint_lt(clock_now(b->f->env->clock).v - began, 500 * MS_NS);
		vb_detach(&c);
	}
	ck_assert_int_eq(fake_wait(b->f, &w), 0);
	vb_shut(b);
	vb_close(&b);
}
END_TEST

/* Large writes wait in numbers before a small one of another volume comes. */
START_TEST(a_deep_queue_of_one_volume_does_not_hold_up_another)
{
	struct vb *b = make(5);
	struct vb_client c, other;
	struct vb_io x[12], small;
	uint32_t n = 0;

	ck_assert_int_eq(vb_attach(b, "g/v", &c), 0);
	ck_assert_int_eq(vb_attach(b, "g/w", &other), 0);
	for (uint32_t i = 0; i < 12; i++) /* each overlaps with none that is before it */
		vb_submit(b, &c, &x[i], VOLUME_WRITE, i % 4 * IO_BYTES_MAX + i / 4 * 262144ull,
			  262144, 0, bytes_now);
	vb_submit(b, &other, &small, VOLUME_WRITE, 0, 4096, 0, bytes_now);
	ck_assert_int_eq(vb_io_end(b, &small, NULL), 0);
	for (uint32_t i = 0; i < 12; i++)
		n += vb_io_done(&x[i]);
	ck_assert_uint_le(n, 6);
	for (uint32_t i = 0; i < 12; i++)
		ck_assert_int_eq(vb_io_end(b, &x[i], NULL), 0);
	vb_detach(&c);
	vb_detach(&other);
	vb_shut(b);
	vb_close(&b);
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("volume-options");
	TCase *t = tcase_create("options");

	tcase_set_timeout(t, 60);
	tcase_add_test(t, options_stay_through_power_loss_restart_and_rollback);
	tcase_add_test(t, a_volume_that_a_rollback_deletes_has_no_options_any_more);
	tcase_add_test(t, what_is_too_much_waits_in_order_and_nothing_else_does);
	tcase_add_test(t, bytes_are_limited_too_read_or_written);
	tcase_add_test(t, what_waits_for_its_turn_ends_with_its_client);
	tcase_add_test(t, a_deep_queue_of_one_volume_does_not_hold_up_another);
	suite_add_tcase(s, t);
	return s;
}
