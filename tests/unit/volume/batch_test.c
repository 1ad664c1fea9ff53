/* SPDX-License-Identifier: Apache-2.0 */
/* How many journal writes a client with a deep queue causes. */
#include "engine/base/counters.h"
#include "engine/port/clock.h"
#include "engine/store/state/replica_state.h"
#include "engine/store/state/store_state.h"
#include "tests/lib/test_main.h"
#include "tests/unit/volume/volume_bench.h"

constexpr uint32_t DEPTH = 32;
constexpr uint32_t ROUNDS = 100;

/* The client needs `refill_ns` to send a whole queue.  One stall splits that queue. */
static uint64_t journal_writes(struct vb *b, struct vb_client *c, uint64_t paced_ns_ago,
			       uint64_t refill_ns)
{
	static const uint8_t data[BLOCK_BYTES] = {1};
	static struct vb_io ios[DEPTH];
	const uint64_t before = b->f->env->counters->v[CTR_JOURNAL_WRITES];

	for (uint32_t i = 0; i < DEPTH * ROUNDS; i++) {
		const struct mono_ns delayed_at = {clock_now(b->f->env->clock).v - paced_ns_ago};

		LIST_FOR_EACH(link, &b->store->entries)
			container_of(link, struct replica_entry, link)->r->pace =
				(struct replica_pace){.fill = 500, .delayed_at = delayed_at};
		if (i >= DEPTH)
			ck_assert_int_eq(vb_io_end(b, &ios[i % DEPTH], nullptr), 0);
		vb_submit(b, c, &ios[i % DEPTH], VOLUME_WRITE, 2ULL * i * BLOCK_BYTES, BLOCK_BYTES,
			  0, data);
		fake_run_for(b->f, i == DEPTH * 5 / 2 ? 6 * MS_NS : refill_ns / DEPTH);
	}
	for (uint32_t i = 0; i < DEPTH; i++)
		ck_assert_int_eq(vb_io_end(b, &ios[i], nullptr), 0);
	return b->f->env->counters->v[CTR_JOURNAL_WRITES] - before;
}

START_TEST(only_a_paced_writer_gets_one_record_for_its_whole_queue)
{
	struct vb *b = vb_open(1, 256 << 20);
	struct vb_client c;

	vb_make(b, 32 << 20);
	ck_assert_int_eq(vb_attach(b, "g/v", &c), 0);
	b->f->sim_disk->write_ns = MS_NS / 5;
	b->f->sim_disk->flush_ns = b->f->sim_disk->jitter_ns = 0;
	fake_run_for(b->f, 20 * SEC_NS);
	ck_assert_uint_le(journal_writes(b, &c, 0, MS_NS / 3), ROUNDS * 5 / 4);
	ck_assert_uint_le(journal_writes(b, &c, 0, 3 * MS_NS / 2), ROUNDS * 5 / 4);
	ck_assert_uint_ge(journal_writes(b, &c, 11 * SEC_NS, MS_NS / 3), ROUNDS * 7 / 4);
	b->f->sim_disk->write_ns = 10 * MS_NS; /* a second record in flight would keep the split */
	ck_assert_uint_le(journal_writes(b, &c, 0, MS_NS / 10), ROUNDS * 11 / 10);
	vb_detach(&c);
	vb_shut(b);
	vb_close(&b);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *suite = suite_create("volume-batch");
	TCase *tcase = tcase_create("batch");

	tcase_set_timeout(tcase, 60);
	tcase_add_test(tcase, only_a_paced_writer_gets_one_record_for_its_whole_queue);
	suite_add_tcase(suite, tcase);
	return suite;
}
