/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios in which the whole quorum restarts; see cold_start.c. */
#ifndef TS_TESTS_SCENARIO_COLD_START_H
#define TS_TESTS_SCENARIO_COLD_START_H

struct sim;

void cold_start_after_a_takeover(struct sim *s);
void cold_start_without_the_distant_site(struct sim *s);

#endif
