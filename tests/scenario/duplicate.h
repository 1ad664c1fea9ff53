/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios with a cloned site; run by scenarios.c. */
#ifndef TS_TESTS_SCENARIO_DUPLICATE_H
#define TS_TESTS_SCENARIO_DUPLICATE_H

struct sim;

void clone_runs_beside_its_original(struct sim *s);
void clone_stands_in_for_a_paused_site(struct sim *s);

#endif
