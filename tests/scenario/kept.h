/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios of purging kept data; run by scenarios.c. */
#ifndef TS_TESTS_SCENARIO_KEPT_H
#define TS_TESTS_SCENARIO_KEPT_H

struct sim;

void primary_decides_on_a_purge(struct sim *s);
void useless_entries_stay(struct sim *s);

#endif
