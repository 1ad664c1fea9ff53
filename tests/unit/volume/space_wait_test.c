/* SPDX-License-Identifier: Apache-2.0 */
/* Client writes that wait for space, at one site. */
#include <string.h>

#include "engine/base/err.h"
#include "tests/lib/test_main.h"
#include "tests/unit/volume/volume_bench.h"

#define STORE_BYTES (64U << 20)
#define WRITE_BYTES 65536U
#define FAR (512ULL << 20) /* beyond what fills the store */

static uint8_t data[IO_BYTES_MAX];

/* A full store with default settings, and the first write to g/v that waits. */
static struct {
	struct vb *b;
	struct vb_client c;
	struct vb_io first;
	uint64_t filled_bytes;
} bed;

static void submit(struct vb_client *c, struct vb_io *x, uint64_t off, uint64_t bytes, int value)
{
	memset(data, value, bytes);
	vb_submit(bed.b, c, x, VOLUME_WRITE, off, bytes, 0, data);
}

static bool waits(const struct vb_io *x)
{
	uint32_t before = x->io.client->waiting_count;

	for (uint32_t i = 0; i < 3000 && !vb_io_done(x) && x->io.client->waiting_count == before;
	     i++)
		fake_run_for(bed.b->f, 10 * MS_NS);
	return !vb_io_done(x);
}

static void fill(void)
{
	bed.b = vb_open(26, STORE_BYTES);
	vb_make(bed.b, 1ULL << 30);
	ck_assert_int_eq(vb_volume(bed.b, REQUEST_VOLUME_CREATE, "g/w", 1ULL << 30, 512), 0);
	ck_assert_int_eq(vb_attach(bed.b, "g/v", &bed.c), 0);
	for (bed.filled_bytes = 0;; bed.filled_bytes += WRITE_BYTES) {
		submit(&bed.c, &bed.first, bed.filled_bytes, WRITE_BYTES, 9);
		if (waits(&bed.first))
			break;
		ck_assert_int_eq(vb_io_end(bed.b, &bed.first, NULL), 0);
	}
	ck_assert_uint_gt(bed.filled_bytes, STORE_BYTES / 8);
}

static void finish(void)
{
	ck_assert_uint_eq(bed.c.client.waiting_count, 0);
	vb_detach(&bed.c);
	vb_shut(bed.b);
	ck_assert_uint_eq(buf_pool_heap_bytes(bed.b->f->env->bufs), 0);
	vb_close(&bed.b);
}

static void grow(void)
{
	struct conductor_request r = {.kind = REQUEST_STORE_GROW, .deadline_ms = 60000};

	grow_args(&r)->bytes = bed.b->f->sim_disk->grow_max = 4ULL * STORE_BYTES;
	ck_assert_int_eq(vb_request(bed.b, &r), 0);
}

static uint8_t byte_at(uint64_t off)
{
	ck_assert_int_eq(vb_io(bed.b, &bed.c, VOLUME_READ, off, 1, data), 0);
	return data[0];
}

static bool has_store_event(const char *to)
{
	struct event e;

	for (uint64_t since = 0; conductor_event_after(bed.b->c, since, &e); since = e.seq)
		if (e.kind == EVENT_STORE && strcmp(e.to, to) == 0)
			return true;
	return false;
}

START_TEST(a_write_waits_for_minutes_and_completes_when_the_store_grows)
{
	struct volume_status volume;
	struct group_status st;

	fake_run_for(bed.b->f, 300 * SEC_NS);
	ck_assert(!vb_io_done(&bed.first) && !vb_revoked(&bed.c));
	ck_assert(conductor_group_status(bed.b->c, 0, &st));
	ck_assert_int_eq(st.state, GROUP_SINGLE);
	ck_assert_ptr_nonnull(strstr(st.reason, "writes wait for at least 64 KiB in volume v"));
	ck_assert(conductor_volume_status(bed.b->c, "g", 0, &volume));
	ck_assert_ptr_nonnull(strstr(volume.waiting, "writes to g/v wait for at least 64 KiB"));
	ck_assert(conductor_volume_status(bed.b->c, "g", 1, &volume));
	ck_assert_str_eq(volume.waiting, "");
	grow();
	ck_assert_int_eq(vb_io_end(bed.b, &bed.first, NULL), 0);
	ck_assert_uint_eq(byte_at(bed.filled_bytes), 9);
	fake_run_for(bed.b->f, SEC_NS);
	ck_assert(has_store_event("full") && has_store_event("grown"));
	ck_assert(conductor_group_status(bed.b->c, 0, &st));
	ck_assert_str_eq(st.reason, "");
}
END_TEST

