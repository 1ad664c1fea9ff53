/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios of policies and drills with a distant third site; run by scenarios.c. */
#ifndef TS_TESTS_SCENARIO_PROTECTION_H
#define TS_TESTS_SCENARIO_PROTECTION_H

struct sim;

void relayed_requests_survive_faults(struct sim *s);
void policy_snapshots_are_shipped(struct sim *s);

#endif
