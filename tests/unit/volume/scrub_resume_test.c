/* SPDX-License-Identifier: Apache-2.0 */
/* A scrub continues after a restart or a power failure, and reads each block that it had not reached. */
#include <string.h>

#include "engine/base/counters.h"
#include "engine/shard/ops/request_store.h"
#include "tests/lib/test_main.h"
#include "tests/unit/volume/volume_bench.h"

#define VOLUME_BYTES (32u << 20)
#define WRITE_BYTES 65536u

static struct scrub_status status_of(const struct vb *b)
{
	struct scrub_status status;

	conductor_scrub_status(b->c, &status);
	return status;
}

static bool is_running(void *b)
{
	return status_of(b).running;
}

static bool has_succeeded(void *b)
{
	return status_of(b).last_success_s != 0;
}

static bool is_mostly_done(void *b)
{
	return status_of(b).done_bytes >= VOLUME_BYTES / 4 * 3;
}

static void restart(struct vb *b, bool crash)
{
	(crash ? vb_crash : vb_shut)(b);
	vb_boot(b);
}

START_TEST(a_scrub_continues_after_a_restart)
{
	static uint8_t data[WRITE_BYTES];
	struct conductor_request first = {.kind = REQUEST_SCRUB}, second = first;
	struct vb *b = vb_open(1, 256u << 20);
	struct vb_client client;
	struct fake_wait wait;
	uint64_t before;

	vb_make(b, VOLUME_BYTES);
	ck_assert_int_eq(vb_attach(b, "g/v", &client), 0);
	memset(data, 7, sizeof(data));
	for (uint64_t off = 0; off < VOLUME_BYTES; off += WRITE_BYTES)
		ck_assert_int_eq(vb_io(b, &client, VOLUME_WRITE, off, WRITE_BYTES, data), 0);
	vb_detach(&client);
	fake_run_for(b->f, 5 * SEC_NS);
	b->scrub_bytes_s = 256u << 10;
	restart(b, false);
	fake_arm_on(b->f->env, &wait, &first.done);
	conductor_submit(b->c, &first);
	ck_assert(fake_run_until(b->f, 300 * SEC_NS, is_mostly_done, b));

	b->scrub_bytes_s = 16u << 20;
	restart(b, _i == 1);
	before = b->f->env->counters->v[CTR_SCRUB_BYTES];
	ck_assert(fake_run_until(b->f, 10 * SEC_NS, is_running, b));
	ck_assert(fake_run_until(b->f, 60 * SEC_NS, has_succeeded, b));
	ck_assert_uint_ge(b->f->env->counters->v[CTR_SCRUB_BYTES] - before, VOLUME_BYTES / 4);
	ck_assert_uint_le(b->f->env->counters->v[CTR_SCRUB_BYTES] - before, VOLUME_BYTES / 8 * 5);
	ck_assert_int_eq(vb_request(b, &second), 0);
	ck_assert_uint_eq(scrub_totals(&second)->bytes, VOLUME_BYTES);

	fake_run_for(b->f, SEC_NS);
	restart(b, true);
	ck_assert(!fake_run_until(b->f, 60 * SEC_NS, is_running, b));
	vb_shut(b);
	vb_close(&b);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *suite = suite_create("volume/scrub-resume");
	TCase *c = tcase_create("all");

	tcase_set_timeout(c, 120);
	tcase_add_loop_test(c, a_scrub_continues_after_a_restart, 0, 2);
	suite_add_tcase(suite, c);
	return suite;
}
