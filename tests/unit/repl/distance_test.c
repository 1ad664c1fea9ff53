/* SPDX-License-Identifier: Apache-2.0 */
/* The rate of a resync over 10 Gbit/s with a round trip of 80 ms, in simulated time. */
#include <stdio.h>

#include "engine/base/counters.h"
#include "tests/lib/test_main.h"
#include "tests/unit/repl/duo.h"

#define MIB (1ull << 20)
#define VOLUME_BYTES (400 * MIB)
#define MEASURED_BYTES (228 * MIB) /* at the end, when the window has opened */

static struct duo duo;

static bool has_sent(void *bytes)
{
	return duo.a.env->counters->v[CTR_REPL_BASE_BYTES] >= *(uint64_t *)bytes;
}

static uint64_t time_when_sent(uint64_t bytes)
{
	ck_assert(fake_run_until(duo.f, 30 * SEC_NS, has_sent, &bytes));
	return duo.f->world->now;
}

static void move_apart(struct duo *d)
{
	struct fake_wait wait;

	for (uint32_t i = 0; i < 2; i++)
		d->f->world->links[i][1 - i] = (struct world_link){.latency_ns = 40 * MS_NS,
								   .bytes_per_sec = 1250000000,
								   .window_bytes = 128 * MIB};
	d->a.disk->bytes_per_sec = d->b.disk->bytes_per_sec = 2000 * MIB;
	d->a.disk->read_ns = d->b.disk->write_ns = MS_NS;
	repl_close(&d->b.repl, fake_arm_env(d->b.env, &wait));
	ck_assert_int_eq(fake_wait(d->f, &wait), 0);
	site_open_repl(d, &d->b);
	ck_assert(fake_run_until(d->f, 20 * SEC_NS, is_up, d));
}

START_TEST(a_resync_opens_its_window_on_a_long_path)
{
	struct duo *d = &duo;
	bool compares = _i == 1;
	uint64_t began_ns, mib_s;

	duo_open_with(d, 1, &(struct duo_setup){.extra_bytes = VOLUME_BYTES});
	if (compares) {
		follow(d);
		wait_streaming(d);
		check_equal(d);
		unfollow(d);
		repl_source_close(&d->a.source);
	}
	for (uint64_t block = 0; block < VOLUME_BYTES / BLOCK_BYTES; block += MIB / BLOCK_BYTES)
		write_value(d, block, MIB / BLOCK_BYTES, block + 1);
	run(d, 500);
	commit(d);
	run(d, 2000);
	move_apart(d);
	d->rebuild = true;
	follow(d);
	began_ns = time_when_sent(VOLUME_BYTES - MEASURED_BYTES);
	mib_s = MEASURED_BYTES / MIB * SEC_NS / (time_when_sent(VOLUME_BYTES) - began_ns);
	printf("%s: %llu MiB/s\n", compares ? "comparison" : "full copy",
	       (unsigned long long)mib_s);
	/* A comparison is bounded by the 40 open questions of the protocol: two for each 2 MiB. */
	ck_assert_uint_ge(mib_s, compares ? 350 : 400);
	ck_assert_uint_eq(d->b.env->counters->v[CTR_REPL_COMPARES], compares);
	wait_streaming(d);
	check_equal(d);
	duo_close(d);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *suite = suite_create("repl/distance");
	TCase *c = tcase_create("all");

	tcase_set_timeout(c, 120);
	tcase_add_loop_test(c, a_resync_opens_its_window_on_a_long_path, 0, 2);
	suite_add_tcase(suite, c);
	return suite;
}
