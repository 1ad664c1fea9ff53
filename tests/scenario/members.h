/* SPDX-License-Identifier: Apache-2.0 */
/* tests/scenario/members.h: members of the quorum lose their state and are replaced; run by scenarios.c. */
#ifndef TS_TESTS_SCENARIO_MEMBERS_H
#define TS_TESTS_SCENARIO_MEMBERS_H

struct sim;

void witness_is_replaced(struct sim *s);
void quorum_state_of_the_secondary_is_lost(struct sim *s);
void quorum_forgets_the_group(struct sim *s);
void member_that_learns_forgets_nothing(struct sim *s);
void quorum_forgets_what_memory_had(struct sim *s);
void group_deleted_while_a_site_is_away(struct sim *s);
void copy_of_a_deleted_group_goes_by_hand(struct sim *s);
void async_site_is_no_sync_site_again(struct sim *s);
void first_primary_is_a_sync_site_again(struct sim *s);
void claim_is_not_committed(struct sim *s);

#endif
