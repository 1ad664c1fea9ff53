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

int main(void)
{
	Suite *s = suite_create("backup/pace");
	TCase *c = tcase_create("pace");
	SRunner *r = srunner_create(s);
	int failed;

	tcase_add_loop_test(c, the_rate_settles_between_the_floor_and_what_clients_notice, 0,
			    ARRAY_COUNT(machines));
	suite_add_tcase(s, c);
	srunner_run_all(r, CK_NORMAL);
	failed = srunner_ntests_failed(r);
	srunner_free(r);
	return failed == 0 ? 0 : 1;
}
