/* SPDX-License-Identifier: Apache-2.0 */
/* The rules of node failover, for every combination of holds. */
#include "tests/lib/test_main.h"
#include "tools/cmd/csi/failover_rules.h"

#include <stdlib.h>

#define COMBINATIONS (2U * HOLD_IMMOVABLE)
#define QUIET (HOLD_SILENT | HOLD_OUTDATED)

static bool is_fenced(bool ready, unsigned holds)
{
	enum pod_action action = failover_decide(ready, holds);

	return action == POD_FENCE || action == POD_FENCE_IF_SILENT;
}

START_TEST(one_signal_alone_moves_nothing)
{
	for (unsigned holds = 1; holds < COMBINATIONS; holds++) {
		ck_assert(!is_fenced(true, holds));
		if ((holds & HOLD_REVOKED) == 0 &&
		    ((holds & HOLD_HEARD) != 0 || (holds & QUIET) == 0))
			ck_assert(!is_fenced(false, holds));
		if ((holds & (HOLD_REVOKED | HOLD_OUTDATED)) == 0)
			ck_assert_int_ne(failover_decide(true, holds), POD_RESTART);
	}
}
END_TEST

START_TEST(a_pod_that_cannot_be_judged_or_moved_stays_and_is_told_why)
{
	for (unsigned holds = 1; holds < COMBINATIONS; holds++) {
		if ((holds & (HOLD_UNKNOWN | HOLD_IMMOVABLE)) != 0) {
			ck_assert_int_eq(failover_decide(false, holds), POD_EXPLAIN);
			ck_assert_int_ne(failover_decide(true, holds), POD_RESTART);
		}
		ck_assert_int_ne(failover_decide(false, holds), POD_LEAVE);
	}
}
END_TEST

START_TEST(a_failed_node_is_fenced_and_a_failed_attachment_is_restarted)
{
	ck_assert_int_eq(failover_decide(false, HOLD_SILENT), POD_FENCE_IF_SILENT);
	ck_assert_int_eq(failover_decide(false, HOLD_OUTDATED | HOLD_UNATTACHED),
			 POD_FENCE_IF_SILENT);
	ck_assert_int_eq(failover_decide(false, HOLD_REVOKED | HOLD_HEARD), POD_FENCE);
	ck_assert_int_eq(failover_decide(true, HOLD_REVOKED | HOLD_HEARD), POD_RESTART);
	ck_assert_int_eq(failover_decide(true, HOLD_OUTDATED), POD_RESTART);
	ck_assert_int_eq(failover_decide(true, HOLD_SILENT), POD_EXPLAIN);
	ck_assert_int_eq(failover_decide(true, HOLD_HEARD), POD_LEAVE);
}
END_TEST

START_TEST(a_lease_stands_for_its_node_only_if_nothing_else_explains_it)
{
	static const struct {
		struct lease_facts facts;
		bool lost;
	} cases[] = {
		{{4000, true, -9000, true, 1, 1}, true},
		{{4000, true, 999, true, 500, 251}, true}, /* kubelet's was the last renewal */
		{{3999, true, 0, true, 1, 1}, false},
		{{4000, false, 0, true, 1, 1}, false},
		{{50000, true, 2000, true, 1, 1}, false}, /* only the plugin has stopped */
		{{4000, true, -9000, false, 1, 1}, false},
		{{4000, true, 0, true, 2, 1}, false},
		{{4000, true, 0, true, 500, 250}, false},
	};

	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
		ck_assert_msg((failover_lease_objection(&cases[i].facts)[0] == '\0') ==
				      cases[i].lost,
			      "case %zu", i);
}
END_TEST

Suite *make_suite(SRunner *runner)
{
	Suite *suite = suite_create("failover-rules");
	TCase *all = tcase_create("rules");

	tcase_add_test(all, one_signal_alone_moves_nothing);
	tcase_add_test(all, a_pod_that_cannot_be_judged_or_moved_stays_and_is_told_why);
	tcase_add_test(all, a_failed_node_is_fenced_and_a_failed_attachment_is_restarted);
	tcase_add_test(all, a_lease_stands_for_its_node_only_if_nothing_else_explains_it);
	suite_add_tcase(suite, all);
	return suite;
}
