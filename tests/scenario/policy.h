/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios for groups whose policy requires two copies; run by scenarios.c. */
#ifndef TS_TESTS_SCENARIO_POLICY_H
#define TS_TESTS_SCENARIO_POLICY_H

struct sim;

void stop_holds_while_the_peer_is_rebuilt(struct sim *s);
void min_isr_holds_while_the_peer_is_rebuilt(struct sim *s);
void stop_holds_when_set_on_a_degraded_group(struct sim *s);
void promoted_site_serves_alone_under_stop(struct sim *s);

#endif