START_TEST(reads_flushes_overwrites_and_trims_pass_a_waiting_write)
{
	ck_assert_uint_eq(byte_at(bed.filled_bytes), 0);
	ck_assert_int_eq(vb_io(bed.b, &bed.c, VOLUME_FLUSH, 0, 0, NULL), 0);
	ck_assert_int_eq(vb_io(bed.b, &bed.c, VOLUME_WRITE, 0, WRITE_BYTES, data), 0);
	ck_assert(!vb_io_done(&bed.first));
	ck_assert_int_eq(vb_io(bed.b, &bed.c, VOLUME_TRIM, bed.filled_bytes / 2, FAR, NULL), 0);
	ck_assert_int_eq(vb_io_end(bed.b, &bed.first, NULL), 0);
}
END_TEST

/* Alone, the overwrite and the zeroes would need no space. */
START_TEST(later_writes_to_the_same_blocks_take_effect_in_order)
{
	uint64_t last = bed.filled_bytes - BLOCK_BYTES, next = bed.filled_bytes;
	struct vb_io x[4];

	submit(&bed.c, &x[0], next - 1000, 2000, 1);
	submit(&bed.c, &x[1], next - 600, 100, 2);
	vb_submit(bed.b, &bed.c, &x[2], VOLUME_ZERO, next - 550, 10, 0, NULL);
	submit(&bed.c, &x[3], last - BLOCK_BYTES, BLOCK_BYTES, 3);
	ck_assert_int_eq(vb_io_end(bed.b, &x[3], NULL), 0);
	fake_run_for(bed.b->f, 30 * SEC_NS);
	ck_assert_uint_eq(bed.c.client.waiting_count, 4);
	grow();
	ck_assert_int_eq(vb_io_end(bed.b, &bed.first, NULL), 0);
	for (uint32_t i = 0; i < 3; i++)
		ck_assert_int_eq(vb_io_end(bed.b, &x[i], NULL), 0);
	ck_assert_uint_eq(byte_at(next - 1001), 9);
	ck_assert_uint_eq(byte_at(next - 1000), 1);
	ck_assert_uint_eq(byte_at(next - 600), 2);
	ck_assert_uint_eq(byte_at(next - 550), 0);
	ck_assert_uint_eq(byte_at(next + 999), 1);
	ck_assert_uint_eq(byte_at(next + 1000), 9);
}
END_TEST

START_TEST(a_request_that_never_fits_does_not_hold_up_those_that_do)
{
	struct vb_io zeroes, small[2];

	vb_submit(bed.b, &bed.c, &zeroes, VOLUME_ZERO, FAR, FAR, VOLUME_IO_NO_HOLE, NULL);
	ck_assert(waits(&zeroes));
	for (uint32_t i = 0; i < 2; i++) {
		submit(&bed.c, &small[i], FAR / 2 + i * IO_BYTES_MAX, WRITE_BYTES, 4);
		ck_assert(waits(&small[i]));
	}
	grow();
	ck_assert_int_eq(vb_io_end(bed.b, &bed.first, NULL), 0);
	for (uint32_t i = 0; i < 2; i++)
		ck_assert_int_eq(vb_io_end(bed.b, &small[i], NULL), 0);
	ck_assert(!vb_io_done(&zeroes));
	volume_drain(&bed.c.client);
	ck_assert_int_eq(vb_io_end(bed.b, &zeroes, NULL), -ERR_CLOSED);
}
END_TEST

