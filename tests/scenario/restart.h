/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios in which one site restarts long before the other; run by scenarios.c. */
#ifndef TS_TESTS_SCENARIO_RESTART_H
#define TS_TESTS_SCENARIO_RESTART_H

struct sim;

void restarted_site_waits_for_a_while(struct sim *s);
void restarted_site_waits_until_its_peer_returns(struct sim *s);
void running_secondary_does_not_wait(struct sim *s);

#endif
