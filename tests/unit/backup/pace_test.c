/* SPDX-License-Identifier: Apache-2.0 */
/* A backup's pacing against clients whose latency depends on its rate. */
#include <check.h>

#include "engine/backup/backup_pace.h"
#include "engine/base/attr.h"
#include "engine/base/types.h"

#define READ_BYTES (96u << 10)
#define READ_NS 50000u
#define SECONDS 200u

static const struct {
	uint32_t kind;		 /* that suffers */
	uint64_t harmless_mib_s; /* above this rate, its latency triples */
	uint64_t least, most;	 /* the expected mean rate, in MiB/s */
} machines[] = {
	{0, 1, 7, 8}, {1, 1, 7, 8}, {0, 100, 60, 100}, {1, 100, 60, 100}, {0, 9999, 400, 470}};

START_TEST(the_rate_settles_between_the_floor_and_what_clients_notice)
{
	struct backup_pace p = {0};
	uint64_t total = 0, recent = 0, since = 0;

	for (uint64_t now = READ_NS; now < SECONDS * SEC_NS; now += READ_NS) {
		if (now >= p.due_ns) {
			uint64_t p99_ns[] = {MS_NS, 10 * MS_NS};

			if (recent * SEC_NS / (now - since) > machines[_i].harmless_mib_s << 20)
				p99_ns[machines[_i].kind] *= 3;
			backup_pace_advance(&p, now, p99_ns);
			recent = 0;
			since = now;
		}
		recent += READ_BYTES;
		total += READ_BYTES;
		now += backup_pace_rest_ns(&p, now, READ_BYTES, READ_NS);
	}
	ck_assert_uint_ge(total / SECONDS >> 20, machines[_i].least);
	ck_assert_uint_le(total / SECONDS >> 20, machines[_i].most);
}
END_TEST

static const struct {
	uint64_t volume_gib, begin_gib, end_gib; /* the range that has to be read */
	uint32_t within_s;
	uint64_t most_mib_s;
} deadlines[] = {{1024, 0, 1024, 86400, 20},
		 {64, 0, 64, 3600, 30},
		 {256, 224, 256, 3600, 30},
		 {256, 0, 1, 86400, 8}};

START_TEST(a_backup_that_clients_notice_meets_its_deadline_without_hurrying)
{
	uint64_t bytes = (deadlines[_i].end_gib - deadlines[_i].begin_gib) << 30, now = READ_NS;
	struct backup_progress progress = {.total = deadlines[_i].volume_gib << 30,
					   .allocated_bytes = deadlines[_i].volume_gib << 30};
	struct backup_pace p = {0};

	backup_pace_begin(&p, now, deadlines[_i].within_s);
	for (; progress.read_bytes < bytes; now += READ_NS) {
		if (now >= p.due_ns) {
			uint64_t p99_ns[] = {p.bytes != 0 ? 3 * MS_NS : MS_NS, 0};

			progress.done = (deadlines[_i].begin_gib << 30) + progress.read_bytes;
			backup_pace_plan(&p, now, &progress);
			backup_pace_advance(&p, now, p99_ns);
		}
		progress.read_bytes += READ_BYTES;
		now += backup_pace_rest_ns(&p, now, READ_BYTES, READ_NS);
	}
	ck_assert_uint_lt(now / SEC_NS, deadlines[_i].within_s);
	ck_assert_uint_lt(bytes >> 20, (deadlines[_i].most_mib_s + 1) * (now / SEC_NS));
}
END_TEST

int main(void)
{
	Suite *s = suite_create("backup/pace");
	TCase *c = tcase_create("pace");
	SRunner *r = srunner_create(s);
	int failed;

	tcase_add_loop_test(c, the_rate_settles_between_the_floor_and_what_clients_notice, 0,
			    ARRAY_COUNT(machines));
	tcase_add_loop_test(c, a_backup_that_clients_notice_meets_its_deadline_without_hurrying, 0,
			    ARRAY_COUNT(deadlines));
	tcase_set_timeout(c, 60);
	suite_add_tcase(s, c);
	srunner_run_all(r, CK_NORMAL);
	failed = srunner_ntests_failed(r);
	srunner_free(r);
	return failed == 0 ? 0 : 1;
}