START_TEST(waiting_writes_hold_no_buffer_of_the_pool)
{
	struct buf_pool *pool = bed.b->f->env->bufs;
	uint32_t used = buf_pool_used_count(pool);
	static struct vb_io x[100];

	for (uint32_t i = 0; i < ARRAY_COUNT(x); i++) {
		submit(&bed.c, &x[i], FAR + i * IO_BYTES_MAX, IO_BYTES_MAX, (int)i + 1);
		ck_assert(waits(&x[i]));
	}
	ck_assert_uint_le(buf_pool_used_count(pool), used);
	ck_assert(volume_bdev(bed.b->c).ops->must_limit_writes(bed.c.client.volume));
	grow();
	ck_assert_int_eq(vb_io_end(bed.b, &bed.first, NULL), 0);
	for (uint32_t i = 0; i < ARRAY_COUNT(x); i++) {
		ck_assert_int_eq(vb_io_end(bed.b, &x[i], NULL), 0);
		ck_assert_uint_eq(byte_at(FAR + (i + 1ULL) * IO_BYTES_MAX - 1), i + 1);
	}
	ck_assert(!volume_bdev(bed.b->c).ops->must_limit_writes(bed.c.client.volume));
}
END_TEST

START_TEST(only_the_writes_of_a_client_that_ends_are_dropped)
{
	struct vb_client other;
	struct vb_io x;

	ck_assert_int_eq(vb_attach(bed.b, "g/v", &other), 0);
	submit(&other, &x, FAR, WRITE_BYTES, 5);
	ck_assert(waits(&x));
	(_i == 0 ? volume_drain : volume_forsake)(&other.client);
	ck_assert_int_eq(vb_io_end(bed.b, &x, NULL), -ERR_CLOSED);
	vb_detach(&other);
	grow();
	ck_assert_int_eq(vb_io_end(bed.b, &bed.first, NULL), 0);
	ck_assert_uint_eq(byte_at(FAR), 0);
}
END_TEST

START_TEST(enospc_ends_the_wait_with_an_error)
{
	struct conductor_request r = {.kind = REQUEST_GROUP_SET, .group = "g"};

	SET_GROUP_OPTION(&r, ON_FULL)->on_full = VG_FULL_ENOSPC;
	ck_assert_int_eq(vb_request(bed.b, &r), 0);
	ck_assert_int_eq(vb_io_end(bed.b, &bed.first, NULL), -ERR_FULL);
}
END_TEST

START_TEST(a_stop_neither_answers_nor_awaits_a_waiting_write)
{
	vb_stop(bed.b);
	ck_assert_int_eq(vb_io_end(bed.b, &bed.first, NULL), -ERR_CLOSED);
	ck_assert(vb_revoked(&bed.c));
	vb_detach(&bed.c);
	ck_assert_int_eq(fake_wait(bed.b->f, &bed.b->stop), 0);
	vb_crash(bed.b);
	vb_boot(bed.b);
	ck_assert_int_eq(vb_attach(bed.b, "g/v", &bed.c), 0);
	ck_assert_uint_eq(byte_at(bed.filled_bytes), 0);
}
END_TEST

Suite *make_suite(SRunner *r)
{
	Suite *s = suite_create("space_wait");
	TCase *t = tcase_create("full");

	tcase_set_timeout(t, 60);
	tcase_add_checked_fixture(t, fill, finish);
	tcase_add_test(t, a_write_waits_for_minutes_and_completes_when_the_store_grows);
	tcase_add_test(t, reads_flushes_overwrites_and_trims_pass_a_waiting_write);
	tcase_add_test(t, later_writes_to_the_same_blocks_take_effect_in_order);
	tcase_add_test(t, a_request_that_never_fits_does_not_hold_up_those_that_do);
	tcase_add_test(t, waiting_writes_hold_no_buffer_of_the_pool);
	tcase_add_loop_test(t, only_the_writes_of_a_client_that_ends_are_dropped, 0, 2);
	tcase_add_test(t, enospc_ends_the_wait_with_an_error);
	tcase_add_test(t, a_stop_neither_answers_nor_awaits_a_waiting_write);
	suite_add_tcase(s, t);
	return s;
}
