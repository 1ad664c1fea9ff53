/* SPDX-License-Identifier: Apache-2.0 */
/* Scenarios in which one site restarts long before the other; run by scenarios.c. */
#ifndef TS_TESTS_SCENARIO_RESTART_H
#define TS_TESTS_SCENARIO_RESTART_H

struct sim;

void restarted_site_waits_for_a_while(struct sim *s);
void restarted_site_waits_until_its_peer_returns(struct sim *s);
void running_secondary_does_not_wait(struct sim *s);
void restarted_daemon_serves_alone(struct sim *s);
void rebooted_site_waits_for_its_peer(struct sim *s);
void last_writes_are_lost_while_the_daemon_is_down(struct sim *s);
void last_writes_are_lost_in_a_power_failure(struct sim *s);
void copy_from_before_a_switchover_does_not_claim(struct sim *s);

#endif
