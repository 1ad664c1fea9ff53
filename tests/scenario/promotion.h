/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios of `demote` and `promote`; run by scenarios.c. */
#ifndef TS_TESTS_SCENARIO_PROMOTION_H
#define TS_TESTS_SCENARIO_PROMOTION_H

struct sim;

void link_fails_during_a_promotion(struct sim *s);
void switchover_of_a_demoted_group_excludes_c(struct sim *s);
void demoted_group_acknowledges_nothing(struct sim *s);
void snapshot_waits_for_a_proposed_switchover(struct sim *s);

#endif
